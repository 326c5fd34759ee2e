"""Offers the remedies of an instance to the operator, and carries the chosen one out.

A remedy is an ordinary command, so it runs with that command's own checks and questions.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

import click

from holdfast_cli import confirmation
from holdfast_cli.admin.version import ARGUMENTS
from holdfast_cli.client.connection import Connection
from holdfast_cli.errors import NotFound

Json = Mapping[str, Any]


class Offer(NamedTuple):
    """A remedy of `pod` that a command carries out."""

    pod: str
    way: str
    text: str
    command: str
    confirm: str
    """The name that answers the command's own question. It is empty if the command asks none."""

    @property
    def name(self) -> str:
        """What `recover --confirm` calls it."""
        return f"{self.pod}:{self.way}"

    @property
    def action(self) -> str:
        """The command without the name of the program."""
        return self.command.removeprefix("holdfast ")


def offers_in(body: Json) -> dict[str, list[Offer]]:
    """Return the instances that have remedies, each with those that a command carries out."""
    return {
        pod: [
            Offer(pod, each["way"], each["text"], each["command"], each["confirm"])
            for each in remedies
            if each["command"]
        ]
        for pod, remedies in body.get("remedies", {}).items()  # since 0.18.0
    }


def ask_and_carry_out(api: Connection, offer: Offer, as_json: bool) -> bool:
    """Return whether the operator agreed. Raises Failure if the scheduler refuses the command."""
    click.echo(f"\n{offer.pod}: {offer.text}.")
    if not offer.confirm and not _agrees(offer):
        return False
    try:
        _run(api, offer, [], as_json)
    except confirmation.Declined:
        return False
    except NotFound as error:  # such as a backup that was deleted. Any other refusal may pass.
        click.echo(f"That way does not exist: {error.format_message()}")
        return False
    return True


def carry_out(api: Connection, offer: Offer, as_json: bool) -> bool:
    """Run the command of a remedy that `--confirm` has named."""
    _run(api, offer, ["--confirm", offer.confirm] if offer.confirm else [], as_json)
    return True


def _agrees(offer: Offer) -> bool:
    """A command with a confirmation in it does not ask, so its name must be typed here."""
    if "--confirm" in shlex.split(offer.command):
        question = f"Type {offer.pod} to run `{offer.command}`, or press Enter to leave it"
        return confirmation.typed(question) == offer.pod
    return click.confirm(f"Run `{offer.command}`?")


def _run(api: Connection, offer: Offer, options: list[str], as_json: bool) -> None:
    parent = click.get_current_context().find_root()
    command, words = parent.command, shlex.split(offer.action)
    # Outside a terminal, `dcos holdfast` has defaults that agree to everything.
    settings: dict[str, Any] = {"obj": api, "default_map": {}}
    with _as_if_typed(words):
        while isinstance(command, click.Group):
            name, found, words = command.resolve_command(parent, words)
            assert found is not None
            command = found
            if isinstance(command, click.Group):
                parent = click.Context(command, parent, name, **settings)
        if as_json and any(each.name == "as_json" for each in command.params):
            options = [*options, "--json"]
        with command.make_context(name, [*words, *options], parent, **settings) as context:
            command.invoke(context)


@contextmanager
def _as_if_typed(words: Sequence[str]) -> Iterator[None]:
    """All contexts share `meta`, where a command finds its own options and its command line."""
    meta = click.get_current_context().meta
    before = dict(meta)
    meta.update({ARGUMENTS: tuple(words), "--confirm": ()})
    try:
        yield
    finally:
        meta.update(before)
