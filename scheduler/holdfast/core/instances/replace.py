"""Restarts and replaces pod instances, for operators and for policies."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from holdfast.core.errors import Conflict, NotFound
from holdfast.core.instances import new_volumes
from holdfast.core.instances.copies import noting_peers
from holdfast.core.instances.homes import former_data, former_replicated, home_of
from holdfast.core.instances.ownership import was_never_adopted, with_final_owner
from holdfast.core.instances.pod_plans import spared_tasks
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.contents import has_only_a_part
from holdfast.core.records.half_restored import MARKED, is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import (
    BackupSource,
    Origin,
    Pod,
    Predecessor,
    Retired,
    Task,
)
from holdfast.core.records.preparation import spared_by_restore
from holdfast.core.records.replicated import Replicas
from holdfast.core.records.step_status import RESTART

CREATE = "create"
"""The hook a first instance owes."""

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
    if pod.source == MARKED:  # the executor looks again: an operator may have removed the mark
        pod = replace(pod, replaced=None)
    ledger.put_pod(replace(pod, tasks=tasks, restart=None, replace_at=None))
    where = pod.reservation.hostname if pod.reservation else "?"
    if pod.replicated and pod.reservation is None:
        return f"{name} has left its agent, and starts on the next one that fits, with its data"
    has_none = any(s.type == pod.type and not s.keeps_data for s in ledger.service.pods)
    if any(task.uncertain for task in pod.tasks):
        on = "" if has_none else " on its volumes"
        return f"{name} will start again{on} when agent {where} is back"
    return f"{name} is being restarted on agent {where}{'' if has_none else ', on its own volumes'}"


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
    replicates = any(s.type == pod.type and s.replicated_volumes for s in ledger.service.pods)
    if not pod.holds_anything and (pod.hook or not replicates):
        raise Conflict(f"{name} has no reservation yet; there is nothing to replace")
    if pod.replaced is not None and pod.replaced.home is not None:
        anywhere = replace(pod.replaced.home, preferred=False)
        pod = replace(pod, replaced=replace(pod.replaced, home=anywhere))
    if pod.source is not None and pod.source.snapshot:
        return begin_with(ledger, pod, pod.source, new_id, now)
    warnings = new_volumes.warnings(ledger, name)
    reason = noting_peers(ledger, pod, reason)
    former = replace(with_final_owner(pod), replace_at=None)
    retired = Retired(new_id(), former, reason, now)
    if pod.reservation is not None:
        ledger.put_retired(retired)
    new_volumes.keep_sizes(ledger, pod)
    before = predecessor(pod)
    ledger.put_pod(
        Pod(
            pod.type,
            pod.index,
            hook=pod.hook or REPLACE,
            deployed=pod.deployed if before else None,  # then only that plan orders its tasks
            replaced=replace(before, source=None) if before else None,
            spared=spared_tasks(
                ledger.service, pod, {**pod.spared, **ledger.configs.finished(pod)}
            ),
        ),
        leaves=reason,
    )
    if not pod.volume_ids:
        return f"{name} is being replaced"
    text = f"{name} is being replaced and starts with an EMPTY volume. "
    text += what_is_kept(ledger, pod, reason)
    return text + before_last_move(ledger, name) + warnings


def before_last_move(ledger: Ledger, name: str) -> str:
    """Return a further sentence on the data that the instance's last move has left; "" without."""
    sources = [
        each
        for each in ledger.retired.values()
        if each.pod == name and each.reason.code is CauseCode.MOVED and each.reservation.volumes
        if not any(volume.id in ledger.intents for volume in each.reservation.volumes)
    ]
    if not sources:
        return ""
    left = max(sources, key=lambda each: each.at).reservation
    return (
        f". Its data from before its last move is on agent {left.hostname}: `holdfast volumes"
        f" restore {left.volumes[0].id}` returns to that"
    )


def predecessor(pod: Pod) -> Predecessor | None:
    """Return whom an instance takes over from that starts in place of `pod`; None if it is the
    first.

    While a hook is still owed nothing has run yet, and there is nothing to take over from.
    """
    if pod.replaced is not None or pod.hook not in (None, REPLACE):
        return pod.replaced
    known = origin_of(pod) if pod.reservation is not None else pod.moved
    return Predecessor(known.ip, known.hostname) if known is not None else None


def has_served(pod: Pod) -> bool:
    """Return whether its peers may know its address. A restart of a plan clears `reached`."""
    again = (task.run == RESTART or task.proving is not None for task in pod.tasks)
    return any(task.reached for task in pod.tasks) or (pod.replaced is None and any(again))


