"""`holdfast version` and `--version`: the versions of command line, scheduler and executors."""

import json
import threading
from typing import Any

import click

from holdfast import __version__
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output
from holdfast_cli.errors import NotFound
from holdfast_cli.options import connection_of, names_scheduler

ARGUMENTS = "holdfast.arguments"
"""The key of the command line in the root's `Context.meta`."""

WAIT_SECONDS = 3.0
"""How long `--version` waits for the scheduler."""


@click.command()
@click.pass_obj
@output.json_option
def version(api: Connection, as_json: bool) -> None:
    """Show the versions of this command, the scheduler and the executors.

    Lists the pod instances that still run an older executor. With --json, `scheduler` and
    `executors` are null for a scheduler before 0.3.0, which does not tell its version.
    """
    if as_json:
        body = {"cli": __version__, **_ask(api)}
        output.show_json(Reply(200, json.dumps(body, indent=2) + "\n", body))
        return
    click.echo(f"holdfast, version {__version__}")
    _show(_ask(api))


def _ask(api: Connection) -> dict[str, Any]:
    try:
        return dict(api.get("version").data)
    except NotFound:
        api.get("metrics")  # every release has it: an unknown service is still an error
        return dict.fromkeys(("scheduler", "format", "executors", "older"))


def _show(body: dict[str, Any]) -> None:
    if body["scheduler"] is None:
        click.echo(
            "scheduler: 0.2.0 or earlier, which tells neither its version nor the executors'"
        )
        return
    counts = ", ".join(f"{count} of {name}" for name, count in body["executors"].items())
    click.echo(f"scheduler: {body['scheduler']}")
    click.echo(f"executors: {counts or 'none runs'}")
    if not body["older"]:
        return
    click.echo("\nThese instances keep an older executor until `holdfast pod restart POD`:")
    output.show_table(
        ("service", "pod", "executor", "lacks"),
        (
            (each["service"], each["pod"], each["version"], ", ".join(each["lacks"]) or "-")
            for each in body["older"]
        ),
    )


def print_versions(context: click.Context, _option: click.Parameter, wanted: bool) -> None:
    """Carry out `--version`. It asks a scheduler only if one is chosen, and needs no answer."""
    if not wanted or context.resilient_parsing:
        return
    click.echo(f"holdfast, version {__version__}")
    # This option comes before all others, so they are not parsed yet.
    arguments = list(context.meta[ARGUMENTS])
    given = context.command.make_context(
        context.info_name, arguments, resilient_parsing=True, default_map=context.default_map
    )
    if names_scheduler(given):
        answer = _ask_briefly(given)
        if isinstance(answer, str):
            click.echo(f"The scheduler's version is not known: {answer}", err=True)
        else:
            _show(answer)
    context.exit()


def _ask_briefly(given: click.Context) -> dict[str, Any] | str:
    """Return the scheduler's answer, or why there is none in time."""
    answers: list[dict[str, Any] | str] = []

    def ask() -> None:
        try:
            answers.append(_ask(connection_of(given)))
        except click.ClickException as error:
            answers.append(error.format_message())

    thread = threading.Thread(target=ask, daemon=True)
    thread.start()
    thread.join(WAIT_SECONDS)
    return answers[0] if answers else f"it did not answer within {WAIT_SECONDS:g} s."
