"""Compares an old service with the definition that is to run on its volumes."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from posixpath import normpath

from holdfast.core.adoption.labels import amount_of, ports_of, reserved_for
from holdfast.core.adoption.twins import find_twins
from holdfast.core.placement.guardrails import forbidden_place
from holdfast.core.placement.owner import SERVICE, role_for
from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.index import Peers, Place
from holdfast.core.records.pods import Pod, Port, Volume
from holdfast.core.records.survey import OldAgent, OldInstance, OldService, Survey
from holdfast.core.records.twins import Twin
from holdfast.mesos.messages import Resource
from holdfast.mesos.scalars import scalar_text
from holdfast.mesos.versions import RELABELLING, version_text
from holdfast.service.model import ANY_ROLE, PodSpec, ServiceSpec
from holdfast.service.policy.guardrails import Guardrails

BY_COPY = "Otherwise copy the data into a new service (docs/install/migrating.md)"


@dataclass(frozen=True, slots=True)
class Match:
    """The `old` instance that becomes that of the definition, with all that it has reserved."""

    spec: PodSpec
    index: int
    old: OldInstance
    agent: OldAgent
    resources: Sequence[Resource]

    @property
    def name(self) -> str:
        return f"{self.spec.type}-{self.index}"

    @property
    def volumes(self) -> list[Volume]:
        """Its volumes, which have no `resource_id` yet."""
        return [
            Volume(
                each.persistence_id,
                "",
                each.container_path or "",
                int(each.amount) if each.amount == int(each.amount) else each.amount,
                each.source.raw if each.source else None,
                each.provider_id,
                new_key=True,
            )
            for each in self.resources
            if each.persistence_id
        ]

    @property
    def ports(self) -> tuple[Port, ...]:
        """Its ports under the names of the definition. Ports of other names follow in order."""
        spec, known = self.spec, dict(self.old.ports)
        asked = [(of.id, port) for of in spec.reserved_sets for port in of.ports]
        numbers = {(id_, port.name): port.port or known.get(port.name) for id_, port in asked}
        every = dict.fromkeys((*(n for _, n in self.old.ports), *sorted(ports_of(self.resources))))
        left = iter([number for number in every if number not in numbers.values()])
        numbers = {key: number or next(left, None) for key, number in numbers.items()}
        return tuple(
            Port(task.name, port.name, number, spec.uses_host_ports)
            for task in spec.tasks
            for port in spec.resources(task).ports
            if (number := numbers.get((spec.resources(task).id, port.name)))
        )


@dataclass(frozen=True, slots=True)
class Comparison:
    """Each of the `obstacles` has its remedy. `differences` do not prevent the adoption.

    `twins` are in no match. They prevent only its end.
    """

    matches: Sequence[Match]
    obstacles: Sequence[str]
    differences: Sequence[str] = ()
    twins: Sequence[Twin] = ()


def compare(
    service: ServiceSpec, survey: Survey, pods: Mapping[str, Pod], rails: Guardrails
) -> Comparison:
    """Return which instance becomes which, and all that is against it."""
    old = survey.old
    if isinstance(old, str):
        return Comparison((), [old])
    obstacles, matches = list(old.obstacles), []
    if not old.instances:
        return Comparison((), obstacles)
    obstacles += _too_old("the master", survey.master_version)
    wanted, left = _still_to_adopt(service, old, pods)
    twins = find_twins(service, pods, survey, now=0.0)
    for twin in twins:
        left.pop(twin.old.name, None)
    count = old.count - sum(not twin.old.stopped for twin in twins)
    pairs = _pairs(service, old.scheduler, wanted, left)
    stopped = sum(each.stopped for each in left.values())
    if old.scheduler is OldScheduler.MARATHON and count and (stopped or count != len(left)):
        # When the app grows again, Marathon could start a stale volume in place of a given one.
        obstacles.append(
            f"the app is to run {count} instances, and has volumes for {len(left)}, of which"
            f" {stopped} are stopped. Let all run, or wipe those whose data you do not need"
        )
    if not len(pairs) == len(left) == len(wanted):
        has = ", ".join(f"{pod.count} of {pod.type}" for pod in service.pods)
        remedy = "Give svc.yml the same pods and counts"
        if old.scheduler is OldScheduler.MARATHON:
            remedy = f"Import this app alone, and set `count` to {len(old.instances)}"
        names = ", ".join(sorted(old.instances))
        obstacles.append(f"{old.scheduler} has {names}, but svc.yml has {has}. {remedy}")
    for spec, index, instance in pairs:
        agent = survey.agents[instance.agent_id]
        if isinstance(agent, str):
            obstacles.append(
                f"{instance.name} is out of reach: {agent}. Bring its agent back. If that has"
                f" another id now, let {old.scheduler} start the instance once"
            )
            continue
        match = Match(spec, index, instance, agent, reserved_for(instance, agent))
        matches.append(match)
        obstacles += _of_reservations(service, match, old, survey.logs_in)
        obstacles += _of_definition(service, match)
    obstacles += _forbidden_by_policy(rails, matches, pods)
    differences = [text for match in matches for text in _differences(match)]
    if not old.count and matches:
        differences.append("the app is suspended, but each instance starts when it is adopted")
    obstacles, differences = list(dict.fromkeys(obstacles)), list(dict.fromkeys(differences))
    return Comparison(matches, obstacles, differences, twins)


def _still_to_adopt(
    service: ServiceSpec, old: OldService, pods: Mapping[str, Pod]
) -> tuple[list[tuple[PodSpec, int]], dict[str, OldInstance]]:
    """Return the instances of both sides, without those that Holdfast has already."""
    own = {name: pod for name, pod in pods.items() if not pod.is_foreign}
    taken = {volume.id for pod in own.values() for volume in pod.local_volumes}
    wanted = [(spec, n) for spec, n in service.instances() if f"{spec.type}-{n}" not in own]
    others = ((name, each) for name, each in old.instances.items() if name not in own)
    return wanted, {name: each for name, each in others if each.volumes.isdisjoint(taken)}


def _pairs(
    service: ServiceSpec,
    scheduler: OldScheduler,
    wanted: Sequence[tuple[PodSpec, int]],
    old: Mapping[str, OldInstance],
) -> list[tuple[PodSpec, int, OldInstance]]:
    """Instances of Marathon have no index, and get one in the order of their ids."""
    names = [f"{spec.type}-{index}" for spec, index in wanted]
    if scheduler is OldScheduler.MARATHON:
        names = sorted(old) if len(service.pods) == 1 else []
    return [
        (spec, index, old[name])
        for (spec, index), name in zip(wanted, names, strict=False)
        if name in old
    ]


def _too_old(what: str, version: tuple[int, ...]) -> Iterator[str]:
    if version < RELABELLING.since:
        has, needed = version_text(version), version_text(RELABELLING.since)
        problem = f"{what} has Mesos {has}, which cannot relabel volumes"
        yield f"{problem}. Upgrade to {needed}. {BY_COPY}"


def _of_reservations(
    service: ServiceSpec, match: Match, old: OldService, logs_in: bool
) -> Iterator[str]:
    name, host, below = match.old.name, match.agent.hostname, match.spec.pre_reserved_role
    yield from _too_old(f"agent {host}", match.agent.version)
    if match.old.doomed:
        yield f"{name} {match.old.doomed}. Let {old.scheduler} complete that first"
    lacking = match.old.volumes.difference(volume.id for volume in match.volumes)
    if lacking or not match.resources:
        yield (
            f"agent {host} does not show {', '.join(sorted(lacking)) or 'the reservation'} of"
            f" {name}. Allow the scheduler to see its role (ACL view_roles), or let"
            f" {old.scheduler} replace the instance"
        )
    for each in match.resources:
        *under, role = (mark["role"] for mark in each.raw["reservations"])
        if SERVICE in each.labels:
            yield f"{name} belongs to the service {each.labels[SERVICE]} of Holdfast. Use that one"
        elif under != ([] if below == ANY_ROLE else [below]):
            asked = under[-1] if under else ANY_ROLE
            yield f"{match.spec.type} needs the pre-reserved role {asked}. Set `pre-reserved-role`"
        elif role != role_for(service, below):
            yield (
                f"the volumes have the role {role}, which cannot change, but the service has"
                f" {role_for(service, below)}. Set `role: {role.rpartition('/')[2]}` under"
                " `scheduler`, or the setting ROLE of an imported app"
            )
        # Only its principal can stop the tasks of dcos-commons, and give its reservations back.
        is_other = logs_in and each.principal != service.principal
        if is_other and old.scheduler is OldScheduler.DCOS_COMMONS:
            yield (
                f"the old service has the principal {each.principal}, but this scheduler logs in as"
                f" {service.principal}. Start the scheduler with the old service's credentials"
            )


def _forbidden_by_policy(
    rails: Guardrails, matches: Sequence[Match], pods: Mapping[str, Pod]
) -> Iterator[str]:
    """Yield the instances whose agents the policy would refuse as a new place."""
    for match in matches:
        same_type = (pod for pod in pods.values() if pod.type == match.spec.type)
        others: dict[str, Place] = {p.name: p.reservation for p in same_type if p.reservation}
        others |= {each.name: each.agent for each in matches if each.spec is match.spec}
        del others[match.name]
        if refusal := forbidden_place(rails, match.spec, match.agent, Peers(others)):
            yield (
                f"the policy does not allow {match.old.name} on agent {match.agent.hostname}:"
                f" {refusal.detail} ({refusal.rule}). Ask the policy's operator. {BY_COPY}"
            )


def _of_definition(service: ServiceSpec, match: Match) -> Iterator[str]:
    """Yield where a server would not find its data or its port, or a volume would change."""
    spec, old, volumes = match.spec, match.old, match.volumes
    has, asked = {each.path: each for each in volumes}, {each.path: each for each in spec.volumes}
    if len(has) < len(volumes):
        yield f"tasks of {spec.type} have different volumes at one path. Rename these. {BY_COPY}"
    if spec.replicated_volumes or any(each.encryption for each in spec.volumes):
        yield (
            f"svc.yml asks for encrypted or replicated volumes of {spec.type}. Turn that off until"
            " the adoption is finished, and then move each instance"
        )
    elif has.keys() != asked.keys():
        yield (
            f"{spec.type} has the volumes {sorted(has)}, but svc.yml has {sorted(asked)}. Give"
            " svc.yml the same paths"
        )
    for path in sorted(has.keys() & asked.keys()):
        if has[path].kind is not asked[path].kind or has[path].size_mb < asked[path].size_mb:
            yield (
                f"volume {path} of {old.name} is {has[path].kind} with"
                f" {scalar_text(has[path].size_mb)} MB. Give it that type and at most that size"
            )
    mounts = {each.target: each.source for each in spec.mounts}
    for target, source in old.mounts.items():
        if source.partition("/")[0] in has and mounts.get(target) != source:
            yield f"the server finds {source} at {target}. Add `mounts: {{{target}: {source}}}`"
    outside = {normpath(each.host_path) for each in spec.host_volumes}
    for name in sorted(old.outside - outside - {v.volume_name for v in spec.external_volumes}):
        yield f"the server also writes to {name}. Add it to `host-volumes` or `external-volumes`"
    users = {task.user or service.user for task in spec.tasks}
    if old.user and old.user not in users:
        yield f"the files of {spec.type} belong to {old.user}. Set `user` under `scheduler` to that"
    static = {port.port for of in spec.reserved_sets for port in of.ports if port.port}
    if spec.uses_host_ports and (other := static - ports_of(match.resources)):
        yield f"{old.name} does not have the port {min(other)}. Give svc.yml its port, or `port: 0`"


def _differences(match: Match) -> Iterator[str]:
    spec, old = match.spec, match.old
    if old.image != (spec.image or ""):
        yield f"{spec.type} has the image {old.image or 'none'}, and gets {spec.image or 'none'}"
    for name, unit, gets in (
        ("cpus", "CPUs", sum(of.cpus for of in spec.reserved_sets)),
        ("mem", "MB of memory", sum(of.memory_mb for of in spec.reserved_sets)),
    ):
        if gets < (has := amount_of(match.resources, name)) / 2:
            yield f"{spec.type} has {scalar_text(has)} {unit}, and gets only {scalar_text(gets)}"


def why_forgotten(old: OldService, name: str, volumes: Sequence[Volume]) -> str:
    """Return why the old scheduler would destroy these volumes of its instance; "" if it keeps
    them."""
    known = old.instances.get(name)
    if known is None or not known.volumes.issuperset(volume.id for volume in volumes):
        return f"{old.scheduler} no longer knows {name}, and would destroy its volumes"
    return known.doomed and f"{name} {known.doomed}, so {old.scheduler} would destroy its volumes"
