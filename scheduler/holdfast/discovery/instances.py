"""Finds the instances behind an endpoint: their addresses, and whether clients can use them."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from holdfast.core.progress.replicated import is_fenced
from holdfast.core.records.addresses import reservation_and_address
from holdfast.core.records.task_records import Task
from holdfast.core.view import View
from holdfast.discovery.leader_watch import Leaders, NotAsked, waits_for_permission
from holdfast.netloc import netloc
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.model import Goal, PodSpec, PortSpec, TaskSpec
from holdfast.service.task_env import task_host


@dataclass(frozen=True, slots=True)
class Listener:
    """An instance with an agent, and where it listens.

    `ip` is None while its container has no address yet; `port` is None for an endpoint without one.
    `host` is its name in DC/OS's DNS. `task` is the task that listens, if it was ever launched.
    `spec` is the advertised port. It is `fenced` if a later launch has taken its replicated volume:
    it may still answer, but cannot write.
    """

    instance: str
    ip: str | None
    port: int | None
    host: str
    task: Task | None
    spec: PortSpec | None = None
    fenced: bool = False

    @property
    def address(self) -> str | None:
        """Return `ip:port`, or the address alone if there is no port."""
        if self.ip is None or self.port is None:
            return self.ip
        return netloc(self.ip, self.port)

    @property
    def name(self) -> str:
        """Return `host:port`, or the host alone if there is no port."""
        return self.host if self.port is None else f"{self.host}:{self.port}"

    @property
    def ready(self) -> bool:
        """Return whether it serves clients, and nobody is stopping it."""
        runs = self.task is not None and self.task.running and not self.fenced
        return runs and self.ip is not None

    @property
    def lost(self) -> bool:
        """Return whether it was ready when Mesos lost contact to its agent. It may still serve."""
        task = self.task
        if task is None or self.ip is None or task.stop_cause is not None or self.fenced:
            return False
        return task.uncertain and task.ready


def _advertised(view: View, name: str, also_down: bool) -> Iterator[Listener]:
    """Yield the instances that listen on an advertised port, or `also_down` those that should."""
    listening = {pod.type: list(_advertising(pod, name)) for pod in view.service.pods}
    for pod, index in view.service.instances():
        record = view.pods.get(f"{pod.type}-{index}") if listening[pod.type] else None
        if record is None or record.reservation is None:
            continue
        for task, port in listening[pod.type]:
            number = record.reservation.task_ports(task.name).get(name)
            runs = record.server(task.name)
            if number is None:
                continue
            if runs is not None and not runs.dead and not runs.stop_cause:
                launched = view.spec_at_launch(record, runs)  # Mesos uses the name from the launch
            elif also_down and task.goal is Goal.RUNNING:
                launched = pod
            else:
                continue
            host = task_host(view.service, launched, index, launched.task(task.name), view.domains)
            own = runs.ip if runs else None
            ip = record.reservation.ip if pod.uses_host_ports else own
            fenced = is_fenced(view, record)
            if also_down or not fenced:
                yield Listener(record.name, ip, number, host, runs, port, fenced)


def _advertising(pod: PodSpec, name: str) -> Iterator[tuple[TaskSpec, PortSpec]]:
    for task in pod.tasks:
        ports = pod.resources(task).ports
        if port := next((port for port in ports if port.name == name and port.advertise), None):
            yield task, port


def _of_endpoint(view: View, spec: EndpointSpec, also_down: bool) -> Iterator[Listener]:
    """Yield the instances of an endpoint that the service defines, whether they run or not."""
    assert spec.pod is not None, "it is no text"
    pod = view.service.pod(spec.pod)
    for index in range(pod.count if spec.count is None else min(spec.count, pod.count)):
        held, ip = reservation_and_address(view.pods, pod, index)
        name = f"{pod.type}-{index}"
        if held is not None and ip is None and also_down:
            ip = next((each.ip for each in view.pods[name].servers if each.ip), None)
        if held is None or ip is None:
            continue
        port = next((port for port in held.ports if port.name == spec.port), None)
        if spec.port is not None and port is None:
            continue
        task = _task(pod, port.task if port else None)
        host = task_host(view.service, pod, index, task, view.domains)
        number = port.number if port else None
        record = view.pods[name]
        yield Listener(
            name, ip, number, host, record.server(task.name), fenced=is_fenced(view, record)
        )


def _task(pod: PodSpec, name: str | None) -> TaskSpec:
    """Return the task of that name, or else the first one."""
    return next((task for task in pod.tasks if task.name == name), pod.tasks[0])


def advertised_names(view: View) -> set[str]:
    """Return the names of all advertised ports, also unused ones."""
    return {
        port.name
        for pod in view.service.pods
        for task in pod.tasks
        for port in pod.resources(task).ports
        if port.advertise
    }


def endpoint_spec(view: View, name: str) -> EndpointSpec | None:
    """Return the endpoint of that name, if the service defines it."""
    return next((each for each in view.service.endpoints if each.name == name), None)


def leader_of(view: View, name: str, leaders: Leaders) -> str | None:
    """Return the instance that leads, if the endpoint has a `role`. Raises Undecided."""
    spec = endpoint_spec(view, name)
    if spec is None or spec.role is None:
        return None
    if waits_for_permission(view, spec.role):
        raise NotAsked(name)
    return leaders.leader(view.service.name, name)


def listeners(view: View, name: str, *, also_down: bool = False) -> Sequence[Listener]:
    """Return all instances of an endpoint that is no text.

    For monitoring, `also_down` adds those whose task has ended, at their last address.
    """
    spec = endpoint_spec(view, name)
    if spec is None:
        return tuple(_advertised(view, name, also_down))
    return tuple(_of_endpoint(view, spec, also_down))


def serving(view: View, name: str, leaders: Leaders) -> Sequence[Listener]:
    """Return the instances that clients should use now; the leader alone if the endpoint has a
    `role`. Raises Undecided.
    """
    found = listeners(view, name)
    spec = endpoint_spec(view, name)
    if spec is not None and spec.role is not None:
        leader = leader_of(view, name, leaders)  # it has answered
        return tuple(e for e in found if e.instance == leader and (e.ready or e.lost))
    if spec is not None and spec.only_if:
        passing = leaders.passing(view.service.name, name)
        return tuple(e for e in found if e.task and e.task.id in passing and (e.ready or e.lost))
    # A master that loses all agents must not take all servers from everybody.
    ready = tuple(each for each in found if each.ready)
    return ready or tuple(each for each in found if each.lost)


def names_with_ports(view: View) -> list[str]:
    """Return the names of all endpoints that have a port."""
    own = {spec.name for spec in view.service.endpoints if spec.port is not None}
    return sorted(own | advertised_names(view))
