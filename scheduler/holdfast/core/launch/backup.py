"""Makes the launch of a task that backs up its pod instance, restores it, or checks before that."""

from __future__ import annotations

import hashlib
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain, islice
from typing import TYPE_CHECKING

from holdfast.core.records.pods import BackupSource, Pod
from holdfast.core.records.runs import InstanceResults, last_whole_run
from holdfast.core.records.turns import RunId, Turn, mode_of
from holdfast.core.repository.manifest import SavedVolume
from holdfast.core.repository.work import Commands, Mode, Work
from holdfast.service.backup_section import UNPACK
from holdfast.service.external_volumes import writable_volumes
from holdfast.service.hosted import backup_folder, index_folder
from holdfast.service.lost_failures import unsure_steps
from holdfast.service.model import (
    ANY_MEMBER,
    RESTORE_FROM,
    RESTORE_TIME,
    TRIAL,
    AccessMode,
    PodSpec,
    SnapshotMode,
    TaskSpec,
)
from holdfast_executor.contract.launch import TaskLaunch

if TYPE_CHECKING:  # the plugin for `dcos` imports this module, and lacks the libraries of the store
    from holdfast.core.records.ledger import Ledger

MOST_VOLUMES = 50
"""A longer list of volumes is replaced by its digest."""

WITNESSES = 4

MOST_STEPS = 100
"""So many steps of a command are watched for a failure that the shell passes over."""

REPORT_SECONDS = 3.0
"""The task is told to end so long before its deadline: it knows better what has hindered it."""

_PYTHON = ("exec", "python3", "-IS", "-c")


@dataclass(frozen=True, slots=True)
class BackupFacts:
    """What the launch needs of other records than the instance's own; see `Work`.

    `source` is what a check is about.
    """

    count: int = 0
    data: Sequence[str] = ()
    witnesses: Sequence[str] = ()
    timeout: float = 0.0
    source: BackupSource | None = None
    external: bool = False
    whole_run: int = 0


NO_FACTS = BackupFacts()


def backup_facts(
    ledger: Ledger, spec: PodSpec, pod: Pod, tasks: Iterable[str], now: float
) -> BackupFacts:
    """Return the facts for a launch of these tasks, of which at most one is that of a backup."""
    task = next((task for task in map(spec.task, tasks) if task.backup is not None), None)
    if task is None or task.backup is None:
        return NO_FACTS
    launched, turn = pod.task(task.name), ledger.turn_of(pod.name, task.name)
    if turn is not None and (launched is None or launched.run != turn.run):
        turn = None
    own = backup_folder(ledger.service.name, pod.name, task.backup.name)
    return BackupFacts(
        count=next((s.count for s in ledger.service.pods if s.type == pod.type), spec.count),
        data=_data(ledger, spec, pod, for_all=bool(task.backup.member)),
        witnesses=_first((each for each in _folders(ledger) if each != own), WITNESSES),
        timeout=_seconds_left(turn, now) if turn else 0.0,
        source=turn.source if turn else None,
        external=bool(writable_volumes(ledger.service.name, spec, pod.index))
        or any(volume.mode is AccessMode.RW for volume in spec.host_volumes),
        whole_run=0 if task.backup.member else _whole_run(ledger, spec, pod, task.name),
    )


def _whole_run(ledger: Ledger, spec: PodSpec, pod: Pod, plan: str) -> int:
    """Return the run that `keep` must spare, since the instances can only be restored together."""
    log = ledger.runs.get(plan)
    if spec.min_serving_copies is None or log is None:
        return 0
    results = {
        each.name: ledger.results.get((plan, each.name)) or InstanceResults(plan, each.name)
        for each in ledger.pods.values()
        if each.type == pod.type and ledger.rank(each.name) is not None
    }
    own = results.pop(pod.name, InstanceResults(plan, pod.name))
    return last_whole_run(log, own, list(results.values()))


def _seconds_left(turn: Turn, now: float) -> float:
    left = turn.deadline - now if turn.deadline else turn.seconds
    return max(1.0, left - REPORT_SECONDS)


def _data(ledger: Ledger, spec: PodSpec, pod: Pod, for_all: bool) -> list[str]:
    """Return the volumes whose data a backup of the instance has."""
    ids = set(_volumes(ledger, spec, pod))
    if for_all or not ids:  # a pod without a volume is a client of the others
        specs = {
            each.type: each for each in ledger.service.pods if not ids or each.type == pod.type
        }
        for other in ledger.pods.values():
            if ledger.rank(other.name) is not None and other.type in specs:
                ids.update(_volumes(ledger, specs[other.type], other))
    if len(ids) <= MOST_VOLUMES:
        return sorted(ids)
    return [f"sha256:{hashlib.sha256(' '.join(sorted(ids)).encode()).hexdigest()}"]


