"""Finds what the launch of a backup's task needs of other records than the instance's own."""

import hashlib
from collections.abc import Iterable, Iterator
from itertools import chain, islice

from holdfast.agent.backup.rules.manifest import SavedVolume
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.launch.backup import NO_FACTS, BackupFacts
from holdfast.core.records.backups import BackupOf
from holdfast.core.records.causes import CauseCode, has_code
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.runs import InstanceResults, whole_runs
from holdfast.core.records.turns import Turn
from holdfast.mesos.messages import TaskState
from holdfast.mesos.status_signs import Sign, signs_in
from holdfast.service.backup_section import is_encrypted, writable_mounts
from holdfast.service.external_volumes import writable_volumes
from holdfast.service.hosted import backup_folder, index_folder
from holdfast.service.hostnames import has_agents_hostname
from holdfast.service.model import PodSpec, SnapshotMode
from holdfast_executor.contract.replicated import replicated_ids

MOST_VOLUMES = 50
"""A longer list of volumes is replaced by its digest."""

WITNESSES = 4
MOST_LEAVING = 3

REPORT_SECONDS = 3.0
"""The task is told to end so long before its deadline: it knows better what has hindered it."""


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
    of_all = bool(task.backup.member) or spec.min_serving_copies is not None
    own = backup_folder(ledger.service.name, pod.name, task.backup.name)
    return BackupFacts(
        last_run=_last_run(ledger, BackupOf(task.name, pod.name)),
        count=next((s.count for s in ledger.service.pods if s.type == pod.type), spec.count),
        data=_data(ledger, spec, pod, of_all),
        witnesses=_first((each for each in _folders(ledger) if each != own), WITNESSES),
        timeout=_seconds_left(turn, now) if turn else 0.0,
        source=turn.source if turn else None,
        external=bool(writable_mounts(spec)),
        whole_runs=() if task.backup.member else _whole_runs(ledger, spec, pod, task.name),
        killed=_killed(spec, pod) if task.backup.snapshot is SnapshotMode.STOP else (),
        servers=sorted(spec.vital_tasks),
        sections={
            other.name: dict(other.keep)
            for of, other in ledger.service.backups.values()
            if of.type == pod.type and other.name != task.backup.name
        },
        replicated=_replicated(ledger, spec, pod),
        leaving=() if task.backup.member else _leaving(ledger, spec),
        data_class=ledger.guardrails.class_name,
        readable=ledger.guardrails.readable,
        client_of_encrypted=not spec.volume_paths and any(map(is_encrypted, ledger.service.pods)),
        has_agents_hostname=has_agents_hostname(spec),
    )


def _leaving(ledger: Ledger, spec: PodSpec) -> list[str]:
    """Return the instances that are being removed, if all can only be restored together."""
    if spec.min_serving_copies is None:
        return []
    launched = (each for each in ledger.pods.values() if each.type == spec.type and each.tasks)
    return sorted(each.name for each in launched if ledger.rank(each.name) is None)[:MOST_LEAVING]


def _replicated(ledger: Ledger, spec: PodSpec, pod: Pod) -> list[SavedVolume]:
    """Return the replicated volumes that the executor of the instance has.

    After `--rebuild` one has no record until its storage has answered.
    """
    sizes = {v.path: v.size_mb for v in spec.all_volumes}
    known = {v.id: v.size_mb for v in volumes_of(ledger, pod)}
    return [
        SavedVolume(id_, path, float(known.get(id_, sizes.get(path, 0))))
        for path, id_ in sorted(replicated_ids(pod.executor or {}).items())
    ]


def _last_run(ledger: Ledger, of: BackupOf) -> int:
    """Return the run whose backup the task should find in its repository; 0 for none."""
    known, record = ledger.results.get(of), ledger.backups.get(of.plan)
    elsewhere = ledger.observed.elsewhere
    if record and of in elsewhere and elsewhere[of] == record.made.get(of.owner):
        return 0
    return known.good.run if known and known.good and known.good.backup_id else 0


def _killed(spec: PodSpec, pod: Pod) -> list[str]:
    """Return the tasks that were stopped for this backup before they had ended: jobs, and servers
    that outlasted their grace period, or that a failover has cut off. A server without one is meant
    to be killed."""
    patient = {each.name for each in spec.tasks if each.kill_grace_period}
    # A job that is not launched again keeps the reason of an earlier stop.
    since = max((each.launched for each in pod.tasks if not spec.ends(each.name)), default=0.0)
    return [
        each.name
        for each in pod.tasks
        if has_code(each.stopping, CauseCode.FOR_BACKUP) and _has_not_ended(each)
        if (spec.ends(each.name) and each.since >= since)
        or (each.name in patient and Sign.CUT_SHORT in signs_in(each.message.text))
        or (not spec.ends(each.name) and each.message.code is CauseCode.FAILED_OVER)
    ]


def _has_not_ended(task: Task) -> bool:
    return task.state is TaskState.KILLED or task.message.code is CauseCode.FAILED_OVER


def _whole_runs(ledger: Ledger, spec: PodSpec, pod: Pod, plan: str) -> list[int]:
    """Return the runs that `keep` must spare, since the instances can only be restored together."""
    log = ledger.runs.get(plan)
    if spec.min_serving_copies is None or log is None:
        return []
    results = {
        each.name: ledger.results.get((plan, each.name)) or InstanceResults(plan, each.name)
        for each in ledger.pods.values()
        if each.type == pod.type and ledger.rank(each.name) is not None
    }
    own = results.pop(pod.name, InstanceResults(plan, pod.name))
    return whole_runs(log, own, list(results.values()))


def _seconds_left(turn: Turn, now: float) -> float:
    left = turn.deadline - now if turn.deadline else turn.seconds
    return max(1.0, left - REPORT_SECONDS)


def _data(ledger: Ledger, spec: PodSpec, pod: Pod, of_all: bool) -> list[str]:
    """Return the volumes whose data a backup of the instance has. They are those `of_all`
    instances also if it is a part of a run that is restored as a whole."""
    ids = set(_volumes(ledger, spec, pod))
    if of_all or not ids:  # a pod without a volume is a client of the others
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
    # After a rollback it may own a volume that it does not attach.
    unused = {volume.id for volume in volumes_of(ledger, pod) if not volume.is_mounted_under(spec)}
    yield from (id_ for id_ in pod.volume_ids if id_ not in unused)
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
