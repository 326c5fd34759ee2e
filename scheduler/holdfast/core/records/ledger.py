"""The ledger: all records of one service in memory, with the writes that ZooKeeper still lacks.

Every part of the core reads and changes the service through its ledger. Each `put_...` and
`drop_...` method changes a record, updates the indexes, marks the affected instances as changed,
and queues a write. The engine stores the queued writes before it sends any call to Mesos.
`ledger_base.py` has the queue and the simpler records. `load.py` fills a ledger from ZooKeeper.

Terms:

- A *definition* is one version of svc.yml, stored under a *config id*. The *target* is the
  definition that the service should run. An instance is *wanted* if the target asks for it.
- A *retired* reservation is one that its instance has left, for example in a replacement. Its
  volumes are kept until an operator destroys them.
- A *replicated* volume is an image in Ceph. A *move* copies an instance's data to another agent.
- A *surplus* instance has a record, but is not wanted. It waits to be decommissioned.

The ledger also carries a few values that are not stored, but that many parts of the core share. The
last two sections of the class only answer questions.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from holdfast.core.effects import KeyEffect
from holdfast.core.records.adoption import ADOPTION_PATH, Adoption, adoption_to_json
from holdfast.core.records.backup_turns import BackupTurn
from holdfast.core.records.causes import Cause, CauseCode, may_lose_writes
from holdfast.core.records.changes import InstanceChanges
from holdfast.core.records.configs import Configs
from holdfast.core.records.encode import pod_path, retired_path, retired_to_json
from holdfast.core.records.encryption import Keys
from holdfast.core.records.framework_ids import NO_FRAMEWORK_IDS, FrameworkIds
from holdfast.core.records.index import LedgerIndex
from holdfast.core.records.leading import UPDATE_ORDER_CODEC, UPDATE_ORDER_PATH, UpdateOrder
from holdfast.core.records.ledger_base import LedgerBase
from holdfast.core.records.maintenance import CORDON_CODEC, Cordon
from holdfast.core.records.moves import MOVES_FOLDER, Move, move_to_json
from holdfast.core.records.observed import Observed
from holdfast.core.records.packed_executor import pack_executor
from holdfast.core.records.peer_addresses import PeerAddresses
from holdfast.core.records.pod_kinds import PodKinds
from holdfast.core.records.pods import Pod, Retired, surplus_instances
from holdfast.core.records.policy import WITHOUT_POLICY
from holdfast.core.records.replicated import Replicas, ReplicatedRecords
from holdfast.core.records.retired_contents import forget_peer_copies
from holdfast.core.records.sizes import (
    SIZES_PATH,
    SizeRequest,
    requested_size,
    sizes_to_json,
    with_requested_sizes,
)
from holdfast.core.records.step_status import ConfigComparison
from holdfast.core.records.unrecorded import latest_ids
from holdfast.service.encode import to_json
from holdfast.service.instance_names import names_of, task_prefix, type_and_index, type_of
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.policy.guardrails import Guardrails

TARGET_PATH = "target"
"""The path of the record with the config id of the target."""

DEPLOYED_PATH = "deployed"
"""The path of the record with `Ledger.deployed_config_id`."""

GIVEN_UP_PATH = "given-up"
"""The path of the record with `Ledger.given_up`."""

_UNSPECIFIED_REASON = Cause(CauseCode.OTHER, "its instance has left it")
"""The reason for which a replicated volume is retired if the caller gives no other."""


def config_path(config_id: str) -> str:
    """Return the path of a stored definition."""
    return f"configs/{config_id}"


class _WantedType(NamedTuple):
    """A pod type of the target."""

    position: int
    """The position of the pod type in svc.yml, from 0."""
    instances: int
    """The number of instances that svc.yml asks for."""


_UNWANTED_TYPE = _WantedType(position=0, instances=0)
"""Stands for a pod type that the target lacks."""


class Ledger(LedgerBase):
    """The records of one service, the indexes over them, and the state that is not stored."""

    def __init__(
        self,
        service: ServiceSpec,
        target_id: str,
        configs: Mapping[str, ServiceSpec],
        *,
        framework: FrameworkIds = NO_FRAMEWORK_IDS,
    ) -> None:
        """Create a ledger without records. `open_ledger` then fills in the stored ones."""
        super().__init__()
        self.changes = InstanceChanges()
        """Collects the names of changed instances for the parts of the core."""

        # Stored records. Change them only through the methods, which queue the writes.
        self.service = service
        """The target definition."""
        self.target_id = target_id
        """The config id of the target."""
        self.configs = Configs(configs)
        """The target and each definition that an instance was launched with, by config id."""
        self.deployed_config_id: str | None = None
        """The config id of the last complete deployment of the service; None before the first."""
        self.updating = False
        """Whether the service was deployed before the target was set, so that this is an update."""
        self.pods: dict[str, Pod] = {}
        """The instances by name."""
        self.retired: dict[str, Retired] = {}
        """The retired reservations by id."""
        self.given_up = latest_ids(())
        """The ids of tasks and resources that were dropped from the records on purpose, but may
        still exist. If one turns up, it is no sign that the records are outdated."""
        self.replicated = ReplicatedRecords(self._write, self.changes.mark_changed)
        """The records of the replicated volumes."""
        self.sizes: dict[str, SizeRequest] = {}
        """The sizes to which volumes are resized without a change of svc.yml. A key is like
        `db-0/data` for one instance, or `db/data` for all instances of a pod type."""
        self.update_order = UpdateOrder()
        """The instances that an update restarts last, because they accept the service's writes."""
        self.moves: dict[str, Move] = {}
        """The last move of each instance, by instance name."""
        self.cordons: dict[str, Cordon] = {}
        """The hosts that an operator has closed for maintenance, by hostname."""
        self.adoption: Adoption | None = None
        """The takeover of instances from dcos-commons or Marathon; None if none is under way."""

        # Stored for all services by the framework or the engine, which set these attributes.
        self.framework = framework
        """The present and the previous Mesos framework ids."""
        self.policy = WITHOUT_POLICY
        """The operator's policy file, whose rules (`policy.site`) limit what services may do."""
        self.data_classes: Mapping[str, str] = {}
        """The data class of each service, which selects the policy's rules for the service's data.
        The key is the service's name without outer slashes."""
        self.keys = Keys()
        """The state of the keys of encrypted volumes."""
        self.key_effects: list[KeyEffect] = []
        """The requests to make or destroy such keys, from the present step of the core."""

        # Derived from the records, and updated with each change.
        self.index = LedgerIndex()
        """Lookup tables, for example from a task id to the task's instance."""
        self.kinds = PodKinds(self.pods)
        """The instances in groups that are alike, so that a command checks one of each group."""
        self.addresses: dict[str, PeerAddresses] = defaultdict(PeerAddresses)
        """The IP addresses of the instances, by pod type."""
        self._wanted_types = _wanted_types(service)
        """The pod types of the target, by name."""
        self._surplus: set[str] = set()
        """The names of the instances that have a record, but are not wanted."""
        self._next_surplus: str | None = None
        """The cached name of the surplus instance that goes next; None if it must be computed."""
        self._resized_specs: dict[str, tuple[PodSpec, PodSpec]] = {}
        """By instance name, the last argument and result of `with_requested_sizes`."""
        self._guardrails = Guardrails.of(service, self.policy.site)
        """The cached value of `guardrails`."""
        self._guardrails_service = service
        """The definition for which `_guardrails` was computed."""

        # Not stored. A takeover by another scheduler loses these attributes.
        self.observed = Observed(has_subscribed=framework.current is not None)
        """The facts that only this scheduler process knows."""
        self.announced: Mapping[str, Mapping[str, str]] = {}
        """The long operations on instances that no record shows, but that other work must respect.
        It has a description by the operation's name, and then by instance name.
        `instances/activity.py` sets and reads it."""

        # Not stored. After a change of the target, a new `Core` object continues with this ledger,
        # and decides these again.
        self.turns: dict[str, dict[str, BackupTurn]] = {}
        """The turns, by instance name and then by plan name. A turn is a backup plan's request to
        launch an instance's backup task once."""
        self.plan_holds: dict[str, str] = {}
        """By plan name, why the plan's run must wait. See `set_plan_hold`."""
        self.repairing_plans: frozenset[str] = frozenset()
        """The names of the plans that launch despite their hold, because they may be a repair."""

    # -- instances and retired reservations -------------------------------------------------------

    def load_pods(self, pods: Iterable[Pod], retired_reservations: Iterable[Retired]) -> None:
        """Add records that are already stored, without queueing writes."""
        for pod in pods:
            self._set_pod(pod)
        for retired in retired_reservations:
            self._set_retired(retired)

    def put_pod(self, pod: Pod, retire_reason: Cause = _UNSPECIFIED_REASON) -> None:
        """Store the record of an instance.

        If the instance leaves a volume with this change, `retire_reason` says why. Replicated
        volumes that the record no longer lists are retired here. The caller retires a reservation.
        """
        previous = self.pods.get(pod.name)
        if previous is not None and previous.replicated_volume_ids != pod.replicated_volume_ids:
            finished_tasks = self.configs.finished_tasks(previous)
            self.replicated.retire(
                previous, pod.replicated_volume_ids, retire_reason, finished_tasks
            )
        # Retired volumes may be marked as having copies in the pod type's other instances. If this
        # change may lose data, as a replacement may, those marks can no longer be trusted.
        if may_lose_writes(retire_reason):
            forget_peer_copies(self, pod.type)
        executor = pack_executor(pod.executor)  # the same ExecutorInfo, in less memory
        compact_pod = pod if executor is pod.executor else replace(pod, executor=executor)
        name = self._set_pod(compact_pod)
        # `take_writes` encodes the instance later, because it may change again in this step.
        self._writes[pod_path(name)] = pod

    def drop_pod(self, name: str, retire_reason: Cause = _UNSPECIFIED_REASON) -> None:
        """Delete an instance's record, and retire its replicated volumes for the given reason."""
        pod = self.pods.pop(name)
        if pod.replicated_volume_ids:
            self.replicated.retire(pod, (), retire_reason, self.configs.finished_tasks(pod))
        if may_lose_writes(retire_reason):  # as in `put_pod`
            forget_peer_copies(self, pod.type)
        self.index.remove_pod(pod)
        self.kinds.mark_changed(name)
        self.addresses[pod.type].put(pod, None)
        self._surplus.discard(name)
        self._next_surplus = None
        self.changes.on_record_dropped(name)
        # A later instance with the same name must not inherit the pauses and the sizes.
        if name in self.paused:
            self.put_paused(name, frozenset())
        self.put_sizes({key: None for key in self.sizes if key.startswith(f"{name}/")})
        self._write(pod_path(name), None)

    def _set_pod(self, pod: Pod) -> str:
        """Put the record into memory and into all indexes. Return the instance's name."""
        name = pod.name
        previous = self.pods.get(name)
        is_new = previous is None
        if is_new and pod.index >= self._wanted_types.get(pod.type, _UNWANTED_TYPE).instances:
            self._surplus.add(name)
            self._next_surplus = None
        self.pods[name] = pod
        self.index.add_pod(pod, previous)
        self.kinds.mark_changed(name)
        # A reservation is `confirmed` once it is known to exist on the agent.
        is_placed = pod.reservation is not None and pod.reservation.confirmed
        self.addresses[pod.type].put(pod, self.address_of(pod) if is_placed else None)
        self.changes.on_record_put(name)
        return name

    def put_retired(self, retired: Retired) -> None:
        self._set_retired(retired)
        self._write(retired_path(retired.id), retired_to_json(retired))

    def drop_retired(self, retired_id: str) -> None:
        """Delete the record of a retired reservation, and give up its tasks and resources."""
        retired = self.retired.pop(retired_id)
        for volume in retired.reservation.volumes:
            self.observed.forget_volume(volume.id)
            # A stamp is an id and a counter on a volume, by which an executor notices a wrong or
            # older directory. If the volume is not being destroyed, its instance may be returning
            # to it, and then the last known stamp is still needed.
            if volume.id in self.destroy_intents:
                self.observed.forget_stamp(volume.id)
        task_ids = [task.id for task in retired.tasks if not task.dead]
        self.give_up((*task_ids, *sorted(retired.reservation.resource_ids)))
        self.index.remove_retired(retired, permanently=True)
        self.changes.mark_changed(retired.pod)
        self._write(retired_path(retired_id), None)

    def _set_retired(self, retired: Retired) -> None:
        previous = self.retired.get(retired.id)
        if previous is not None:
            self.index.remove_retired(previous)
        self.retired[retired.id] = retired
        self.index.add_retired(retired)
        self.changes.mark_changed(retired.pod)

    def give_up(self, ids: Iterable[str]) -> None:
        """Store that these tasks and resources were dropped from the records on purpose."""
        self.given_up = latest_ids((*self.given_up, *ids))
        self._write(GIVEN_UP_PATH, {"ids": list(self.given_up)})

    def drop_orphaned_pauses(self) -> None:
        """Delete the pauses of instances that are not wanted and have no record.

        No operator could resume them, and a later instance of that name must not inherit them.
        """
        for name in list(self.paused):
            if name not in self.pods and self.position_if_wanted(name) is None:
                self.put_paused(name, frozenset())

    # -- moves ------------------------------------------------------------------------------------

    def load_moves(self, stored: Iterable[Move]) -> None:
        """Add the moves that are already stored. Call `load_pods` first.

        `move.target` is the reservation that a move copies to. The records may be an old copy, and
        the move may have finished since. That reservation would then have the newest data. So the
        move is in doubt until a status update of a *witness* shows that the record is current. A
        witness is a task that would have ended if the move had finished. See `move_doubt.py`.
        """
        for move in stored:
            self._set_move(move)
            if move.target is None:
                continue
            if move.witnesses is not None:  # the previous scheduler already had this doubt
                self.observed.doubted_moves[move.pod] = frozenset(move.witnesses)
            elif not move.disposable:  # a disposable target is known to have no valid data
                self.observed.doubted_moves[move.pod] = self._witness_task_ids(move)

    def _witness_task_ids(self, move: Move) -> frozenset[str]:
        """Return the ids of the tasks that must have ended before the move could have finished."""
        pod = self.pods.get(move.pod)
        instance_tasks = [task.id for task in pod.tasks if not task.dead] if pod else []
        transfer_tasks = [task.id for task in move.tasks]
        return frozenset(instance_tasks + transfer_tasks)

    def put_move(self, move: Move) -> None:
        self._set_move(move)
        self._write(f"{MOVES_FOLDER}{move.pod}", move_to_json(move))

    def drop_move(self, name: str) -> None:
        self.index.remove_move(self.moves.pop(name))
        self._write(f"{MOVES_FOLDER}{name}", None)

    def _set_move(self, move: Move) -> None:
        previous = self.moves.get(move.pod)
        if previous is not None:
            self.index.remove_move(previous)
        self.moves[move.pod] = move
        self.index.add_move(move)
        if previous is None or previous.phase is not move.phase:
            self.changes.mark_changed(move.pod)

    # -- other records that affect instances ------------------------------------------------------

    def put_sizes(self, changed_sizes: Mapping[str, SizeRequest | None]) -> None:
        """Store minimum sizes of volumes, by `size_key`. A value of None deletes the request."""
        if not changed_sizes:
            return
        merged = {**self.sizes, **changed_sizes}
        self.sizes = {key: size for key, size in merged.items() if size is not None}
        self._resized_specs.clear()
        self.configs.set_requested_sizes(self.sizes)
        self._write(SIZES_PATH, sizes_to_json(self.sizes) if self.sizes else None)
        owners = {key.partition("/")[0] for key in changed_sizes}  # instances and pod types
        for name in self.instance_names():
            if name in owners or type_of(name) in owners:
                self.changes.mark_changed(name)

    def put_updated_last(self, names: tuple[str, ...]) -> None:
        """Store that the update to the target restarts these instances last, in that order."""
        self._mark_changed((*self.updated_last, *names))
        self.update_order = UpdateOrder(self.target_id, names)
        self._write(
            UPDATE_ORDER_PATH, UPDATE_ORDER_CODEC.to_json(self.update_order) if names else None
        )

    def put_adoption(self, record: Adoption | None) -> None:
        """Store the state of the adoption. None deletes the record."""
        self.adoption = record
        self._write(ADOPTION_PATH, adoption_to_json(record) if record else None)
        self._mark_changed(self.instance_names())

    def put_cordon(self, cordon: Cordon) -> None:
        self.cordons[cordon.hostname] = cordon
        self._mark_changed(self.names_on_host(cordon.hostname))
        self._write(f"cordons/{cordon.hostname}", CORDON_CODEC.to_json(cordon))

    def drop_cordon(self, hostname: str) -> None:
        del self.cordons[hostname]
        self._mark_changed(self.names_on_host(hostname))
        self._write(f"cordons/{hostname}", None)

    def _mark_changed(self, names: Iterable[str]) -> None:
        for name in names:
            self.changes.mark_changed(name)

    # -- definitions ------------------------------------------------------------------------------

    def change_target(self, service: ServiceSpec, target_id: str) -> None:
        """Make `service` the target definition.

        All state that the core has derived from this ledger is stale afterwards, so the caller
        must continue with a new core.
        """
        previous_target = self.service
        self.service = service
        self.target_id = target_id
        self.configs[target_id] = service
        self.updating = self.deployed_config_id is not None
        self._wanted_types = _wanted_types(service)
        self._update_surplus(previous_target)
        self.store_target()
        self.drop_unused_configs(self.kinds.one_of_each_kind())
        self.drop_orphaned_pauses()

    def _update_surplus(self, previous_target: ServiceSpec) -> None:
        """Find the surplus instances of a new target, without a scan of all records."""
        candidates = list(self._surplus)
        for spec in previous_target.pods:
            new_count = self._wanted_types.get(spec.type, _UNWANTED_TYPE).instances
            candidates += names_of(spec.type, spec.count)[new_count:]
        self._surplus = {
            name
            for name in candidates
            if name in self.pods and self.position_if_wanted(name) is None
        }
        self._next_surplus = None

    def store_target(self) -> None:
        """Queue the writes of the target definition. Call this once, when the target is new."""
        self._write(config_path(self.target_id), to_json(self.service))
        self._write(TARGET_PATH, self._target_record())

    def force_write(self) -> None:
        """Queue a write that changes nothing.

        If another scheduler has taken over, the write fails, and so this scheduler finds out.
        """
        self._writes.setdefault(TARGET_PATH, self._target_record())

    def _target_record(self) -> dict[str, Any]:
        return {"id": self.target_id, "updating": self.updating}

    def mark_deployed(self) -> None:
        """Store that the service is completely deployed under the target."""
        self.deployed_config_id = self.target_id
        self._write(DEPLOYED_PATH, {"config": self.target_id})

    def put_config(self, config_id: str, service: ServiceSpec) -> None:
        """Store a definition that a task was launched with."""
        self.configs[config_id] = service
        self._write(config_path(config_id), to_json(service))

    def drop_unused_configs(self, pods: Iterable[Pod]) -> None:
        """Delete the definitions that no instance, retired reservation or retired volume names.

        `pods` need not have all instances. One instance of each group in `kinds` is enough.
        """
        used_ids = {self.target_id, self.deployed_config_id, *self.replicated.used_config_ids()}
        retired_pods = [retired.former_record for retired in self.retired.values()]
        for pod in (*pods, *retired_pods):
            for task in pod.tasks:
                used_ids.add(task.config_id)
                used_ids.add(task.goal_reached_under)
            used_ids.add(pod.deployed_config_id)
            used_ids.update(pod.tasks_counted_as_done.values())
        for config_id in set(self.configs) - used_ids:
            del self.configs[config_id]
            self._write(config_path(config_id), None)

    # -- decisions that are not stored ------------------------------------------------------------

    def set_plan_hold(self, plan: str, why: str | None, may_repair: bool = False) -> None:
        """Limit where a plan's run may launch tasks.

        This is for the custom plans of svc.yml. `why` has three forms:

        - a reason for operators: the run launches nothing;
        - "": the run launches only in instances that are ready;
        - None: the run has no limit.

        `may_repair` says that the run may be what repairs a failing instance. The run then launches
        despite the limit in each instance that has the target definition.
        """
        previous_why = self.plan_holds.pop(plan, None)
        was_repairing = plan in self.repairing_plans
        self.repairing_plans = (
            self.repairing_plans | {plan} if may_repair else self.repairing_plans - {plan}
        )
        if why != previous_why or may_repair != was_repairing:
            self._mark_changed(self.instance_names())
        if why is not None:
            self.plan_holds[plan] = why

    def set_turn(self, name: str, plan: str, turn: BackupTurn | None) -> None:
        """Give the instance a turn in a backup plan, which launches a task. None ends the turn."""
        turn_by_plan = self.turns.pop(name, {})
        previous = turn_by_plan.pop(plan, None)
        if previous != turn:
            self.changes.mark_changed(name)
        if turn is not None:
            turn_by_plan[plan] = turn
        if turn_by_plan:
            self.turns[name] = turn_by_plan

    def turn_of(self, name: str, task_name: str) -> BackupTurn | None:
        """Return the next work of a backup task of the instance; None if the task has no turn.

        A turn that only checks whether a backup or restore could succeed comes before other turns.
        """
        turns = [turn for turn in self.turns.get(name, {}).values() if turn.task == task_name]
        for turn in turns:
            if turn.is_check:
                return turn
        return turns[0] if turns else None

    def reset_for_new_core(self) -> None:
        """Drop a core's subscriptions to `changes` and its unstored decisions, for a new core."""
        self.changes.forget_followers()
        self.turns = {}
        self.plan_holds = {}
        self.repairing_plans = frozenset()

    # -- questions about the service --------------------------------------------------------------

    @property
    def framework_id(self) -> str | None:
        """The Mesos framework id; None before the first subscription."""
        return self.framework.current

    @property
    def task_prefix(self) -> str:
        """The beginning of the ids of all tasks of the service."""
        return task_prefix(self.service.name)

    @property
    def sentinel_task_id(self) -> str:
        """The id of a made-up task that the scheduler reconciles after all others.

        The master answers in order, so this task's status shows that the reconciliation is over.
        """
        return f"{self.task_prefix}{self.observed.unrecorded.sentinel_name}"

    @property
    def updated_last(self) -> tuple[str, ...]:
        """The instances that the update to the target restarts last, in that order."""
        # `about` is the config id for which the order was stored.
        return self.update_order.last if self.update_order.about == self.target_id else ()

    @property
    def replicas(self) -> Replicas:
        """An immutable snapshot of the replicated volumes and their storages."""
        return self.replicated.snapshot

    @property
    def guardrails(self) -> Guardrails:
        """The rules of the site's policy that apply to the target."""
        service_changed = self._guardrails_service is not self.service
        if service_changed or self._guardrails.policy is not self.policy.site:
            self._guardrails = Guardrails.of(self.service, self.policy.site)
            self._guardrails_service = self.service
        return self._guardrails

    def instance_names(self) -> list[str]:
        """Return the names of all wanted instances, in the order of svc.yml."""
        return [name for spec in self.service.pods for name in names_of(spec.type, spec.count)]

    def names_on_host(self, hostname: str) -> list[str]:
        """Return the instances that hold a reservation on the host. This scans all instances."""
        return [
            pod.name
            for pod in self.pods.values()
            if pod.reservation and pod.reservation.hostname == hostname
        ]

    def next_to_decommission(self) -> Pod | None:
        """Return the unwanted instance that is decommissioned next; None if all are wanted."""
        if not self._surplus:
            return None
        if self._next_surplus is None:
            surplus_pods = {name: self.pods[name] for name in self._surplus}
            self._next_surplus = surplus_instances(self.service, surplus_pods)[0].name
        return self.pods[self._next_surplus]

    def min_ready_secs(self, pod_type: str) -> int:
        """Return for how long an instance must be ready to count as available; 0 if unwanted."""
        return next((spec.min_ready_secs for spec in self.service.pods if spec.type == pod_type), 0)

    def shutdown_delay(self, pod_type: str) -> int:
        """Return for how many seconds clients are sent elsewhere before an instance is stopped."""
        return next((spec.shutdown_delay for spec in self.service.pods if spec.type == pod_type), 0)

    def comparison_with_target(self, pod_type: str) -> ConfigComparison:
        """Return a function that says whether a definition equals the target, for one pod type."""
        return self.configs.comparison_with(pod_type, self.target_id)

    # -- questions about one instance or task -----------------------------------------------------

    def position_if_wanted(self, name: str) -> tuple[int, int] | None:
        """Return the instance's sort key in the order of svc.yml; None if it is not wanted."""
        pod_type, index = type_and_index(name)
        wanted = self._wanted_types.get(pod_type, _UNWANTED_TYPE)
        return (wanted.position, index) if index < wanted.instances else None

    def owner_of(self, task_id: str) -> str | None:
        """Return the name of the task's instance, or the id of the task's retired reservation.

        Return None if neither kind of record has the task.
        """
        return self.index.task_owners.get(task_id)

    def agent_of(self, task_id: str) -> str | None:
        """Return the id of the task's agent; None if the records do not say."""
        moving_instance = self.index.move_by_transfer_task.get(task_id)
        if moving_instance is not None:  # the task copies the volumes of a move
            transfer_tasks = self.moves[moving_instance].tasks
            return next(task.agent_id for task in transfer_tasks if task.id == task_id)
        owner = self.index.task_owners.get(task_id, "")
        record: Pod | Retired | None = self.pods.get(owner) or self.retired.get(owner)
        if record is None or record.reservation is None:
            return None
        return record.reservation.agent_id

    def spec_of(self, pod: Pod) -> PodSpec:
        """Return the definition with which the instance was launched.

        If its record has no task, that is the target, with which it will be launched. A record can
        lose its only task at any time, when that task is counted as done.
        """
        return self.configs[pod.launched_with if pod.tasks else self.target_id].pod(pod.type)

    def config_for(self, pod: Pod | None, may_update: bool) -> str:
        """Return the config id with which an instance should be launched now.

        A new instance gets the target, and so does one that the caller allows to be updated. Any
        other instance keeps its definition, so that a crash does not update it before its turn.
        """
        if pod is None or not pod.tasks or may_update:
            return self.target_id
        launched_id = pod.launched_with
        # A later definition may not differ for this pod type, so that the instance needed no
        # restart. Then the instance counts as running that later definition.
        for later_id in (self.target_id, self.deployed_config_id):
            if later_id is None:
                continue
            is_equivalent = self.configs.comparison_with(pod.type, later_id)
            if is_equivalent(launched_id):
                return later_id
        return launched_id

    def with_requested_sizes(self, spec: PodSpec, name: str) -> PodSpec:
        """Return `spec` with volumes at least as large as was requested for the instance `name`.

        The result is the same object for as long as `spec` and the requests do not change.
        """
        if not self.sizes:
            return spec
        cached_argument, cached_result = self._resized_specs.get(name, (None, spec))
        if cached_argument is spec:
            return cached_result
        resized = with_requested_sizes(spec, self.sizes, name)
        self._resized_specs[name] = spec, resized
        return resized

    def requested_size(self, name: str, path: str) -> int:
        """Return the size in MB that was requested for the instance's volume; 0 if none was."""
        return requested_size(self.sizes, name, path)

    def address_of(self, pod: Pod) -> str | None:
        """Return the IP address of the instance's tasks; None if it has none, or none is known yet.

        This is the agent's address, unless the instance has its own in a container network.
        """
        if pod.reservation is None:
            return None
        if not pod.tasks or self.spec_of(pod).uses_host_ports:
            # `old_tasks` are those of dcos-commons or Marathon during an adoption, and are empty
            # otherwise. They may have their own address.
            return next((task.ip for task in pod.old_tasks if task.ip), pod.reservation.ip)
        return next((task.ip for task in pod.tasks if task.ip and not task.dead), None)


def _wanted_types(service: ServiceSpec) -> dict[str, _WantedType]:
    return {
        spec.type: _WantedType(position, spec.count) for position, spec in enumerate(service.pods)
    }
