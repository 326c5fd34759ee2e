"""Gives a retired local volume back to its pod instance.

The instance's record becomes what it was when it left the volume, and what it has now is retired in
turn: one transaction, after which all follows as if the agent had been away. An instance that runs
is stopped only once the agent has offered the volume, and room for the instance.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from holdfast.core.disruption.cordon import closed
from holdfast.core.disruption.gate import Rule
from holdfast.core.errors import CommandRefused, Conflict
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import NEW_DATA
from holdfast.core.instances.after_replace import owe_restarts
from holdfast.core.instances.ownership import was_never_adopted
from holdfast.core.instances.replace import (
    REPLACE,
    origin_of,
    predecessor,
    replicated_are_kept,
    what_is_kept,
)
from holdfast.core.orders import RestoreVolume
from holdfast.core.placement.constraints import Refusal, first_refusal
from holdfast.core.placement.evaluate import has_volumes, lacking
from holdfast.core.placement.guardrails import forbidden_location, forbidden_reservation
from holdfast.core.placement.owner import ExecutorShare
from holdfast.core.placement.pool import AgentPool, pools
from holdfast.core.records.causes import STARTS_EMPTY, VACANT, Cause, CauseCode
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Reservation, Retired, Task
from holdfast.core.records.preparation import unless_new
from holdfast.core.records.writers import may_write
from holdfast.core.replicated.supply import settle_found
from holdfast.core.volumes.give_back import Former, MayStop
from holdfast.mesos.messages import Offer, TaskState

RESTORING = Cause(CauseCode.VOLUME_RESTORED, "its instance was replaced, and is restored")
"""Why a task is stopped that was given up before its instance got its volumes back."""

LOOK_SECONDS = 7.0
"""How long the agent has to offer the volume before the order is refused."""

VALID_SECONDS = 60.0
"""For so long what was offered is taken to be there: a disruption check may have to answer."""


@dataclass(slots=True)
class _Look:
    """Since when an agent's offer is waited for.

    `seen` is when it came last, `agent` who made it, `lacks` what that had no room for.
    """

    since: float
    seen: float | None = None
    agent: AgentPool | None = None
    lacks: Refusal | None = None


class FromAgent:
    """The `Keeper` of local volumes."""

    def __init__(
        self,
        ledger: Ledger,
        executor: ExecutorShare,
        new_id: Callable[[], str],
        offers: Callable[[], Collection[Offer]],
        sweep: Callable[[float], None],
    ) -> None:
        """`offers` are those at hand; what is on offer is not in use. `sweep` asks for more."""
        self._ledger = ledger
        self._executor = executor
        self._new_id = new_id
        self._offers = offers
        self._sweep = sweep
        self._looks: dict[str, _Look] = {}

    def agents(self) -> set[str]:
        """Return the agents whose offers are wanted again soon."""
        retired = self._ledger.retired
        return {retired[id_].reservation.agent_id for id_ in self._looks if id_ in retired}

    def find(self, target: str, now: float) -> Former | None:
        for left in self._ledger.retired.values():
            if any(volume.id == target for volume in left.reservation.volumes):
                return self._former(left)
        return None

    def left_together(self, former: Former) -> list[Former]:
        retired, group = self._ledger.retired, self._ledger.retired[former.id].group
        same = (each for each in retired.values() if group is not None and each.group == group)
        return [self._former(each) for each in same if self._ledger.rank(each.pod) is not None]

    def _former(self, left: Retired) -> Former:
        return Former(
            left.pod,
            left.id,
            left.reservation.volumes,
            how=f"return to agent {left.reservation.hostname}, where the volume is",
            breach=forbidden_reservation(self._ledger.guardrails, left.reservation),
            is_half_copy=left.reason.code is CauseCode.HALF_COPY,
            is_half_restored=is_half_restored(left.former),
        )

    def is_ready(
        self, order: RestoreVolume, returning: Sequence[Former], may_stop: MayStop, now: float
    ) -> bool:
        """The disruption check is asked only once the volumes have been offered."""
        places = [self._ledger.retired[each.id] for each in returning]
        for left in places:
            self._require_place(left, alone=len(places) == 1)
        may_stop({Rule.CHECK})
        try:
            if not self._are_there(places, now):
                self._sweep(now)
                return False
            may_stop(())
        except CommandRefused:
            for left in places:
                self._looks.pop(left.id, None)
            raise
        return True

    def _require_place(self, left: Retired, alone: bool) -> None:
        """What is placed there by now may leave no place for it."""
        if was_never_adopted(left.former):
            raise Conflict(what_is_kept(self._ledger, left.former, left.reason))
        spec = self._ledger.service.pod(left.former.type)
        refusal = closed(self._ledger, left.reservation.hostname)
        if refusal is None and alone:
            others = self._ledger.index.peers_of(left.pod, spec.type)
            refusal = first_refusal(spec.placement, left.reservation, others)
        if refusal is not None:
            raise self._former(left).refusal(refusal)

    def _are_there(self, returning: Sequence[Retired], now: float) -> bool:
        """Return whether the agents have offered all volumes that they must offer, and room for the
        instances; if not, ask again.

        Raises CommandRefused when one has not in all the time it had.
        """
        places = [
            self._ledger.pods[e.pod].reservation for e in returning if e.pod in self._ledger.pods
        ]
        agents = pools(self._offers()).values()
        seen = [self._is_there(e, places, agents, now) for e in returning if self._must_be_seen(e)]
        return all(seen)

    def _must_be_seen(self, left: Retired) -> bool:
        """Return whether the agent must offer the volume before the instance is given it back.

        Else the instance waits for its agent, as it did before it was replaced: nothing is lost by
        that while no other task of it runs, if the volume exists and the agent may come back.
        """
        pod = self._ledger.pods.get(left.pod)
        return (
            (pod is not None and pod.has_live_tasks)
            or not left.reservation.confirmed
            or any(task.state is TaskState.GONE_BY_OPERATOR for task in left.tasks)
        )

    def _is_there(
        self,
        left: Retired,
        places: Sequence[Reservation | None],
        agents: Collection[AgentPool],
        now: float,
    ) -> bool:
        look = self._looks.setdefault(left.id, _Look(now))
        for pool in agents:
            if has_volumes(left.reservation, pool.seen(left.reservation)):
                if breach := forbidden_location(self._ledger.guardrails, pool.region):
                    raise self._former(left).refusal(breach)
                look.seen, look.agent, look.lacks = now, pool, self._lacking(left, places, pool)
        if look.seen is not None and now - look.seen > VALID_SECONDS:
            look.since, look.seen = now, None
        if look.seen is not None and look.lacks is None:
            return True
        if now - look.since < LOOK_SECONDS:
            return False
        host = left.reservation.hostname
        why = (
            f"agent {host} does not offer the volume: the agent is unreachable, or something still"
            " uses the volume"
        )
        if look.lacks is not None:
            why = f"agent {host}, which has the volume, has no room for {left.pod} ({look.lacks})"
        raise Conflict(
            f"{why}. Nothing was changed, and the volume is kept. Repeat the command when that has"
            " changed",
        )

    def _lacking(
        self, left: Retired, places: Sequence[Reservation | None], pool: AgentPool
    ) -> Refusal | None:
        """Return what the agent has no room for, given that instances leave those places."""
        held, spec = left.reservation, self._ledger.service.pod(left.former.type)
        free = pool.free(held.pre_reserved_role)
        free.give_back(pool.seen(held))
        for place in places:
            if place is not None and place.hostname == pool.hostname:
                free.give_back(place.settled().certain)
        bare = replace(held, cpus=0.0, memory_mb=0.0, gpus=0.0, ports=())
        return lacking(self._executor, spec, bare, free)

    def give_back(self, former: Former, reason: Cause | None, now: float) -> str:
        ledger, name, left = self._ledger, former.pod, self._ledger.retired[former.id]
        look = self._looks.pop(left.id, None)
        pod = ledger.pods.get(name)
        held = pod.reservation if pod is not None else None
        ids = ", ".join(volume.id for volume in left.reservation.volumes)
        kept, had_data = "", held is not None and not activities(ledger, name, NEW_DATA)
        moved = left.reason.code is CauseCode.MOVED
        own = (each for each in ledger.retired.values() if each.pod == name)
        own = (each for each in own if each.reason.code is not CauseCode.HALF_COPY)
        last = max(own, key=lambda each: each.at)
        if pod is not None and held is not None:
            # After a move both volumes are of one member, which has another address on each.
            code = CauseCode.MOVED if moved and had_data else CauseCode.VOLUME_RESTORED
            why = reason or Cause(code, f"restored {ids} in its place")
            ledger.put_retired(Retired(self._new_id(), pod, why, now))
            kept = what_is_kept(ledger, pod, why)
        elif last.id != left.id and last.reason.code in STARTS_EMPTY:
            # The empty volume that was to follow it was never made.
            text = f"{last.reason.text}; restored {ids} in its place"
            ledger.put_retired(replace(last, reason=Cause(CauseCode.VOLUME_RESTORED, text)))
        agent = look.agent if look is not None else None
        if may_write(ledger, left.former):
            agent = None  # an offer under another agent id does not prove that it has stopped
        back = unless_new(ledger, revived(left, agent, now))
        before = predecessor(pod) if pod is not None else None
        if before is not None and back.hook and back.deployed is None and back.replaced is None:
            # It left before a task had run, and takes over from what has run since. No backup is
            # restored over its volumes.
            back = replace(back, hook=REPLACE, replaced=replace(before, source=None))
        if moved and pod is not None and held is not None:
            back = replace(back, moved=origin_of(pod))
            kept = ". ".join(filter(None, (gives_up(left, held), kept)))
        if pod is not None and pod.replicated and (moved or held is None):
            kept = ". ".join(filter(None, (kept, replicated_are_kept(pod, ledger.replicas))))
        ledger.put_pod(
            back, reason or Cause(CauseCode.VOLUME_RESTORED, f"restored {ids} in its place")
        )
        for volume in left.reservation.volumes:
            settle_found(ledger, name, volume.path)
        ledger.drop_retired(left.id)
        if had_data and back.replaced is None and reason is None and not moved:
            owe_restarts(ledger, back)  # the others know it at another address
        host = left.reservation.hostname
        text = f"{name} starts on volume {ids} when agent {host} offers it"
        return f"{text}. {kept}" if kept else text


def gives_up(left: Retired, held: Reservation) -> str:
    """Return which writes an instance loses that returns to a volume that it has moved from."""
    at = datetime.fromtimestamp(left.at, UTC)
    return (
        f"This gives up all that {left.pod} has written on {held.hostname} since"
        f" {at:%Y-%m-%d %H:%M:%S} UTC"
    )


def revived(left: Retired, agent: AgentPool | None, now: float) -> Pod:
    """Return the record of the instance as it was, with its failures forgiven.

    Of its place only the volumes are kept for sure. When an `agent` offers them nothing of it runs;
    otherwise a task out of reach runs on, should its agent come back with it. For a policy of
    replacement it is down from now on.
    """
    held = left.reservation
    volumes = held.certain.volumes
    if agent is not None:
        volumes = frozenset(volume.id for volume in held.volumes)
        held = replace(held, agent_id=agent.agent_id, hostname=agent.hostname, ip=agent.ip)
    place = held.bare(volumes)
    tasks = tuple(_revived(task, agent is not None, now) for task in left.tasks)
    return replace(left.former, reservation=place, tasks=tasks, restart=None, replace_at=None)


def _revived(task: Task, vacant: bool, now: float) -> Task:
    task = replace(task, since=now, failures=0, not_before=0.0)
    if vacant and task.state is not TaskState.FINISHED:
        return replace(task, state=TaskState.GONE, ready=False, message=VACANT)
    if task.live:  # it is being killed already
        return replace(task, stopping=RESTORING)
    return task
