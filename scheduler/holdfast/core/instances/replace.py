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

While a replacement or a restore lasts, the instance's record has a `predecessor`: the address that
the instance had before, and for a restore also the backup (`restore_source`).

The last part of the module builds the messages that say where retired volumes are.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from holdfast.core.errors import Conflict, NotFound
from holdfast.core.instances import new_volumes
from holdfast.core.instances.copies import with_peer_copy_mark
from holdfast.core.instances.homes import home_of, replicated_before_restore, retired_before_restore
from holdfast.core.instances.ownership import was_never_adopted, with_final_owner
from holdfast.core.instances.pod_plans import tasks_skipped_by_replace
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.first_time_work import tasks_skipped_by_restore
from holdfast.core.records.half_restored import UNKNOWN_BACKUP, is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import BackupSource, MoveOrigin, Pod, Predecessor, Retired
from holdfast.core.records.replicated import Replicas
from holdfast.core.records.retired_contents import has_only_partial_restore
from holdfast.core.records.step_status import RESTART_RUN
from holdfast.core.records.task_records import Task

CREATE_HOOK = "create"
"""The hook that runs before the very first launch of an instance."""

REPLACE_HOOK = "replace"
"""The hook that runs before the launch of an instance whose predecessor has run."""

BY_COMMAND = Cause(CauseCode.OPERATOR_COMMAND, "ordered by an operator")
"""The reason for a stop by an operator's command, as the service's `disruption-check` gets it."""

REPLACED_BY_OPERATOR = Cause(CauseCode.OPERATOR_REPLACE, "replaced by the operator")
"""The reason that is stored with the volumes that `pod replace` retires."""

RESTARTED_BY_OPERATOR = Cause(CauseCode.OPERATOR_RESTART, "restarted by the operator")
"""The reason that is stored with the tasks that `pod restart` kills."""


def require_pod(ledger: Ledger, name: str) -> Pod:
    """Return the record of the instance. Raise NotFound if it has no record."""
    pod = ledger.pods.get(name)
    if pod is not None:
        return pod
    defined_names = [f"{spec.type}-{index}" for spec, index in ledger.service.instances()]
    if name in defined_names:
        raise NotFound(f"{name} was never launched; nothing was changed")
    raise NotFound(f"there is no pod instance {name}; the instances are {', '.join(defined_names)}")


# -- Restart --------------------------------------------------------------------------------------


def restart_pod(ledger: Ledger, name: str, reason: Cause = RESTARTED_BY_OPERATOR) -> str:
    """Mark the tasks of an instance to be killed, and started again on the same volumes.

    This also settles a restart that was scheduled for later (`pending_restart`), and cancels a
    replacement that was postponed (`replace_at`).
    """
    pod = require_pod(ledger, name)
    if not pod.tasks:
        raise Conflict(f"{name} was never launched; there is nothing to restart")
    # Dead tasks get the reason too, so that they count as stopped on purpose.
    tasks = tuple(
        replace(marked_for_restart(task, reason), stop_cause=reason) for task in pod.tasks
    )
    if pod.restore_source == UNKNOWN_BACKUP:
        # This placeholder means that the instance waits, because an executor has found the mark of
        # an unfinished restore on a volume. The operator may have removed that mark. So end the
        # wait, and let the next executor check again.
        pod = replace(pod, predecessor=None)
    ledger.put_pod(replace(pod, tasks=tasks, pending_restart=None, replace_at=None))
    return _restart_message(ledger, pod)


def _restart_message(ledger: Ledger, pod: Pod) -> str:
    name = pod.name
    if pod.replicated_volume_ids and pod.reservation is None:
        return f"{name} has left its agent, and starts on the next one that fits, with its data"
    host = pod.reservation.hostname if pod.reservation else "?"
    has_no_data = any(spec.type == pod.type and not spec.keeps_data for spec in ledger.service.pods)
    if any(task.uncertain for task in pod.tasks):
        on_volumes = "" if has_no_data else " on its volumes"
        return f"{name} will start again{on_volumes} when agent {host} is back"
    on_volumes = "" if has_no_data else ", on its own volumes"
    return f"{name} is being restarted on agent {host}{on_volumes}"


