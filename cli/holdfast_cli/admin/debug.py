"""`holdfast debug`: shows configurations and stored state, with the names of dcos-commons.

Its groups accept `-` for `_` in names.
"""

import json
from typing import Any

import click

from holdfast_cli import ids
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output
from holdfast_cli.display.output import Shown
from holdfast_cli.earlier_releases.names import configuration
from holdfast_cli.errors import NotFound, Refused
from holdfast_cli.start.completion import completes


class _Underscores(click.Group):
    """Accepts `framework-id` for `framework_id`."""

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return super().get_command(ctx, cmd_name.replace("-", "_"))


@click.group()
def debug() -> None:
    """Show configurations and stored state; pause and resume tasks."""


@debug.group("config", cls=_Underscores)
def config() -> None:
    """Show the target configuration and previous ones."""


@config.command("list")
@click.pass_obj
@output.reads
def list_configurations(api: Connection) -> Shown:
    """List the ids of all configurations."""
    if output.is_at_terminal():  # scripts read the bare ids
        click.echo("For times, users and changes, type `holdfast update history`.", err=True)
    return api.get("configurations"), _lines


_full = click.option("--full", is_flag=True, help="Print only Holdfast's own format.")


@config.command("show")
@click.argument("id", shell_complete=completes("configurations"))
@_full
@click.pass_obj
@output.reads
def show_configuration(api: Connection, id: str, full: bool) -> Shown:
    """Print the configuration ID in JSON. Values that look secret are hidden."""
    try:
        return _configuration(api, id, full)
    except NotFound, Refused:  # it is not a whole id
        return _configuration(api, ids.expand(id, api.get("configurations").data), full)


@config.command("target")
@_full
@click.pass_obj
@output.reads
def show_target(api: Connection, full: bool) -> Shown:
    """Print the target configuration in JSON. Values that look secret are hidden."""
    return _configuration(api, "target", full)


def _configuration(api: Connection, id: str, full: bool) -> Shown:
    return api.get("definitions", id) if full else configuration(api, id), output.show_document


@config.command("target_id")
@click.pass_obj
@output.reads
def show_target_id(api: Connection) -> Shown:
    """Print the id of the target configuration."""
    return api.get("configurations", "targetId"), _lines


@debug.group("state", cls=_Underscores)
def state() -> None:
    """Show the scheduler's stored state."""


@state.command("framework_id")
@click.pass_obj
@output.reads
def framework_id(api: Connection) -> Shown:
    """Print the Mesos framework id of the service."""
    return api.get("state", "frameworkId"), _lines


@state.command("properties")
@click.pass_obj
@output.reads
def list_properties(api: Connection) -> Shown:
    """List the names of all properties."""
    return api.get("state", "properties"), _lines


@state.command("property")
@click.argument("name", shell_complete=completes("state/properties"))
@click.pass_obj
@output.reads
def show_property(api: Connection, name: str) -> Shown:
    """Print the value of the property NAME."""
    return api.get("state", "properties", name), _value


@state.command("refresh_cache")
@click.pass_obj
@output.orders
def refresh_cache(api: Connection) -> Reply:
    """Check that this scheduler is the leader and that its records match ZooKeeper."""
    return api.put("state", "refresh")


def former(group: click.Group, name: str) -> click.Group:
    """Return the group under its name before `debug`, hidden from help."""
    return type(group)(name, group.commands, help=group.help, hidden=True)


def _lines(names: list[str]) -> None:
    for name in names:
        click.echo(name)


def _value(value: str | bool | dict[str, Any]) -> None:
    click.echo(value if isinstance(value, str) else json.dumps(value, indent=2))
