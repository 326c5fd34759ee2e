"""Decides what happens to a failed pod instance: wait, replace, fail over, or ask an operator.

To *replace* an instance means to start it on another agent with EMPTY volumes. A *failover* starts
it on another agent with its replicated volumes, so that it keeps its data. The restart of an
instance on its own agent is not done here, but by the recovery plan in `core/plans/`.

Each decision is a pure function of the records, the policies in svc.yml and the time. So a
restarted scheduler decides the same.

- `failure.py` and `stranded.py` find the failed instances.
- `disaster.py` detects that too many instances were lost at once.
- `decision.py` makes the decision about one instance.
- `assessment.py` keeps all decisions up to date, in a map from `decision_map.py`.
- `policy.py` carries out a decision when its deadline has come.
- `failover_countdown.py` collects offers shortly before a failover.
- `proposal.py` and `recover.py` implement the command `holdfast recover`.
"""
