"""Prints the output of tasks line by line, and says on stderr what is missing."""

from collections.abc import Iterable

import click

from holdfast_cli.errors import Failure, NotFound
from holdfast_cli.observe.log_stream import Part, Stream

MOST_HELD = 16 * 1024 * 1024
"""So many characters of a line wait for its end."""


class Printer:
    """Prints lines of several tasks with their names, and those of one as they are."""

    def __init__(self, streams: Iterable[Stream]) -> None:
        self._tasks: set[str] = set()
        self._width = 0
        self._held: dict[Stream, str] = {}
        self._launches: dict[Stream, str] = {}
        self._problems: dict[Stream, str] = {}
        self._unfinished: Stream | None = None
        self._interrupted: set[Stream] = set()
        self.add(streams)

    def add(self, streams: Iterable[Stream]) -> None:
        self._tasks.update(stream.task for stream in streams)
        self._width = max(map(len, self._tasks)) if len(self._tasks) > 1 else 0

    def show(self, stream: Stream, part: Part) -> None:
        """Print the complete lines, and hold the rest until its end comes."""
        if self._problems.pop(stream, None) and not self._problems_of(stream.task):
            click.echo(f"{stream.task}: its output can be read again.", err=True)
        if part.gaps or self._launches.get(stream, part.launch) != part.launch:
            self.finish(stream)
        self._launches[stream] = part.launch
        for gap in part.gaps:
            click.echo(f"{stream.task}, {stream.name}: {gap}.", err=True)
        lines, newline, rest = (self._held.pop(stream, "") + part.text).rpartition("\n")
        self._held[stream] = rest
        self._write(stream, lines + newline)
        if len(rest) > MOST_HELD:
            self.flush(stream)

    def holds(self, stream: Stream) -> bool:
        return bool(self._held.get(stream))

    def flush(self, stream: Stream) -> None:
        """Print the beginning of a line. It continues there unless other output comes first."""
        self._write(stream, self._held.pop(stream, ""))

    def finish(self, stream: Stream) -> None:
        """Print what is held as a line of its own."""
        self.flush(stream)
        self._interrupted.discard(stream)
        if self._unfinished is stream:
            self._unfinished = None
            click.echo()

    def tell(self, stream: Stream, problem: Failure) -> None:
        """Say once why nothing of a task can be read."""
        text = problem.format_message()
        if isinstance(problem, NotFound) and stream in self._launches:
            text = (
                f"{text.partition(' Did you mean')[0]} Its last lines may be missing here; look in"
                " its sandbox on the agent."
            )
        if self._problems.get(stream) != text and text not in self._problems_of(stream.task):
            click.echo(f"{stream.task}: {text}", err=True)
        self._problems[stream] = text

    def _problems_of(self, task: str) -> list[str]:
        return [text for stream, text in self._problems.items() if stream.task == task]

    def _write(self, stream: Stream, text: str) -> None:
        if text and stream in self._interrupted:
            self._interrupted.remove(stream)
            text = text.removeprefix("\n")
        if not text:
            return
        name = f"{stream.task:{self._width}}  " if self._width else ""
        first = "" if self._unfinished is stream else name
        if self._unfinished is not None and self._unfinished is not stream:
            self._interrupted.add(self._unfinished)
            first = f"\n{name}"
        self._unfinished = None if text.endswith("\n") else stream
        click.echo(first + text[:-1].replace("\n", f"\n{name}") + text[-1], nl=False)
