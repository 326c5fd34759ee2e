"""Makes the launch of a task that backs up its pod instance, restores it, or checks before that."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from holdfast.agent.backup.rules.manifest import SavedVolume
from holdfast.agent.backup.rules.work import Commands, Mode, Work
from holdfast.core.records.pods import BackupSource, Pod
from holdfast.core.records.policy import FEATURE
from holdfast.core.records.turns import RunId, mode_of
from holdfast.service.backup_section import UNPACK
from holdfast.service.hosted import backup_folder
from holdfast.service.lost_failures import unsure_steps
from holdfast.service.model import (
    ANY_MEMBER,
    RESTORE_FROM,
    RESTORE_TIME,
    TRIAL,
    SnapshotMode,
    TaskSpec,
)
from holdfast_executor.contract.encryption import ENV_SCRATCH, SCRATCH
from holdfast_executor.contract.launch import TaskLaunch

MOST_STEPS = 100
"""So many steps of a command are watched for a failure that the shell passes over."""

CLEAN_UP_SECONDS = 8
"""The time in which a test restore that is stopped deletes its copy of the data."""

SYSTEM_PATH = ("/usr/local/bin", "/usr/bin", "/bin")
"""Added to a PATH that the service sets, so that Python and tar are found."""

_PYTHON = ("exec", "python3", "-IS", "-c")


@dataclass(frozen=True, slots=True)
class BackupFacts:
    """What the launch needs of other records than the instance's own; see `Work`.

    `source` is what a check is about. `replicated` are the instance's replicated volumes.
    A `client_of_encrypted` has no volumes, so it backs up those of others, and some are encrypted.
    """

    count: int = 0
    data: Sequence[str] = ()
    witnesses: Sequence[str] = ()
    timeout: float = 0.0
    source: BackupSource | None = None
    external: bool = False
    whole_runs: Sequence[int] = ()
    killed: Sequence[str] = ()
    servers: Sequence[str] = ()
    last_run: int = 0
    sections: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    replicated: Sequence[SavedVolume] = ()
    leaving: Sequence[str] = ()
    data_class: str = ""
    readable: tuple[str, ...] | None = None
    client_of_encrypted: bool = False
    has_agents_hostname: bool = False


NO_FACTS = BackupFacts()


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
    if facts.client_of_encrypted:
        environment[ENV_SCRATCH] = SCRATCH
    if "PATH" in environment:
        folders = dict.fromkeys((*environment["PATH"].split(":"), *SYSTEM_PATH))
        environment["PATH"] = ":".join(folders)
    mode = Mode.RESTORE if pod.source else Mode.BACK_UP
    if launched is not None:
        mode = mode_of(pod, launched, backup)
    local = (SavedVolume(each.id, each.path, each.size_mb) for each in pod.local_volumes)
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
        volumes=(*local, *facts.replicated),
        replicated=bool(facts.replicated),
        external=facts.external,
        data=tuple(facts.data),
        requires=(*requires, *([FEATURE] if facts.data_class else [])),
        data_class=facts.data_class,
        readable=facts.readable,
        keep=dict(backup.keep),
        whole_runs=tuple(facts.whole_runs),
        killed=tuple(facts.killed),
        leaving=tuple(facts.leaving),
        servers=tuple(facts.servers),
        sections=facts.sections,
        last_run=facts.last_run,
        backup_id=environment.get(TRIAL, "") if mode is Mode.VERIFY else "",
        timeout=facts.timeout,
        memory_mb=task.memory_mb,
        check_every=backup.check_every,
        hostname=launch.hostname,
        has_agents_hostname=facts.has_agents_hostname,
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
