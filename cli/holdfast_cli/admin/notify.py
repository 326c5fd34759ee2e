"""`holdfast notify`: tries out who is told of failures, without a scheduler."""

import time
import uuid
from pathlib import Path
from typing import TYPE_CHECKING

import click

from holdfast_cli.errors import Failure, Invalid

if TYPE_CHECKING:
    from holdfast.notify.failures import Send, SendError
    from holdfast.notify.message import Notification
    from holdfast.notify.routes import Routes

PATIENCE_SECONDS = 60.0
"""A test keeps a pause up to this length, if a receiver asks for one."""

_file = click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))


@click.group()
def notify() -> None:
    """Check and test the file that the scheduler's --notify names."""


@notify.command("check")
@_file
def check(file: Path) -> None:
    """Check FILE and the files with credentials that it names. Sends nothing."""
    routes, _ = _read(file)
    for route in routes.routes:
        of = f" of {', '.join(sorted(route.services))}" if route.services else ""
        click.echo(f"{route.name}: {route.target} gets {', '.join(sorted(route.events))}{of}")


@notify.command("test")
@_file
@click.argument("names", metavar="[ROUTE]...", nargs=-1)
def test(file: Path, names: tuple[str, ...]) -> None:
    """Open and resolve an incident at each route of FILE, or only at each ROUTE, from this machine.

    The message is as long as that of a lost rack. Exits with 1 if a route does not take it.
    """
    _, targets = _read(file)
    if unknown := sorted(set(names) - targets.keys()):
        raise click.UsageError(f"{file} has no route {unknown[0]!r}; it has {', '.join(targets)}")
    failed = []
    for name in names or targets:
        problem = _rehearse(name, targets[name])
        click.echo(f"{name}: {problem or 'an incident was opened and resolved'}")
        if problem:
            failed.append(name)
    if failed:
        raise Failure(f"Notifications do not reach {', '.join(failed)} as they should.")


def _rehearse(name: str, send: Send) -> str:
    """Open and resolve an incident. Return what went wrong, or ""."""
    from holdfast.notify.message import brief, rehearsal

    opened, resolved = rehearsal(name, uuid.uuid4().hex, time.time())
    problems = []
    if error := _error_of(send, opened):
        short = brief(opened)
        if not (short and error.by_text) or _error_of(send, short):
            return str(error)
        problems.append(
            f"long messages arrive only without their details ({error}). Check the receiver's"
            " limits and filters"
        )
    if error := _error_of(send, resolved):
        problems.append(f"the incident was opened, but not resolved ({error}). Close it by hand")
    return "; ".join(problems)


def _error_of(send: Send, message: Notification, waits: bool = True) -> SendError | None:
    from holdfast.notify.failures import SendError, attempt

    try:
        attempt(send, message)
    except SendError as error:
        if not (waits and 0 < error.pause <= PATIENCE_SECONDS):
            return error
        click.echo(f"{message.route}: {error}. Waiting.", err=True)
        time.sleep(error.pause)
        return _error_of(send, message, waits=False)
    return None


def _read(file: Path) -> tuple[Routes, dict[str, Send]]:
    from holdfast.notify.routes import BadRoutes
    from holdfast.notify.targets import open_routes

    try:
        routes, targets = open_routes(file, "test")
    except BadRoutes as error:
        raise Invalid(str(error)) from None
    for warning in routes.warnings():
        click.echo(f"Warning: {warning}", err=True)
    return routes, targets
