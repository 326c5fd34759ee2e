"""Starts and ends processes safely: each is recorded, with its start time, before it runs.

The kernel can reuse a process id. Together with the start time from /proc/PID/stat (clock ticks
since boot; proc(5), field 22) and the boot's id it identifies one process for ever.
"""

import ctypes
import errno
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

BOOT_ID: Final = Path("/proc/sys/kernel/random/boot_id")
POLL_SECONDS: Final = 0.02
EXEC_SECONDS: Final = 1.0
# Waits for a line on its stdin, then becomes the program. Its start time does not change.
GATE: Final = 'read -r go && exec "$@" </dev/null'
# A Python that was built for an old kernel, as conda-forge's is, has no functions for these calls.
PIDFD_SEND_SIGNAL: Final = 424
PIDFD_OPEN: Final = 434
_LIBC: Final = ctypes.CDLL(None, use_errno=True)


@dataclass(frozen=True, slots=True)
class ProcessRecord:
    """Identifies one process, also after its id is reused."""

    pid: int
    started: int
    boot: str


@dataclass(frozen=True, slots=True)
class ProcessFacts:
    """The content of /proc/PID/stat: state R, S, T (stopped), Z (ended, not yet reaped) and
    so on.
    """

    pid: int
    state: str
    parent: int
    session: int
    started: int


def boot_id() -> str:
    """Return the id of the machine's current boot."""
    return BOOT_ID.read_text().strip()


def facts_of(pid: int) -> ProcessFacts | None:
    """Return the facts about a process, None if it does not exist."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text(errors="replace")
    except OSError:
        return None
    # The command name can contain any characters, so look for the last parenthesis.
    fields = text[text.rindex(")") + 2 :].split()
    return ProcessFacts(
        pid=pid,
        state=fields[0],
        parent=int(fields[1]),
        session=int(fields[3]),
        started=int(fields[19]),
    )


def all_processes() -> list[ProcessFacts]:
    """Return the facts about every process of the machine."""
    pids = [int(name) for name in os.listdir("/proc") if name.isdigit()]
    return [facts for facts in map(facts_of, pids) if facts is not None]


def environment_of(pid: int) -> dict[bytes, bytes]:
    """Return the environment of a process. Raises OSError if it is not readable, as for kernel
    threads.

    During execve(2) a process has neither environment nor arguments, so wait until that is over.
    """
    folder = Path(f"/proc/{pid}")
    deadline = time.monotonic() + EXEC_SECONDS
    while True:
        found = (folder / "environ").read_bytes()
        if found or (folder / "cmdline").read_bytes() or time.monotonic() > deadline:
            return dict(entry.split(b"=", 1) for entry in found.split(b"\0") if b"=" in entry)
        (folder / "exe").readlink()
        time.sleep(POLL_SECONDS)


def record_of(pid: int) -> ProcessRecord | None:
    """Return the record of a running process, None if there is none with that id."""
    facts = facts_of(pid)
    return ProcessRecord(pid, facts.started, boot_id()) if facts else None


def children_of(record: ProcessRecord) -> list[ProcessRecord]:
    """Return the records of a running process' children."""
    children = (each for each in all_processes() if each.parent == record.pid)
    return [ProcessRecord(child.pid, child.started, record.boot) for child in children]


def state_of(record: ProcessRecord) -> str | None:
    """Return the state letter of exactly that process, None if it has ended."""
    facts = facts_of(record.pid)
    if facts is None or facts.started != record.started or facts.state in "ZX":
        return None
    return facts.state if record.boot == boot_id() else None


def is_alive(record: ProcessRecord) -> bool:
    """Return True if exactly that process still runs or is stopped."""
    return state_of(record) is not None


def _system_call(number: int, *arguments: int) -> int:
    """Return the result of a system call, or raise OSError."""
    result: int = _LIBC.syscall(*map(ctypes.c_long, (number, *arguments)))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def send(record: ProcessRecord, number: signal.Signals) -> bool:
    """Send a signal to exactly that process; return False if it has ended."""
    try:
        handle = _system_call(PIDFD_OPEN, record.pid, 0)
    except OSError as error:
        if error.errno in (errno.ESRCH, errno.EINVAL):
            return False
        raise
    try:
        # Checked while holding the handle: from here on the id cannot be reused.
        if not is_alive(record):
            return False
        _system_call(PIDFD_SEND_SIGNAL, handle, number, 0, 0)
    except ProcessLookupError:
        return False
    finally:
        os.close(handle)
    return True


def reap(record: ProcessRecord) -> bool:
    """Reap the process if it is an ended child of this one; return False for a running child."""
    if record_of(record.pid) != record:
        return True
    try:
        return os.waitpid(record.pid, os.WNOHANG)[0] != 0
    except ChildProcessError:
        return True


def kill(records: Iterable[ProcessRecord], seconds: float = 10.0) -> None:
    """Kill all and wait until they have ended. Raises TimeoutError with those that have not.

    A killed process can remain while the kernel finishes a call for it.
    """
    if left := outlive_kill(records, seconds):
        raise TimeoutError(f"still there after SIGKILL: {[record.pid for record in left]}")


def outlive_kill(records: Iterable[ProcessRecord], seconds: float) -> list[ProcessRecord]:
    """Kill all and return those that still exist after `seconds`."""
    left = list(records)
    for record in left:
        send(record, signal.SIGKILL)
    deadline = time.monotonic() + seconds
    while True:
        left = [record for record in left if is_alive(record) or not reap(record)]
        if not left or time.monotonic() > deadline:
            return left
        time.sleep(POLL_SECONDS)


def spawn(
    arguments: Sequence[str],
    environment: Mapping[str, str],
    log: Path,
    note: Callable[[ProcessRecord], None],
) -> ProcessRecord:
    """Start a program in its own session, and append its output to `log`.

    It runs only after `note(record)` returned; if that fails or this process dies before, it never
    runs. So it never runs without a record.
    """
    reader, writer = os.pipe2(os.O_CLOEXEC)
    try:
        output = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        try:
            child = subprocess.Popen(
                ["sh", "-c", GATE, "sh", *arguments],
                executable="/bin/sh",
                env=environment,
                stdin=reader,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        finally:
            os.close(output)
            os.close(reader)
        child.returncode = 0  # It outlives this object, so `reap` waits for it instead.
        record = record_of(child.pid)
        if record is None:
            raise ProcessLookupError(f"process {child.pid} ended before it was started")
        note(record)
        os.write(writer, b"go\n")
    finally:
        os.close(writer)
    return record
