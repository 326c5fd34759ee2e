"""Changes the record of a pod instance for a restart, a replacement or a restore from a backup.

- A *restart* kills the tasks, and starts them again on the same volumes.
- A *replacement* starts the instance anew with EMPTY volumes, on any agent that fits.
- A *restore* is a replacement whose new volumes are filled from a backup.

Commands of operators and automatic policies call these functions, after they have checked that the
instance may stop. The functions only change the *ledger* (the records of the service in memory),
and return the message for the operator. Other parts then kill and launch the tasks.

No data is deleted here. The old volumes are *retired*: they are kept until an operator destroys
them by name. A volume is *local* (on one agent) or *replicated* (an image in a storage such as
Ceph). A *hook* is a command of svc.yml that must run before the tasks of a new instance start.
"""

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
from holdfast.core.records.pods import BackupSource, Origin, Pod, Predecessor, Retired
from holdfast.core.records.preparation import spared_by_restore
from holdfast.core.records.replicated import Replicas
from holdfast.core.records.step_status import RESTART
from holdfast.core.records.task_records import Task

CREATE = "create"
"""The hook that runs before the very first launch of an instance."""

REPLACE = "replace"
"""The hook that runs before the launch of an instance whose predecessor has run."""

ORDERED = Cause(CauseCode.OPERATOR_COMMAND, "ordered by an operator")
"""The reason that a disruption check gets when an operator's command is about to stop tasks."""

BY_ORDER = Cause(CauseCode.OPERATOR_REPLACE, "replaced by the operator")
"""The reason that is stored with the volumes that `pod replace` retires."""

RESTARTED = Cause(CauseCode.OPERATOR_RESTART, "restarted by the operator")
"""The reason that is stored with the tasks that `pod restart` kills."""


def known_pod(ledger: Ledger, name: str) -> Pod:
    """Return the record of the instance. Raise NotFound if it has no record."""
    pod = ledger.pods.get(name)
    if pod is not None:
        return pod
    defined_names = [f"{spec.type}-{index}" for spec, index in ledger.service.instances()]
    if name in defined_names:
        raise NotFound(f"{name} was never launched; nothing was changed")
    raise NotFound(f"there is no pod instance {name}; the instances are {', '.join(defined_names)}")


# -- Restart --------------------------------------------------------------------------------------


def restart_pod(ledger: Ledger, name: str, reason: Cause = RESTARTED) -> str:
    """Mark the tasks of an instance to be killed, and started again on the same volumes.

    This also settles a pending restart, and cancels a postponed replacement.
    """
    pod = known_pod(ledger, name)
    if not pod.tasks:
        raise Conflict(f"{name} was never launched; there is nothing to restart")
    # Dead tasks get the reason too, so that they count as stopped on purpose.
    tasks = tuple(replace(stopped(task, reason), stopping=reason) for task in pod.tasks)
    if pod.source == MARKED:
        # The instance waits because a volume has the mark of an unfinished restore. The operator
        # may have removed that mark, so the executor checks again.
        pod = replace(pod, replaced=None)
    ledger.put_pod(replace(pod, tasks=tasks, restart=None, replace_at=None))
    return _restart_message(ledger, pod)


def _restart_message(ledger: Ledger, pod: Pod) -> str:
    name = pod.name
    if pod.replicated and pod.reservation is None:
        return f"{name} has left its agent, and starts on the next one that fits, with its data"
    host = pod.reservation.hostname if pod.reservation else "?"
    has_no_data = any(spec.type == pod.type and not spec.keeps_data for spec in ledger.service.pods)
    if any(task.uncertain for task in pod.tasks):
        on_volumes = "" if has_no_data else " on its volumes"
        return f"{name} will start again{on_volumes} when agent {host} is back"
    on_volumes = "" if has_no_data else ", on its own volumes"
    return f"{name} is being restarted on agent {host}{on_volumes}"


def stopped(task: Task, reason: Cause) -> Task:
    """Return the task marked to be killed unless it is dead, and with its backoff reset.

    A task on an unreachable agent may come back with that agent, and is killed then.
    """
    stopping = task.stopping if task.dead else reason
    return replace(task, stopping=stopping, failures=0, not_before=0.0)


# -- Replacement ----------------------------------------------------------------------------------


