"""Gives a retired local volume back to its pod instance, for `holdfast volumes restore`.

When an instance leaves an agent, for example in `pod replace`, its record is kept as *retired*,
with its reservation and persistent volumes. To go back, the retired record becomes the instance's
record again, and the present one is retired in turn. That is one transaction in the ledger, which
holds the service's records. Afterwards the instance recovers as if its agent had been away.

An instance that runs is stopped only after the agent has offered the volume, together with enough
resources for the instance. Until then the command waits, and the core tries it again in each step.

give_back.py drives the command: it calls `find`, `left_together`, `is_ready` and `give_back` in
this order. Instances that left their volumes together, as in the restore of a backup, are a *group*
and return together. A *move* copies an instance's data to another agent, and retires the old
volumes. Returning to those undoes the move.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from holdfast.core.disruption.cordon import maintenance_refusal
from holdfast.core.disruption.stop_rules import StopRule
from holdfast.core.errors import Conflict
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import NEW_DATA_ACTIVITIES
from holdfast.core.instances.after_replace import mark_dependents_for_restart
from holdfast.core.instances.ownership import was_never_adopted
from holdfast.core.instances.replace import (
    REPLACE_HOOK,
    describe_kept_replicated,
    describe_kept_volumes,
    origin_of,
    predecessor_after,
)
from holdfast.core.operator_commands import Command, RestoreVolume
from holdfast.core.placement.constraints import Refusal, first_refusal
from holdfast.core.placement.evaluate import are_all_volumes_offered, take_room_to_grow
from holdfast.core.placement.guardrails import location_breach, reservation_breach
from holdfast.core.placement.owner import ExecutorShare
from holdfast.core.placement.pool import AgentPool, group_into_pools
from holdfast.core.records.causes import REPLACEMENT_CODES, VACANT, Cause, CauseCode
from holdfast.core.records.external_writers import may_write
from holdfast.core.records.first_time_work import skip_first_time_work_if_used
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.task_records import Task
from holdfast.core.replicated.supply import retire_found_volumes
from holdfast.core.volumes.give_back import FormerData, MayStop
from holdfast.mesos.messages import Offer, TaskState

RESTORING = Cause(CauseCode.VOLUME_RESTORED, "its instance was replaced, and is restored")
"""The reason for stopping a task that still runs on the retired reservation."""

OFFER_TIMEOUT_SECONDS = 7.0
"""How long the agent has to offer the volume before the command is refused."""

OFFER_VALID_SECONDS = 60.0
"""How long an offer proves that the volume exists. After the offer, the command may still wait
for svc.yml's `disruption-check`, which asks the service whether the instance may stop."""


@dataclass(frozen=True, slots=True)
class _SeenOffer:
    """An agent that has offered the volumes, with its offered resources, and when it did."""

    agent: AgentPool
    at: float


@dataclass(slots=True)
class _OfferWait:
    """The wait for an offer that contains the volumes of one retired reservation."""

    command_id: str
    """The command that waits. The wait ends with it."""
    since: float
    """When the wait began."""
    offer: _SeenOffer | None = None
    """The last offer of the volumes, or None if there was none."""


