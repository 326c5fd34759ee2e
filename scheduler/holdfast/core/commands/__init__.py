"""Carries out operators' commands. `handler` has the table from each command to its code."""
