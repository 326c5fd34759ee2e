"""Gives a service another definition, that is, another version of its svc.yml.

`update.py` accepts or refuses the new definition. It is asked when an operator types `holdfast
update start`, and when a scheduler starts with a changed file. The other modules check the
definition against the state of the service, preview its effects, and keep the history of updates.

An accepted definition only becomes the *target* here. The package `plans` then restarts the tasks.
"""
