"""Completes the help of each command: whole summaries, examples, and no aliases."""

import sys
from copy import copy
from pathlib import Path

import click

EXAMPLES = Path(__file__).with_name("examples.txt").read_text(encoding="utf-8").splitlines()

ALIASES = {
    "holdfast plan": ("status", "interrupt", "continue", "force-restart", "force"),
    "holdfast update": ("force-restart", "force-complete"),
    "holdfast debug": ("pod",),
}
"""Commands that work, but are hidden because another command does the same."""


def complete_help(command: click.Command, path: str) -> list[str]:
    """Complete the help of the command and of all below it, and return its examples.

    A group shows the examples of its commands.
    """
    command.short_help = command.get_short_help_str(limit=sys.maxsize)
    if isinstance(command, click.Group):
        shown = []
        for name in ALIASES.get(path.removeprefix("dcos "), ()):
            command.commands[name] = copy(command.commands[name])
            command.commands[name].hidden = True
        for name, below in sorted(command.commands.items()):
            if not below.hidden:
                shown += complete_help(below, f"{path} {name}")
    else:
        shown = [line for line in EXAMPLES if f"{line} ".startswith(f"{path} ")]
    if shown and not command.epilog:
        command.epilog = "\n  ".join(["\b\nExamples:", *shown])
    return shown
