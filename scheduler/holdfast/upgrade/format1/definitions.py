"""Converts stored definitions and their ids."""

import hashlib
import re
from collections.abc import Iterable, Iterator

from holdfast.upgrade.format1.reading import Record

_HEX_ID = re.compile("".join(f"([0-9a-f]{{{digits}}})" for digits in (8, 4, 4, 4, 12)))

_STAND_IN = "echo 'Holdfast 0.1.0 did not keep the definition of this task' >&2; exit 1"


def config_uuid(config_id: str) -> str:
    """Return the id of a definition as a UUID with the same digits."""
    match = _HEX_ID.fullmatch(config_id)
    return "-".join(match.groups()) if match else config_id


def convert_definition(definition: Record, many: bool) -> None:
    """Add the keys of 0.2.0, each with the value that gives the behaviour of 0.1.0."""
    definition["requires"] = ["read-by"]
    for plan in (definition["deploy"], *definition["plans"]):
        plan["parameters"] = []
        for phase in plan["phases"]:
            phase["passes"] = False
    for endpoint in definition["endpoints"]:
        endpoint |= {"role": None, "on_change": ""}
    for pod in definition["pods"]:
        pod |= {"min_serving_copies": None, "min_ready_secs": 0, "shutdown_delay": 0}
        pod["read_by"] = "0.1.0 --multi" if many else "0.1.0"
        for volume in _volumes(pod):
            volume["grow"] = None
        for task in pod["tasks"]:
            task |= {"kill_signal": "SIGTERM", "backup": None}
            for config in task["configs"]:
                config["render"] = True


def _volumes(pod: Record) -> Iterator[Record]:
    yield from pod["shared_volumes"]
    for owner in (*pod["tasks"], *pod["resource_sets"]):
        yield from owner["volumes"]


def goals(definition: Record, pod_type: str) -> dict[str, str] | None:
    """Return the goal of each task of a pod type; None if the definition has no such type."""
    for pod in definition["pods"]:
        if pod["type"] == pod_type:
            return {task["name"]: task["goal"] for task in pod["tasks"]}
    return None


def stand_in(target: Record, pod_type: str, tasks: Iterable[str]) -> tuple[str, Record]:
    """Return an id and a definition for retired tasks of a pod type that no definition has."""
    task = {"goal": "RUNNING", "cmd": _STAND_IN, "cpus": 0.1, "memory_mb": 32}
    names = sorted(tasks)
    pod = {"type": pod_type, "count": 0, "tasks": [{"name": name, **task} for name in names]}
    deploy = {"name": "deploy", "phases": []}
    empty: Record = {"plans": [], "endpoints": [], "validation": []}
    digits = hashlib.sha256(" ".join((pod_type, *names)).encode()).hexdigest()[:32]
    return config_uuid(digits), {**target, **empty, "pods": [pod], "deploy": deploy}


def command_ids(definition: Record) -> Iterator[str]:
    """Yield the ids of the commands that run on the scheduler's machine."""
    for pod in definition["pods"]:
        if command := (pod["disruption_check"] or {}).get("command"):
            content = command.strip(" \n").encode(errors="surrogatepass")
            yield f"disruption-check.command sha256:{hashlib.sha256(content).hexdigest()}"


def secret_paths(definition: Record) -> Iterator[str]:
    """Yield the paths of the secrets of all pods."""
    for pod in definition["pods"]:
        yield from (secret["secret"] for secret in pod["secrets"])
