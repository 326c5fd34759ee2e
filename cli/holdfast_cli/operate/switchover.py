"""`holdfast switchover`: makes another instance the leader."""

from typing import Any

import click

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import SECONDS
from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection, reply_of
from holdfast_cli.client.polling import goes_on, polled
from holdfast_cli.display import output
from holdfast_cli.errors import NotFound, TimedOut, Trouble
from holdfast_cli.start.completion import completes, completes_instance

PATH = ("leaders", "switchovers")
ALREADY = 208
GOES_ON = "The switchover goes on: `holdfast events` tells how it ends."


@click.command()
@click.argument("endpoint", required=False, shell_complete=completes("endpoints"))
@click.option(
    "--to",
    metavar="POD",
    shell_complete=completes_instance,
    help="The instance that is to lead. Default: any that is ready.",
)
@click.option(
    "--timeout", type=Amount(SECONDS), metavar="SECONDS", help="Stop waiting after this time."
)
@output.json_option
@confirmation.dry_run_option
@click.pass_obj
def switchover(
    api: Connection, endpoint: str | None, to: str | None, timeout: float | None, as_json: bool
) -> None:
    """Make another instance the leader, and wait for that. No task restarts.

    Exits with 0 only when the new leader says that it leads, and the old one that it does not.
    Exits with 5 if POD is not ready or is about to stop, and with 6 if the switchover fails. Name
    the ENDPOINT if several have a `switchover`.
    """
    confirmation.end_dry_run(lambda: _effect(api, to))
    given = {"endpoint": endpoint, "to": to}
    query = {name: value for name, value in given.items() if value is not None}
    body = api.post(*PATH, query=query, good=(200, ALREADY)).data
    if not as_json:
        click.echo(body["message"])
    if body["switchover"] is None:
        if as_json:
            output.show_json(reply_of(body))
        return
    with goes_on(GOES_ON):
        ended = _end_of(api, body["switchover"]["id"], timeout)
    if as_json:
        output.show_json(reply_of({"message": ended["message"], "switchover": ended}))
    if ended["state"] != "done":
        raise Trouble(f"{ended['message']}.")
    if not as_json:
        click.echo(ended["message"])


def _effect(api: Connection, to: str | None) -> str:
    endpoints = api.get("definitions", "target").data.get("endpoints", ())
    if not any(each.get("switchover") for each in endpoints):
        raise NotFound("No endpoint of the service has a `switchover`.")
    who = api.get("instances", to).data["name"] if to else "Another instance that is ready"
    return f"{who} is the leader afterwards. No task restarts."


def _end_of(api: Connection, id_: str, seconds: float | None) -> dict[str, Any]:
    """Return the switchover when it has ended, also if another scheduler ends it."""
    for known in polled(lambda: api.get(*PATH).data["switchovers"], seconds):
        found: dict[str, Any] | None = next((each for each in known if each["id"] == id_), None)
        if found is None:
            raise Trouble("The scheduler no longer knows the switchover. Type `holdfast status`.")
        if found["state"] != "running":
            return found
    raise TimedOut(f"The time is over. {GOES_ON}")
