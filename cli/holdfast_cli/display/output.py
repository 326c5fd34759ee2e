"""Prints replies: the API's JSON unchanged, or tables for people."""

import functools
import json
import sys
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Concatenate

import click
from click.core import ParameterSource

from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.errors import ManyServices, NotFound

if TYPE_CHECKING:
    from rich.console import Console, RenderableType
    from rich.text import Text

Shown = tuple[Reply, Callable[[Any], None]]
"""A reply, and the function that shows what it says to people."""

json_option = click.option(
    "--json", "as_json", is_flag=True, help="Print the API's JSON, for programs."
)

LEFT_ALONE = ("quarantined", "foreign", "duplicate")
"""States of volumes that an uninstall keeps, because no record of the service has them."""

_COLOURS = {
    "green": ("COMPLETE", "RUNNING", "FINISHED", "in-use", "taken", "healthy"),
    "cyan": (
        *("IN_PROGRESS", "PREPARED", "STARTING", "STARTED", "STAGING", "DEPLOYING", "RECOVERING"),
        *("start", "KILLING", "STOPPING", "stopped", "PAUSING", "PAUSED", "RESUMING"),
        *("move-target", "moving", "creating", "ordered"),
    ),
    "yellow": (
        *("WAITING", "DELAYED", "UNREACHABLE", "UNPLACED"),
        *("retired", "quarantined", "foreign", "warning", "restart", "resize"),
        *("degraded", "unsafe", "duplicate"),
    ),
    "red": (
        *("ERROR", "FAILED", "LOST", "DROPPED", "GONE", "GONE_BY_OPERATOR", "UNKNOWN"),
        *("DOWN", "DISCONNECTED", "to-be-destroyed", "refused", "decommission"),
        *("missing", "full", "inactive", "unavailable", "hanging", "damaged"),
    ),
}
_COLOUR_OF = {word.upper(): colour for colour, words in _COLOURS.items() for word in words}
SENTENCES = ("reason", "message", "description")
"""Headings of columns that hold sentences."""

SUGGESTED, SERVICE = f"{__name__}.suggested", f"{__name__}.service"
"""Keys of `Context.meta`: whether a command was suggested, and which of many services is shown."""

FOR_ONE_SERVICE = ("as_json", "watch", "follow", "leader", "yes_without_quorum")
"""Options with which a command cannot be run for one service after the other."""

_WIDE = 10_000
"""The width where no terminal sets one: lines for `grep` are not folded."""


def show_json(reply: Reply) -> None:
    click.echo(reply.text, nl=not reply.text.endswith("\n"))


def show_document(data: Any) -> None:
    """Print JSON for people, too: for documents such as a configuration."""
    click.echo(json.dumps(data, indent=2, ensure_ascii=False))


def status(word: str) -> Text:
    """Return the status in its colour."""
    from rich.text import Text

    return Text(word, _COLOUR_OF.get(word.upper(), ""))


def show_table(headings: Sequence[str], rows: Iterable[Sequence[str | Text]]) -> None:
    """Print a table without lines, which `awk` can split.

    On a terminal that is too narrow for it, a last column of sentences goes below each row.
    """
    from rich.table import Table
    from rich.text import Text

    # Texts, not strings: names such as `etcd-0:[member]` are no markup.
    cells = [[Text(cell) if isinstance(cell, str) else cell for cell in row] for row in rows]
    widths = [max(map(len, column)) for column in zip(headings, *cells, strict=True)]
    if headings[-1] in SENTENCES and sum(widths) + 2 * len(widths) > console().width:
        _show_narrow([Text(each.upper(), "bold") for each in headings], cells, widths)
        return
    table = Table(box=None, pad_edge=False, header_style="bold")
    for heading in headings:
        table.add_column(heading.upper(), overflow="fold")
    for row in cells:
        table.add_row(*row)
    _show_unpadded(table)


def _show_narrow(
    headings: Sequence[Text], rows: Iterable[Sequence[Text]], widths: Sequence[int]
) -> None:
    from rich.padding import Padding
    from rich.text import Text

    def line(row: Sequence[Text]) -> Text:
        cells = row[:-1]
        for cell, width in zip(cells, widths[:-1], strict=True):
            cell.pad_right(width + 2 - len(cell))
        return Text.assemble(*cells)

    _show_unpadded(line(headings))
    for row in rows:
        _show_unpadded(line(row))
        if row[-1]:
            _show_unpadded(Padding(row[-1], (0, 0, 0, 4)))


def _show_unpadded(part: RenderableType) -> None:
    """Print without blanks at the ends of lines: one long cell would make all rows wrap."""
    from rich.text import Text

    on, lines = console(), []
    for segments in on.render_lines(part, pad=False):
        lines.append(Text.assemble(*((each.text, each.style or "") for each in segments)))
        lines[-1].rstrip()
    on.print(Text("\n").join(lines), soft_wrap=True)


