"""The base class of the ledger: its queue of writes, and the records that need no index.

The ledger (`ledger.py`) holds all records of one service in memory. Each `put_...` and `drop_...`
method changes a record in memory, and queues the matching write to ZooKeeper. At the end of a step
of the core, the engine stores all queued writes in one transaction. Only then does it send calls to
Mesos, so the reason for each call is stored before the call has an effect.

A change of a record in this class needs no other bookkeeping. The subclass `Ledger` has the records
from which indexes are derived, or whose change makes the core reconsider an instance.
"""

from collections.abc import Sequence
from typing import Any

from immutables import Map

from holdfast.core.effects import Journalled, Reply
from holdfast.core.records.backup_runs import (
    BACKUP_RUNS_FOLDER,
    INSTANCE_RESULTS_CODEC,
    RUN_LOG_CODEC,
    BackupRunLog,
    InstanceResults,
    results_path,
)
from holdfast.core.records.backups import BACKUPS_FOLDER, BackupRecord, backup_to_json
from holdfast.core.records.encode import INTENT_CODEC, intent_path, pod_path, pod_to_json
from holdfast.core.records.journal import JOURNAL_ENTRY_CODEC, Journal, journal_path
from holdfast.core.records.leading import (
    SWITCHOVERS_PATH,
    Switchover,
    SwitchoverLog,
    switchovers_to_json,
)
from holdfast.core.records.maintenance import WINDOW_CODEC, MaintenanceWindow
from holdfast.core.records.moves import EVACUATIONS_FOLDER, Evacuation, evacuation_to_json
from holdfast.core.records.overrides import PlanOverrides, overrides_to_json
from holdfast.core.records.pods import DestroyIntent, Pod
from holdfast.core.records.replacements import (
    HISTORY_PATH,
    REPLACEMENT_HISTORY_CODEC,
    ReplacementHistory,
)
from holdfast.core.records.scheduler_starts import (
    MOST_STARTS,
    SchedulerStart,
    start_path,
    start_to_json,
)
from holdfast.core.records.triggers import TRIGGERS_FOLDER, TriggerRecord, triggers_to_json
from holdfast.core.records.uninstall import (
    HELD_RESERVATION_CODEC,
    HELD_RESERVATIONS_FOLDER,
    UNINSTALLING_CODEC,
    UNINSTALLING_PATH,
    HeldReservation,
    Uninstalling,
)

PAUSED_FOLDER = "paused/"
"""The folder of the records of paused tasks. Each record is named after its instance."""


