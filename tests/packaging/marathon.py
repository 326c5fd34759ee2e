"""Stands for Marathon 1.11 with one app of one instance, whose upgradeStrategy is 0 and 0.

A deployment ends when a task of the new version runs and has passed its health check, if it has one
(ReadinessBehavior.scala). It kills the former task only while that is healthy, with or without
`force` (TaskReplaceActor.scala). The TaskInfo follows one that the real Marathon sent.

With installed programs, Mesos' command executor runs the app. Otherwise `app_executor.py` does.
"""

import base64
import queue
import random
import shutil
import sys
import threading
import time
import uuid
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from holdfast_playground.dcos.paths import PYTHON
from tests.cluster.playground.minimal_framework import Framework
from tests.cluster.running_service import wait_until

EXECUTOR = Path(__file__).with_name("app_executor.py")
ROLE = "slave_public"
TERMINAL = ("TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_LOST", "TASK_ERROR", "TASK_GONE")
SECONDS = 180


@dataclass
class Task:
    """A task, and the version of the app that it was launched with."""

    id: str
    app: dict
    host: str
    port: int
    running: bool = False
    healthy: bool = False
    killed: bool = False
    statuses: list[dict] = field(default_factory=list)

    @property
    def ready(self):
        return self.running and (self.healthy or not self.app.get("healthChecks"))


class Marathon(Framework):
    """Everything it starts ends with the `with` block."""

    def __init__(self, cluster):
        super().__init__(cluster.leader())
        self.info["roles"] = [ROLE]
        self.info["capabilities"].append({"type": "TASK_KILLING_STATE"})
        self._has_command_executor = cluster.state.programs is not None
        self._executor = f"exec {sys.executable} -I {EXECUTOR}"
        if cluster.spec.like:
            self._executor = f"exec {PYTHON} -I {shutil.copy(EXECUTOR, cluster.layout.shared)}"
        self.app = self.task = self.deployment = self._failure = None
        self.versions, self.ended = {}, []
        self._not_before, self._wants_offers = 0.0, True
        self._deciding = threading.Lock()
        self._stop = threading.Event()
        self._pump = threading.Thread(target=self._handle, daemon=True)

    def __enter__(self):
        super().__enter__()
        self._pump.start()
        return self

    def __exit__(self, *error):
        self._stop.set()
        self._pump.join()
        super().__exit__(*error)

    def deploy(self, app):
        """Begin the deployment of a new version. None removes the app."""
        version = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        with self._deciding:
            self.app = self.versions[version] = app and app | {"version": version}
            self.deployment = str(uuid.uuid4())
            return {"version": version, "deploymentId": self.deployment}

    def kill(self):
        """Kill the task, and return the list of the killed ones."""
        task = self.task
        if task is None:
            return []
        task.killed = True
        self.driver.killTask({"value": task.id})
        return [{"id": task.id, "host": task.host, "ports": [task.port]}]

    @property
    def url(self):
        """The address of the running task, as Admin Router makes it (lib/cache.lua), or None."""
        task = self.task
        if task is None or not task.running:
            return None
        return f"{task.app['labels'].get('DCOS_SERVICE_SCHEME', 'http')}://{task.host}:{task.port}"

    def wait_deployed(self):
        wait_until(
            "Marathon's deployment ends", lambda: self._failure or not self.deployment, SECONDS
        )
        if self._failure:
            raise self._failure

    def _handle(self):
        try:
            while not self._stop.is_set():
                try:
                    event = self.events.get(timeout=0.1)
                except queue.Empty:
                    event = {}
                with self._deciding:
                    if "update" in event:
                        self._learn(event["update"]["status"])
                    self._advance()
                    self._use(event.get("offers", {}).get("offers", []))
        except Exception as error:  # noqa: BLE001  # told to whoever waits
            self._failure = error

    def _learn(self, status):
        self.driver.acknowledgeStatusUpdate(status)
        if self.task is None or status["task_id"]["value"] != self.task.id:
            return
        self.task.statuses.append(status)
        if status["state"] == "TASK_RUNNING":
            self.task.running, self.task.healthy = True, status.get("healthy", False)
        elif status["state"] in TERMINAL:
            self.ended.append((status["state"], status.get("message", "")))
            if not self.task.killed:
                self._not_before = time.monotonic() + self.task.app["backoffSeconds"]
            self.task = None

    def _advance(self):
        app, task = self.app, self.task
        if task and task.app is not app:
            if not task.killed and (app is None or task.ready):
                self.kill()
        elif app is None or (task and task.ready):
            self.deployment = None
        wants = app is not None and task is None and time.monotonic() >= self._not_before
        if wants != self._wants_offers:
            (self.driver.reviveOffers if wants else self.driver.suppressOffers)([ROLE])
            self._wants_offers = wants

    def _use(self, offers):
        for offer in offers:
            if self._wants_offers and self.task is None and _fits(self.app, offer):
                self._launch(self.app, offer)
            else:
                self._decline([offer])

    def _launch(self, app, offer):
        ports = next(r for r in offer["resources"] if r["name"] == "ports")["ranges"]["range"]
        port = random.randint(int(ports[-1]["begin"]), int(ports[-1]["end"]))
        self.task = task = Task(f"app.instance-{uuid.uuid4()}._app.1", app, offer["hostname"], port)
        uris = [
            {"value": item["uri"]}
            | {key: item[key] for key in ("extract", "executable", "cache")}
            | ({"output_file": item["destPath"]} if "destPath" in item else {})
            for item in app["fetch"]
        ]
        variables = [{"name": name, "value": value} for name, value in _variables(task).items()]
        command = {"user": app["user"], "uris": uris, "environment": {"variables": variables}}
        info = {
            "name": app["id"].strip("/"),
            "task_id": {"value": task.id},
            "agent_id": offer["agent_id"],
            "resources": [
                _scalar("cpus", app["cpus"]),
                _scalar("mem", app["mem"]),
                {
                    "name": "ports",
                    "type": "RANGES",
                    "ranges": {"range": [{"begin": port, "end": port}]},
                    "allocation_info": {"role": ROLE},
                },
            ],
        }
        if self._has_command_executor:
            info["command"] = command | {"value": app["cmd"]}
        else:
            info["data"] = base64.b64encode(app["cmd"].encode()).decode()
            info["executor"] = {
                "type": "CUSTOM",
                "executor_id": {"value": task.id},
                "framework_id": self.info["id"],
                "command": command | {"value": self._executor},
                "resources": [_scalar("cpus", 0.1), _scalar("mem", 32)],
            }
        if (seconds := app.get("taskKillGracePeriodSeconds")) is not None:
            info["kill_policy"] = {"grace_period": {"nanoseconds": seconds * 10**9}}
        if app.get("healthChecks"):
            info["health_check"] = _health_check(port, *app["healthChecks"])
        self.driver.launchTasks(offer["id"], [info])


