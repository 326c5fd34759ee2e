"""Carries out operators' commands, such as `holdfast pod restart db-0`.

The API turns a request into a command (`core/operator_commands.py`). The code here checks the
command, changes the service's records, and returns the reply. It launches no task itself: the rest
of the core sees the changed records, and acts on them. Start reading at `handler.py`, which has the
table from each command to its code.
"""
