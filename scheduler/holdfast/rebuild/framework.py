"""Makes the lost records of a framework, with one service or many."""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from holdfast.core.framework.load import MULTI_PATH, new_records
from holdfast.core.placement.owner import FRAMEWORK_ID_LABEL, POD_LABEL, SERVICE_LABEL
from holdfast.core.records.framework_ids import FrameworkIds
from holdfast.core.records.load import Record
from holdfast.rebuild.choices import NO_CHOICES, CannotRebuild, Choices
from holdfast.rebuild.cluster import Cluster
from holdfast.rebuild.instances import only_copies
from holdfast.rebuild.service import FoundService, RebuiltService
from holdfast.service.hosted import HOSTED, HOSTED_PATH, Hosted, record_path
from holdfast.service.model import ServiceSpec


@dataclass(frozen=True, slots=True)
class Rebuilt:
    """All records of the framework, not stored yet, and the lines that describe them."""

    services: Mapping[str, RebuiltService]
    writes: tuple[tuple[str, Record | None], ...]
    lines: tuple[str, ...]


def rebuild(
    service: ServiceSpec, cluster: Cluster, now: float, choices: Choices = NO_CHOICES
) -> Rebuilt:
    """Return the records of a framework with this one service. Raises CannotRebuild.

    `now` is in seconds since the epoch.
    """
    named, ended = _framework(service.name, {service.name}, cluster, choices)
    if others := _other_services(cluster, {named} if named else (), {service.name}):
        raise CannotRebuild(
            f"framework {named} also has {', '.join(others)}. If it is a framework of many"
            f" services, start the scheduler with --multi {service.name}"
        )
    found = FoundService(service, cluster, {*ended, *filter(None, [named])}, choices)
    ids, made = _records({service.name: found}, named, ended, cluster, choices, now)
    own = made[service.name]
    return Rebuilt(made, tuple(new_records(ids, [own.ledger])), own.lines)


def rebuild_many(
    name: str,
    services: Sequence[tuple[Hosted, ServiceSpec]],
    cluster: Cluster,
    now: float,
    choices: Choices = NO_CHOICES,
) -> Rebuilt:
    """Return the records of the framework `name`, to which these services were added.

    Raises CannotRebuild, also if Mesos has another service of it.
    """
    given = {spec.name for _, spec in services}
    named, ended = _framework(name, given, cluster, choices)
    possible = {*ended, *filter(None, [named])}
    others = _other_services(cluster, possible, given)
    _refuse_left_out(others, given, cluster, possible, choices)
    found, problems = {}, []
    for _, spec in services:
        try:
            found[spec.name] = FoundService(spec, cluster, possible, choices.of_service(spec.name))
        except CannotRebuild as error:
            problems.append(f"service {spec.name}: {error}")
    if problems:
        raise CannotRebuild(".\n".join(problems))
    ids, made = _records(found, named, ended, cluster, choices, now)
    writes: list[tuple[str, Record | None]] = [(MULTI_PATH, {})]
    writes += [(record_path(s.name, HOSTED_PATH), HOSTED.to_json(h)) for h, s in services]
    lines = [f"{service}: {line}" for service, each in made.items() for line in each.lines]
    lines += [f"{service}: it gets no records, and its volumes are kept" for service in others]
    writes += new_records(ids, (each.ledger for each in made.values()))
    return Rebuilt(made, tuple(writes), tuple(lines))


def _records(
    found: Mapping[str, FoundService],
    named: str | None,
    ended: Sequence[str],
    cluster: Cluster,
    choices: Choices,
    now: float,
) -> tuple[FrameworkIds, dict[str, RebuiltService]]:
    held = [holding for each in found.values() for holding in each.present.values()]
    if unused := sorted(set(choices.used).difference(*(holding.names for holding in held))):
        raise CannotRebuild(
            f"--rebuild-use {unused[0]}: no instance can continue with a volume of that id. Check"
            " the id, and leave out --rebuild-lost for its instance"
        )
    for each in found.values():
        _refuse_mixture(each, named, choices)
    # An id was the framework's if an instance continues with what was reserved under it.
    used = {holding.framework_id for holding in held}
    former = [id_ for id_ in ended if id_ in used]
    # Without a framework of the name, Mesos has ended it: the scheduler finds that out.
    current = named or (former or list(ended))[-1]
    ids = FrameworkIds(current, tuple(id_ for id_ in former if id_ != current))
    made = {name: each.records(ids, now) for name, each in found.items()}
    refuse_volumes_in_use(made, ids, cluster)
    return ids, made


# -- which framework --------------------------------------------------------------------------


def _framework(
    name: str, services: Collection[str], cluster: Cluster, choices: Choices
) -> tuple[str | None, list[str]]:
    """Return the id of the framework of that name, if Mesos has one, and the ids of ended
    frameworks that have reserved something for these services."""
    if cluster.silent:
        raise CannotRebuild(
            f"the agents {', '.join(cluster.silent)} have not come back to the Mesos master yet, so"
            " that it does not know what runs there. Try again once they have"
        )
    reserved = Counter(
        resource.labels[FRAMEWORK_ID_LABEL]
        for agent in cluster.agents
        for resource in agent.reserved
        if resource.labels.get(SERVICE_LABEL) in services and FRAMEWORK_ID_LABEL in resource.labels
    )
    not_ended = {*(each.id for each in cluster.frameworks), *choices.ignored}
    ended = sorted(reserved.keys() - not_ended, key=lambda id_: (reserved[id_], id_))
    named = [f for f in cluster.frameworks if f.name == name and f.id not in choices.ignored]
    if len(named) > 1:
        listed = ", ".join(f"{each.id} (reserved: {reserved[each.id]} resources)" for each in named)
        raise CannotRebuild(
            f"several frameworks are called {name}: {listed}. Leave out those that are not meant:"
            " --ignore-framework ID"
        )
    if named and named[0].connected:
        raise CannotRebuild(
            f"a scheduler of {name} is connected to Mesos (framework {named[0].id}). Stop it first."
            " If it has records, they are not lost"
        )
    if not named and not ended:
        raise CannotRebuild(
            f"Mesos has neither a framework called {name} nor volumes of it, so there is nothing to"
            " make records of. Perhaps its name has changed"
        )
    return (named[0].id if named else None), ended


