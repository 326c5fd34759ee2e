"""Lets pod instances begin with the data of backups."""

from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.instances.replace import (
    begin_with,
    from_backup,
    known_pod,
    replace_pod,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import BackupSource, Pod, Predecessor, surplus
from holdfast.core.records.step_status import planned_tasks


def restore_pod(
    ledger: Ledger, name: str, source: BackupSource, new_id: Callable[[], str], now: float
) -> str:
    """Have an instance begin anew with the data of a backup. Its former volumes are kept."""
    pod = known_pod(ledger, name)
    if pod.reservation is None or pod.deployed is None:
        raise Conflict(
            f"{name} has never been deployed completely. Nothing was changed. Repeat the command"
            " when it has",
        )
    return begin_with(ledger, pod, source, new_id, now)


def restore_all(
    ledger: Ledger,
    pod_type: str,
    source: BackupSource,
    own: Mapping[str, str],
    new_id: Callable[[], str],
    now: float,
) -> str:
    """Have all instances of a type begin anew: each with its `own` snapshot, or the first with the
    `source`, and the others get its data from the first. All former volumes are kept.
    """
    going = [pod.name for pod in surplus(ledger.service, ledger.pods) if pod.type == pod_type]
    if going:
        raise Conflict(
            f"{going[0]} is being removed and still has the present data. Nothing was changed."
            " Repeat the command when it has gone",
        )
    first = f"{pod_type}-0"
    reason = from_backup(source)
    each = {name: replace(source, snapshot=id_, instance="") for name, id_ in own.items()}
    sources = each or {first: source}
    for index in range(ledger.service.pod(pod_type).count):
        name = f"{pod_type}-{index}"
        pod = ledger.pods.get(name)
        ledger.look_again(name)  # one without a place may be about to begin, and must wait now
        if name in sources:
            begin_with(ledger, known_pod(ledger, name), sources[name], new_id, now, reason)
        elif pod is not None and pod.reservation is not None:
            replace_pod(ledger, name, new_id, now, reason)
    restored = f"{first} is restored from backup {source.snapshot}, and fills the others"
    if own:
        restored = "Each is restored from its own backup"
    return (
        f"all instances of {pod_type} are being stopped. {restored}. The former volumes are kept:"
        " `holdfast volumes list` shows them, and `holdfast volumes restore` with one of them"
        " returns to them all"
    )


def begin_from(ledger: Ledger, sources: Mapping[str, BackupSource]) -> None:
    """Have instances of a new service begin with data from backups, by name.

    What the deploy plan runs to prepare empty volumes counts as done.
    """
    for name, source in sources.items():
        pod_type, index = ledger.instance(name)
        spec = ledger.service.pod(pod_type)
        planned = planned_tasks(ledger.service, pod_type, index)
        spared = {task: ledger.target_id for task in planned if spec.ends(task)}
        ledger.put_pod(Pod(pod_type, index, replaced=Predecessor("", "", source), spared=spared))
