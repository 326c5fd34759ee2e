"""`holdfast endpoints`, `holdfast health` and `holdfast describe`: show the whole service."""

from typing import Any

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.display import conditions, output
from holdfast_cli.display.output import Shown
from holdfast_cli.display.trees import show_statuses
from holdfast_cli.errors import EXIT_TROUBLE
from holdfast_cli.operate import preview
from holdfast_cli.start.completion import completes

HEALTH_STATUSES = (200, 202, 203, 207, 208, 417, 500, 503)
TROUBLE = frozenset({"error", "disconnected", "waiting", "delayed", "recovering"})
"""States in which something is down, or waits for an operator."""


@click.command()
@click.argument("name", required=False, shell_complete=completes("endpoints"))
@click.option(
    "--leader",
    metavar="INSTANCE",
    help="Give the clients of NAME to this instance, which says that it leads.",
)
@click.pass_obj
@output.reads
def endpoints(api: Connection, name: str | None, leader: str | None) -> Shown:
    """List the endpoints that clients connect to, or show the addresses of NAME.

    Use --leader when `holdfast status` says that it is not known which instance was elected. Check
    first that the instance has the latest data.
    """
    if leader is not None:
        if name is None:
            raise click.UsageError("--leader needs the NAME of an endpoint.")
        return api.post("endpoints", name, "leader", leader), lambda body: click.echo(
            body["message"]
        )
    if name is None:
        return api.get("endpoints"), _names
    return api.get("endpoints", name), _endpoint


def _names(names: list[str]) -> None:
    click.echo("\n".join(names) if names else "The service advertises no port.")
    if names and output.is_at_terminal():  # scripts read the bare names
        click.echo("For the addresses, type `holdfast endpoints NAME`.", err=True)


def _endpoint(body: dict[str, list[str]] | str) -> None:
    if isinstance(body, str):
        click.echo(body, nl=False)
        return
    if not body["address"]:
        click.echo("No task listens on this endpoint now.")
        return
    output.show_table(("address", "dns"), zip(body["address"], body["dns"], strict=True))


@click.command()
@output.json_option
@click.pass_context
def health(context: click.Context, as_json: bool) -> None:
    """Show the state of the service, its conditions and its plans.

    Exits with 6 if something is down, fails or waits for you, and with 11 if the service serves but
    needs attention.

    For a scheduler started with --multi, shows the state of each service.
    """
    reply = context.obj.get("health", good=HEALTH_STATUSES)
    if as_json:
        output.show_json(reply)
    else:
        _health(context.obj, reply.data)
    bodies = reply.data.get("services", [reply.data])
    if reply.status >= 500 or any(body["status"] in TROUBLE for body in bodies):
        context.exit(EXIT_TROUBLE)
    context.exit(conditions.exit_code(reply.data))


def _health(api: Connection, body: dict[str, Any]) -> None:
    if "services" in body:  # the framework's address, where there are no plans to show
        _health_of_many(api, body)
        return
    _states([body])
    conditions.show(body)
    click.echo()
    show_statuses(api, body["plans"])


def _health_of_many(api: Connection, body: dict[str, Any]) -> None:
    if not body["connected"]:
        click.echo("The framework is not subscribed to a Mesos master. Tasks keep running.")
    if body["services"]:
        _states(body["services"])
    else:
        click.echo("There is no service yet. To add one, type `holdfast service add SVC_YML`.")
    conditions.show(conditions.with_services(body))


def _states(bodies: list[dict[str, Any]]) -> None:
    output.show_table(
        ("service", "state", "message"),
        ((body["service"], output.status(body["status"]), _message(body)) for body in bodies),
    )


def _message(body: dict[str, Any]) -> str:
    """Return the verdict in place of a message that the conditions below it repeat."""
    # Both may introduce the same reason with different words.
    ends = (each["text"][-conditions.WIDTH :] for each in body.get("conditions", ()))
    repeated = any(end in body["message"] for end in ends)
    return str(body["summary" if repeated else "message"])


@click.command()
@click.option(
    "--svc-yml", is_flag=True, help="Print its svc.yml instead, to edit it for an update."
)
@click.pass_obj
@output.reads
def describe(api: Connection, svc_yml: bool) -> Shown:
    """Print the target definition of the service in JSON. Values that look secret are hidden."""
    if svc_yml:
        return preview.running_source(api), _svc_yml
    return api.get("definitions", "target"), output.show_document


def _svc_yml(body: dict[str, str]) -> None:
    from holdfast.service.redact import NOT_SHOWN

    click.echo(body["yaml"], nl=False)
    if NOT_SHOWN in body["yaml"]:
        output.warn(f"secret values are hidden. Replace each {NOT_SHOWN} before you use this file.")
