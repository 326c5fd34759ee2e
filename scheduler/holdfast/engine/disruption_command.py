"""Runs the commands of disruption checks on the scheduler's machine."""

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

ANSWER_SECONDS = 8.0
"""Time limit of a command in seconds. The operator's request must be answered within 10 s."""

MOST_OF_A_REASON = 200


def said_by_command(
    question: AskDisruption,
    policy: Policy,
    stopped: threading.Event,
    seconds: float = ANSWER_SECONDS,
) -> DisruptionAnswered:
    """Run the command. Yes if it exits with 0 within `seconds`, and before `stopped` is set.

    Anything else means no. Afterwards no process of its group is left. Never raises for errors of
    the command or the system.
    """
    asked = json.dumps(question.question).encode()
    check = SchedulerCommand(Key.DISRUPTION_CHECK, question.check.command)
    try:
        ended = command.run(check, policy, question.variables, stopped, seconds, asked)
    except command.NotAllowed as error:  # not shortened: it ends with what to type
        return DisruptionAnswered(question.id, question.service, False, f"its command {error}")
    except subprocess.TimeoutExpired:
        return _no(question, "its command was killed but did not end")
    except (OSError, ValueError, subprocess.SubprocessError) as error:
        return _no(question, f"its command cannot run: {error}")
    if ended.killed is None and ended.code == 0:
        return DisruptionAnswered(question.id, question.service, True)
    lines = ended.output.decode(errors="replace").split("\n")
    line = next((text.strip() for text in reversed(lines) if text.strip()), "")
    if ended.killed is not None:
        how = f"its command was killed: {ended.killed}"
    elif ended.code < 0:
        how = f"its command was ended by {_signal(-ended.code)}"
    elif line:
        return _no(question, line)
    else:
        how = f"its command ended with exit code {ended.code} and no output"
    return _no(question, f"{how}; its last output: {line}" if line else how)


def _signal(number: int) -> str:
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"  # a real-time signal


def _no(question: AskDisruption, reason: str) -> DisruptionAnswered:
    shown = without_logins(reason, anywhere=True)[:MOST_OF_A_REASON]
    return DisruptionAnswered(question.id, question.service, False, shown)
