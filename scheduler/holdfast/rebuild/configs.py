"""Compares what tasks were launched with to svc.yml, and records their configurations."""

from collections.abc import Iterable
from dataclasses import replace
from enum import Enum, auto

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.lost_definition import LOST_DEFINITION_VARIABLE
from holdfast.rebuild.cluster import SeenTask
from holdfast.rebuild.instances import CONFIG
from holdfast.service.model import Goal, PodSpec

POD_CONFIG = "pod_configuration"
"""The label of a task with the id of its pod's settings. Release 0.1.0 did not set it, nor the
labels `paused`, `done`, `run` and `certificate`."""


class Definition(Enum):
    """What a task was launched with, compared to svc.yml."""

    SAME = auto()
    OTHER = auto()
    UNKNOWN = auto()


def definition_of(task: SeenTask, ledger: Ledger, pod_type: str) -> Definition:
    """Compare by the labels. Release 0.1.0 wrote the id of a configuration without dashes."""
    if task.labels[CONFIG].replace("-", "") == ledger.target_id.replace("-", ""):
        return Definition.SAME
    if POD_CONFIG not in task.labels:
        return Definition.UNKNOWN
    same = task.labels[POD_CONFIG] == ledger.configs.pod_identity(ledger.target_id, pod_type)
    return Definition.SAME if same else Definition.OTHER


def config_of(task: SeenTask, ends: bool, ledger: Ledger, pod_type: str) -> str:
    """Return the configuration for the task's record. A stopped server keeps one that differs."""
    differs = not ends and definition_of(task, ledger, pod_type) is not Definition.SAME
    return task.labels[CONFIG] if task.lives or differs else ledger.target_id


def add_configs(ledger: Ledger, tasks: Iterable[tuple[str, SeenTask]]) -> None:
    """Record each configuration that these tasks, each with its pod type, run with.

    A pod that is known to ask for the same as in svc.yml is taken from there. Others get a mark, so
    that they differ.
    """
    unlike: dict[str, set[str]] = {}
    for type_, task in tasks:
        types = unlike.setdefault(task.labels[CONFIG], set())
        if definition_of(task, ledger, type_) is not Definition.SAME:
            types.add(type_)
    for id_, types in unlike.items():
        if id_ != ledger.target_id:
            pods = [_marked(pod, id_) if pod.type in types else pod for pod in ledger.service.pods]
            ledger.put_config(id_, replace(ledger.service, pods=tuple(pods)))


def _marked(pod: PodSpec, config: str) -> PodSpec:
    """Return the pod with other servers. What ends by itself stays the same: it has worked on the
    data, and must not do so again."""
    tasks = tuple(
        replace(task, env={**task.env, LOST_DEFINITION_VARIABLE: config})
        if task.goal is Goal.RUNNING
        else task
        for task in pod.tasks
    )
    return replace(pod, tasks=tasks)
