"""Lets commands that run for long outlive the errors of the scheduler, and of proxies before it."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

import click

from holdfast_cli.display.terminal import for_terminal
from holdfast_cli.errors import Unreachable


class Garbled(Unreachable):
    """The answer is not what a scheduler sends."""


@contextmanager
def reading() -> Iterator[None]:
    """Raise Garbled if the code within fails on the form of an answer."""
    try:
        yield
    except (LookupError, TypeError, ValueError, AttributeError, OverflowError) as error:
        raise Garbled(
            f"The scheduler's answer cannot be read ({type(error).__name__}: {str(error)[:100]})."
            " Check the URL, and any proxy before the scheduler."
        ) from error


class Outage:
    """Says on standard error that requests fail, each cause once, and when they work again."""

    def __init__(self) -> None:
        self._told: set[str] = set()

    def failed(self, text: str) -> None:
        cause = re.sub(r"(?<!HTTP )\b[\da-fx]*\d[\da-f]*", "", text)  # times and ids change
        if cause not in self._told:
            self._told.add(cause)
            click.echo(for_terminal(text), err=True)

    def over(self) -> None:
        if self._told:
            self._told.clear()
            click.echo("The scheduler answers again.", err=True)
