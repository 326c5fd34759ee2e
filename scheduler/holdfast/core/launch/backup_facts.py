"""Collects the facts that a backup task needs from records other than its own instance's.

The backup program runs on an agent, and cannot read the scheduler's records. So its launch carries
a `BackupFacts`, which this module fills from the ledger (the service's records in memory).

A *run* is one numbered execution of a backup for a pod type, and a *turn* is one instance's part in
it. The instances of a pod with `min-serving-copies` share their data, so they can only be restored
together, from one run.

The *repository* stores the backups, in one folder for each instance and each section of `backups`
in svc.yml. A *server* is a task that runs for ever, and a *job* is one that ends by itself.
"""

import hashlib
from collections.abc import Iterable, Iterator
from itertools import islice

from holdfast.agent.backup.rules.manifest import SavedVolume
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.launch.backup import NO_FACTS, BackupFacts
from holdfast.core.records.backup_runs import InstanceResults, runs_to_keep
from holdfast.core.records.backup_turns import BackupTurn
from holdfast.core.records.backups import BackupSubject
from holdfast.core.records.causes import CauseCode, has_code
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import TaskState
from holdfast.mesos.status_signs import Sign, signs_in
from holdfast.service.backup_section import is_encrypted, writable_mounts
from holdfast.service.external_volumes import writable_volumes
from holdfast.service.hosted import backup_folder, index_folder
from holdfast.service.hostnames import has_agents_hostname
from holdfast.service.model import PodSpec, SnapshotMode
from holdfast_executor.contract.replicated import replicated_ids

MOST_VOLUMES = 50
"""A longer list of volume ids is replaced by its digest, to keep the launch small."""

WITNESSES = 4
"""How many other folders the launch names. The program checks its password against these."""

MOST_LEAVING = 3
"""How many of the instances that are being decommissioned are named."""

REPORT_SECONDS = 3.0
"""The task ends itself this long before its deadline, so that it can report what held it up."""


def backup_facts(
    ledger: Ledger, spec: PodSpec, pod: Pod, tasks: Iterable[str], now: float
) -> BackupFacts:
    """Return the facts for a launch of these tasks, of which at most one is a backup task."""
    task = next((task for task in map(spec.task, tasks) if task.backup is not None), None)
    if task is None or task.backup is None:
        return NO_FACTS
    backup, service = task.backup, ledger.service

    record, turn = pod.task(task.name), ledger.turn_of(pod.name, task.name)
    # `plan_run` is the run for which the task is launched.
    if turn is not None and (record is None or record.plan_run != turn.run):
        turn = None  # the turn is for another launch than this one

    # With a `member` command, one instance makes the backup for all.
    is_for_all = bool(backup.member)
    covers_all_instances = is_for_all or spec.min_serving_copies is not None
    own_folder = backup_folder(service.name, pod.name, backup.name)
    other_folders = (folder for folder in _expected_folders(ledger) if folder != own_folder)
    # The count in the current svc.yml wins over that in `spec`, which may be an older version.
    target_counts = (other.count for other in service.pods if other.type == pod.type)
    return BackupFacts(
        last_run=_last_run(ledger, BackupSubject(task.name, pod.name)),
        count=next(target_counts, spec.count),
        data=_covered_volumes(ledger, spec, pod, covers_all_instances),
        witnesses=_first_distinct(other_folders, WITNESSES),
        timeout=_seconds_left(turn, now) if turn else 0.0,
        source=turn.source if turn else None,  # the backup to check before a restore
        external=bool(writable_mounts(spec)),
        whole_runs=() if is_for_all else _complete_runs(ledger, spec, pod, task.name),
        # With STOP, the instance's other tasks are stopped for the backup.
        killed=_killed(spec, pod) if backup.snapshot is SnapshotMode.STOP else (),
        servers=sorted(spec.vital_tasks),
        sections={
            section.name: dict(section.keep)
            for section_pod, section in service.backups.values()
            if section_pod.type == pod.type and section.name != backup.name
        },
        replicated=_replicated_volumes(ledger, spec, pod),
        leaving=() if is_for_all else _leaving(ledger, spec),
        data_class=ledger.guardrails.class_name,
        readable=ledger.guardrails.readable,
        client_of_encrypted=not spec.volume_paths and any(map(is_encrypted, service.pods)),
        has_agents_hostname=has_agents_hostname(spec),
    )


def _is_in_definition(ledger: Ledger, pod: Pod) -> bool:
    """Return whether svc.yml still asks for the instance."""
    return ledger.position_if_wanted(pod.name) is not None


def _leaving(ledger: Ledger, spec: PodSpec) -> list[str]:
    """Return the instances that are being decommissioned, if the instances share their data."""
    if spec.min_serving_copies is None:
        return []
    launched = (pod for pod in ledger.pods.values() if pod.type == spec.type and pod.tasks)
    return sorted(pod.name for pod in launched if not _is_in_definition(ledger, pod))[:MOST_LEAVING]


def _replicated_volumes(ledger: Ledger, spec: PodSpec, pod: Pod) -> list[SavedVolume]:
    """Return the volumes in Ceph that the instance's executor has.

    If the scheduler has lost its records and has rebuilt them from Mesos, such a volume has no
    record until Ceph has listed it. Meanwhile the size in svc.yml is used.
    """
    size_by_path = {volume.path: volume.size_mb for volume in spec.all_volumes}
    size_by_id = {volume.id: volume.size_mb for volume in volumes_of(ledger, pod)}
    return [
        SavedVolume(id_, path, float(size_by_id.get(id_, size_by_path.get(path, 0))))
        for path, id_ in sorted(replicated_ids(pod.executor or {}).items())
    ]


