"""Stops leaders last, and has them hand the lead to another instance first."""
