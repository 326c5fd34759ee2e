"""Carries out operators' commands on pods and volumes. Each function returns the answer."""

from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.core.errors import Conflict, NotFound
from holdfast.core.placement.owner import POD, RESOURCE_ID
from holdfast.core.plans.pod_plans import spared_tasks
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import (
    BackupSource,
    DestroyIntent,
    Pod,
    Predecessor,
    Retired,
    Task,
)
from holdfast.core.records.writers import unreachable_writers
from holdfast.core.view import Quarantined

REPLACE = "replace"
"""The hook an instance owes that takes over from one that has run."""


ORDERED = Cause(CauseCode.OPERATOR_COMMAND, "ordered by an operator")
"""What a disruption check is told as the reason."""

BY_ORDER = Cause(CauseCode.OPERATOR_REPLACE, "replaced by the operator")
"""Why an instance has left its place."""

RESTARTED = Cause(CauseCode.OPERATOR_RESTART, "restarted by the operator")


def restart_pod(ledger: Ledger, name: str, reason: Cause = RESTARTED) -> str:
    """Kill the tasks of a pod instance and start them again on the same volumes."""
    pod = known_pod(ledger, name)
    if not pod.tasks:
        raise Conflict(f"{name} was never launched; there is nothing to restart")
    tasks = tuple(replace(stopped(task, reason), stopping=reason) for task in pod.tasks)
    ledger.put_pod(replace(pod, tasks=tasks, restart=None, replace_at=None))
    where = pod.reservation.hostname if pod.reservation else "?"
    if any(task.uncertain for task in pod.tasks):
        return f"{name} will start again on its volumes when agent {where} is back"
    return f"{name} is being restarted on agent {where}, on its own volumes"


def stopped(task: Task, reason: Cause) -> Task:
    """Return the task on its way to be launched anew, its failures forgiven.

    One on an agent out of reach may come back with it, and is stopped then.
    """
    stopping = task.stopping if task.dead else reason
    return replace(task, stopping=stopping, failures=0, not_before=0.0)


def replace_pod(
    ledger: Ledger,
    name: str,
    new_id: Callable[[], str],
    now: float,
    reason: Cause = BY_ORDER,
) -> str:
    """Give up the instance's place; a new instance with new, empty volumes takes over.

    The old volumes are kept until they are destroyed by name. The new instance starts only once
    no task of the old one is known to run. One that is being restored is restored elsewhere.
    """
    pod = known_pod(ledger, name)
    if pod.reservation is None:
        raise Conflict(f"{name} has no reservation yet; there is nothing to replace")
    if pod.source is not None:
        return begin_with(ledger, pod, pod.source, new_id, now)
    retired = Retired(new_id(), replace(pod, replace_at=None), reason, now)
    ledger.put_retired(retired)
    ledger.keep_sizes(pod)
    ledger.put_pod(
        Pod(
            pod.type,
            pod.index,
            hook=pod.hook or REPLACE,
            deployed=pod.deployed,
            replaced=predecessor(pod),
            spared=spared_tasks(ledger.service, pod, {**pod.spared, **ledger.finished(pod)}),
        )
    )
    if not retired.reservation.volumes:
        return f"{name} is being replaced"
    return f"{name} is being replaced and starts with an EMPTY volume. {what_is_kept(retired)}"


def predecessor(pod: Pod) -> Predecessor | None:
    """Return whom an instance takes over from that starts in place of `pod`; None if it is the
    first.

    While a hook is still owed nothing has run yet, and there is nothing to take over from.
    """
    if pod.replaced is not None or pod.hook not in (None, REPLACE) or pod.reservation is None:
        return pod.replaced
    own = next((task.ip for task in pod.tasks if task.ip), None)
    return Predecessor(own or pod.reservation.ip, pod.reservation.hostname)


def from_backup(source: BackupSource) -> Cause:
    """Return why an instance leaves its volumes when a backup is restored."""
    return Cause(CauseCode.FROM_BACKUP, f"restored from backup {source.snapshot}", source.snapshot)


def begin_with(
    ledger: Ledger,
    pod: Pod,
    source: BackupSource,
    new_id: Callable[[], str],
    now: float,
    reason: Cause | None = None,
) -> str:
    """Give up the instance's place, if it has one; a new instance starts with the data of a backup.

    The old volumes are kept, as those of an instance that is replaced.
    """
    to = f" to {source.time}" if source.time else ""
    told = [f"{pod.name} is being restored{to} from backup {source.snapshot}"]
    place = ("", "")
    if pod.reservation is not None:
        place = (pod.reservation.ip, pod.reservation.hostname)
        reason = reason or from_backup(source)
        retired = Retired(new_id(), replace(pod, replace_at=None), reason, now)
        ledger.put_retired(retired)
        told.append(what_is_kept(retired))
        ledger.keep_sizes(pod)
    ledger.put_pod(
        Pod(
            pod.type,
            pod.index,
            deployed=pod.deployed,
            replaced=Predecessor(*place, source),
            spared={**pod.spared, **ledger.finished(pod)},
        )
    )
    return ". ".join(filter(None, told))


def what_is_kept(left: Retired) -> str:
    """Return where the data is that an instance has left, and how it gets that back; nothing
    without."""
    volumes = [volume.id for volume in left.reservation.volumes]
    if not volumes:
        return ""
    return (
        f"The former data of {left.pod} is kept on agent {left.reservation.hostname} as"
        f" {', '.join(volumes)}. To return to it, type `holdfast volumes restore {volumes[0]}`"
    )


