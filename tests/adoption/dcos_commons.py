"""A scheduler of dcos-commons with one pod type, after the source of 0.58.0 and 0.57.0."""

import json
import uuid

import requests
from kazoo.client import KazooClient

from holdfast.mesos import calls, operations
from holdfast_executor.contract.launch import TaskLaunch
from tests.adoption import recorded
from tests.adoption.framework import ACTIVE, OldFramework

EXECUTOR = {"cpus": 0.1, "disk": 256.0, "mem": 32.0}


class Locked(Exception):
    """The real scheduler exits with 8 (CuratorLocker)."""


class DcosCommons(OldFramework):
    """Runs `count` pods, whose one `task` has a volume `data` and these `ports` by name.

    With `spares_others`, as from 0.57.3 on, its labels name the framework.
    """

    def __init__(
        self,
        cluster,
        folder,
        cmd,
        ports,
        *,
        name="db",
        pod="node",
        task="server",
        count=2,
        amounts=(0.2, 64.0, 50.0),
        disk="ROOT",
        hosts=None,
        ready=None,
        spares_others=True,
        principal=None,
        access=None,
    ):
        super().__init__(cluster, folder, f"{name}-role", principal or f"{name}-principal", access)
        self.name, self.pod, self.task, self.count = name, pod, task, count
        self.cmd, self.ready, self.ports, self.disk = cmd, ready, ports, disk
        self.amounts, self.spares_others = amounts, spares_others
        self.hosts = hosts or [each.ip for each in cluster.agents] * count
        self.root = f"/dcos-service-{name}"
        self.source = f"zk://{cluster.zookeeper_address}{self.root}"
        self.target = str(uuid.uuid4())
        self.infos, self.statuses, self.uninstalls = {}, {}, False
        self._zookeeper = None

    def info(self):
        real = recorded("dcos-commons-0.58.0")["framework"]
        del real["id"]
        return real | {"name": self.name, "role": self.role, "principal": self.principal}

    def start(self, uninstall=False):
        zookeeper = self._zookeeper = KazooClient(self.cluster.zookeeper_address)
        zookeeper.start()
        leases = f"{self.root}/lock/leases"
        lease = f"{leases}/_c_{uuid.uuid4()}-lease-"
        zookeeper.create(lease, b"127.0.0.1", ephemeral=True, sequence=True, makepath=True)
        if len(zookeeper.get_children(leases)) > 1:  # InterProcessSemaphoreV2 counts all children
            self.stop()
            raise Locked
        tasks = [{"name": self.task, "goal": "RUNNING"}]
        pod = {"type": self.pod, "user": "root", "count": self.count, "image": None}
        config = {"name": self.name, "role": self.role, "principal": self.principal}
        config |= {"replacement-failure-policy": None, "pod-specs": [pod | {"task-specs": tasks}]}
        self._store(f"Configurations/{self.target}", json.dumps(config).encode())
        self._store("ConfigTarget", self.target.encode())
        self._store("SchemaVersion", b"1")
        self._store("servicename", self.name.encode())
        if uninstall:
            self._store("Properties/uninstalling", b"true")
        self.uninstalls, self.statuses = uninstall, {}
        self.subscribe()
        self._store("FrameworkID", field(1, self.id))
        return self

    def stop(self):
        super().stop()
        if self._zookeeper is not None:
            self._zookeeper.stop()
            self._zookeeper.close()
            self._zookeeper = None

    def remove_other_leases(self):
        """Do what an operator may do when the scheduler does not get its lock."""
        zookeeper = KazooClient(self.cluster.zookeeper_address)
        zookeeper.start()
        zookeeper.delete(f"{self.root}/lock", recursive=True)
        zookeeper.stop()

    def replace(self, index, host):
        """POST /v1/pod/NAME/replace: the pod gets new reservations, and the former ones are
        released when they are offered."""
        with self.lock:
            del self.infos[index]
            self.hosts[index] = host

    def tear_down(self):
        """Remove the service without its uninstall: end the framework, and delete its records."""
        self.stop()
        url = f"{self.cluster.leader()}/teardown"
        requests.post(url, data={"frameworkId": self.id}, timeout=30).raise_for_status()
        zookeeper = KazooClient(self.cluster.zookeeper_address)
        zookeeper.start()
        zookeeper.delete(self.root, recursive=True)
        zookeeper.stop()

    def _store(self, path, data):
        self._zookeeper.ensure_path(f"{self.root}/{path}")
        self._zookeeper.set(f"{self.root}/{path}", data)

    def task_ids(self):
        return [info["task_id"]["value"] for info in self.infos.values()]

    def is_ready(self, index):
        info = self.infos.get(index)
        status = info and self.statuses.get(info["task_id"]["value"])
        runs = bool(status) and status.state == "TASK_RUNNING"
        return runs and (self.ready is None or status.check_exit_code == 0)

    def is_deployed(self):
        return all(map(self.is_ready, range(self.count)))

    def on_status(self, status):
        self.statuses[status.task_id] = status
        if self.uninstalls and status.state in ACTIVE:
            self.connection.call(calls.kill(status.task_id, None))

    def on_offer(self, offer):
        offered = {r.labels["resource_id"]: r for r in offer.resources if is_sdks(r.raw)}
        known = {id_ for info in self.infos.values() for id_ in resource_ids(info)}
        # DefaultScheduler.getUnexpectedResources, and ResourceUtils.isProcessable
        yield from self.release(
            each
            for id_, each in offered.items()
            if (self.uninstalls or id_ not in known)
            and not (self.spares_others and each.labels.get("framework_id", self.id) != self.id)
        )
        if self.uninstalls:
            return
        for index, info in self.infos.items():
            status = self.statuses.get(info["task_id"]["value"])
            has_ended = status and status.state not in (*ACTIVE, "TASK_UNREACHABLE")
            if has_ended and resource_ids(info) <= offered.keys():
                now = [offered[labels_of(r)["resource_id"]].raw for r in resources_of(info)]
                own = len(info["resources"])
                yield self._launch(index, offer, now[:own], now[own:], info["discovery"])
                return
        index = min(set(range(self.count + 1)) - self.infos.keys())
        disk = self.free_disk(offer, self.disk, self.amounts[2])
        if index < self.count and offer.hostname == self.hosts[index] and disk:
            yield from self._deploy(index, offer, disk)

    def _deploy(self, index, offer, disk):
        def reserved(resource):
            owner = {"framework_id": self.id} if self.spares_others else {}
            return self.reserve(resource, {**owner, "resource_id": str(uuid.uuid4())})

        numbers = self.free_ports(offer, self.ports.values())
        own = [reserved(operations.ports([number])) for number in numbers]
        own += map(reserved, map(operations.scalar, ("cpus", "mem"), self.amounts, strict=False))
        of_executor = [reserved(operations.scalar(*each)) for each in EXECUTOR.items()]
        disk = reserved(disk)
        volume = operations.volume(
            disk, persistence_id=str(uuid.uuid4()), container_path="data", principal=self.principal
        )
        yield from (operations.reserve([each]) for each in (*of_executor, *own, disk))
        yield operations.create([volume])
        ports = [{"number": n, "name": name} for name, n in zip(self.ports, numbers, strict=True)]
        discovery = {"visibility": "CLUSTER", "ports": {"ports": ports}}
        yield self._launch(index, offer, [*own, volume], of_executor, discovery)

    def _launch(self, index, offer, resources, of_executor, discovery):
        name = f"{self.pod}-{index}-{self.task}"
        env = {"POD_INSTANCE_INDEX": str(index), "TASK_NAME": name}
        env |= {f"{p['name'].upper()}_PORT": str(p["number"]) for p in discovery["ports"]["ports"]}
        labels = {"index": str(index), "target_configuration": self.target, "task_type": self.pod}
        info = self.infos[index] = {
            "name": name,
            "task_id": {"value": f"{self.name}__{name}__{uuid.uuid4()}"},
            "agent_id": {"value": offer.agent_id},
            "resources": resources,
            "executor": self.executor(f"{self.name}__{self.pod}__{uuid.uuid4()}", of_executor),
            "data": TaskLaunch(self.cmd, env).encode(),
            "kill_policy": {"grace_period": {"nanoseconds": 10 * 10**9}},
            "labels": operations.as_labels(labels),
            "discovery": discovery,
        }
        if self.ready:
            check = {"type": "COMMAND", "command": {"command": {"value": self.ready}}}
            info["check"] = check | {"delay_seconds": 0, "interval_seconds": 1}
        self._store(f"Tasks/{name}/TaskInfo", encoded(info))
        return operations.launch([info])


