"""A line of the check of an agent."""

from typing import NamedTuple

OK, WARNING, FAILED = "ok", "warning", "FAILED"


class Finding(NamedTuple):
    result: str
    subject: str
    text: str
