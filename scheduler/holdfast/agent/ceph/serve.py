"""Carries out one request of a scheduler: it is the input, and the answer is the output."""

from __future__ import annotations

import os
import sys
import threading
import time
from typing import Any, Mapping, Sequence

from holdfast.agent.ceph import wire
from holdfast.agent.ceph.rules import manage
from holdfast.agent.ceph.rules.faults import StorageError
from holdfast.agent.ceph.rules.requests import Inspect


def run(_arguments: Sequence[str]) -> int:
    threading.Thread(target=_end_with, args=[os.getppid()], daemon=True).start()
    asked = wire.decode(sys.stdin.buffer.read())
    try:
        answer = {"state": _carry_out(asked)}
    except StorageError as error:
        answer = {"fault": error.fault.value, "text": error.text}
    sys.stdout.buffer.write(wire.encode(answer))
    return 0


def _carry_out(asked: Mapping[str, Any]) -> object:
    from holdfast.agent.ceph.connection import Connection
    from holdfast.agent.ceph.images import ManagedCephPool

    pool = ManagedCephPool(Connection(**asked["access"]), asked["storage"])
    if isinstance(asked["request"], Inspect):
        return manage.inspect(pool, asked["service"], asked["request"])
    return manage.change(pool, asked["service"], asked["request"])


def _end_with(scheduler: int) -> None:
    """The next scheduler repeats the request, and must not find this one at work."""
    while os.getppid() == scheduler:
        time.sleep(0.2)
    os._exit(1)