def marked_for_restart(task: Task, reason: Cause) -> Task:
    """Return the task marked to be killed unless it is dead, and with its backoff reset.

    A task on an unreachable agent may come back with that agent, and is killed then.
    """
    stop_cause = task.stop_cause if task.dead else reason
    return replace(task, stop_cause=stop_cause, failure_count=0, backoff_ends_at=0.0)


# -- Replacement ----------------------------------------------------------------------------------


def replace_pod(
    ledger: Ledger,
    name: str,
    new_id: Callable[[], str],
    now: float,
    reason: Cause = REPLACED_BY_OPERATOR,
) -> str:
    """Retire the instance's reservation and volumes, so that it starts anew with empty volumes.

    The new instance starts only when no task of the old instance is known to run. An instance that
    is being restored does not start empty: its restore begins again elsewhere.
    """
    pod = require_pod(ledger, name)
    wants_replicated = any(
        spec.type == pod.type and spec.replicated_volumes for spec in ledger.service.pods
    )
    # An instance without a reservation and without volumes normally has nothing to replace. The
    # exception is an instance that should have replicated volumes, and is not already about to get
    # new ones (it has no pending hook).
    if not pod.holds_anything and (pod.pending_hook or not wants_replicated):
        raise Conflict(f"{name} has no reservation yet; there is nothing to replace")
    if pod.predecessor is not None and pod.predecessor.home is not None:
        # During a restore, the instance prefers its former agent, its *home*. A replacement ends
        # that preference.
        home = replace(pod.predecessor.home, preferred=False)
        pod = replace(pod, predecessor=replace(pod.predecessor, home=home))
    if pod.restore_source is not None and pod.restore_source.snapshot:  # the id of a known backup
        return begin_restore(ledger, pod, pod.restore_source, new_id, now)

    # The warnings compare the new volumes with the present ones, so they come before any change.
    warnings = new_volumes.warnings_suffix(ledger, name)
    is_by_operator = reason.code is CauseCode.OPERATOR_REPLACE
    set_aside = _set_found_volumes_aside(ledger, name, reason) if is_by_operator else ""
    # The retired volumes get a note if other instances have a copy of their data right now.
    reason = with_peer_copy_mark(ledger, pod, reason)
    # During an adoption from dcos-commons or Marathon, this settles who keeps the retired volumes.
    former = replace(with_final_owner(pod), replace_at=None)
    retired = Retired(new_id(), former, reason, now)
    if pod.reservation is not None:
        ledger.put_retired(retired)
    new_volumes.store_inherited_sizes(ledger, pod)
    ledger.put_pod(_empty_successor(ledger, pod), retire_reason=reason)

    if not pod.volume_ids:
        return f"{name} is being replaced{set_aside}"
    text = f"{name} is being replaced and starts with an EMPTY volume. "
    text += describe_kept_volumes(ledger, pod, reason)
    return text + describe_data_before_last_move(ledger, name) + set_aside + warnings


def _set_found_volumes_aside(ledger: Ledger, name: str, reason: Cause) -> str:
    """Retire the instance's found volumes, on which it would otherwise start instead of empty.

    A replicated volume is *found* if its storage shows a use that the records lacked. Return a
    sentence to append to the message, or "" if there is no such volume.
    """
    ids = []
    for volume in ledger.replicated.of_pod(name):
        if volume.left is not None and volume.is_found and not volume.foreign:
            ledger.replicated.put(replace(volume, left=replace(volume.left, reason=reason)))
            ids.append(volume.id)
    if not ids:
        return ""
    return (
        f". Its storage also has {', '.join(ids)}, which the records lacked and which may have"
        f" newer data. That is kept, and `holdfast volumes restore {ids[0]}` continues with it"
    )


