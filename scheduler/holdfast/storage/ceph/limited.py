"""Runs steps in a child process, which is killed when their time is over."""

from __future__ import annotations

import json
import os
import select
import signal
import traceback
from typing import Callable

from holdfast.core.storage.faults import Fault, StorageError
from holdfast.storage.ceph.places import log, run_folder

_MOST_TEXT = 1000


def within(seconds: float, doing: str, steps: Callable[[], None]) -> None:
    """Raises StorageError. After it has returned or raised, `steps` take no further step."""
    reader, writer = os.pipe()
    child = os.fork()
    if not child:
        try:
            quiet = os.open(os.devnull, os.O_WRONLY)
            for stream in (1, 2):  # Mesos would take Ceph's own messages for the driver's
                os.dup2(quiet, stream)
            os.write(writer, json.dumps(_outcome(doing, steps)).encode())
        finally:
            os._exit(0)
    os.close(writer)
    has_answered = select.select([reader], [], [], seconds)[0]
    os.kill(child, signal.SIGKILL)
    answer = os.read(reader, 8 * _MOST_TEXT) if has_answered else b""
    os.close(reader)
    if not has_answered:
        raise StorageError(
            Fault.UNREACHABLE,
            f"cannot {doing}: Ceph does not answer in {seconds:.0f} s, or its pool is full. Look at"
            " `ceph status`",
        )
    if not answer:
        raise StorageError(Fault.AGENT, f"cannot {doing}: the driver has crashed")
    if outcome := json.loads(answer):
        raise StorageError(Fault(outcome[0]), outcome[1])


def _outcome(doing: str, steps: Callable[[], None]) -> list[str]:
    try:
        steps()
    except StorageError as error:
        return [error.fault.value, error.text[:_MOST_TEXT]]
    except Exception as error:  # noqa: BLE001  # the scheduler is told, and tries another agent
        log(traceback.format_exc())
        text = f"cannot {doing}: {error!r}. See {run_folder()}/driver.log on the agent"
        return [Fault.AGENT.value, text[:_MOST_TEXT]]
    return []
