"""Decides whether a pod instance may be stopped on purpose, and handles the maintenance of hosts.

- `gate.py` is the one place that permits a stop. `stop_rules.py` lists the rules that it applies.
- `disruption_budget.py` counts the instances that are down, for `max-unavailable`. `unready.py`,
  `overdue.py` and `unreliable.py` add the instances that run, but may not serve.
- `disruption_check.py` asks the service's own check whether a stop is safe.
- `leaders/` stops the leader of a service last, after it has handed the lead to another instance.
- `cordon.py` closes hosts on an operator's command. `inverse_offers.py` answers Mesos' maintenance
  schedule.
- `outage.py` predicts what clients lose while some instances are down.
"""