def destroy_volume(
    ledger: Ledger,
    volume_id: str,
    owner: str | None,
    quarantined: Mapping[str, Quarantined],
    now: float,
) -> str:
    """Record that the volume may be destroyed, which happens when its agent offers it.

    A quarantined reservation without a volume is given back in the same way. What is foreign is
    left alone unless the order names its `owner`.
    """
    user = ledger.index.volumes.get(volume_id) or _held_by_executor(ledger, volume_id)
    if user is not None:
        raise Conflict(
            f"{user} uses volume {volume_id}. Nothing was changed. To release it first, type"
            f" `holdfast pod replace {user}`",
        )
    retired = {v.id for left in ledger.retired.values() for v in left.reservation.volumes}
    if volume_id not in retired and volume_id not in quarantined:
        raise NotFound(f"there is no volume {volume_id}; `holdfast volumes list` shows all")
    item = quarantined.get(volume_id)
    if item is not None and item.principal not in (None, ledger.service.principal):
        raise Conflict(
            f"{volume_id} was reserved by principal {item.principal!r}, not by this service's"
            f" {ledger.service.principal!r}. Nothing was changed. Only that principal can free it",
        )
    foreign = item.owner if item is not None and volume_id not in retired else None
    if owner != foreign:
        raise Conflict(_not_of(volume_id, owner, foreign, ledger.service.name))
    ledger.put_intent(DestroyIntent(volume_id, now, foreign))
    whose = f", which belongs to {foreign}," if foreign else ""
    if item is not None and item.kind != "volume":
        return f"{volume_id}{whose} will be unreserved when its agent offers it"
    return f"volume {volume_id}{whose} will be destroyed when its agent offers it"


def _held_by_executor(ledger: Ledger, volume_id: str) -> str | None:
    """Return the instance whose executor may run and holds the volume, whatever its reservation
    says: `--rebuild` of release 0.2.0 stored such volumes as retired."""
    for pod in ledger.pods.values():
        if pod.executor is not None and not all(task.dead for task in pod.tasks):
            disks = (resource.get("disk", {}) for resource in pod.executor.get("resources", ()))
            if any(disk.get("persistence", {}).get("id") == volume_id for disk in disks):
                return pod.name
    return None


def _not_of(name: str, named: str | None, foreign: str | None, service: str) -> str:
    """Return why what is of `foreign`, None for the service itself, is not freed as that of
    `named`."""
    if foreign is None:
        return f"{name} belongs to {service} itself, not to {named}; nothing was changed"
    also = f", not to {named}" if named else ""
    return (
        f"{name} belongs to {foreign} (by its labels){also}, which may still use it. Nothing was"
        f" changed. If nobody needs it, repeat the command with `--owner {foreign}`"
    )


def forget_retired(ledger: Ledger, target: str, quarantined: Mapping[str, Quarantined]) -> str:
    """Give up a reservation left on a machine that never returns: nothing is destroyed.

    `target` is the id of a volume on it or of the reservation, or the pod instance that left it,
    when it left but one. A quarantined volume of the service keeps its pod instance from being
    started no longer.
    """
    item = quarantined.get(target)
    if item is not None and item.owner is None and RESOURCE_ID in item.labels:
        ledger.give_up((item.labels[RESOURCE_ID],))
        return (
            f"{target} was forgotten, but not destroyed: it stays quarantined on {item.hostname},"
            f" and {item.labels.get(POD, 'its pod instance')} starts without it"
        )
    found = [
        left
        for left in ledger.retired.values()
        if target in (left.id, left.pod, left.reservation.resource_id)
        or any(volume.id == target for volume in left.reservation.volumes)
    ]
    if not found:
        raise NotFound(
            f"there is nothing retired with the name {target}; `holdfast volumes list` shows what"
            " can be forgotten. Nothing was changed",
        )
    if len(found) > 1:
        held = (left.reservation for left in found)
        ids = ", ".join(
            f"{each.volumes[0].id if each.volumes else each.resource_id} (agent {each.hostname})"
            for each in held
        )
        raise Conflict(
            f"{target} left several reservations: name one of {ids}. Nothing was changed"
        )
    (left,) = found
    where = left.reservation.hostname
    if any(task.live for task in left.tasks):
        raise Conflict(
            f"a task of {left.pod} still runs on {where}. Nothing was changed. Repeat the"
            " command when it has stopped",
        )
    for writer in unreachable_writers(ledger, left.pod):
        if writer.retired == left.id:
            raise Conflict(
                f"{left.pod}: {writer.words(left.pod)}. Nothing was changed. Make sure that it has"
                f" stopped, type `holdfast pod restart {left.pod} --yes-stopped {left.pod}`, then"
                " repeat the command",
            )
    ledger.drop_retired(left.id)
    for volume in left.reservation.volumes:
        if volume.id in ledger.intents:
            ledger.drop_intent(volume.id)
    return (
        f"what {left.pod} left on {where} was forgotten, but not destroyed. If the machine comes"
        " back, its reservation and volumes are quarantined: kept until you destroy them by name"
    )


def known_pod(ledger: Ledger, name: str) -> Pod:
    """Return the record of the instance. Raises CommandRefused without one."""
    pod = ledger.pods.get(name)
    if pod is not None:
        return pod
    wanted = [f"{spec.type}-{index}" for spec, index in ledger.service.instances()]
    if name in wanted:
        raise NotFound(f"{name} was never launched; nothing was changed")
    raise NotFound(f"there is no pod instance {name}; the instances are {', '.join(wanted)}")
