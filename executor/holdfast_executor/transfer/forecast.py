"""Estimates the pause of a move, and decides when passes stop gaining. No I/O, no clock."""

from __future__ import annotations

from typing import Sequence

FIXED_SECONDS = 0.3
SECONDS_PER_SCANNED_FILE = 15e-6
SECONDS_PER_COPIED_FILE = 200e-6
COPY_RATE = 100e6
CHECKSUM_RATE = 400e6
"""Bytes per second, assumed until they are measured."""

SHORT_PASS = 1.0
GAIN = 0.7
"""A pass gains something if it takes less than this part of the one before."""
MOST_PASSES = 10


def guessed_pause(files: int, changed_files: int, changed_size: int, limit: int) -> float:
    """Return the pause if the files that have changed lately had to be sent again."""
    rate = min(limit or COPY_RATE, COPY_RATE)
    per_file = files * SECONDS_PER_SCANNED_FILE + changed_files * SECONDS_PER_COPIED_FILE
    return FIXED_SECONDS + per_file + changed_size / rate


def measured_pause(last_pass: float, scan: float, unread: int, checksum_rate: float) -> float:
    """Return the pause from a pass, its scan, and the bytes that only the pause can verify."""
    return FIXED_SECONDS + last_pass + scan + unread / checksum_rate


def is_ready(passes: Sequence[float], scan: float) -> bool:
    """Return whether further passes gain nothing, given the seconds of those so far."""
    if len(passes) < 2:
        return False
    short = passes[-1] < SHORT_PASS + 2 * scan
    return short or passes[-1] > GAIN * passes[-2] or len(passes) >= MOST_PASSES


def rest(last_pass: float, scan: float) -> float:
    """Return the seconds between two passes that keep the copy fresh."""
    return max(1.0, 5 * scan, min(2 * last_pass, 10.0))
