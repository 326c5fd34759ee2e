"""Starts processes, and wraps kernel features that a supervisor needs (prctl(2), setrlimit(2))."""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import os
import resource
import signal
import termios
from collections.abc import Callable, Mapping, Sequence

from holdfast_executor.contract.launch import RLimit

_SH, _BASH = "/bin/sh", "/bin/bash"
_PR_SET_PDEATHSIG = 1
_PR_SET_CHILD_SUBREAPER = 36
_SIG_DFL = None
"""A null pointer, for signal(2)."""

_libc = ctypes.CDLL(None, use_errno=True)


class SpawnError(OSError):
    """A process could not be started; the text names the step that failed."""


def become_subreaper() -> None:
    """Become the parent of orphaned descendants, instead of init. Raises OSError."""
    if _libc.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "prctl(PR_SET_CHILD_SUBREAPER) failed")


def keep_files_from_children() -> None:
    """Close all inherited file descriptors except the standard three in child processes."""
    for name in os.listdir("/proc/self/fd"):
        if int(name) > 2:
            try:
                os.set_inheritable(int(name), False)
            except OSError:
                continue  # the descriptor of the listing itself, which is already closed


def dump_no_cores() -> None:
    """Disable core dumps in child processes, unless their own limits allow them."""
    _, hard = resource.getrlimit(resource.RLIMIT_CORE)
    resource.setrlimit(resource.RLIMIT_CORE, (0, hard))


def shell(command: str) -> tuple[str, ...]:
    """Return the argument vector that runs a shell command.

    Definitions for dcos-commons were written for DC/OS, where /bin/sh is bash. So bash is used if
    it exists.
    """
    if os.access(_BASH, os.X_OK):
        return (_BASH, "--posix", "-c", command, _SH)
    return (_SH, "-c", command)


def spawn(
    arguments: Sequence[str],
    environment: Mapping[str, str],
    folder: str,
    stdout: int,
    stderr: int,
    rlimits: Sequence[RLimit] = (),
    stdin: int | None = None,
    has_terminal: bool = False,
) -> int:
    """Start a process in a new process group and return its id. Raises SpawnError.

    It stays in the executor's session, where a Mesos agent finds it if the executor is killed. The
    kernel kills it together with the executor. With `has_terminal`, it gets its own session with
    the terminal `stdin`.
    """
    failure, report = os.pipe()
    parent = os.getpid()
    try:
        pid = os.fork()
    except (
        OSError
    ) as error:  # no more processes or memory: the limits of the task apply to the executor, too
        os.close(failure)
        os.close(report)
        raise SpawnError(f"fork: {error.strerror}") from None
    if pid == 0:
        files = (stdin, stdout, stderr)
        _become(arguments, environment, folder, files, has_terminal, rlimits, report, parent)
    os.close(report)
    if not has_terminal:
        with contextlib.suppress(OSError):  # the child already did it, or has ended
            os.setpgid(pid, pid)
    try:
        with os.fdopen(failure, "rb") as stream:
            problem = stream.read()
    except BaseException:
        os.kill(pid, signal.SIGKILL)
        raise
    if problem:
        raise SpawnError(problem.decode("utf-8", "replace"))
    return pid


def fork_call(function: Callable[[], str], output: int, *kept: int, outlives: bool = False) -> int:
    """Call a function in a new process group and return its id. Raises SpawnError.

    The process writes the result to `output`. Of other files it has only those `kept`: it may hang
    for ever, and must not hold the lock of a volume then. Unless it `outlives` the executor, the
    kernel kills it together with that.
    """
    try:
        pid = os.fork()
    except OSError as error:
        raise SpawnError(f"fork: {error.strerror}") from None
    if pid == 0:
        try:
            os.setpgid(0, 0)
            _libc.prctl(_PR_SET_PDEATHSIG, 0 if outlives else signal.SIGKILL, 0, 0, 0)
            signal.set_wakeup_fd(-1)
            for file in set(map(int, os.listdir("/proc/self/fd"))) - {output, *kept}:
                with contextlib.suppress(OSError):  # that of the listing is closed already
                    os.close(file)
            for _ in {0, 1, 2} - {output, *kept}:  # no other file may get these numbers
                os.open(os.devnull, os.O_RDWR)
            os.write(output, function().encode())
            os._exit(0)
        finally:
            os._exit(1)
    with contextlib.suppress(OSError):  # the child already did it, or has ended
        os.setpgid(pid, pid)
    return pid