def _volumes(ledger: Ledger, spec: PodSpec, pod: Pod) -> Iterator[str]:
    yield from (volume.id for volume in (pod.reservation.volumes if pod.reservation else ()))
    yield from writable_volumes(ledger.service.name, spec, pod.index)


def _folders(ledger: Ledger) -> Iterator[str]:
    """Yield folders of the service that should exist, the surest first."""
    service = ledger.service
    made = (
        (name, backup.name)
        for plan, (_, backup) in service.backups.items()
        if plan in ledger.backups
        for name in ledger.backups[plan].made
    )
    first = ((f"{pod.type}-0", backup.name) for pod, backup in service.backups.values())
    yield index_folder(service.name)
    yield from (backup_folder(service.name, name, backup) for name, backup in chain(made, first))


def _first(names: Iterable[str], most: int) -> list[str]:
    return list(dict.fromkeys(islice(names, 2 * most)))[:most]


def as_backup(
    launch: TaskLaunch,
    task: TaskSpec,
    service: str,
    pod: Pod,
    servers: Mapping[str, str],
    program: str,
    others: Iterable[str] = (),
    requires: Sequence[str] = (),
    facts: BackupFacts = NO_FACTS,
) -> TaskLaunch:
    """Return the launch of a backup's task in an instance of the `service`: `program` runs, and is
    told what to do. `others` are the instances that have the same data, `requires` the features
    that a reader of the backup must know.

    Its commands find the variables of the instance's other tasks, `servers`, in their environment.
    """
    backup, launched = task.backup, pod.task(task.name)
    assert backup is not None
    environment = {**servers, **launch.environment}
    mode = Mode.RESTORE if pod.source else Mode.BACK_UP
    if launched is not None:
        mode = mode_of(pod, launched, backup)
    volumes = pod.reservation.volumes if pod.reservation else ()
    work = Work(
        mode=mode,
        service=service,
        name=backup.name,
        pod=pod.type,
        index=pod.index,
        count=facts.count,
        folder=backup_folder(service, pod.name, backup.name),
        commands=Commands(
            member="" if ANY_MEMBER in launch.environment else backup.member,
            before=backup.before,
            command=task.cmd if backup.snapshot is SnapshotMode.COMMAND else "",
            after=backup.after,
            restore="" if backup.restore == UNPACK else backup.restore,
            restore_check=backup.restore_check,
            verify=backup.verify,
            prune=backup.prune,
        ),
        run=RunId.of(launched).number if launched is not None else 0,
        snapshot=backup.snapshot.value,
        for_all=bool(backup.member),
        others=tuple(backup_folder(service, name, backup.name) for name in others),
        witnesses=tuple(facts.witnesses),
        volumes=tuple(SavedVolume(each.id, each.path, each.size_mb) for each in volumes),
        external=facts.external,
        data=tuple(facts.data),
        requires=tuple(requires),
        keep=dict(backup.keep),
        whole_run=facts.whole_run,
        backup_id=environment.get(TRIAL, "") if mode is Mode.VERIFY else "",
        timeout=facts.timeout,
        memory_mb=task.memory_mb,
        check_every=backup.check_every,
    )
    source = pod.source if mode is Mode.RESTORE else facts.source
    if source is not None:
        maker = source.service or service
        new_identity = backup.new_identity if source.service else ""
        work = work._replace(
            folder=backup_folder(maker, source.instance or pod.name, source.backup),
            commands=work.commands._replace(new_identity=new_identity),
            backup_id=source.snapshot,
            source_service=maker,
            time=source.time,
        )
        environment |= {RESTORE_TIME: source.time, RESTORE_FROM: maker}
    work = work._replace(unsure=unsure_in(work.commands))
    return launch._replace(
        command=shlex.join((*_PYTHON, program, work.encode())),
        environment=environment,
        repository=backup.repository,
        reports=True,
        beside=launch.container is not None,
    )


def unsure_in(commands: Commands) -> dict[str, list[tuple[int, int, str]]]:
    """Return `Work.unsure`, for the commands that write or read the data."""
    texts = {
        "before": commands.before,
        "command": commands.command,
        "restore": commands.restore,
        "new-identity": commands.new_identity,
        "verify": commands.verify,
    }
    return {
        key: [(step.line, step.last, step.begins) for step in steps[:MOST_STEPS]]
        for key, text in texts.items()
        if (steps := unsure_steps(text))
    }


def work_of(command: str) -> Work | None:
    """Return what the command of a launch asks of a backup's task; None for another task."""
    if not command.startswith(shlex.join(_PYTHON)):
        return None
    # Only the last word is split: the program before it is long.
    _, found, rest = command.rpartition(""" '{"mode": """)
    return Work.decode(shlex.split(found + rest)[0]) if found else None
