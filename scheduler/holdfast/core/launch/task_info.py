"""Builds the messages that launch a pod instance: one executor with the volumes, and its tasks."""

import hashlib
import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.launch import secrets as confidential
from holdfast.core.launch.backup import CLEAN_UP_SECONDS, NO_FACTS, BackupFacts, as_backup
from holdfast.core.launch.complete import encoded
from holdfast.core.launch.containers import executor_container, task_container
from holdfast.core.launch.encryption import as_mounted, volume_keys
from holdfast.core.launch.entry import entry_of, owner_variables
from holdfast.core.launch.executor_release import (
    RELEASE_0_2_0,
    launch_volumes,
    pull_of,
    release_labels,
    release_of,
)
from holdfast.core.launch.fetching import agent_uris, download_labels
from holdfast.core.launch.mounts import left_to_backup, with_mounts
from holdfast.core.launch.paused import SLEEP, as_paused
from holdfast.core.launch.ports import port_checks
from holdfast.core.placement.difference import Json, ReservedResources
from holdfast.core.placement.owner import USUAL_SHARE, ExecutorShare
from holdfast.core.records.half_restored import RESTORE_LABEL, made_for, source_to_text
from holdfast.core.records.packed_executor import unpacked
from holdfast.core.records.pin_label import PIN_LABEL, pin_label
from holdfast.core.records.pods import Pod, Reservation, Task
from holdfast.core.records.replicated import NO_REPLICAS, REPLICATED_LABEL, Replicas
from holdfast.core.records.turns import mode_of
from holdfast.mesos.messages import AgentFeatures
from holdfast.mesos.operations import as_labels
from holdfast.service.encode import backup_features
from holdfast.service.model import (
    UNLIMITED,
    Goal,
    HealthCheckSpec,
    LimitsSpec,
    PodSpec,
    PortSpec,
    ReadinessCheckSpec,
    ServiceSpec,
    TaskSpec,
    backup_task,
)
from holdfast.service.task_env import USUAL_DOMAINS, Domains, discovered_name, task_environment
from holdfast_executor.contract import ARCHIVE_NAME
from holdfast_executor.contract.confidential import Certificate
from holdfast_executor.contract.launch import ConfigTemplate, Hook, RLimit, TaskLaunch
from holdfast_executor.contract.replicated import replicated_mounts
from holdfast_executor.contract.restore_mark import ENV_MADE_FOR, ENV_RESTORES
from holdfast_executor.contract.stamp import JOB, PAUSED, SERVER, StampCheck
from holdfast_executor.contract.start_command import ServedRuntimes, start_command
from holdfast_executor.contract.volume_use import ENV_VANISHED

NANOSECONDS = 1_000_000_000

INFINITE = "Infinity"
"""How a number without bound is written in JSON, which has none (protobuf's JSON mapping)."""


@dataclass(frozen=True, slots=True)
class LaunchSettings:
    """What every launch needs to know of the scheduler.

    `executor_uri` is where agents fetch the executor, whose digest is `executor_sha256`. `api_host`
    and `api_port` are where tasks reach the scheduler. `secret_space` is the service's place in the
    secret store when agents resolve references to secrets, None when the scheduler hands secrets
    over itself. `pause_command` is what paused tasks run, `executor` what an executor takes,
    `domains` are those of DNS names. `backup_program` is Python that starts a backup or restore.
    """

    executor_uri: str
    api_host: str
    api_port: int
    executor_sha256: str
    secret_space: str | None = None
    pause_command: str = SLEEP
    executor: ExecutorShare = USUAL_SHARE
    domains: Domains = USUAL_DOMAINS
    backup_program: str = ""
    runtimes: ServedRuntimes | None = None


