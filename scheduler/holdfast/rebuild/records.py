"""Decides what the lost records of a service are to be, from what the master tells and svc.yml.

All or nothing: a pod instance without a record would be started a second time, on empty volumes. So
whatever cannot be told for sure is refused, unless an operator has named the instance.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from holdfast.core.placement.owner import (
    FRAMEWORK_ID,
    POD,
    RESERVATION,
    RESOURCE_ID,
    SERVICE,
    roles,
)
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.plans.overrides import PlanOverrides
from holdfast.core.plans.step_status import at_goal, planned_tasks
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.framework_ids import FrameworkIds
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import (
    DEAD,
    Certified,
    Pod,
    Port,
    Reservation,
    Retired,
    Task,
    Volume,
)
from holdfast.mesos.messages import Json, Resource, TaskState
from holdfast.mesos.parse import parse_resource
from holdfast.rebuild.cluster import Cluster, SeenAgent, SeenTask
from holdfast.service.changes import running_part
from holdfast.service.encode import config_id, pod_config_id
from holdfast.service.external_volumes import writable_volumes
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import ANY_ROLE, Goal, PodSpec, ServiceSpec, TaskSpec

FOUND = Cause(CauseCode.REBUILT, "it was there when the lost records were made again")
UNKNOWN_CONFIG = "HOLDFAST_REBUILT"
"""A variable of the tasks in a configuration that was lost, so that it differs from the target."""


class CannotRebuild(Exception):
    """Something cannot be told for sure. Nothing was written; what runs goes on."""


@dataclass(frozen=True, slots=True)
class Rebuilt:
    """The records, not stored yet, and what an operator should know of them."""

    ledger: Ledger
    notes: tuple[str, ...]

    @property
    def lines(self) -> tuple[str, ...]:
        """What there are records of, a line for each instance and each volume left behind."""
        instances = [_instance_line(pod) for _, pod in sorted(self.ledger.pods.items())]
        left = [
            f"left behind by {one.pod} on {one.reservation.hostname}: {_volumes(one.reservation)}"
            for one in self.ledger.retired.values()
        ]
        return (*instances, *sorted(left), *self.notes)


def _instance_line(pod: Pod) -> str:
    assert pod.reservation is not None, "what holds nothing is not found"
    running = ", ".join(task.name for task in pod.tasks if task.live) or "nothing"
    return f"{pod.name} on {pod.reservation.hostname}: {running} runs; {_volumes(pod.reservation)}"


def _volumes(held: Reservation) -> str:
    told = ", ".join(f"{volume.path} ({volume.size_mb:.0f} MB)" for volume in held.volumes)
    return f"volumes: {told}" if told else "no volumes"


@dataclass(frozen=True, slots=True)
class _Holding:
    """What one reservation of a pod instance has on an agent."""

    id: str
    agent: SeenAgent
    resources: tuple[Resource, ...]

    @property
    def is_whole(self) -> bool:
        """Whether it has more than volumes, which alone are what an instance has left behind."""
        return any(resource.name != "disk" for resource in self.resources)


def rebuild(
    service: ServiceSpec,
    cluster: Cluster,
    now: float,
    ignored: Collection[str] = (),
    lost: Collection[str] = (),
) -> Rebuilt:
    """Return the records of the service. `now` is seconds since the epoch.

    Frameworks whose ids are `ignored` are somebody else's, though they have its name. The instances
    in `lost` are so for good, by an operator's word: they begin anew. Raises CannotRebuild.
    """
    ids = _framework(service, cluster, ignored)
    if cluster.silent:
        raise CannotRebuild(
            f"the agents {', '.join(cluster.silent)} have not come back to the Mesos master yet, so"
            " that it does not know what runs there. Try again once they have"
        )
    holdings = _holdings(service, cluster, ids.all)
    latest = _latest_tasks(cluster, ids.all)
    executors = {
        info["name"]: info
        for info in cluster.executors
        if info["framework_id"]["value"] == ids.current
    }
    _refuse_unknown(service, {*holdings, *latest}, latest)
    ledger = Ledger(service, config_id(service), {config_id(service): service}, framework=ids)
    ledger.store_target()
    differing = _add_configs(ledger, latest)
    notes: list[str] = []
    for name, held in sorted(holdings.items()):
        tasks = latest.get(name, {})
        chosen = _in_use(name, held, tasks, executors.get(name))
        if chosen is not None:
            pod = _pod(ledger, name, chosen, tasks, executors.get(name))
            ledger.put_pod(pod)
            if ledger.is_deployed(pod, ledger.target_id):
                ledger.put_pod(replace(pod, deployed=ledger.target_id))
            if paused := frozenset(task.name for task in pod.tasks if task.paused and task.live):
                ledger.put_paused(name, paused)
            notes += _spared_words(ledger, pod, tasks)
        for left in held:
            if left is not chosen:
                ledger.put_retired(_retired(ledger.service, name, left, now))
    _refuse_missing(ledger, cluster, ids.all, latest, lost)
    if differing:
        orders = PlanOverrides(DEPLOY, interrupted=True, about=ledger.target_id)
        ledger.put_orders(orders)
        notes.append(
            f"{', '.join(sorted(differing))} run with another definition than this svc.yml. Nothing"
            " is restarted: the plan deploy is paused. `holdfast plan resume deploy` restarts them"
            " with this svc.yml, on their volumes"
        )
    elif all(f"{p.type}-{i}" in _deployed(ledger) for p, i in service.instances()):
        ledger.set_deployed()
    return Rebuilt(ledger, tuple(notes))


# -- which framework --------------------------------------------------------------------------


def _framework(service: ServiceSpec, cluster: Cluster, ignored: Collection[str]) -> FrameworkIds:
    """Return the ids that the framework of the service has and had."""
    reserved = Counter(
        resource.labels.get(FRAMEWORK_ID, "")
        for agent in cluster.agents
        for resource in agent.reserved
        if _is_ours(service, resource)
    )
    living = {each.id for each in cluster.frameworks}
    former = [id_ for id_, _ in reversed(reserved.most_common()) if id_ not in {*living, *ignored}]
    named = [f for f in cluster.frameworks if f.name == service.name and f.id not in ignored]
    if len(named) > 1:
        listed = ", ".join(f"{each.id} (reserved: {reserved[each.id]} resources)" for each in named)
        raise CannotRebuild(
            f"several frameworks are called {service.name}: {listed}. Leave out those that are not"
            " meant: --ignore-framework ID"
        )
    if named:
        (framework,) = named
        if framework.connected:
            raise CannotRebuild(
                f"a scheduler of {service.name} is connected to Mesos (framework {framework.id})."
                " Stop it first. If it has records, they are not lost"
            )
        return FrameworkIds(framework.id, tuple(former))
    if former:
        # Mesos has ended it: the scheduler finds out, and goes on under a new id.
        return FrameworkIds(former[-1], tuple(former[:-1]))
    raise CannotRebuild(
        f"Mesos has neither a framework called {service.name} nor volumes of it, so there is"
        " nothing to make records of. Perhaps the name in svc.yml has changed"
    )


def _is_ours(service: ServiceSpec, resource: Resource) -> bool:
    return resource.role in roles(service) and resource.labels.get(SERVICE) == service.name


# -- what there is, by pod instance -----------------------------------------------------------


def _holdings(
    service: ServiceSpec, cluster: Cluster, ids: Collection[str]
) -> dict[str, list[_Holding]]:
    """Return the reservations of each instance. A volume names the one that it belongs to."""
    found: dict[tuple[str, str, str], list[Resource]] = defaultdict(list)
    agents = {agent.id: agent for agent in cluster.agents}
    for agent in cluster.agents:
        for resource in agent.reserved:
            labels = resource.labels
            if _is_ours(service, resource) and labels.get(FRAMEWORK_ID) in ids:
                id_ = labels.get(RESERVATION) or labels[RESOURCE_ID]
                found[labels[POD], agent.id, id_].append(resource)
    holdings: dict[str, list[_Holding]] = defaultdict(list)
    for (pod, agent_id, id_), resources in found.items():
        holdings[pod].append(_Holding(id_, agents[agent_id], tuple(resources)))
    return holdings


def _latest_tasks(cluster: Cluster, ids: Collection[str]) -> dict[str, dict[str, SeenTask]]:
    """Return the last launch of each task, by instance and short name. What runs is the last."""
    latest: dict[str, dict[str, SeenTask]] = defaultdict(dict)
    for task in (*sorted(cluster.ended, key=lambda task: task.last), *cluster.tasks):
        if task.framework_id in ids and (pod := task.labels.get(POD)):
            latest[pod][task.name.removeprefix(f"{pod}-")] = task
    return latest


def _in_use(
    name: str, held: Sequence[_Holding], tasks: Mapping[str, SeenTask], executor: Json | None
) -> _Holding | None:
    """Return the reservation that the instance has now; the others it has left behind."""
    whole = [holding for holding in held if holding.is_whole]
    if executor is not None:
        labels = [parse_resource(each).labels for each in executor.get("resources", ())]
        used = {each.get(RESERVATION) or each.get(RESOURCE_ID) for each in labels}
        whole = [holding for holding in whole if holding.id in used]
    elif len(whole) > 1 and tasks:
        last = max(tasks.values(), key=lambda task: task.last)
        whole = [holding for holding in whole if holding.agent.id == last.agent_id]
    if len(whole) > 1:
        hosts = ", ".join(sorted(holding.agent.hostname for holding in whole))
        raise CannotRebuild(
            f"{name} has {len(whole)} reservations ({hosts}), and Mesos does not tell which of them"
            " it used last. Nothing was written"
        )
    if executor is not None and not whole:
        raise CannotRebuild(
            f"{name} runs, but Mesos does not show what is reserved for it. Permit the principal to"
            " see it (ACL view_roles)"
        )
    return whole[0] if whole else None


# -- refusals ---------------------------------------------------------------------------------


def _refuse_unknown(
    service: ServiceSpec, names: Iterable[str], tasks: Mapping[str, Mapping[str, SeenTask]]
) -> None:
    """What runs and is not in svc.yml would be stopped, as if somebody had removed it."""
    counts = {pod.type: pod.count for pod in service.pods}
    surplus = [
        name
        for name in sorted(names)
        if any(_lives(task) for task in tasks.get(name, {}).values())
        and type_and_index(name)[1] >= counts.get(type_and_index(name)[0], 0)
    ]
    if surplus:
        raise CannotRebuild(
            f"{', '.join(surplus)} run, but this svc.yml does not have them, so that they would be"
            " stopped. Give the svc.yml that was deployed last"
        )


def _lives(task: SeenTask) -> bool:
    return task.status is None or task.status.state not in DEAD


def _refuse_missing(
    ledger: Ledger,
    cluster: Cluster,
    ids: Collection[str],
    tasks: Mapping[str, Mapping[str, SeenTask]],
    lost: Collection[str],
) -> None:
    """An instance of which nothing is told may be on an agent that is away, with its data."""
    away = [task for task in cluster.unreachable if task.framework_id in ids]
    writers = {name for task in away if _may_write(ledger, name := task.labels.get(POD, ""))}
    there = [name for name in lost if name in ledger.pods and name not in writers]
    if there:
        raise CannotRebuild(f"{', '.join(there)} are there: leave out --rebuild-lost for them")
    missing = [
        name
        for pod, index in ledger.service.instances()
        if (name := f"{pod.type}-{index}") not in ledger.pods and name not in lost
    ]
    unconfirmed = sorted({name for name in missing if _may_write(ledger, name)} | writers - {*lost})
    if unconfirmed:
        options = " ".join(f"--rebuild-lost {name}" for name in sorted({*unconfirmed, *missing}))
        raise CannotRebuild(
            f"{', '.join(unconfirmed)} may still run on an unreachable agent and write to an"
            " external volume that is not fenced: a second writer could destroy the data. Wait"
            " until the agents are back. Only if you have made sure that these tasks have stopped,"
            " and instances that Mesos does not show may start with EMPTY persistent volumes:"
            f" {options}"
        )
    if missing:
        hosts = sorted({task.labels.get("offer_hostname", task.agent_id) for task in away})
        where = f" The agents {', '.join(hosts)} are unreachable." if hosts else ""
        options = " ".join(f"--rebuild-lost {name}" for name in missing)
        raise CannotRebuild(
            f"Mesos does not show {', '.join(missing)}.{where} Wait until their agents are back."
            f" Only if they are lost for good, and are to start with EMPTY volumes: {options}"
        )
    if away:  # should they come back, others have taken their place
        ledger.give_up(task.id for task in away)


def _may_write(ledger: Ledger, name: str) -> bool:
    """Return whether the instance does not run in sight, and has a volume that is not fenced."""
    pod = ledger.pods.get(name)
    if not name or (pod is not None and pod.has_live_tasks):
        return False
    type_, index = type_and_index(name)
    return any(
        not volume.fenced
        for spec in ledger.service.pods
        if spec.type == type_
        for volume in writable_volumes(ledger.service.name, spec, index).values()
    )


# -- one instance -----------------------------------------------------------------------------


def _pod(
    ledger: Ledger,
    name: str,
    held: _Holding,
    seen: Mapping[str, SeenTask],
    executor: Json | None,
) -> Pod:
    type_, index = type_and_index(name)
    spec = ledger.service.pod(type_)
    tasks = tuple(
        _task(task, seen[task.name], spec, ledger.target_id)
        for task in spec.tasks
        if task.name in seen
    )
    spared = {
        task.name: ledger.target_id
        for task in spec.tasks
        if task.name not in seen and spec.ends(task.name) and spec.keeps_data
    }
    return Pod(
        type_,
        index,
        reservation=_reservation(ledger.service, held, _ports(spec, held, seen)),
        tasks=tasks,
        executor=_without_allocation(executor) if executor else None,
        spared=spared,
    )


def _task(spec: TaskSpec, seen: SeenTask, pod: PodSpec, target_id: str) -> Task:
    """Return the record of its last launch. What has ended starts as svc.yml says, if it does."""
    labels, status = seen.labels, seen.status
    state = status.state if status else TaskState.STAGING
    checked = status is not None and (not status.has_check or status.check_exit_code == 0)
    ends, _, signer = labels.get("certificate", "").partition(" ")
    own_ip = status.container_ip if status and not pod.uses_host_ports else None
    task = Task(
        name=spec.name,
        id=seen.id,
        config_id=labels["target_configuration"] if _lives(seen) else target_id,
        state=state,
        ready=state is TaskState.RUNNING and checked,
        since=seen.last,
        launched=seen.first,
        run=labels.get("run", ""),
        ip=own_ip,
        paused=labels.get("paused") == "true",
        certified=Certified(float(ends), signer) if signer else None,
    )
    return replace(task, reached=task.config_id) if at_goal(spec, task) else task


def _ports(spec: PodSpec, held: _Holding, seen: Mapping[str, SeenTask]) -> tuple[Port, ...]:
    """Return the ports by task and name. Those of tasks that are forgotten get what is left."""
    numbers: dict[tuple[str, str], int] = {}
    for task in spec.tasks:
        if task.name in seen:
            for port in spec.resources(task).ports:
                if port.name in seen[task.name].ports:
                    key = spec.resources(task).id, port.name
                    numbers[key] = seen[task.name].ports[port.name]
    reserved = {
        number
        for resource in held.resources
        for first, last in resource.ranges
        for number in range(first, last + 1)
    }
    left = sorted(reserved - set(numbers.values()))
    for of in spec.reserved_sets:
        for port in sorted(of.ports, key=lambda port: port.port == 0):
            if (of.id, port.name) not in numbers and left:
                number = port.port if port.port in left else left[0]
                left.remove(number)
                numbers[of.id, port.name] = number
    return tuple(
        Port(task.name, port.name, numbers[key], on_host=numbers[key] in reserved)
        for task in spec.tasks
        for port in spec.resources(task).ports
        if (key := (spec.resources(task).id, port.name)) in numbers
    )


def _reservation(service: ServiceSpec, held: _Holding, ports: tuple[Port, ...]) -> Reservation:
    agent = held.agent
    amounts: dict[str, float] = defaultdict(float)
    for resource in held.resources:
        if resource.persistence_id is None:
            amounts[resource.name] = round(amounts[resource.name] + resource.amount, 3)
    role = held.resources[0].role or ""
    return Reservation(
        resource_id=held.id,
        agent_id=agent.id,
        hostname=agent.hostname,
        ip=agent.ip,
        region=agent.region,
        zone=agent.zone,
        attributes=agent.attributes,
        cpus=amounts["cpus"],
        memory_mb=amounts["mem"],
        gpus=amounts["gpus"],
        ports=ports,
        volumes=tuple(
            Volume(
                id=resource.persistence_id,
                resource_id=resource.labels[RESOURCE_ID],
                path=resource.container_path or "",
                size_mb=resource.amount,
                source=resource.source.raw if resource.source else None,
                provider_id=resource.provider_id,
            )
            for resource in held.resources
            if resource.persistence_id is not None
        ),
        confirmed=True,
        used=True,
        pre_reserved_role=ANY_ROLE if role == service.role else role.rpartition("/")[0],
        framework_id=held.resources[0].labels[FRAMEWORK_ID],
    )


def _retired(service: ServiceSpec, name: str, held: _Holding, now: float) -> Retired:
    former = Pod(*type_and_index(name), reservation=_reservation(service, held, ()))
    return Retired(held.id, former, FOUND, now)


def _without_allocation(executor: Json) -> Json:
    """Return the ExecutorInfo as it was launched: tasks that join it must repeat it exactly.

    The master adds to each resource whom it is allocated to, and its role in the former format.
    """
    added = ("allocation_info", "role", "reservation")
    resources = [
        {key: value for key, value in resource.items() if key not in added}
        for resource in executor.get("resources", ())
    ]
    return {**executor, "resources": resources}


def _spared_words(ledger: Ledger, pod: Pod, seen: Mapping[str, SeenTask]) -> Iterator[str]:
    """Yield which tasks count as done although nobody tells that they were."""
    told = {name for task in seen.values() for name in task.labels.get("done", "").split(",")}
    planned = planned_tasks(ledger.service, pod.type, pod.index)
    guessed = [name for name in pod.spared if name in planned and name not in told]
    if guessed:
        yield (
            f"{', '.join(guessed)} of {pod.name} will not run again on its data, although Mesos has"
            f" forgotten whether it was done. To run it: `holdfast plan restart deploy` with its"
            " phase and step"
        )


# -- configurations ---------------------------------------------------------------------------


def _add_configs(ledger: Ledger, latest: Mapping[str, Mapping[str, SeenTask]]) -> set[str]:
    """Record each configuration that something runs with, as far as it can be known.

    A pod that asks for the same as in svc.yml is taken from there; others get a mark, so that they
    differ. Returns the instances that run with something else than svc.yml.
    """
    asked = {pod.type: pod_config_id(running_part(pod)) for pod in ledger.service.pods}
    unlike: dict[str, set[str]] = {}
    differing = set()
    for name, tasks in latest.items():
        type_ = type_and_index(name)[0]
        for task in filter(_lives, tasks.values()):
            types = unlike.setdefault(task.labels["target_configuration"], set())
            if task.labels.get("pod_configuration") != asked[type_]:
                types.add(type_)
                differing.add(name)
    for id_, types in unlike.items():
        if id_ != ledger.target_id:
            pods = [_marked(pod, id_) if pod.type in types else pod for pod in ledger.service.pods]
            ledger.put_config(id_, replace(ledger.service, pods=tuple(pods)))
    return differing


def _marked(pod: PodSpec, config: str) -> PodSpec:
    """Return the pod with other servers. What ends by itself stays the same: it has worked on the
    data, and must not do so again."""
    tasks = tuple(
        replace(task, env={**task.env, UNKNOWN_CONFIG: config})
        if task.goal is Goal.RUNNING
        else task
        for task in pod.tasks
    )
    return replace(pod, tasks=tasks)


def _deployed(ledger: Ledger) -> set[str]:
    return {name for name, pod in ledger.pods.items() if pod.deployed is not None}
