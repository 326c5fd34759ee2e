"""`holdfast events` and `holdfast decisions`: operators' commands and the scheduler's decisions."""

import json
import time
from collections.abc import Callable
from datetime import datetime
from typing import Any

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.client.outage import Garbled, Outage, reading
from holdfast_cli.display import output
from holdfast_cli.display.output import Shown
from holdfast_cli.errors import Failure

AGAIN_SECONDS = 1.0
"""Pause before reconnecting to a stream that has ended."""

_limit = click.option(
    "--limit", type=click.IntRange(1, 1000), default=20, show_default=True, help="How many to show."
)


@click.command()
@_limit
@click.option("--kind", metavar="KIND", help="Only one kind: command or decision.")
@click.option("-f", "--follow", is_flag=True, help="Keep showing new events until interrupted.")
@output.json_option
@click.pass_obj
def events(api: Connection, limit: int, kind: str | None, follow: bool, as_json: bool) -> None:
    """Show commands and decisions, the oldest first.

    With --follow and --json, prints one line of JSON per event.
    """
    given = {"limit": str(limit), **({"kind": kind} if kind else {})}
    reply = api.get("events", query=given)
    latest = reply.data["events"][::-1]
    if as_json and not follow:
        output.show_json(reply)
        return
    show = _show_json_line if as_json else _show
    for event in latest:
        show(event)
    if follow:
        _follow(api, kind, latest[-1]["id"] if latest else 0, show)


@click.command()
@_limit
@click.pass_obj
@output.reads
def decisions(api: Connection, limit: int) -> Shown:
    """Show the scheduler's latest decisions with their reasons, the newest first."""
    return api.get("decisions", query={"limit": str(limit)}), _show_decisions


def _show_decisions(body: list[dict[str, Any]]) -> None:
    if not body:
        click.echo("The scheduler has decided nothing since it started.")
        return
    output.show_table(("time", "decision"), ((_clock(one["at"]), one["text"]) for one in body))


def _follow(
    api: Connection, kind: str | None, last: int, show: Callable[[dict[str, Any]], None]
) -> None:
    """Show the events after `last`. Reconnects after any error."""
    query = {"kind": kind} if kind else None
    outage, garbled = Outage(), False

    def opened() -> None:
        if not garbled:  # then only a readable event shows that it works
            outage.over()

    while True:
        try:
            with reading():
                after = max(last, 1)
                for event in api.events(
                    "events", "stream", query=query, after=after, opened=opened
                ):
                    last = int(event["id"])
                    show(event)
                    garbled = False
                    outage.over()
        except Failure as error:
            garbled = isinstance(error, Garbled)
            outage.failed(f"{error.message} Reconnecting.")
        time.sleep(AGAIN_SECONDS)


def _show(event: dict[str, Any]) -> None:
    from rich.text import Text

    line = Text(f"{_clock(event['at'])} ")
    if event["what"] is not None:
        refused = (event["status"] or 0) >= 400
        line.append(event["kind"], "red" if refused else "cyan")
        line.append(f" {event['what']} by {event['by'] or 'unknown'}: {event['text']}")
        line.append(f" ({event['status']})" if event["status"] else "")
    else:
        line.append(event["kind"], "bold").append(f" {event['text']}")
    output.show(line)


def _show_json_line(event: dict[str, Any]) -> None:
    click.echo(json.dumps(event, ensure_ascii=False))


def _clock(at: float) -> str:
    """Format a time in this machine's time zone."""
    return datetime.fromtimestamp(at).isoformat(sep=" ", timespec="seconds")
