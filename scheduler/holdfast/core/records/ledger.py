"""All records of one service in memory, and which of them changed and must be stored."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from immutables import Map

from holdfast.core.effects import Journalled, KeyOrder, Reply
from holdfast.core.records import encode as records
from holdfast.core.records import maintenance, moves
from holdfast.core.records.adoption import ADOPTION_PATH, Adoption, adoption_to_json
from holdfast.core.records.backups import BACKUPS, BackupRecord, backup_to_json
from holdfast.core.records.causes import Cause, CauseCode, may_lose_writes
from holdfast.core.records.changes import Changes
from holdfast.core.records.configs import Configs
from holdfast.core.records.contents import doubt_peers
from holdfast.core.records.encryption import Keys
from holdfast.core.records.framework_ids import NONE_YET, FrameworkIds
from holdfast.core.records.index import Index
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
from holdfast.core.records.observed import Observed
from holdfast.core.records.overrides import PlanOverrides, overrides_to_json
from holdfast.core.records.packed_executor import packed
from holdfast.core.records.peer_addresses import PeerAddresses
from holdfast.core.records.pod_kinds import PodKinds
from holdfast.core.records.pods import DestroyIntent, Pod, Retired, surplus
from holdfast.core.records.policy import WITHOUT_POLICY
from holdfast.core.records.replacements import HISTORY, ReplacementHistory
from holdfast.core.records.replicated import Replicas, ReplicatedRecords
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
    as_ordered,
    ordered_size,
    sizes_to_json,
)
from holdfast.core.records.starts import MOST_STARTS, SchedulerStart, start_path, start_to_json
from holdfast.core.records.step_status import SameConfig
from holdfast.core.records.triggers import TRIGGERS, TriggerRecord, triggers_to_json
from holdfast.core.records.turns import Turn
from holdfast.core.records.uninstall import (
    HOLDING,
    HOLDINGS,
    UNINSTALLING,
    UNINSTALLING_PATH,
    HeldReservation,
    Uninstalling,
)
from holdfast.core.records.unrecorded import newest
from holdfast.service.encode import to_json
from holdfast.service.instance_names import names_of, task_prefix, type_and_index, type_of
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.policy.guardrails import Guardrails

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
        self.changes = Changes()

        # Stored. The methods below change a record and note its write.
        self.service = service
        self.target_id = target_id
        self.configs = Configs(configs)
        self.deployed: str | None = None
        """The configuration that the whole service was last deployed under."""
        self.updating = False
        """Whether there was such a configuration when the target was set."""
        self.pods: dict[str, Pod] = {}
        self.retired: dict[str, Retired] = {}
        self.given_up = newest(())
        """The tasks and reservations, by id, that may still exist although no record has them."""
        self.intents: dict[str, DestroyIntent] = {}
        self.replicated = ReplicatedRecords(self._write, self.changes.look_again)
        self.sizes: dict[str, OrderedSize] = {}
        """The least sizes that were ordered for volumes, by `size_key`."""
        self.orders: dict[str, PlanOverrides] = {}
        self.update_order = UpdateOrder()
        self.paused: dict[str, frozenset[str]] = {}
        """The tasks an operator has paused, by pod instance."""
        self.switchovers: tuple[Switchover, ...] = ()
        self.moves: dict[str, moves.Move] = {}
        self.evacuations: dict[str, moves.Evacuation] = {}
        self.windows: dict[str, maintenance.Window] = {}
        self.cordons: dict[str, maintenance.Cordon] = {}
        self.backups: dict[str, BackupRecord] = {}
        self.runs: Map[str, RunLog] = Map()
        self.results: Map[tuple[str, str], InstanceResults] = Map()
        self.triggers: Map[str, TriggerRecord] = Map()
        self.history = ReplacementHistory()
        self.journal = Journal()
        self.files: dict[str, str] = {}
        self.starts: dict[str, SchedulerStart] = {}
        """The last start of each scheduler that may update the service by starting."""
        self.adoption: Adoption | None = None
        self.uninstalling: Uninstalling | None = None
        self.holdings: dict[str, HeldReservation] = {}
        self._writes: dict[str, dict[str, Any] | Pod | None] = {}

        # Stored by the framework or the engine, which tell each ledger.
        self.framework = framework
        self.policy = WITHOUT_POLICY
        self.classes: Mapping[str, str] = {}
        """The classes of all services of the framework, by their names without outer slashes."""
        self.keys = Keys()
        self.key_orders: list[KeyOrder] = []

        # Derived from the records, and kept up to date with each change.
        self.index = Index()
        self.kinds = PodKinds(self.pods)
        self.addresses: dict[str, PeerAddresses] = defaultdict(PeerAddresses)
        self._types = _types(service)
        self._surplus: set[str] = set()
        self._next_to_leave: str | None = None
        """The first of them, if that is known."""
        self._sized: dict[str, tuple[PodSpec, PodSpec]] = {}
        self._guardrails = service, Guardrails.of(service, self.policy.site)

        # Not stored: a takeover loses these.
        self.observed = Observed(has_subscribed=framework.current is not None)
        self.announced: Mapping[str, Mapping[str, str]] = {}
        """What is under way without a record: see `instances/activity.py`."""

        # Not stored: each core decides these again, also after an update.
        self.turns: dict[str, dict[str, Turn]] = {}
        """What the tasks of backups are to do, by instance and plan."""
        self.holds: dict[str, str] = {}
        """What the runs that nobody ordered wait for."""
        self.repairing: frozenset[str] = frozenset()
        """The plans that launch in spite of their hold, because they may be a repair."""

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
                self.observed.doubted[move.pod] = frozenset(move.witnesses)
            elif move.target is not None and not move.disposable:
                pod = self.pods.get(move.pod)
                own = [task.id for task in pod.tasks if not task.dead] if pod else []
                self.observed.doubted[move.pod] = frozenset(
                    (*own, *(task.id for task in move.tasks))
                )

    # -- changes ------------------------------------------------------------------------------

    def put_pod(self, pod: Pod, leaves: Cause = LEFT) -> None:
        """`leaves` is the reason if it no longer has one of its volumes."""
        before = self.pods.get(pod.name)
        if before is not None and before.replicated != pod.replicated:
            self.replicated.retire(before, pod.replicated, leaves, self.configs.finished(before))
        if may_lose_writes(leaves):
            doubt_peers(self, pod.type)
        kept = packed(pod.executor)
        name = self._set_pod(pod if kept is pod.executor else replace(pod, executor=kept))
        self._writes[records.pod_path(name)] = pod  # it may change again in this step

    def drop_pod(self, name: str, leaves: Cause = LEFT) -> None:
        pod = self.pods.pop(name)
        if pod.replicated:
            self.replicated.retire(pod, (), leaves, self.configs.finished(pod))
        if may_lose_writes(leaves):
            doubt_peers(self, pod.type)
        self.index.remove_pod(pod)
        self.kinds.changed(name)
        self.addresses[pod.type].put(pod, None)
        self._surplus.discard(name)
        self._next_to_leave = None
        self.changes.drop(name)
        # Another one of that name is not meant.
        if name in self.paused:
            self.put_paused(name, frozenset())
        self.put_sizes({key: None for key in self.sizes if key.startswith(f"{name}/")})
        self._write(records.pod_path(name), None)

    def put_retired(self, retired: Retired) -> None:
        self._set_retired(retired)
        self._write(records.retired_path(retired.id), records.retired_to_json(retired))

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
        self.configs.compare_with(self.sizes)
        self._write(SIZES_PATH, sizes_to_json(self.sizes) if self.sizes else None)
        owners = {key.partition("/")[0] for key in sizes}
        for name in self.instance_names():
            if name in owners or type_of(name) in owners:
                self.changes.look_again(name)

    def drop_retired(self, id_: str) -> None:
        """Forget it; should any of it turn up again, it is known to be given up."""
        retired = self.retired.pop(id_)
        for volume in retired.reservation.volumes:
            self.observed.forget_volume(volume.id)
            if volume.id in self.intents:  # otherwise its instance may be returning to it
                self.observed.forget_stamp(volume.id)
        tasks = (task.id for task in retired.tasks if not task.dead)
        self.give_up((*tasks, *sorted(retired.reservation.resource_ids)))
        self.index.remove_retired(retired, for_good=True)
        self.changes.look_again(retired.pod)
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
        self._write(f"plans/{orders.plan}", overrides_to_json(orders))

    def put_last(self, names: tuple[str, ...]) -> None:
        """The update to the target takes these instances last, in that order."""
        for name in (*self.last, *names):
            self.changes.look_again(name)
        order = self.update_order = UpdateOrder(self.target_id, names)
        self._write(UPDATE_ORDER_PATH, UPDATE_ORDER.to_json(order) if names else None)

    def put_switchovers(self, switchovers: tuple[Switchover, ...]) -> None:
        self.switchovers = switchovers
        log = SwitchoverLog(switchovers)
        self._write(SWITCHOVERS_PATH, switchovers_to_json(log) if switchovers else None)

    def put_backup(self, record: BackupRecord) -> None:
        self.backups[record.plan] = record
        self._write(f"{BACKUPS}{record.plan}", backup_to_json(record))

    def drop_backup(self, plan: str) -> None:
        del self.backups[plan]
        self._write(f"{BACKUPS}{plan}", None)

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

    def hold(self, plan: str, why: str | None, repairs: bool = False) -> None:
        """The plan launches nothing for that reason. With "" it launches only in instances that are
        ready, with None in all. If it `repairs`, it launches in spite of that in every instance
        that has the target definition."""
        before = self.holds.pop(plan, None), plan in self.repairing
        self.repairing = self.repairing | {plan} if repairs else self.repairing - {plan}
        if before != (why, repairs):
            for name in self.instance_names():
                self.changes.look_again(name)
        if why is not None:
            self.holds[plan] = why

    def set_turn(self, name: str, plan: str, turn: Turn | None) -> None:
        """Give the instance a turn of that plan, or take it away."""
        turns = self.turns.pop(name, {})
        if turns.pop(plan, None) != turn:
            self.changes.look_again(name)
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
        self._write(f"files/{name}", {"content": content})

    def put_paused(self, pod: str, tasks: frozenset[str]) -> None:
        """These tasks of the instance are paused from now on, and no others."""
        self.paused[pod] = tasks
        if not tasks:
            del self.paused[pod]
        self._write(f"{PAUSED}{pod}", {"tasks": sorted(tasks)} if tasks else None)

    def journal_command(
        self, by: str, words: Sequence[str], reply: Reply, now: float
    ) -> Journalled:
        entry = self.journal.note(by, words, reply, now)
        self._write(journal_path(entry), ENTRY.to_json(entry))
        return entry.journalled()

    def put_adoption(self, record: Adoption | None) -> None:
        self.adoption = record
        self._write(ADOPTION_PATH, adoption_to_json(record) if record else None)
        for name in self.instance_names():
            self.changes.look_again(name)

    def put_uninstalling(self, record: Uninstalling) -> None:
        self.uninstalling = record
        self._write(UNINSTALLING_PATH, UNINSTALLING.to_json(record))

    def put_holding(self, holding: HeldReservation) -> None:
        self.holdings[holding.id] = holding
        self._write(f"{HOLDINGS}{holding.id}", HOLDING.to_json(holding))

    def forget_all(self, record: Uninstalling) -> None:
        """Nothing is to be written any more: the store is about to be wiped."""
        self.uninstalling = record
        self._writes = {}

    def put_history(self, history: ReplacementHistory) -> None:
        self.history = history
        self._write(HISTORY_PATH, HISTORY.to_json(history))

    def put_window(self, window: maintenance.Window) -> None:
        self.windows[window.agent_id] = window
        self._write(f"windows/{window.agent_id}", maintenance.WINDOW.to_json(window))

    def put_cordon(self, cordon: maintenance.Cordon) -> None:
        self.cordons[cordon.hostname] = cordon
        self._tell_on_host(cordon.hostname)
        self._write(f"cordons/{cordon.hostname}", maintenance.CORDON.to_json(cordon))

    def drop_cordon(self, hostname: str) -> None:
        del self.cordons[hostname]
        self._tell_on_host(hostname)
        self._write(f"cordons/{hostname}", None)

    def drop_window(self, agent_id: str) -> None:
        del self.windows[agent_id]
        self._write(f"windows/{agent_id}", None)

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
        return f"{self.task_prefix}{self.observed.unrecorded.roll_call}"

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
        self.changes.forget_followers()
        self.turns = {}
        self.holds = {}
        self.repairing = frozenset()

    def spec_of(self, pod: Pod) -> PodSpec:
        """Return the pod as its tasks were launched."""
        return self.configs[pod.launched_with].pod(pod.type)

    def sized(self, spec: PodSpec, name: str) -> PodSpec:
        """Return `as_ordered`, and the same object while nothing has changed."""
        if not self.sizes:
            return spec
        known = self._sized.get(name)
        if known is None or known[0] is not spec:
            known = self._sized[name] = spec, as_ordered(spec, self.sizes, name)
        return known[1]

    def ordered_size(self, name: str, path: str) -> int:
        return ordered_size(self.sizes, name, path)

    def address_of(self, pod: Pod) -> str | None:
        """Return the IP address its tasks are reached at: the agent's, or that of its own
        container.

        None when it has none, or none that is known yet.
        """
        if pod.reservation is None:
            return None
        if not pod.tasks or self.spec_of(pod).uses_host_ports:
            return next((task.ip for task in pod.old_tasks if task.ip), pod.reservation.ip)
        return next((task.ip for task in pod.tasks if task.ip and not task.dead), None)

    def config_for(self, pod: Pod | None, may_move: bool) -> str:
        """Return the configuration a pod instance should have now.

        That is the target when the deploy plan has come to it, or when it is new; before that it
        keeps what it has, so that a failure does not jump the queue.
        """
        if pod is None or not pod.tasks or may_move:
            return self.target_id
        config_id = pod.launched_with
        for later in (self.target_id, self.deployed):  # either may have needed no restart
            if later is not None and self.configs.asks_the_same(pod.type, later)(config_id):
                return later
        return config_id

    def asks_as_target(self, pod_type: str) -> SameConfig:
        return self.configs.asks_the_same(pod_type, self.target_id)

    # -- indexes ------------------------------------------------------------------------------

    def _set_pod(self, pod: Pod) -> str:
        """Take the record in; its name."""
        name = pod.name
        before = self.pods.get(name)
        if before is None and pod.index >= self._types.get(pod.type, (0, 0))[1]:
            self._surplus.add(name)
            self._next_to_leave = None
        self.pods[name] = pod
        self.index.add_pod(pod, before)
        self.kinds.changed(name)
        placed = pod.reservation is not None and pod.reservation.confirmed
        self.addresses[pod.type].put(pod, self.address_of(pod) if placed else None)
        self.changes.put(name)
        return name

    def _set_retired(self, retired: Retired) -> None:
        before = self.retired.get(retired.id)
        if before is not None:
            self.index.remove_retired(before)
        self.retired[retired.id] = retired
        self.index.add_retired(retired)
        self.changes.look_again(retired.pod)

    def _set_move(self, move: moves.Move) -> None:
        before = self.moves.get(move.pod)
        if before is not None:
            self.index.remove_move(before)
        self.moves[move.pod] = move
        self.index.add_move(move)
        if before is None or before.phase is not move.phase:
            self.changes.look_again(move.pod)

    def names_on_host(self, hostname: str) -> list[str]:
        """Return the pod instances that hold a reservation there. It looks at all."""
        pods = self.pods.values()
        return [p.name for p in pods if p.reservation and p.reservation.hostname == hostname]

    def _tell_on_host(self, hostname: str) -> None:
        for name in self.names_on_host(hostname):
            self.changes.look_again(name)


def _types(service: ServiceSpec) -> dict[str, tuple[int, int]]:
    """Return the place of each pod type in the service, and how many instances it has."""
    return {spec.type: (n, spec.count) for n, spec in enumerate(service.pods)}
