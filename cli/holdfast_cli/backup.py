"""`holdfast backup` and `holdfast restore`: make, verify and restore backups."""

import time
from dataclasses import replace
from typing import Any

import click

from holdfast_cli import output, watched
from holdfast_cli.backup_list import delete_backup, list_backups, listed_backup, show_backup
from holdfast_cli.backup_password import change_password
from holdfast_cli.connection import Connection, Reply
from holdfast_cli.errors import Failure, Refused
from holdfast_cli.plans import order


@click.group(commands=[list_backups, show_backup, delete_backup, change_password])
def backup() -> None:
    """Make, list, verify and delete backups."""


def _plan(api: Connection, name: str | None) -> watched.Watched:
    return watched.plan(api, f"backup-{name or _only_name(api)}")


def _only_name(api: Connection) -> str:
    """Return the backup that svc.yml defines. Raises UsageError if it has several."""
    names = _names(api)
    if len(names) > 1:
        raise click.UsageError(f"Name one of the backups in svc.yml: {', '.join(names)}")
    return names[0]


@backup.command("now")
@click.argument("name", required=False)
@click.pass_obj
@watched.orders(_plan)
def back_up(api: Connection, name: str | None) -> Reply:
    """Make the backup NAME from svc.yml now: of all its pod instances, one after the other.

    You can leave out NAME if svc.yml has only one backup.
    """
    return order(api, f"backup-{name or _only_name(api)}", "start")


def _trial(api: Connection, id: str | None) -> watched.Watched:
    """Watch all restores on trial. It is an error if one fails."""
    names = [listed_backup(api, id)["name"]] if id else _names(api)
    plans = [watched.plan(api, f"verify-{name}") for name in names]

    def read() -> watched.Plan:
        found = [plan.read() for plan in plans]
        unfinished = [each for each in found if each["status"] != watched.COMPLETE]
        faults = "errors" if unfinished else "notes"
        return {
            **(unfinished or found)[0],
            "phases": [phase for each in found for phase in each["phases"]],
            "errors": [text for each in found for text in each[faults]],
        }

    return replace(plans[0], read=read)


def _names(api: Connection) -> list[str]:
    """Return the backups that svc.yml defines."""
    plans = api.get("plans").data
    names = [name.removeprefix("backup-") for name in plans if name.startswith("backup-")]
    found = [name for name in names if f"verify-{name}" in plans]
    if not found:
        raise Failure("svc.yml defines no `backups`. A ready-made service needs BACKUP_REPOSITORY.")
    return found


@backup.command("verify")
@click.argument("id", metavar="[BACKUP]", required=False)
@click.pass_obj
@watched.orders(_trial)
def verify(api: Connection, id: str | None) -> Reply:
    """Restore BACKUP on trial, or the last backup of each instance.

    It is restored on the agent into folders that are removed afterwards, and checked by the command
    `verify` of svc.yml. It cannot reach the running service.
    """
    if id is not None:
        return api.post("backups", id, "verify")
    *others, last = _names(api)
    for name in others:
        order(api, f"verify-{name}", "start")
    return order(api, f"verify-{last}", "start")


def _restored(api: Connection, id: str, **_options: object) -> watched.Watched:
    found = listed_backup(api, id)
    if _pod_of(api, found).get("min_serving_copies") is not None:
        return watched.plan(api, watched.RECOVERY)
    return watched.instance(api, found["instance"])


def _pod_of(api: Connection, found: dict[str, Any]) -> dict[str, Any]:
    """Return the definition of the pod that the backup is of; empty if svc.yml has none."""
    pod_type = found["instance"].rpartition("-")[0]
    pods = api.get("definitions", "target").data["pods"]
    return next((pod for pod in pods if pod["type"] == pod_type), {})


def _effect(pod: dict[str, Any], as_of: str) -> str:
    """Return what an instance of the pod starts with, and what becomes of its data."""
    parts = (*pod.get("tasks", ()), *pod.get("resource_sets", ()))
    if pod.get("shared_volumes") or any(each["volumes"] for each in parts):
        return (
            f"with data {as_of}, without later writes. The current volumes are kept, so agents need"
            " the same room again for the new ones. Addresses may change: see `holdfast endpoints`."
        )
    return (
        f"after its command `restore` has written the data {as_of}. It has no persistent volume:"
        " the documentation of the service says where the data goes."
    )


@click.command()
@click.argument("id", metavar="BACKUP")
@click.option(
    "--time",
    "moment",
    metavar="TIME",
    help="Return to this time after the backup, such as 2026-11-24T07:30:00Z (UTC).",
)
@click.option("--yes", is_flag=True, help="Do not ask.")
@click.option(
    "--yes-all",
    metavar="TYPE",
    help="Do not ask. Repeat the pod type to confirm that all its instances are restored.",
)
@click.option(
    "--force",
    is_flag=True,
    help="Ignore max-unavailable, the disruption check, and a lack of disk.",
)
@click.pass_obj
@watched.orders(_restored)
def restore(
    api: Connection, id: str, moment: str | None, yes: bool, yes_all: str | None, force: bool
) -> Reply:
    """Restore the data of a pod instance from BACKUP.

    Instances that hold copies of each other's data are restored together. The current volumes are
    kept; `holdfast volumes restore` returns to them.
    """
    if yes_all is None and not yes:
        found = listed_backup(api, id)
        if found.get("unsupported"):
            raise Refused(f"Nothing was changed: {found['unsupported']}.")
        spec = _pod_of(api, found)
        as_of = f"as of {moment}" if moment else f"from {output.age(time.time() - found['at'])} ago"
        data = _effect(spec, as_of)
        if spec.get("min_serving_copies") is not None:
            together = spec["type"]
            text = f"ALL instances of {together} stop, and start {data}"
            question = f"Type {together} to restore all of them"
            output.confirm_by_name(text, question, "type", together, f"--yes-all {together}")
            yes_all = together
        else:
            pod = found["instance"]
            text = f"{pod} stops, and starts {data}"
            output.confirm(text, f"Restore {pod}?", "--yes")
    given = {"time": moment, "all": yes_all, "force": "true" if force else None}
    query = {name: value for name, value in given.items() if value is not None}
    return api.post("backups", id, "restore", query=query or None)
