"""Makes each command that the program prints lead to the same scheduler and service."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import Any, TextIO, cast

import click
from click.core import ParameterSource

from holdfast.printed_commands import with_scheduler, with_service
from holdfast_cli.display import output

DEFAULT_SERVICE, _IS_ON = f"{__name__}.default", f"{__name__}.on"
"""Keys of `Context.meta`: the service of the context, and whether commands are completed."""

VERBATIM = frozenset(
    {"logs", "exec", "connect", "describe", "endpoints", "diff", "debug", "config", "state"}
)
"""Commands that print files, or the output of other programs."""


def addressed(text: str) -> str:
    """Return the text with the options of the running command in each command that it names."""
    context = click.get_current_context(silent=True)
    if context is None or _IS_ON not in context.meta:
        return text
    root = context.find_root()
    service = root.meta.get(output.SERVICE) or root.params["service"]
    if service and service != root.meta.get(DEFAULT_SERVICE):
        text = with_service(text, service)
    if root.get_parameter_source("url") is ParameterSource.COMMANDLINE:
        return with_scheduler(text, "--url", root.params["url"], only_with_service=True)
    if root.get_parameter_source("context_name") is ParameterSource.COMMANDLINE:
        return with_scheduler(text, "--context", root.params["context_name"])
    return text


class _Addressing:
    """A text stream that passes what is written for people through `addressed`."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        context = click.get_current_context(silent=True)
        if isinstance(text, str) and context is not None and output.is_for_people():
            names = {context.command.name, context.find_root().invoked_subcommand}
            text = text if names & VERBATIM else addressed(text)
        return self._stream.write(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


@contextmanager
def addressing_commands(root: click.Context) -> Iterator[None]:
    """Surround a command, so that all its output and its error pass through `addressed`.

    Whatever breaks a text into lines calls `addressed` first, because the text gets longer.
    """
    root.meta[_IS_ON] = True
    try:
        with redirect_stdout(_wrapped(sys.stdout)), redirect_stderr(_wrapped(sys.stderr)):
            yield
    except click.ClickException as error:
        error.message = addressed(error.message)  # type: ignore[misc]  # only click shows it
        raise


def _wrapped(stream: TextIO | None) -> TextIO | None:
    return stream and cast(TextIO, _Addressing(stream))  # a closed one is None
