"""`holdfast update history` and `update diff`: show the changes of a service with their values."""

from collections.abc import Iterator, Mapping
from typing import Any

import click

from holdfast_cli.client.connection import Connection, reply_of
from holdfast_cli.display import output
from holdfast_cli.display.output import Shown
from holdfast_cli.earlier_releases.schedulers import require_history
from holdfast_cli.errors import NotFound
from holdfast_cli.operate import preview

REVISION = click.IntRange(min=1)
revision_argument = click.argument("revision", type=REVISION, required=False)

MOST_CHANGES = 4
"""For each revision in the table."""


def read(api: Connection) -> dict[str, Any]:
    require_history(api)
    return dict(api.get("definitions", "history").data)


def previous(body: Mapping[str, Any]) -> int:
    """Return the number of the revision before the current one."""
    if len(body["revisions"]) < 2:
        raise NotFound(f"{body['service']} has no earlier revision. Nothing was changed.")
    return int(body["revisions"][-2]["revision"])


@click.command()
@revision_argument
@click.pass_obj
@output.reads
def history(api: Connection, revision: int | None) -> Shown:
    """List who changed what and when.

    The last revision is the current one. With a REVISION, shows all changes of that revision.
    """
    body = read(api)
    if revision is not None:
        body["revisions"] = [each for each in body["revisions"] if each["revision"] == revision]
        if not body["revisions"]:
            raise NotFound(f"There is no revision {revision}. See `holdfast update history`.")

    def show(body: Mapping[str, Any]) -> None:
        rows = (row for each in body["revisions"] for row in _rows(each, revision is not None))
        output.show_table(("revision", "time", "by", "cause", "changes"), rows)

    return reply_of(body), show


def _rows(revision: Mapping[str, Any], in_full: bool) -> Iterator[tuple[str, ...]]:
    number, at = str(revision["revision"]), revision["at"]
    most = None if in_full else MOST_CHANGES
    lines = list(preview.change_lines(revision["changes"] or (), most)) or ["-"]
    when = "-" if at is None else output.moment(at)
    yield number, when, revision["by"] or "-", revision["cause"], lines[0]
    yield from (("", "", "", "", line) for line in lines[1:])


@click.command()
@preview.takes_update
@click.option("--from", "old", type=REVISION, metavar="REVISION", help="Default: the current one.")
@click.option("--to", "new", type=REVISION, metavar="REVISION", help="Default: the current one.")
@output.json_option
@click.pass_context
def diff(
    context: click.Context, /, old: int | None, new: int | None, as_json: bool, **update: Any
) -> None:
    """Show what an update would change.

    Compares SVC_YML or the settings of -o with the running service, and exits with 9 if the
    scheduler would refuse the update. With --from or --to, compares two revisions instead.
    """
    if bool(old or new) == any(update.values()):
        raise click.UsageError("give either SVC_YML, -o or -e, or else --from or --to")
    require_history(context.obj)
    if not (old or new):
        context.invoke(preview.preview, as_json=as_json, **update)
        return
    query = {key: str(number) for key, number in (("old", old), ("new", new)) if number}
    reply = context.obj.get("definitions", "diff", query=query)
    if as_json:
        output.show_json(reply)
    else:
        click.echo("\n".join(preview.change_lines(reply.data["changes"])) or "No value differs.")
