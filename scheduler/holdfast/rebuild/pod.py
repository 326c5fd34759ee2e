"""Makes the record of one pod instance, and says what of it Mesos could not confirm."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import replace

from holdfast.core.placement.owner import RESOURCE_ID
from holdfast.core.placement.ports import OWN_ADDRESS_PORTS
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.encryption import encryption_from_labels
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.reservations import Port, Reservation, Volume
from holdfast.core.records.step_status import is_at_goal, planned_tasks
from holdfast.core.records.task_records import Task, TaskCertificates
from holdfast.mesos.messages import Json, TaskState
from holdfast.rebuild.choices import RIGHT_FILE, CannotRebuild
from holdfast.rebuild.cluster import SeenTask
from holdfast.rebuild.configs import POD_CONFIG, Definition, config_of, definition_of
from holdfast.rebuild.holdings import Holding
from holdfast.rebuild.instances import Instance
from holdfast.service.instance_names import type_and_index
from holdfast.service.model import ANY_ROLE, PodSpec, PortSpec, ServiceSpec, TaskSpec
from holdfast_executor.contract.replicated import replicated_ids

FOUND = Cause(CauseCode.REBUILT, "it was there when the lost records were made again")

Launches = Mapping[str, SeenTask]
"""The last launch of each task, by its name in svc.yml."""


def last_launches(instance: Instance, spec: PodSpec, held: Holding) -> Launches:
    """Return those on this reservation: what a task did elsewhere is not on these volumes.

    Raises CannotRebuild if something runs that would have no record.
    """
    known = {task.name for task in spec.tasks}
    found: dict[str, SeenTask] = {}
    for task in sorted(instance.tasks, key=lambda task: (task.is_active, task.launched)):
        name = instance.short_name(task)
        if task.is_active and name not in known:
            raise CannotRebuild(f"{task.name} runs, but this svc.yml lacks that task. {RIGHT_FILE}")
        if name in found and found[name].is_active:
            raise CannotRebuild(f"{task.name} runs twice. Try again when one of them has ended")
        if name in known and (task.is_active or held.has_run(task)):
            found[name] = task
    served = max((t.launched for name, t in found.items() if not spec.ends(name)), default=0.0)
    # An operator may have skipped a task that failed before a server started. It must not return.
    failed = {name for name, t in found.items() if not (t.lives or t.state is TaskState.FINISHED)}
    skipped = {name for name in failed if spec.ends(name) and found[name].launched < served}
    return {name: task for name, task in found.items() if name not in skipped}


def pod_record(ledger: Ledger, instance: Instance, held: Holding, seen: Launches) -> Pod:
    """Return the record of the instance on that reservation. Raises CannotRebuild."""
    type_, index = type_and_index(instance.name)
    spec = ledger.service.pod(type_)
    tasks = tuple(
        _task(task, seen[task.name], spec, ledger) for task in spec.tasks if task.name in seen
    )
    spared = {
        task.name: ledger.target_id
        for task in spec.tasks
        if task.name not in seen and spec.ends(task.name) and spec.keeps_data
    }
    ports = _ports(spec, held, seen)
    asked = {(task.name, port.name) for task in spec.tasks for port in spec.resources(task).ports}
    if instance.executors and (lacking := asked - {(port.task, port.name) for port in ports}):
        # A task that fails joins the running executor, and can only use what is reserved.
        task_name, port_name = min(lacking)
        raise CannotRebuild(
            f"{instance.name} runs without the port {port_name} that this svc.yml gives"
            f" {task_name}. Give the svc.yml that it was launched with, and update afterwards"
        )
    executor = _without_allocation(instance.executors[0].info) if instance.executors else None
    return Pod(
        type_,
        index,
        reservation=_reservation(ledger.service, held, ports),
        tasks=tasks,
        executor=executor,
        tasks_counted_as_done=spared,
        replicated_volume_ids=tuple(replicated_ids(executor or {}).values()),
    )


def retired_record(service: ServiceSpec, name: str, held: Holding, now: float) -> Retired:
    """Return the record of a reservation that the instance has left behind."""
    former = Pod(*type_and_index(name), reservation=_reservation(service, held, ()))
    return Retired(held.id, former, FOUND, now)


def unconfirmed(ledger: Ledger, pod: Pod, seen: Launches) -> Iterator[str]:
    """Yield where the record takes the safe side because Mesos does not tell, and what to do."""
    spec = ledger.service.pod(pod.type)
    told = {name for task in seen.values() for name in task.labels.get("done", "").split(",")}
    planned = planned_tasks(ledger.service, pod.type, pod.index)
    if spared := [
        name for name in pod.tasks_counted_as_done if name in planned and name not in told
    ]:
        yield (
            f"{', '.join(spared)} of {pod.name} will not run again on its data, although Mesos has"
            " forgotten whether it was done. To run it: `holdfast plan restart deploy` with its"
            " phase and step"
        )
    if pod.reservation is not None:
        known = _known_ports(spec, seen)
        chosen = {
            port.number: port.name
            for port in pod.reservation.ports
            if (spec.resources(spec.task(port.task)).id, port.name) not in known
        }
        static = {port.port for of in spec.reserved_sets for port in of.ports}
        if len(dynamic := sorted(chosen.keys() - static)) > 1:
            listed = ", ".join(f"{chosen[number]} gets {number}" for number in dynamic)
            yield f"Mesos has forgotten which port of {pod.name} had which number: {listed}"
    for task in pod.tasks:
        if task.state is not TaskState.RUNNING or POD_CONFIG in seen[task.name].labels:
            continue
        if not task.ready:
            yield (
                f"{task.name} of {pod.name} is not ready, and Mesos does not tell whether it is"
                f" paused. If it is, `holdfast pod pause {pod.name}` keeps it so, and `holdfast pod"
                f" restart {pod.name}` starts it"
            )
        if spec.task(task.name).transport_encryption:
            yield (
                f"Mesos does not tell when the certificate of {task.name} of {pod.name} expires, so"
                f" it is not renewed until you type `holdfast pod restart {pod.name}`"
            )


def _task(spec: TaskSpec, seen: SeenTask, pod: PodSpec, ledger: Ledger) -> Task:
    """Return the record of its last launch."""
    labels, status = seen.labels, seen.status
    if status is None or status.state is not TaskState.RUNNING:
        checked = False
    elif status.has_check:
        checked = status.check_exit_code == 0
    else:  # with another definition it may have no check
        other = definition_of(seen, ledger, pod.type) is not Definition.SAME
        checked = spec.readiness_check is None or other
    ends, _, signer = labels.get("certificate", "").partition(" ")
    paused = labels.get("paused") == "true"
    task = Task(
        name=spec.name,
        id=seen.id,
        config_id=config_of(seen, pod.ends(spec.name), ledger, pod.type),
        state=seen.state,
        ready=seen.state is TaskState.RUNNING and checked and not paused,
        since=seen.last,
        launched_at=seen.first,
        plan_run=labels.get("run", ""),
        ip=status.container_ip if status and not pod.uses_host_ports else None,
        paused=paused,
        certificates=TaskCertificates(float(ends), signer) if signer else None,
    )
    return replace(task, goal_reached_under=task.config_id) if is_at_goal(spec, task) else task


def _known_ports(spec: PodSpec, seen: Launches) -> dict[tuple[str, str], int]:
    """Return the numbers that the tasks tell, by resource set and name. Later launches count."""
    launches = sorted(seen.items(), key=lambda item: (item[1].is_active, item[1].launched))
    return {
        (of.id, port.name): task.ports[port.name]
        for name, task in launches
        for of in (spec.resources(spec.task(name)),)
        for port in of.ports
        if port.name in task.ports
    }


def _ports(spec: PodSpec, held: Holding, seen: Launches) -> tuple[Port, ...]:
    """Return the ports by task and name. Those of tasks that are forgotten get what is left."""
    numbers = _known_ports(spec, seen)
    reserved = {
        number
        for resource in held.resources
        for first, last in resource.ranges
        for number in range(first, last + 1)
    }
    first, last = OWN_ADDRESS_PORTS
    free = reserved if spec.uses_host_ports else set(range(first, last + 1))
    left = sorted(free - set(numbers.values()))
    wanted = [(of.id, port) for of in spec.reserved_sets for port in of.ports]
    # Those with the least choice first.
    for set_id, port in sorted(wanted, key=lambda item: (not item[1].port, not item[1].ranges)):
        if (set_id, port.name) in numbers:
            continue
        number = next((each for each in left if _suits(port, each)), None)
        if number is not None:
            left.remove(number)
            numbers[set_id, port.name] = number
        elif port.port and not spec.uses_host_ports:
            numbers[set_id, port.name] = port.port
    return tuple(
        Port(task.name, port.name, numbers[key], on_host=numbers[key] in reserved)
        for task in spec.tasks
        for port in spec.resources(task).ports
        if (key := (spec.resources(task).id, port.name)) in numbers
    )


def _suits(port: PortSpec, number: int) -> bool:
    if port.port:
        return number == port.port
    return not port.ranges or any(each.begin <= number <= each.end for each in port.ranges)


def _reservation(service: ServiceSpec, held: Holding, ports: tuple[Port, ...]) -> Reservation:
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
                encryption=encryption_from_labels(resource.labels),
                new_key=resource.new_key,
            )
            for resource in held.resources
            if resource.persistence_id is not None
        ),
        confirmed=True,
        used=True,
        pre_reserved_role=ANY_ROLE if role == service.role else role.rpartition("/")[0],
        framework_id=held.framework_id,
        new_key=min(held.resources, key=lambda each: each.name == "disk").new_key,
    )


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
