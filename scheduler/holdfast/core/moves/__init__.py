"""Moves pod instances to other agents with their data: reserve, copy, stop, prove, switch.

`orders` takes the operator's commands, `runner` takes each move through its phases, `offers`
launches the tasks that copy, and `switch` has the rule for when the copy replaces the source.
"""
