"""Finds the conditions of a service: the faults, and the work under way, that operators are shown.

Only this package decides whether something is wrong, and how urgent the fault is. The API, the
metrics and the notifications only show the result. Conditions are never stored. They are computed
from the view, which is an immutable snapshot of a service.

A function named `of_<topic>` is a rule: it reads the view and produces the conditions of one topic.
`summary.py` runs all rules. `codes.py` lists the kinds of conditions, and `remedies/` adds advice
to the faults that do not end by themselves.
"""
