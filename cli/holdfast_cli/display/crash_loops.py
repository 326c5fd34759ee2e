"""Notices that an instance crashes again and again while a person watches its deployment."""

from collections.abc import Container, Sequence

import click
from click.core import ParameterSource

from holdfast.printed_commands import of_its_service
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output

CRASHING = ("instance-crashing", "update-failing", "task-failing")
FURTHER_CRASHES = 2
"""The crashes before the watch may be those that an update is about to fix. So may the next one."""
MOST_ASKED = 3


class CrashLoops:
    """Counts the crashes of the instances of the service at the path `below`."""

    def __init__(self, api: Connection, below: Sequence[str]) -> None:
        self._api, self._below = api, below
        self._crashes: dict[str, set[float]] = {}

    def why_hopeless(self, instances: Container[str]) -> str:
        """Return the error of one of these instances if it keeps crashing; "" otherwise.

        A script gets "", and so does a person who has said with --timeout how long to wait.
        """
        timeout = click.get_current_context().get_parameter_source("timeout")
        if timeout is ParameterSource.COMMANDLINE or not output.is_at_terminal():
            return ""
        conditions = self._api.conditions(*self._below)
        found = [c for c in conditions if c["code"] in CRASHING and c["instance"] in instances]
        for condition in found[:MOST_ASKED]:
            name = condition["instance"]
            if not (cause := self._api.get(*self._below, "instances", name).data.get("cause")):
                continue
            self._crashes.setdefault(name, set()).add(cause["at"])
            if len(self._crashes[name]) > FURTHER_CRASHES:
                command = (of_its_service(condition) if self._below else condition)["command"]
                return (
                    f"{name} keeps failing: {cause['text']}\nHoldfast goes on trying, but this"
                    " command waits no longer." + (f" Type `{command}`." if command else "")
                )
        return ""
