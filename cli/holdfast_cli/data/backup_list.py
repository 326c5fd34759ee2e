"""`holdfast backup list`, `show` and `delete`: what the repositories have."""

from collections.abc import Iterator
from typing import Any

import click

from holdfast_cli import confirmation
from holdfast_cli.client import clock
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.data import backup_ids
from holdfast_cli.display import output
from holdfast_cli.display.output import Shown
from holdfast_cli.errors import EXIT_TROUBLE, NotFound, Trouble

_RESTORABLE = {None: "not tried", True: "yes", False: "NO"}
_METHODS = {"command": "the output of `command`", "files": "the files of the volumes"}


@click.command("list")
@click.option("--of", metavar="SERVICE", help="List those of this service, which may be lost.")
@output.json_option
@click.pass_obj
@output.of_each_service
def list_backups(api: Connection, of: str | None, as_json: bool) -> None:
    """List all backups in the repositories. The exit code is 6 if some could not be listed."""
    reply = api.get("repositories", "backups", query={"service": of}) if of else api.get("backups")
    found = reply.data
    if as_json:
        output.show_json(reply)
    else:
        _show_list(found)
    if found["unreadable"]:
        raise click.exceptions.Exit(EXIT_TROUBLE)


def _show_list(found: dict[str, Any]) -> None:
    backups, incomplete = found["backups"], found.get("incomplete", ())
    if backups:
        _show_table(backups)
    elif not found["unreadable"]:
        click.echo("There are no complete backups." if incomplete else "There are no backups.")
    remarks = [
        *_kept(backups),
        *(_incomplete(each) for each in incomplete),
        *filter(None, (each.get("unsupported") for each in backups)),
        *found.get("notes", ()),
    ]
    for text in remarks:
        click.echo(f"{text[0].upper()}{text[1:]}.", err=True)
    for name, why in found["unreadable"].items():
        troubles = {e["trouble"] for e in found.get("unread", ()) if e["repository"] == name}
        fault = "lacks backups" if troubles == {"no-such-backup"} else "cannot be read"
        click.echo(f"Repository {name} {fault}: {why}", err=True)


def _show_table(backups: list[dict[str, Any]]) -> None:
    now = clock.now()
    headings = ("id", "backup", "run", "pod", "began", "age", "restorable", "repository")
    output.show_table(
        (*headings, "size", "method", "last"),
        (
            (
                *(each["id"], each["name"], str(each["run"]), each["instance"]),
                *(output.moment(each["at"]), output.age(now - each["at"])),
                _restorable(each),
                each["repository"],
                _bytes(made.get("length")),
                made.get("method", "-"),
                "yes" if each.get("last_of_its_data") else "-",
            )
            for each in backups
            for made in [each.get("manifest") or {}]
        ),
    )


def _kept(backups: list[dict[str, Any]]) -> Iterator[str]:
    """Yield why backups stay that are not the newest of their instance."""
    seen = set()
    for each in backups:
        whose = (each["repository"], each["name"], each["instance"])
        if each.get("last_of_its_data") and whose in seen:
            yield (
                f"backup {each['id']} of {each['instance']} has data that no later one is known to"
                " have, such as that of previous volumes. So `keep` does not remove it"
            )
        if each.get("last_of_its_data"):
            seen.add(whose)


def _incomplete(backup: dict[str, Any]) -> str:
    return (
        f"backup {backup['id']} of {backup['instance']} from {output.moment(backup['at'])} is"
        " INCOMPLETE, and cannot be restored. It is being made, or broke off"
    )


def _restorable(backup: dict[str, Any]) -> str:
    if backup.get("unsupported"):
        return "NOT by this release"
    if not backup.get("complete", True):
        return "NO: incomplete"
    return "NO: damaged" if backup.get("damaged") else _RESTORABLE[backup["verified"]]


def _bytes(size: int | None) -> str:
    from rich.filesize import decimal

    return "-" if size is None else decimal(size)


def own_id(_context: click.Context, _parameter: click.Parameter, id: str | None) -> str | None:
    """Return the argument BACKUP. Raises NotFound if it has the form SERVICE/ID."""
    if id is not None and "/" in id:
        raise NotFound(
            f"There is no backup {id}: give only the id, as `holdfast backup list` shows it."
            " SERVICE/ID is for a new service that begins with the backup of another one:"
            " `holdfast service add --from`, or `--from-backup` of the scheduler."
        )
    return id


