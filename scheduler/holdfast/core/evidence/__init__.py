"""Holds the *evidence*: what executors have reported about their volumes and checks.

Each executor sends a report once a minute. `core/tasks/reports.py` turns the reports and the task
status updates into the immutable values of this package. The core uses these values to decide
whether an instance serves, and to show problems to operators. The evidence is never stored in
ZooKeeper, because the executors report everything again to a new scheduler.

- `service_evidence.py` holds all evidence of one service.
- `checks.py` has the state of readiness checks and health checks.
- `volumes.py` has the last measurement of a volume, and its shortages.
- `history.py` has the use of a volume over the last hours.
"""
