"""Checks whether the instances of an old service can be adopted under a given svc.yml.

In an adoption, Holdfast takes over the instances of dcos-commons or Marathon in place, with their
reservations and volumes. `compare` pairs each old instance with an instance of svc.yml, and lists
the *obstacles*: the reasons why a server would not find its data or its port afterwards, or why
Mesos or the site's policy would not allow the handover. `adopt plan` shows the result, and
`adopt start` refuses while an obstacle exists.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from posixpath import normpath
from typing import NamedTuple

from holdfast.core.adoption.labels import amount_of, ports_of, reserved_for
from holdfast.core.adoption.twins import find_twins
from holdfast.core.placement.guardrails import guardrail_refusal
from holdfast.core.placement.owner import SERVICE_LABEL, role_for
from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.index import AgentLocation, PeerLocations
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Port, Volume
from holdfast.core.records.survey import OldAgent, OldInstance, OldService, Survey
from holdfast.core.records.twins import Twin
from holdfast.mesos.messages import Resource
from holdfast.mesos.scalars import scalar_text
from holdfast.mesos.versions import RELABELLING, version_text
from holdfast.service.model import ANY_ROLE, PodSpec, ServiceSpec
from holdfast.service.policy.guardrails import Guardrails

OTHERWISE_COPY = "Otherwise copy the data into a new service (docs/install/migrating.md)"
"""The advice that ends an obstacle which the operator may be unable to remove."""


@dataclass(frozen=True, slots=True)
class Match:
    """An old instance, paired with the instance of svc.yml that it becomes."""

    spec: PodSpec
    """The pod type in svc.yml."""
    index: int
    """The index of the new instance in that pod type."""
    old: OldInstance
    """The instance as the old scheduler describes it."""
    agent: OldAgent
    """The agent that has the old instance."""
    resources: Sequence[Resource]
    """All resources that are reserved for the old instance on that agent."""

    @property
    def name(self) -> str:
        """The name of the new instance."""
        return f"{self.spec.type}-{self.index}"

    @property
    def volumes(self) -> list[Volume]:
        """Records for the old instance's persistent volumes. Their `resource_id` is still empty."""
        return [
            Volume(
                disk.persistence_id,
                "",
                disk.container_path or "",
                int(disk.amount) if disk.amount == int(disk.amount) else disk.amount,
                disk.source.raw if disk.source else None,
                disk.provider_id,
                new_key=True,
            )
            for disk in self.resources
            if disk.persistence_id
        ]

    @property
    def ports(self) -> tuple[Port, ...]:
        """The old instance's port numbers, under the names that svc.yml gives its ports."""
        spec, numbers = self.spec, self._port_numbers()
        ports = []
        for task in spec.tasks:
            resource_set = spec.resources(task)
            for port in resource_set.ports:
                if number := numbers.get((resource_set.id, port.name)):
                    ports.append(Port(task.name, port.name, number, spec.uses_host_ports))
        return tuple(ports)

    def _port_numbers(self) -> dict[tuple[str, str], int | None]:
        """Return a number for each port of svc.yml, by the id of its resource set and its name.

        A port keeps its static number, or gets that of the old port with the same name. The other
        ports get the remaining old numbers in order, and None when those run out.
        """
        old_by_name = dict(self.old.ports)
        numbers = {
            (resource_set.id, port.name): port.port or old_by_name.get(port.name)
            for resource_set in self.spec.reserved_sets
            for port in resource_set.ports
        }
        named = [number for _, number in self.old.ports]
        old_numbers = dict.fromkeys([*named, *sorted(ports_of(self.resources))])
        remaining = iter([number for number in old_numbers if number not in numbers.values()])
        return {key: number or next(remaining, None) for key, number in numbers.items()}


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result of comparing an old service with svc.yml."""

    matches: Sequence[Match]
    obstacles: Sequence[str]
    """The reasons why the adoption must not begin, each with its remedy."""
    differences: Sequence[str] = ()
    """Changes that the operator should know of, but that do not prevent the adoption."""
    twins: Sequence[Twin] = ()
    """Second copies that the old scheduler has started of instances that are adopted already.
    They are in no match, and prevent only `adopt finish`."""


class _NewInstance(NamedTuple):
    """An instance that svc.yml asks for."""

    spec: PodSpec
    number: int
    """Its index in the pod type."""


def compare(
    service: ServiceSpec, survey: Survey, pods: Mapping[str, Pod], guardrails: Guardrails
) -> Comparison:
    """Pair the old instances with those of `service`, and list the obstacles to their adoption.

    `survey` is what the old scheduler and the agents have just reported; a string in it is the
    error of a request that failed. `pods` are the records of the instances that Holdfast has so
    far, and `guardrails` the site's rules on where this service's data may be.
    """
    old_service = survey.old
    if isinstance(old_service, str):
        return Comparison((), [old_service])
    obstacles = list(old_service.obstacles)
    if not old_service.instances:
        return Comparison((), obstacles)
    obstacles += _version_obstacles("the master", survey.master_version)

    new_instances, old_instances = _not_adopted_yet(service, old_service, pods)
    twins = find_twins(service, pods, survey, now=0.0)
    for twin in twins:
        old_instances.pop(twin.old.name, None)
    pairs = _pair_instances(service, old_service.scheduler, new_instances, old_instances)
    obstacles += _stale_volume_obstacles(old_service, old_instances, twins)
    if not len(pairs) == len(old_instances) == len(new_instances):
        obstacles.append(_describe_unequal_instances(service, old_service))

    matches = []
    for (spec, index), instance in pairs:
        agent = survey.agents[instance.agent_id]
        if isinstance(agent, str):
            obstacles.append(
                f"{instance.name} is out of reach: {agent}. Bring its agent back. If that has"
                f" another id now, let {old_service.scheduler} start the instance once"
            )
            continue
        match = Match(spec, index, instance, agent, reserved_for(instance, agent))
        matches.append(match)
        obstacles += _instance_obstacles(match, old_service)
        obstacles += _reservation_obstacles(service, match, old_service, survey.logs_in)
        obstacles += _volume_obstacles(match)
        obstacles += _user_and_port_obstacles(service, match)
    obstacles += _policy_obstacles(guardrails, matches, pods)

    differences = [text for match in matches for text in _differences(match)]
    if not old_service.count and matches:
        differences.append("the app is suspended, but each instance starts when it is adopted")
    return Comparison(matches, _unique(obstacles), _unique(differences), twins)


def _unique(messages: Sequence[str]) -> list[str]:
    return list(dict.fromkeys(messages))


def _not_adopted_yet(
    service: ServiceSpec, old_service: OldService, pods: Mapping[str, Pod]
) -> tuple[list[_NewInstance], dict[str, OldInstance]]:
    """Return the instances of svc.yml and the old ones by name, without those that Holdfast has."""
    ours = {name: pod for name, pod in pods.items() if not pod.is_unadopted}
    our_volumes = {volume.id for pod in ours.values() for volume in pod.local_volumes}
    new_instances = [
        _NewInstance(spec, index)
        for spec, index in service.instances()
        if f"{spec.type}-{index}" not in ours
    ]
    old_instances = {
        name: instance
        for name, instance in old_service.instances.items()
        if name not in ours and instance.volumes.isdisjoint(our_volumes)
    }
    return new_instances, old_instances


def _pair_instances(
    service: ServiceSpec,
    scheduler: OldScheduler,
    new_instances: Sequence[_NewInstance],
    old_instances: Mapping[str, OldInstance],
) -> list[tuple[_NewInstance, OldInstance]]:
    """Return each new instance with the old one that it takes over, if there is one.

    The instances of dcos-commons are paired by name. Those of Marathon have no index, and are
    paired in the order of their ids. An app can only become a service with one pod type.
    """
    if scheduler is OldScheduler.MARATHON:
        old_names = sorted(old_instances) if len(service.pods) == 1 else []
    else:
        old_names = [f"{spec.type}-{index}" for spec, index in new_instances]
    return [
        (new_instance, old_instances[name])
        for new_instance, name in zip(new_instances, old_names, strict=False)
        if name in old_instances
    ]


def _stale_volume_obstacles(
    app: OldService, old_instances: Mapping[str, OldInstance], twins: Sequence[Twin]
) -> Iterator[str]:
    """Yield an obstacle if a running Marathon app also keeps the volumes of stopped instances.

    To give an instance back, Holdfast scales the app up. Marathon could then start a stale volume
    in place of the returned one.
    """
    count = app.count - sum(not twin.old.stopped for twin in twins)
    if app.scheduler is not OldScheduler.MARATHON or not count:
        return
    stopped = sum(instance.stopped for instance in old_instances.values())
    if stopped or count != len(old_instances):
        yield (
            f"the app is to run {count} instances, and has volumes for {len(old_instances)}, of"
            f" which {stopped} are stopped. Let all run, or wipe those whose data you do not need"
        )


def _describe_unequal_instances(service: ServiceSpec, old_service: OldService) -> str:
    """Return the obstacle that the old service and svc.yml do not have the same instances."""
    counts = ", ".join(f"{pod.count} of {pod.type}" for pod in service.pods)
    remedy = "Give svc.yml the same pods and counts"
    if old_service.scheduler is OldScheduler.MARATHON:
        remedy = f"Import this app alone, and set `count` to {len(old_service.instances)}"
    names = ", ".join(sorted(old_service.instances))
    return f"{old_service.scheduler} has {names}, but svc.yml has {counts}. {remedy}"


def _version_obstacles(component: str, version: tuple[int, ...]) -> Iterator[str]:
    """Yield an obstacle if this master or agent cannot change the labels of a reservation."""
    if version < RELABELLING.since:
        problem = f"{component} has Mesos {version_text(version)}, which cannot relabel volumes"
        yield f"{problem}. Upgrade to {version_text(RELABELLING.since)}. {OTHERWISE_COPY}"


def _instance_obstacles(match: Match, old_service: OldService) -> Iterator[str]:
    """Yield obstacles if the agent is too old, or the instance is being removed or is not there."""
    name, host = match.old.name, match.agent.hostname
    yield from _version_obstacles(f"agent {host}", match.agent.version)
    if match.old.doomed:
        yield f"{name} {match.old.doomed}. Let {old_service.scheduler} complete that first"
    missing = match.old.volumes.difference(volume.id for volume in match.volumes)
    if missing or not match.resources:
        yield (
            f"agent {host} does not show {', '.join(sorted(missing)) or 'the reservation'} of"
            f" {name}. Allow the scheduler to see its role (ACL view_roles), or let"
            f" {old_service.scheduler} replace the instance"
        )


def _reservation_obstacles(
    service: ServiceSpec, match: Match, old_service: OldService, logs_in: bool
) -> Iterator[str]:
    """Yield obstacles if the reservations have another owner, role or principal than they need.

    An adoption changes only labels. `logs_in` says that this scheduler authenticates to Mesos.
    """
    pre_reserved_role = match.spec.pre_reserved_role
    expected_parents = [] if pre_reserved_role == ANY_ROLE else [pre_reserved_role]
    expected_role = role_for(service, pre_reserved_role)
    for resource in match.resources:
        *parent_roles, role = (info["role"] for info in resource.raw["reservations"])
        if SERVICE_LABEL in resource.labels:
            owner = resource.labels[SERVICE_LABEL]
            yield f"{match.old.name} belongs to the service {owner} of Holdfast. Use that one"
        elif parent_roles != expected_parents:
            needed = parent_roles[-1] if parent_roles else ANY_ROLE
            yield f"{match.spec.type} needs the pre-reserved role {needed}. Set `pre-reserved-role`"
        elif role != expected_role:
            yield (
                f"the volumes have the role {role}, which cannot change, but the service has"
                f" {expected_role}. Set `role: {role.rpartition('/')[2]}` under"
                " `scheduler`, or the setting ROLE of an imported app"
            )
        # Only the old principal can stop the tasks of dcos-commons, and give its reservations back.
        has_other_principal = logs_in and resource.principal != service.principal
        if has_other_principal and old_service.scheduler is OldScheduler.DCOS_COMMONS:
            yield (
                f"the old service has the principal {resource.principal}, but this scheduler logs"
                f" in as {service.principal}. Start the scheduler with the old service's"
                " credentials"
            )


def _policy_obstacles(
    guardrails: Guardrails, matches: Sequence[Match], pods: Mapping[str, Pod]
) -> Iterator[str]:
    """Yield an obstacle for each instance on an agent that the policy forbids."""
    for match in matches:
        # Some rules depend on where the other instances of the pod type are.
        peers: dict[str, AgentLocation] = {
            pod.name: pod.reservation
            for pod in pods.values()
            if pod.type == match.spec.type and pod.reservation
        }
        peers |= {other.name: other.agent for other in matches if other.spec is match.spec}
        del peers[match.name]
        if refusal := guardrail_refusal(guardrails, match.spec, match.agent, PeerLocations(peers)):
            yield (
                f"the policy does not allow {match.old.name} on agent {match.agent.hostname}:"
                f" {refusal.detail} ({refusal.rule}). Ask the policy's operator. {OTHERWISE_COPY}"
            )


def _volume_obstacles(match: Match) -> Iterator[str]:
    """Yield obstacles if the server would not find its data, or a volume would have to change."""
    spec, old, volumes = match.spec, match.old, match.volumes
    existing = {volume.path: volume for volume in volumes}
    wanted = {volume.path: volume for volume in spec.volumes}
    if len(existing) < len(volumes):
        yield (
            f"tasks of {spec.type} have different volumes at one path. Rename these."
            f" {OTHERWISE_COPY}"
        )
    if spec.replicated_volumes or any(volume.encryption for volume in spec.volumes):
        yield (
            f"svc.yml asks for encrypted or replicated volumes of {spec.type}. Turn that off until"
            " the adoption is finished, and then move each instance"
        )
    elif existing.keys() != wanted.keys():
        yield (
            f"{spec.type} has the volumes {sorted(existing)}, but svc.yml has {sorted(wanted)}."
            " Give svc.yml the same paths"
        )
    for path in sorted(existing.keys() & wanted.keys()):
        volume = existing[path]
        if volume.kind is not wanted[path].kind or volume.size_mb < wanted[path].size_mb:
            yield (
                f"volume {path} of {old.name} is {volume.kind} with"
                f" {scalar_text(volume.size_mb)} MB. Give it that type and at most that size"
            )

    mounts = {mount.target: mount.source for mount in spec.mounts}
    for target, source in old.mounts.items():
        is_in_volume = source.partition("/")[0] in existing
        if is_in_volume and mounts.get(target) != source:
            yield f"the server finds {source} at {target}. Add `mounts: {{{target}: {source}}}`"

    host_paths = {normpath(volume.host_path) for volume in spec.host_volumes}
    external_names = {volume.volume_name for volume in spec.external_volumes}
    for name in sorted(old.outside - host_paths - external_names):
        yield f"the server also writes to {name}. Add it to `host-volumes` or `external-volumes`"


def _user_and_port_obstacles(service: ServiceSpec, match: Match) -> Iterator[str]:
    """Yield obstacles if no task would run as the files' owner, or a static port is missing."""
    spec, old = match.spec, match.old
    users = {task.user or service.user for task in spec.tasks}
    if old.user and old.user not in users:
        yield f"the files of {spec.type} belong to {old.user}. Set `user` under `scheduler` to that"

    ports = [port for resource_set in spec.reserved_sets for port in resource_set.ports]
    missing = {port.port for port in ports if port.port} - ports_of(match.resources)
    if spec.uses_host_ports and missing:
        yield (
            f"{old.name} does not have the port {min(missing)}. Give svc.yml its port, or `port: 0`"
        )


