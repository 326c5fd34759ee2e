"""Backups: the data of pod instances in repositories of the operator, and back.

svc.yml says what is backed up; `holdfast.service.backup_section` makes a task and a plan of that,
like any other. `agent.backup` is the program of the task; restic does the work. `repositories`
reads the scheduler's `--backup-repositories`, and `restic` lists what is in them. What there is to
restore is told by the repositories alone, so that it is known when all records are lost.
"""
