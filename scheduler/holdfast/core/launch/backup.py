"""Turns the launch of a task into one that backs up its instance, restores it, or checks a backup.

Each section of `backups` in svc.yml adds one task to its pod. That task runs Holdfast's *backup
program*, which gets a `Work` as its argument: what to do, where in the repository, and the shell
commands of the section. To the executor this is an ordinary command, so the executors of earlier
releases can run it too.

The work's *mode* says whether the task makes a backup, restores one, or tests one (VERIFY). A
*repository* is the place that stores the backups, with one *folder* for each instance and section.
A `Pod` is the stored record of one instance.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from holdfast.agent.backup.rules.manifest import SavedVolume
from holdfast.agent.backup.rules.work import Commands, Mode, Work
from holdfast.core.records.backup_turns import RunId, mode_of
from holdfast.core.records.pods import BackupSource, Pod
from holdfast.core.records.policy import GUARDRAILS_FEATURE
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
"""A *step* is a statement in a shell command whose failure `set -e` would miss. The backup
program monitors at most this many steps of one command."""

CLEAN_UP_SECONDS = 8
"""The least grace period of a test restore, in which it deletes its copy of the data."""

SYSTEM_PATH = ("/usr/local/bin", "/usr/bin", "/bin")
"""Added to a PATH that the service sets, so that Python and tar are found."""

_RUN_PYTHON = ("exec", "python3", "-IS", "-c")


@dataclass(frozen=True, slots=True)
class BackupFacts:
    """What the backup program must know from records other than its own instance's.

    A *run* is one numbered execution of a backup for all instances of a pod type.
    """

    count: int = 0
    """The number of instances of the pod type."""
    data: Sequence[str] = ()
    """The ids of the volumes whose data the backup has."""
    witnesses: Sequence[str] = ()
    """Other folders of the service in the repository. The program checks its password against them
    before it creates a folder, so that all folders have the same password."""
    timeout: float = 0.0
    """The seconds that are left for the task, or 0 for no limit."""
    source: BackupSource | None = None
    """For a check before a restore: the backup that is checked."""
    external: bool = False
    """Whether the pod can also write to host volumes or external volumes."""
    whole_runs: Sequence[int] = ()
    """The runs in which all instances have made a backup. Retention must not delete those."""
    killed: Sequence[str] = ()
    """The tasks that did not end cleanly when they were stopped for this backup."""
    servers: Sequence[str] = ()
    """The tasks without which the instance does not serve."""
    last_run: int = 0
    """The run of the instance's last backup, which should be in the repository. 0 for none."""
    sections: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """The `keep` setting of each other section of `backups` for this pod, by its name."""
    replicated: Sequence[SavedVolume] = ()
    """The instance's volumes in Ceph."""
    leaving: Sequence[str] = ()
    """Instances that are being decommissioned. They make no backup, but may still have data."""
    data_class: str = ""
    """The service's class of data in the site's policy. A new backup is tagged with it."""
    readable: tuple[str, ...] | None = None
    """The classes of data whose backups the service may read. None stands for all."""
    client_of_encrypted: bool = False
    """Whether this pod has no volumes, and backs up other pods of which some are encrypted."""
    has_agents_hostname: bool = False
    """Whether the pod's image has the agent's host name, which the program must then find out."""


NO_FACTS = BackupFacts()