def labels_of(resource):
    marks = resource.get("reservations") or [{}]
    return {each["key"]: each["value"] for each in marks[-1].get("labels", {}).get("labels", ())}


def is_sdks(resource):
    return "resource_id" in labels_of(resource)


def resources_of(info):
    return [*info["resources"], *info["executor"]["resources"]]


def resource_ids(info):
    return {labels_of(each)["resource_id"] for each in resources_of(info)}


# The fields of mesos.proto that identify a task and its reservations: number, and inner fields.
VALUE = {"value": 1}
LABELS = {"labels": (1, {"key": 1, "value": 2})}
RESOURCE = {
    "name": 1,
    "disk": (7, {"persistence": (1, {"id": 1, "principal": 2})}),
    "reservations": (13, {"principal": 1, "labels": (2, LABELS), "role": 3}),
}
TASK_INFO = {
    "name": 1,
    "task_id": (2, VALUE),
    "agent_id": (3, VALUE),
    "resources": (4, RESOURCE),
    "executor": (5, {"executor_id": (1, VALUE), "resources": (5, RESOURCE)}),
    "labels": (10, LABELS),
    "discovery": (11, {"ports": (6, {"ports": (1, {"number": 1, "name": 2})})}),
}


def encoded(message, fields=TASK_INFO):
    parts = []
    for name, kind in fields.items():
        given = message.get(name, [])
        for each in given if isinstance(given, list) else [given]:
            is_nested = isinstance(kind, tuple)
            parts.append(field(kind[0], encoded(each, kind[1])) if is_nested else field(kind, each))
    return b"".join(parts)


def field(number, value):
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(data)) + data


def varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)