def show(*parts: RenderableType) -> None:
    on = console()
    for part in parts:
        on.print(part)


def console() -> Console:
    from rich.console import Console

    return Console(
        width=None if sys.stdout.isatty() else _WIDE,
        highlight=False,
        markup=False,
        emoji=False,
    )


def age(seconds: float | None) -> str:
    """Return `3 d`, `5 h`, `12 min` or `40 s`; `-` if unknown."""
    if seconds is None:
        return "-"
    for unit, length in (("d", 86400), ("h", 3600), ("min", 60)):
        if seconds >= length:
            return f"{seconds / length:.0f} {unit}"
    return f"{max(seconds, 0):.0f} s"


def outdated(as_of: float | None, now: float) -> str:
    """Return what follows a measurement that is outdated since then; "" for None."""
    return "" if as_of is None else f" ({age(now - as_of)} ago)"


def moment(seconds: float) -> str:
    """Format a time since the epoch, in UTC."""
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


def counted(number: int, what: str) -> str:
    return f"{number} {what}{'' if number == 1 else 's'}"


def megabytes(size: float) -> str:
    return f"{size:g} MB"


def _having(api: Connection, services: Iterable[str], pod: str) -> list[str]:
    """Return the services that have an instance of that name."""
    asked = ((name, api.of_service(name)) for name in services)
    return [n for n, its in asked if its.get("instances", pod, good=(200, 404)).status == 200]


def of_each_service[**P](
    command: Callable[Concatenate[Connection, P], None],
) -> Callable[..., None]:
    """Run a command that shows something for each service, if the scheduler runs many.

    A `pod` is shown where there is one of that name, under headings if several services have one.
    With --json, and with options that go on until
    Ctrl-C, the command needs the address of one service.
    """

    @functools.wraps(command)
    def run(api: Connection, /, *args: P.args, **kwargs: P.kwargs) -> None:
        try:
            command(api, *args, **kwargs)
        except ManyServices as many:
            confirms = click.get_current_context().meta.get("--confirm")  # names of one service
            if not many.services or confirms or any(map(kwargs.get, FOR_ONE_SERVICE)):
                raise
            unknown, declined = [], None
            pod = kwargs.get("pod")
            having = _having(api, many.services, str(pod)) if pod else []
            names = having or many.services
            for number, name in enumerate(names):
                if not pod or having[1:]:
                    click.secho(f"\n== {name}" if number else f"== {name}", bold=True)
                click.get_current_context().meta[SERVICE] = name
                try:
                    command(api.of_service(name), *args, **kwargs)
                except NotFound as problem:
                    unknown.append(problem)
                except click.exceptions.Exit as no:  # which is about this service alone
                    declined = no
            del click.get_current_context().meta[SERVICE]
            if len(unknown) == len(names):
                raise unknown[0] from None
            if declined is not None:
                raise declined from None

    return run


def reads[**P](command: Callable[Concatenate[Connection, P], Shown]) -> Callable[..., None]:
    """Add `--json`, which prints the reply unchanged, to a command that only reads."""

    @json_option
    @of_each_service
    @functools.wraps(command)
    def run(api: Connection, /, *args: P.args, **kwargs: P.kwargs) -> None:
        as_json = kwargs.pop("as_json")
        reply, show_it = command(api, *args, **kwargs)
        if as_json and not (isinstance(reply.data, str) and _is_default("as_json")):
            show_json(reply)
        else:
            show_it(reply.data)

    return run


def _is_default(option: str) -> bool:
    """Return whether the option has its default: then a text, such as a file, stays a text."""
    source = click.get_current_context().get_parameter_source(option)
    return source is ParameterSource.DEFAULT_MAP


def orders[**P](command: Callable[Concatenate[Connection, P], Reply]) -> Callable[..., None]:
    """Add `--json` to a command that changes something, and print the scheduler's answer.

    With `--json` nothing is asked: what a person would confirm needs its option.
    """

    @json_option
    @functools.wraps(command)
    def run(api: Connection, /, *args: P.args, **kwargs: P.kwargs) -> None:
        as_json = bool(kwargs.pop("as_json"))
        reply = command(api, *args, **kwargs)
        if as_json:
            show_json(reply)
        else:
            show_message(reply)

    return run


def show_message(reply: Reply) -> None:
    """Print the scheduler's answer to a command."""
    click.echo(reply.data["message"])
    if suggests_command(reply.data["message"]):
        click.get_current_context().meta[SUGGESTED] = True


def suggests_command(text: str) -> bool:
    return "`holdfast " in text


def is_for_people() -> bool:
    """Return whether a person, not a program, reads the output of the running command."""
    return not click.get_current_context().params.get("as_json")


def is_at_terminal() -> bool:
    """Return whether a person would see a question, and could answer it."""
    return sys.stdin.isatty() and sys.stdout.isatty()


def warn(problem: object) -> None:
    """Print a warning about a file on standard error."""
    click.echo(f"Warning: {problem}", err=True)