def _differences(match: Match) -> Iterator[str]:
    """Yield a remark if the instance gets another image, or less than half its CPUs or memory."""
    spec, old = match.spec, match.old
    if old.image != (spec.image or ""):
        yield f"{spec.type} has the image {old.image or 'none'}, and gets {spec.image or 'none'}"
    cpus = sum(resource_set.cpus for resource_set in spec.reserved_sets)
    memory = sum(resource_set.memory_mb for resource_set in spec.reserved_sets)
    for name, unit, after in (("cpus", "CPUs", cpus), ("mem", "MB of memory", memory)):
        before = amount_of(match.resources, name)
        if after < before / 2:
            has, gets = scalar_text(before), scalar_text(after)
            yield f"{spec.type} has {has} {unit}, and gets only {gets}"


def why_old_scheduler_would_destroy(
    old_service: OldService, name: str, volumes: Sequence[Volume]
) -> str | None:
    """Return why the old scheduler would destroy these volumes if it got its instance `name` back.

    Return None if it would keep them.
    """
    scheduler, instance = old_service.scheduler, old_service.instances.get(name)
    if instance is None or not instance.volumes.issuperset(volume.id for volume in volumes):
        return f"{scheduler} no longer knows {name}, and would destroy its volumes"
    if instance.doomed:
        return f"{name} {instance.doomed}, so {scheduler} would destroy its volumes"
    return None
