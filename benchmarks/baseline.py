"""Measures a fixed earlier release in the same run, for the targets that are ratios to it."""

import os
import subprocess

from benchmarks.against import checkout_of
from benchmarks.catalog import NO_BASELINE
from benchmarks.ending import Failed
from benchmarks.report import Row, shown
from benchmarks.runner import Checkout

RELEASE = "0.16.4"


def checkout() -> Checkout | None:
    """Return the installed release, or None if this run leaves it out. Raises Failed."""
    return None if NO_BASELINE in os.environ else checkout_of(RELEASE)


def output_of(product: Checkout, code: str) -> str:
    """Run Python code with the modules of that checkout, and return what it prints."""
    command = [str(product.python), "-c", code]
    done = subprocess.run(command, cwd=product.source, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        raise Failed(f"{product.python} ended with exit code {done.returncode}: {code}")
    return done.stdout


def row(name: str, ours: float, theirs: float, unit: str, limit: float) -> Row:
    """Return the ratio of a figure to that of the release."""
    note = f"{shown(ours)} {unit} against {shown(theirs)} {unit}"
    return Row(name, ours / theirs, f"times that of {RELEASE}", limit, headline=True, note=note)
