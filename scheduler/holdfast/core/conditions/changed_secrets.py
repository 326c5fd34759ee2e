"""Finds the secrets whose change may be the reason why a pod instance fails.

A task gets the values of its secrets when it is launched. If an operator changes a secret, the next
instance that restarts gets the new value, while the other instances keep the old value. With a
shared password, for example, the restarted instance then cannot join the other instances.

The modules that report failures to operators append a hint from this module to their texts. The
core never sees the value of a secret. It only has a number for each different value, and the time
since which launches get that value. All functions read the view, a snapshot of the service.
"""

from functools import cache, partial

from holdfast.core.conditions.name_lists import join_shortened
from holdfast.core.launch.secrets import has_references
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.shortage import secret_version_at
from holdfast.core.view import View


class ChangedSecrets:
    """A finder of hints that scans the running tasks only once for all failing instances."""

    def __init__(self, view: View) -> None:
        self._view = view
        """The snapshot of the service."""
        self._running_instances_by_value = cache(partial(_running_instances_by_value, view))
        """The function of the same name, with a cache. It takes the path of a secret."""

    def hints_for(self, pod: Pod) -> str:
        """Return a hint for each secret of which the instance has another value than running tasks.

        Each hint begins with ". ", so that the caller can append the result to a sentence. Return
        "" if no secret differs.
        """
        hints = ""
        # This maps the path of each secret that has changed to the history of its values.
        changed_paths = self._view.shortage.versions
        for path in changed_paths:
            instances_by_value = self._running_instances_by_value(path)
            if hint := _hint_for_secret(self._view, pod, path, instances_by_value):
                hints += f". {hint}"
        return hints


def _value_number(view: View, pod: Pod, task: Task, path: str) -> int | None:
    """Return the number of the value that the task got of the secret at `path`.

    Return None if the task does not use the secret, or if its value is not known.
    """
    secrets = view.spec_at_launch(pod, task).secrets
    if has_references(pod.executor or {}):
        # The launch only had references to the secrets, and the agent has fetched their values.
        return None
    if not any(secret.secret == path for secret in secrets):
        return None
    return secret_version_at(view.shortage.versions[path], task.launched_at)


def _running_instances_by_value(view: View, path: str) -> dict[int, set[str]]:
    """Return, by the number of a value of the secret, the instances that run with that value."""
    instances_by_value: dict[int, set[str]] = {}
    for name, pod in view.pods.items():
        for task in pod.tasks:
            number = _value_number(view, pod, task, path) if task.running else None
            if number is not None:
                instances_by_value.setdefault(number, set()).add(name)
    return instances_by_value


def _hint_for_secret(
    view: View, pod: Pod, path: str, instances_by_value: dict[int, set[str]]
) -> str | None:
    """Return a hint if the instance's last launch got another value than running tasks, or None."""
    last_launched = max(pod.tasks, key=lambda task: task.launched_at, default=None)
    if last_launched is None:
        return None
    launched_value = _value_number(view, pod, last_launched, path)
    other_values = instances_by_value.keys() - {launched_value}
    if launched_value is None or not other_values:
        return None

    other_instances: set[str] = set()
    for number in other_values:
        other_instances |= instances_by_value[number]
    present_value = view.shortage.versions[path][-1].number
    if present_value in other_values:
        advice = "The secret has their value now: if that is the cause,"
    else:
        advice = "If that is the cause, put the old value back, and"
    names = join_shortened(sorted(other_instances))
    return (
        f"{pod.name} started with another value of secret {path} than the running tasks of"
        f" {names}. {advice} type `holdfast pod restart {pod.name}`"
    )
