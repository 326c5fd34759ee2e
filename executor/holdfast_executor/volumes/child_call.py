"""Calls a function in a process of its own, because it can hang with a disk."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from holdfast_executor.output import Pump
from holdfast_executor.process import SpawnError, fork_call
from holdfast_executor.reactor import Reactor

OWNER = "holdfast-volume-use"
"""The owner of such processes: they belong to no task."""


def call_in_child(
    reactor: Reactor,
    groups: dict[int, str],
    function: Callable[[], Any],
    then: Callable[[Any], None],
    *kept: int,
) -> bool:
    """Return whether the process has started. Then `then` gets its result, None if it fails.

    `groups` are the process groups that the executor knows, with their owners. Of its open
    files the process has only those `kept`.
    """
    output: list[bytes] = []
    pump = Pump(reactor, output.append)
    try:
        pid = fork_call(lambda: json.dumps(function()), pump.write_end, *kept)
    except SpawnError:  # the limits of the tasks apply here, too
        pump.finish()
        return False
    finally:
        pump.started()

    def ended(status: int) -> None:
        groups.pop(pid, None)
        pump.finish()
        then(None if status else json.loads(b"".join(output)))

    groups[pid] = OWNER
    reactor.on_exit(pid, ended)
    return True
