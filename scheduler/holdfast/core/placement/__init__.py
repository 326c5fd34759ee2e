"""Matches one pod instance with the resources that one agent offers.

A pod instance, such as `db-0`, is one executor with its tasks and volumes. The `offers` package
chooses the agents to try, and calls `evaluate.py` for each of them. The result is a `Placement`,
with the resources to reserve and the volumes to create, or a `Refusal` with the first rule that the
agent fails. Nothing in this package changes a stored record or sends a call to Mesos.
"""