def _become(
    arguments: Sequence[str],
    environment: Mapping[str, str],
    folder: str,
    files: tuple[int | None, int, int],
    has_terminal: bool,
    rlimits: Sequence[RLimit],
    report: int,
    parent: int,
) -> None:
    """Turn the forked child into the program; never returns."""
    step = "start"
    try:
        if has_terminal:
            os.setsid()
        else:
            os.setpgid(0, 0)
        _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        if os.getppid() != parent:
            os._exit(1)
        # Whoever started the agent, such as `nohup`, may have had all below it ignore some.
        # The module `signal` is slow at this. libc refuses those that cannot be ignored.
        for number in range(1, signal.NSIG):
            _libc.signal(number, _SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, [])
        for target, file in enumerate(files):
            os.dup2(os.open(os.devnull, os.O_RDONLY) if file is None else file, target)
        if has_terminal:
            fcntl.ioctl(0, termios.TIOCSCTTY, 0)
        for limit in rlimits:
            step = f"{limit.name} soft {_shown(limit.soft)} hard {_shown(limit.hard)}"
            notice = _set_limit(limit)
            # Commands of operators have an input. To them the task has told it already.
            if files[0] is None:
                os.write(2, notice.encode())
        step = f"change to folder {folder}"
        os.chdir(folder)
        step = f"execute {arguments[0]}"
        os.execvpe(arguments[0], list(arguments), dict(environment))
    except BaseException as error:  # noqa: BLE001 - the parent reports whatever it was
        os.write(report, f"{step}: {error}".encode("utf-8", "replace")[:4000])
    finally:
        os._exit(127)


def _set_limit(limit: RLimit) -> str:
    """Set the limit; if the agent has a lower one, set that and return a notice."""
    number = getattr(resource, limit.name, None)
    if number is None:
        raise ValueError("this agent does not know this limit")
    soft, hard = (resource.RLIM_INFINITY if n is None else n for n in (limit.soft, limit.hard))
    _, most = resource.getrlimit(number)
    try:
        resource.setrlimit(number, (soft, hard))
    except ValueError:
        if most == resource.RLIM_INFINITY or (limit.hard is not None and limit.hard <= most):
            raise  # the reason is not a missing permission
        soft = most if limit.soft is None else min(limit.soft, most)
        resource.setrlimit(number, (soft, most))
        return (
            f"{limit.name} is {most} here, not {_shown(limit.hard)}, because the agent has no "
            "higher limit itself. To give tasks more, raise the agent's limit, for example "
            "with LimitNOFILE= in its systemd unit.\n"
        )
    return ""


def _shown(limit: int | None) -> str:
    return "unlimited" if limit is None else str(limit)


def signal_group(group: int, number: int) -> None:
    """Send a signal to a process group; ignore a group without processes."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(group, number)


def kill(pids: Sequence[int]) -> None:
    """Send SIGKILL to processes, some of which may have ended."""
    for pid in pids:
        try:
            os.kill(pid, signal.SIGKILL)
        except ProcessLookupError:
            continue


def exit_code(status: int) -> int:
    """Return a wait status like Popen: the exit code, or minus the number of the signal."""
    return -os.WTERMSIG(status) if os.WIFSIGNALED(status) else os.WEXITSTATUS(status)


def describe_exit(code: int) -> str:
    """Return `exit code 1`, `exit code 137 (SIGKILL)` or `killed by signal SIGKILL`."""
    number = -code if code < 0 else code - 128
    try:
        name = signal.Signals(number).name
    except ValueError:
        name = str(number) if code < 0 else ""
    if code < 0:
        return f"killed by signal {name}"
    return f"exit code {code}{name and f' ({name})'}"


def killed_for_memory() -> int:
    """Return how many processes the kernel of this machine has killed because memory ran out."""
    try:
        with open("/proc/vmstat", "rb") as stream:
            counts = dict(line.split() for line in stream)
    except OSError:  # Some sandboxes hide this file.
        return 0
    return int(counts.get(b"oom_kill", 0))  # Linux before 4.13 does not count them.
