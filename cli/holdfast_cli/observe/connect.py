"""`holdfast connect`: opens the service's own client beside a server."""

import os
import sys

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.errors import Failure, ManyServices, NotFound
from holdfast_cli.observe.exec import COMMAND, WithCommand
from holdfast_cli.options import context_of
from holdfast_cli.start.completion import completes_instance


class _Connect(WithCommand):
    rest = "[-- ARGS...]"


@click.command(cls=_Connect)
@click.argument("name", required=False)
@click.option(
    "--instance",
    metavar="POD",
    shell_complete=completes_instance,
    help="Connect to this pod instance, also if it does not lead.",
)
@click.pass_context
def connect(context: click.Context, name: str | None, instance: str | None) -> None:
    """Open the service's own client, such as psql, with address, certificate and password.

    The client runs in the container of the leader, or of a ready instance: nothing runs on this
    machine. NAME is one of the `clients` in svc.yml; the default is the first. At a scheduler of
    many services, NAME is the service. The client gets ARGS and the standard input, and the exit
    code is its own.
    """
    from holdfast_cli.observe.remote import run

    api: Connection = context.obj

    def choose(client: str | None) -> dict[str, str]:
        asked = {"client": client, "instance": instance}
        query = {key: value for key, value in asked.items() if value is not None}
        chosen: dict[str, str] = api.get("clients", "choice", query=query).data
        return chosen

    try:
        chosen = choose(name)
    except ManyServices as many:
        from holdfast_cli.start.definition import in_path

        if name is not None and in_path(name) in many.services:
            api, name = api.of_service(in_path(name)), None
        elif len(many.services) == 1:
            api = api.of_service(many.services[0])
        elif many.services:
            raise NotFound(
                f"This scheduler runs many services: {', '.join(many.services)}. Name one, as in"
                f" `holdfast connect {many.services[0]}`."
            ) from None
        else:
            raise
        chosen = choose(name)
    except NotFound as no_client:
        root = context.find_root()
        if name is None or context_of(root) is None or root.params["service"]:
            raise
        api = api.named(name)  # instead of the context's default service
        try:
            chosen = choose(None)
        except NotFound as no_service:
            raise NotFound(f"{no_client.message} {no_service.message}") from None
    stdin = os.name != "nt"
    tty = stdin and all(stream.isatty() for stream in (sys.stdin, sys.stdout, sys.stderr))
    if chosen["warning"]:
        click.echo(f"Warning: {chosen['warning']}.", err=True)
    if tty:
        role = ", the leader" if chosen["leads"] else ""
        click.echo(f"{chosen['client']} runs in {chosen['instance']}{role}.", err=True)
    arguments = context.meta[COMMAND]
    try:
        code = run(api, chosen["instance"], chosen["task"], arguments, stdin, tty, chosen["client"])
    except Failure:
        if instance is None:
            click.echo(f"This was {chosen['instance']}; `--instance` chooses another.", err=True)
        raise
    context.exit(code)
