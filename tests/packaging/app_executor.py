"""Runs the app of one task as Mesos' command executor does, on agents that lack that program.

Standard library only. It follows src/launcher/executor.cpp, and src/checks/health_checker.cpp and
checker_process.cpp of Mesos. Unlike the real one, it does not outlive its agent.
"""

import base64
import contextlib
import http.client
import json
import os
import signal
import subprocess
import threading
import time
import uuid
from typing import Any

IDS = {
    "framework_id": {"value": os.environ["MESOS_FRAMEWORK_ID"]},
    "executor_id": {"value": os.environ["MESOS_EXECUTOR_ID"]},
}
AGENT = os.environ["MESOS_AGENT_ENDPOINT"]
DEFAULT_GRACE_SECONDS = 3.0
DEFAULT_SHUTDOWN_SECONDS = 5.0
SHUTDOWN_RESERVE_SECONDS = 1.1
"""The part of the agent's time for a shutdown that the executor keeps for its last status."""
ACKNOWLEDGE_SECONDS = 10.0
HEALTH_UPDATED = "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED"


def post(body: dict[str, Any]) -> http.client.HTTPResponse:
    connection = http.client.HTTPConnection(AGENT)
    headers = {"Content-Type": "application/json", "Accept": "application/json"}
    connection.request("POST", "/slave(1)/api/v1/executor", json.dumps({**IDS, **body}), headers)
    return connection.getresponse()


def grace_seconds(message: dict[str, Any], default: float) -> float:
    """Return the grace period in the kill policy of a task or of a kill."""
    period = message.get("kill_policy", {}).get("grace_period")
    return int(period["nanoseconds"]) / 1e9 if period else default


def signal_tree(root: int, number: int) -> None:
    """Send a signal to a process, its descendants, and all other processes of their sessions."""
    relatives = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError, ValueError), open(f"/proc/{name}/stat", "rb") as file:
            _state, parent, _group, session = file.read().rpartition(b")")[2].split()[:4]
            relatives[int(name)] = {int(parent), int(session)}
    tree = {root}
    while more := {pid for pid, others in relatives.items() if others & tree} - tree:
        tree |= more
    for pid in sorted(tree, key=lambda pid: pid != root):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