class LocalVolumeKeeper:
    """The part of `volumes restore` for local volumes. It implements `Keeper` of give_back.py."""

    def __init__(
        self,
        ledger: Ledger,
        executor: ExecutorShare,
        new_id: Callable[[], str],
        offers: Callable[[], Collection[Offer]],
        request_all_offers: Callable[[float], None],
    ) -> None:
        self._ledger = ledger
        self._executor = executor
        """The resources that an executor needs beside those of its tasks."""
        self._new_id = new_id
        self._offers = offers
        """Returns the offers that the scheduler holds. A volume that is offered is not in use."""
        self._request_all_offers = request_all_offers
        self._waits: dict[str, _OfferWait] = {}
        """By the id of the retired record."""

    def awaited_agents(self) -> set[str]:
        """Return the ids of the agents whose offers a waiting command will need again soon."""
        retired = self._ledger.retired
        return {retired[id_].reservation.agent_id for id_ in self._waits if id_ in retired}

    def step(self, deferred_commands: Collection[Command], now: float) -> None:
        """End the waits of commands that have their reply, and show the offers to the other waits.

        A command cannot look at the offers itself in a step in which it waits for current task
        states, and the core declines them in that same step.
        """
        deferred_ids = {command.id for command in deferred_commands}
        self._waits = {
            retired_id: wait
            for retired_id, wait in self._waits.items()
            if wait.command_id in deferred_ids
        }
        self._update_from_offers(now)

    def _update_from_offers(self, now: float) -> None:
        """Record which of the awaited volumes are in the present offers."""
        awaited = self._waits.keys() & self._ledger.retired.keys()
        if not awaited:
            return
        for agent in group_into_pools(self._offers()).values():
            for retired_id in awaited:
                reservation = self._ledger.retired[retired_id].reservation
                if are_all_volumes_offered(reservation, agent.offered_parts(reservation)):
                    self._waits[retired_id].offer = _SeenOffer(agent, now)

    def find(self, target: str, now: float) -> FormerData | None:
        """Return the retired reservation that has the volume with the id `target`, or None."""
        for retired in self._ledger.retired.values():
            if any(volume.id == target for volume in retired.reservation.volumes):
                return self._former(retired)
        return None

    def left_together(self, former: FormerData) -> list[FormerData]:
        """Return the reservations that were retired as one group with this one, if any."""
        group = self._ledger.retired[former.id].group
        if group is None:
            return []
        return [
            self._former(retired)
            for retired in self._ledger.retired.values()
            # An instance has a position only if svc.yml still asks for it.
            if retired.group == group and self._ledger.position_if_wanted(retired.pod) is not None
        ]

    def _former(self, retired: Retired) -> FormerData:
        """Describe a retired reservation for the checks that both kinds of volume share."""
        return FormerData(
            retired.pod,
            retired.id,
            retired.reservation.volumes,
            how=f"return to agent {retired.reservation.hostname}, where the volume is",
            # The rule of the operator's site policy that forbids data there, if any.
            breach=reservation_breach(self._ledger.guardrails, retired.reservation),
            is_half_copy=retired.reason.code is CauseCode.HALF_COPY,
            is_half_restored=is_half_restored(retired.former_record),
        )

    # -- the checks before anything changes -------------------------------------------------------

    def is_ready(
        self,
        command: RestoreVolume,
        returning: Sequence[FormerData],
        is_group: bool,
        may_stop: MayStop,
        now: float,
    ) -> bool:
        """Return True once the volumes have been offered and the instances may stop.

        Return False while an offer is awaited. Raises CommandRefused. `may_stop` raises that if a
        rule forbids stopping the instances, and takes the rules to skip.
        """
        records = [self._ledger.retired[former.id] for former in returning]
        for retired in records:
            self._require_allowed_host(retired, returns_alone=not is_group)
        # Refuse early if possible. But skip svc.yml's `disruption-check`, which sends a request. It
        # runs in the second call, once the volumes have been offered.
        may_stop({StopRule.CHECK})
        if not self._are_all_offered(command, records, now):
            self._request_all_offers(now)
            return False
        may_stop(())
        return True

    def _require_allowed_host(self, retired: Retired, returns_alone: bool) -> None:
        """Raise Conflict if the host is in maintenance, or placement rules forbid it by now.

        Also raise it for volumes that still belong to dcos-commons or Marathon. A group is not
        checked against the placement rules, because its other instances change their agents too.
        """
        if was_never_adopted(retired.former_record):  # they have that scheduler's labels
            raise Conflict(
                describe_kept_volumes(self._ledger, retired.former_record, retired.reason)
            )
        if refusal := maintenance_refusal(self._ledger, retired.reservation.hostname):
            raise self._former(retired).refusal(refusal)
        if returns_alone and (refusal := self._placement_refusal(retired)):
            advice = self._advise_to_cancel(
                retired, lambda move: self._placement_refusal(retired, [move.pod]) is None
            )
            raise self._former(retired).refusal(f"{refusal}{advice}")

    def _placement_refusal(self, retired: Retired, cancelled: Sequence[str] = ()) -> Refusal | None:
        """Return the rule that forbids the return, even if these instances' moves are cancelled."""
        spec = self._ledger.service.pod(retired.former_record.type)
        peers = self._ledger.index.peers_of(retired.pod, spec.type, cancelled)
        return first_refusal(spec.placement, retired.reservation, peers)

    def _advise_to_cancel(self, retired: Retired, is_in_the_way: Callable[[Move], bool]) -> str:
        """Return a further sentence for a refusal if another instance's move causes it, or "".

        That move may never end by itself, because it waits until this instance runs again.
        """
        for move in self._ledger.moves.values():
            if move.pod != retired.pod and move.wants_target and is_in_the_way(move):
                return (
                    f". The move of {move.pod} to {move.target_host} is in the way, so first type"
                    f" `holdfast pod move {move.pod} --cancel`"
                )
        return ""

    def _are_all_offered(self, command: Command, records: Sequence[Retired], now: float) -> bool:
        """Return whether each reservation that needs an offer has had one. Raises Conflict."""
        pods = self._ledger.pods
        vacated = [pods[retired.pod].reservation for retired in records if retired.pod in pods]
        awaited = [retired for retired in records if needs_offer(retired, pods.get(retired.pod))]
        for retired in awaited:
            self._waits.setdefault(retired.id, _OfferWait(command.id, now))
        self._update_from_offers(now)
        # A list, so that each reservation can refuse the command.
        results = [self._is_offered(retired, vacated, now) for retired in awaited]
        return all(results)

    def _is_offered(
        self, retired: Retired, vacated: Sequence[Reservation | None], now: float
    ) -> bool:
        """Return whether a recent offer had the volumes, and enough resources for the instance.

        `vacated` are the present reservations of the returning instances. Raises Conflict when the
        time for the offer is up.
        """
        wait = self._waits[retired.id]
        if wait.offer is not None and now - wait.offer.at > OFFER_VALID_SECONDS:
            wait.since = now  # the offer is too old, so the wait begins again
            wait.offer = None
        lacks = None
        if wait.offer is not None:
            if breach := location_breach(self._ledger.guardrails, wait.offer.agent.region):
                raise self._former(retired).refusal(breach)
            lacks = self._lacking_resource(retired, vacated, wait.offer.agent)
            if lacks is None:
                return True
        if now - wait.since < OFFER_TIMEOUT_SECONDS:
            return False

        host = retired.reservation.hostname
        if lacks is not None:
            why = f"agent {host}, which has the volume, has no room for {retired.pod} ({lacks})"
            why += self._advise_to_cancel(retired, lambda move: move.target_host == host)
        else:
            why = (
                f"agent {host} does not offer the volume: the agent is unreachable, or something"
                " still uses the volume"
            )
        raise Conflict(
            f"{why}. Nothing was changed, and the volume is kept. Repeat the command when that has"
            " changed",
        )

    def _lacking_resource(
        self, retired: Retired, vacated: Sequence[Reservation | None], agent: AgentPool
    ) -> Refusal | None:
        """Return which resource the agent lacks for the instance, or None if it has enough.

        The resources of the retired and of the `vacated` reservations count as free.
        """
        reservation = retired.reservation
        free = agent.copy_of_free(reservation.pre_reserved_role)
        free.add_as_unreserved(agent.offered_parts(reservation))
        for other in vacated:
            if other is not None and other.hostname == agent.hostname:
                free.add_as_unreserved(other.with_all_existing().surely_existing)
        # Treat the instance as having only its volumes, and ask whether all the rest is free.
        only_volumes = replace(reservation, cpus=0.0, memory_mb=0.0, gpus=0.0, ports=())
        spec = self._ledger.service.pod(retired.former_record.type)
        return take_room_to_grow(self._executor, spec, only_volumes, free)

    # -- the change of the records ----------------------------------------------------------------

    def give_back(self, former: FormerData, reason: Cause | None, now: float) -> str:
        """Exchange the instance's record with the retired one, and return the reply.

        `reason` is given if the instance returns in a group, and is stored with the volumes that it
        leaves. The steps are:

        1. Retire the instance's present reservation, if it has one.
        2. Make the retired record the instance's record again.
        3. Restart the instances that depend on this one, if its address has changed for them.
        """
        ledger, name = self._ledger, former.pod
        retired = ledger.retired[former.id]
        wait = self._waits.pop(retired.id, None)
        present = ledger.pods.get(name)
        present_reservation = present.reservation if present is not None else None
        volume_ids = ", ".join(volume.id for volume in retired.reservation.volumes)
        restored = Cause(CauseCode.VOLUME_RESTORED, f"restored {volume_ids} in its place")
        undoes_move = retired.reason.code is CauseCode.MOVED
        # Whether the present volumes have data. They have none yet while the instance is still
        # being replaced, or restored from a backup.
        had_data = present_reservation is not None and not activities(
            ledger, name, NEW_DATA_ACTIVITIES
        )

        # 1. Retire the present reservation. The remarks are further sentences of the reply.
        remarks = []
        if present is not None and present_reservation is not None:
            # Undoing a move is like a move back. With the code MOVED, a later return to these
            # volumes is treated as a move too.
            code = CauseCode.MOVED if undoes_move and had_data else restored.code
            why = reason or Cause(code, restored.text)
            ledger.put_retired(Retired(self._new_id(), present, why, now))
            if undoes_move:
                remarks.append(describe_lost_writes(retired, present_reservation))
            remarks.append(describe_kept_volumes(ledger, present, why))
        else:
            self._correct_last_retirement(retired, restored)
        # Mention the Ceph volumes that the instance leaves, unless a remark above covers them.
        is_explained = present_reservation is not None and not undoes_move
        if present is not None and present.replicated_volume_ids and not is_explained:
            remarks.append(describe_kept_replicated(present, ledger.replicas))

        # 2. Store the returned record.
        agent = wait.offer.agent if wait and wait.offer else None
        returned = self._returned_record(retired, present, agent, now)
        ledger.put_pod(returned, reason or restored)
        for volume in retired.reservation.volumes:
            # The scheduler may have found Ceph volumes for this path that no record had. Retire
            # them, so that the instance never switches to one of them.
            retire_found_volumes(ledger, name, volume.path)
        ledger.drop_retired(retired.id)
        # 3. The instances that depend on this one still use the address that it leaves, so they
        # must restart. That is skipped for a replacement (with a `predecessor`), a group or a move.
        if had_data and returned.predecessor is None and reason is None and not undoes_move:
            mark_dependents_for_restart(ledger, returned)

        host = retired.reservation.hostname
        reply = f"{name} starts on volume {volume_ids} when agent {host} offers it"
        return ". ".join([reply, *(remark for remark in remarks if remark)])

    def _correct_last_retirement(self, returning: Retired, restored: Cause) -> None:
        """Correct the reason of the instance's newest retired record, unless that one returns.

        Example: db-0 leaves volume A, later leaves volume B in a replacement, and returns to A
        before it has got a new volume. B's reason still says that db-0 starts with an empty volume.
        """
        candidates = (
            retired
            for retired in self._ledger.retired.values()
            if retired.pod == returning.pod and retired.reason.code is not CauseCode.HALF_COPY
        )
        newest = max(candidates, key=lambda retired: retired.at)
        if newest.id != returning.id and newest.reason.code in REPLACEMENT_CODES:
            reason = Cause(restored.code, f"{newest.reason.text}; {restored.text}")
            self._ledger.put_retired(replace(newest, reason=reason))

    def _returned_record(
        self, retired: Retired, present: Pod | None, agent: AgentPool | None, now: float
    ) -> Pod:
        """Return the instance's new record. `agent` has offered the volumes, if any has."""
        if may_write(self._ledger, retired.former_record):
            # A task of that record may still write to an external volume. An offer under another
            # agent id does not prove that it has stopped.
            agent = None
        # On volumes that have data, the work of a first start must not run again.
        pod = skip_first_time_work_if_used(self._ledger, revived(retired, agent, now))
        if present is None:
            return pod

        # The address of the instance that has run in the meantime, or None if none has.
        interim = predecessor_after(present)
        has_never_run = (
            pod.pending_hook and pod.deployed_config_id is None and pod.predecessor is None
        )
        if interim is not None and has_never_run:
            # No task has ever run on the returning volumes, so they are empty. The instance
            # therefore starts as a replacement of the interim one, with svc.yml's hook `replace`.
            # `source=None` keeps a backup from being restored onto the volumes.
            pod = replace(pod, pending_hook=REPLACE_HOOK, predecessor=replace(interim, source=None))
        if retired.reason.code is CauseCode.MOVED and present.reservation is not None:
            # This undoes a move. Record the present address, which the other instances know.
            pod = replace(pod, address_before_move=origin_of(present))
        return pod


