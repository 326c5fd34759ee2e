"""Makes the launch of a task that backs up its pod instance, or restores it from a backup."""

import json
import shlex
from collections.abc import Iterable, Mapping, Sequence

from holdfast.core.records.pods import Pod
from holdfast.service.backup_section import UNPACK
from holdfast.service.hosted import backup_folder
from holdfast.service.model import (
    ANY_MEMBER,
    RESTORE_FROM,
    RESTORE_TIME,
    TRIAL,
    SnapshotMode,
    TaskSpec,
    trial_plan,
)
from holdfast_executor.contract.launch import TaskLaunch


def as_backup(
    launch: TaskLaunch,
    task: TaskSpec,
    service: str,
    pod: Pod,
    servers: Mapping[str, str],
    program: str,
    others: Iterable[str] = (),
    requires: Sequence[str] = (),
) -> TaskLaunch:
    """Return the launch of a backup of an instance of the `service`: `program` runs, and is told
    what to do. `others` are the instances that have the same data, `requires` the features that
    a reader of the backup must know.

    Its commands find the variables of the instance's other tasks, `servers`, in their environment.
    """
    assert task.backup is not None
    backup, source = task.backup, pod.source
    anyone = ANY_MEMBER in launch.environment
    volumes = [volume.path for volume in pod.reservation.volumes] if pod.reservation else []
    saves_files = backup.snapshot is not SnapshotMode.COMMAND
    launched = pod.task(task.name)
    plan, _, run = (launched.run if launched is not None else "").rpartition("/")
    work = {
        "backup": backup.name,
        "folder": backup_folder(service, pod.name, backup.name),
        "others": [backup_folder(service, name, backup.name) for name in others],
        "instance": pod.name,
        "run": run,
        "requires": list(requires),
        "trial": None,
        "verify": backup.verify,
        "volumes": volumes,
        "files": saves_files,
        "unpacks": backup.restore == UNPACK,
        "clone": volumes if backup.snapshot is SnapshotMode.CLONE else [],
        "member": "" if anyone else backup.member,
        "before": backup.before,
        "command": _pack(volumes) if saves_files else task.cmd,
        "after": backup.after,
        "restore": backup.restore,
        "new_identity": "",
        "keep": list(backup.keep.items()),
        "snapshot": "",
    }
    environment = {**servers, **launch.environment}
    if plan == trial_plan(backup.name):
        work["trial"] = environment.get(TRIAL, "")
    elif source is not None:
        maker = source.service or service
        work["folder"] = backup_folder(maker, source.instance or pod.name, source.backup)
        work["new_identity"] = backup.new_identity if source.service else ""
        work["snapshot"] = source.snapshot
        environment |= {RESTORE_TIME: source.time, RESTORE_FROM: maker}
    command = shlex.join(("exec", "python3", "-IS", "-c", program, json.dumps(work)))
    return launch._replace(
        command=command,
        environment=environment,
        repository=backup.repository,
        reports=True,
        beside=launch.container is not None,
    )


def _pack(volumes: Sequence[str]) -> str:
    """Return the command that writes all files of the volumes, which may be links to folders."""
    folders = [f"{volume}/." for volume in volumes]
    return shlex.join(("exec", "tar", "--create", "--sparse", "--numeric-owner", "--", *folders))
