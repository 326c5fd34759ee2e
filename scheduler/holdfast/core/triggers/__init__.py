"""Starts plans on their schedule, after a pod has grown, and after a task or secret has changed.

The runs are those of any custom plan. This decides when one begins and waits, and what it proves.
"""
