"""Runs commands of svc.yml on the scheduler's machine, such as those of disruption checks."""

import os
import re
import select
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from holdfast.service.admission.commands import SchedulerCommand
from holdfast.service.admission.policy import Policy, needs_permission

KILLED_SECONDS = 2.0
"""Seconds to wait for a killed command to end."""

SHELL = "/bin/sh"
INHERITED = ("HOME", "LANG", "PATH")
"""The only variables that a command gets from the scheduler: others may contain secrets."""

MOST_BYTES = 65_536
"""The number of bytes kept of the end of a command's output."""

POLL_SECONDS = 0.05

_NAME = re.compile(
    r"(?!LD_|GIT_CONFIG_)"
    r"(ADDRESSES|ENDPOINT|(FRAMEWORK|DISRUPTION|DRILL|POD|PEER)_\w+"
    r"|\w+_(COUNT|IPS|[0-9]+_(IP|HOSTNAME|ZONE|PORT_\w+)))",
    re.ASCII,
)
"""The variables that a command can get. A definition chooses parts of their names, so none may
control a shell, the loader or another program."""

_SHELL_SYNTAX = re.compile(r"""[$`;&|<>(){}*?!#~'"\\\x00-\x1f\x7f]|(?<![^ ])-""")
"""Replaced in values, for commands that pass them to another shell or use them without quotes."""


class NotAllowed(Exception):
    """The command was not run. The message says how to allow it, without a subject."""


@dataclass(frozen=True, slots=True)
class Ended:
    """How a command ended: its exit code, negative for a signal; why it was killed, if it was; and
    the end of its output."""

    code: int
    killed: str | None
    output: bytes
    left_running: bool = False
    """Whether it had processes in the background, which were killed."""


def run(
    command: SchedulerCommand,
    policy: Policy,
    variables: Mapping[str, str],
    stopped: threading.Event,
    seconds: float,
    asked: bytes = b"",
    *,
    looks_for_others: bool = False,
) -> Ended:
    """Run a command with `asked` as its input, until it ends, `stopped` is set or time is over.

    Afterwards no process of its group is left. Raises NotAllowed unless `policy` allows it, and
    OSError, ValueError or SubprocessError if it cannot be run, or not be killed.
    """
    if not policy.allows(command):
        raise NotAllowed(needs_permission(command))
    return run_shell(
        command.text, environment(variables), stopped, seconds, asked, looks_for_others
    )


def run_shell(
    text: str,
    env: Mapping[str, str],
    stopped: threading.Event,
    seconds: float,
    asked: bytes = b"",
    looks_for_others: bool = False,
) -> Ended:
    """As `run`, but asks no permission: only for commands of the scheduler's own operator."""
    with tempfile.TemporaryFile() as told:
        told.write(asked)
        told.seek(0)
        # A session is also a process group, and has no terminal. No other files are open in it.
        process = subprocess.Popen(
            [SHELL, "-c", text],
            stdin=told,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
            env=env,
            start_new_session=True,
        )
    return _until_it_ends(process, stopped, seconds, looks_for_others)


def environment(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the environment of a command: the question, and a few variables of the scheduler."""
    own = {name: os.environ[name] for name in INHERITED if name in os.environ}
    given = {
        name: _SHELL_SYNTAX.sub("_", value)
        for name, value in variables.items()
        if _NAME.fullmatch(name)
    }
    return {**given, "PATH": os.defpath, **own}


def _until_it_ends(
    process: "subprocess.Popen[bytes]",
    stopped: threading.Event,
    seconds: float,
    looks_for_others: bool,
) -> Ended:
    """Wait for its end. Raises TimeoutExpired if it cannot be killed."""
    assert process.stdout is not None
    with process.stdout as pipe:
        output = b""
        killed = None
        poll = select.poll()
        poll.register(pipe, select.POLLIN)
        deadline = time.monotonic() + seconds
        try:
            while not _has_ended(process):
                if stopped.is_set():
                    killed = "the scheduler is stopping"
                    break
                if time.monotonic() >= deadline:
                    killed = f"it took longer than {seconds:g} s"
                    break
                if poll.poll(POLL_SECONDS * 1000):
                    piece = os.read(pipe.fileno(), MOST_BYTES)
                    output = (output + piece)[-MOST_BYTES:]
                    if not piece:
                        poll.unregister(pipe)  # it closed its output, but may still run
            others = looks_for_others and not killed and _group_runs(process.pid)
        finally:
            # Until `wait` returns, the process id cannot be reused, nor can the group's.
            os.killpg(process.pid, signal.SIGKILL)
            process.wait(KILLED_SECONDS)
        os.set_blocking(pipe.fileno(), False)
        output += pipe.read(MOST_BYTES) or b""
    return Ended(process.returncode, killed, output[-MOST_BYTES:], others)


def _group_runs(group: int) -> bool:
    for process in filter(str.isdecimal, os.listdir("/proc")):
        with suppress(OSError):  # it has ended, or is another user's
            if int(process) != group and os.getpgid(int(process)) == group:
                return True
    return False


def _has_ended(process: "subprocess.Popen[bytes]") -> bool:
    """Return True if the process has ended, without reaping it."""
    return os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None
