"""Marathon with one resident app, after the source of 90619da70."""

import json
import threading
import uuid
from dataclasses import dataclass, field
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, unquote, urlsplit

from holdfast.mesos import calls, operations
from holdfast_executor.contract.entry import Entry
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.mounts import Mount
from tests.adoption import recorded
from tests.adoption.framework import ACTIVE, OldFramework


@dataclass
class Instance:
    """It is to run unless it is `stopped`. `volumes` are the persistence ids by path.

    `health` has the result of the health check for each version of the app that it has run.
    """

    id: str
    stopped: bool = False
    agent_id: str = ""
    host: str = ""
    volumes: dict = field(default_factory=dict)
    ports: list = field(default_factory=list)
    incarnation: int = 0
    state: str = "TASK_UNKNOWN"
    version: int = 0
    health: dict = field(default_factory=dict)

    @property
    def task_id(self):
        return f"{self.id}._app.{self.incarnation}"


class Marathon(OldFramework):
    """Runs the `app`, and serves its API at `url`. A `login` is the only valid Authorization."""

    def __init__(self, cluster, folder, app, principal="dcos_marathon", access=None, login=None):
        super().__init__(cluster, folder, "slave_public", principal, access)
        self.app, self.login, self.instances = dict(app), login, []
        self.version, self._starting = 0, []
        self.prefix = app["id"].strip("/").replace("/", "_")
        self.container = app.get("container", {})
        self._server = ThreadingHTTPServer((cluster.zookeeper_address.split(":")[0], 0), Handler)
        self._server.marathon = self
        self.url = "http://{}:{}".format(*self._server.server_address)
        self.source = f"{self.url}/v2/apps{app['id']}"
        self._scale(app["instances"])

    def info(self):
        real = recorded("marathon")["framework"]
        del real["id"]
        capabilities = [*real["capabilities"], {"type": "RESERVATION_REFINEMENT"}]
        return real | {"principal": self.principal, "capabilities": capabilities}

    def __enter__(self):
        self.subscribe()
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *raised):
        self._server.shutdown()
        self._server.server_close()
        self.stop()

    def task_ids(self):
        return [each.task_id for each in self.instances if each.incarnation]

    def running(self):
        return [each for each in self.instances if each.state == "TASK_RUNNING"]

    def is_deployed(self):
        return len(self.running()) == self.app["instances"]

    # The API ------------------------------------------------------------------------------------

    def answer(self, method, path, query, body):
        """Return the status and the body."""
        if path == "/v2/info":
            return 200, recorded("marathon")["info"] | {"frameworkId": self.id}
        app_id, _, task_id = path.removeprefix("/v2/apps").partition("/tasks/")
        if self.app is None or app_id != self.app["id"]:
            return 404, {"message": f"App '{app_id}' does not exist"}
        if method == "GET":
            tasks = [self._shown(each) for each in self.instances if each.incarnation]
            return 200, {"app": self.app | {"deployments": self._deployments(), "tasks": tasks}}
        if self._deployments() and query.get("force") != ["true"]:
            return 409, {"message": "App is locked by one or more deployments."}
        if method == "PATCH":
            self._scale(body["instances"])
        elif task_id:  # TaskKiller.killAndScale
            assert query["scale"] == ["true"]
            active = (e for e in self.instances if e.state in ACTIVE and e.state != "TASK_KILLING")
            chosen = [each for each in active if task_id.startswith(f"{each.id}.")]
            self._scale(self.app["instances"] - len(chosen), chosen)
        else:
            self.delete_app()
        return 200, {"deploymentId": str(uuid.uuid4())}

    def delete_app(self):
        with self.lock:
            self._scale(0)
            self.app, self.instances = None, []

    def wipe_and_scale_up(self):
        """Wipe the stopped instances (TaskKiller.kill with `wipe`), and scale the app up again."""
        with self.lock:
            count = len(self.instances)
            self.instances = [each for each in self.instances if not each.stopped]
            self._scale(count)

    def _deployments(self):
        ends = any(each.stopped and each.state in ACTIVE for each in self.instances)
        # It waits only for the instances that it has started, not for one that was missing before.
        self._starting = [e for e in self._starting if e.state != "TASK_RUNNING" and not e.stopped]
        return [{"id": "scaling"}] if ends or self._starting else []

    def _scale(self, count, first=()):
        """Any stopped instance is revived, the youngest first (LaunchQueueActor)."""
        self.app["instances"] = count
        self.version += 1
        meant = [each for each in self.instances if not each.stopped]
        for each in sorted(meant, key=lambda e: (e in first, e.state != "TASK_RUNNING"))[count:]:
            each.stopped = True
            self.connection.call(calls.kill(each.task_id, None))
        stopped = [each for each in reversed(self.instances) if each.stopped]
        for _ in range(count - len(meant)):
            if stopped:
                stopped.pop(0).stopped = False
            else:
                self.instances.append(Instance(f"{self.prefix}.instance-{uuid.uuid1()}"))
        self._starting = [e for e in self.instances if not (e.stopped or e in meant)]

    def report_health(self, instance, alive):
        """Note a result of a check that Mesos runs. Those of earlier versions stay, also after a
        stop: HealthCheckActor purges only for checks that Marathon runs itself."""
        now = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        result = {"alive": alive, "lastSuccess" if alive else "lastFailure": now}
        instance.health[instance.version] = instance.health.get(instance.version, {}) | result

    def _shown(self, instance):
        volumes = [
            {"runSpecId": self.app["id"], "containerPath": path}
            | {"uuid": id_.rpartition("#")[2], "persistenceId": id_}
            for path, id_ in instance.volumes.items()
        ]
        return {
            "appId": self.app["id"],
            "healthCheckResults": [
                each for each in instance.health.values() for _ in self.app.get("healthChecks", ())
            ],
            "host": instance.host,
            "id": instance.task_id,
            "ports": instance.ports if instance.state in ACTIVE else [],
            "slaveId": instance.agent_id,
            "state": instance.state,
            "localVolumes": volumes,
            "role": self.role,
        }

    # Mesos --------------------------------------------------------------------------------------

    def on_status(self, status):
        for each in self.instances:
            if each.task_id == status.task_id:
                each.state = str(status.state)
                if each.state == "TASK_RUNNING":
                    self.report_health(each, status.healthy is not False)

    def on_offer(self, offer):
        known = {each.id for each in self.instances}
        yield from self.release(  # OfferMatcherReconciler
            each
            for each in offer.resources
            if each.labels.get("marathon_framework_id") == self.id
            and each.labels.get("marathon_task_id") not in known
        )
        for each in self.instances:
            if each.stopped or each.state in (*ACTIVE, "TASK_UNREACHABLE"):
                continue
            if found := self._launch(each, offer) if each.volumes else self._reserve(each, offer):
                yield from found
                return

    def _labels(self, instance):
        return {"marathon_framework_id": self.id, "marathon_task_id": instance.id}

    def _mappings(self):
        return self.container.get("portMappings", ())

    def _reserve(self, instance, offer):
        (volume,) = [each for each in self.container["volumes"] if "persistent" in each]
        path, asked = volume["containerPath"], volume["persistent"]
        disk = self.free_disk(offer, asked.get("type", "root").upper(), asked["size"])
        taken = {each.agent_id for each in self.instances} - {""}
        if not disk or (offer.agent_id in taken and len(taken) < len(self.cluster.agents)):
            return []
        wanted = [each["hostPort"] for each in self._mappings()]
        wanted = wanted or [0] * len(self.app["portDefinitions"])
        instance.agent_id, instance.host = offer.agent_id, offer.hostname
        instance.ports = self.free_ports(offer, wanted)
        instance.volumes = {path: f"{self.prefix}#{path}#{uuid.uuid1()}"}
        plain = [operations.scalar(name, self.app[name]) for name in ("cpus", "mem")]
        plain += [operations.ports(instance.ports), disk]
        reserved = [self.reserve(each, self._labels(instance)) for each in plain]
        made = operations.volume(
            reserved[-1],
            persistence_id=instance.volumes[path],
            container_path=path,
            principal=self.principal,
        )
        return [operations.reserve(reserved), operations.create([made])]

    def _launch(self, instance, offer):
        """A volume counts with any labels (PersistentVolumeMatcher), the rest only with its own."""
        volumes = [r.raw for r in offer.resources if r.persistence_id in instance.volumes.values()]
        labels = self._labels(instance)
        own = {r.name: r for r in offer.resources if r.labels == labels and r.name != "disk"}
        if not volumes or own.keys() != {"cpus", "mem", "ports"}:
            return []
        if any(own[name].amount < self.app[name] for name in ("cpus", "mem")):
            return []
        instance.incarnation += 1
        instance.version = self.version
        instance.state = "TASK_STAGING"
        env = {f"PORT{n}": str(port) for n, port in enumerate(instance.ports)}
        env |= self.app.get("env", {})
        launch = TaskLaunch(self.app.get("cmd", ""), env)
        if image := self.container.get("docker", {}).get("image"):
            mapped = (each for each in self.container["volumes"] if "hostPath" in each)
            launch = launch._replace(
                container={
                    "type": "MESOS",
                    "mesos": {"image": {"type": "DOCKER", "docker": {"name": image}}},
                },
                mounts=tuple(Mount(each["hostPath"], each["containerPath"]) for each in mapped),
                entry=Entry(store=str(self._agent(instance).work_dir.parents[2] / "images")),
            )
        pairs = zip(instance.ports, self._mappings(), strict=False)
        ports = [{"host_port": n, "container_port": each["containerPort"]} for n, each in pairs]
        network = {"name": "mesos-bridge", "port_mappings": ports}
        bridged = {"container": {"type": "MESOS", "network_infos": [network]}} if ports else {}
        info = {
            "name": self.prefix,
            "task_id": {"value": instance.task_id},
            "agent_id": {"value": offer.agent_id},
            "resources": [each.raw for each in own.values()],
            "kill_policy": {"grace_period": {"nanoseconds": 10 * 10**9}},
        }
        if self.cluster.state.programs and not image:
            variables = [{"name": name, "value": value} for name, value in env.items()]
            command = {"value": self.app["cmd"], "environment": {"variables": variables}}
            info |= {"command": command, "resources": [*info["resources"], *volumes], **bridged}
        else:
            # An agent gives the command executor its share in addition, too.
            share = [operations.scalar("cpus", 0.1), operations.scalar("mem", 32)]
            executor = self.executor(instance.task_id, [*share, *volumes], **bridged)
            info |= {"executor": executor, "data": launch.encode()}
        return [operations.launch([info])]

    def _agent(self, instance):
        return next(each for each in self.cluster.agents if each.ip == instance.host)


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        marathon, url = self.server.marathon, urlsplit(self.path)
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        status, answer = 401, {}
        if marathon.login in (None, self.headers.get("Authorization")):
            with marathon.lock:
                asked = self.command, unquote(url.path), parse_qs(url.query), body
                status, answer = marathon.answer(*asked)
        data = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_PATCH = do_DELETE = respond

    def log_message(self, *_arguments):
        pass
