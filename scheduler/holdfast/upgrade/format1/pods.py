"""Converts the records of pod instances and of their retired reservations."""

from dataclasses import dataclass

from holdfast.upgrade.format1.definitions import config_uuid, goals, stand_in
from holdfast.upgrade.format1.reading import Record

_MESSAGES = {
    "its agent is back under another id, and nothing uses its volumes": (
        "its agent is back with another id, and nothing uses its volumes"
    ),
    "its whole place was offered again, so it does not run": (
        "the agent offered the whole reservation again, so nothing runs there"
    ),
}
"""The messages of tasks on which decisions depend, and that 0.2.0 words differently."""

_NEVER_STARTED = "the launch never started"
_RESTART_IF_RESTORED = "its instance was replaced, and is restored"


@dataclass(frozen=True, slots=True)
class Context:
    """The converted `definitions` of a service by id, the id of its target, and of the framework.

    Stand-ins for lost definitions are added to `definitions`.
    """

    definitions: dict[str, Record]
    target: str
    framework_id: str

    def goals(self, config_id: str | None, pod_type: str) -> dict[str, str] | None:
        """Return the goals of a pod type's tasks; None without such a definition or type."""
        definition = self.definitions.get(config_id or "")
        return goals(definition, pod_type) if definition else None


def convert_pod(pod: Record, context: Context) -> None:
    """Convert the record of a pod instance."""
    for task in pod["tasks"]:
        _convert_task(task)
    pod["deployed"] = pod["deployed"] and config_uuid(pod["deployed"])
    if (reservation := pod["reservation"]) is not None:
        made_by = _labelled_framework(pod["executor"], reservation["resource_id"])
        # 0.1.0 kept every confirmed reservation, because it may have data.
        _convert_reservation(reservation, made_by or context.framework_id, reservation["confirmed"])
    pod["spared"] = _spared(pod, context)
    pod["replace_at"] = None


def _convert_task(task: Record) -> None:
    task["config"] = config_uuid(task["config"])
    task["reached"] = task["reached"] and config_uuid(task["reached"])
    task["message"] = _MESSAGES.get(task["message"], task["message"])


def _convert_reservation(reservation: Record, framework_id: str, used: bool) -> None:
    reservation["attributes"] = {name: [text] for name, text in reservation["attributes"].items()}
    reservation |= {"framework_id": framework_id, "used": used}


def _labelled_framework(executor: Record | None, resource_id: str) -> str | None:
    """Return the framework id in the labels of a reservation, as its last executor has them."""
    for resource in executor["resources"] if executor else ():
        pairs = resource["reservations"][-1]["labels"]["labels"]
        labels: dict[str, str] = {pair["key"]: pair["value"] for pair in pairs}
        if labels["resource_id"] == resource_id:
            return labels["framework_id"]
    return None


def _spared(pod: Record, context: Context) -> dict[str, str]:
    """Return the spared tasks, each with a definition under which it counts as done.

    In 0.1.0 a ONCE task is done under any definition, a FINISH task under the deployed one.
    """
    wanted = context.goals(context.target, pod["type"]) or {}
    deployed = context.goals(pod["deployed"], pod["type"]) or {}
    done = {}
    for name in pod["spared"]:
        if deployed.get(name, "RUNNING") != "RUNNING":
            done[name] = pod["deployed"]
        elif wanted.get(name) == "ONCE":
            done[name] = context.target
    return done


def convert_retired(retired: Record, context: Context) -> None:
    """Convert a retired reservation, which has the whole record of its instance in format 2.

    0.1.0 did not keep which tasks had finished. If the volumes may have data, all tasks that end
    count as done, and no hook is owed: `volumes restore` must not format them again.
    """
    pod_type, _, index = retired.pop("pod").rpartition("-")
    reservation, tasks = retired.pop("reservation"), retired.pop("tasks")
    used = retired["reason"] != _NEVER_STARTED
    if not used:
        host = reservation["hostname"]
        retired["reason"] = f"releasing the reservation on {host}: {_NEVER_STARTED}"
    _convert_reservation(reservation, context.framework_id, used)
    config_id = _definition_with(pod_type, tasks, context)
    for task in tasks:
        _convert_retired_task(task, pod_type, config_id or "", context)
    ending = {
        name
        for name, goal in (context.goals(config_id, pod_type) or {}).items()
        if goal != "RUNNING"
    }
    spared = sorted(ending - {task["name"] for task in tasks}) if used else []
    retired["former"] = {
        "type": pod_type,
        "index": int(index),
        "reservation": reservation,
        "tasks": tasks,
        "executor": None,
        "deployed": config_id if used else None,
        "hook": None if used else "create",
        "replaced": None,
        "spared": dict.fromkeys(spared, config_id),
        "restart": "",
        "replace_at": None,
    }


def _definition_with(pod_type: str, tasks: list[Record], context: Context) -> str | None:
    """Return the id of a definition with the pod type; None without one, unless tasks need it."""
    for config_id in (context.target, *sorted(context.definitions)):
        if context.goals(config_id, pod_type) is not None:
            return config_id
    if not tasks:
        return None
    target = context.definitions[context.target]
    config_id, definition = stand_in(target, pod_type, (task["name"] for task in tasks))
    context.definitions[config_id] = definition
    return config_id


def _convert_retired_task(task: Record, pod_type: str, fallback: str, context: Context) -> None:
    """0.1.0 deleted the definitions that only retired tasks had; `fallback` takes their place."""
    _convert_task(task)
    if context.goals(task["config"], pod_type) is None:
        task["config"] = fallback
        # It does not run with that definition, so it must not go on after `volumes restore`.
        task["stopping"] = task["stopping"] or _RESTART_IF_RESTORED
    if task["state"] == "TASK_FINISHED":
        task["reached"] = task["config"]  # 0.1.0 did not note that for retired tasks
    elif task["reached"] and context.goals(task["reached"], pod_type) is None:
        task["reached"] = fallback
