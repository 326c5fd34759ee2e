"""Finds the ways out of a fault of a pod instance, and ranks them by the data that they keep.

`ranking.py` has the one function that decides. Conditions carry its answer, so `status`, `explain`,
`recover`, the web page and notifications all give the same advice.
"""