@click.command("show")
@click.argument("id", metavar="BACKUP", callback=own_id)
@click.pass_obj
@output.reads
def show_backup(api: Connection, id: str) -> Shown:
    """Show what BACKUP is, and its size."""
    return api.get("backups", backup_ids.resolve(api, id)), _show


def _show(backup: dict[str, Any]) -> None:
    click.echo(f"Backup {backup['id']} of {backup['instance']}, made by {backup['name']}")
    for label, text in _facts(backup):
        click.echo(f"{label:12}{text}")


def _facts(backup: dict[str, Any]) -> Iterator[tuple[str, str]]:
    yield "began", output.moment(backup["at"])
    yield "restorable", _restorable(backup)
    if backup.get("unsupported"):
        yield "", backup["unsupported"]
    size, stored = (_bytes(backup[key] or None) for key in ("size", "stored"))
    yield "size", f"{size}, {stored} in the repository {backup['repository']}"
    if backup.get("last_of_its_data"):
        yield "kept", "no later good backup is known to have its data, so `keep` leaves it"
    made = backup.get("manifest")
    if not made:
        return
    yield "ended", output.moment(made["ended"])
    yield "method", _METHODS.get(made["method"], made["method"])
    whose = "all" if made["for_all"] else "one"
    yield "instances", f"{whose} of {made['count']}, in run {backup['run']} of {made['service']}"
    for volume in made["volumes"]:
        yield "volume", f"{volume['path']}, {output.megabytes(volume['size_mb'])}, {volume['id']}"
    if "hostname" in made:
        yield "host name", made["hostname"]
    for link in made.get("links_out", ()):
        yield "NOT saved", f"what is behind the link {link}" if " -> " in link else link
    for line in made.get("failed_lines", ()):
        yield "FAILED", f"{line}, so data may be missing"
    for task in made.get("killed", ()):
        yield "KILLED", f"{task} was killed or has ended, so files may be half written"
    yield "digest", made["digest"]
    for name, value in made["notes"].items():
        yield "note", f"{name}={value}"


@click.command("delete")
@click.argument("id", metavar="BACKUP", callback=own_id)
@confirmation.options("the id, or the pod instance if this is its last good backup")
@click.option("--yes-delete", hidden=True)
@click.option("--yes-last", hidden=True)
@click.pass_obj
@output.orders
def delete_backup(api: Connection, id: str, yes_delete: str | None, yes_last: str | None) -> Reply:
    """Delete BACKUP from its repository. This cannot be undone."""
    if yes_delete not in (None, id):
        raise click.UsageError(f"--yes-delete names {yes_delete!r}; nothing was deleted")
    if id.startswith(backup_ids.LATEST):
        raise NotFound("A backup is deleted only by its id. `holdfast backup list` shows the ids.")
    id = backup_ids.resolve(api, id)
    if confirmation.is_needed(yes_delete is not None or yes_last is not None):
        found = listed_backup(api, id)
        pod, age = found["instance"], output.age(clock.now() - found["at"])
        text = f"Backup {id} of {pod} from {age} ago will be deleted for good."
        if found.get("last_of_its_data"):
            text += " No later backup is known to have its data."
        if pod in confirmation.given():
            confirmation.check(pod, also=[id[:end] for end in range(1, len(id) + 1)])
            confirmation.end_dry_run(text, pod)
            yes_last = pod
        else:
            confirmation.ask_for_ids({id: text}, "To delete it, type its id")
    return api.delete("backups", id, query={"last": yes_last} if yes_last else None)


def listed_backup(api: Connection, id: str) -> dict[str, Any]:
    """Return a backup of the list, complete or not. Raises Failure."""
    return backup_in(api.get("backups").data, id)


def backup_in(body: dict[str, Any], id: str) -> dict[str, Any]:
    """Return the same of a list that was read."""
    for found in (*body["backups"], *body.get("incomplete", ())):
        if found["id"] == id:
            return dict(found)
    unread = " ".join(f"Repository {name}: {why}." for name, why in body["unreadable"].items())
    if unread:
        raise Trouble(f"Backup {id} was not found, but not all backups could be listed. {unread}")
    raise NotFound(f"There is no backup {id}. `holdfast backup list` shows all.")
