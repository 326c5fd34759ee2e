"""Uses offers for moves: reserves targets, and launches receivers and senders."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from holdfast.core.disruption.cordon import closed
from holdfast.core.instances.activity import obstacle
from holdfast.core.instances.activity_table import OF_PEERS, WAIT, Activity
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.encryption import keys_to_make
from holdfast.core.launch.executor_release import checks_stamps
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.moves import conversion, launch
from holdfast.core.moves.obstacles import lacks_key, source_full, why_not_copied
from holdfast.core.offers.agent_features import Inspections
from holdfast.core.offers.cannot_encrypt import left_out
from holdfast.core.offers.near import NearFirst
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.outbox import Outbox
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Json, Placement
from holdfast.core.placement.evaluate import has_volumes, missing_parts, place, resume
from holdfast.core.placement.owner import Owner, role_for
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import RECEIVER, SENDER, Move, MovePhase, Session, TransferTask
from holdfast.core.records.pods import Pod
from holdfast.core.stamps.launches import count_launch
from holdfast.mesos import operations
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of

Launched = tuple[PoolKey, list[Json]]

SEARCH_SECONDS = 10.0
"""So often all agents are asked again while a move has no target."""

DOWN_SECONDS = 20.0
"""An instance that has not started for so long is copied as it is."""


@dataclass(slots=True)
class _Want:
    """A move waits for an offer `since` then, for what `key` names."""

    key: str
    since: float
    refusals: dict[str, str] = field(default_factory=dict)


class MoveOffers:
    """The runner says in each step which moves `want` an offer."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        settings: LaunchSettings,
        new_id: Callable[[], str],
        inspections: Inspections,
    ) -> None:
        self._ledger, self._out, self._new_id = ledger, out, new_id
        self._inspections, self._near = inspections, NearFirst(ledger, inspections)
        self._launches = launch.TransferLaunches(ledger, settings, new_id)
        self._wants: dict[str, _Want] = {}
        self._former: dict[str, _Want] = {}
        self._subscribed: float | None = None

    def begin_step(self, subscribed: float | None) -> None:
        """Forget the wants that are not repeated, and all from before a subscription."""
        self._former = self._wants if subscribed == self._subscribed else {}
        self._wants, self._subscribed = {}, subscribed

    def want(self, move: Move, now: float) -> tuple[float, Mapping[str, str]]:
        """Note that the move needs an offer. Return for how long, and who has refused it why."""
        key = f"{move.id} {move.since} {move.session.id if move.session else move.failures}"
        known = self._former.get(move.pod)
        want = self._wants[move.pod] = known if known and known.key == key else _Want(key, now)
        return now - want.since, dict(want.refusals)

    def needs(self, now: float) -> Iterator[str]:
        """Yield what offers are wanted for. They keep coming, so that no pause waits for them."""
        for name, move in self._ledger.moves.items():
            if move.copies:
                yield f"the move {move.id}"
            if (want := self._wants.get(name)) is not None:
                again = "" if move.copies else (now - want.since) // SEARCH_SECONDS
                yield f"the move {want.key} {again}"

    def agents(self) -> Iterator[str]:
        """Yield the agents whose offers are wanted again soon."""
        for name, move in self._ledger.moves.items():
            pod = self._ledger.pods.get(name)
            steady = move.session and move.session.sender and not move.session.over
            if not move.copies or (steady and move.phase is MovePhase.COPYING):
                continue
            if move.target is not None and pod is not None and pod.reservation is not None:
                yield from (move.target.agent_id, pod.reservation.agent_id)

    def use(
        self, owner: Owner, agents: OfferedAgents, region: str | None, now: float
    ) -> Iterator[Launched]:
        """Yield where something is launched and the operations, which are in the records by now."""
        ledger = self._ledger
        for name, want in list(self._wants.items()):
            move, pod = ledger.moves[name], ledger.pods.get(name)
            if pod is None or pod.reservation is None or pod.reservation.resource_id != move.source:
                continue
            if found := ledger.observed.unrecorded.instance(name, ledger.task_prefix):
                why = f"{found} runs, but no record knows it"  # it may run on the target
                want.refusals[move.target_host or move.source_host] = why
                continue
            why = conversion.why_lost(ledger, move) or conversion.waits_for(ledger, move, pod)
            if why := why or lacks_key(ledger, pod, move):
                want.refusals |= dict.fromkeys(
                    filter(None, (move.source_host, move.target_host)), why
                )
                continue
            if move.phase is MovePhase.RESERVED:
                self._confirm(move, agents)
                continue
            if move.session is not None:
                launched = self._send(move, pod, agents, want, now)
            elif move.target is not None:
                launched = self._receive_again(owner, move, pod, agents, want, now)
            elif self._has_turn(pod):
                launched = self._reserve(owner, move, pod, agents, region, want, now)
            else:
                continue
            if launched is not None:
                del self._wants[name]
                yield launched

    def _has_turn(self, pod: Pod) -> bool:
        others = (name for name, move in self._ledger.moves.items() if move.copies)
        return all(type_of(name) != pod.type for name in others)

    def _reserve(
        self,
        owner: Owner,
        move: Move,
        pod: Pod,
        agents: OfferedAgents,
        region: str | None,
        want: _Want,
        now: float,
    ) -> Launched | None:
        """Choose the target by the placement rules, and launch the first receiver there."""
        ledger, held = self._ledger, pod.reservation
        assert held is not None
        same_host = move.to == held.hostname
        spec = conversion.spec_for(ledger, move, pod, same_host)
        peers = ledger.index.peers_of(pod.name, pod.type)
        extras: list[launch.Extra] = []

        def ask(pool: AgentPool) -> Placement | Refusal:
            if pool.hostname in move.avoid:
                return Refusal("move", "it was tried, and was of no use")
            before = pool.free(spec.pre_reserved_role)
            found = (
                closed(ledger, pool.hostname, pool.unavailability, now)
                or self._inspections.refusal(spec, pool, now, pod)
                or left_out(ledger, spec, pool, now)
                or place(owner, spec, pod.name, pool, peers, region, self._new_id, held.ports)
            )
            if isinstance(found, Refusal) or move.reattaches(pod):
                return found
            extra = self._launches.extra(pool, found.reservation, port=True)
            if isinstance(extra, Refusal):
                pool.leave(before)
                return extra
            extras.append(extra)
            return found

        def is_out(pool: AgentPool) -> bool:
            return pool.hostname != move.to if move.to else pool.hostname == held.hostname

        without = {pool.agent_id for pool in agents.by_key.values() if is_out(pool)}
        role = role_for(ledger.service, spec.pre_reserved_role)
        if spec.data_outlives_agent:
            found = self._near.place(spec, role, peers, ask, without, agents=agents, now=now)
        else:
            found = agents.place(spec, role, peers, ask, without)
        if not isinstance(found, Placement):
            want.refusals.update(found or {})
            return None
        host = found.reservation.hostname
        if move.reattaches(pod):
            self._out.log(f"reserving room for {pod.name} on {host}")
            reserved = replace(move.entering(MovePhase.RESERVED, now), target_host=host)
            ledger.put_move(replace(reserved, target=found.reservation, disposable=True))
            return found.pool, operations.accepting(reserve=found.reserve)
        self._out.log(f"copying {pod.name} from {held.hostname} to {host}")
        copying = replace(move.entering(MovePhase.COPYING, now), target_host=host)
        return self._receive(copying, pod, found, extras[-1], now)

    def _confirm(self, move: Move, agents: OfferedAgents) -> None:
        """Note that all of a target exists on which nothing was launched."""
        target = move.target
        assert target is not None
        pool = agents.holding(target)
        if pool is None or pool.agent_id != target.agent_id or target.confirmed:
            return
        if not missing_parts(target, pool.seen(target)):
            self._ledger.put_move(replace(move, target=target.settled()))

    def _receive_again(
        self, owner: Owner, move: Move, pod: Pod, agents: OfferedAgents, want: _Want, now: float
    ) -> Launched | None:
        """Launch a receiver on what earlier sessions have copied."""
        target = move.target
        assert target is not None
        role = role_for(self._ledger.service, target.pre_reserved_role)
        pool = agents.holding(target) or agents.by_key.get(PoolKey(target.agent_id, role))
        # After a restore of the records, a task that they lack may have used the target until now.
        unrecorded, prefix = self._ledger.observed.unrecorded, self._ledger.task_prefix
        if pool is None or unrecorded.releasing(pod.name, prefix, now) == target.agent_id:
            return None
        before = pool.free(target.pre_reserved_role)
        spec = conversion.spec_for(self._ledger, move, pod, move.to == move.source_host)
        found = resume(owner, spec, pod.name, target, pool, self._new_id)
        if isinstance(found, Refusal):
            want.refusals[move.target_host] = str(found)
            return None
        extra = self._launches.extra(pool, found.reservation, port=True)
        if isinstance(extra, Refusal):
            pool.leave(before)
            want.refusals[move.target_host] = str(extra)
            return None
        return self._receive(move, pod, found, extra, now)

    def _receive(
        self, move: Move, pod: Pod, found: Placement, extra: launch.Extra, now: float
    ) -> Launched:
        id_ = self._launches.task_id(pod, RECEIVER)
        receiver = TransferTask(id_, found.reservation.agent_id, TaskState.STAGING, now)
        session = Session(self._new_id(), extra.port, receiver)
        service = self._ledger.service.name
        self._ledger.key_orders += keys_to_make(service, move.target, found.reservation)
        target = found.reservation
        if _sender_checks_stamps(pod):  # else the target gets the stamp of the source, as data
            target, stamps = count_launch(self._ledger, target, now)
            extra = replace(extra, stamps=stamps)
        move = replace(move, target=target, session=session)
        self._ledger.put_move(move)
        agent = self._inspections.features(receiver.agent_id)
        store = agent.image_store if agent else ""
        return found.pool, operations.accepting(
            unreserve=found.unreserve,
            reserve=found.reserve,
            create=found.create,
            infos=[self._launches.receiver(move, pod, found, extra, store)],
        )

    def _send(
        self, move: Move, pod: Pod, agents: OfferedAgents, want: _Want, now: float
    ) -> Launched | None:
        """Launch the sender beside the tasks of the instance, or alone if that stays down."""
        ledger, held = self._ledger, pod.reservation
        assert held is not None
        assert move.session is not None
        role = role_for(ledger.service, held.pre_reserved_role)
        beside = pod.has_live_tasks
        pool = agents.by_key.get(PoolKey(held.agent_id, role)) if beside else agents.holding(held)
        if pool is None or pod.name in agents.resized:
            return None
        if why_not_copied(ledger, pod) or source_full(ledger.observed.used, pod):
            return None
        if beside and not any(t.state is TaskState.RUNNING and not t.stopping for t in pod.tasks):
            return None
        if not beside and not (self._stays_down(pod, now) and has_volumes(held, pool.seen(held))):
            return None
        extra = self._launches.extra(pool, held, port=False, beside=beside)
        if isinstance(extra, Refusal):
            want.refusals[move.source_host] = str(extra)
            return None
        if held.volumes and _sender_checks_stamps(pod):
            held, stamps = count_launch(ledger, held, now)
            extra, pod = replace(extra, stamps=stamps), replace(pod, reservation=held)
            ledger.put_pod(pod)
        id_ = self._launches.task_id(pod, SENDER)
        sender = TransferTask(id_, pool.agent_id, TaskState.STAGING, now)
        session = replace(move.session, sender=sender, executor=pod.executor_id)
        move = replace(move, session=session)
        if not beside:
            move = replace(move.entering(MovePhase.STOPPED, now), offline=True, stopped_at=None)
            self._out.log(f"{pod.name} does not run, and stays down while it is copied")
        ledger.put_move(move)
        return pool.key, [operations.launch([self._launches.sender(move, pod, pool, extra)])]

    def _stays_down(self, pod: Pod, now: float) -> bool:
        """Return whether an instance of which nothing runs is not about to serve again."""
        assert pod.reservation is not None
        if not all(task.dead for task in pod.tasks):
            return False
        if pod.reservation.hostname in self._ledger.cordons or not is_down(self._ledger, pod):
            return True
        awaited = obstacle(self._ledger, Activity.MOVE, pod.name, WAIT, but=OF_PEERS)
        fails = any(task.failures > 1 for task in pod.tasks) and not awaited
        return fails or now - max(task.since for task in pod.tasks) >= DOWN_SECONDS


def _sender_checks_stamps(pod: Pod) -> bool:
    """The sender runs in the executor of the instance, or else in a new one."""
    return not pod.has_live_tasks or checks_stamps(pod.executor)