def _empty_successor(ledger: Ledger, pod: Pod) -> Pod:
    """Return the record with which a replaced instance starts: no reservation and no tasks."""
    predecessor = predecessor_after(pod)
    finished_tasks = {**pod.tasks_counted_as_done, **ledger.configs.finished_tasks(pod)}
    return Pod(
        pod.type,
        pod.index,
        pending_hook=pod.pending_hook or REPLACE_HOOK,
        # Without a predecessor the instance counts as not deployed. Then only the deploy plan
        # decides on the order of its tasks.
        deployed_config_id=pod.deployed_config_id if predecessor else None,
        predecessor=replace(predecessor, source=None) if predecessor else None,
        # The finished one-off tasks that the plan `replace` of svc.yml omits do not run again.
        tasks_counted_as_done=tasks_skipped_by_replace(ledger.service, pod, finished_tasks),
    )


def predecessor_after(pod: Pod) -> Predecessor | None:
    """Return the address from which the successor of `pod` takes over; None if there is none.

    If `pod` is itself an unfinished replacement, its own predecessor is passed on. While the hook
    `create` is pending, no task has run yet, so there is nothing to take over from.
    """
    if pod.predecessor is not None or pod.pending_hook not in (None, REPLACE_HOOK):
        return pod.predecessor
    origin = origin_of(pod) if pod.reservation is not None else pod.address_before_move
    return Predecessor(origin.ip, origin.hostname) if origin is not None else None


def has_served(pod: Pod) -> bool:
    """Return whether the instance has been up, so that its peers may know its address."""
    if any(task.goal_reached_under for task in pod.tasks):
        return True
    if pod.predecessor is not None:
        return False  # a replacement whose new tasks have not come up yet
    # `holdfast plan restart` clears `goal_reached_under`, and marks the task with RESTART_RUN. Only
    # a restarted task waits for `min-ready-secs`. Both show that the task has been up before.
    return any(
        task.plan_run == RESTART_RUN or task.min_ready_since is not None for task in pod.tasks
    )


def origin_of(pod: Pod) -> MoveOrigin:
    """Return the address that the peers know of an instance that is about to get a new address.

    After an unfinished move, that is still the address from before the move.
    """
    assert pod.reservation is not None
    task_ip = next((task.ip for task in pod.tasks if task.ip), None)
    return pod.address_before_move or MoveOrigin(
        task_ip or pod.reservation.ip, pod.reservation.hostname
    )


# -- Restore from a backup ------------------------------------------------------------------------


def restore_cause(source: BackupSource) -> Cause:
    """Return the reason that is stored with the volumes that a restore retires."""
    return Cause(CauseCode.FROM_BACKUP, f"restored from backup {source.snapshot}", source.snapshot)


def begin_restore(
    ledger: Ledger,
    pod: Pod,
    source: BackupSource,
    new_id: Callable[[], str],
    now: float,
    reason: Cause | None = None,
) -> str:
    """Retire the instance's reservation and volumes, if any, so that it starts from a backup."""
    warnings = new_volumes.warnings_suffix(ledger, pod.name)
    reason = reason or restore_cause(source)
    former_ip = ""
    former_host = ""
    if pod.reservation is not None:
        former_ip = pod.reservation.ip
        former_host = pod.reservation.hostname
        ledger.put_retired(Retired(new_id(), replace(pod, replace_at=None), reason, now))
    new_volumes.store_inherited_sizes(ledger, pod)
    successor = Pod(
        pod.type,
        pod.index,
        deployed_config_id=pod.deployed_config_id,
        predecessor=Predecessor(former_ip, former_host, source, home_of(pod)),
        tasks_counted_as_done=tasks_skipped_by_restore(ledger, pod),
    )
    ledger.put_pod(successor, retire_reason=reason)
    return describe_restore(ledger, pod.name, source) + warnings