def _last_run(ledger: Ledger, backup_of: BackupSubject) -> int:
    """Return the run whose backup the task should find in its repository, or 0 for none.

    That is the run of the instance's last good backup. But if svc.yml has switched to another
    repository since that backup, the new repository cannot have it. `backup_of` names the backup's
    plan and, as `owner`, the instance.
    """
    record = ledger.backups.get(backup_of.plan)
    time_in_former_repository = ledger.observed.backups_in_previous_repository.get(backup_of)
    if record and time_in_former_repository is not None:
        time_of_last_backup = record.made.get(backup_of.owner)
        if time_in_former_repository == time_of_last_backup:
            return 0  # svc.yml names another repository by now
    results = ledger.results.get(backup_of)
    # `good` is the last try that has succeeded.
    if results and results.good and results.good.backup_id:
        return results.good.run
    return 0


def _killed(spec: PodSpec, pod: Pod) -> list[str]:
    """Return the tasks that were stopped for this backup, and did not end cleanly.

    Their files may be inconsistent. There are three kinds:

    - A job that was still running.
    - A task that was killed after its grace period. A task without a grace period does not count,
      because it is meant to be killed.
    - A server that was cut off from its Ceph volumes, because the instance has failed over to
      another agent.
    """
    with_grace_period = {task.name for task in spec.tasks if task.kill_grace_period}
    server_launches = (task.launched_at for task in pod.tasks if not spec.ends(task.name))
    last_server_launch = max(server_launches, default=0.0)
    names = []
    for task in pod.tasks:
        was_cut_off = task.message.code is CauseCode.FAILED_OVER
        if not has_code(task.stop_cause, CauseCode.FOR_BACKUP):
            continue
        if task.state is not TaskState.KILLED and not was_cut_off:
            continue
        # A job may still have the record of its stop for an earlier backup. So it counts only if it
        # has ended (`since`) after the servers were last launched.
        is_job = spec.ends(task.name)
        was_interrupted = task.since >= last_server_launch if is_job else was_cut_off
        # CUT_SHORT means that the task's last message reports a kill after the grace period.
        outlasted_grace_period = task.name in with_grace_period and (
            Sign.CUT_SHORT in signs_in(task.message.text)
        )
        if was_interrupted or outlasted_grace_period:
            names.append(task.name)
    return names


def _complete_runs(ledger: Ledger, spec: PodSpec, pod: Pod, plan: str) -> list[int]:
    """Return the runs whose backups must not be deleted as old.

    Instances that share their data need a run in which all of them have made a backup. So the last
    such run is kept, and each later run that can still become complete.
    """
    log = ledger.runs.get(plan)
    if spec.min_serving_copies is None or log is None:
        return []
    results = {
        other.name: ledger.results.get((plan, other.name)) or InstanceResults(plan, other.name)
        for other in ledger.pods.values()
        if other.type == pod.type and _is_in_definition(ledger, other)
    }
    own_results = results.pop(pod.name, InstanceResults(plan, pod.name))
    return runs_to_keep(log, own_results, list(results.values()))


def _seconds_left(turn: BackupTurn, now: float) -> float:
    """Return the task's time limit. Until the turn has a deadline, all its `seconds` are left."""
    seconds = turn.deadline - now if turn.deadline else turn.seconds
    return max(1.0, seconds - REPORT_SECONDS)


def _covered_volumes(
    ledger: Ledger, spec: PodSpec, pod: Pod, covers_all_instances: bool
) -> list[str]:
    """Return the ids of the volumes whose data this backup stands for."""
    volume_ids = set(_volume_ids(ledger, spec, pod))
    is_client = not volume_ids  # a pod without a volume backs up the data of all other pods
    if covers_all_instances or is_client:
        specs = {
            other.type: other
            for other in ledger.service.pods
            if is_client or other.type == pod.type
        }
        for other in ledger.pods.values():
            if _is_in_definition(ledger, other) and other.type in specs:
                volume_ids.update(_volume_ids(ledger, specs[other.type], other))
    if len(volume_ids) <= MOST_VOLUMES:
        return sorted(volume_ids)
    return [f"sha256:{hashlib.sha256(' '.join(sorted(volume_ids)).encode()).hexdigest()}"]


def _volume_ids(ledger: Ledger, spec: PodSpec, pod: Pod) -> Iterator[str]:
    """Yield the volumes that the instance mounts, with its writable external ones."""
    # After a rollback, the instance may own a volume that its definition does not mount.
    unused = {volume.id for volume in volumes_of(ledger, pod) if not volume.is_mounted_under(spec)}
    yield from (id_ for id_ in pod.volume_ids if id_ not in unused)
    yield from writable_volumes(ledger.service.name, spec, pod.index)


def _expected_folders(ledger: Ledger) -> Iterator[str]:
    """Yield the service's folders that should exist in the repository, the most certain first."""
    service = ledger.service
    yield index_folder(service.name)  # the folder that lists the others
    for plan, (_, backup) in service.backups.items():
        if plan in ledger.backups:
            # `made` has the instances that have made a good backup.
            for instance in ledger.backups[plan].made:
                yield backup_folder(service.name, instance, backup.name)
    for pod, backup in service.backups.values():
        yield backup_folder(service.name, f"{pod.type}-0", backup.name)


def _first_distinct(names: Iterable[str], count: int) -> list[str]:
    """Return the first distinct names. No name occurs more than twice, so few need to be read."""
    return list(dict.fromkeys(islice(names, 2 * count)))[:count]
