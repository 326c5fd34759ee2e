"""`holdfast agents`: the machines, what is on them, and what would be down without each."""

import textwrap
from collections.abc import Sequence
from typing import Any

import click

from holdfast_cli.client import clock
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output
from holdfast_cli.start.completion import completes_host

WIDTH = 80
INDENT = "  "
MAINTENANCE = {
    "stopping": "in maintenance; its instances are being stopped",
    "stopped": "in maintenance; no instance runs there",
    "scheduled": "in the maintenance schedule of Mesos, which the service has accepted",
    "refused": "in the maintenance schedule of Mesos, which the service has refused",
}

Agent = dict[str, Any]


@click.command()
@click.argument("host", required=False, shell_complete=completes_host)
@click.pass_obj
@output.reads
def agents(api: Connection, host: str | None) -> output.Shown:
    """Show the machines: their instances, their room, and what would be down without each.

    With HOST, also show the volumes on it.
    """
    reply = api.get_built_in("agents", query={"host": host} if host else None)
    return reply, lambda body: _show(body, host)


def _show(body: dict[str, Any], host: str | None) -> None:
    if body["master_error"]:
        _say(
            f"The Mesos master does not respond: {body['master_error']}. Below is the scheduler"
            " state, which lacks unused machines and free capacity."
        )
        click.echo()
    if not body["agents"]:
        _say(f"The service has nothing on {host}." if host else "No agent is known.")
    elif host:
        for number, agent in enumerate(body["agents"]):
            click.echo("\n" if number else "", nl=False)
            _show_one(agent)
    else:
        _show_all(body["agents"])


def _show_all(found: Sequence[Agent]) -> None:
    """Print a row for each agent. What does not fit into the row goes below it."""
    head = ("HOST", "ZONE", "STATE", "FREE CPUS", "MEM", "DISK")
    rows = [(each["host"], each["zone"] or "-", each["state"], *_room(each)) for each in found]
    widths = [max(map(len, column)) for column in zip(head, *rows, strict=True)]
    alone = sum(widths) + 2 * (len(widths) - 1) > WIDTH
    if alone:  # long names of hosts get lines of their own
        widths[0] = 0

    def line(row: Sequence[str]) -> str:
        cells = ("", *row[1:]) if alone else row
        return "  ".join(map(str.ljust, cells, widths, strict=False)).rstrip()

    click.secho(f"HOST\n{line(head)}" if alone else line(head), bold=True)
    for agent, row in zip(found, rows, strict=True):
        click.echo(f"{agent['host']}\n{line(row)}" if alone else line(row))
        _show_facts(agent)
        kept = sum(volume["state"] != "in-use" for volume in agent["volumes"])
        if kept:
            _fact("kept", f"{kept} unused {'volume' if kept == 1 else 'volumes'}")


def _show_one(agent: Agent) -> None:
    click.secho(agent["host"], bold=True)
    _fact("agent", f"{agent['id']}, {agent['state']}")
    if agent["zone"]:
        _fact("zone", f"{agent['zone']} in region {agent['region']}")
    if agent["room"]:
        _fact("free", "{} cpus, {} of memory, {} of disk".format(*_room(agent)))
    if not agent["instances"]:
        _fact("instances", "none")
    _show_facts(agent)
    for volume in agent["volumes"]:
        size, used = _size(volume["size_mb"]), volume["used_mb"]
        use = size if used is None else f"{_size(used)} of {size} used"
        use += output.outdated(volume.get("used_as_of"), clock.now())
        whose = " of ".join(filter(None, (volume["path"], volume["instance"])))
        _fact("volume", ", ".join(filter(None, (whose, volume["state"], use, volume["id"]))))


def _show_facts(agent: Agent) -> None:
    without = agent["without_it"]
    if agent["instances"]:
        _fact("instances", ", ".join(agent["instances"]))
        colour = "red" if without["service_down"] else "yellow" if without["outages"] else None
        _fact("without it", without["text"], colour)
    if kind := agent["maintenance"]:
        _fact("note", MAINTENANCE.get(kind) or kind, "yellow")


def _fact(label: str, text: str, colour: str | None = None) -> None:
    first = f"{INDENT}{label + ':':<12}"
    click.secho(_filled(text, first, " " * len(first)), fg=colour)


def _say(text: str) -> None:
    click.echo(_filled(text, "", ""))


def _filled(text: str, first: str, later: str) -> str:
    return textwrap.fill(
        text, WIDTH, initial_indent=first, subsequent_indent=later, break_on_hyphens=False
    )


def _room(agent: Agent) -> tuple[str, str, str]:
    room = agent["room"]
    if room is None:
        return "-", "-", "-"
    return f"{room['cpus']:g}", _size(room["mem_mb"]), _size(room["disk_mb"])


def _size(megabytes: float) -> str:
    """Return MB, as svc.yml has them, up to five digits."""
    return f"{megabytes:.0f} MB" if megabytes < 100_000 else f"{megabytes / 1024:.0f} GB"
