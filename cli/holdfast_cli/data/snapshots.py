"""`holdfast volumes snapshot` and `snapshots`: take and list snapshots of replicated volumes."""

import re
from collections.abc import Collection
from typing import Any

import click

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import SECONDS
from holdfast_cli import ids
from holdfast_cli.client import clock
from holdfast_cli.client.connection import Connection, reply_of
from holdfast_cli.client.polling import goes_on, polled
from holdfast_cli.display import output
from holdfast_cli.errors import NotFound, TimedOut, Trouble
from holdfast_cli.start.completion import completes_replicated

WAIT_SECONDS = 60

_STAYS = "The order stays, and `holdfast volumes snapshots` shows when it is taken."


@click.command("snapshot")
@click.argument("target", shell_complete=completes_replicated)
@click.option("--name", help="Name of the snapshot. Default: manual- and the time in UTC.")
@click.option(
    "--timeout",
    type=Amount(SECONDS),
    default=str(WAIT_SECONDS),
    show_default=True,
    metavar="SECONDS",
    help="Stop waiting after this time.",
)
@output.json_option
@click.pass_obj
def take_snapshot(
    api: Connection, target: str, name: str | None, timeout: float, as_json: bool
) -> None:
    """Take a snapshot of the replicated volumes of TARGET, while they are in use.

    TARGET is a volume, a pod instance, or a pod type for all its instances. Exits with 0 only when
    the storage shows every snapshot, and with 10 if it does not in time. A snapshot is lost with
    its volume, so it is no backup.
    """
    query = None if name is None else {"name": name}
    ordered = api.post("volumes", full_id(api, target), "snapshot", query=query).data
    with goes_on(_STAYS):
        taken = _wait_for(api, ordered["snapshots"], timeout)
    if as_json:
        output.show_json(reply_of({"snapshots": taken}))
    for each in () if as_json else taken:
        click.echo(f"Took {each['id']} of volume {each['path']} of {each['pod']}.")
    if skipped := ordered.get("skipped"):
        raise Trouble(
            f"NO snapshot was taken of {', '.join(skipped)}: local volumes have none. `holdfast"
            " backup now` saves them."
        )


def _wait_for(api: Connection, wanted: Collection[str], seconds: float) -> list[dict[str, Any]]:
    """Return the snapshots once the storage has shown all. Raises TimedOut or Trouble."""
    waiting = dict.fromkeys(wanted, "the scheduler does not answer")
    for listed in polled(lambda: api.get("volumes", "snapshots").data["snapshots"], seconds):
        found = {each["id"]: each for each in listed if each["id"] in wanted}
        # A new scheduler lists no snapshot before the storage has answered it.
        states = {
            id_: found.get(id_, {"state": "", "reason": "it is not listed"}) for id_ in wanted
        }
        if gone := [id_ for id_, each in states.items() if each["state"] == "to-be-destroyed"]:
            raise Trouble(f"{', '.join(gone)} is being destroyed, by another command.")
        waiting = {id_: each["reason"] for id_, each in states.items() if each["state"] != "taken"}
        if not waiting:
            return list(found.values())
    told = "; ".join(f"{id_} ({why})" if why else id_ for id_, why in waiting.items())
    raise TimedOut(f"NOT taken yet after {seconds:g} s: {told}. {_STAYS}")


@click.command("snapshots")
@click.argument("target", required=False, shell_complete=completes_replicated)
@click.pass_obj
@output.reads
def list_snapshots(api: Connection, target: str | None) -> output.Shown:
    """List the snapshots of all replicated volumes, or of those of TARGET.

    `holdfast volumes restore` and `holdfast volumes destroy` take their ids.
    """
    query = None if target is None else {"of": full_id(api, target)}
    return api.get("volumes", "snapshots", query=query), _table


def _table(body: dict[str, Any]) -> None:
    for doubt in body["doubts"]:
        output.warn(f"the list may be incomplete or outdated: {doubt}")
    if not body["snapshots"]:
        click.echo("No snapshot is known." if body["doubts"] else "There are no snapshots.")
        return
    output.show_table(
        ("id", "state", "pod", "path", "size", "taken", "age", "reason"),
        (
            (
                each["id"],
                output.status(each["state"]),
                each["pod"],
                each["path"],
                "-" if each["size"] is None else output.megabytes(each["size"]),
                "-" if each["at"] is None else output.moment(each["at"]),
                output.age(None if each["at"] is None else clock.now() - each["at"]),
                each["reason"] or "",
            )
            for each in body["snapshots"]
        ),
    )


def full_id(api: Connection, name: str) -> str:
    """Expand the prefix of a volume's id, also in `ID@NAME`. Leave the name of a pod as it is."""
    own, at, snapshot = name.partition("@")
    if not re.fullmatch("[0-9a-f]{4}[0-9a-f-]*", own):
        return name
    listed = api.get("volumes").data
    pods = {each["pod"] for each in listed if each["pod"]}
    if own in pods or any(own == pod.rpartition("-")[0] for pod in pods):
        return name
    return ids.expand(own, (each["id"] for each in listed)) + at + snapshot


def volume_and_snapshot(api: Connection, id: str) -> tuple[dict[str, Any], dict[str, Any] | None]:
    """Return the volume that `ID` or `ID@NAME` names, and that snapshot. Raises NotFound."""
    own, at, name = id.partition("@")
    listed = api.get("volumes").data if at else ()
    volume = next((each for each in listed if each["id"] == own and "replicated" in each), None)
    if volume is None:
        return api.get("volumes", id).data, None
    body = api.get("volumes", "snapshots", query={"of": own}).data
    snapshots = {each["name"]: each for each in body["snapshots"] if each["at"] is not None}
    if name not in snapshots:
        there = "; ".join(body["doubts"]) or f"it has {', '.join(snapshots) or 'none'}"
        raise NotFound(f"No snapshot {name!r} of volume {own} is known: {there}.")
    return volume, snapshots[name]


def description(snapshot: dict[str, Any]) -> str:
    return (
        f"Snapshot {snapshot['name']} of volume {snapshot['path']} of {snapshot['pod']}, taken at"
        f" {output.moment(snapshot['at'])}."
    )
