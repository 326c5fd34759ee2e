"""Chooses the files whose `slow` tests `./test --all` runs: all of them exceed its time.

A file runs if it changed, else in every third commit. tests/heavy.py does the like for services.
"""

import zlib

TURNS = 3
ALWAYS = (
    "tests/benchmarks/test_tiny.py",
    "tests/cluster/test_demo.py",
    "tests/cluster/test_upgrades.py",
    "tests/unit/test_stored_records.py",
    "tests/unit/test_surface.py",
)
"""The benchmarks, the demo, and the promises to users of earlier releases."""


def is_due(path, changed, turn):
    return path in ALWAYS or path in changed or zlib.crc32(path.encode()) % TURNS == turn % TURNS
