"""`holdfast adopt`: takes a running service over from dcos-commons or Marathon, in place."""

from functools import partial
from typing import Any

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output, watched
from holdfast_cli.display.output import Shown
from holdfast_cli.display.watch import Plan, Watched
from holdfast_cli.errors import Refused
from holdfast_cli.start.completion import completes_instance

PATH = "adoption"
SOURCE = "The old service: zk://HOST:PORT/dcos-service-NAME, or http://MARATHON/v2/apps/ID."


@click.group()
def adopt() -> None:
    """Take a running service over from dcos-commons or Marathon, without copying its data.

    First install its definition with --adopt: give that option to `holdfast service add`, or to
    the scheduler's first start.
    """


@adopt.command()
@click.option("--from", "source", metavar="SOURCE", required=True, help=SOURCE)
@output.json_option
@click.pass_obj
def plan(api: Connection, source: str, as_json: bool) -> None:
    """Compare the old service with the definition, and change nothing.

    Exits with 5 if there is an obstacle.
    """
    reply = api.post(PATH, "plan", query={"from": source})
    if as_json:
        output.show_json(reply)
    else:
        _show_plan(reply.data)
    if reply.data["obstacles"]:
        raise Refused("The service cannot be adopted like this. Nothing was changed.")
    if not as_json:
        click.echo(f"Nothing is in the way. Type `holdfast adopt start --from {source}`.")


def _show_plan(body: dict[str, Any]) -> None:
    rows = [
        (
            *(each["name"], each["old_name"], each["agent"]),
            ", ".join(each["volumes"].values()),
            ", ".join(f"{name} {number}" for name, number in each["ports"].items()),
        )
        for each in body["instances"]
    ]
    if rows:
        output.show_table(("instance", "old name", "agent", "volumes", "ports"), rows)
    for kind in ("difference", "obstacle"):
        for text in body[f"{kind}s"]:
            click.echo(f"{kind.capitalize()}: {text}.")


@adopt.command()
@click.pass_obj
@output.reads
def status(api: Connection) -> Shown:
    """Show which scheduler has each instance, and what the adoption waits for."""

    def show(body: dict[str, Any]) -> None:
        for each in body["instances"]:
            click.echo(f"{each['name']} {each['text']}")
        click.echo("\n".join(_next_command(body) or [body["message"]]))

    return api.get(PATH, "status"), show


def _next_command(body: Plan) -> list[str]:
    """Return how far an adoption is that waits for the operator, and what to type."""
    return [body["message"], f"To go on, type `{body['command']}`."] if body.get("command") else []


def watched_adoption(api: Connection, staying: str = "old", **_options: object) -> Watched:
    """An instance that is to remain at the stage `staying` is no step."""

    def read() -> Plan:
        body = api.get(PATH, "status").data
        first = next((each for each in body["instances"] if not each["done"]), None)
        steps = [
            {
                "name": each["name"],
                "status": "COMPLETE" if each["done"] else "PENDING",
                "message": body["message"] if each is first else "",
            }
            for each in body["instances"]
            if not (each["done"] and each["stage"] == staying)
        ]
        state = "IN_PROGRESS" if body["busy"] else "COMPLETE"
        both = {"strategy": "serial", "status": state, "interrupted": False}
        phases = [{"name": "instances", **both, "steps": steps}]
        return {
            **both,
            "errors": [],
            "phases": phases,
            "command": body["command"],
            "message": body["message"],
        }

    return Watched(PATH, read, "`holdfast adopt status`", _next_command)


@adopt.command()
@click.option("--from", "source", metavar="SOURCE", help=f"{SOURCE} Not needed to continue.")
@click.option("--pause-after-first", is_flag=True, help="Adopt one instance, and wait for you.")
@confirmation.dry_run_option
@click.pass_obj
@watched.orders(watched_adoption)
def start(api: Connection, source: str | None, pause_after_first: bool) -> Reply:
    """Adopt one instance after the other. Each restarts once, on its own volumes and ports."""
    which = "The first instance restarts" if pause_after_first else "All instances restart in turn"
    confirmation.end_dry_run(f"{which} under Holdfast. `holdfast adopt plan` lists obstacles.")
    query = {"from": source or "", "first": str(pause_after_first).lower()}
    return api.post(PATH, "start", query=query)


@adopt.command()
@click.argument("instance", required=False, shell_complete=completes_instance)
@click.option(
    "--force", is_flag=True, help="If all are given back, stop waiting for the old scheduler."
)
@confirmation.dry_run_option
@click.pass_obj
@watched.orders(partial(watched_adoption, staying="adopted"))
def undo(api: Connection, instance: str | None, force: bool) -> Reply:
    """Give INSTANCE, or all, back to the old scheduler, with all that they have written."""
    which = instance or "Each adopted instance"
    confirmation.end_dry_run(f"{which} restarts under the old scheduler, with its data.")
    return api.post(PATH, "undo", query={"instance": instance or "", "force": str(force).lower()})


@adopt.command()
@confirmation.options("the service")
@click.pass_obj
@watched.orders(watched_adoption)
def finish(api: Connection) -> Reply:
    """End the way back, and show how to remove the old scheduler. No task restarts."""
    name = api.get("definitions", "target").data["name"]
    lost = f"The instances of {name} cannot be given back to the old scheduler afterwards."
    confirmation.ask(lost, "Finish the adoption?", name)
    return api.post(PATH, "finish")
