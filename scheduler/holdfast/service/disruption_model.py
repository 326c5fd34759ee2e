"""The disruption check of a pod: whom to ask before its instances are stopped."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class DisruptionCheck:
    """A URL to ask or a command to run before each stop; the other one is empty.

    `$NAME` and `${NAME}` in the URL are replaced by variables. The command gets the same variables.
    """

    url: str = ""
    command: str = ""
