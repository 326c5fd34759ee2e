"""Decides when backups are made and tested, and checks and starts restores.

Each section of `backups` in svc.yml adds a task to its pod type. That task makes, checks, tests or
restores a backup on the agent, with the code in `holdfast.agent.backup`. This package decides when
the task is launched, and records its results. A *run* is one execution of a backup or of a test
restore for a pod type. A *turn* is the part of one pod instance in a run.

- Making backups: `schedule.py` starts runs, `runner.py` gives the instances their turns, and
  `tries.py` follows each try to its result. `run_book.py` reads and writes their records.
- Restoring: `choice.py` chooses the backups, `restore_checks.py` checks the command before anything
  stops, and `restore.py` changes the records of the instances.
- Reporting: `unreliable.py`, `run_findings.py`, `repositories.py` and `failing_restores.py` find
  the problems that operators are shown.
"""
