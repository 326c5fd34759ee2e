"""Decides which pod instance gets the clients of an endpoint that has a `role` in svc.yml.

Such an endpoint points at the *leader* of a service, for example the primary of PostgreSQL. The
word has nothing to do with the roles of Mesos. The service elects its leader itself. The scheduler
only asks each instance once a second whether it leads, and decides which answer to believe.

- `election.py` has the rules for that decision, also for competing leaders.
- `leaders.py` applies the rules to all endpoints of a service.
- `records.py` stores which instances have led.
- `role.py` and `status.py` present the result: to the decisions about stops, and to operators.
- `stop_warning.py` warns an operator who is about to stop a leader.
"""
