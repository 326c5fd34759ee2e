"""Describes the long work of a service for operators: its progress, and what it still needs.

All functions here only read a *view*, the immutable snapshot of a service. They change nothing. The
API, the metrics and the health conditions use them.

- `summary.py` lists the running plans, backups and moves, each with its rate and remaining time.
- `evacuations.py` and `storage_hosts.py` say whether a host can be taken down.
- `last_copy.py` and `duplicates.py` say whether an unused volume may be the last copy of its data.
- `replicated.py` describes the volumes in Ceph.
"""
