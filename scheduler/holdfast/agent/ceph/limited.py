"""Runs steps in a child process, which is killed when their time is over."""

from __future__ import annotations

import json
import os
import select
import signal
from contextlib import suppress
from typing import Callable

from holdfast.agent.ceph.places import log, run_folder
from holdfast.agent.ceph.processes import wait
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast_executor.linux.processes import read_processes

_MOST_TEXT = 1000


def within(
    seconds: float, doing: str, steps: Callable[[], None], why_late: Callable[[], str] = str
) -> None:
    """Raises StorageError. After it has returned or raised, `steps` take no further step.

    `why_late` may know better what has taken so long.
    """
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
    if not has_answered:
        _kill_with_its_tools(child)
    answer = os.read(reader, 8 * _MOST_TEXT) if has_answered else b""
    os.close(reader)
    if not has_answered:
        why = f"Ceph does not answer in {seconds:.0f} s, or its pool is full. Look at `ceph status`"
        raise StorageError(Fault.UNREACHABLE, f"cannot {doing}: {why_late() or why}")
    if not answer:
        raise StorageError(Fault.AGENT, f"cannot {doing}: the driver has crashed")
    if outcome := json.loads(answer):
        raise StorageError(Fault(outcome[0]), outcome[1])


def _kill_with_its_tools(child: int) -> None:
    """They stay in the driver's process group, so that Mesos can end them, too."""
    os.kill(child, signal.SIGSTOP)
    wait(lambda: os.waitpid(child, os.WUNTRACED | os.WNOHANG)[0], 1.0)
    tools = [each.pid for each in read_processes() if each.parent == child]
    for pid in (*tools, child):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def _outcome(doing: str, steps: Callable[[], None]) -> list[str]:
    try:
        steps()
    except StorageError as error:
        return [error.fault.value, error.text[:_MOST_TEXT]]
    except Exception as error:  # noqa: BLE001  # the scheduler is told, and tries another agent
        import traceback

        log(traceback.format_exc())
        text = f"cannot {doing}: {error!r}. See {run_folder()}/driver.log on the agent"
        return [Fault.AGENT.value, text[:_MOST_TEXT]]
    return []
