"""Checks `holdfast pod exec`, which runs a program in the container of a task.

The API runs the program itself, through the agent. Before that it sends the core a command, so that
the core checks the task and stores an entry in the journal, the list of past commands. The core
gets only the program's name, because the arguments may contain secrets.
"""

from holdfast.core.errors import Conflict
from holdfast.core.launch.executor_release import describe_missing_features, release_of
from holdfast.core.operator_commands import ExecInPod
from holdfast.core.records.ledger import Ledger
from holdfast_executor.contract.features import EXEC


def admit_exec(ledger: Ledger, command: ExecInPod) -> str:
    """Return the journal's message about which program runs where.

    Raises Conflict if the task does not run, or if its executor is too old to support `pod exec`.
    """
    instance = command.target
    pod = ledger.pods.get(instance)
    task = pod.task(command.task) if pod is not None else None
    if pod is None or task is None or not task.live:
        raise Conflict(f"{command.task} of {instance} does not run")
    missing_features = release_of(pod.executor).lacks([EXEC])
    if missing_features:
        raise Conflict(describe_missing_features(pod, missing_features))
    return f"{command.program} runs in {command.task} of {instance}"