def origin_of(pod: Pod) -> Origin:
    """Return where its peers know an instance that is about to get another address."""
    assert pod.reservation is not None
    own = next((task.ip for task in pod.tasks if task.ip), None)
    return pod.moved or Origin(own or pod.reservation.ip, pod.reservation.hostname)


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
    warnings = new_volumes.warnings(ledger, pod.name)
    place, reason = ("", ""), reason or from_backup(source)
    if pod.reservation is not None:
        place = (pod.reservation.ip, pod.reservation.hostname)
        ledger.put_retired(Retired(new_id(), replace(pod, replace_at=None), reason, now))
    new_volumes.keep_sizes(ledger, pod)
    ledger.put_pod(
        Pod(
            pod.type,
            pod.index,
            deployed=pod.deployed,
            replaced=Predecessor(*place, source, home_of(pod)),
            spared=spared_by_restore(ledger, pod),
        ),
        leaves=reason,
    )
    return being_restored(ledger, pod.name, source) + warnings


def being_restored(ledger: Ledger, name: str, source: BackupSource) -> str:
    """Say that an instance is being restored, and where its former data is."""
    to = f" to {source.time}" if source.time else ""
    text = f"{name} is being restored{to} from backup {source.snapshot}"
    volume = former_replicated(ledger.replicated.of_pod(name), name)
    if volume is not None and volume.left is not None:
        return f"{text}. {_kept_in_storage(name, volume.left.together, ledger.replicas)}"
    left = former_data(ledger.retired.values(), ledger.intents, name)
    return f"{text}. {what_is_kept(ledger, left.former, left.reason)}" if left is not None else text


def what_is_kept(ledger: Ledger, former: Pod, reason: Cause) -> str:
    """Return where the data is that an instance has left, and how it gets that back; nothing
    without."""
    if former.replicated and reason.code not in (CauseCode.MOVED, CauseCode.FAILED_OVER):
        return replicated_are_kept(former, ledger.replicas)
    volumes = [volume.id for volume in former.local_volumes]
    if former.reservation is None or not volumes:
        return ""
    host = former.reservation.hostname
    if was_never_adopted(former):
        return (
            f"{', '.join(volumes)} on agent {host} was never adopted, so {former.name} cannot"
            " return to it, and the old scheduler destroys it when its service is removed. If the"
            " machine comes back, copy the files from the agent's disk"
        )
    if has_only_a_part(former):
        return (
            f"{', '.join(volumes)} on agent {host} is half restored, and only"
            f" takes up room. To free that, type `holdfast volumes destroy {volumes[0]}`"
        )
    if reason.code is CauseCode.MOVED or is_half_restored(former):
        return kept_up_to_then(former)
    return _kept_for_return(former.name, volumes, former.data_location)


def kept_up_to_then(former: Pod) -> str:
    """Return where the volumes are that an instance has moved away from; "" if it had none."""
    if not former.volume_ids:
        return ""
    return (
        f"The data of {former.name} up to then is kept {former.data_location} as"
        f" {', '.join(former.volume_ids)}. `holdfast volumes list` tells whether it may be the last"
        " copy"
    )


def _kept_for_return(name: str, ids: Sequence[str], location: str) -> str:
    """Return where the former volumes of an instance are, and the command that gives them back."""
    return (
        f"The former data of {name} is kept {location} as {', '.join(ids)}. To return to it,"
        f" type `holdfast volumes restore {ids[0]}`"
    )


def replicated_are_kept(former: Pod, known: Replicas) -> str:
    """Return how an instance gets the replicated volumes back that it has left."""
    return _kept_in_storage(former.name, former.replicated, known)


def _kept_in_storage(name: str, ids: Sequence[str], known: Replicas) -> str:
    if lacking := known.lacking(ids):
        left = [each for each in ids if each not in lacking]
        rest = f". It still has {', '.join(left)}" if left else ""
        return f"Its storage does not have the former volume {', '.join(lacking)} of {name}{rest}"
    if known.refused(ids):
        return (
            f"Its storage does not tell whether it has the former data of {name}, {', '.join(ids)}."
            f" If it has, `holdfast volumes restore {ids[0]}` returns to it"
        )
    return _kept_for_return(name, ids, "in its storage")


def known_pod(ledger: Ledger, name: str) -> Pod:
    """Return the record of the instance. Raises CommandRefused without one."""
    pod = ledger.pods.get(name)
    if pod is not None:
        return pod
    wanted = [f"{spec.type}-{index}" for spec, index in ledger.service.instances()]
    if name in wanted:
        raise NotFound(f"{name} was never launched; nothing was changed")
    raise NotFound(f"there is no pod instance {name}; the instances are {', '.join(wanted)}")
