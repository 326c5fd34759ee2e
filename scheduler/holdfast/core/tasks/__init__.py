"""Processes what Mesos and the executors report about tasks, and repeats kills and reconciliations.

The core calls `tracker.py` for each task status update, and once in each step. Nothing in this
package starts a task.

- Status updates: `tracker.py` finds the task's owner. `status.py` computes the new record of a pod
  instance, and `consequences.py` stores it. `transfers.py` does both for tasks that copy volumes.
- Failures: `cause.py`, `missing_programs.py`, `launch_errors.py`, `normal_end.py` and
  `backup_end.py` find out why a task has ended, and explain that to operators.
- Reports of executors: `reports.py`, `volume_faults.py`, `encryption.py` and `progress.py`.
- Calls that are repeated until they take effect: `kills.py`, `failed_calls.py` and `reconciler.py`.
  `to_reconcile.py` and `timed_reconciliation.py` choose the tasks to reconcile.
- Trust in the records: `freshness.py` and `echo.py` say whether the records are current enough to
  stop an instance. `readiness.py` says when a restarted task counts as available.
- `presence.py` finds traces of a service in Mesos before its first subscription.
"""
