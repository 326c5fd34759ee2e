"""Decides which one-off tasks (FINISH and ONCE) an update runs again.

They work on the volumes: one that formats or fills a volume again destroys newer data.
"""

from collections.abc import Iterator

from holdfast.inputs.problems import Kind, Problem
from holdfast.service.changes import launched_by_updates, pod_changed
from holdfast.service.model import Goal, PodSpec, ServiceSpec
from holdfast.service.places import Path, dotted

WORK = "`cmd`, `env` or `configs`, or the pod's `uris` or `image`"
"""The keys that run a FINISH task again when they change."""


def task_changed(old: PodSpec, new: PodSpec, name: str) -> bool:
    """Return True if a task that reached its goal in `old` must run again for `new`.

    A RUNNING task restarts with any change of its pod. A ONCE task never runs again, a FINISH task
    only if its own work changed, because both have worked on the existing data.
    """
    was = next((task for task in old.tasks if task.name == name), None)
    now = new.task(name)
    if now.goal is Goal.RUNNING:
        return pod_changed(old, new)
    if was is None or was.goal is Goal.RUNNING:
        return True
    return now.goal is Goal.FINISH and bool(work_changes(old, new, name))


def work_changes(old: PodSpec, new: PodSpec, name: str) -> tuple[str, ...]:
    """Return the changed keys of svc.yml that matter to a one-off task.

    Not its resources, its checks, or what only other tasks of the pod use.
    """
    was, now = old.task(name), new.task(name)
    pairs = {
        "cmd": (was.cmd, now.cmd),
        "entrypoint": (was.entrypoint, now.entrypoint),
        "args": (was.args, now.args),
        "env": (was.env, now.env),
        "derived-env": (was.derived_env, now.derived_env),
        "configs": (was.configs, now.configs),
        "uris": (old.uris, new.uris),
        "runtimes": (old.runtimes, new.runtimes),
        "image": (old.image_reference, new.image_reference),
    }
    return tuple(key for key, (before, after) in pairs.items() if before != after)


def runs_on_data(old: ServiceSpec, new: ServiceSpec, deployed: bool) -> tuple[Problem, ...]:
    """Warn of every one-off task that an update would run on existing data.

    `deployed`: the service was deployed before, so its plan `update` applies, if it has one.
    """
    former = {pod.type: pod for pod in old.pods}
    problems = []
    for pod in new.pods:
        if pod.type not in former or not pod.keeps_data:
            continue
        for path, message in _of_pod(former[pod.type], pod, new, deployed):
            problems.append(Problem(0, dotted(path), message, kind=Kind.WARNING))
    return tuple(problems)


def _of_pod(
    old: PodSpec, new: PodSpec, service: ServiceSpec, deployed: bool
) -> Iterator[tuple[Path, str]]:
    had = {task.name for task in old.tasks}
    for task in new.tasks:
        if task.goal is Goal.RUNNING or not task_changed(old, new, task.name):
            continue
        instances = [
            f"{new.type}-{index}"
            for index in range(min(old.count, new.count))
            if task.name in launched_by_updates(service, new, index, deployed)
        ]
        if not instances:
            continue
        where = ", ".join(instances)
        if old.ends(task.name):
            why = ", ".join(work_changes(old, new, task.name))
            text = (
                f"runs AGAIN on the existing data of {where}, because this changed: {why}. If "
                "this task prepares new volumes, that data is lost: use `goal: ONCE`"
            )
        else:
            new_there = "is new and" if task.name not in had else "has a new goal and"
            text = f"{new_there} runs on the existing data of {where}"
        yield ("pods", new.type, "tasks", task.name), text
