"""Uses offers for moves: reserves the targets, and launches the tasks that copy the volumes.

A move copies an instance's volumes from its *source* reservation to a new *target* reservation. A
*session* is one try to copy: a receiver task on the target, and then a sender task on the source.
An instance with replicated (Ceph) volumes only needs the reservation, because nothing is copied.

In each step of the core, `MoveRunner` calls `request_offer` for each move that needs an offer.
Later in the step, the core passes the offers to `use_offers`. The state of the move decides their
use:

| the move has | use of the offer |
| --- | --- |
| no target | reserve a target, and launch the first receiver |
| a target that needs no copy | confirm that the reservation exists |
| a target, but no session | launch a new receiver, which continues the copy |
| a session | launch the sender |

`pod` is the record of the moving instance. A *pool* has the offered resources of one agent and
role. `move.wants_target` says that the move has a target and still intends to use it. A
*conversion* is a move from or into replicated volumes that does copy the data, as from a local
volume into Ceph.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from holdfast.core.disruption.cordon import maintenance_refusal
from holdfast.core.instances.activity import why_blocked
from holdfast.core.instances.activity_table import CHECKED_BY_GATE, WAIT, Activity
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.encryption import keys_to_make
from holdfast.core.launch.executor_release import checks_stamps
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.moves import conversion, launch
from holdfast.core.moves.obstacles import (
    why_key_unavailable,
    why_not_copyable,
    why_source_disk_full,
)
from holdfast.core.offers.agent_features import AgentInspections
from holdfast.core.offers.cannot_encrypt import encryption_refusal
from holdfast.core.offers.near_replicas import NearReplicaSearch
from holdfast.core.offers.offered_agents import OfferedAgents
from holdfast.core.outbox import Outbox
from holdfast.core.placement.constraints import Refusal
from holdfast.core.placement.difference import Json, Placement
from holdfast.core.placement.evaluate import (
    are_all_volumes_offered,
    missing_parts,
    place_new_instance,
    place_on_reservation,
)
from holdfast.core.placement.owner import ReservationOwner, role_for
from holdfast.core.placement.pool import AgentPool, PoolKey
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import (
    RECEIVER,
    SENDER,
    Move,
    MovePhase,
    TransferSession,
    TransferTask,
)
from holdfast.core.records.pods import Pod
from holdfast.core.stamps.launches import assign_launch_number
from holdfast.mesos import operations
from holdfast.mesos.messages import TaskState
from holdfast.service.instance_names import type_of

Launched = tuple[PoolKey, list[Json]]
"""The pool whose offers are accepted, and the offer operations for the ACCEPT call."""

SEARCH_SECONDS = 10.0
"""While a move has no target, offers of all agents are requested again at this interval."""

DOWN_SECONDS = 20.0
"""An instance that has been down this long is copied without waiting for its restart."""


@dataclass(slots=True)
class _OfferRequest:
    """A move's wait for an offer."""

    key: str
    """Identifies the wait. It changes with the move's phase, session or number of failures."""
    since: float
    """When the wait began."""
    refusals: dict[str, str] = field(default_factory=dict)
    """Why offers were of no use, by hostname."""