def describe_lost_writes(retired: Retired, present: Reservation) -> str:
    """Return a sentence on the writes that are lost if an instance returns to before its move."""
    moved_at = datetime.fromtimestamp(retired.at, UTC)
    return (
        f"This gives up all that {retired.pod} has written on {present.hostname} since"
        f" {moved_at:%Y-%m-%d %H:%M:%S} UTC"
    )


def revived(retired: Retired, agent: AgentPool | None, now: float) -> Pod:
    """Return the instance's record as it was when it was retired, without its crash backoff.

    Only the volumes are certain to be still reserved. If an `agent` has offered them, no task of
    the record runs any more. Otherwise an unreachable task continues if its agent returns with it.
    The timer for an automatic replacement starts again at `now`.
    """
    reservation = retired.reservation
    existing_volumes = reservation.surely_existing.volumes
    if agent is not None:
        existing_volumes = frozenset(volume.id for volume in reservation.volumes)
        reservation = replace(
            reservation, agent_id=agent.agent_id, hostname=agent.hostname, ip=agent.ip
        )
    tasks = tuple(_revived_task(task, agent is not None, now) for task in retired.tasks)
    return replace(
        retired.former_record,
        reservation=reservation.with_only_volumes_existing(existing_volumes),
        tasks=tasks,
        pending_restart=None,
        replace_at=None,
    )


def _revived_task(task: Task, volumes_were_offered: bool, now: float) -> Task:
    task = replace(task, since=now, failure_count=0, backoff_ends_at=0.0)
    if volumes_were_offered and task.state is not TaskState.FINISHED:
        return replace(task, state=TaskState.GONE, ready=False, message=VACANT)
    if task.live:  # the scheduler has been killing it since it was retired, and must continue
        return replace(task, stop_cause=RESTORING)
    return task


def needs_offer(retired: Retired, pod: Pod | None) -> bool:
    """Return whether the volume must be offered before the instance `pod` gets it back.

    No offer is needed if the instance is down anyway, the volume is known to have been created,
    and its agent was not marked gone. The instance then waits for that agent, as it did before
    it was replaced.
    """
    return (
        (pod is not None and pod.has_live_tasks)
        or not retired.reservation.confirmed  # Mesos may never have created the volumes
        or any(task.state is TaskState.GONE_BY_OPERATOR for task in retired.tasks)
    )