def _refuse_mixture(found: FoundService, named: str | None, choices: Choices) -> None:
    """An ended framework may be another service of the same name, with instances of its own."""
    own, rivals = {named}, set()
    for name, held in found.present.items():
        if found.instances[name].executors or not held.names.isdisjoint(choices.used):
            own.add(held.framework_id)
        whole = {each.framework_id for each in found.holdings[name] if each.is_whole}
        rivals |= whole - {held.framework_id}
    for name, held in found.present.items():
        if held.framework_id in rivals - own:
            raise CannotRebuild(
                f"what Mesos shows of {name} was reserved by framework {held.framework_id}, which"
                " may be another service of the same name. If it is, add --ignore-framework"
                f" {held.framework_id}. If it is this one, add {held.option}"
            )


# -- what would get no record -----------------------------------------------------------------


def _other_services(
    cluster: Cluster, ids: Collection[str], given: Collection[str]
) -> dict[str, set[str]]:
    """Return the services of these frameworks that are not `given`, each with the instances that
    have tasks, or more than volumes."""
    found: dict[str, set[str]] = defaultdict(set)
    for agent in cluster.agents:
        for resource in agent.reserved:
            labels = resource.labels
            if labels.get(FRAMEWORK_ID_LABEL) in ids and SERVICE_LABEL in labels:
                found[labels[SERVICE_LABEL]] |= (
                    set() if resource.name == "disk" else {labels.get(POD_LABEL, "")}
                )
    for task in (*cluster.tasks, *cluster.unreachable):
        if task.framework_id in ids and task.lives:
            service = task.labels.get(SERVICE_LABEL, f"the task {task.id}")
            found[service].add(task.labels.get(POD_LABEL, ""))
    return {service: pods for service, pods in sorted(found.items()) if service not in given}


def _refuse_left_out(
    others: Mapping[str, Collection[str]],
    given: Collection[str],
    cluster: Cluster,
    ids: Collection[str],
    choices: Choices,
) -> None:
    """Records are made once, so a service that is left out could not be taken in later."""
    known = {name.strip("/") for name in (*given, *others)}
    for name in choices.lost:
        if name.rpartition("/")[0].strip("/") not in known:
            raise CannotRebuild(
                f"--rebuild-lost {name}: expected SERVICE/POD, with one of the services"
                f" {', '.join(sorted(known))}"
            )
    tasks = (task for task in cluster.tasks if task.framework_id in ids and task.lives)
    running = {task.labels.get(SERVICE_LABEL) for task in tasks}
    missing, options = [], []
    for service, pods in others.items():
        own = choices.of_service(service)
        if service in running:
            missing.append(service)
        elif unnamed := sorted(set(pods) - set(own.lost)):
            missing.append(service)
            options.append(own.to_lose(unnamed))
    if missing:
        removed = f". Only for those that were removed on purpose, add {' '.join(options)}"
        raise CannotRebuild(
            f"the framework has the services {', '.join(missing)}, and Mesos does not know their"
            " definitions. Give each a folder with its svc.yml in the folder of --rebuild-services"
            + (removed if options else "")
        )


def refuse_volumes_in_use(
    made: Mapping[str, RebuiltService], ids: FrameworkIds, cluster: Cluster
) -> None:
    """Raise CannotRebuild if something holds a volume that the records do not give to it.

    That is a volume that an executor of the framework holds, or one that is in the records. It
    would be listed as retired, and its instance would start on an empty volume.
    """
    given: dict[str, str | None] = {}
    for each in made.values():
        for left in each.ledger.retired.values():
            given |= {volume.id: None for volume in left.reservation.volumes}
        for pod in each.ledger.pods.values():
            volumes = pod.reservation.volumes if pod.reservation else ()
            given |= {volume.id: pod.executor_id for volume in volumes}
    for executor in cluster.executors:
        ours = executor.framework_id in ids.all
        if ours and only_copies(executor, cluster):
            continue  # its task is killed
        for volume in sorted(executor.volumes if ours else executor.volumes & given.keys()):
            if not ours or given.get(volume) != executor.id:
                remedy = "Restore a copy of the records (--restore-records), or end that executor"
                if not ours:
                    remedy = (
                        f"It runs for framework {executor.framework_id}. If the volume belongs to"
                        " that one, leave out the id in the volume's label: --ignore-framework ID"
                    )
                raise CannotRebuild(
                    f"the executor {executor.id} on {cluster.hostname(executor.agent_id)} holds"
                    f" volume {volume}, which the records would not give to it. {remedy}"
                )
    shown = {volume for executor in cluster.executors for volume in executor.volumes}
    for agent in cluster.agents:
        if hidden := sorted((agent.in_use & given.keys()) - shown):
            raise CannotRebuild(
                f"volume {hidden[0]} on {agent.hostname} is in use, but Mesos does not show by"
                " what. Allow the principal to see it (ACLs view_tasks and view_executors)"
            )
