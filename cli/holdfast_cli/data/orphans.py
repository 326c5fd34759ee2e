"""`holdfast orphans`: shows and frees resources and tasks that no record explains."""

from typing import Any

import click

from holdfast_cli import confirmation, ids
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output
from holdfast_cli.earlier_releases.names import renamed
from holdfast_cli.errors import NotFound, Refused


@click.command()
@click.option("--all", "everything", is_flag=True, help="Include what is not orphaned.")
@renamed("--apply", "--free", "names", multiple=True, metavar="NAME", help="Free NAME; repeatable.")
@confirmation.options("each name of --free")
@click.option("--yes-destroy", multiple=True, hidden=True)
@click.option(
    "--owner",
    metavar="OWNER",
    help="Owner of a foreign resource, which this service did not create.",
)
@output.json_option
@click.pass_obj
def orphans(
    api: Connection,
    everything: bool,
    names: tuple[str, ...],
    yes_destroy: tuple[str, ...],
    owner: str | None,
    as_json: bool,
) -> None:
    """Show tasks, volumes and reservations in Mesos that no record of the service explains.

    Changes nothing without --free. To free what another owner created, name the --owner, too.
    """
    if not names and (yes_destroy or owner or confirmation.given()):
        raise click.UsageError("--confirm and --owner are for --free; nothing was changed")
    if not names:
        reply = api.get("orphans")
        if as_json:
            output.show_json(reply)
        else:
            _table(reply.data, everything)
        return
    if yes_destroy and set(yes_destroy) != set(names):
        raise click.UsageError(
            "--yes-destroy and --apply must have the same names; nothing was changed"
        )
    items = {item["name"]: item for item in api.get("orphans").data["items"]}
    names = tuple(ids.expand(name, items) for name in names)
    for name in names:
        if name in items:
            refuse_others(name, items[name].get("owner"), owner)
    if confirmation.is_needed(yes_destroy):
        if unknown := ", ".join(name for name in names if name not in items):
            raise NotFound(f"There is no orphan {unknown}. `holdfast orphans` lists them.")
        lines = {name: _line(items[name]) for name in names}
        confirmation.ask_for_ids(lines, "To free it, type its name")
    body: dict[str, Any] = {"names": list(names), **({"owner": owner} if owner else {})}
    reply = api.post("orphans", "apply", body=body)
    if as_json:
        output.show_json(reply)
        return
    for answer in reply.data:
        click.echo(answer["message"])


_FREES = {"task": "is killed, and keeps its volumes", "volume": "is destroyed with all data"}


def refuse_others(name: str, its_owner: str | None, named: str | None, by: str = "labels") -> None:
    """Raise Refused unless the command names the resource's owner, who is known `by` this."""
    if its_owner == named:
        return
    if its_owner is None:
        raise Refused(f"{name} belongs to this service, not to {named}. Nothing was changed.")
    raise Refused(
        f"{name} belongs to {its_owner} (by its {by}), which may still use it. Nothing was"
        f" changed. If nobody needs it, repeat the command with `--owner {its_owner}`."
    )


def _line(item: dict[str, Any]) -> str:
    whose = f" (of {item['owner']})" if "owner" in item else ""
    warning = f"\n{item['last_copy']}." if item.get("last_copy") else ""
    what = f"{item['kind']} {item['name']} on {item['agent']}, {item['class']}{whose}"
    effect = _FREES.get(item["kind"], "is freed")
    if not item["applicable"]:
        effect = f"cannot be freed: {item['hint']}"
    return f"{what}, {effect}.{warning}"


def _table(found: dict[str, Any], everything: bool) -> None:
    shown = [i for i in found["items"] if everything or i["class"] != "explained"]
    for host in found["silent"]:
        click.echo(f"The master has no data about agent {host} at the moment.", err=True)
    if "replicated" in found:
        click.echo(
            "These replicated volumes have the service's name, and are not its own:"
            f" {', '.join(found['replicated'])}. `holdfast volumes list` shows them."
        )
    if not shown and "replicated" in found:
        click.echo("The scheduler state explains everything that the master lists.")
        return
    if not shown:
        click.echo("Nothing is orphaned: the scheduler state explains all that the master lists.")
        return
    output.show_table(
        ("name", "kind", "class", "agent", "size", "age", "labels", "what to do"),
        (
            (
                item["name"],
                item["resource"] or item["kind"],
                output.status(item["class"]),
                item["agent"],
                "-" if item["size"] is None else f"{item['size']:g}",
                output.age(item["age"]),
                " ".join(f"{key}={value}" for key, value in item["labels"].items()),
                item["hint"],
            )
            for item in shown
        ),
    )
