"""Asks the scheduler again and again for a command that waits, and prints its progress."""

import json
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from time import monotonic, sleep

import click

from holdfast_cli.client.outage import Outage, reading
from holdfast_cli.errors import Trouble, Unreachable

EVERY_SECONDS = 0.5
FIRST_SECONDS, LONGEST_SECONDS = 2.0, 30.0
"""The time between two lines that differ only in numbers doubles from the one to the other."""

_AMOUNTS = re.compile(r"[\d.]+ (bytes|[kMGT]B|s|min|h)\b")


def polled[T](read: Callable[[], T], seconds: float | None) -> Iterator[T]:
    """Yield what `read` returns until the time is over. Outlives a restart of the scheduler."""
    outage, began = Outage(), monotonic()
    while True:
        try:
            with reading():
                found = read()
        except (Unreachable, Trouble) as error:
            outage.failed(f"{error.message} Still waiting.")
        else:
            outage.over()
            yield found
        if seconds is not None and monotonic() - began >= seconds:
            return
        sleep(EVERY_SECONDS)


@contextmanager
def goes_on(text: str) -> Iterator[None]:
    """End the command with 1 and this text at Ctrl-C."""
    try:
        yield
    except KeyboardInterrupt:
        click.echo(f"\nStopped watching. {text}", err=True)
        raise click.exceptions.Exit(1) from None


class Progress:
    """Prints lines with the time for people, or else a line of JSON for each change."""

    def __init__(self, as_json: bool) -> None:
        self._as_json = as_json
        self._document: object = None
        self._lines: dict[str, tuple[str, float, float]] = {}

    def document(self, body: object) -> None:
        """Print the answer for programs, if it has changed."""
        if self._as_json and body != self._document:
            click.echo(json.dumps(body, ensure_ascii=False))
            sys.stdout.flush()
        self._document = body

    def line(self, subject: str, text: str) -> None:
        """Print the text if it says something new about the subject."""
        before, at, pause = self._lines.get(subject, ("", 0.0, FIRST_SECONDS))
        only_numbers = _AMOUNTS.sub("", text) == _AMOUNTS.sub("", before)
        if self._as_json or text == before or (only_numbers and monotonic() - at < pause):
            return
        pause = min(2 * pause, LONGEST_SECONDS) if only_numbers else pause
        self._lines[subject] = text, monotonic(), pause
        click.echo(f"{datetime.now():%H:%M:%S} {text}")
        sys.stdout.flush()
