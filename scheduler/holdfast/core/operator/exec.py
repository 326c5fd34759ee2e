"""Commands that operators run in the containers of tasks: only their record is made here."""

from collections.abc import Mapping

from holdfast.core.launch.executor_release import lacks_in_words, release_of
from holdfast.core.operator.volumes import CommandRefused
from holdfast.core.records.ledger import Ledger
from holdfast_executor.features import EXEC


def admit_command(ledger: Ledger, name: str, programs: Mapping[str, str]) -> str:
    """Say what runs where, for the journal; `programs` has that of one task. Raises CommandRefused.

    The arguments of the program may have secrets, and are not known here.
    """
    pod = ledger.pods.get(name)
    ((short, program),) = programs.items()
    task = pod.task(short) if pod is not None else None
    if pod is None or task is None or not task.live:
        raise CommandRefused(409, f"{short} of {name} does not run")
    if lacking := release_of(pod.executor).lacks([EXEC]):
        raise CommandRefused(409, lacks_in_words(pod, lacking))
    return f"{program} runs in {short} of {name}"
