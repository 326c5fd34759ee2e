"""`holdfast backup`: makes and verifies backups."""

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection, Reply, reply_of
from holdfast_cli.data import backup_ids
from holdfast_cli.data.backup_list import (
    delete_backup,
    list_backups,
    listed_backup,
    own_id,
    show_backup,
)
from holdfast_cli.data.backup_password import change_password
from holdfast_cli.data.backup_runs import list_runs, watch_runs
from holdfast_cli.data.restore import show_times
from holdfast_cli.display import output, watched
from holdfast_cli.display.watch import Watched
from holdfast_cli.errors import Failure, Refused, Trouble
from holdfast_cli.operate.plans import order


@click.group(
    commands=[list_backups, list_runs, show_backup, show_times, delete_backup, change_password]
)
def backup() -> None:
    """Make, list, verify and delete backups."""


def _plan(api: Connection, name: str | None) -> Watched:
    return watch_runs(api, [f"backup-{name or _only_name(api)}"])


def _only_name(api: Connection) -> str:
    """Return the backup that svc.yml defines. Raises UsageError if it has several."""
    names = _names(api)
    if len(names) > 1:
        raise click.UsageError(f"Name one of the backups in svc.yml: {', '.join(names)}")
    return names[0]


@backup.command("now")
@click.argument("name", required=False)
@confirmation.dry_run_option
@click.pass_obj
@watched.orders(_plan)
def back_up(api: Connection, name: str | None) -> Reply:
    """Make the backup NAME from svc.yml now.

    As svc.yml says, one member saves a replicated database, or each instance saves its own data.
    You can leave out NAME if svc.yml has only one backup. --watch prints the ids, and fails unless
    all these backups were made after this command. To enable backups on a playground, type
    `holdfast update start -o BACKUP_REPOSITORY=archive`.
    """
    return order(api, f"backup-{name or _only_name(api)}", "start")


def _names(api: Connection) -> list[str]:
    """Return the backups that svc.yml defines."""
    plans = api.get("plans").data
    names = [name.removeprefix("backup-") for name in plans if name.startswith("backup-")]
    found = [name for name in names if f"verify-{name}" in plans]
    if not found:
        raise Failure(
            "svc.yml defines no `backups`. A ready-made service needs BACKUP_REPOSITORY. Type"
            " `holdfast update start -o BACKUP_REPOSITORY=NAME`; on a playground, NAME is archive."
        )
    return found


@backup.command("verify")
@click.argument("id", metavar="[BACKUP]", required=False, callback=own_id)
@watched.watch_option
@watched.timeout_option
@output.json_option
@click.pass_obj
def verify(
    api: Connection, id: str | None, watch: bool, timeout: float | None, as_json: bool
) -> None:
    """Restore BACKUP on trial, or the last backup of each instance.

    It is restored on the agent into temporary directories, and checked by the command
    `verify` of svc.yml. It cannot reach the running service.
    """
    watched.check(watch, timeout)
    id = id and backup_ids.resolve(api, id)
    reply = _verify_all(api) if id is None else api.post("backups", id, "verify")
    watched.show_answer(reply, as_json, watch)
    if watch:
        names = [listed_backup(api, id)["name"]] if id else _names(api)
        runs = watch_runs(api, [f"verify-{name}" for name in names], id)
        watched.follow(runs, timeout, as_json, ordered=True)


def _verify_all(api: Connection) -> Reply:
    started, refused = [], {}
    for name in _names(api):
        try:
            started.append(order(api, f"verify-{name}", "start"))
        except Refused as refusal:
            refused[name] = refusal.message
    if not started:
        raise Refused("\n".join(refused.values()))
    lines = [each.data["message"] for each in started]
    for name, why in refused.items():
        lines.append(f"Backup {name} is NOT tested: {why.replace('. Nothing was changed', '')}")
    if refused:
        raise Trouble("\n".join(lines))
    return reply_of({**started[-1].data, "message": "\n".join(lines)})
