"""Decides whether the copy from before an upgrade still describes the service.

With records that miss a volume or a definition, the former release would start instances on the
wrong data. So all that is not known to be harmless forbids the way back.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from holdfast.state.store import Record
from holdfast.upgrade.errors import CannotUpgrade
from holdfast.upgrade.formats import Records

_HARMLESS = frozenset(
    {"journal", "commands", "starts", "leaders", "file-commands", "incidents", "notifications"}
    | {"roles", "backups", "windows", "selected", "configs", "definition"}
    | {"backup-runs", "backup-results", "revisions"}
)
"""Kinds of records that are history, or that a scheduler finds out again. Definitions count only by
the ids in `target` and in the tasks: a start deletes unused ones, and an update that changes
nothing stores their text again."""

_OF_THE_WORK = ("config", "reached", "run", "paused")
_ENDED = ("TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_ERROR", "TASK_DROPPED")
_MAX_NAMED = 5


def with_present_tasks(original: Records, upgraded: Records, present: Records) -> dict[str, Record]:
    """Return the `original` records, with the tasks that were launched or stopped since.

    `upgraded` are the same in the present format. Raises CannotUpgrade if more has changed.
    """
    changed = list(_changed(upgraded, present))
    if changed:
        more = len(changed) - _MAX_NAMED
        named = ", ".join(changed[:_MAX_NAMED]) + (f" and {more} more" if more > 0 else "")
        raise CannotUpgrade(
            f"the service has changed since the upgrade ({named}), and the former release would"
            " not know that. Stay with this release, or go to a later one"
        )
    pods = {_place(each): each for path, each in present.items() if _kind(path) == "pods"}
    return {
        path: _relaunched(each, pods[_place(each)])
        if _kind(path) == "pods" and each["reservation"]
        else each
        for path, each in original.items()
    }


def _kind(path: str) -> str:
    return path.partition("/")[0].rpartition(":")[2]


def _place(pod: Record) -> str | None:
    return pod["reservation"]["resource_id"] if pod["reservation"] else None


def _changed(before: Records, now: Records) -> Iterator[str]:
    """Yield the paths of the records that differ in more than harmless things."""
    for path in sorted(before.keys() | now.keys()):
        old, new = before.get(path), now.get(path)
        if old == new or _kind(path) in _HARMLESS:
            continue
        service, _, plan = path.partition(":plans/")
        if f"{service}:backups/{plan}" in now:
            continue
        if not (_kind(path) == "pods" and old and new and _essence(old) == _essence(new)):
            yield path


def _essence(pod: Record) -> dict[str, Any]:
    """Return the record of an instance without what a restart of its tasks changes."""
    tasks = {
        task["name"]: [task.get(key) for key in _OF_THE_WORK]
        for task in pod["tasks"]
        if not _is_ended_run(task)
    }
    reservation = pod["reservation"]
    if reservation:
        volumes = [_without_stamp_history(volume) for volume in reservation["volumes"]]
        reservation = {**reservation, "used": None, "volumes": volumes}
    return {**pod, "tasks": tasks, "reservation": reservation, "executor": None}


def _without_stamp_history(volume: Record) -> Record:
    """Keep only a mismatch of the stamp: the former release would start on that wrong data."""
    return {**volume, "stamp": volume.get("stamp", {}).get("wrong")}


def _is_ended_run(task: Mapping[str, Any]) -> bool:
    """Return whether a custom plan or a backup launched the task, and it has ended."""
    return bool(task["run"]) and task["state"] in _ENDED


def _relaunched(original: Record, present: Record) -> Record:
    now = {task["name"]: task for task in present["tasks"]}
    tasks = [
        task if _is_ended_run(task) else _as_it_is(task, now[task["name"]])
        for task in original["tasks"]
    ]
    if tasks == original["tasks"]:
        return original
    reservation = original["reservation"]
    if "used" in reservation:  # without it, a volume whose last launch was dropped counts as empty
        reservation = {**reservation, "used": present["reservation"]["used"]}
    return {**original, "reservation": reservation, "tasks": tasks, "executor": present["executor"]}


def _as_it_is(original: Record, present: Record) -> Record:
    """Return the present task in the form of formats 1 and 2, unless the original is still true.

    Nothing of an earlier launch stays, such as the order to stop it.
    """
    if _progress(original) == _progress(present):
        return original
    task = {key: value for key, value in present.items() if key != "failed"}
    task["config"], task["reached"] = original["config"], original["reached"]  # the former ids
    task["message"] = present["message"]["text"] if present["message"] else ""
    task["stopping"] = present["stopping"]["text"] if present["stopping"] else None
    if certified := present.get("certified"):
        task["certified"] = [certified["ends"], certified["signer"]]
    return task


def _progress(task: Record) -> tuple[str, str, bool]:
    return task["id"], task["state"], bool(task["stopping"])
