"""Keeps tasks from starting on a directory that is another volume, or an older copy of the volume.

The executor writes a *stamp* into an extended attribute of each persistent volume. The stamp has
the volume's id, the number of the last launch, and a counter that grows with each write of the
stamp. Each launch names the stamps that the scheduler expects, and the executor refuses the task if
it finds other stamps. The comparison is `judge` in the executor's `contract/stamp.py`.

- `launches.py` numbers the launches and lists the expected stamps.
- `reports.py` keeps track of the stamps that executors report.
- `mismatches.py` records that an executor has found the wrong data, and clears that record.
"""
