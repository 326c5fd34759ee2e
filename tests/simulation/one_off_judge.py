"""Judges tasks that end by themselves: none does its work again over the data that it left.

RERUN: it may if that work has changed and its goal is FINISH, if a plan of the operator's runs it,
or if an operator named its step.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from holdfast.core.records import encode as records
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.service.model import Goal, PodSpec, ServiceSpec
from holdfast.state.store import Writes


@dataclass(frozen=True, slots=True)
class _Work:
    """What a task has finished: on which volumes, under which configuration."""

    volumes: frozenset[str]
    config_id: str


class OneOffJudge:
    """Remembers what has been finished on which volumes, also on those an instance left."""

    def __init__(
        self, configs: Mapping[str, ServiceSpec], violate: Callable[[str, str], None]
    ) -> None:
        self._configs = configs
        self._violate = violate
        self._finished: dict[tuple[str, str], list[_Work]] = {}
        self._named: set[tuple[str, str]] = set()
        self._launched: set[str] = set()
        self._ended: set[str] = set()
        """The ids of tasks: an instance may get a former record back, with its volume."""

    def named(self, pod: str, tasks: Collection[str]) -> None:
        """An operator wants exactly these to run again, whatever they did or are about to end."""
        self._named |= {(pod, name) for name in tasks}

    def stored(self, writes: Writes) -> None:
        """The scheduler has stored these records, and may act on them now."""
        for path, data in writes:
            if path.startswith("pods/") and data is not None:
                pod = records.pod_from_json(data)
                for task in pod.tasks:
                    self._look(pod, task)

    def _look(self, pod: Pod, task: Task) -> None:
        spec = self._configs[task.config_id].pod(pod.type).task(task.name)
        if pod.reservation is None or spec.goal is Goal.RUNNING:
            return
        key = pod.name, task.name
        volumes = frozenset(volume.id for volume in pod.reservation.volumes)
        done = self._finished.setdefault(key, [])
        if task.id not in self._launched:
            self._launched.add(task.id)
            for work in [work for work in done if work.volumes and work.volumes <= volumes]:
                done.remove(work)
                if not task.plan_run and key not in self._named:
                    self._judge(pod, task, work)
            self._named.discard(key)
        if task.state == "TASK_FINISHED" and task.id not in self._ended:
            self._ended.add(task.id)
            done.append(_Work(volumes, task.config_id))

    def _judge(self, pod: Pod, task: Task, done: _Work) -> None:
        old, new = (self._configs[id_].pod(pod.type) for id_ in (done.config_id, task.config_id))
        if not may_run_again(old, new, task.name):
            self._violate("RERUN", f"{task.name} of {pod.name} is done again over its own data")


def may_run_again(old: PodSpec, new: PodSpec, name: str) -> bool:
    """Whether a task that finished as one of `old` is to do so again as one of `new`."""
    was, now = old.task(name), new.task(name)
    before = was.cmd, was.env, was.configs, old.uris, old.image
    after = now.cmd, now.env, now.configs, new.uris, new.image
    return now.goal is Goal.FINISH and before != after
