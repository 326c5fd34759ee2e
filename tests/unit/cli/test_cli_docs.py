"""The manual has every command with its options; help is as it was."""

import re
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from holdfast_cli import dcos
from holdfast_cli.main import PLAYGROUND, main
from tests import collecting
from tests.unit.cli.help_texts import GOLDEN, help_texts

REFERENCE = Path(__file__).parents[3] / "docs" / "reference"
PAGE = (REFERENCE / "commands.md").read_text() + (REFERENCE / "cli.md").read_text()
OF_ALL = {"--json", "--help", "--timeout"}
"""Told of once: the last goes with `--watch`."""


def leaves(group: click.Group, *path: str) -> Iterator[tuple[tuple[str, ...], click.Command]]:
    """Every command that is shown, with its words."""
    for name, command in group.commands.items():
        if command.hidden or name == PLAYGROUND:
            continue
        if isinstance(command, click.Group):
            yield from leaves(command, *path, name)
        else:
            yield (*path, name), command


COMMANDS = {" ".join(words): command for words, command in leaves(main)}
ON_DCOS = {" ".join(words): command for words, command in leaves(dcos.command("holdfast", {}))}
ROWS = collecting.matches(r"(?m)^\| `.*", PAGE)
SECTIONS = dict(collecting.matches(r"(?ms)^#+ holdfast ([^\n]+)(.*?)(?=^#)", PAGE))


@pytest.mark.parametrize("words", sorted({*COMMANDS, *ON_DCOS}))
def test_a_command_has_an_entry_with_its_options(words: str) -> None:
    entry = " ".join(row for row in ROWS if re.search(rf"`{words}[ `]", row.split("|")[1]))
    entry += SECTIONS.get(words, "")
    if alias := re.search(r"Same as `holdfast (.+)`", entry):
        entry += SECTIONS[alias[1]]
    assert entry, f"the reference lacks {words}"
    both = [tree[words] for tree in (COMMANDS, ON_DCOS) if words in tree]
    for parameter in (parameter for command in both for parameter in command.params):
        if isinstance(parameter, click.Option) and not parameter.hidden:
            options = set(parameter.opts) - OF_ALL
            assert not options or any(option in entry for option in options), options


def visible(parent: click.Context) -> Iterator[click.Context]:
    """Yield each command and group that the help shows, also those that are loaded on demand."""
    if isinstance(parent.command, click.Group):
        for name in parent.command.commands:
            command = parent.command.resolve_command(parent, [name])[1]
            if not command.hidden:
                yield (context := click.Context(command, parent, name))
                yield from visible(context)


def test_the_reference_has_each_visible_command_with_all_options_and_the_help_has_examples():
    root = click.Context(main, info_name="holdfast", **main.context_settings)
    for context in collecting.some(list(visible(root)), "commands"):
        name = context.command_path.removeprefix("holdfast ")
        section = SECTIONS[name]
        if alias := re.search(r"Same as `holdfast (.+)`", section):
            section = SECTIONS[alias[1]]
        for option in context.command.params:
            if isinstance(option, click.Option) and not option.hidden:
                for spelling in option.opts + option.secondary_opts:
                    assert re.search(rf"[`/\[]{spelling}[`/\] ]", section), (name, spelling)
        assert "Examples:" in (context.command.epilog or ""), name


def test_no_entry_is_of_a_command_that_is_no_more() -> None:
    known = {*COMMANDS, *ON_DCOS, PLAYGROUND}
    for row in ROWS:
        for text in re.findall(r"`([^`]+)`", row.split("|")[1]):
            words = text.split()
            starts = {" ".join(words[:length]) for length in (1, 2, 3)}
            if words[0] in main.commands and words[1:]:
                assert starts & known, f"docs/reference/cli.md names {text}, which is no command"


def test_help_texts_are_those_that_were_agreed_on() -> None:
    assert help_texts() == GOLDEN.read_text(), (
        "help has changed; if it is meant to: python -m tests.unit.cli.help_texts"
    )
