"""Carries out `volumes restore` and `volumes destroy` for a duplicate on another host."""

from collections.abc import Container
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.instances.ownership import is_ours
from holdfast.core.orders import DestroyVolume, RestoreVolume
from holdfast.core.placement.constraints import first_refusal
from holdfast.core.placement.guardrails import forbidden_location
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import BEFORE_SWITCH
from holdfast.core.records.pods import DestroyIntent, Pod, Reservation, Retired, Task
from holdfast.core.records.unrecorded import WAY_BACK
from holdfast.core.records.writers import may_write
from holdfast.core.volumes.duplicate import Duplicate
from holdfast.mesos.messages import Offer, TaskState

UNCHANGED = "Nothing was changed"

LEFT_HOST = Cause(CauseCode.VACANT, "an operator chose the duplicate on another host")
"""The message of a task that was given up on the formerly recorded host."""


def destroy_duplicate(
    ledger: Ledger, duplicate: Duplicate, order: DestroyVolume, now: float
) -> str:
    """Record that the duplicate may be destroyed. Return the answer. Raises Conflict."""
    if order.shred:
        raise Conflict(
            f"{duplicate.id} has no key of its own, so it cannot be shredded. {UNCHANGED}. Repeat"
            " the command without --shred"
        )
    if order.owner is not None:
        raise Conflict(
            f"{duplicate.id} belongs to {ledger.service.name} itself, not to {order.owner}."
            f" {UNCHANGED}"
        )
    if duplicate.may_be_the_original(ledger.pods):
        raise Conflict(
            f"{duplicate.recorded_where} has the wrong data for {duplicate.pod}, so {duplicate.id}"
            f" may be the only right copy. {UNCHANGED}. To use it, type `holdfast volumes restore"
            f" {duplicate.id}`"
        )
    ledger.put_intent(DestroyIntent(duplicate.id, now))
    return (
        f"the duplicate of {duplicate.what} will be destroyed when {duplicate.where} offers it."
        f" Nothing changes on {duplicate.recorded_where}"
    )


def use_duplicate(
    ledger: Ledger,
    duplicate: Duplicate,
    offer: Offer,
    order: RestoreVolume,
    unreachable: Container[str],
    now: float,
) -> str:
    """Make the host of the duplicate the recorded one. Return the answer. Raises Conflict.

    `offer` is the last offer of that host. `unreachable` has the ids of unreachable agents.
    """
    record = _record_of(ledger, duplicate)
    pod = record.former if isinstance(record, Retired) else record
    held = pod.reservation
    assert held is not None
    _require_complete(ledger, duplicate, held)
    if is_ours(pod) and duplicate.has_old_labels:
        raise Conflict(
            f"{duplicate.where} has the volumes of {pod.name} as they were before its adoption, so"
            f" {pod.name} cannot start there. {UNCHANGED}"
        )
    _require_stopped(ledger, duplicate, pod, unreachable)
    if breach := forbidden_location(ledger.guardrails, offer.region):
        raise Conflict(f"{pod.name} cannot use {duplicate.where}: {breach}. {UNCHANGED}")
    if isinstance(record, Pod):
        _require_movable(ledger, pod, offer, order.force)

    there = replace(
        held,
        agent_id=offer.agent_id,
        hostname=offer.hostname,
        ip=offer.ip,
        region=offer.region,
        zone=offer.zone,
        attributes=offer.attributes,
    )
    if is_ours(pod):
        # A clone has the cpus, memory and ports that were reserved when it was made.
        there = there.bare(frozenset(volume.id for volume in held.volumes))
    # If the former host returns with these tasks, they are killed.
    ledger.give_up(task.id for task in pod.tasks if not task.dead)
    tasks = tuple(_given_up(task, now) for task in pod.tasks)
    pod = replace(pod, reservation=there, tasks=tasks, replace_at=None)

    kept = f"What {duplicate.recorded_where} has is kept, and counts as the duplicate from now on"
    if isinstance(record, Pod):
        ledger.put_pod(pod)
        text = f"{pod.name} is now recorded on {duplicate.where}"
        if held.volumes:
            text += (
                ". It starts with the data that is there, unless a stamp shows that this data is"
                " older. In that case `holdfast status` shows volume-mismatch, with the ways out"
            )
        return f"{text}. {kept}"
    ledger.put_retired(replace(record, former=pod))
    text = f"{duplicate.what} is now recorded on {duplicate.where}, and stays retired. {kept}"
    if held.volumes:
        text += f". To start {pod.name} on it, type `holdfast volumes restore {held.volumes[0].id}`"
    return text


def _record_of(ledger: Ledger, duplicate: Duplicate) -> Pod | Retired:
    index = ledger.index
    for volume_id in duplicate.volumes:
        if volume_id in index.volumes:
            return ledger.pods[index.volumes[volume_id]]
    for resource_id in duplicate.resource_ids:
        if resource_id in index.holders:
            return ledger.pods[index.holders[resource_id]]
        if resource_id in index.left:
            return ledger.retired[index.left[resource_id]]
        if resource_id in index.targets:
            raise Conflict(
                f"{duplicate.id} duplicates the target of a move, so nothing can start on it."
                f" {UNCHANGED}. If {duplicate.recorded_where} is gone, type"
                f" `holdfast pod move {duplicate.pod} --cancel`"
            )
    raise Conflict(f"no record knows {duplicate.what}. {UNCHANGED}. To use it, {WAY_BACK}")


def _require_complete(ledger: Ledger, duplicate: Duplicate, held: Reservation) -> None:
    ids = [volume.id for volume in held.volumes]
    if ordered := [id_ for id_ in (duplicate.id, *ids) if id_ in ledger.intents]:
        raise Conflict(f"{', '.join(ordered)} is marked for destruction. {UNCHANGED}")
    if missing := [id_ for id_ in ids if id_ not in duplicate.volumes]:
        raise Conflict(
            f"{duplicate.where} does not offer volume {', '.join(missing)}, and {duplicate.pod}"
            f" cannot run with a part of its data. {UNCHANGED}"
        )


def _require_stopped(
    ledger: Ledger, duplicate: Duplicate, pod: Pod, unreachable: Container[str]
) -> None:
    name, host = pod.name, duplicate.recorded_where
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


def _require_movable(ledger: Ledger, pod: Pod, offer: Offer, force: bool) -> None:
    name = pod.name
    if pod.data_outlives_agent:
        raise Conflict(
            f"the data of {name} is in its storage, not on a host. {UNCHANGED}. To start it on"
            f" another agent, type `holdfast pod failover {name}`"
        )
    move = ledger.moves.get(name)
    if move is not None and move.phase in BEFORE_SWITCH:
        raise Conflict(
            f"{name} is being moved. {UNCHANGED}. First type `holdfast pod move {name} --cancel`"
        )
    if force or ledger.rank(name) is None:
        return
    peers = ledger.index.peers_of(name, pod.type)
    if refusal := first_refusal(ledger.service.pod(pod.type).placement, offer, peers):
        raise Conflict(
            f"{name} would break a placement rule on {offer.hostname}: {refusal}. {UNCHANGED}. To"
            " go on all the same, repeat the command with --force"
        )


def _given_up(task: Task, now: float) -> Task:
    """A task whose agent was marked gone must not have the instance replaced on its new host."""
    if task.failures:  # the new host is tried at once
        task = replace(task, failures=0, not_before=0.0, since=now)
    if task.dead and task.state is not TaskState.GONE_BY_OPERATOR:
        return task
    return replace(task, state=TaskState.GONE, ready=False, since=now, message=LEFT_HOST)