def describe_restore(ledger: Ledger, name: str, source: BackupSource) -> str:
    """Return the message that an instance is being restored, and where its former data is."""
    to_time = f" to {source.time}" if source.time else ""
    text = f"{name} is being restored{to_time} from backup {source.snapshot}"
    volume = replicated_before_restore(ledger.replicated.of_pod(name), name)
    # `left` describes the retirement of a replicated volume. `left.together` has the ids of all
    # volumes that the instance has left at that time.
    if volume is not None and volume.left is not None:
        return f"{text}. {_kept_in_storage(name, volume.left.together, ledger.replicas)}"
    retired = retired_before_restore(ledger.retired.values(), ledger.destroy_intents, name)
    if retired is None:
        return text
    return f"{text}. {describe_kept_volumes(ledger, retired.former_record, retired.reason)}"


# -- Messages about retired volumes ---------------------------------------------------------------
# In these functions, `former` is the record that the instance had when it left the volumes.


def describe_kept_volumes(ledger: Ledger, former: Pod, reason: Cause) -> str:
    """Return where the volumes are that an instance has left, and what operators can do with them.

    Return "" if the instance has left no volumes. The instance can normally return to local
    volumes. The text says otherwise if they belong to an old scheduler, are from an unfinished
    restore, or were left by a move.
    """
    # A move or a failover changes the agent, but the instance keeps its replicated volumes. For any
    # other reason it has left them.
    if former.replicated_volume_ids and reason.code not in (CauseCode.MOVED, CauseCode.FAILED_OVER):
        return describe_kept_replicated(former, ledger.replicas)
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
    if has_only_partial_restore(former):
        return (
            f"{', '.join(volume_ids)} on agent {host} is half restored, and only"
            f" takes up room. To free that, type `holdfast volumes destroy {volume_ids[0]}`"
        )
    if reason.code is CauseCode.MOVED or is_half_restored(former):
        return describe_volumes_left_by_move(former)
    return _kept_for_return(former.name, volume_ids, former.data_location)


def describe_volumes_left_by_move(former: Pod) -> str:
    """Return where the volumes are that an instance has moved away from; "" if it had none."""
    if not former.volume_ids:
        return ""
    return (
        f"The data of {former.name} up to then is kept {former.data_location} as"
        f" {', '.join(former.volume_ids)}. `holdfast volumes list` tells whether it may be the last"
        " copy"
    )


def describe_data_before_last_move(ledger: Ledger, name: str) -> str:
    """Return a sentence to append, on the volumes from before the last move; "" if none is kept."""
    move_sources = []
    for retired in ledger.retired.values():
        if retired.pod != name or retired.reason.code is not CauseCode.MOVED:
            continue
        volumes = retired.reservation.volumes
        is_to_destroy = any(volume.id in ledger.destroy_intents for volume in volumes)
        if volumes and not is_to_destroy:
            move_sources.append(retired)
    if not move_sources:
        return ""
    latest = max(move_sources, key=lambda retired: retired.at).reservation
    return (
        f". Its data from before its last move is on agent {latest.hostname}: `holdfast volumes"
        f" restore {latest.volumes[0].id}` returns to that"
    )


def describe_kept_replicated(former: Pod, replicas: Replicas) -> str:
    """Return whether and how an instance can get back the replicated volumes that it has left."""
    return _kept_in_storage(former.name, former.replicated_volume_ids, replicas)


def _kept_in_storage(name: str, ids: Sequence[str], replicas: Replicas) -> str:
    """Return whether the storage still has these former volumes, and how to return to them."""
    if missing_ids := replicas.with_missing_image(ids):
        remaining_ids = [id_ for id_ in ids if id_ not in missing_ids]
        rest = f". It still has {', '.join(remaining_ids)}" if remaining_ids else ""
        missing = ", ".join(missing_ids)
        return f"Its storage does not have the former volume {missing} of {name}{rest}"
    if replicas.with_refusing_storage(ids):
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
