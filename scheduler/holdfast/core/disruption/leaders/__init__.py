"""Stops the leader of a service last, and first hands the lead to another pod instance.

The *leader* is the instance that accepts the service's writes, such as the primary of a database.
Stopping the leader without preparation interrupts the clients until the service elects a new one.

- `current_roles.py` holds which instances lead.
- `successors.py` rates the instances that could take over.
- `switchovers.py` runs the hand-over, which is called a *switchover*.
- `rules.py` decides when a stop must wait, and handles an operator's command for a switchover.
"""
