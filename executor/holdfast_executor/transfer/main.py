"""The process of one end. Its argument is the Transfer as JSON, and its folder is the sandbox.

A byte on the sender's input says that its executor is sealed.
"""

from __future__ import annotations

import ctypes
import json
import os
import signal
import sys
import traceback
from typing import NoReturn, Sequence

from holdfast_executor.contract.transfer import CANNOT_COPY, CONNECTION, ENV_KEYS, Transfer
from holdfast_executor.transfer import link, memory, rsync
from holdfast_executor.transfer.faults import Failed, in_thread, outcomes
from holdfast_executor.transfer.meeting import Links, load_keys
from holdfast_executor.transfer.receiver import Receiver
from holdfast_executor.transfer.sender import Sender

_PR_SET_DUMPABLE = 4
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3
_FAREWELL_SECONDS = 1.0


def main(arguments: Sequence[str]) -> NoReturn:
    """Run an end, and exit with its proof or its fault as the last line."""
    signal.signal(signal.SIGTERM, lambda number, _: _exit(128 + number))
    transfer = Transfer(*json.loads(arguments[0]))
    end: Sender | Receiver | None = None

    def run() -> None:
        nonlocal end
        if transfer.volumes:
            rsync.require()
        keys = load_keys(os.environ.pop(ENV_KEYS, ""), transfer.sends)
        end = Sender(transfer, keys, _wait_for_seal) if transfer.sends else Receiver(transfer, keys)
        outcomes.put(end.run().line())

    if transfer.sends:
        _die_first()
    ctypes.CDLL(None).prctl(_PR_SET_DUMPABLE, 0, 0, 0, 0)  # the user's tasks cannot read the keys
    _return_freed_memory()
    if transfer.memory_mb:
        in_thread(lambda: memory.watch(transfer.memory_mb))
    in_thread(run)
    outcome = outcomes.get()
    if isinstance(outcome, str):
        print(outcome, flush=True)
        _exit(0)
    failed = outcome if isinstance(outcome, Failed) else _unexpected(outcome)
    if not failed.of_peer and failed.fault.code != CONNECTION:
        _tell_peer(getattr(end, "links", None), failed)
    print(failed.fault.line(), file=sys.stderr, flush=True)
    _exit(1)


def _wait_for_seal() -> None:
    if not os.read(0, 1):
        raise Failed(CONNECTION, "the executor has ended. Start the move again")


def _die_first() -> None:
    """Have the kernel end this process and its children before the server, if memory runs out."""
    try:
        with open("/proc/self/oom_score_adj", "w") as score:
            score.write("1000")
    except OSError as error:
        print(f"oom_score_adj is unchanged: {error.strerror}", file=sys.stderr)


def _return_freed_memory() -> None:
    """Keep glibc from holding on to the large listings of each thread (mallopt(3))."""
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is not None:
        mallopt(_M_MMAP_THRESHOLD, 4 * link.BUFFER)
        mallopt(_M_TRIM_THRESHOLD, 16 * link.BUFFER)


def _unexpected(error: BaseException) -> Failed:
    traceback.print_exception(type(error), error, error.__traceback__)
    if isinstance(error, OSError) and error.filename:
        return Failed(CANNOT_COPY, f"check the volumes and their disks: {error}")
    return Failed(CONNECTION, f"this end has failed: {error!r}. Its output move.stderr tells more")


def _tell_peer(links: Links | None, failed: Failed) -> None:
    """Send the fault to the other end, so that both report the cause."""
    if links is not None:
        in_thread(lambda: links.control.send(link.FAULT, json.dumps(failed.fault).encode()))
        links.control.closed.wait(_FAREWELL_SECONDS)


def _exit(code: int) -> NoReturn:
    rsync.kill_all()
    os._exit(code)
