"""Carries out `holdfast volumes restore` and `holdfast volumes destroy` for a duplicate.

A *duplicate* is a reservation of this service that a host other than the recorded one offers: a
clone of the machine, or the machine under a new name. Only the operator knows which host has the
right data. `destroy` removes the duplicate. `restore` changes the record in the ledger (the
service's stored state) to the duplicate's host, after which the other host has the duplicate.

The public functions return the reply to the operator, and raise Conflict.
"""

from collections.abc import Container
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.instances.ownership import is_ours
from holdfast.core.operator_commands import DestroyVolume, RestoreVolume
from holdfast.core.placement.constraints import first_refusal
from holdfast.core.placement.guardrails import location_breach
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.external_writers import may_write
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import PHASES_BEFORE_SWITCH
from holdfast.core.records.pods import DestroyIntent, Pod, Retired
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.task_records import Task
from holdfast.core.records.unrecorded import OUTDATED_RECORDS_ADVICE
from holdfast.core.volumes.duplicate import Duplicate
from holdfast.mesos.messages import Offer, TaskState

UNCHANGED = "Nothing was changed"

LEFT_HOST = Cause(CauseCode.VACANT, "an operator chose the duplicate on another host")
"""The reason that is stored for a task that was given up on the previously recorded host."""


def destroy_duplicate(
    ledger: Ledger, duplicate: Duplicate, command: DestroyVolume, now: float
) -> str:
    """Store the intent to destroy the duplicate when its host next offers it."""
    if command.shred:
        raise Conflict(
            f"{duplicate.id} has no key of its own, so it cannot be shredded. {UNCHANGED}. Repeat"
            " the command without --shred"
        )
    if command.owner is not None:
        raise Conflict(
            f"{duplicate.id} belongs to {ledger.service.name} itself, not to {command.owner}."
            f" {UNCHANGED}"
        )
    if duplicate.may_be_the_original(ledger.pods):
        raise Conflict(
            f"{duplicate.recorded_host_label} has the wrong data for {duplicate.pod}, so"
            f" {duplicate.id}"
            f" may be the only right copy. {UNCHANGED}. To use it, type `holdfast volumes restore"
            f" {duplicate.id}`"
        )
    ledger.put_intent(DestroyIntent(duplicate.id, now))
    return (
        f"the duplicate of {duplicate.description} will be destroyed when"
        f" {duplicate.host_label} offers it."
        f" Nothing changes on {duplicate.recorded_host_label}"
    )


def use_duplicate(
    ledger: Ledger,
    duplicate: Duplicate,
    offer: Offer,
    command: RestoreVolume,
    unreachable: Container[str],
    now: float,
) -> str:
    """Make the host of the duplicate the recorded one.

    `offer` is the last offer of that host. `unreachable` has the ids of the unreachable agents. The
    reservation is that of a present instance, or a *retired* one that an instance has left. All
    checks come first. Then the record gets the new host, and its tasks count as ended.
    """
    record = _record_of(ledger, duplicate)
    pod = record.former_record if isinstance(record, Retired) else record
    reservation = pod.reservation
    assert reservation is not None

    _require_all_volumes(ledger, duplicate, reservation)
    # When Holdfast adopts an instance from another scheduler, it gives the volumes new labels.
    # `is_ours` is False before that. A clone from before the adoption has the wrong labels.
    if is_ours(pod) and duplicate.has_old_labels:
        raise Conflict(
            f"{duplicate.host_label} has the volumes of {pod.name} as they were before its"
            " adoption, so"
            f" {pod.name} cannot start there. {UNCHANGED}"
        )
    _require_stopped(ledger, duplicate, pod, unreachable)
    if breach := location_breach(ledger.guardrails, offer.region):  # the site's policy
        raise Conflict(f"{pod.name} cannot use {duplicate.host_label}: {breach}. {UNCHANGED}")
    if isinstance(record, Pod):
        _require_may_change_host(ledger, pod, offer, command.force)

    # If the previous host returns with these tasks, the scheduler kills them.
    ledger.give_up(task.id for task in pod.tasks if not task.dead)
    pod = _on_offering_host(pod, reservation, offer, now)

    kept = (
        f"What {duplicate.recorded_host_label} has is kept, and counts as the duplicate from now on"
    )
    if isinstance(record, Pod):
        ledger.put_pod(pod)
        reply = f"{pod.name} is now recorded on {duplicate.host_label}"
        if reservation.volumes:
            reply += (
                ". It starts with the data that is there, unless a stamp shows that this data is"
                " older. In that case `holdfast status` shows volume-mismatch, with the ways out"
            )
        return f"{reply}. {kept}"

    ledger.put_retired(replace(record, former_record=pod))
    reply = (
        f"{duplicate.description} is now recorded on {duplicate.host_label}, and stays retired."
        f" {kept}"
    )
    if reservation.volumes:
        volume_id = reservation.volumes[0].id
        reply += f". To start {pod.name} on it, type `holdfast volumes restore {volume_id}`"
    return reply


