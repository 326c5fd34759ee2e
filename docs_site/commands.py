"""Generates the references of commands and scheduler options from their help."""

import inspect
import sys
from collections.abc import Iterator

import click

from docs_site.markdown import table
from holdfast.daemon.main import main as scheduler
from holdfast_cli.help.overview import GROUPS
from holdfast_cli.help.pages import EXAMPLES
from holdfast_cli.main import main

ROOT = click.Context(main, info_name="holdfast", **main.context_settings)


COMMON = {
    "Print the API's JSON, for programs.",
    "Show progress until complete.",
    "With --watch: stop watching after this time.",
}
"""The help of options that cli.md explains once. They appear only in a command's usage."""


def reference() -> str:
    """Return the index, the whole help of each command, and the aliases."""
    return _index() + _details() + _aliases()


def _index() -> str:
    """Return the tables of global options and of commands, in the groups of the help."""
    shown = {str(each.info_name): each for each in _below(ROOT) if each.parent is ROOT}
    sections = [f"\n## Global options\n{_options(ROOT)}"]
    for group, summaries in GROUPS.items():
        rows = [_summary(shown[name], text) for name, text in summaries.items() if name in shown]
        sections.append(f"\n## {group.capitalize()}\n{table(('command', 'purpose'), rows)}")
    listed = {name for summaries in GROUPS.values() for name in summaries}
    others = [
        _summary(context, context.command.short_help or "")
        for name, context in sorted(shown.items())
        if name not in listed
    ]
    sections.append(f"\n## For scripts\n{table(('command', 'purpose'), others)}")
    return "".join(sections)


def _details() -> str:
    """Return the whole help of each command."""
    sections = []
    for context, original in _commands():
        name = context.command_path
        sections.append(f"\n{'##' if context.parent is ROOT else '###'} {name}\n")
        sections += _section(context) if name == original else [f"\nSame as `{original}`.\n"]
        examples = [f"    {line}\n" for line in EXAMPLES if f"{line} ".startswith(f"{name} ")]
        if examples and not isinstance(context.command, click.Group):
            sections += ["\n", *examples]
    return "".join(sections)


def _aliases() -> str:
    """Return the table of the commands that work, but that the help hides."""
    visible = {each.command.callback: each.command_path for each in reversed(list(_below(ROOT)))}
    rows = []
    for parent in (ROOT, *_below(ROOT)):
        below = parent.command.commands if isinstance(parent.command, click.Group) else {}
        for name, command in below.items():
            if command.hidden:
                same = command.callback and visible.get(command.callback)
                summary = command.get_short_help_str(limit=sys.maxsize)
                meaning = f"Same as `{same}`." if same else summary
                rows.append((f"`{parent.command_path} {name}`", meaning))
    introduction = "These names come from dcos-commons or earlier releases. The help omits them."
    return f"\n## Aliases\n\n{introduction}\n{table(('alias', 'meaning'), sorted(rows))}"


def scheduler_options() -> str:
    """Return the table of the scheduler's options."""
    return _options(click.Context(scheduler))


def _commands() -> Iterator[tuple[click.Context, str]]:
    """Yield each command with its name, or an alias with the name of its original, by alphabet."""
    contexts = list(_below(ROOT))
    first = {each.command.callback: each.command_path for each in reversed(contexts)}
    for context in sorted(contexts, key=lambda each: each.command_path.split()):
        callback = context.command.callback
        yield context, first[callback] if callback else context.command_path


def _summary(context: click.Context, purpose: str) -> tuple[str, str]:
    below = sorted(f"`{each.info_name}`" for each in _below(context) if each.parent is context)
    subcommands = f" Subcommands: {', '.join(below)}." if below else ""
    return f"[`{context.info_name}`](#holdfast-{context.info_name})", purpose + subcommands


def _arguments(context: click.Context) -> list[str]:
    return [each for each in context.command.collect_usage_pieces(context) if each != "[OPTIONS]"]


def _below(parent: click.Context) -> Iterator[click.Context]:
    """Yield the visible commands of a group and its subgroups, in the order of their definition."""
    if isinstance(group := parent.command, click.Group):
        for name in group.commands:
            _, command, _ = group.resolve_command(parent, [name])
            if command and not command.hidden:
                context = click.Context(command, parent, name)
                yield context
                yield from _below(context)


def _section(context: click.Context) -> Iterator[str]:
    command = context.command
    usage = _arguments(context)
    usage += [f"[{_name(each, context)}]" for each in _visible(command) if each.help in COMMON]
    if usage and not isinstance(command, click.Group):
        yield f"\nArguments: `{' '.join(usage)}`\n"
    for paragraph in inspect.cleandoc(command.help or "").split("\n\n"):
        yield f"\n```text{paragraph[1:]}\n```\n" if paragraph[:1] == "\b" else f"\n{paragraph}\n"
    yield _options(context)


def _visible(command: click.Command) -> list[click.Option]:
    return [each for each in command.params if isinstance(each, click.Option) and not each.hidden]


def _options(context: click.Context) -> str:
    rows = [_row(each, context) for each in _visible(context.command) if each.help not in COMMON]
    return table(("option", "meaning"), rows) if rows else ""


def _name(option: click.Option, context: click.Context) -> str:
    value = "" if option.is_flag else f" {option.make_metavar(context).removesuffix(' RANGE')}"
    return "/".join(option.opts + option.secondary_opts) + value.replace("|", "/")


def _row(option: click.Option, context: click.Context) -> tuple[str, str]:
    notes = [option.help or ""]
    has_default = isinstance(option.default, str | int | float) and option.default
    if has_default and not option.is_flag and "default:" not in notes[0].lower():
        notes.append(f"Default: `{option.default}`.")
    if option.required:
        notes.append("Required.")
    if (variables := option.envvar) and f"({variables})" not in notes[0]:
        names = [variables] if isinstance(variables, str) else variables
        notes.append(f"Environment: `{'`, `'.join(names)}`.")
    return f"`{_name(option, context)}`", " ".join(notes)