@dataclass(frozen=True, slots=True)
class Launch:
    """Tasks about to start: the record as it will be, and what their launch is made of.

    `identity` is that of what runs of `spec`; `peers` are the other instances of the type in their
    order, with their addresses. `parameters` are those of a custom plan's run; the tasks find them
    in their environment. Those `paused` are launched to sleep. A backup that `spares` runs without
    `keep` and `prune`. `other_peers` are the instances of other types, by their variable.
    """

    service: ServiceSpec
    spec: PodSpec
    identity: str
    pod: Pod
    tasks: tuple[TaskSpec, ...]
    holding: ReservedResources
    peers: str
    parameters: Mapping[str, str]
    paused: frozenset[str] = frozenset()
    backup: BackupFacts = NO_FACTS
    spares: bool = False
    other_peers: Mapping[str, str] = field(default_factory=dict)
    replicas: Replicas = NO_REPLICAS
    agent: AgentFeatures | None = None
    stamps: StampCheck | None = None

    @property
    def reservation(self) -> Reservation:
        assert self.pod.reservation is not None
        return self.pod.reservation


def task_infos(launch: Launch, settings: LaunchSettings) -> list[Json]:
    """Return the TaskInfo messages of a LAUNCH, all with the executor of the record."""
    return [{**info, "data": encoded(data)} for info, data in described(launch, settings)]


def described(launch: Launch, settings: LaunchSettings) -> Iterator[tuple[Json, TaskLaunch]]:
    """Yield the TaskInfo of each task of a launch without its data, and that."""
    executor = unpacked(launch.pod.executor)
    tasks = {task.name: task for task in launch.pod.tasks}
    for asked in launch.tasks:
        paused = asked.name in launch.paused
        spec = as_paused(asked, settings.pause_command) if paused else asked
        task = tasks[spec.name]
        ports = launch.reservation.task_ports(spec.name)
        yield (
            _task(launch, spec, task, ports, executor),
            _data(launch, spec, task, ports, settings),
        )


def executor_info(
    service: ServiceSpec,
    spec: PodSpec,
    held: Reservation,
    index: int,
    executor_id: str,
    framework_id: str,
    holding: ReservedResources,
    settings: LaunchSettings,
    cached: bool = True,
    replicated: Sequence[Json] = (),
    for_agent: Collection[str] = (),
    agent_fetches_runtimes: bool = False,
) -> Json:
    """Return the ExecutorInfo of a pod instance; tasks that join it later must repeat it exactly.

    `cached` lets the agent take the executor from its cache, where a damaged copy would stay.
    `replicated` are the mounts of its replicated volumes. For the last two see `fetching`.
    """
    uris = agent_uris(spec, for_agent)
    container = executor_container(service.name, spec, index, held.ports, replicated)
    # The volumes belong to the executor, so that Mesos itself keeps a second one off them.
    share = holding.share(settings.executor.cpus, settings.executor.memory_mb)
    info = bare_executor_info(
        service,
        f"{spec.type}-{index}",
        executor_id,
        framework_id,
        [*share, *as_mounted(holding.volumes, held, spec)],
        settings,
        grace=max(task.kill_grace_period for task in spec.tasks),
        # An entry of the cache is complete when all URIs of its container are (fetcher.cpp,
        # __fetch). Until then, every other launch on that agent waits for it.
        cached=cached and not uris,
        runtimes=spec.runtimes,
        agent_fetches_runtimes=agent_fetches_runtimes,
    )
    info["command"]["uris"] += uris
    if spec.downloads:
        info["labels"] = as_labels({**release_labels(), **download_labels(spec)})
    if container:
        info["container"] = container
    if settings.secret_space is None:
        return info
    return confidential.with_references(info, spec, settings.secret_space)


def bare_executor_info(
    service: ServiceSpec,
    name: str,
    executor_id: str,
    framework_id: str,
    resources: list[Json],
    settings: LaunchSettings,
    *,
    grace: int,
    cached: bool,
    runtimes: Sequence[str] = (),
    agent_fetches_runtimes: bool = False,
) -> Json:
    """Return an ExecutorInfo without a container and without files of the service.

    `grace` is the longest that its tasks take to stop, in seconds.
    """
    files = {ARCHIVE_NAME: settings.executor_uri}
    if settings.runtimes is not None:
        files |= settings.runtimes.files(runtimes, agent_fetches_runtimes)
    return {
        "type": "CUSTOM",
        "executor_id": {"value": executor_id},
        "framework_id": {"value": framework_id},
        "name": name,
        "source": service.name,
        "labels": as_labels(release_labels()),
        "command": {
            "shell": True,
            "value": start_command(settings.executor_sha256, settings.runtimes, runtimes),
            "uris": [
                {"value": uri, "output_file": path, "extract": False, "cache": cached}
                for path, uri in files.items()
            ],
            "user": service.user,
        },
        "resources": resources,
        # Longer than the tasks' own grace, so that the agent never cuts it short.
        "shutdown_grace_period": {"nanoseconds": (grace + 10) * NANOSECONDS},
    }