def _on_offering_host(pod: Pod, reservation: Reservation, offer: Offer, now: float) -> Pod:
    """Return the instance's record with the offer's agent, and with all its tasks ended."""
    moved = replace(
        reservation,
        agent_id=offer.agent_id,
        hostname=offer.hostname,
        ip=offer.ip,
        region=offer.region,
        zone=offer.zone,
        attributes=offer.attributes,
    )
    if is_ours(pod):  # and not one that is still to be adopted from another scheduler
        # A clone has the CPUs, memory and ports that were reserved when it was made. So only the
        # volumes are certain to exist, and the rest is taken from the next offer.
        moved = moved.with_only_volumes_existing(
            frozenset(volume.id for volume in reservation.volumes)
        )
    tasks = tuple(_as_given_up(task, now) for task in pod.tasks)
    # Clearing `replace_at` cancels a scheduled replacement with empty volumes.
    return replace(pod, reservation=moved, tasks=tasks, replace_at=None)


def _as_given_up(task: Task, now: float) -> Task:
    """Return the task's record as ended, so that it starts on the new host without a backoff."""
    if task.failure_count:
        task = replace(task, failure_count=0, backoff_ends_at=0.0, since=now)
    # GONE_BY_OPERATOR becomes GONE, because it would make the scheduler replace the instance.
    if task.dead and task.state is not TaskState.GONE_BY_OPERATOR:
        return task
    return replace(task, state=TaskState.GONE, ready=False, since=now, message=LEFT_HOST)


def _record_of(ledger: Ledger, duplicate: Duplicate) -> Pod | Retired:
    """Return the instance or the retired reservation that the duplicate is a copy of."""
    index = ledger.index
    for volume_id in duplicate.volumes:
        if volume_id in index.instance_by_volume:
            return ledger.pods[index.instance_by_volume[volume_id]]
    for resource_id in duplicate.resource_ids:
        if resource_id in index.instance_by_resource:
            return ledger.pods[index.instance_by_resource[resource_id]]
        if resource_id in index.retired_by_resource:
            return ledger.retired[index.retired_by_resource[resource_id]]
        if resource_id in index.move_by_target_resource:
            raise Conflict(
                f"{duplicate.id} duplicates the target of a move, so nothing can start on it."
                f" {UNCHANGED}. If {duplicate.recorded_host_label} is gone, type"
                f" `holdfast pod move {duplicate.pod} --cancel`"
            )
    raise Conflict(
        f"no record knows {duplicate.description}. {UNCHANGED}. To use it,"
        f" {OUTDATED_RECORDS_ADVICE}"
    )


def _require_all_volumes(ledger: Ledger, duplicate: Duplicate, reservation: Reservation) -> None:
    """Raise Conflict if the duplicate lacks a volume, or one is marked for destruction."""
    volume_ids = [volume.id for volume in reservation.volumes]
    if marked := [id_ for id_ in (duplicate.id, *volume_ids) if id_ in ledger.destroy_intents]:
        raise Conflict(f"{', '.join(marked)} is marked for destruction. {UNCHANGED}")
    if missing := [id_ for id_ in volume_ids if id_ not in duplicate.volumes]:
        raise Conflict(
            f"{duplicate.host_label} does not offer volume {', '.join(missing)}, and"
            f" {duplicate.pod}"
            f" cannot run with a part of its data. {UNCHANGED}"
        )


def _require_stopped(
    ledger: Ledger, duplicate: Duplicate, pod: Pod, unreachable: Container[str]
) -> None:
    """Raise Conflict if the instance runs on the recorded host, or may write to shared storage."""
    name, host = pod.name, duplicate.recorded_host_label
    # `servers` are the instance's tasks, whether Holdfast or the old scheduler runs them.
    runs = any(task.live for task in pod.servers)
    if runs and duplicate.recorded.agent_id not in unreachable:
        raise Conflict(
            f"{name} still runs on {host}, which has the newer data. {UNCHANGED}. To use the"
            f" duplicate all the same, turn {host} off, wait until `holdfast status` shows that it"
            " is unreachable, and repeat the command"
        )
    if may_write(ledger, pod):
        raise Conflict(
            f"a task of {name} on {host} may still write to an external volume. {UNCHANGED}. Make"
            f" sure that it has stopped, type `holdfast pod restart {name} --confirm"
            f" {name}:stopped`, and repeat the command"
        )


def _require_may_change_host(ledger: Ledger, pod: Pod, offer: Offer, force: bool) -> None:
    """Raise Conflict for an instance with replicated volumes, or one that is being moved.

    Without `force`, also raise it if the offer's host breaks the placement rules of svc.yml.
    """
    name = pod.name
    if pod.data_outlives_agent:
        raise Conflict(
            f"the data of {name} is in its storage, not on a host. {UNCHANGED}. To start it on"
            f" another agent, type `holdfast pod failover {name}`"
        )
    move = ledger.moves.get(name)
    # A move copies the data to another agent, and then switches the instance to that agent.
    if move is not None and move.phase in PHASES_BEFORE_SWITCH:
        raise Conflict(
            f"{name} is being moved. {UNCHANGED}. First type `holdfast pod move {name} --cancel`"
        )
    is_in_definition = ledger.position_if_wanted(name) is not None
    if force or not is_in_definition:
        return
    peers = ledger.index.peers_of(name, pod.type)
    if refusal := first_refusal(ledger.service.pod(pod.type).placement, offer, peers):
        raise Conflict(
            f"{name} would break a placement rule on {offer.hostname}: {refusal}. {UNCHANGED}. To"
            " go on all the same, repeat the command with --force"
        )
