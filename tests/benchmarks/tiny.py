"""Runs a benchmark at its tiny size, as a user would."""

import subprocess
import sys

import pytest

from benchmarks.runner import PRESENT, TINY_MINUTES

TIMEOUT = pytest.mark.timeout(60 * (TINY_MINUTES + 3))
"""The deadline of the benchmark must come first, because only that ends its processes."""

HEAVY = ("adoption", "downtime", "kubernetes", "pauses", "postgres_backups", "replicated")
"""Each has a file of its own in heavy/, and a group in tests/runner/groups.toml."""


def check(name):
    """A benchmark fails by itself if its work was not done. No limit is judged."""
    command = [sys.executable, "-m", "benchmarks", "--tiny", name]
    done = subprocess.run(command, cwd=PRESENT.source, stdout=subprocess.PIPE, text=True)
    assert done.returncode == 0, done.stdout
    assert f"## {name} (" in done.stdout
    assert "| measured" in done.stdout
