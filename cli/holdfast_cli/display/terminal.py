"""Makes text from others safe to print on a terminal."""

import errno
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from io import TextIOWrapper
from typing import Any

import click


def accept_all_characters() -> None:
    """Write UTF-8 to programs and files, and escape what the encoding of a terminal lacks."""
    if isinstance(sys.stdout, TextIOWrapper):
        encoding = None if sys.stdout.isatty() else "utf-8"
        sys.stdout.reconfigure(encoding=encoding, errors="backslashreplace")


def accept_closed_input() -> None:
    """Let a closed standard input count as an empty one, so that a question gets no answer."""
    if sys.stdin is None:
        sys.stdin = open(os.devnull)  # noqa: SIM115 (for as long as the program runs)


@contextmanager
def full_disk_explained() -> Iterator[None]:
    """End with a message, not a traceback, if the output or a file finds no room."""
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG):
            raise
        sys.stdout = None  # or Python would try to write the rest at its exit
        raise click.ClickException(
            f"Cannot write on this machine: {error.strerror}. The output is incomplete, but what"
            " the command has asked for may be done. Make room, or write elsewhere."
        ) from None


def for_terminal(data: Any) -> Any:
    """Return the text, or the JSON, with control characters escaped but for newlines and tabs."""
    if isinstance(data, str):
        from holdfast.printable import printable

        return printable(data, len(data), keep="\n\t")
    if isinstance(data, list):
        return [for_terminal(each) for each in data]
    if isinstance(data, dict):
        return {for_terminal(name): for_terminal(value) for name, value in data.items()}
    return data
