"""Backups: when they start, which instance makes them, and which are late.

`schedule` starts runs, `runner` gives instances their turns, and `tries` notes their results.
A turn launches the backup's task in its pod instance; `holdfast.backup` is what that task does.
"""