def as_backup(
    launch: TaskLaunch,
    task: TaskSpec,
    service: str,
    pod: Pod,
    server_environment: Mapping[str, str],
    program: str,
    others: Iterable[str] = (),
    requires: Sequence[str] = (),
    facts: BackupFacts = NO_FACTS,
) -> TaskLaunch:
    """Return the launch with the backup program as its command.

    `server_environment` has the variables of the instance's other tasks, which the backup's shell
    commands also get. `program` is the Python text that starts the backup program. `others` are the
    instances that have the same data, if one instance backs up for all. `requires` are the features
    that a release must have to read the backup.
    """
    backup = task.backup
    assert backup is not None
    record = pod.task(task.name)
    environment = _environment(launch, server_environment, facts)
    if record is not None:
        mode = mode_of(pod, record, backup)
    else:
        # `restore_source` is the backup from which the instance is being restored, if any.
        mode = Mode.RESTORE if pod.restore_source else Mode.BACK_UP
    local_volumes = [
        SavedVolume(volume.id, volume.path, volume.size_mb) for volume in pod.local_volumes
    ]
    work = Work(
        mode=mode,
        service=service,
        name=backup.name,
        pod=pod.type,
        index=pod.index,
        count=facts.count,
        folder=backup_folder(service, pod.name, backup.name),
        commands=Commands(
            # The `member` command chooses the one instance that backs up for all. A run with the
            # parameter ANY_MEMBER skips that choice.
            member="" if ANY_MEMBER in launch.environment else backup.member,
            before=backup.before,
            command=task.cmd if backup.snapshot is SnapshotMode.COMMAND else "",
            after=backup.after,
            # UNPACK is no shell command: the program itself unpacks the saved files.
            restore="" if backup.restore == UNPACK else backup.restore,
            restore_check=backup.restore_check,
            verify=backup.verify,
            prune=backup.prune,
        ),
        run=RunId.of(record).number if record is not None else 0,
        snapshot=backup.snapshot.value,
        for_all=bool(backup.member),
        others=tuple(backup_folder(service, name, backup.name) for name in others),
        witnesses=tuple(facts.witnesses),
        volumes=(*local_volumes, *facts.replicated),
        replicated=bool(facts.replicated),
        external=facts.external,
        data=tuple(facts.data),
        # A backup with a class of data may only be read by a release that knows the policy.
        requires=(*requires, *([GUARDRAILS_FEATURE] if facts.data_class else [])),
        data_class=facts.data_class,
        readable=facts.readable,
        keep=dict(backup.keep),
        whole_runs=tuple(facts.whole_runs),
        killed=tuple(facts.killed),
        leaving=tuple(facts.leaving),
        servers=tuple(facts.servers),
        sections=facts.sections,
        last_run=facts.last_run,
        # TRIAL names the backup to test. Without it, "" stands for the last backup.
        backup_id=environment.get(TRIAL, "") if mode is Mode.VERIFY else "",
        timeout=facts.timeout,
        memory_mb=task.memory_mb,
        check_every=backup.check_every,
        hostname=launch.hostname,
        has_agents_hostname=facts.has_agents_hostname,
    )

    # A restore, and the check before it, read a given backup. Its `service` and `instance` are
    # empty unless another service or another instance has made it.
    source = pod.restore_source if mode is Mode.RESTORE else facts.source
    if source is not None:
        source_service = source.service or service
        # The command `new-identity` runs only on the data of another service.
        new_identity = backup.new_identity if source.service else ""
        work = work._replace(
            folder=backup_folder(source_service, source.instance or pod.name, source.backup),
            commands=work.commands._replace(new_identity=new_identity),
            backup_id=source.snapshot,
            source_service=source_service,
            time=source.time,
        )
        environment |= {RESTORE_TIME: source.time, RESTORE_FROM: source_service}

    work = work._replace(unsure=unchecked_shell_steps(work.commands))
    return launch._replace(
        command=shlex.join((*_RUN_PYTHON, program, work.encode())),
        environment=environment,
        repository=backup.repository,
        reports=True,  # the task reports its progress
        beside=launch.container is not None,  # with an image, mount the program into it
    )


def _environment(
    launch: TaskLaunch, server_environment: Mapping[str, str], facts: BackupFacts
) -> dict[str, str]:
    """Return the variables of the backup task, whose own ones win over the servers'."""
    environment = {**server_environment, **launch.environment}
    if facts.client_of_encrypted:
        environment[ENV_SCRATCH] = SCRATCH  # temporary files must be encrypted too
    if "PATH" in environment:
        directories = dict.fromkeys((*environment["PATH"].split(":"), *SYSTEM_PATH))
        environment["PATH"] = ":".join(directories)
    return environment


def unchecked_shell_steps(commands: Commands) -> dict[str, list[tuple[int, int, str]]]:
    """Return the steps whose failure `set -e` would miss, in the commands that handle the data.

    The keys are those of svc.yml. Each step has its first line, its last line, and its beginning.
    """
    scripts = {
        "before": commands.before,
        "command": commands.command,
        "restore": commands.restore,
        "new-identity": commands.new_identity,
        "verify": commands.verify,
    }
    unsure = {}
    for key, script in scripts.items():
        if steps := unsure_steps(script):
            unsure[key] = [(step.line, step.last, step.begins) for step in steps[:MOST_STEPS]]
    return unsure


def work_of(command: str) -> Work | None:
    """Return the `Work` in the command of a backup task's launch, or None for any other command."""
    if not command.startswith(shlex.join(_RUN_PYTHON)):
        return None
    # Only the last argument is parsed, because the program before it is long.
    _, work_start, rest = command.rpartition(""" '{"mode": """)
    return Work.decode(shlex.split(work_start + rest)[0]) if work_start else None
