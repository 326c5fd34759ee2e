"""Runs a disruption check that is a shell command, on the scheduler's machine.

A *disruption check* is a service's own test of whether an instance may be stopped now. The command
gets a JSON description of the planned stop on its standard input. Exit code 0 allows the stop.
Every other result denies it, and the last line of the output becomes the reason that operators see.
"""

import json
import signal
import subprocess
import threading

from holdfast.core.effects import AskDisruption
from holdfast.core.events import DisruptionAnswered
from holdfast.engine import command
from holdfast.service.admission.commands import Key, SchedulerCommand
from holdfast.service.admission.policy import Policy
from holdfast.service.redact import without_logins

TIMEOUT_SECONDS = 8.0
"""The time limit of a check. An operator's request that waits for it must end within 10 s."""

MAX_REASON_LENGTH = 200
"""Longer reasons are cut to this many characters."""


def check_by_command(
    request: AskDisruption,
    policy: Policy,
    stopped: threading.Event,
    seconds: float = TIMEOUT_SECONDS,
) -> DisruptionAnswered:
    """Run the check's command, and return whether it allows the stop.

    `policy` must allow the command. The command's process group is killed when the command ends,
    after `seconds`, or when `stopped` is set. An error of the command or the system is returned as
    a denial, and not raised.
    """
    stdin = json.dumps(request.question).encode()
    check = SchedulerCommand(Key.DISRUPTION_CHECK, request.check.command)
    try:
        result = command.run(check, policy, request.variables, stopped, seconds, stdin)
    except command.NotAllowed as error:
        reason = f"its command {error}"  # not shortened, because it ends with the remedy
        return DisruptionAnswered(request.id, request.service, allowed=False, reason=reason)
    except subprocess.TimeoutExpired:
        return _denial(request, "its command was killed but did not end")
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        return _denial(request, f"its command cannot run: {error}")
    if result.killed is None and result.code == 0:
        return DisruptionAnswered(request.id, request.service, allowed=True)
    return _denial(request, _describe_failure(result))


def _describe_failure(result: command.ShellResult) -> str:
    """Return the reason for the operator why a command that has run denies the stop."""
    lines = result.output.decode(errors="replace").split("\n")
    last_line = next((line.strip() for line in reversed(lines) if line.strip()), "")
    if result.killed is not None:
        cause = f"its command was killed: {result.killed}"
    elif result.code < 0:
        cause = f"its command was ended by {_signal_name(-result.code)}"
    else:
        return last_line or f"its command ended with exit code {result.code} and no output"
    return f"{cause}; its last output: {last_line}" if last_line else cause


def _signal_name(number: int) -> str:
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"  # a real-time signal


def _denial(request: AskDisruption, reason: str) -> DisruptionAnswered:
    """Return a denial whose reason is shortened, and has no credentials in URLs."""
    safe_reason = without_logins(reason, anywhere=True)[:MAX_REASON_LENGTH]
    return DisruptionAnswered(request.id, request.service, allowed=False, reason=safe_reason)
