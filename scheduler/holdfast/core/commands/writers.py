"""Takes an operator's confirmation that unreachable tasks no longer write to external volumes."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.writers import Writer, hosts_of, what_to_do


def refuse_unconfirmed(
    ledger: Ledger, name: str, writers: Sequence[Writer], named: Collection[str]
) -> None:
    """Refuse to replace an instance beside these writers, unless it is named."""
    if writers and name not in named:
        raise Conflict(
            f"{name} was not replaced: {what_to_do(ledger, name, writers)} (over HTTP:"
            f" ?stopped={name}). Nothing was changed",
        )


def confirm_stopped(ledger: Ledger, name: str, writers: Sequence[Writer]) -> str:
    """Store that these writers have stopped, and return the answer."""
    for writer in writers:
        if writer.retired is None:
            ledger.put_pod(_confirmed(ledger.pods[writer.pod], writer))
        else:
            left = ledger.retired[writer.retired]
            ledger.put_retired(replace(left, former=_confirmed(left.former, writer)))
    hosts = hosts_of(writers)
    return f"{name} no longer waits for the tasks on {hosts}: you confirmed that they have stopped"


def _confirmed(pod: Pod, writer: Writer) -> Pod:
    tasks = (replace(t, confirmed_stopped=True) if t.id in writer.tasks else t for t in pod.tasks)
    return replace(pod, tasks=tuple(tasks))
