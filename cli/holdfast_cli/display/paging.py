"""The options that choose a part of a long list, and the line that tells of the rest."""

from collections.abc import Callable
from typing import NamedTuple

import click

_NUMBER = click.IntRange(0, 1_000_000)


class Page(NamedTuple):
    """What the options ask for. `limit` is None for all."""

    limit: int | None
    offset: int
    match: str

    @property
    def query(self) -> dict[str, str]:
        limit = {} if self.limit is None else {"limit": str(self.limit)}
        offset = {"offset": str(self.offset)} if self.offset else {}
        return limit | offset | ({"match": self.match} if self.match else {})


def options[F: Callable[..., object]](command: F) -> F:
    """Add `--limit`, `--offset` and `--match`."""
    for option in (
        click.option("--match", metavar="TEXT", default="", help="List only what has this text."),
        click.option("--offset", metavar="N", type=_NUMBER, default=0, help="Skip the first N."),
        click.option("--limit", metavar="N", type=_NUMBER, help="List N, the worst first."),
    ):
        command = option(command)
    return command


def chosen(usual: int | None, limit: int | None, offset: int, match: str) -> Page:
    """Return the page for these options. Without `--limit`, it has the `usual` length."""
    return Page(usual if limit is None else limit, offset, match)
