"""Reads a dcos-commons service from ZooKeeper for an adoption, and keeps its scheduler stopped.

In an adoption, Holdfast takes over the instances of this *old service* in place. The old scheduler
must not run meanwhile, or it would restart the instances that Holdfast has stopped. Holdfast
prevents that with a *fence*: a permanent lease in the old scheduler's own lock.

The layout in ZooKeeper is that of StateStore, ConfigStore, FrameworkStore and CuratorLocker in
the source of dcos-commons.
"""

import contextlib
import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence

from kazoo.exceptions import KazooException, NoAuthError, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError

from holdfast.adoption.errors import NoAnswer
from holdfast.adoption.protobuf import Message
from holdfast.core.effects import OldSchedulerAction
from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.survey import OldInstance, OldService
from holdfast.mesos.messages import RESOURCE_ID, Json
from holdfast.zookeeper.client import FailFastClient

ROOT_PREFIX = "/dcos-service-"
"""The start of the ZooKeeper path of each service of dcos-commons."""

LEASES = "lock/leases"
"""Below the service's path: a node for each scheduler that holds the lock or waits for it."""

FENCE = f"{LEASES}/holdfast"
"""Holdfast's lease. The old scheduler exits at its start while another lease than its own exists.
This node is not ephemeral, so it outlasts a restart of Holdfast."""

CONNECT_SECONDS = 5.0
"""The time limit for connecting to ZooKeeper."""

KillTasks = Callable[[str, Sequence[str]], None]
"""Kills tasks in Mesos. The arguments are the framework id and the task ids."""

# Field numbers of mesos.proto. A tuple is a path through nested messages.
_ID_VALUE = 1  # FrameworkID.value
_TASK_NAME = 1  # TaskInfo.name
_TASK_ID = (2, 1)  # TaskInfo.task_id.value
_TASK_AGENT_ID = (3, 1)  # TaskInfo.slave_id.value
_TASK_RESOURCES = 4  # TaskInfo.resources
_EXECUTOR_RESOURCES = (5, 5)  # TaskInfo.executor.resources
_TASK_LABELS = 10  # TaskInfo.labels
_TASK_PORTS = (11, 6, 1)  # TaskInfo.discovery.ports.ports
_PORT_NUMBER = 1  # Port.number
_PORT_NAME = 2  # Port.name
_PERSISTENCE_ID = (7, 1, 1)  # Resource.disk.persistence.id
_RESERVATION = 8  # Resource.reservation, the form before reservation refinement
_RESERVATIONS = 13  # Resource.reservations
_RESERVATION_LABELS = 2  # ReservationInfo.labels


class DcosCommons:
    """The old service, as it is stored below `root`. `act` and `read` may raise NoAnswer."""

    def __init__(self, client: FailFastClient, root: str, kill: KillTasks) -> None:
        self._client = client
        """The client of the old service's ZooKeeper. It connects at its first use."""
        self._root = root
        """The path of the service, such as /dcos-service-kafka."""
        self._kill_tasks = kill

    def close(self) -> None:
        """Disconnect from ZooKeeper."""
        self._client.stop()
        self._client.close()

    def act(self, action: OldSchedulerAction) -> None:
        """Set or remove the fence if the action says so, and then kill the tasks that it names."""
        framework_id = None
        with self._connected():
            if action.fence:
                # An operator may have deleted the lock's folders, to let the old scheduler start.
                self._client.make_path(f"{self._root}/{FENCE}")
            elif action.fence is not None:
                with contextlib.suppress(NoNodeError):
                    self._client.delete(f"{self._root}/{FENCE}")
            if action.kill:
                framework_id = self._read_nodes(["FrameworkID"]).get("FrameworkID")
        if framework_id:
            self._kill_tasks(Message(framework_id).text(_ID_VALUE), action.kill)

    def read(self) -> OldService:
        """Return the service's instances, and whether its scheduler runs or is fenced."""
        with self._connected():
            self._client.sync(self._root)  # this ZooKeeper server may lag behind the leader
            tasks = [f"Tasks/{name}/TaskInfo" for name in self._children("Tasks")]
            nodes = self._read_nodes(
                ["FrameworkID", "ConfigTarget", "Properties/uninstalling", *tasks]
            )
            target = nodes.get("ConfigTarget", b"").decode()
            nodes |= self._read_nodes([f"Configurations/{target}"] if target else [])
            leases = [f"{self._root}/{LEASES}/{name}" for name in self._children(LEASES)]
            created = {path: stat.czxid for path, (_, stat) in self._client.get_each(leases)}

        fence_created = created.pop(f"{self._root}/{FENCE}", None)
        if fence_created is None:
            return read_service(nodes, runs=bool(created), fenced=False)
        # A scheduler whose lease is younger than the fence only waits for the lock.
        runs = any(lease_created < fence_created for lease_created in created.values())
        return read_service(nodes, runs=runs, fenced=True)

    @contextlib.contextmanager
    def _connected(self) -> Iterator[None]:
        """Connect to ZooKeeper, and turn its errors in the block into NoAnswer."""
        try:
            self._client.start(CONNECT_SECONDS)
            yield
        except NoAuthError as error:
            why = f"ZooKeeper does not let the scheduler use {self._root}. Change its ACLs"
            raise NoAnswer(why) from error
        except (KazooException, KazooTimeoutError) as error:
            raise NoAnswer(f"the old service's ZooKeeper does not answer: {error!r}") from error

    def _children(self, path: str) -> list[str]:
        """Return the sorted children of a node below the root. A missing node has none."""
        listings = self._client.get_children_of_each([f"{self._root}/{path}"])
        return sorted(name for _, names in listings for name in names)

    def _read_nodes(self, paths: Sequence[str]) -> dict[str, bytes]:
        """Return the data of those nodes that exist, by their paths below the root."""
        nodes = self._client.get_each([f"{self._root}/{path}" for path in paths])
        return {path.removeprefix(f"{self._root}/"): data or b"" for path, (data, _) in nodes}


