"""Completes a pod of svc.yml that leaves out keys with an obvious value.

Only a missing key gets its default. A key without a value may come from a variable that is not set,
so it is an error.
"""

from collections.abc import Mapping
from dataclasses import replace

from holdfast.inputs.document import MapNode, Scalar
from holdfast.inputs.keys import Keys
from holdfast.inputs.section import Entry, Section, open_section
from holdfast.inputs.spelling import folded
from holdfast.service.vocabulary import POD, TASK

ONLY_TASK = "server"
"""The name of the task of a pod without `tasks`."""

RESOURCES = {"cpus": "0.5", "memory": "512"}
STOPPING = {"kill-grace-period": "30"}

_OF_TASK = tuple(key for key in TASK.allowed if key not in POD.allowed)
_POD_WITH_TASK = Keys((*POD.allowed, *_OF_TASK), synonyms={**TASK.synonyms, **POD.synonyms})


def with_defaults(section: Section, defaults: Mapping[str, str]) -> Section:
    """Return the section as if its missing keys were written with these values."""
    node = section.node
    added = {key: Scalar(section.line, text) for key, text in defaults.items()}
    lines = {**dict.fromkeys(added, section.line), **node.lines}
    return replace(section, node=MapNode(node.line, {**added, **node.entries}, lines))


def open_pod(entry: Entry, service: Section) -> Section | None:
    """Return the pod with its `count`, and with `tasks` if it has an image."""
    keys = entry.node.entries if isinstance(entry.node, MapNode) else {}
    is_short = "image" in keys and "tasks" not in keys
    pod = open_section(entry, _POD_WITH_TASK if is_short else POD, service.report)
    if pod is None:
        return None
    # A key such as `replicas: 3` is ignored, and must not result in one instance.
    if not any(POD.synonyms.get(folded(key)) == "count" for key in keys):
        pod = with_defaults(pod, {"count": "1"})
    return _with_only_task(pod) if is_short else pod


def completed_task(task: Section, pod: Section) -> Section:
    """Return the task with its defaults. A task with `cmd` keeps those of dcos-commons."""
    if pod.has("image") and "cmd" not in task.node.entries:
        task = _with_image_defaults(task)
    return with_defaults(task, {"goal": "RUNNING"})


def _with_only_task(pod: Section) -> Section:
    """Move the keys of a task from the pod to `tasks`."""
    if not pod.has("image"):
        pod.error("image", "has no value; expected the name of an image")
    node = _with_image_defaults(pod).node
    of_task = {key: value for key, value in node.entries.items() if key in _OF_TASK}
    of_pod = {key: value for key, value in node.entries.items() if key not in _OF_TASK}
    task = MapNode(node.line, of_task, node.lines)
    of_pod["tasks"] = MapNode(node.line, {ONLY_TASK: task}, {ONLY_TASK: pod.line})
    return replace(pod, node=MapNode(node.line, of_pod, {**node.lines, "tasks": pod.line}))


def _with_image_defaults(task: Section) -> Section:
    """Add the defaults of a server in an image. Their readers would take an empty key for 0."""
    defaults = STOPPING if task.has("resource-set") else STOPPING | RESOURCES
    entries = dict(task.node.entries)
    for key, default in defaults.items():
        if key in entries and not task.has(key):
            task.error(key, f"has no value; give it one, or remove the key to get {default}")
            del entries[key]
    return with_defaults(replace(task, node=replace(task.node, entries=entries)), defaults)
