"""Has the storage program carry out a scheduler's request, as a child process with a time limit."""

import os
import subprocess
import tempfile
import threading
import time
from contextlib import suppress

from holdfast import programs
from holdfast.agent.ceph import wire
from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.state import ImageState, StorageState
from holdfast.programs import CEPH_PYTHON
from holdfast.storage.classes import StorageClass, why_unreadable

INSPECTION_SECONDS = 60.0
CHANGE_SECONDS = 120.0
LONG_SECONDS = 3300.0
"""For requests that touch all data. Each call to Ceph has a limit of its own, and a request that is
cut off continues when it is repeated. The core waits for an hour."""

LONG = (ask.Flatten, ask.Remove)
POLL_SECONDS = 0.2


def carry_out(
    storage: StorageClass, service: str, request: ask.Request, stopped: threading.Event
) -> StorageState | ImageState:
    """Return the state after the request. Raises StorageError, also as soon as `stopped` is set."""
    for file in filter(None, (storage.conf, storage.keyring)):
        if why := why_unreadable(file):
            raise StorageError(Fault.REFUSED, f"on the scheduler's machine {why}")
    access = {"conf": str(storage.conf), "keyring": str(storage.keyring or "")}
    access.update(user=storage.user, pool=storage.pool)
    about = {"storage": storage.name, "service": service}
    asked = wire.encode({"access": access, **about, "request": request})
    seconds = LONG_SECONDS if isinstance(request, LONG) else CHANGE_SECONDS
    answer = _run(
        asked, INSPECTION_SECONDS if isinstance(request, ask.Inspect) else seconds, stopped
    )
    if "fault" in answer:
        raise StorageError(Fault(answer["fault"]), str(answer["text"]))
    state = answer["state"]
    assert isinstance(state, StorageState | ImageState)
    return state


def _run(asked: bytes, seconds: float, stopped: threading.Event) -> dict[str, object]:
    """The program is a file without a name, so that nothing cleans it up or changes it."""
    with tempfile.TemporaryFile() as file, tempfile.TemporaryFile() as told:
        for stream, content in ((file, programs.storage().content), (told, asked)):
            stream.write(content)
            stream.seek(0)
        try:
            process = subprocess.Popen(
                [CEPH_PYTHON, "-I", f"/proc/self/fd/{file.fileno()}", "holdfast-request"],
                stdin=told,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                pass_fds=[file.fileno()],
                env={"PATH": os.defpath},
            )
        except OSError as error:
            text = f"cannot run {CEPH_PYTHON}: {error.strerror}. Install the package ceph-common"
            raise StorageError(Fault.REFUSED, f"{text} on the scheduler's machine") from error
    with process:
        output, errors = _output_of(process, seconds, stopped)
    try:
        return wire.decode(output)
    except ValueError:
        last = errors.decode(errors="replace").strip().rpartition("\n")[2][-300:]
        text = f"the storage program ended with code {process.returncode}: {last}"
        raise StorageError(Fault.UNREACHABLE, text) from None


def _output_of(
    process: subprocess.Popen[bytes], seconds: float, stopped: threading.Event
) -> tuple[bytes, bytes]:
    deadline = time.monotonic() + seconds
    while not stopped.is_set() and time.monotonic() < deadline:
        with suppress(subprocess.TimeoutExpired):
            return process.communicate(timeout=POLL_SECONDS)
    process.kill()
    if stopped.is_set():
        raise StorageError(Fault.UNREACHABLE, "the scheduler is stopping")
    raise StorageError(
        Fault.UNREACHABLE, f"Ceph has not finished in {seconds:g} s. Look at `ceph status`"
    )
