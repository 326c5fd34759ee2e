"""Builds the instructions that Holdfast's executor gets for one task, in `TaskInfo.data`.

Mesos passes this data on without reading it. It has the task's shell command, environment, config
files, container, and the names of its secrets. Its format, `TaskLaunch`, is a contract with the
executors of all releases.

`launch` describes the whole launch of the instance: `launch.spec` is its pod in svc.yml, and
`launch.pod` is its stored record. A *backup task* is a task that Holdfast adds to a pod for each
section of `backups`, and that makes or restores backups. A *replicated volume* is an image in Ceph.
"""

import json
from collections.abc import Mapping
from dataclasses import replace

from holdfast.core.launch import secrets as confidential
from holdfast.core.launch.backup import as_backup
from holdfast.core.launch.containers import task_container
from holdfast.core.launch.encryption import volume_keys
from holdfast.core.launch.entry import entry_of, owner_variables
from holdfast.core.launch.executor_release import (
    RELEASE_0_2_0,
    launch_volumes,
    pull_of,
    release_of,
)
from holdfast.core.launch.inputs import Launch, LaunchSettings
from holdfast.core.launch.mounts import with_mounts, without_absolute_mounts
from holdfast.core.launch.ports import port_checks
from holdfast.core.placement.difference import Json
from holdfast.core.records.half_restored import restore_label_of, source_to_text
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.task_records import Task
from holdfast.service.encode import backup_features
from holdfast.service.model import (
    Goal,
    TaskSpec,
    backup_task,
)
from holdfast.service.task_env import Domains, task_environment
from holdfast_executor.contract.confidential import Certificate, Secret
from holdfast_executor.contract.launch import ConfigTemplate, Hook, RLimit, TaskLaunch
from holdfast_executor.contract.replicated import replicated_mounts
from holdfast_executor.contract.restore_mark import ENV_MADE_FOR, ENV_RESTORES
from holdfast_executor.contract.stamp import JOB, PAUSED, SERVER
from holdfast_executor.contract.volume_use import ENV_VANISHED


def task_data(
    launch: Launch, spec: TaskSpec, task: Task, ports: Mapping[str, int], settings: LaunchSettings
) -> TaskLaunch:
    """Return the instructions for a task, given its definition `spec` and its record `task`.

    `ports` has the task's port numbers by name.
    """
    pod_spec, executor = launch.spec, launch.pod.executor or {}
    container = _container(launch, spec)
    # A task with an image has its rlimits in its ContainerInfo. Otherwise the executor sets them.
    rlimits = () if container else pod_spec.rlimits
    secrets: tuple[Secret, ...] = ()
    # Tool folders are directories in backup repositories, whose credentials are sent as secrets.
    if pod_spec.secrets or spec.secrets or pod_spec.tool_folders:
        secrets = confidential.secrets(pod_spec, spec, executor)
        secrets += confidential.tool_folders(pod_spec, launch.service.name)
    # The only task of a pod writes to the sandbox's stdout and stderr, where operators expect it.
    ordinary_tasks = [other for other in pod_spec.tasks if other.backup is None]
    is_only_task = spec.backup is None and len(ordinary_tasks) == 1

    data = TaskLaunch(
        command=spec.cmd,
        # How the executor starts the task in its image: the entrypoint and the user.
        entry=entry_of(pod_spec, spec, launch.agent),
        hostname=pod_spec.hostname(launch.pod.index),
        environment={
            **_environment(launch, spec, ports, settings),
            **_replacement_variables(launch.pod),
            **_move_variables(launch.pod),
            **launch.parameters,
            **_restore_variables(launch, spec.name),
            **_vanished_variables(launch.reservation),
        },
        templates=_config_files(launch, spec, task, has_image=bool(container)),
        hook=_pending_hook(launch) if spec.name not in launch.paused else None,
        port_checks=tuple(port_checks(pod_spec, spec, ports)),
        rlimits=tuple(RLimit(limit.name, limit.soft, limit.hard) for limit in rlimits),
        # The name of the task's own log files, or "" for those of the sandbox.
        output="" if is_only_task else spec.name,
        secrets=secrets,
        certificates=_certificates(launch, spec, task, settings.domains),
        container=container,
        kill_signal=str(spec.kill_signal or "SIGTERM"),
        # Instructions for pulling the image, if the executor does that and not the agent.
        pull=pull_of(pod_spec, spec, launch.agent.image_store if launch.agent else ""),
        # An executor of release 0.2.0 may still run, and needs the format that it knows.
        for_0_2_0=release_of(launch.pod.executor) == RELEASE_0_2_0,
        volumes=launch_volumes(pod_spec),
        encryption=volume_keys(launch.reservation, pod_spec, launch.replicas, executor),
        # The id and the counter that each volume must have. They reveal a wrong or older copy.
        stamps=launch.stamps and launch.stamps._replace(kind=_kind_for_stamps(launch, spec)),
    )
    data = with_mounts(data, pod_spec, spec.name)
    if spec.backup is None or spec.name in launch.paused:
        return data
    return _as_backup_task(data, launch, spec, settings)