def replace_pod(
    ledger: Ledger,
    name: str,
    new_id: Callable[[], str],
    now: float,
    reason: Cause = BY_ORDER,
) -> str:
    """Retire the instance's reservation and volumes, so that it starts anew with empty volumes.

    The new instance starts only when no task of the old instance is known to run. An instance that
    is being restored does not start empty: its restore begins again elsewhere.
    """
    pod = known_pod(ledger, name)
    wants_replicated = any(
        spec.type == pod.type and spec.replicated_volumes for spec in ledger.service.pods
    )
    if not pod.holds_anything and (pod.hook or not wants_replicated):
        raise Conflict(f"{name} has no reservation yet; there is nothing to replace")
    if pod.replaced is not None and pod.replaced.home is not None:
        # During a restore, the instance prefers its former agent. A replacement ends that.
        home = replace(pod.replaced.home, preferred=False)
        pod = replace(pod, replaced=replace(pod.replaced, home=home))
    if pod.source is not None and pod.source.snapshot:
        return begin_with(ledger, pod, pod.source, new_id, now)

    # The warnings compare the new volumes with the present ones, so they come before any change.
    warnings = new_volumes.warnings(ledger, name)
    reason = noting_peers(ledger, pod, reason)
    former = replace(with_final_owner(pod), replace_at=None)
    retired = Retired(new_id(), former, reason, now)
    if pod.reservation is not None:
        ledger.put_retired(retired)
    new_volumes.keep_sizes(ledger, pod)
    ledger.put_pod(_empty_successor(ledger, pod), leaves=reason)

    if not pod.volume_ids:
        return f"{name} is being replaced"
    text = f"{name} is being replaced and starts with an EMPTY volume. "
    text += what_is_kept(ledger, pod, reason)
    return text + before_last_move(ledger, name) + warnings


def _empty_successor(ledger: Ledger, pod: Pod) -> Pod:
    """Return the record with which a replaced instance starts: no reservation and no tasks."""
    replaced = predecessor(pod)
    finished_tasks = {**pod.spared, **ledger.configs.finished(pod)}
    return Pod(
        pod.type,
        pod.index,
        hook=pod.hook or REPLACE,
        # Without a predecessor the instance counts as not deployed. Then only the deploy plan
        # decides on the order of its tasks.
        deployed=pod.deployed if replaced else None,
        replaced=replace(replaced, source=None) if replaced else None,
        spared=spared_tasks(ledger.service, pod, finished_tasks),
    )


def predecessor(pod: Pod) -> Predecessor | None:
    """Return the address from which the successor of `pod` takes over; None if there is none.

    If `pod` is itself an unfinished replacement, its own predecessor is passed on. While the hook
    `create` is pending, no task has run yet, so there is nothing to take over from.
    """
    if pod.replaced is not None or pod.hook not in (None, REPLACE):
        return pod.replaced
    origin = origin_of(pod) if pod.reservation is not None else pod.moved
    return Predecessor(origin.ip, origin.hostname) if origin is not None else None


def has_served(pod: Pod) -> bool:
    """Return whether the instance has been up, so that its peers may know its address."""
    if any(task.reached for task in pod.tasks):
        return True
    if pod.replaced is not None:
        return False
    # The restart of a plan clears `reached`. A task that was started again has been up before.
    return any(task.run == RESTART or task.proving is not None for task in pod.tasks)


def origin_of(pod: Pod) -> Origin:
    """Return the address that the peers know of an instance that is about to get a new address.

    After an unfinished move, that is still the address from before the move.
    """
    assert pod.reservation is not None
    task_ip = next((task.ip for task in pod.tasks if task.ip), None)
    return pod.moved or Origin(task_ip or pod.reservation.ip, pod.reservation.hostname)


# -- Restore from a backup ------------------------------------------------------------------------


def from_backup(source: BackupSource) -> Cause:
    """Return the reason that is stored with the volumes that a restore retires."""
    return Cause(CauseCode.FROM_BACKUP, f"restored from backup {source.snapshot}", source.snapshot)


def begin_with(
    ledger: Ledger,
    pod: Pod,
    source: BackupSource,
    new_id: Callable[[], str],
    now: float,
    reason: Cause | None = None,
) -> str:
    """Retire the instance's reservation and volumes, if any, so that it starts from a backup."""
    warnings = new_volumes.warnings(ledger, pod.name)
    reason = reason or from_backup(source)
    former_ip = ""
    former_host = ""
    if pod.reservation is not None:
        former_ip = pod.reservation.ip
        former_host = pod.reservation.hostname
        ledger.put_retired(Retired(new_id(), replace(pod, replace_at=None), reason, now))
    new_volumes.keep_sizes(ledger, pod)
    successor = Pod(
        pod.type,
        pod.index,
        deployed=pod.deployed,
        replaced=Predecessor(former_ip, former_host, source, home_of(pod)),
        spared=spared_by_restore(ledger, pod),
    )
    ledger.put_pod(successor, leaves=reason)
    return being_restored(ledger, pod.name, source) + warnings


