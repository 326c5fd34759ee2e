"""Runs the commands of svc.yml beside the server, and undoes in any case what they have begun.

Part of the program on agents: Python 3.8 and the standard library are all it has.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import signal
import stat
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from typing import Any, Callable, Iterator, Mapping, Sequence

from holdfast.backup.agent.container import CONTAINER, LAUNCH_MARK, enter, libc
from holdfast.core.repository.trouble import Failed as Failed

FOLDER = ".holdfast-backup"
"""In the sandbox: what is kept from one backup to the next."""

SHELL = """\
test -x /bin/bash && exec /bin/bash --posix "$1" -o pipefail -c "$0"
exec /bin/sh "$1" -c "$0"
"""
"""Runs a command with an option. Where there is bash, a pipe fails with any of its programs."""

PR_SET_PDEATHSIG = 1

PATIENCE = 60.0
"""Seconds until what the last run has left must be undone."""

PAUSES = (1.0, 5.0, 0.0)
"""Seconds after each try to undo something that failed."""

GUARD = 'exec 3<&0; { read -r done <&3 || { date; eval "$1"; }; } >>"$0" 2>&1 &'
"""Runs a command if its input ends without a word: then the program that had it open was killed."""


def make_own_folder() -> None:
    """Make FOLDER, unless it is there and nobody else could have left a link or a program in it."""
    with suppress(FileNotFoundError):
        found = os.lstat(FOLDER)
        if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.geteuid() or found.st_mode & 0o022:
            remove(FOLDER)
    os.makedirs(FOLDER, mode=0o700, exist_ok=True)


def remove(path: str) -> None:
    """Remove a folder with its content, or a file or link, if there is one."""
    with suppress(FileNotFoundError):
        if stat.S_ISDIR(os.lstat(path).st_mode):
            shutil.rmtree(path)
        else:
            os.unlink(path)


def shell(
    command: str, environment: Mapping[str, str], whole: bool = False, **options: Any
) -> subprocess.Popen[bytes]:
    """Start a command of svc.yml. It fails at the first of its lines that fails, so that half the
    data is not taken for all, unless it must run as a `whole`."""
    errexit = "+e" if whole else "-e"
    return start(("/bin/sh", "-c", SHELL, command, errexit), environment, **options)


def start(
    words: Sequence[str],
    environment: Mapping[str, str],
    preexec_fn: Callable[[], None] | None = None,
    pass_fds: Sequence[int] = (),
    **options: Any,
) -> subprocess.Popen[bytes]:
    """Start a program where the variables belong: in the container of an image, if there is one."""
    pid, held = environment.get(CONTAINER, " ").split(" ")

    def prepare() -> None:
        if pid:
            enter(pid)
        if preexec_fn is not None:
            preexec_fn()

    if pid:  # as long as the process lives, there is the container
        pass_fds = (*pass_fds, int(held))
    return subprocess.Popen(
        words,
        env=dict(environment),
        preexec_fn=prepare if pid or preexec_fn else None,
        pass_fds=pass_fds,
        **options,
    )


def exit_code(command: str, environment: Mapping[str, str], **options: Any) -> int:
    """Return the exit code of a command. Its output is for people, and goes to stderr."""
    return shell(command, environment, stdout=sys.stderr.fileno(), **options).wait()


def fail_when_stopped() -> None:
    """Raise Failed when the task is to end, so that everything is undone first."""

    def stop(_number: int, _frame: object) -> None:
        signal.signal(signal.SIGTERM, lambda *_: None)
        raise Failed("it was stopped")

    signal.signal(signal.SIGTERM, stop)


@contextmanager
def alone(name: str) -> Iterator[int]:
    """Yield the lock of a backup. What undoes things for a killed run has it until that is done."""
    with open(os.path.join(FOLDER, f"{name}.lock"), "w") as file:
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                if time.monotonic() > deadline:
                    raise Failed("`after` of the last backup is still running") from None
                time.sleep(0.2)
            else:
                break
        yield file.fileno()


@contextmanager
def around(work: Mapping[str, Any], environment: Mapping[str, str], lock: int) -> Iterator[None]:
    """Run `before`, and `after` in any case: also if `before` fails, or this program is killed."""
    with undone(work["after"], environment, lock, "`after`"):
        if work["before"] and (code := exit_code(work["before"], environment)) != 0:
            raise Failed(f"no backup was made: `before` ended with exit code {code}")
        yield


@contextmanager
def undone(
    command: str, environment: Mapping[str, str], lock: int, name: str = ""
) -> Iterator[None]:
    """Run a command at the end in any case. Raises Failed if it does not succeed."""
    if not command:
        yield
        return
    unmarked = {name: value for name, value in environment.items() if name != LAUNCH_MARK}
    log = os.path.join(FOLDER, "after.log")
    guard = guarded_by((GUARD, log, command), unmarked, pass_fds=(lock,))
    try:
        yield
    except BaseException:
        why = _undo(command, environment, name or command)
        if why:
            sys.stderr.write(f"{why}\n")
        raise
    else:
        why = _undo(command, environment, name or command)
        if why:
            raise Failed(why)
    finally:
        dismiss(guard)


def guarded_by(
    script: Sequence[str], environment: Mapping[str, str], **options: Any
) -> subprocess.Popen[bytes]:
    """Run a shell script that outlives this program. It undoes what this one leaves when killed:
    then its input ends without the word `done`."""
    pipe = subprocess.PIPE
    words = ("/bin/sh", "-c", *script)
    guard = start(words, environment, stdin=pipe, start_new_session=True, **options)
    guard.wait()  # it goes on in the background
    return guard


def dismiss(guard: subprocess.Popen[bytes]) -> None:
    """Tell the script that there is nothing to undo."""
    assert guard.stdin is not None
    with suppress(BrokenPipeError):  # somebody has killed it; by now nobody needs it
        guard.stdin.write(b"done\n")
        guard.stdin.close()


def die_with_parent() -> None:
    """Have the kernel end this new process with the one that has started it."""
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


def _undo(command: str, environment: Mapping[str, str], name: str) -> str:
    """Return why that was not possible; "" if it was."""
    with _not_interrupted():
        for pause in PAUSES:
            code = exit_code(command, environment, whole=True, start_new_session=True)
            if code == 0:
                return ""
            time.sleep(pause)
    return f"{name} ended with exit code {code}: what was changed for the backup may still be so"


@contextmanager
def _not_interrupted() -> Iterator[None]:
    """Put off the end of the task."""
    held = []
    former = signal.signal(signal.SIGTERM, lambda number, _frame: held.append(number))
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, former)
        if held:
            os.kill(os.getpid(), signal.SIGTERM)
