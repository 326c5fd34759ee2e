"""Searches for secrets in everything that is stored, logged, answered or shown to other users."""

import base64
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psutil
import requests
from kazoo.client import KazooClient

from tests import collecting
from tests.cluster.running_service import Scheduler

LISTED = {
    "/v1/configurations/{id}": "configurations",
    "/v1/endpoints/{name}": "endpoints",
    "/v1/explain/{pod}": "pod",
    "/v1/instances/{name}": "pod",
    "/v1/plans/{plan}": "plans",
    "/v1/pod/{name}/info": "pod",
    "/v1/pod/{name}/replace": "pod",
    "/v1/pod/{name}/status": "pod",
    "/v1/state/properties/{key}": "state/properties",
}
"""Routes about one thing, and where the names of all such things are."""

ELSEWHERE = ("/v1/artifacts/", "/v1/events/stream")
"""What agents fetch, without credentials; and a stream of what /v1/events answers."""


def traces(value: bytes) -> list[bytes]:
    """The value as it would be found: as it is, and in base64 once or twice, at any alignment."""
    found = [value]
    for inner in (value, base64.b64encode(value)):
        for shift in range(3):
            coded = base64.b64encode(b"x" * shift + inner)
            found.append(coded[4:-4])
    return [*found, base64.b64encode(value)]


def files(folder: Path) -> Iterator[tuple[str, bytes]]:
    """Every file below the folder, with its content."""
    for path in collecting.files("**/*", folder):
        if path.is_file() and not path.is_symlink():
            yield str(path), path.read_bytes()


def records(address: str, login: str | None) -> Iterator[tuple[str, bytes]]:
    """Every node of that ZooKeeper, as the user of the records sees it."""
    client = KazooClient(address, auth_data=[("digest", login)] if login else None)
    client.start()
    try:
        left = ["/"]
        while left:
            path = left.pop()
            yield f"ZooKeeper {path}", client.get(path)[0] or b""
            left += [f"{path.rstrip('/')}/{child}" for child in client.get_children(path)]
    finally:
        client.stop()
        client.close()


def answers(scheduler: Scheduler) -> Iterator[tuple[str, bytes]]:
    """What the API answers to everything that can be asked about the service."""

    def ask(path: str) -> requests.Response:
        return scheduler.session.get(f"{scheduler.url}{path}", timeout=10)

    document: dict[str, Any] = ask("/openapi.json").json()
    for route, operations in document["paths"].items():
        if "get" not in operations or route.startswith(ELSEWHERE):
            continue
        names = scheduler.get(LISTED[route]) if route in LISTED else [""]
        head, _, rest = route.partition("{")
        for name in names:
            path = head + str(name) + rest.partition("}")[2]
            yield path, ask(path).content


def of_mesos(scheduler: Scheduler) -> Iterator[tuple[str, bytes]]:
    """What master and agents answer, store and log; not the volumes and sandboxes of tasks."""
    cluster = scheduler.cluster
    leader = cluster.leader()
    urls = [f"{leader}/{path}" for path in ("state", "tasks", "frameworks", "slaves")]
    for agent in cluster.agents:
        base = f"http://{agent.ip}:{agent.port}"
        urls += [f"{base}/{path}" for path in ("state", "containers", "monitor/statistics")]
        yield from files(agent.work_dir / "meta")
        question = {"type": "GET_EXECUTORS"}
        answer = requests.post(f"{base}/api/v1", json=question, timeout=10)
        yield f"{base} GET_EXECUTORS", answer.content
    for url in urls:
        answer = requests.get(url, timeout=10)
        answer.raise_for_status()
        yield url, answer.content
    for call in ("GET_TASKS", "GET_STATE", "GET_EXECUTORS"):
        answer = requests.post(f"{leader}/api/v1", json={"type": call}, timeout=10)
        yield f"master {call}", answer.content
    for path, content in files(cluster.directory):
        if "/volumes/" not in path and "/runs/" not in path:
            yield path, content


def arguments() -> Iterator[tuple[str, bytes]]:
    """The arguments of every process, which each user of the machine can read."""
    for process in psutil.process_iter(["cmdline"]):
        yield f"arguments of {process.pid}", "\0".join(process.info["cmdline"] or ()).encode()


def assert_nowhere(
    scheduler: Scheduler, *values: bytes, login: str | None = None, but: tuple[str, ...] = ()
) -> None:
    """Fail when one of the values is found. `login` is who reads the records in ZooKeeper.

    Places whose names contain one of `but` are left out.
    """
    sought = [trace for value in values for trace in traces(value)]
    looked: list[str] = []
    for source in (
        records(scheduler.cluster.zookeeper_address, login),
        [("scheduler's log", scheduler.log.encode())],
        answers(scheduler),
        of_mesos(scheduler),
        arguments(),
    ):
        for where, content in source:
            if not any(part in where for part in but):
                looked.append(where)
                found = [trace for trace in sought if trace in content]
                assert not found, f"a secret is in {where}: {found}"
    for kind in ("ZooKeeper /", "/v1/pod/app-0/info", "/meta/", "/state", "log", "arguments"):
        assert kind in but or any(kind in where for where in looked), f"not looked at: {kind}"