def _task(
    launch: Launch, spec: TaskSpec, task: Task, ports: Mapping[str, int], executor: Json
) -> Json:
    wanted, grace = launch.spec.resources(spec), spec.kill_grace_period
    if spec.backup is not None and mode_of(launch.pod, task, spec.backup) is Mode.VERIFY:
        grace = max(grace, CLEAN_UP_SECONDS)
    info: Json = {
        "name": f"{launch.spec.type}-{launch.pod.index}-{spec.name}",
        "task_id": {"value": task.id},
        "agent_id": {"value": launch.reservation.agent_id},
        "resources": launch.holding.share(
            wanted.cpus,
            wanted.memory_mb,
            wanted.gpus,
            launch.reservation.host_ports & set(ports.values()),
        ),
        "executor": executor,
        "kill_policy": {"grace_period": {"nanoseconds": grace * NANOSECONDS}},
        "labels": as_labels({**_own_labels(spec), **_labels(launch, task)}),
    }
    limits = _limits(wanted.limits)
    if limits:
        info["limits"] = limits
    if wanted.ports or spec.discovery:
        info["discovery"] = discovery(launch.spec, launch.pod.index, spec, ports, task.id)
    if spec.health_check:
        info["health_check"] = _health_check(spec.health_check)
    if spec.readiness_check:
        info["check"] = _readiness_check(spec.readiness_check)
    return info


def _limits(limits: LimitsSpec) -> Json:
    """Return TaskInfo.limits, which needs `versions.RESOURCE_LIMITS`."""
    amounts = {"cpus": limits.cpus, "mem": limits.memory_mb}
    return {
        name: {"value": INFINITE if amount == UNLIMITED else amount}
        for name, amount in amounts.items()
        if amount is not None
    }


def _own_labels(spec: TaskSpec) -> dict[str, str]:
    """The author of svc.yml must not be able to claim that an image was verified."""
    return {key: value for key, value in spec.labels.items() if key != PIN_LABEL}


def _labels(launch: Launch, task: Task) -> dict[str, str]:
    """Return the labels dcos-commons gives every task, and what its record has that nothing else
    tells.

    Should the records be lost, `done` names the tasks of the instance that have ended and count,
    and `pod_configuration` tells whether a svc.yml asks for the same.
    """
    held = launch.reservation
    domain = {"offer_region": held.region, "offer_zone": held.zone}
    done = (other.name for other in launch.pod.tasks if other.reached and other.dead)
    known = {
        "done": ",".join(done),
        "run": task.run,
        RESTORE_LABEL: _restored_by(launch, task.name),
        REPLICATED_LABEL: "true" if launch.pod.replicated else "",
        PIN_LABEL: pin_label(launch.spec),
        "paused": "true" if task.paused else "",
        "certificate": f"{task.certified.ends:.0f} {task.certified.signer}"
        if task.certified
        else "",
    }
    return {
        "service": launch.service.name,
        "pod": launch.pod.name,
        "target_configuration": task.config_id,
        "pod_configuration": launch.identity,
        "task_type": launch.spec.type,
        "index": str(launch.pod.index),
        "offer_hostname": held.hostname,
        "offer_attributes": ";".join(
            f"{name}:{value}" for name, values in held.attributes.items() for value in values
        ),
        **{key: value for key, value in (domain | known).items() if value},
    }


