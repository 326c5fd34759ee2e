"""Finds the remedies for a pod instance whose fault does not end by itself, and ranks them.

A remedy is one way out of a fault, such as "bring the agent back" or "restore the last backup",
with the command that takes that way. The remedy that keeps the most data comes first.

- `faults.py` decides which lasting fault an instance has.
- `repairs.py` lists the remedies that keep all data.
- `earlier_data.py` lists the remedies that return to older data.
- `peers.py` checks whether the other instances can refill an empty volume.
- `ranking.py` selects and sorts the remedies. It is the only place that makes this decision.
- `advice.py` attaches the result to the conditions, which are the faults that operators are shown.

So `holdfast status`, `explain` and `recover`, the web page and the notifications all give the same
advice.
"""