def being_restored(ledger: Ledger, name: str, source: BackupSource) -> str:
    """Return the message that an instance is being restored, and where its former data is."""
    to_time = f" to {source.time}" if source.time else ""
    text = f"{name} is being restored{to_time} from backup {source.snapshot}"
    volume = former_replicated(ledger.replicated.of_pod(name), name)
    if volume is not None and volume.left is not None:
        return f"{text}. {_kept_in_storage(name, volume.left.together, ledger.replicas)}"
    retired = former_data(ledger.retired.values(), ledger.intents, name)
    if retired is None:
        return text
    return f"{text}. {what_is_kept(ledger, retired.former, retired.reason)}"


# -- Messages about retired volumes ---------------------------------------------------------------
# In these functions, `former` is the record that the instance had when it left the volumes.


def what_is_kept(ledger: Ledger, former: Pod, reason: Cause) -> str:
    """Return where the volumes are that an instance has left, and what operators can do with them.

    Return "" if the instance has left no volumes.
    """
    # After a move or a failover, the instance still uses its replicated volumes.
    if former.replicated and reason.code not in (CauseCode.MOVED, CauseCode.FAILED_OVER):
        return replicated_are_kept(former, ledger.replicas)
    volume_ids = [volume.id for volume in former.local_volumes]
    if former.reservation is None or not volume_ids:
        return ""
    host = former.reservation.hostname
    if was_never_adopted(former):  # the volumes belong to dcos-commons or Marathon
        return (
            f"{', '.join(volume_ids)} on agent {host} was never adopted, so {former.name} cannot"
            " return to it, and the old scheduler destroys it when its service is removed. If the"
            " machine comes back, copy the files from the agent's disk"
        )
    if has_only_a_part(former):
        return (
            f"{', '.join(volume_ids)} on agent {host} is half restored, and only"
            f" takes up room. To free that, type `holdfast volumes destroy {volume_ids[0]}`"
        )
    if reason.code is CauseCode.MOVED or is_half_restored(former):
        return kept_up_to_then(former)
    return _kept_for_return(former.name, volume_ids, former.data_location)


def kept_up_to_then(former: Pod) -> str:
    """Return where the volumes are that an instance has moved away from; "" if it had none."""
    if not former.volume_ids:
        return ""
    return (
        f"The data of {former.name} up to then is kept {former.data_location} as"
        f" {', '.join(former.volume_ids)}. `holdfast volumes list` tells whether it may be the last"
        " copy"
    )


def before_last_move(ledger: Ledger, name: str) -> str:
    """Return a sentence to append, on the volumes from before the last move; "" if none is kept."""
    move_sources = []
    for retired in ledger.retired.values():
        if retired.pod != name or retired.reason.code is not CauseCode.MOVED:
            continue
        volumes = retired.reservation.volumes
        is_to_destroy = any(volume.id in ledger.intents for volume in volumes)
        if volumes and not is_to_destroy:
            move_sources.append(retired)
    if not move_sources:
        return ""
    latest = max(move_sources, key=lambda retired: retired.at).reservation
    return (
        f". Its data from before its last move is on agent {latest.hostname}: `holdfast volumes"
        f" restore {latest.volumes[0].id}` returns to that"
    )


def replicated_are_kept(former: Pod, replicas: Replicas) -> str:
    """Return whether and how an instance can get back the replicated volumes that it has left."""
    return _kept_in_storage(former.name, former.replicated, replicas)


def _kept_in_storage(name: str, ids: Sequence[str], replicas: Replicas) -> str:
    """Return whether the storage still has these former volumes, and how to return to them."""
    if missing_ids := replicas.lacking(ids):
        remaining_ids = [id_ for id_ in ids if id_ not in missing_ids]
        rest = f". It still has {', '.join(remaining_ids)}" if remaining_ids else ""
        missing = ", ".join(missing_ids)
        return f"Its storage does not have the former volume {missing} of {name}{rest}"
    if replicas.refused(ids):
        return (
            f"Its storage does not tell whether it has the former data of {name}, {', '.join(ids)}."
            f" If it has, `holdfast volumes restore {ids[0]}` returns to it"
        )
    return _kept_for_return(name, ids, "in its storage")


def _kept_for_return(name: str, ids: Sequence[str], location: str) -> str:
    """Return where the former volumes of an instance are, and the command that gives them back."""
    return (
        f"The former data of {name} is kept {location} as {', '.join(ids)}. To return to it,"
        f" type `holdfast volumes restore {ids[0]}`"
    )
