"""Finds the secrets of a failing instance whose values differ from those of its peers."""

from functools import cache, partial

from holdfast.core.conditions.naming import some
from holdfast.core.launch.secrets import has_references
from holdfast.core.records.pods import Pod, Task
from holdfast.core.shortage import number_at
from holdfast.core.view import View


class ChangedSecrets:
    """Looks at the running tasks of a view once, for all instances that fail."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._peers = cache(partial(_running_with, view))

    def of(self, pod: Pod) -> str:
        """Return sentences to append: the secrets that may be the cause, and the way back."""
        paths = self._view.shortage.versions
        causes = (_differs(self._view, pod, path, self._peers(path)) for path in paths)
        return "".join(f". {cause}" for cause in causes if cause)


def _number(view: View, pod: Pod, task: Task, path: str) -> int | None:
    """Return which value of the secret a task was launched with; None if none, or not known."""
    secrets = view.launched_as(pod, task).secrets
    if has_references(pod.executor or {}) or all(each.secret != path for each in secrets):
        return None
    return number_at(view.shortage.versions[path], task.launched)


def _running_with(view: View, path: str) -> dict[int, set[str]]:
    """Return the instances with running tasks, by the value of the secret that these have."""
    found: dict[int, set[str]] = {}
    for name, pod in view.pods.items():
        for task in pod.tasks:
            if task.running and (number := _number(view, pod, task, path)) is not None:
                found.setdefault(number, set()).add(name)
    return found


def _differs(view: View, pod: Pod, path: str, running: dict[int, set[str]]) -> str:
    """Return how the last launch of the instance differs from what runs; "" if it does not."""
    last = max(pod.tasks, key=lambda task: task.launched, default=None)
    own = _number(view, pod, last, path) if last else None
    others = running.keys() - {own}
    if own is None or not others:
        return ""
    names = sorted({name for number in others for name in running[number]})
    first = "If that is the cause, put the old value back, and"
    if view.shortage.versions[path][-1].number in others:
        first = "The secret has their value now: if that is the cause,"
    return (
        f"{pod.name} started with another value of secret {path} than the running tasks of"
        f" {some(names)}. {first} type `holdfast pod restart {pod.name}`"
    )
