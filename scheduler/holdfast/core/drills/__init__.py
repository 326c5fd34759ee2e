"""Failure drills: cause a fault on purpose, and check that the service survives it.

A drill may kill a task, fill a volume or cut off a host. Meanwhile the service's *probe*, a test
client, writes consecutive numbers. Afterwards the probe reads the numbers back. The drill fails if,
for example, acknowledged writes are lost, writes pause for too long, or no operator is notified.

Where to start reading:

- `runner.py` handles the operator's commands, and runs one drill at a time.
- `preview.py`, `targets.py` and `safety_rules.py` decide what a drill hits, and whether it may run.
- `phases.py` takes a running drill through its phases.
- `faults/` causes and undoes the faults, and `probe.py` runs the probe.
- `verdict.py` and `reading.py` decide whether the drill's checks pass.
"""
