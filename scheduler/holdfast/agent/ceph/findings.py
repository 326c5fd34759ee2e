"""A line of the check of an agent."""

from typing import NamedTuple

OK, WARNING, FAILED = "ok", "warning", "FAILED"
NOTE = "note"
"""For what only some services need. It leaves the exit code 0."""


class Finding(NamedTuple):
    result: str
    subject: str
    text: str