class App:
    """The process of the task. It starts immediately, and the executor ends after it."""

    def __init__(self, task: dict[str, Any], reports_killing: bool) -> None:
        self.task, self.reports_killing = task, reports_killing
        self.grace_seconds = grace_seconds(task, DEFAULT_GRACE_SECONDS)
        self.killed = self.killed_as_unhealthy = False
        self.last_uuid = ""
        self.lock = threading.RLock()
        self.stopping, self.acknowledged = threading.Event(), threading.Event()
        self.update("TASK_STARTING")
        role = task["resources"][0]["allocation_info"]["role"]
        self.process = subprocess.Popen(
            ["sh", "-c", base64.b64decode(task["data"]).decode()],
            executable="/bin/sh",
            env={**os.environ, "MESOS_ALLOCATION_ROLE": role},
            start_new_session=True,
        )
        self.update("TASK_RUNNING")
        threading.Thread(target=self.watch).start()
        if "health_check" in task:
            threading.Thread(target=self.check_health, args=(task["health_check"],)).start()

    def update(self, state: str, **more: Any) -> None:
        self.last_uuid = base64.b64encode(uuid.uuid4().bytes).decode()
        status = {
            "task_id": self.task["task_id"],
            "executor_id": IDS["executor_id"],
            "state": state,
            "source": "SOURCE_EXECUTOR",
            "timestamp": time.time(),
            "uuid": self.last_uuid,
            **more,
        }
        self.acknowledged.clear()
        post({"type": "UPDATE", "update": {"status": status}}).read()

    def watch(self) -> None:
        """Report how the app ended, and end the executor."""
        code = self.process.wait()
        how = f"exited with status {code}"
        if code < 0:
            how = f"terminated with signal {signal.strsignal(-code)}"
        with self.lock:
            self.stopping.set()
            state = "TASK_KILLED" if self.killed else "TASK_FAILED" if code else "TASK_FINISHED"
            health = {"healthy": False} if self.killed_as_unhealthy else {}
            self.update(state, message=f"Command {how}", **health)
        self.acknowledged.wait(ACKNOWLEDGE_SECONDS)
        os._exit(0)

    def kill(self, seconds: float) -> None:
        """Send SIGTERM, and SIGKILL after that time. A later call can only shorten the time."""
        with self.lock:
            if not self.stopping.is_set():
                self.stopping.set()
                self.killed, self.killed_at = True, time.monotonic()
                if self.reports_killing:
                    with contextlib.suppress(OSError):  # the agent may be gone
                        self.update("TASK_KILLING")
                signal_tree(self.process.pid, signal.SIGTERM)
            if self.killed:
                threading.Timer(self.killed_at + seconds - time.monotonic(), self.escalate).start()

    def escalate(self) -> None:
        if self.process.returncode is None:
            signal_tree(self.process.pid, signal.SIGKILL)

    def check_health(self, check: dict[str, Any]) -> None:
        """Ask 127.0.0.1, whatever the task listens on. A limit of 0 failures kills immediately."""
        began, initializing, failures = time.monotonic(), True, 0
        url = "{scheme}://127.0.0.1:{port}{path}".format(**check["http"])
        curl = ["curl", "-s", "-S", "-L", "-k", "-w", "%{http_code}", "-o", "/dev/null", "-g"]
        curl += ["--max-time", str(check["timeout_seconds"]), url]
        pause = check["delay_seconds"]
        while not self.stopping.wait(pause):
            pause = check["interval_seconds"]
            asked = subprocess.run(curl, capture_output=True)
            with self.lock:
                if self.stopping.is_set():
                    return
                if asked.returncode == 0 and 200 <= int(asked.stdout) < 400:
                    if initializing or failures:
                        self.update("TASK_RUNNING", healthy=True, reason=HEALTH_UPDATED)
                    initializing, failures = False, 0
                elif not initializing or time.monotonic() - began > check["grace_period_seconds"]:
                    failures += 1
                    self.update("TASK_RUNNING", healthy=False, reason=HEALTH_UPDATED)
                    if failures >= check["consecutive_failures"]:
                        self.killed_as_unhealthy = True
                        self.kill(self.grace_seconds)


def main() -> None:
    subscription: dict[str, Any] = {"unacknowledged_tasks": [], "unacknowledged_updates": []}
    events = post({"type": "SUBSCRIBE", "subscribe": subscription})
    assert events.status == http.HTTPStatus.OK, events.read()
    app: App | None = None
    capabilities = []
    while size := events.readline():
        event = json.loads(events.read(int(size)))
        if event["type"] == "SUBSCRIBED":
            capabilities = event["subscribed"]["framework_info"].get("capabilities", [])
        elif event["type"] == "LAUNCH":
            app = App(event["launch"]["task"], {"type": "TASK_KILLING_STATE"} in capabilities)
        elif app is None:
            if event["type"] == "SHUTDOWN":
                return
        elif event["type"] == "ACKNOWLEDGED" and event["acknowledged"]["uuid"] == app.last_uuid:
            app.acknowledged.set()
        elif event["type"] == "KILL":
            app.kill(grace_seconds(event["kill"], app.grace_seconds))
        elif event["type"] == "SHUTDOWN":
            # The agent gives a command executor the time of its task's kill policy, if it has one.
            app.kill(grace_seconds(app.task, DEFAULT_SHUTDOWN_SECONDS - SHUTDOWN_RESERVE_SECONDS))
    if app is not None:
        app.kill(app.grace_seconds)


if __name__ == "__main__":
    main()
