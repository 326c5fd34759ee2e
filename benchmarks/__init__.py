"""Benchmarks: Holdfast's speed, beside what the machine and Mesos can do at best.

A benchmark is a module or a package here, with a line in `catalog.py`. It has:

- `report(...) -> Report`, which measures, and raises `rig.Failed` if the work was not done. The
  defaults of its parameters are the full size. `--set NAME=VALUE` changes them, so JSON must be
  able to hold them.
- `TINY`, the arguments of the cheapest run that still shows that the benchmark works.

`python -m benchmarks NAME` calls it in a process of its own, with a deadline.
"""
