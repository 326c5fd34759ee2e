"""Commands that operators run in the containers of tasks: only their record is made here."""

from holdfast.core.errors import Conflict
from holdfast.core.launch.executor_release import lacks_in_words, release_of
from holdfast.core.orders import ExecInPod
from holdfast.core.records.ledger import Ledger
from holdfast_executor.contract.features import EXEC


def admit_command(ledger: Ledger, command: ExecInPod) -> str:
    """Say what runs where, for the journal. Raises CommandRefused.

    The arguments of the program may have secrets, and are not known here.
    """
    name, short = command.target, command.task
    pod = ledger.pods.get(name)
    task = pod.task(short) if pod is not None else None
    if pod is None or task is None or not task.live:
        raise Conflict(f"{short} of {name} does not run")
    if lacking := release_of(pod.executor).lacks([EXEC]):
        raise Conflict(lacks_in_words(pod, lacking))
    return f"{command.program} runs in {short} of {name}"
