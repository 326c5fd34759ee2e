"""Places pods with kube-scheduler. The nodes are objects without a kubelet."""

import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import orjson

from benchmarks.cpu import wait_for_calm
from benchmarks.kubernetes.control_plane import ControlPlane, control_plane
from benchmarks.rig import DEADLINE_SECONDS, Failed
from benchmarks.scale.agents import TOTAL

PODS = "/api/v1/namespaces/default/pods"
HOST_LABEL = "kubernetes.io/hostname"
LABELS = {"app": "bench"}
WATCH_SECONDS = "20"
_ONLY_METADATA = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"
"""Spares the API server's time, which is part of what is measured."""


def place(programs: Path, machines: int) -> tuple[float, Mapping[str, int]]:
    """Return the seconds from the first stored binding to the last, and the pods by node."""
    with control_plane(programs) as plane:
        plane.create("/api/v1/nodes", [_node(number) for number in range(machines)])
        plane.create(PODS, [_pod(number) for number in range(machines)])
        version = plane.get(f"{PODS}?limit=1")["metadata"]["resourceVersion"]
        wait_for_calm()
        with plane.scheduler() as (_, check):
            names = _bindings(plane, version, check)
            bound = {next(names)}
            began = time.monotonic()
            while len(bound) < machines:
                bound.add(next(names))
            seconds = time.monotonic() - began
        pods = plane.get(PODS)["items"]
    return seconds, Counter(pod["spec"]["nodeName"] for pod in pods)


def _bindings(plane: ControlPlane, version: str, check: Callable[[], None]) -> Iterator[str]:
    """Yield the name of each pod when its node is stored. The server ends watches; it resumes."""
    last = time.monotonic()
    while time.monotonic() - last < DEADLINE_SECONDS:
        check()
        query = {"watch": "1", "timeoutSeconds": WATCH_SECONDS, "fieldSelector": "spec.nodeName!="}
        for line in plane.lines(PODS, query | {"resourceVersion": version}, _ONLY_METADATA):
            event = orjson.loads(line)
            if event["type"] == "ERROR":
                raise Failed(f"the watch of the pods failed: {event['object']}")
            metadata = event["object"]["metadata"]
            version, last = metadata["resourceVersion"], time.monotonic()
            yield metadata["name"]
    raise Failed(f"kube-scheduler bound no pod for {DEADLINE_SECONDS:g} s")


def _node(number: int) -> dict[str, Any]:
    """Return the twin of an agent of the played master."""
    room = {"cpu": f"{TOTAL['cpus']:g}", "memory": f"{TOTAL['mem']:g}Mi", "pods": "110"}
    labels = {HOST_LABEL: f"host-{number}"}
    return {
        "metadata": {"name": f"host-{number}", "labels": labels},
        "status": {"capacity": room, "allocatable": room},
    }


def _pod(number: int) -> dict[str, Any]:
    """Return the twin of an instance of `workload`, without its volume."""
    resources = {"requests": {"cpu": "100m", "memory": "32Mi"}}
    container = {"name": "server", "image": "server", "resources": resources}
    others = {"labelSelector": {"matchLabels": LABELS}, "topologyKey": HOST_LABEL}
    apart = {"requiredDuringSchedulingIgnoredDuringExecution": [others]}
    return {
        "metadata": {"name": f"node-{number}", "labels": LABELS},
        "spec": {"containers": [container], "affinity": {"podAntiAffinity": apart}},
    }