def read_service(nodes: Mapping[str, bytes], runs: bool, fenced: bool) -> OldService:
    """Parse the service from the data of its nodes, which are keyed by their paths below the root.

    `runs` says that the old scheduler holds its lock, and `fenced` that the fence exists.
    The result's `obstacles` are the reasons against beginning an adoption.
    Raises LookupError or ValueError if a node has an unexpected form.
    """
    target = nodes.get("ConfigTarget", b"").decode()
    if f"Configurations/{target}" not in nodes or "FrameworkID" not in nodes:
        not_found = (
            "ZooKeeper has no service of dcos-commons at that path. Check the URL, which has __ for"
            " each slash within the name. Services that share a scheduler can only be copied"
        )
        return OldService(OldScheduler.DCOS_COMMONS, fenced=fenced, obstacles=(not_found,))

    config = json.loads(nodes[f"Configurations/{target}"])
    pod_specs = {pod["type"]: pod for pod in config["pod-specs"]}
    is_uninstalling = nodes.get("Properties/uninstalling") == b"true"
    instances = {}
    server_tasks = []
    for (pod_type, index), tasks in _tasks_by_instance(nodes).items():
        name, pod_spec = f"{pod_type}-{index}", pod_specs.get(pod_type, {})
        instances[name] = _parse_instance(name, index, tasks, pod_spec, is_uninstalling)
        server_tasks += _server_tasks(name, tasks, pod_spec)

    count = sum(pod["count"] for pod in pod_specs.values())
    obstacles = []
    if len(instances) < count or not all(_runs_config(task, target) for task in server_tasks):
        obstacles.append("the old service's deploy plan is not complete. Let it end first")
    if config.get("replacement-failure-policy"):
        obstacles.append(
            "the old scheduler replaces failed pods by itself, and would start an adopted one again"
            " on an EMPTY volume. First update it without its replacement failure policy"
        )
    if runs:
        obstacles.append(
            "the old scheduler runs. Stop it without uninstalling: `dcos marathon app stop"
            f" {config['name']}`. Its tasks keep running"
        )
    framework_id = Message(nodes["FrameworkID"]).text(_ID_VALUE)
    return OldService(
        OldScheduler.DCOS_COMMONS, framework_id, instances, count, runs, fenced, tuple(obstacles)
    )


def _tasks_by_instance(nodes: Mapping[str, bytes]) -> dict[tuple[str, int], list[Message]]:
    """Return the stored TaskInfos, by the pod type and the index of their instance."""
    tasks: dict[tuple[str, int], list[Message]] = defaultdict(list)
    for path, data in nodes.items():
        if path.startswith("Tasks/"):
            task = Message(data)
            labels = task.labels(_TASK_LABELS)
            tasks[labels["task_type"], int(labels["index"])].append(task)
    return tasks


def _runs_config(task: Message, config_id: str) -> bool:
    """Return whether the task was launched with that configuration of the old service."""
    return task.labels(_TASK_LABELS).get("target_configuration") == config_id


def _server_tasks(instance: str, tasks: Sequence[Message], pod_spec: Json) -> list[Message]:
    """Return the tasks that have the goal RUNNING and were launched, which gave them an id."""
    specs = pod_spec.get("task-specs", ())
    names = {f"{instance}-{spec['name']}" for spec in specs if spec["goal"] == "RUNNING"}
    return [task for task in tasks if task.text(_TASK_NAME) in names and task.text(*_TASK_ID)]


def _parse_instance(
    name: str, index: int, tasks: Sequence[Message], pod_spec: Json, is_uninstalling: bool
) -> OldInstance:
    """Parse one pod instance from its TaskInfos and the configuration of its pod type."""
    resources: list[Message] = []
    ports = {}
    for task in tasks:
        resources += task.all(_TASK_RESOURCES) + task.all(*_EXECUTOR_RESOURCES)
        for port in task.all(*_TASK_PORTS):
            ports[port.text(_PORT_NAME)] = port.number(_PORT_NUMBER)

    volume_ids, resource_ids = set(), set()
    for resource in resources:
        if volume_id := resource.text(*_PERSISTENCE_ID):
            volume_ids.add(volume_id)
        for reservation in resource.all(_RESERVATION) + resource.all(_RESERVATIONS):
            if resource_id := reservation.labels(_RESERVATION_LABELS).get(RESOURCE_ID):
                resource_ids.add(resource_id)

    return OldInstance(
        name,
        tasks[0].text(*_TASK_AGENT_ID),
        frozenset(volume_ids),
        frozenset(resource_ids),
        tuple(ports.items()),
        len(_server_tasks(name, tasks, pod_spec)),
        user=pod_spec.get("user") or "",
        image=pod_spec.get("image") or "",
        doomed=_why_volumes_will_be_destroyed(index, tasks, pod_spec, is_uninstalling) or "",
    )


def _why_volumes_will_be_destroyed(
    index: int, tasks: Sequence[Message], pod_spec: Json, is_uninstalling: bool
) -> str | None:
    """Return why the old scheduler would destroy the instance's volumes at its next start."""
    if is_uninstalling:
        return "is being uninstalled"
    if any(task.labels(_TASK_LABELS).get("permanently-failed") == "true" for task in tasks):
        return "is being replaced"
    if index >= pod_spec.get("count", 0):
        return "is being decommissioned"
    return None
