"""Reads a command as the real command line does, and runs nothing."""

import shlex
from functools import cache

import click

from holdfast_cli.main import main


@cache
def refusal(line):
    """Return why `holdfast` does not accept the line; "" if it does. FILE stands for any file."""
    name, *arguments = (__file__ if word == "FILE" else word for word in shlex.split(line))
    if name != "holdfast":
        return f"`{line}` is no command of holdfast"
    command, context = main, None
    try:
        while isinstance(command, click.Group) and arguments:
            context = click.Context(command, context, name, **command.context_settings)
            name, command, arguments = command.resolve_command(context, arguments)
        command.make_context(name, arguments, context)
    except click.ClickException as error:
        return f"`{line}` cannot be typed: {error.format_message()}"
    return ""
