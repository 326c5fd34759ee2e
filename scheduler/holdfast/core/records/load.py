"""Builds a service's ledger from the records that were read from ZooKeeper.

The ledger holds all records of one service in memory. A scheduler opens it when it starts to lead.
If any record cannot be read, `open_ledger` raises `BadRecord` and nothing is written, because a
start without that record could lose data.

A definition is one version of svc.yml, stored under a config id. The target is the definition that
the service should run.

The module also has functions that read single records or folders without a ledger. And a standby
scheduler can decode the instances in advance, with `predecode_record`.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeVar

from immutables import Map

from holdfast.core.records.adoption import ADOPTION_CODEC, ADOPTION_PATH
from holdfast.core.records.backup_runs import (
    BACKUP_RESULTS_FOLDER,
    BACKUP_RUNS_FOLDER,
    INSTANCE_RESULTS_CODEC,
    RUN_LOG_CODEC,
)
from holdfast.core.records.backups import BACKUPS_FOLDER, backup_from_json
from holdfast.core.records.encode import INTENT_CODEC, pod_from_json, retired_from_json
from holdfast.core.records.first_time_work import skip_first_time_work_if_used
from holdfast.core.records.framework_ids import NO_FRAMEWORK_IDS, FrameworkIds
from holdfast.core.records.journal import JOURNAL_ENTRY_CODEC, Journal
from holdfast.core.records.leading import (
    SWITCHOVER_LOG_CODEC,
    SWITCHOVERS_PATH,
    UPDATE_ORDER_CODEC,
    UPDATE_ORDER_PATH,
)
from holdfast.core.records.ledger import DEPLOYED_PATH, GIVEN_UP_PATH, TARGET_PATH, Ledger
from holdfast.core.records.ledger_base import PAUSED_FOLDER
from holdfast.core.records.maintenance import CORDON_CODEC, WINDOW_CODEC
from holdfast.core.records.moves import (
    EVACUATION_CODEC,
    EVACUATIONS_FOLDER,
    MOVES_FOLDER,
    move_from_json,
)
from holdfast.core.records.overrides import OVERRIDES_CODEC
from holdfast.core.records.pods import Pod
from holdfast.core.records.replacements import HISTORY_PATH, REPLACEMENT_HISTORY_CODEC
from holdfast.core.records.replicated import REPLICATED_FOLDER, REPLICATED_VOLUME_CODEC
from holdfast.core.records.scheduler_starts import STARTS_FOLDER, start_from_json
from holdfast.core.records.sizes import SIZES_PATH, sizes_from_json
from holdfast.core.records.triggers import TRIGGER_RECORD_CODEC, TRIGGERS_FOLDER
from holdfast.core.records.uninstall import (
    HELD_RESERVATION_CODEC,
    HELD_RESERVATIONS_FOLDER,
    UNINSTALLING_CODEC,
    UNINSTALLING_PATH,
)
from holdfast.core.records.unrecorded import latest_ids
from holdfast.service.encode import config_id, from_json
from holdfast.service.hosted import split_path
from holdfast.service.model import ServiceSpec

Record = Mapping[str, Any]
"""The JSON of one stored record."""

Stored = Mapping[str, Record]
"""Stored records by path, such as `pods/db-0`."""

T = TypeVar("T")


class BadRecord(Exception):
    """A stored record cannot be read. Nothing was changed."""

    def __init__(self, path: str, error: Exception) -> None:
        super().__init__(
            f"cannot read the record {path} in ZooKeeper ({type(error).__name__}: {error}). Tasks"
            " keep running, data is untouched, and nothing was written. Restore the record, or"
            " start the version of Holdfast that wrote it"
        )
        self.path = path
        """The path of the record."""
        self.error = error
        """The error that the decoder has raised."""


class _PredecodedPodRecord(dict[str, Any]):
    """The JSON of a pod instance, together with the `Pod` that was decoded from it."""

    __slots__ = ("pod",)
    pod: Pod


def predecode_record(path: str, record: dict[str, Any]) -> dict[str, Any]:
    """Return an equal record that `open_ledger` can read faster. The result must not be changed.

    A standby scheduler calls this while it waits, so that its takeover need not decode thousands of
    instances. `path` is the record's full path, which begins with the name of its service.
    """
    path_in_service = split_path(path)[1]
    if not path_in_service.startswith("pods/"):
        return record
    predecoded = _PredecodedPodRecord(record)
    try:
        predecoded.pod = pod_from_json(record)
    except AttributeError, LookupError, TypeError, ValueError:
        # `open_ledger` reports the error, if the record is still damaged by then.
        return record
    return predecoded


def _decode_pod(record: Record) -> Pod:
    return record.pod if isinstance(record, _PredecodedPodRecord) else pod_from_json(record)


def open_ledger(
    stored: Stored, definition: ServiceSpec, framework: FrameworkIds = NO_FRAMEWORK_IDS
) -> Ledger:
    """Return a ledger with the stored records of one service. Raises BadRecord.

    `definition` becomes the target only if the records have none, as in a first installation.
    `framework` has the ids of the framework that hosts the service. The ledger may have queued
    writes, because this function also stores a new target and tidies up the records.
    """
    ledger = _ledger_with_definitions(stored, definition, framework)
    _load_records(ledger, stored)
    _protect_used_volumes(ledger)
    if stored.get(TARGET_PATH) is None:
        ledger.store_target()
    # Delete the definitions that nothing uses, and the pauses of instances that no longer exist.
    ledger.drop_unused_configs(ledger.pods.values())
    ledger.drop_orphaned_pauses()
    return ledger


def _ledger_with_definitions(
    stored: Stored, default_target: ServiceSpec, framework: FrameworkIds
) -> Ledger:
    """Return a ledger that has only the definitions, the target and the last deployment."""
    configs = read_folder(stored, "configs/", from_json)
    target_record = stored.get(TARGET_PATH)
    if target_record is None:
        target_id = config_id(default_target)
        configs = {**configs, target_id: default_target}
    else:
        target_id = target_record["id"]
        if target_id not in configs:
            raise BadRecord(f"configs/{target_id}", KeyError("the target has no record"))
    ledger = Ledger(configs[target_id], target_id, configs, framework=framework)

    deployed_record = stored.get(DEPLOYED_PATH)
    ledger.deployed_config_id = deployed_record["config"] if deployed_record else None
    # `updating` is False during the first installation, and True for each later target.
    if target_record is None:
        ledger.updating = deployed_record is not None
    else:
        ledger.updating = target_record["updating"]
    return ledger


def _load_records(ledger: Ledger, stored: Stored) -> None:
    """Put all other records into the ledger, without queueing writes.

    `ledger.py` and `ledger_base.py` explain each attribute. The instances are loaded before the
    moves, because loading a move reads the tasks of its instance.
    """

    def read_all(folder: str, decode: Callable[[Record], T]) -> Iterable[T]:
        return read_folder(stored, folder, decode).values()

    ledger.load_pods(read_all("pods/", _decode_pod), read_all("retired/", retired_from_json))
    ledger.load_moves(read_all(MOVES_FOLDER, move_from_json))
    ledger.replicated.load(read_all(REPLICATED_FOLDER, REPLICATED_VOLUME_CODEC.from_json))
    ledger.evacuations = read_folder(stored, EVACUATIONS_FOLDER, EVACUATION_CODEC.from_json)
    ledger.given_up = latest_ids(stored.get(GIVEN_UP_PATH, {}).get("ids", ()))
    ledger.destroy_intents = {
        intent.volume_id: intent for intent in read_all("intents/", INTENT_CODEC.from_json)
    }
    all_overrides = read_all("plans/", OVERRIDES_CODEC.from_json)
    ledger.plan_overrides = {overrides.plan: overrides for overrides in all_overrides}
    ledger.journal = Journal(read_all("journal/", JOURNAL_ENTRY_CODEC.from_json))
    ledger.files = read_folder(stored, "files/", lambda data: str(data["content"]))
    ledger.windows = read_folder(stored, "windows/", WINDOW_CODEC.from_json)
    ledger.cordons = read_folder(stored, "cordons/", CORDON_CODEC.from_json)
    ledger.adoption = read_record(stored, ADOPTION_PATH, ADOPTION_CODEC.from_json)
    ledger.uninstalling = read_record(stored, UNINSTALLING_PATH, UNINSTALLING_CODEC.from_json)
    ledger.paused = read_folder(stored, PAUSED_FOLDER, lambda data: frozenset(data["tasks"]))
    ledger.held_reservations = {
        holding.id: holding
        for holding in read_all(HELD_RESERVATIONS_FOLDER, HELD_RESERVATION_CODEC.from_json)
    }
    ledger.replacement_history = (
        read_record(stored, HISTORY_PATH, REPLACEMENT_HISTORY_CODEC.from_json)
        or ledger.replacement_history
    )
    ledger.scheduler_starts = {
        start.scheduler: start for start in read_all(STARTS_FOLDER, start_from_json)
    }

    ledger.backups = read_folder(stored, BACKUPS_FOLDER, backup_from_json)
    ledger.runs = Map(
        {log.plan: log for log in read_all(BACKUP_RUNS_FOLDER, RUN_LOG_CODEC.from_json)}
    )
    all_results = read_all(BACKUP_RESULTS_FOLDER, INSTANCE_RESULTS_CODEC.from_json)
    ledger.results = Map({(results.plan, results.instance): results for results in all_results})

    update_order = read_record(stored, UPDATE_ORDER_PATH, UPDATE_ORDER_CODEC.from_json)
    if update_order is not None:
        ledger.update_order = update_order
    switchover_log = read_record(stored, SWITCHOVERS_PATH, SWITCHOVER_LOG_CODEC.from_json)
    if switchover_log is not None:
        ledger.switchovers = switchover_log.switchovers
    trigger_records = read_all(TRIGGERS_FOLDER, TRIGGER_RECORD_CODEC.from_json)
    ledger.trigger_records = Map({record.plan: record for record in trigger_records})

    ledger.sizes = read_record(stored, SIZES_PATH, sizes_from_json) or {}
    ledger.configs.set_requested_sizes(ledger.sizes)


def _protect_used_volumes(ledger: Ledger) -> None:
    """Keep initialization tasks and hooks from running on volumes that may already hold data.

    Releases before 0.17.0 could store an instance that has used volumes, but no record of its
    tasks. Its initialization would seem to be still open, so it is marked as done here.
    """
    pods_without_tasks = [pod for pod in ledger.pods.values() if not pod.tasks]
    for pod in pods_without_tasks:
        protected = skip_first_time_work_if_used(ledger, pod)
        if protected != pod:
            ledger.put_pod(protected)


def stored_target(stored: Stored) -> ServiceSpec | None:
    """Return the target definition in the records; None if they have none. Raises BadRecord."""
    target_id = stored.get(TARGET_PATH, {}).get("id")
    # `read_folder` removes the prefix from each path. Here the prefix is the record's entire path,
    # so the record has the key "".
    return read_folder(stored, f"configs/{target_id}", from_json).get("")


def is_being_uninstalled(stored: Stored) -> bool:
    """Return whether an operator has started the uninstall, which cannot be taken back."""
    return UNINSTALLING_PATH in stored


def read_record[T](stored: Stored, path: str, decode: Callable[[Record], T]) -> T | None:
    """Return the decoded record at `path`; None if there is none. Raises BadRecord."""
    return _decode_at(stored, path, decode) if path in stored else None


def read_folder[T](stored: Stored, prefix: str, decode: Callable[[Record], T]) -> dict[str, T]:
    """Return the decoded records whose paths begin with `prefix`, by the rest of their paths.

    Raises BadRecord.
    """
    paths = (path for path in stored if path.startswith(prefix))
    return {path.removeprefix(prefix): _decode_at(stored, path, decode) for path in paths}


def _decode_at[T](stored: Stored, path: str, decode: Callable[[Record], T]) -> T:
    try:
        return decode(stored[path])
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise BadRecord(path, error) from error