def _data(
    launch: Launch,
    spec: TaskSpec,
    task: Task,
    ports: Mapping[str, int],
    settings: LaunchSettings,
) -> TaskLaunch:
    environment = _environment(launch, spec, ports, settings)
    container = task_container(launch.service.name, launch.spec, launch.pod.index, spec)
    if container and (replicated := replicated_mounts(launch.pod.executor or {})):
        container["volumes"] = [*container.get("volumes", ()), *replicated]
    if container and confidential.has_references(launch.pod.executor or {}):
        # What the agent mounts in the executor's container is not seen in those nested in it.
        volumes = confidential.reference_volumes(launch.spec)
        container["volumes"] = [*container.get("volumes", ()), *volumes]
    rlimits = () if container else launch.spec.rlimits
    # A restore, and a backup that stops the instance, run without the tasks that have the files.
    restores = spec.backup is not None and launch.pod.source is not None
    stops = launch.spec.stops_for(task.run.rpartition("/")[0])
    owners = launch.spec.tasks if restores or stops else (spec,)
    configs = [config for owner in owners for config in owner.configs]
    if container and spec.backup is not None and not (restores or stops):
        configs += (c for each in launch.spec.tasks for c in each.configs if c.dest.startswith("/"))
    alone = len([task for task in launch.spec.tasks if task.backup is None]) == 1
    made = TaskLaunch(
        command=spec.cmd,
        entry=entry_of(launch.spec, spec, launch.agent),
        hostname=launch.spec.hostname(launch.pod.index),
        environment={
            **environment,
            **_replaced(launch.pod),
            **_moved(launch.pod),
            **launch.parameters,
            **_of_restore(launch, spec.name),
            **_vanished(launch.reservation),
        },
        templates=tuple(ConfigTemplate(c.name, c.content, c.dest, c.render) for c in configs),
        hook=_hook(launch) if spec.name not in launch.paused else None,
        port_checks=tuple(port_checks(launch.spec, spec, ports)),
        rlimits=tuple(RLimit(r.name, r.soft, r.hard) for r in rlimits),
        # A pod of one task writes where operators look first: the sandbox's stdout and stderr.
        output="" if spec.backup is None and alone else spec.name,
        secrets=confidential.secrets(launch.spec, spec, launch.pod.executor or {})
        + confidential.tool_folders(launch.spec, launch.service.name)
        if launch.spec.secrets or spec.secrets or launch.spec.tool_folders
        else (),
        certificates=_certificates(launch, spec, task, settings.domains),
        container=container,
        kill_signal=str(spec.kill_signal or "SIGTERM"),
        pull=pull_of(launch.spec, spec, launch.agent.image_store if launch.agent else ""),
        for_0_2_0=release_of(launch.pod.executor) == RELEASE_0_2_0,
        volumes=launch_volumes(launch.spec),
        encryption=volume_keys(
            launch.reservation, launch.spec, launch.replicas, launch.pod.executor or {}
        ),
        stamps=launch.stamps and launch.stamps._replace(kind=_kind(launch, spec)),
    )
    made = with_mounts(made, launch.spec, spec.name)
    if spec.backup is None or spec.name in launch.paused:
        return made
    servers = owner_variables(launch.spec)
    for other in launch.spec.tasks:
        if other.backup is None:
            theirs = launch.reservation.task_ports(other.name)
            servers = {**_environment(launch, other, theirs, settings), **servers}
    program = settings.backup_program
    names = (f"{launch.spec.type}-{index}" for index in range(launch.spec.count))
    others = [name for name in names if name != launch.pod.name] if spec.backup.member else []
    requires = backup_features(launch.spec)
    if launch.spares:
        spec = replace(spec, backup=replace(spec.backup, keep={}, prune=""))
    return as_backup(
        left_to_backup(made),
        spec,
        launch.service.name,
        launch.pod,
        servers,
        program,
        others,
        requires,
        launch.backup,
    )


def _kind(launch: Launch, spec: TaskSpec) -> str:
    """Return the kind of the task, for the stamps of its volumes."""
    if spec.name in launch.paused:
        return PAUSED
    return SERVER if spec.goal is Goal.RUNNING else JOB


def _certificates(
    launch: Launch, spec: TaskSpec, task: Task, domains: Domains
) -> tuple[Certificate, ...]:
    """Return the task's own. A restore without volumes is a client, and gets those of its pod."""
    is_client = spec.backup is not None and launch.pod.source and not launch.spec.volume_paths
    made: dict[tuple[str, str], Certificate] = {}
    for owner in launch.spec.tasks if is_client else (spec,):
        if owner.transport_encryption:
            at = launch.service, launch.spec, launch.pod.index, owner, launch.reservation
            for each in confidential.certificates(
                *at, confidential.certificates_end(task), domains
            ):
                made.setdefault((each.name, each.form), each)
    return tuple(made.values())


