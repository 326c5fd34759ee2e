"""Starts plans of svc.yml automatically.

A plan can have three *triggers*: a `schedule`, `after-growth` (a pod type has got more instances),
and `after-change` (a task's definition, its secrets or the volumes have changed).

A *run* is one execution of such a plan. The package `plans` launches its tasks, as it does when an
operator starts the plan. This package decides when a run begins, when it must wait, and which
triggers a finished run satisfies. The core calls `runner.py`.
"""