class MoveOffers:
    """Tracks which moves wait for an offer, and serves them when offers arrive."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        settings: LaunchSettings,
        new_id: Callable[[], str],
        inspections: AgentInspections,
    ) -> None:
        self._ledger = ledger
        """The service's records in memory."""
        self._outbox = outbox
        """Collects the log lines of the step."""
        self._new_id = new_id
        self._inspections = inspections
        """Knows the features of agents, such as their isolators."""
        self._near_replicas = NearReplicaSearch(ledger, inspections)
        """Prefers agents that are near the storage of replicated volumes."""
        self._launches = launch.TransferLaunches(ledger, settings, new_id)
        self._requests: dict[str, _OfferRequest] = {}
        """The requests of this step, by instance name."""
        self._previous_requests: dict[str, _OfferRequest] = {}
        """The requests of the previous step. A repeated request keeps its time and refusals."""
        self._subscribed_at: float | None = None

    def begin_step(self, subscribed_at: float | None) -> None:
        """Start a step without requests. After a new subscription, all waits begin again."""
        self._previous_requests = self._requests if subscribed_at == self._subscribed_at else {}
        self._requests = {}
        self._subscribed_at = subscribed_at

    def request_offer(self, move: Move, now: float) -> tuple[float, Mapping[str, str]]:
        """Record that the move needs an offer in this step.

        Return the seconds that it has waited, and by hostname why offers were of no use.
        """
        key = f"{move.id} {move.since} {move.session.id if move.session else move.failures}"
        request = self._previous_requests.get(move.pod)
        if request is None or request.key != key:
            request = _OfferRequest(key, now)
        self._requests[move.pod] = request
        return now - request.since, dict(request.refusals)

    def offer_needs(self, now: float) -> Iterator[str]:
        """Yield a label for each need of offers. A new label makes the core send REVIVE.

        A move with a target always has a need, so that offers are not suppressed. Thus an offer is
        at hand when the stopped instance must start again. While a move searches for a target, its
        label changes every SEARCH_SECONDS, so that declined agents are offered again.
        """
        for name, move in self._ledger.moves.items():
            if move.wants_target:
                yield f"the move {move.id}"
            request = self._requests.get(name)
            if request is not None:
                search_round = "" if move.wants_target else (now - request.since) // SEARCH_SECONDS
                yield f"the move {request.key} {search_round}"

    def awaited_agents(self) -> Iterator[str]:
        """Yield the ids of the source and target agents whose offers are needed again soon."""
        for name, move in self._ledger.moves.items():
            if not move.wants_target:
                continue
            has_both_tasks = move.session and move.session.sender and not move.session.over
            if has_both_tasks and move.phase is MovePhase.COPYING:
                continue
            pod = self._ledger.pods.get(name)
            if move.target is not None and pod is not None and pod.reservation is not None:
                yield move.target.agent_id
                yield pod.reservation.agent_id

    def use_offers(
        self, owner: ReservationOwner, agents: OfferedAgents, region: str | None, now: float
    ) -> Iterator[Launched]:
        """Match the offers with the requests, and yield the offer operations for each agent.

        The records already contain each launch when it is yielded. `owner` makes the roles and
        labels of the service's reservations. `region` is the service's home region, if any.
        """
        ledger = self._ledger
        for name, request in list(self._requests.items()):
            move = ledger.moves[name]
            pod = ledger.pods.get(name)
            # The instance has left the move's source. `MoveRunner` cancels such a move.
            if pod is None or pod.reservation is None or pod.reservation.resource_id != move.source:
                continue
            if refusals := self._refusals_for_any_offer(move, pod):
                request.refusals |= refusals
                continue
            # The four cases of the table above. RESERVED is the phase of a target that needs no
            # copy.
            if move.phase is MovePhase.RESERVED:
                self._confirm_target(move, agents)
                continue
            if move.session is not None:
                launched = self._launch_sender(move, pod, agents, request, now)
            elif move.target is not None:
                launched = self._relaunch_receiver(owner, move, pod, agents, request, now)
            elif not self._is_type_moving(pod.type):
                launched = self._reserve_target(owner, move, pod, agents, region, request, now)
            else:
                continue
            if launched is not None:
                del self._requests[name]
                yield launched

    def _refusals_for_any_offer(self, move: Move, pod: Pod) -> dict[str, str]:
        """Return by hostname why the move can use no offer at present. It is empty if it can."""
        ledger = self._ledger
        # If ZooKeeper was restored from an old copy, the instance may already run on the target,
        # with a task that the records lack.
        if task_id := ledger.observed.unrecorded.running_task_of(move.pod, ledger.task_prefix):
            return {move.target_host or move.source_host: f"{task_id} runs, but no record knows it"}
        why = (
            conversion.why_images_lost(ledger, move)
            or conversion.why_not_attachable(ledger, move, pod)
            or why_key_unavailable(ledger, pod, move)
        )
        if not why:
            return {}
        refusals = {move.source_host: why}
        if move.target_host:
            refusals[move.target_host] = why
        return refusals

    def _is_type_moving(self, pod_type: str) -> bool:
        """Return whether an instance of the type has a target. They move one at a time."""
        moves = self._ledger.moves
        return any(move.wants_target and type_of(name) == pod_type for name, move in moves.items())

    def _reserve_target(
        self,
        owner: ReservationOwner,
        move: Move,
        pod: Pod,
        agents: OfferedAgents,
        region: str | None,
        request: _OfferRequest,
        now: float,
    ) -> Launched | None:
        """Choose the target by the placement rules, reserve it, and launch the first receiver.

        Return None if no offered agent fits.
        """
        ledger = self._ledger
        source = pod.reservation
        assert source is not None
        spec = conversion.spec_to_reserve(ledger, move, pod, same_host=move.to == source.hostname)
        peers = ledger.index.peers_of(pod.name, pod.type)
        receiver_extras: list[launch.TransferExtras] = []  # `try_agent` appends when it succeeds

        def try_agent(pool: AgentPool) -> Placement | Refusal:
            if pool.hostname in move.avoid:
                return Refusal("move", "it was tried, and was of no use")
            free_before = pool.copy_of_free(spec.pre_reserved_role)
            # The agent must not be in maintenance, and must have the features that the pod needs.
            refusal = (
                maintenance_refusal(ledger, pool.hostname, pool.unavailability, now)
                or self._inspections.check_agent(spec, pool, now, pod)
                or encryption_refusal(ledger, spec, pool, now)
            )
            if refusal:
                return refusal
            placed = place_new_instance(
                owner, spec, pod.name, pool, peers, region, self._new_id, source.ports
            )
            if isinstance(placed, Refusal) or move.only_reattaches(pod):
                return placed
            # The receiver also needs a port, and perhaps memory, from the agent's free resources.
            extras = self._launches.borrow(pool, placed.reservation, needs_port=True)
            if isinstance(extras, Refusal):
                pool.set_free(free_before)  # undo the placement
                return extras
            receiver_extras.append(extras)
            return placed

        def is_excluded(pool: AgentPool) -> bool:
            if move.to:  # the operator has named the host
                return pool.hostname != move.to
            return pool.hostname == source.hostname

        excluded_ids = {pool.agent_id for pool in agents.pools_by_key.values() if is_excluded(pool)}
        role = role_for(ledger.service, spec.pre_reserved_role)
        # Both call `try_agent` for one agent after the other. For replicated volumes, the agents
        # near the data in Ceph come first.
        if spec.data_outlives_agent:
            result = self._near_replicas.place(
                spec, role, peers, try_agent, excluded_ids, agents=agents, now=now
            )
        else:
            result = agents.place(spec, role, peers, try_agent, excluded_ids)
        # No agent fits. The result then has the reasons by hostname, if there are any.
        if not isinstance(result, Placement):
            request.refusals.update(result or {})
            return None
        host = result.reservation.hostname
        if move.only_reattaches(pod):
            self._outbox.log(f"reserving room for {pod.name} on {host}")
            reserved = replace(move.with_phase(MovePhase.RESERVED, now), target_host=host)
            # `disposable` says that the target has no data, and may be released if the move ends.
            ledger.put_move(replace(reserved, target=result.reservation, disposable=True))
            return result.pool_key, operations.accepting(reserve=result.reserve)
        self._outbox.log(f"copying {pod.name} from {source.hostname} to {host}")
        copying = replace(move.with_phase(MovePhase.COPYING, now), target_host=host)
        return self._launch_receiver(copying, pod, result, receiver_extras[-1], now)

    def _confirm_target(self, move: Move, agents: OfferedAgents) -> None:
        """Record that the target exists, once an offer has all of it.

        Only an offer can confirm this target, because no task is launched on it.
        """
        target = move.target
        assert target is not None
        pool = agents.pool_that_offers(target)
        if pool is None or pool.agent_id != target.agent_id or target.confirmed:
            return
        if not missing_parts(target, pool.offered_parts(target)):
            self._ledger.put_move(replace(move, target=target.with_all_existing()))

    def _relaunch_receiver(
        self,
        owner: ReservationOwner,
        move: Move,
        pod: Pod,
        agents: OfferedAgents,
        request: _OfferRequest,
        now: float,
    ) -> Launched | None:
        """Launch a receiver on the target of an earlier session. Return None if no offer fits."""
        ledger = self._ledger
        target = move.target
        assert target is not None
        role = role_for(ledger.service, target.pre_reserved_role)
        pool = agents.pool_that_offers(target) or agents.pools_by_key.get(
            PoolKey(target.agent_id, role)
        )
        if pool is None:
            return None
        # If ZooKeeper was restored from an old copy, a task that the records lack may just have
        # ended on the target. The target then has newer data, which a receiver would overwrite.
        just_used_agent_id = ledger.observed.unrecorded.agent_of_ended_task(
            pod.name, ledger.task_prefix, now
        )
        if just_used_agent_id == target.agent_id:
            return None
        free_before = pool.copy_of_free(target.pre_reserved_role)
        spec = conversion.spec_to_reserve(ledger, move, pod, same_host=move.to == move.source_host)
        placement = place_on_reservation(owner, spec, pod.name, target, pool, self._new_id)
        if isinstance(placement, Refusal):
            request.refusals[move.target_host] = str(placement)
            return None
        extras = self._launches.borrow(pool, placement.reservation, needs_port=True)
        if isinstance(extras, Refusal):
            pool.set_free(free_before)  # undo the placement
            request.refusals[move.target_host] = str(extras)
            return None
        return self._launch_receiver(move, pod, placement, extras, now)

    def _launch_receiver(
        self, move: Move, pod: Pod, placement: Placement, extras: launch.TransferExtras, now: float
    ) -> Launched:
        """Record a new session with its receiver, and return the operations that launch it."""
        ledger = self._ledger
        target = placement.reservation
        receiver_id = self._launches.new_task_id(pod, RECEIVER)
        receiver = TransferTask(receiver_id, target.agent_id, TaskState.STAGING, now)
        session = TransferSession(self._new_id(), extras.port, receiver)
        # Request a key for each encrypted volume that is new on the target.
        ledger.key_effects += keys_to_make(ledger.service.name, move.target, target)
        # A *stamp* is an id and a launch number in a volume, by which an executor notices a wrong
        # or older directory. The target gets its own stamp only if the sender knows stamps. An
        # older sender would copy the source's stamp over it, like any other file.
        if _sender_checks_stamps(pod):
            target, stamps = assign_launch_number(ledger, target, now)
            extras = replace(extras, stamps=stamps)
        move = replace(move, target=target, session=session)
        ledger.put_move(move)
        agent_features = self._inspections.features_of(receiver.agent_id)
        image_store = agent_features.image_store if agent_features else ""
        return placement.pool_key, operations.accepting(
            unreserve=placement.unreserve,
            reserve=placement.reserve,
            create=placement.create,
            infos=[self._launches.receiver_info(move, pod, placement, extras, image_store)],
        )

    def _launch_sender(
        self, move: Move, pod: Pod, agents: OfferedAgents, request: _OfferRequest, now: float
    ) -> Launched | None:
        """Launch the sender beside the instance's tasks, or alone if the instance stays down.

        Return None if the sender cannot start with these offers.
        """
        ledger = self._ledger
        source = pod.reservation
        assert source is not None
        assert move.session is not None
        pool = self._pool_for_sender(pod, agents, now)
        if pool is None:
            return None
        is_beside_tasks = pod.has_live_tasks
        extras = self._launches.borrow(pool, source, needs_port=False, beside=is_beside_tasks)
        if isinstance(extras, Refusal):
            request.refusals[move.source_host] = str(extras)
            return None
        if source.volumes and _sender_checks_stamps(pod):
            source, stamps = assign_launch_number(ledger, source, now)
            extras = replace(extras, stamps=stamps)
            pod = replace(pod, reservation=source)
            ledger.put_pod(pod)
        sender_id = self._launches.new_task_id(pod, SENDER)
        sender = TransferTask(sender_id, pool.agent_id, TaskState.STAGING, now)
        # The copy is valid only as long as no later executor of the instance has written data.
        session = replace(move.session, sender=sender, executor=pod.executor_id)
        move = replace(move, session=session)
        # The instance is down already (`offline`), so the move skips to the phase of the last pass.
        if not is_beside_tasks:
            move = replace(move.with_phase(MovePhase.STOPPED, now), offline=True, stopped_at=None)
            self._outbox.log(f"{pod.name} does not run, and stays down while it is copied")
        ledger.put_move(move)
        return pool.key, [operations.launch([self._launches.sender_info(move, pod, pool, extras)])]

    def _pool_for_sender(self, pod: Pod, agents: OfferedAgents, now: float) -> AgentPool | None:
        """Return the offers of the source's agent if a sender may start there now, or None."""
        ledger = self._ledger
        source = pod.reservation
        assert source is not None
        if pod.has_live_tasks:
            role = role_for(ledger.service, source.pre_reserved_role)
            pool = agents.pools_by_key.get(PoolKey(source.agent_id, role))
        else:
            pool = agents.pool_that_offers(source)
        # `resized` has the instances whose volumes are being resized with these same offers.
        if pool is None or pod.name in agents.resized:
            return None
        if why_not_copyable(ledger, pod) or why_source_disk_full(ledger.observed.volume_use, pod):
            return None
        if pod.has_live_tasks:
            # The sender joins the instance's executor, so a task must keep that executor alive.
            may_start = any(t.state is TaskState.RUNNING and not t.stop_cause for t in pod.tasks)
        else:
            may_start = self._stays_down(pod, now) and are_all_volumes_offered(
                source, pool.offered_parts(source)
            )
        return pool if may_start else None

    def _stays_down(self, pod: Pod, now: float) -> bool:
        """Return whether an instance without live tasks is unlikely to serve again soon.

        A sender that runs alone takes the reservation, and keeps the instance down for the entire
        copy. So the move first gives the instance a chance to restart.
        """
        assert pod.reservation is not None
        ledger = self._ledger
        if not all(task.dead for task in pod.tasks):
            return False
        is_host_in_maintenance = pod.reservation.hostname in ledger.cordons
        # `is_down` is false if none of the ended tasks is expected to run.
        if is_host_in_maintenance or not is_down(ledger, pod):
            return True
        other_operation = why_blocked(
            ledger, Activity.MOVE, pod.name, WAIT, ignored=CHECKED_BY_GATE
        )
        fails_repeatedly = any(task.failure_count > 1 for task in pod.tasks)
        if fails_repeatedly and not other_operation:
            return True
        return now - max(task.since for task in pod.tasks) >= DOWN_SECONDS


def _sender_checks_stamps(pod: Pod) -> bool:
    """Return whether the sender's executor supports stamps.

    A stamp is an id and a counter in a volume, by which an executor notices a wrong or older
    directory. A new executor supports them, but the instance's running executor may be too old.
    """
    return not pod.has_live_tasks or checks_stamps(pod.executor)
