"""Runs the commands of svc.yml beside the server, and undoes in any case what they have begun."""

from __future__ import annotations

import fcntl
import os
import select
import shutil
import signal
import stat
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from typing import Any, Callable, Iterator, Mapping, Sequence

from holdfast.agent.backup import cover, ending, mounts, processes
from holdfast.agent.backup.container import CONTAINER, LAUNCH_MARK, enter, libc, take_hostname
from holdfast.agent.backup.download import FOLDER
from holdfast.agent.backup.output import Output
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast_executor.contract.hostname import ENV_HOSTNAME

SHELL = """\
test -x /bin/bash && exec /bin/bash --posix "$1" -o pipefail -c "$2$0"
exec /bin/sh "$1" -c "$0"
"""
"""Runs a command with an option. Where there is bash, a pipe fails with any of its programs, and
a preamble runs first."""

NO_IMAGE: Mapping[str, str] = {}
"""The variables of commands of this program: they do not run in the image of a pod."""

UNPROTECT = "chattr -R -ia -- {0} 2>/dev/null; chmod -R u+rwX -- {0}"
"""Only root can empty a folder that is read-only, and nobody one with immutable files."""

PR_SET_PDEATHSIG = 1

PATIENCE = 60.0
"""Seconds until all must be undone: of the last run, or of this one once it is to end."""

PAUSES = (1.0, 5.0, 0.0)
"""Seconds after each try to undo something that failed."""

GUARD = 'exec 3<&0; { read -r done <&3 || { date; eval "$1"; }; } >>"$0" 2>&1 &'
"""Runs a command if its input ends without a word: then the program that had it open was killed."""


def remove(path: str) -> None:
    """Remove a folder with its content, or a file or link, if there is one."""
    with suppress(FileNotFoundError):
        if stat.S_ISDIR(os.lstat(path).st_mode):
            try:
                shutil.rmtree(path)
            except PermissionError:
                _unprotect(path)
                shutil.rmtree(path)
        else:
            try:
                os.unlink(path)
            except PermissionError:
                _unprotect(path)
                os.unlink(path)


def _unprotect(path: str) -> None:
    if not os.path.islink(path):
        subprocess.run(("/bin/sh", "-c", UNPROTECT.format('"$0"'), path), check=False)


def shell(
    command: str,
    environment: Mapping[str, str],
    whole: bool = False,
    preamble: str = "",
    **options: Any,
) -> subprocess.Popen[bytes]:
    """Start a command of svc.yml. It fails at the first of its lines that fails, so that half the
    data is not taken for all, unless it must run as a `whole`."""
    errexit = "+e" if whole else "-e"
    return start(("/bin/sh", "-c", SHELL, command, errexit, preamble), environment, **options)


def start(
    words: Sequence[str],
    environment: Mapping[str, str],
    preexec_fn: Callable[[], None] | None = None,
    pass_fds: Sequence[int] = (),
    **options: Any,
) -> subprocess.Popen[bytes]:
    """Start a program where the variables belong: in the container of an image, and under a cover,
    if they name one."""
    pid, held = environment.get(CONTAINER, " ").split(" ")
    place = environment.get(cover.COVER)

    def prepare() -> None:
        if pid:
            enter(pid)
        if pid and ENV_HOSTNAME in environment:
            take_hostname(environment[ENV_HOSTNAME])
        if place:
            cover.lay(place)
        if preexec_fn is not None:
            preexec_fn()
        if pid:
            mounts.mount_all(environment)

    if pid:  # as long as the process lives, there is the container
        pass_fds = (*pass_fds, int(held))
    return subprocess.Popen(
        words,
        env=dict(environment),
        preexec_fn=prepare if pid or place or preexec_fn else None,
        pass_fds=pass_fds,
        **options,
    )


@contextmanager
def running(
    command: str, environment: Mapping[str, str], **options: Any
) -> Iterator[subprocess.Popen[bytes]]:
    """Yield the process of a command. If the block fails, it is killed with all that it has
    started, before it sees the end of its input."""
    process = shell(command, environment, **options)
    try:
        yield process
    finally:
        if process.poll() is None:
            _kill(process)
        for pipe in filter(None, (process.stdin, process.stdout)):
            pipe.close()


def _kill(process: subprocess.Popen[bytes]) -> None:
    process.send_signal(signal.SIGSTOP)  # or it would go on with its next line
    processes.kill_below(process.pid)
    process.kill()
    with suppress(subprocess.TimeoutExpired):  # a disk that hangs holds it
        process.wait(1.0)


def failed_with(name: str, code: int, words: str) -> Failed:
    """Return the failure of a command, with the last line of its output."""
    why = ": ".join(filter(None, (f"{name} ended with exit code {code}", words)))
    return Failed(why, FailureCode.COMMAND_FAILED)


def answer(command: str, environment: Mapping[str, str]) -> tuple[int, str]:
    """Return the exit code of a command, and the last line of its output, which goes to stderr."""
    tail = b""
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with running(command, environment, **pipes) as process:
        assert process.stdout is not None
        ready = select.poll()
        ready.register(process.stdout, select.POLLIN)
        while True:
            has_ended = process.poll() is not None  # what it has left running may hold the pipe
            if ready.poll(0 if has_ended else 100):
                text = os.read(process.stdout.fileno(), 1 << 20)
                os.write(sys.stderr.fileno(), text)
                tail = (tail + text)[-4096:]
                has_ended = has_ended or not text
            if has_ended:
                last = tail.decode("utf-8", "replace").strip().rpartition("\n")[2]
                return process.wait(), last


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
def around(
    before: str, after: str, environment: Mapping[str, str], lock: int, preamble: str, told: Output
) -> Iterator[None]:
    """Run `before`, and `after` in any case: also if `before` fails, or this program is killed."""
    with undone(after, environment, lock, "`after`"):
        if before:
            pipes = {"stdout": told.pipe, "stderr": told.pipe}
            with running(before, environment, preamble=preamble, **pipes) as process:
                code, words = process.wait(), told.last_line()
            if code != 0:
                raise failed_with("`before`", code, words)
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
    finally:
        with ending.deferred():
            why = _undo(command, environment, name or command)
            dismiss(guard)
            if why:
                sys.stderr.write(f"{why}\n")
    if why:
        raise Failed(why, FailureCode.COMMAND_FAILED if name else FailureCode.OTHER)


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
    options: dict[str, Any] = {"stdout": sys.stderr.fileno(), "start_new_session": True}
    for pause in PAUSES:
        with running(command, environment, whole=True, **options) as process:
            while process.poll() is None and ending.overdue() < PATIENCE:
                with suppress(subprocess.TimeoutExpired):
                    process.wait(1.0)
        if process.returncode == 0:
            return ""
        if ending.overdue() >= PATIENCE:
            break
        time.sleep(pause)
    code = process.returncode
    return f"{name} ended with exit code {code}: what was changed for the backup may still be so"