class LedgerBase:
    """The queue of writes, and the simple stored records of one service.

    Other code reads the attributes directly, but must change them only through the methods.
    """

    def __init__(self) -> None:
        self._writes: dict[str, dict[str, Any] | Pod | None] = {}
        """The queued writes by path. None deletes the record. A `Pod` is not yet encoded."""
        self.destroy_intents: dict[str, DestroyIntent] = {}
        """The permissions to destroy volumes, by volume id."""
        self.plan_overrides: dict[str, PlanOverrides] = {}
        """The operators' overrides of plans, such as pauses, by plan name."""
        self.paused: dict[str, frozenset[str]] = {}
        """The names of the tasks that an operator has paused, by instance name."""
        self.switchovers: tuple[Switchover, ...] = ()
        """The latest planned changes of the instance that accepts writes, the oldest first."""
        self.evacuations: dict[str, Evacuation] = {}
        """The hosts from which an operator moves all instances away, by hostname."""
        self.windows: dict[str, MaintenanceWindow] = {}
        """The maintenance windows of Mesos that the scheduler has accepted, by agent id."""
        self.backups: dict[str, BackupRecord] = {}
        """When backups were last made and tested, by the name of the backup plan."""
        self.runs: Map[str, BackupRunLog] = Map()
        """The latest runs of each plan that makes or tests backups, by plan name."""
        self.results: Map[tuple[str, str], InstanceResults] = Map()
        """The results of these runs, by plan name and instance name."""
        self.trigger_records: Map[str, TriggerRecord] = Map()
        """The state of each plan that starts automatically, by plan name."""
        self.replacement_history = ReplacementHistory()
        """The recent automatic replacements of instances, and the last loss of many at once."""
        self.journal = Journal()
        """The operators' latest commands."""
        self.files: dict[str, str] = {}
        """The contents of the small files that operators have stored, by file name."""
        self.scheduler_starts: dict[str, SchedulerStart] = {}
        """The svc.yml that each scheduler was last started with, by the scheduler's name. If that
        scheduler starts with another svc.yml, this may update the service."""
        self.uninstalling: Uninstalling | None = None
        """The progress of the uninstall; None if the service is not being uninstalled."""
        self.held_reservations: dict[str, HeldReservation] = {}
        """The reservations that the uninstall must release, by `HeldReservation.id`."""

    # -- the queue of writes ----------------------------------------------------------------------

    def _write(self, path: str, record: dict[str, Any] | None) -> None:
        """Queue a write, in place of an earlier write to the same path. None deletes the record."""
        self._writes[path] = record

    def take_writes(self) -> list[tuple[str, dict[str, Any] | None]]:
        """Empty the queue, and return its writes as pairs of path and record.

        Each path occurs once, in the order of its first change. A record of None is a deletion.
        """
        # An instance often changes several times in a step, so it is encoded only here.
        pods = [record for record in self._writes.values() if isinstance(record, Pod)]
        for pod in pods:
            self._write(pod_path(pod.name), pod_to_json(pod))
        queued = self._writes
        self._writes = {}
        # No `Pod` remains at this point. The condition only narrows the type.
        return [(path, record) for path, record in queued.items() if not isinstance(record, Pod)]

    # -- operators' commands ----------------------------------------------------------------------

    def put_intent(self, intent: DestroyIntent) -> None:
        self.destroy_intents[intent.volume_id] = intent
        self._write(intent_path(intent.volume_id), INTENT_CODEC.to_json(intent))

    def drop_intent(self, volume_id: str) -> None:
        del self.destroy_intents[volume_id]
        self._write(intent_path(volume_id), None)

    def put_plan_overrides(self, overrides: PlanOverrides) -> None:
        self.plan_overrides[overrides.plan] = overrides
        self._write(f"plans/{overrides.plan}", overrides_to_json(overrides))

    def put_paused(self, instance: str, task_names: frozenset[str]) -> None:
        """Store that exactly these tasks of the instance are paused."""
        if task_names:
            self.paused[instance] = task_names
            self._write(f"{PAUSED_FOLDER}{instance}", {"tasks": sorted(task_names)})
        else:
            self.paused.pop(instance, None)
            self._write(f"{PAUSED_FOLDER}{instance}", None)

    def put_file(self, name: str, content: str) -> None:
        self.files[name] = content
        self._write(f"files/{name}", {"content": content})

    def journal_command(
        self, by: str, command_parts: Sequence[str], reply: Reply, now: float
    ) -> Journalled:
        """Store a command of the operator `by` in the journal. Return the effect for the entry."""
        entry = self.journal.append(by, command_parts, reply, now)
        self._write(journal_path(entry), JOURNAL_ENTRY_CODEC.to_json(entry))
        return entry.as_effect()

    def put_scheduler_start(self, start: SchedulerStart) -> None:
        """Store the start of a scheduler.

        A scheduler that starts at a new address has a new name. So that the records do not grow
        without limit, the oldest start is dropped when there are too many.
        """
        self.scheduler_starts[start.scheduler] = start
        self._write(start_path(start.scheduler), start_to_json(start))
        if len(self.scheduler_starts) > MOST_STARTS:
            oldest = min(self.scheduler_starts.values(), key=lambda candidate: candidate.since)
            del self.scheduler_starts[oldest.scheduler]
            self._write(start_path(oldest.scheduler), None)

    # -- maintenance and replacements -------------------------------------------------------------

    def put_switchovers(self, switchovers: tuple[Switchover, ...]) -> None:
        self.switchovers = switchovers
        log = SwitchoverLog(switchovers)
        self._write(SWITCHOVERS_PATH, switchovers_to_json(log) if switchovers else None)

    def put_evacuation(self, evacuation: Evacuation) -> None:
        self.evacuations[evacuation.hostname] = evacuation
        self._write(f"{EVACUATIONS_FOLDER}{evacuation.hostname}", evacuation_to_json(evacuation))

    def drop_evacuation(self, hostname: str) -> None:
        del self.evacuations[hostname]
        self._write(f"{EVACUATIONS_FOLDER}{hostname}", None)

    def put_window(self, window: MaintenanceWindow) -> None:
        self.windows[window.agent_id] = window
        self._write(f"windows/{window.agent_id}", WINDOW_CODEC.to_json(window))

    def drop_window(self, agent_id: str) -> None:
        del self.windows[agent_id]
        self._write(f"windows/{agent_id}", None)

    def put_replacement_history(self, history: ReplacementHistory) -> None:
        self.replacement_history = history
        self._write(HISTORY_PATH, REPLACEMENT_HISTORY_CODEC.to_json(history))

    # -- backups and automatic plans --------------------------------------------------------------

    def put_backup(self, record: BackupRecord) -> None:
        self.backups[record.plan] = record
        self._write(f"{BACKUPS_FOLDER}{record.plan}", backup_to_json(record))

    def drop_backup(self, plan: str) -> None:
        del self.backups[plan]
        self._write(f"{BACKUPS_FOLDER}{plan}", None)

    def put_runs(self, log: BackupRunLog) -> None:
        self.runs = self.runs.set(log.plan, log)
        self._write(f"{BACKUP_RUNS_FOLDER}{log.plan}", RUN_LOG_CODEC.to_json(log))

    def drop_runs(self, plan: str) -> None:
        self.runs = self.runs.delete(plan)
        self._write(f"{BACKUP_RUNS_FOLDER}{plan}", None)

    def put_results(self, results: InstanceResults) -> None:
        self.results = self.results.set((results.plan, results.instance), results)
        self._write(
            results_path(results.plan, results.instance), INSTANCE_RESULTS_CODEC.to_json(results)
        )

    def drop_results(self, plan: str, instance: str) -> None:
        self.results = self.results.delete((plan, instance))
        self._write(results_path(plan, instance), None)

    def put_triggers(self, record: TriggerRecord) -> None:
        """Store the record, unless it is unchanged."""
        if record != self.trigger_records.get(record.plan):
            self.trigger_records = self.trigger_records.set(record.plan, record)
            self._write(f"{TRIGGERS_FOLDER}{record.plan}", triggers_to_json(record))

    def drop_triggers(self, plan: str) -> None:
        self.trigger_records = self.trigger_records.delete(plan)
        self._write(f"{TRIGGERS_FOLDER}{plan}", None)

    # -- the uninstall ----------------------------------------------------------------------------

    def put_uninstalling(self, record: Uninstalling) -> None:
        self.uninstalling = record
        self._write(UNINSTALLING_PATH, UNINSTALLING_CODEC.to_json(record))

    def put_held_reservation(self, holding: HeldReservation) -> None:
        self.held_reservations[holding.id] = holding
        self._write(
            f"{HELD_RESERVATIONS_FOLDER}{holding.id}", HELD_RESERVATION_CODEC.to_json(holding)
        )

    def prepare_for_wipe(self, record: Uninstalling) -> None:
        """Set the uninstall's last state only in memory, and discard all queued writes.

        The service's records are about to be wiped, so nothing must be written any more.
        """
        self.uninstalling = record
        self._writes = {}
