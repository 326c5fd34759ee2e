"""All records of one service in memory, and which of them changed and must be stored."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from immutables import Map

from holdfast.core.effects import Journalled, KeyOrder, Reply
from holdfast.core.evidence.known import Evidence
from holdfast.core.records import encode as records
from holdfast.core.records import maintenance, moves
from holdfast.core.records.backups import BackupOf, BackupRecord, backup_path, backup_to_json
from holdfast.core.records.causes import SHARED, Cause, CauseCode, may_lose_writes
from holdfast.core.records.encryption import Keys
from holdfast.core.records.framework_ids import NONE_YET, FrameworkIds
from holdfast.core.records.index import Index, Place
from holdfast.core.records.journal import ENTRY, Journal, journal_path
from holdfast.core.records.leading import (
    SWITCHOVERS_PATH,
    UPDATE_ORDER,
    UPDATE_ORDER_PATH,
    Switchover,
    SwitchoverLog,
    UpdateOrder,
    switchovers_to_json,
)
from holdfast.core.records.overrides import PlanOverrides, overrides_to_json
from holdfast.core.records.packed_executor import packed
from holdfast.core.records.peer_addresses import PeerAddresses
from holdfast.core.records.pod_kinds import PodKinds
from holdfast.core.records.pods import DestroyIntent, Pod, Retired, surplus
from holdfast.core.records.policy import WITHOUT_POLICY
from holdfast.core.records.replacements import HISTORY, ReplacementHistory
from holdfast.core.records.replicated import Replicas, ReplicatedRecords
from holdfast.core.records.restores import Restores
from holdfast.core.records.runs import (
    INSTANCE_RESULTS,
    RUN_LOG,
    RUNS,
    InstanceResults,
    RunLog,
    results_path,
)
from holdfast.core.records.sizes import (
    SIZES_PATH,
    OrderedSize,
    as_all_are,
    size_key,
    sizes_to_json,
)
from holdfast.core.records.starts import MOST_STARTS, SchedulerStart, start_path, start_to_json
from holdfast.core.records.step_status import Aim, SameConfig, is_done, is_spared, planned_tasks
from holdfast.core.records.triggers import TRIGGERS, TriggerRecord, triggers_to_json
from holdfast.core.records.turns import Turn
from holdfast.core.records.uninstall import (
    HOLDING,
    UNINSTALLING,
    UNINSTALLING_PATH,
    HeldReservation,
    Uninstalling,
    holding_path,
)
from holdfast.core.records.unrecorded import Unrecorded, newest
from holdfast.service.changes import pod_changed, running_part
from holdfast.service.encode import pod_config_id, to_json
from holdfast.service.instance_names import names_of, task_prefix, type_and_index, type_of
from holdfast.service.model import PodSpec, ServiceSpec, VolumeKind
from holdfast.service.one_off import task_changed
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.volume_kinds import as_local
from holdfast_executor.contract.volume_use import VolumeUse

TARGET_PATH = "target"
PAUSED = "paused/"
DEPLOYED_PATH = "deployed"
"""Which configuration the whole service was last deployed under."""

GIVEN_UP_PATH = "given-up"
"""What may still exist although no record has it any more."""

HISTORY_PATH = "recovery"
"""What was replaced by policy, and when there was a disaster."""

LEFT = Cause(CauseCode.OTHER, "its instance has left it")


def config_path(config_id: str) -> str:
    return f"configs/{config_id}"


def paused_path(pod: str) -> str:
    return f"{PAUSED}{pod}"


def orders_path(plan: str) -> str:
    return f"plans/{plan}"


def file_path(name: str) -> str:
    return f"files/{name}"


class Ledger:
    """The records, the indexes over them, and the writes not yet handed out."""

    def __init__(
        self,
        service: ServiceSpec,
        target_id: str,
        configs: Mapping[str, ServiceSpec],
        *,
        framework: FrameworkIds = NONE_YET,
    ) -> None:
        """Begin without records; `open_ledger` fills in the stored ones.

        `configs` holds the target and every configuration a pod was launched with, by id.
        """
        self.service = service
        self.target_id = target_id
        self.configs = dict(configs)
        self.framework = framework
        self.given_up = newest(())
        """The tasks and reservations, by id, that may still exist although no record has them."""
        self.unrecorded = Unrecorded(framework.current is not None)
        self._pod_names: dict[str, None] = {}
        self.pods: dict[str, Pod] = {}
        self.retired: dict[str, Retired] = {}
        self.intents: dict[str, DestroyIntent] = {}
        self.orders: dict[str, PlanOverrides] = {}
        self.update_order = UpdateOrder()
        self.switchovers: tuple[Switchover, ...] = ()
        self.journal = Journal()
        self.files: dict[str, str] = {}
        self.windows: dict[str, maintenance.Window] = {}
        self.cordons: dict[str, maintenance.Cordon] = {}
        self.moves: dict[str, moves.Move] = {}
        self.evacuations: dict[str, moves.Evacuation] = {}
        self.doubted: dict[str, frozenset[str]] = {}
        """The moves whose target may have more than a half copy: with restored records, the move
        may have switched long ago. News of one of these tasks ends the doubt."""
        self.deployed: str | None = None
        """The configuration that the whole service was last deployed under."""
        self.updating = False
        """Whether there was such a configuration when the target was set."""
        self.uninstalling: Uninstalling | None = None
        self.holdings: dict[str, HeldReservation] = {}
        self.history = ReplacementHistory()
        self.paused: dict[str, frozenset[str]] = {}
        """The tasks an operator has paused, by pod instance."""
        self.starts: dict[str, SchedulerStart] = {}
        """The last start of each scheduler that may update the service by starting."""
        self.backups: dict[str, BackupRecord] = {}
        self.runs: Map[str, RunLog] = Map()
        self.results: Map[tuple[str, str], InstanceResults] = Map()
        self.turns: dict[str, dict[str, Turn]] = {}
        """What the tasks of backups are to do, by instance and plan. It is not stored."""
        self.triggers: Map[str, TriggerRecord] = Map()
        self.holds: dict[str, str] = {}
        """What the runs that nobody ordered wait for, and a decommission for them. Not stored."""
        self.restores = Restores()
        self.sizes: dict[str, OrderedSize] = {}
        """The least sizes that were ordered for volumes, by `size_key`."""
        self._sized: dict[str, tuple[PodSpec, PodSpec]] = {}
        self.used: Map[str, VolumeUse] = Map()
        """The use of volumes by id, as last measured. It is not stored: it is soon told again."""
        self.elsewhere: dict[BackupOf, float] = {}
        """When the last good backups began that only a former `to` has. It is not stored either."""
        self.evidence = Evidence()
        self.policy = WITHOUT_POLICY
        """The operator's policy. The framework stores it, and tells it to each ledger."""
        self.policy_changed = 0.0
        self.classes: Mapping[str, str] = {}
        """The classes of all services of the framework, by their names without outer slashes."""
        self.named_hosts: dict[str, Place] = {}
        """Where the hosts are that moves have named, by their last offers. Not stored."""
        self._guardrails = service, Guardrails.of(service, self.policy.site)
        self.keys = Keys()
        """Which keys of volumes the scheduler has. The engine stores them, and tells."""
        self.key_orders: list[KeyOrder] = []
        self.cannot_encrypt: dict[tuple[str, str], tuple[float, str]] = {}
        """By agent id and pod type, until when the agent is left out, and why. Not stored."""
        self.replicated = ReplicatedRecords(self._write, self.look_again)
        self.index = Index()
        self.kinds = PodKinds(self.pods)
        self._kept: Map[str, Pod] = Map()
        self._followers: list[dict[str, None]] = []
        self._listeners: list[dict[str, None]] = []
        self._same: dict[tuple[str, str, str, str | None], bool] = {}
        self._identities: dict[tuple[str, str], str] = {}
        self._addresses: dict[str, PeerAddresses] = defaultdict(PeerAddresses)
        self._writes: dict[str, dict[str, Any] | Pod | None] = {}
        self._types = _types(service)
        self._surplus: set[str] = set()
        self._next_to_leave: str | None = None
        """The first of them, if that is known."""

    def load_pods(self, pods: Iterable[Pod], retired: Iterable[Retired]) -> None:
        """Take in records that are stored already."""
        for pod in pods:
            self._set_pod(pod)
        for left in retired:
            self._set_retired(left)

    def load_moves(self, stored: Iterable[moves.Move]) -> None:
        """Take in the stored moves, after the pod instances."""
        for move in stored:
            self._set_move(move)
            if move.target is not None and move.witnesses is not None:
                self.doubted[move.pod] = frozenset(move.witnesses)
            elif move.target is not None and not move.disposable:
                pod = self.pods.get(move.pod)
                own = [task.id for task in pod.tasks if not task.dead] if pod else []
                self.doubted[move.pod] = frozenset((*own, *(task.id for task in move.tasks)))

    # -- changes ------------------------------------------------------------------------------

    def put_pod(self, pod: Pod, leaves: Cause = LEFT) -> None:
        """`leaves` is the reason if it no longer has one of its volumes."""
        before = self.pods.get(pod.name)
        if before is not None and before.replicated != pod.replicated:
            self.replicated.retire(before, pod.replicated, leaves, self.finished(before))
        if may_lose_writes(leaves):
            self.doubt_peers(pod.type)
        kept = packed(pod.executor)
        name = self._set_pod(pod if kept is pod.executor else replace(pod, executor=kept))
        self._writes[records.pod_path(name)] = pod  # it may change again in this step

    def drop_pod(self, name: str, leaves: Cause = LEFT) -> None:
        pod = self.pods.pop(name)
        del self._pod_names[name]
        if pod.replicated:
            self.replicated.retire(pod, (), leaves, self.finished(pod))
        if may_lose_writes(leaves):
            self.doubt_peers(pod.type)
        self.index.remove_pod(pod)
        self.kinds.changed(name)
        self._addresses[pod.type].put(pod, None)
        self._kept = self._kept.delete(name)
        self._surplus.discard(name)
        self._next_to_leave = None
        self.restores.under_way.pop(name, None)
        self.look_again(name)
        # Another one of that name is not meant.
        if name in self.paused:
            self.put_paused(name, frozenset())
        self.put_sizes({key: None for key in self.sizes if key.startswith(f"{name}/")})
        self._write(records.pod_path(name), None)

    def put_retired(self, retired: Retired) -> None:
        self._set_retired(retired)
        self._write(records.retired_path(retired.id), records.retired_to_json(retired))

    def doubt_peers(self, pod_type: str) -> None:
        """The instances of the type no longer count as copies of any volume that is retired now."""
        for old in list(self.retired.values()):
            if old.reason.subject == SHARED and old.former.type == pod_type:
                self.put_retired(replace(old, reason=replace(old.reason, subject="")))
        for image in list(self.replicated.volumes.values()):
            left = image.left
            if left and left.reason.subject == SHARED and type_of(image.pod) == pod_type:
                left = replace(left, reason=replace(left.reason, subject=""))
                self.replicated.put(replace(image, left=left))

    def put_move(self, move: moves.Move) -> None:
        self._set_move(move)
        self._write(f"{moves.MOVES}{move.pod}", moves.move_to_json(move))

    def drop_move(self, name: str) -> None:
        self.index.remove_move(self.moves.pop(name))
        self._write(f"{moves.MOVES}{name}", None)

    def put_evacuation(self, evacuation: moves.Evacuation) -> None:
        self.evacuations[evacuation.hostname] = evacuation
        self._write(
            f"{moves.EVACUATIONS}{evacuation.hostname}", moves.evacuation_to_json(evacuation)
        )

    def drop_evacuation(self, hostname: str) -> None:
        del self.evacuations[hostname]
        self._write(f"{moves.EVACUATIONS}{hostname}", None)

    def put_sizes(self, sizes: Mapping[str, OrderedSize | None]) -> None:
        """Volumes are to have at least these sizes from now on; None forgets what was ordered."""
        if not sizes:
            return
        known = {**self.sizes, **sizes}
        self.sizes = {key: size for key, size in known.items() if size is not None}
        self._sized.clear()
        self._same.clear()
        self._write(SIZES_PATH, sizes_to_json(self.sizes) if self.sizes else None)
        owners = {key.partition("/")[0] for key in sizes}
        for name in self.instance_names():
            if name in owners or type_of(name) in owners:
                self.look_again(name)

    def keep_sizes(self, pod: Pod) -> None:
        """Whoever takes over gets volumes at least as large: the same data comes on them."""
        spec = next((spec for spec in self.service.pods if spec.type == pod.type), None)
        if spec is None or pod.reservation is None:
            return
        asked = {v.path: v.size_mb for v in self.sized(as_local(spec, ()), pod.name).volumes}
        self.put_sizes(
            {
                size_key(pod.name, volume.path): OrderedSize(int(volume.size_mb), 0.0)
                for volume in pod.reservation.volumes
                if volume.kind is not VolumeKind.MOUNT
                and volume.size_mb > asked.get(volume.path, volume.size_mb)
            }
        )

    def drop_retired(self, id_: str) -> None:
        """Forget it; should any of it turn up again, it is known to be given up."""
        retired = self.retired.pop(id_)
        for volume in retired.reservation.volumes:
            if volume.id in self.used:
                self.used = self.used.delete(volume.id)
            self.evidence = self.evidence.without_volume(volume.id)
        tasks = (task.id for task in retired.tasks if not task.dead)
        self.give_up((*tasks, *sorted(retired.reservation.resource_ids)))
        self.index.remove_retired(retired, for_good=True)
        self.look_again(retired.pod)
        self._write(records.retired_path(id_), None)

    def give_up(self, ids: Iterable[str]) -> None:
        """Remember that these tasks and reservations are nobody's any more."""
        self.given_up = newest((*self.given_up, *ids))
        self._write(GIVEN_UP_PATH, {"ids": list(self.given_up)})

    def put_intent(self, intent: DestroyIntent) -> None:
        self.intents[intent.volume_id] = intent
        self._write(records.intent_path(intent.volume_id), records.INTENT.to_json(intent))

    def drop_intent(self, volume_id: str) -> None:
        del self.intents[volume_id]
        self._write(records.intent_path(volume_id), None)

    def put_orders(self, orders: PlanOverrides) -> None:
        self.orders[orders.plan] = orders
        self._write(orders_path(orders.plan), overrides_to_json(orders))

    def put_last(self, names: tuple[str, ...]) -> None:
        """The update to the target takes these instances last, in that order."""
        for name in (*self.last, *names):
            self.look_again(name)
        order = self.update_order = UpdateOrder(self.target_id, names)
        self._write(UPDATE_ORDER_PATH, UPDATE_ORDER.to_json(order) if names else None)

    def put_switchovers(self, switchovers: tuple[Switchover, ...]) -> None:
        self.switchovers = switchovers
        log = SwitchoverLog(switchovers)
        self._write(SWITCHOVERS_PATH, switchovers_to_json(log) if switchovers else None)

    def put_backup(self, record: BackupRecord) -> None:
        self.backups[record.plan] = record
        self._write(backup_path(record.plan), backup_to_json(record))

    def drop_backup(self, plan: str) -> None:
        del self.backups[plan]
        self._write(backup_path(plan), None)

    def put_runs(self, log: RunLog) -> None:
        self.runs = self.runs.set(log.plan, log)
        self._write(f"{RUNS}{log.plan}", RUN_LOG.to_json(log))

    def drop_runs(self, plan: str) -> None:
        self.runs = self.runs.delete(plan)
        self._write(f"{RUNS}{plan}", None)

    def put_results(self, known: InstanceResults) -> None:
        self.results = self.results.set((known.plan, known.instance), known)
        self._write(results_path(known.plan, known.instance), INSTANCE_RESULTS.to_json(known))

    def drop_results(self, plan: str, instance: str) -> None:
        self.results = self.results.delete((plan, instance))
        self._write(results_path(plan, instance), None)

    def put_triggers(self, record: TriggerRecord) -> None:
        if record != self.triggers.get(record.plan):
            self.triggers = self.triggers.set(record.plan, record)
            self._write(f"{TRIGGERS}{record.plan}", triggers_to_json(record))

    def drop_triggers(self, plan: str) -> None:
        self.triggers = self.triggers.delete(plan)
        self._write(f"{TRIGGERS}{plan}", None)

    def hold(self, plan: str, why: str | None) -> None:
        """The plan launches nothing for that reason. With "" it launches only in instances that are
        ready, with None in all."""
        if self.holds.pop(plan, None) != why:
            for name in self.instance_names():
                self.look_again(name)
        if why is not None:
            self.holds[plan] = why

    def set_turn(self, name: str, plan: str, turn: Turn | None) -> None:
        """Give the instance a turn of that plan, or take it away."""
        turns = self.turns.pop(name, {})
        if turns.pop(plan, None) != turn:
            self.look_again(name)
        if turn is not None:
            turns[plan] = turn
        if turns:
            self.turns[name] = turns

    def turn_of(self, name: str, task: str) -> Turn | None:
        """Return what that task of the instance is to do. A check goes first."""
        turns = (turn for turn in self.turns.get(name, {}).values() if turn.task == task)
        return min(turns, key=lambda turn: not turn.is_check, default=None)

    def put_file(self, name: str, content: str) -> None:
        self.files[name] = content
        self._write(file_path(name), {"content": content})

    def put_paused(self, pod: str, tasks: frozenset[str]) -> None:
        """These tasks of the instance are paused from now on, and no others."""
        self.paused[pod] = tasks
        if not tasks:
            del self.paused[pod]
        self._write(paused_path(pod), {"tasks": sorted(tasks)} if tasks else None)

    def journal_command(
        self, by: str, words: Sequence[str], reply: Reply, now: float
    ) -> Journalled:
        entry = self.journal.note(by, words, reply, now)
        self._write(journal_path(entry), ENTRY.to_json(entry))
        return entry.journalled()

    def put_uninstalling(self, record: Uninstalling) -> None:
        self.uninstalling = record
        self._write(UNINSTALLING_PATH, UNINSTALLING.to_json(record))

    def put_holding(self, holding: HeldReservation) -> None:
        self.holdings[holding.id] = holding
        self._write(holding_path(holding.id), HOLDING.to_json(holding))

    def forget_all(self, record: Uninstalling) -> None:
        """Nothing is to be written any more: the store is about to be wiped."""
        self.uninstalling = record
        self._writes = {}

    def put_history(self, history: ReplacementHistory) -> None:
        self.history = history
        self._write(HISTORY_PATH, HISTORY.to_json(history))

    def put_window(self, window: maintenance.Window) -> None:
        self.windows[window.agent_id] = window
        self._write(maintenance.window_path(window.agent_id), maintenance.WINDOW.to_json(window))

    def put_cordon(self, cordon: maintenance.Cordon) -> None:
        self.cordons[cordon.hostname] = cordon
        self._tell_on_host(cordon.hostname)
        self._write(maintenance.cordon_path(cordon.hostname), maintenance.CORDON.to_json(cordon))

    def drop_cordon(self, hostname: str) -> None:
        del self.cordons[hostname]
        self._tell_on_host(hostname)
        self._write(maintenance.cordon_path(hostname), None)

    def drop_window(self, agent_id: str) -> None:
        del self.windows[agent_id]
        self._write(maintenance.window_path(agent_id), None)

    def set_deployed(self) -> None:
        """The whole service is deployed under the target."""
        self.deployed = self.target_id
        self._write(DEPLOYED_PATH, {"config": self.target_id})

    @property
    def framework_id(self) -> str | None:
        """The id of the framework; None while Mesos does not know it."""
        return self.framework.current

    def touch(self) -> None:
        """Have something written, unchanged, so that a fenced scheduler finds out."""
        self._writes.setdefault(TARGET_PATH, self._target())

    def put_start(self, start: SchedulerStart) -> None:
        """Remember it. Of schedulers that start at ever other addresses the last ones are kept."""
        self.starts[start.scheduler] = start
        self._write(start_path(start.scheduler), start_to_json(start))
        if len(self.starts) > MOST_STARTS:
            oldest = min(self.starts.values(), key=lambda each: each.since).scheduler
            del self.starts[oldest]
            self._write(start_path(oldest), None)

    def change_target(self, service: ServiceSpec, target_id: str) -> None:
        """Give the service another configuration. Whatever was derived from this ledger is stale
        afterwards: a new core goes on with it."""
        former, self.service, self.target_id = self.service, service, target_id
        self.configs[target_id] = service
        self.updating = self.deployed is not None
        self._types = _types(service)
        counts = {spec.type: spec.count for spec in service.pods}
        cut = (n for s in former.pods for n in names_of(s.type, s.count)[counts.get(s.type, 0) :])
        self._surplus = {
            name for name in (*self._surplus, *cut) if name in self.pods and self.rank(name) is None
        }
        self._next_to_leave = None
        self.store_target()
        self.drop_unused_configs(self.kinds.samples())
        self.forget_pauses()

    def store_target(self) -> None:
        """Have the target configuration written; done once, when it is new."""
        self._write(config_path(self.target_id), to_json(self.service))
        self._write(TARGET_PATH, self._target())

    def _target(self) -> dict[str, Any]:
        return {"id": self.target_id, "updating": self.updating}

    def put_config(self, config_id: str, service: ServiceSpec) -> None:
        """Remember a configuration that something was launched with."""
        self.configs[config_id] = service
        self._write(config_path(config_id), to_json(service))

    def drop_unused_configs(self, pods: Iterable[Pod]) -> None:
        """Forget the configurations that no pod instance needs, nor what one has left behind.
        `pods` has at least one instance of each kind."""
        used = {self.target_id, self.deployed, *self.replicated.configs()}
        for pod in (*pods, *(left.former for left in self.retired.values())):
            for task in pod.tasks:
                used.add(task.config_id)
                used.add(task.reached)
            used.add(pod.deployed)
            used.update(pod.spared.values())
        for config_id in set(self.configs) - used:
            del self.configs[config_id]
            self._write(config_path(config_id), None)

    def _write(self, path: str, record: dict[str, Any] | None) -> None:
        self._writes[path] = record

    def take_writes(self) -> list[tuple[str, dict[str, Any] | None]]:
        """Return what must be stored before anything is sent; each path once, in order of
        change."""
        for pod in [record for record in self._writes.values() if isinstance(record, Pod)]:
            self._write(records.pod_path(pod.name), records.pod_to_json(pod))
        writes, self._writes = self._writes, {}
        return [(path, record) for path, record in writes.items() if not isinstance(record, Pod)]

    # -- questions ----------------------------------------------------------------------------

    @property
    def task_prefix(self) -> str:
        """What the ids of the service's tasks begin with."""
        return task_prefix(self.service.name)

    @property
    def last(self) -> tuple[str, ...]:
        """The instances that the update to the target takes last, in that order."""
        return self.update_order.last if self.update_order.about == self.target_id else ()

    @property
    def replicas(self) -> Replicas:
        return self.replicated.now

    @property
    def roll_call(self) -> str:
        """A task that never was: see `Unrecorded`."""
        return f"{self.task_prefix}{self.unrecorded.roll_call}"

    def owner_of(self, task_id: str) -> str | None:
        """Return the pod instance or retired reservation whose task this is."""
        return self.index.owners.get(task_id)

    def agent_of(self, task_id: str) -> str | None:
        if (moving := self.index.transfers.get(task_id)) is not None:
            return next(task.agent_id for task in self.moves[moving].tasks if task.id == task_id)
        owner = self.index.owners.get(task_id, "")
        holder: Pod | Retired | None = self.pods.get(owner) or self.retired.get(owner)
        return holder.reservation.agent_id if holder and holder.reservation else None

    def forget_pauses(self) -> None:
        """Whatever was to be paused of instances that are not asked for, and never were launched.

        Nobody could resume them, and another one of that name is not meant.
        """
        for name in list(self.paused):
            if name not in self.pods and self.rank(name) is None:
                self.put_paused(name, frozenset())

    def instance_names(self) -> list[str]:
        """Every wanted pod instance, in the order of the service."""
        return [name for spec in self.service.pods for name in names_of(spec.type, spec.count)]

    def rank(self, name: str) -> tuple[int, int] | None:
        """Return where a wanted pod instance stands in the order of the service; None when
        unwanted."""
        pod_type, index = type_and_index(name)
        number, count = self._types.get(pod_type, (0, 0))
        return (number, index) if index < count else None

    def min_ready_secs(self, pod_type: str) -> int:
        """For how long an instance must be ready to be available; 0 for what nobody asks for."""
        return next((s.min_ready_secs for s in self.service.pods if s.type == pod_type), 0)

    def shutdown_delay(self, pod_type: str) -> int:
        """For how long clients are led elsewhere before an instance is stopped."""
        return next((s.shutdown_delay for s in self.service.pods if s.type == pod_type), 0)

    def snapshot(self) -> Mapping[str, Pod]:
        """All pod records as they are now; never changed afterwards."""
        return self._kept

    def leaving(self) -> Pod | None:
        """Of the pod instances that nobody asks for any more the one that is to go next."""
        if not self._surplus:
            return None
        if self._next_to_leave is None:
            pods = {name: self.pods[name] for name in self._surplus}
            self._next_to_leave = surplus(self.service, pods)[0].name
        return self.pods[self._next_to_leave]

    @property
    def guardrails(self) -> Guardrails:
        """The policy in force, for the present definition."""
        service, known = self._guardrails
        if service is not self.service or known.policy is not self.policy.site:
            known = Guardrails.of(self.service, self.policy.site)
            self._guardrails = self.service, known
        return known

    def begin_anew(self) -> None:
        """Another core goes on with this ledger: nobody follows it any more."""
        self._followers, self._listeners = [], []
        self.turns = {}
        self.holds = {}

    def pod_names(self) -> dict[str, None]:
        """Return the keys of `pods`. A copy is ten times as fast as a new dictionary."""
        return self._pod_names.copy()

    def follow(self) -> dict[str, None]:
        """Return the pod instances with a change of their record, or of what they left, from now
        on; to begin with all there are.

        They are in the order of their first change. Whoever follows clears what it has looked at.
        """
        names = self.pod_names()
        self._followers.append(names)
        return names

    def follow_reports(self) -> dict[str, None]:
        """As `follow`, and also those with a change of their `evidence`."""
        names = self.follow()
        self._listeners.append(names)
        return names

    def reported(self, name: str) -> None:
        """The `evidence` of the pod instance has changed."""
        for names in self._listeners:
            names[name] = None

    def instance(self, name: str) -> tuple[str, int]:
        """Return the pod type and the index of a pod instance's name."""
        return type_and_index(name)

    def spec_of(self, pod: Pod) -> PodSpec:
        """Return the pod as its tasks were launched."""
        return self.configs[pod.launched_with].pod(pod.type)

    def sized(self, spec: PodSpec, name: str) -> PodSpec:
        """Return the pod as that instance is to be: with volumes at least as large as ordered."""
        if not self.sizes:
            return spec
        known = self._sized.get(name)
        if known is None or known[0] is not spec:
            ordered = {v.path: self.ordered_size(name, v.path) for v in spec.volumes}
            known = self._sized[name] = spec, spec.at_least(ordered)
        return known[1]

    def order_of(self, name: str, path: str) -> OrderedSize | None:
        """Return the size that was ordered for the volume of an instance, or else for all of its
        type; None without an order.
        """
        own = self.sizes.get(size_key(name, path))
        return own or self.sizes.get(size_key(type_of(name), path))

    def ordered_size(self, name: str, path: str) -> int:
        """Return that size in MB, 0 without an order."""
        order = self.order_of(name, path)
        return order.size_mb if order else 0

    def address_of(self, pod: Pod) -> str | None:
        """Return the IP address its tasks are reached at: the agent's, or that of its own
        container.

        None when it has none, or none that is known yet.
        """
        if pod.reservation is None:
            return None
        if not pod.tasks or self.spec_of(pod).uses_host_ports:
            return pod.reservation.ip
        return next((task.ip for task in pod.tasks if task.ip and not task.dead), None)

    def peers_of(self, pod: Pod) -> str:
        """Return the other instances of the type that surely have a place, with their addresses."""
        return self._addresses[pod.type].without(pod)

    def addresses_of(self, pod_type: str) -> str:
        """Return the same of all instances of a type."""
        return self._addresses[pod_type].all()

    def pod_identity(self, config_id: str, pod_type: str) -> str:
        """Return the identity of what runs of a pod type under a configuration."""
        key = (config_id, pod_type)
        if key not in self._identities:
            spec = self.configs[config_id].pod(pod_type)
            self._identities[key] = pod_config_id(running_part(spec))
        return self._identities[key]

    def config_for(self, pod: Pod | None, may_move: bool) -> str:
        """Return the configuration a pod instance should have now.

        That is the target when the deploy plan has come to it, or when it is new; before that it
        keeps what it has, so that a failure does not jump the queue.
        """
        if pod is None or not pod.tasks or may_move:
            return self.target_id
        config_id = pod.launched_with
        for later in (self.target_id, self.deployed):  # either may have needed no restart
            if later is not None and self.asks_the_same(pod.type, later)(config_id):
                return later
        return config_id

    def asks_the_same(self, pod_type: str, config_id: str) -> SameConfig:
        """Return what compares other configurations with `config_id`, for that pod type."""

        def same(other: str, task: str | None = None, /) -> bool:
            if other == config_id:
                return True
            key = (pod_type, config_id, other, task)
            if key not in self._same:
                here, there = (
                    spec and as_all_are(spec, self.sizes)
                    for spec in (self._pod_of(config_id, pod_type), self._pod_of(other, pod_type))
                )
                self._same[key] = _asks_the_same(here, there, task)
            return self._same[key]

        return same

    def asks_as_target(self, pod_type: str) -> SameConfig:
        return self.asks_the_same(pod_type, self.target_id)

    def _pod_of(self, config_id: str, pod_type: str) -> PodSpec | None:
        service = self.configs.get(config_id)
        pods = service.pods if service else ()
        return next((pod for pod in pods if pod.type == pod_type), None)

    def is_deployed(self, pod: Pod, config_id: str) -> bool:
        """Return whether all that the deploy plan launches in the instance has reached its goal."""
        reached = self.reached(pod, config_id)
        return bool(reached) and all(reached.values())

    def reached(self, pod: Pod, config_id: str) -> dict[str, bool]:
        """Return what the deploy plan launches in the instance, and whether that has reached its
        goal."""
        spec = self._pod_of(config_id, pod.type)
        if spec is None:
            return {}
        aim = Aim(self.asks_the_same(pod.type, config_id))
        return {
            name: is_done(spec.task(name), pod.task(name), aim)
            or is_spared(spec.task(name), pod, aim)
            for name in planned_tasks(self.configs[config_id], pod.type, pod.index)
        }

    def finished(self, pod: Pod) -> dict[str, str]:
        """Return the tasks of an instance that have finished, and the configuration they last did
        so under: their work is on its volumes. One of them may be about to do it again."""
        return {
            task.name: task.reached
            for task in pod.tasks
            if task.reached is not None
            and (spec := self._pod_of(task.reached, pod.type)) is not None
            and spec.ends(task.name)
        }

    def deployed_tasks(self, pod: Pod) -> tuple[str, ...]:
        """Return what the deploy plan launches in the instance under the configuration it is
        deployed."""
        service = self.configs.get(pod.deployed or "")
        spec = self._pod_of(pod.deployed, pod.type) if pod.deployed else None
        return planned_tasks(service, pod.type, pod.index) if service and spec else ()

    # -- indexes ------------------------------------------------------------------------------

    def _set_pod(self, pod: Pod) -> str:
        """Take the record in; its name."""
        name = pod.name
        before = self.pods.get(name)
        if before is None and pod.index >= self._types.get(pod.type, (0, 0))[1]:
            self._surplus.add(name)
            self._next_to_leave = None
        self.pods[name], self._pod_names[name] = pod, None
        self._kept = self._kept.set(name, pod)
        self.index.add_pod(pod, before)
        self.kinds.changed(name)
        if pod.source is not None:
            self.restores.under_way[name] = pod.source
        else:
            self.restores.under_way.pop(name, None)
        placed = pod.reservation is not None and pod.reservation.confirmed
        self._addresses[pod.type].put(pod, self.address_of(pod) if placed else None)
        self.look_again(name)
        return name

    def _set_retired(self, retired: Retired) -> None:
        before = self.retired.get(retired.id)
        if before is not None:
            self.index.remove_retired(before)
        self.retired[retired.id] = retired
        self.index.add_retired(retired)
        self.look_again(retired.pod)

    def _set_move(self, move: moves.Move) -> None:
        before = self.moves.get(move.pod)
        if before is not None:
            self.index.remove_move(before)
        self.moves[move.pod] = move
        self.index.add_move(move)
        if before is None or before.phase is not move.phase:
            self.look_again(move.pod)

    def names_on_host(self, hostname: str) -> list[str]:
        """Return the pod instances that hold a reservation there. It looks at all."""
        pods = self.pods.values()
        return [p.name for p in pods if p.reservation and p.reservation.hostname == hostname]

    def _tell_on_host(self, hostname: str) -> None:
        for name in self.names_on_host(hostname):
            self.look_again(name)

    def look_again(self, name: str) -> None:
        """Have those that follow the records look at the pod instance."""
        for names in self._followers:
            names[name] = None


def _asks_the_same(here: PodSpec | None, there: PodSpec | None, task: str | None) -> bool:
    if here is None:
        return False
    if there is None:  # in doubt a task that has finished does not run again over its work
        return task is not None and here.ends(task)
    return not (pod_changed(there, here) if task is None else task_changed(there, here, task))


def _types(service: ServiceSpec) -> dict[str, tuple[int, int]]:
    """Return the place of each pod type in the service, and how many instances it has."""
    return {spec.type: (n, spec.count) for n, spec in enumerate(service.pods)}
