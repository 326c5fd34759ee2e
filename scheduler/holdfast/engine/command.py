"""Runs shell commands on the scheduler's own machine, with a time limit and few variables.

A service's definition (svc.yml) can name such commands, for example a disruption check, which says
whether an instance may be stopped. The author of a definition is not necessarily trusted on this
machine. So the scheduler's policy must allow each command, and the command gets none of the
scheduler's secrets in its environment. When the command ends, its entire process group is killed.

The functions block, and are called from background threads.
"""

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
"""How long to wait for a killed command to end."""

SHELL = "/bin/sh"

INHERITED_VARIABLES = ("HOME", "LANG", "PATH")
"""The only variables that a command gets from the scheduler. Others may contain secrets."""

MAX_OUTPUT_BYTES = 65_536
"""How much of the end of a command's output is kept."""

POLL_SECONDS = 0.05
"""The interval of the checks for the command's end, the time limit and a stop."""

_NAME = re.compile(
    r"(?!LD_|GIT_CONFIG_)"
    r"(ADDRESSES|ENDPOINT|(FRAMEWORK|DISRUPTION|DRILL|POD|PEER)_\w+"
    r"|\w+_(COUNT|IPS|[0-9]+_(IP|HOSTNAME|ZONE|PORT_\w+)))",
    re.ASCII,
)
"""The names of the variables that a command can get, such as `POD_NAME` or `DB_0_IP`. A definition
chooses parts of these names, so no match may control a shell, the loader or another program."""

_SHELL_SYNTAX = re.compile(r"""[$`;&|<>(){}*?!#~'"\\\x00-\x1f\x7f]|(?<![^ ])-""")
"""Special characters of the shell, and a dash that begins a word. They are replaced in the values
of variables, because a command may pass a value to another shell, or use it without quotes."""


class NotAllowed(Exception):
    """The policy does not allow the command, which therefore has not run.

    The message says how to allow it. The caller puts a subject in front, such as "its command".
    """


@dataclass(frozen=True, slots=True)
class ShellResult:
    """The result of a shell command."""

    code: int
    """The exit code, or the negative number of the signal that has ended the command."""
    killed: str | None
    """Why this module has killed the command, or None if the command has ended by itself."""
    output: bytes
    """The end of its combined stdout and stderr."""
    left_running: bool = False
    """Whether it has left background processes, which were killed. Only set on request."""


def run(
    command: SchedulerCommand,
    policy: Policy,
    variables: Mapping[str, str],
    stopped: threading.Event,
    seconds: float,
    stdin: bytes = b"",
    *,
    detect_leftovers: bool = False,
) -> ShellResult:
    """Run a definition's command until it ends, `stopped` is set, or `seconds` have passed.

    `detect_leftovers` asks for `left_running` in the result. Raises NotAllowed unless `policy`
    allows the command. Raises OSError, ValueError or SubprocessError if the command cannot be
    started or killed.
    """
    if not policy.allows(command):
        raise NotAllowed(needs_permission(command))
    return run_shell(
        command.text, environment(variables), stopped, seconds, stdin, detect_leftovers
    )


def run_shell(
    text: str,
    env: Mapping[str, str],
    stopped: threading.Event,
    seconds: float,
    stdin: bytes = b"",
    detect_leftovers: bool = False,
) -> ShellResult:
    """Run a command like `run`, but without the policy. Only for the operator's own commands."""
    with tempfile.TemporaryFile() as stdin_file:
        stdin_file.write(stdin)
        stdin_file.seek(0)
        # A session is also a process group, and has no terminal. No other files are open in it.
        process = subprocess.Popen(
            [SHELL, "-c", text],
            stdin=stdin_file,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
            env=env,
            start_new_session=True,
        )
    return _wait_and_kill_group(process, stopped, seconds, detect_leftovers)


def environment(variables: Mapping[str, str]) -> dict[str, str]:
    """Return a command's environment: the allowed `variables`, and a few of the scheduler's."""
    inherited = {name: os.environ[name] for name in INHERITED_VARIABLES if name in os.environ}
    allowed = {
        name: _SHELL_SYNTAX.sub("_", value)
        for name, value in variables.items()
        if _NAME.fullmatch(name)
    }
    return {**allowed, "PATH": os.defpath, **inherited}


def _wait_and_kill_group(
    process: subprocess.Popen[bytes],
    stopped: threading.Event,
    seconds: float,
    detect_leftovers: bool,
) -> ShellResult:
    """Read the output until the process ends or must be killed. Then kill its process group.

    Raises TimeoutExpired if the process does not end after the kill.
    """
    assert process.stdout is not None
    with process.stdout as pipe:
        output = b""
        why_killed = None
        poll = select.poll()
        poll.register(pipe, select.POLLIN)
        deadline = time.monotonic() + seconds
        try:
            while not _has_ended(process):
                if stopped.is_set():
                    why_killed = "the scheduler is stopping"
                    break
                if time.monotonic() >= deadline:
                    why_killed = f"it took longer than {seconds:g} s"
                    break
                if poll.poll(POLL_SECONDS * 1000):
                    chunk = os.read(pipe.fileno(), MAX_OUTPUT_BYTES)
                    output = (output + chunk)[-MAX_OUTPUT_BYTES:]
                    if not chunk:
                        poll.unregister(pipe)  # the command closed its output, but may still run
            has_leftovers = detect_leftovers and not why_killed and _has_other_members(process.pid)
        finally:
            # Until `wait` returns, the process id cannot be reused, nor can the group's.
            os.killpg(process.pid, signal.SIGKILL)
            process.wait(KILLED_SECONDS)
        os.set_blocking(pipe.fileno(), False)
        output += pipe.read(MAX_OUTPUT_BYTES) or b""
    return ShellResult(process.returncode, why_killed, output[-MAX_OUTPUT_BYTES:], has_leftovers)


def _has_other_members(group_id: int) -> bool:
    """Return whether the process group has a process besides its leader."""
    for entry in os.listdir("/proc"):
        if not entry.isdecimal():
            continue
        pid = int(entry)
        with suppress(OSError):  # the process has ended, or is another user's
            if pid != group_id and os.getpgid(pid) == group_id:
                return True
    return False


def _has_ended(process: subprocess.Popen[bytes]) -> bool:
    """Return whether the process has ended, without reaping it."""
    return os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None