def _container(launch: Launch, spec: TaskSpec) -> Json | None:
    """Return the ContainerInfo of a task with an image, or None.

    A nested container does not see what the agent has mounted in the executor's container. So it
    gets the executor's replicated volumes and secret files again.
    """
    container = task_container(launch.service.name, launch.spec, launch.pod.index, spec)
    if not container:
        return container
    executor = launch.pod.executor or {}
    if replicated := replicated_mounts(executor):
        container["volumes"] = [*container.get("volumes", ()), *replicated]
    if confidential.has_references(executor):
        secret_files = confidential.reference_volumes(launch.spec)
        container["volumes"] = [*container.get("volumes", ()), *secret_files]
    return container


def _config_files(
    launch: Launch, spec: TaskSpec, task: Task, has_image: bool
) -> tuple[ConfigTemplate, ...]:
    """Return the config files that the executor writes for the task."""
    is_restore = spec.backup is not None and launch.pod.restore_source is not None
    plan_name = task.plan_run.rpartition("/")[0]  # a run's id is PLAN/NUMBER
    # `stops_for` is true for a backup for which all other tasks are stopped.
    if is_restore or launch.spec.stops_for(plan_name):
        # No other task runs, so this task must write the config files of all of them.
        configs = [config for other in launch.spec.tasks for config in other.configs]
    else:
        configs = list(spec.configs)
        if has_image and spec.backup is not None:
            # A backup shares the sandbox with the servers, but not the files in their images.
            for other in launch.spec.tasks:
                configs += [config for config in other.configs if config.dest.startswith("/")]
    return tuple(
        ConfigTemplate(config.name, config.content, config.dest, config.render)
        for config in configs
    )


def _as_backup_task(
    data: TaskLaunch, launch: Launch, spec: TaskSpec, settings: LaunchSettings
) -> TaskLaunch:
    """Return the instructions with Holdfast's backup program as their command."""
    assert spec.backup is not None
    # The backup's commands get the variable that names the servers' user, and the variables of all
    # other tasks. The first task's values win.
    server_environment = owner_variables(launch.spec)
    for other in launch.spec.tasks:
        if other.backup is None:
            other_ports = launch.reservation.task_ports(other.name)
            other_environment = _environment(launch, other, other_ports, settings)
            server_environment = {**other_environment, **server_environment}

    other_instances = []
    if spec.backup.member:  # one instance makes the backup for all
        names = (f"{launch.spec.type}-{index}" for index in range(launch.spec.count))
        other_instances = [name for name in names if name != launch.pod.name]
    if launch.keeps_old_backups:  # a restore may need the old backups
        spec = replace(spec, backup=replace(spec.backup, keep={}, prune=""))
    return as_backup(
        without_absolute_mounts(data),
        spec,
        launch.service.name,
        launch.pod,
        server_environment,
        settings.backup_program,
        other_instances,
        backup_features(launch.spec),
        launch.backup,
    )


def _kind_for_stamps(launch: Launch, spec: TaskSpec) -> str:
    """Return what kind of task it is, which the executor's check of the volumes depends on."""
    if spec.name in launch.paused:
        return PAUSED
    return SERVER if spec.goal is Goal.RUNNING else JOB


