"""`holdfast backup change-password`: gives a repository another password."""

import time

import click

from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output
from holdfast_cli.errors import Trouble, Unreachable

LOOK_SECONDS = 0.5


@click.command("change-password")
@click.argument("repository")
@click.pass_obj
@output.orders
def change_password(api: Connection, repository: str) -> Reply:
    """Change the password of REPOSITORY for all services of the scheduler.

    First write the new one as RESTIC_PASSWORD into its env-file, and the present one as
    FORMER_RESTIC_PASSWORD, on the machines of all schedulers. If the change breaks off, repeat it.
    """
    path = ("repositories", repository, "password")
    api.post(*path)
    shown = ""
    while True:
        try:
            reply = api.get(*path)
        except Unreachable as error:
            raise Unreachable(
                f"{error.message} The change may not be complete. Keep both passwords in the"
                " env-file, and repeat the command."
            ) from None
        state, message = reply.data["state"], reply.data["message"]
        if state == "done":
            return reply
        if state == "failed":
            raise Trouble(message)
        if message != shown:
            click.echo(message, err=True)
        shown = message
        time.sleep(LOOK_SECONDS)
