"""Chooses and runs the checks and tests of `./test` and `./test --all`."""

from pathlib import Path

ROOT = Path(__file__).parents[2]