def _certificates(
    launch: Launch, spec: TaskSpec, task: Task, domains: Domains
) -> tuple[Certificate, ...]:
    """Describe the task's TLS certificates.

    A pod without volumes restores a backup by sending the data to the servers of other pods. Its
    restore task gets the certificates of all tasks of its pod, in order to connect to them.
    """
    is_client = (
        spec.backup is not None and launch.pod.restore_source and not launch.spec.volume_paths
    )
    by_name_and_form: dict[tuple[str, str], Certificate] = {}
    for owner in launch.spec.tasks if is_client else (spec,):
        if not owner.transport_encryption:
            continue
        certificates = confidential.certificates(
            launch.service,
            launch.spec,
            launch.pod.index,
            owner,
            launch.reservation,
            confidential.certificates_end(task),
            domains,
        )
        for certificate in certificates:
            by_name_and_form.setdefault((certificate.name, certificate.form), certificate)
    return tuple(by_name_and_form.values())


def _environment(
    launch: Launch, spec: TaskSpec, ports: Mapping[str, int], settings: LaunchSettings
) -> dict[str, str]:
    """Return the variables of svc.yml, and those that describe the task's place and peers."""
    return task_environment(
        launch.service,
        launch.spec,
        launch.pod.index,
        spec,
        ports=ports,
        hostname=launch.reservation.hostname,
        region=launch.reservation.region,
        zone=launch.reservation.zone,
        scheduler_host=settings.api_host,
        scheduler_port=settings.api_port,
        peers=launch.peers,
        other_peers=launch.other_peers,
        domains=settings.domains,
    )


def _replacement_variables(pod: Pod) -> dict[str, str]:
    """Return the address of the instance that this one replaces, so that its hook can remove it.

    An instance that is restored from a backup is the same member as before, and replaces none.
    """
    if pod.predecessor is None or pod.restore_source is not None:
        return {}
    return {"REPLACED_IP": pod.predecessor.ip, "REPLACED_HOSTNAME": pod.predecessor.hostname}


def _move_variables(pod: Pod) -> dict[str, str]:
    """Return the address that the instance had before it was moved to this agent."""
    if pod.address_before_move is None:
        return {}
    return {
        "MOVED_FROM_IP": pod.address_before_move.ip,
        "MOVED_FROM_HOSTNAME": pod.address_before_move.hostname,
    }


def restored_backup(launch: Launch, task: str) -> str:
    """Return a description of the backup that the task restores, or "" for any other task."""
    source = launch.pod.restore_source
    if source is None or task != backup_task(source.backup):
        return ""
    return source_to_text(source, launch.service.name, launch.pod.name)


def _restore_variables(launch: Launch, task: str) -> dict[str, str]:
    """Return the variables by which the executor keeps servers off half restored volumes.

    If a restore is interrupted, its volumes have only a part of the data. The restore task gets
    ENV_RESTORES, with the backup that it restores. Any other task gets ENV_MADE_FOR if the volumes
    were created for a restore, so that the executor does not take empty volumes for restored ones.
    The check is no longer needed once a task has become available or has finished on those volumes.
    """
    if backup := restored_backup(launch, task):
        return {ENV_RESTORES: backup}
    if any(other.goal_reached_under for other in launch.pod.tasks):
        return {}
    if backup := restore_label_of(launch.pod):
        return {ENV_MADE_FOR: backup}
    return {}


def _vanished_variables(reservation: Reservation) -> dict[str, str]:
    """Return the variable that lists the volumes whose directory was found missing or exchanged.

    The executor starts no task while such a directory is empty, because its data would be missing.
    """
    paths = [volume.path for volume in reservation.volumes if volume.vanished is not None]
    return {ENV_VANISHED: json.dumps(paths)} if paths else {}


def _pending_hook(launch: Launch) -> Hook | None:
    """Return the hook of svc.yml, such as `create`, that must run before the tasks start."""
    name = launch.pod.pending_hook or ("move" if launch.pod.address_before_move else "")
    spec = launch.spec.hooks.by_name.get(name)
    return Hook(name, spec.cmd, float(spec.timeout)) if spec else None