def _fits(app, offer):
    free = {each["name"]: each.get("scalar", {}).get("value") for each in offer["resources"]}
    needed = {"cpus": app["cpus"] + 0.1, "mem": app["mem"] + 32}
    return "ports" in free and all(free.get(name, 0) >= amount for name, amount in needed.items())


def _variables(task):
    app = task.app
    (definition,) = app["portDefinitions"]
    ports = ("PORT", "PORT0", "PORTS", f"PORT_{definition['name'].upper()}")
    labels = {name: value for name, value in app["labels"].items() if len(value) < 512}
    return {
        **dict.fromkeys(ports, str(task.port)),
        **{f"MARATHON_APP_LABEL_{name}": value for name, value in labels.items()},
        "HOST": task.host,
        "MARATHON_APP_ID": app["id"],
        "MARATHON_APP_VERSION": app["version"],
        "MARATHON_APP_ENFORCE_GROUP_ROLE": "FALSE",
        "MESOS_TASK_ID": task.id,
        **app["env"],
    }


def _health_check(port, check):
    scheme = {"MESOS_HTTP": "http", "MESOS_HTTPS": "https"}[check["protocol"]]
    return {
        "type": "HTTP",
        "http": {"scheme": scheme, "port": port, "path": check["path"]},
        "delay_seconds": check.get("delaySeconds", 15),
        "interval_seconds": check.get("intervalSeconds", 60),
        "timeout_seconds": check.get("timeoutSeconds", 20),
        "grace_period_seconds": check.get("gracePeriodSeconds", 300),
        "consecutive_failures": check.get("maxConsecutiveFailures", 3),
    }


def _scalar(name, value):
    scalar = {"type": "SCALAR", "scalar": {"value": value}}
    return {"name": name, **scalar, "allocation_info": {"role": ROLE}}
