"""What `holdfast` and `dcos holdfast` share: global options anywhere, and the help in groups."""

from collections.abc import Mapping, Sequence
from itertools import chain, islice

import click

from holdfast_cli.help.overview import write_groups
from holdfast_cli.start.completion import completes_service

Options = Mapping[str, int]
"""The number of values that each option takes, by all its names."""

service_option = click.option(
    "-s",
    "--service",
    metavar="NAME",
    shell_complete=completes_service,
    help="The service, if the scheduler runs several.",
)


class Root(click.Group):
    """A program whose own options may also follow its commands."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        options = _options_of(self)
        found, rest = split_off(options, self, args)
        if found and len(found[-1]) <= options.get(found[-1][0], 0):
            rest = []  # so that click asks for the missing value, or completes it
        return super().parse_args(ctx, [*chain(*found), *rest])

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        write_groups(self, formatter)


def split_off(
    options: Options, root: click.Command, words: Sequence[str]
) -> tuple[list[list[str]], list[str]]:
    """Return each use of these options with its value, and the other words.

    A command keeps its own options, their values, and all words after `--`.
    """
    context = click.Context(root, resilient_parsing=True, **root.context_settings)
    normalized = context.token_normalize_func or str
    command = root
    found, rest, left = list[list[str]](), list[str](), iter(words)
    for word in left:
        if word == "--":
            rest += [word, *left]
        elif word.startswith("-"):
            own = _options_of(command)
            spelled = f"--{normalized(word[2:])}" if word.startswith("--") else word
            names, values = _read_option(spelled, {**options, **own})
            whole = [word, *islice(left, values)]
            if names and all(n in options and (command is root or n not in own) for n in names):
                found.append(whole)
            else:
                rest += whole
        else:
            rest.append(word)
            if isinstance(command, click.Group):
                command = command.resolve_command(context, [word])[1] or command
    return found, rest


def _options_of(command: click.Command) -> Options:
    """Leave out --version: after a command it is a mistake, which must not end with code 0."""
    options = (p for p in command.params if isinstance(p, click.Option) and p.name != "version")
    return {name: 0 if each.is_flag else each.nargs for each in options for name in each.opts}


def _read_option(word: str, known: Options) -> tuple[list[str], int]:
    """Return the options in a word such as `--url=X` or `-fn`, and how many values follow it."""
    if word.startswith("--"):
        return [word.partition("=")[0]], known.get(word, 0)
    names = [f"-{letter}" for letter in word[1:]]
    for end, name in enumerate(names, 1):
        if known.get(name):
            return names[:end], 0 if names[end:] else known[name]
    return names, 0
