"""`holdfast top`: shows what pod instances use of what they reserve."""

import json
import sys
from time import sleep
from typing import TYPE_CHECKING, Any

import click

from holdfast_cli.client import clock
from holdfast_cli.client.connection import Connection
from holdfast_cli.client.outage import Outage, reading
from holdfast_cli.display import output
from holdfast_cli.errors import Failure

if TYPE_CHECKING:
    from rich.text import Text

EVERY_SECONDS = 2.0
COLUMNS = ("pod", "cpus", "memory", "volumes", "reason")
FULL = 0.9
"""From which part on used memory or a volume is red."""


@click.command()
@click.option("-w", "--watch", is_flag=True, help="Show it anew every few seconds until Ctrl-C.")
@output.json_option
@click.pass_obj
@output.of_each_service
def top(api: Connection, watch: bool, as_json: bool) -> None:
    """Show how much of its cpus, memory and volumes each pod instance uses.

    The agents measure it. How full volumes are is measured once a minute, or more often by agents
    with the isolator disk/du.
    """
    reply = api.get("usage")
    if not watch:
        output.show_json(reply) if as_json else output.show_table(COLUMNS, _rows(reply.data))
        return
    _redraw(reply.data, as_json)
    outage = Outage()
    while True:
        sleep(EVERY_SECONDS)
        try:
            with reading():
                _redraw(api.get("usage").data, as_json)
        except Failure as problem:
            outage.failed(f"{problem.message} Retrying.")
        else:
            outage.over()


def _redraw(body: dict[str, Any], as_json: bool) -> None:
    rows = _rows(body)  # first, so that a garbled answer leaves the screen as it is
    if as_json:  # documents on lines of their own
        click.echo(json.dumps(body, ensure_ascii=False))
        sys.stdout.flush()
    else:
        click.clear()
        output.show_table(COLUMNS, rows)


def _rows(body: dict[str, Any]) -> list[tuple[str | Text, ...]]:
    return [
        (
            each["name"],
            _of(each["cpus"]["used"], each["cpus"]["reserved"], 2),
            _megabytes(each["memory"]["used"], each["memory"]["reserved"]),
            _volumes(each["volumes"]),
            each["reason"] or "",
        )
        for each in body["pods"]
    ]


def _volumes(volumes: list[dict[str, Any]]) -> Text:
    from rich.text import Text

    shown = (
        Text(f"{each['path']} ")
        .append_text(_megabytes(each["used"], each["size"]))
        .append(output.outdated(each.get("used_as_of"), clock.now()))
        .append_text(short_inodes(each.get("inodes")))
        for each in volumes
    )
    return Text(", ").join(shown)


def short_inodes(inodes: dict[str, Any] | None) -> Text:
    """Return how many inodes a file system has left, if they run short."""
    from rich.text import Text

    if inodes is None or not inodes["short"]:
        return Text()
    return Text(f", {inodes['free']} of {inodes['total']} inodes free", "red")


def _megabytes(used: float | None, of: float) -> Text:
    from rich.text import Text

    full = used is not None and used >= FULL * of
    return Text(f"{_of(used, of, 0)} MB", "red" if full else "")


def _of(used: float | None, of: float, digits: int) -> str:
    return f"{'?' if used is None else f'{used:.{digits}f}'} of {of:g}"