def _environment(
    launch: Launch, spec: TaskSpec, ports: Mapping[str, int], settings: LaunchSettings
) -> dict[str, str]:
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


def _replaced(pod: Pod) -> dict[str, str]:
    """Return where the instance was that this one takes over from, for its hook and its tasks.

    One that is restored is what it was, and takes over from nobody.
    """
    if pod.replaced is None or pod.source is not None:
        return {}
    return {"REPLACED_IP": pod.replaced.ip, "REPLACED_HOSTNAME": pod.replaced.hostname}


def _moved(pod: Pod) -> dict[str, str]:
    """Return where the instance was before its move, for its hook and its tasks."""
    if pod.moved is None:
        return {}
    return {"MOVED_FROM_IP": pod.moved.ip, "MOVED_FROM_HOSTNAME": pod.moved.hostname}


def _restored_by(launch: Launch, task: str) -> str:
    """Return the backup that the task restores, as in the mark of a volume; "" for other tasks."""
    source = launch.pod.source
    if source is None or task != backup_task(source.backup):
        return ""
    return source_to_text(source, launch.service.name, launch.pod.name)


def _of_restore(launch: Launch, task: str) -> dict[str, str]:
    """Return the variables by which the executor judges whether the task may use the volumes."""
    if backup := _restored_by(launch, task):
        return {ENV_RESTORES: backup}
    if any(each.reached for each in launch.pod.tasks):
        return {}
    return {ENV_MADE_FOR: backup} if (backup := made_for(launch.pod)) else {}


def _vanished(held: Reservation) -> dict[str, str]:
    """Return the variable that names the volumes on which no task may start if they are empty."""
    paths = [volume.path for volume in held.volumes if volume.vanished is not None]
    return {ENV_VANISHED: json.dumps(paths)} if paths else {}


def _hook(launch: Launch) -> Hook | None:
    name = launch.pod.hook or ("move" if launch.pod.moved else "")
    spec = launch.spec.hooks.by_name.get(name)
    return Hook(name, spec.cmd, float(spec.timeout)) if spec else None


def _health_check(check: HealthCheckSpec) -> Json:
    return {
        "type": "COMMAND",
        "command": {"shell": True, "value": check.cmd},
        "delay_seconds": check.delay,
        "interval_seconds": check.interval,
        "timeout_seconds": check.timeout,
        "grace_period_seconds": check.grace_period,
        "consecutive_failures": check.max_consecutive_failures,
    }


def _readiness_check(check: ReadinessCheckSpec) -> Json:
    return {
        "type": "COMMAND",
        "command": {"command": {"shell": True, "value": check.cmd}},
        "delay_seconds": check.delay,
        "interval_seconds": check.interval,
        "timeout_seconds": check.timeout,
    }


def discovery(
    pod: PodSpec, index: int, task: TaskSpec, ports: Mapping[str, int], task_id: str
) -> Json:
    """DiscoveryInfo of a task; `ports` are the numbers of its ports by name."""
    name = discovered_name(pod, index, task)
    visibility = task.discovery.visibility.value if task.discovery else "CLUSTER"
    listed = [
        {**_port(pod, port, ports[port.name], task_id), "protocol": protocol}
        for port in pod.resources(task).ports
        for protocol in port.protocols
    ]
    return {"visibility": visibility, "name": name, "ports": {"ports": listed}}


def _port(pod: PodSpec, port: PortSpec, number: int, task_id: str) -> Json:
    result: Json = {
        "number": number,
        "name": port.name,
        "visibility": "EXTERNAL" if port.advertise else "CLUSTER",
    }
    if port.vip:
        # DC/OS takes any label that starts with VIP_; what follows must differ between ports.
        unique = hashlib.sha256(f"{task_id} {port.name}".encode()).hexdigest()
        parts = (unique[:8], unique[8:12], unique[12:16], unique[16:20], unique[20:32])
        pairs = {f"VIP_{'-'.join(parts)}": f"{port.vip.prefix}:{port.vip.port}"}
        if pod.networks:
            pairs["network-scope"] = "host" if pod.uses_host_ports else "container"
        result["labels"] = as_labels(pairs)
    return result
