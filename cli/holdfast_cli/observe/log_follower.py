"""Follows the output of many tasks at once, so that a silent agent does not delay the others."""

import errno
import io
import select
import sys
from collections.abc import Callable, Sequence
from functools import partial
from queue import Empty, SimpleQueue
from threading import Thread
from time import monotonic
from typing import TypeVar

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.errors import Failure, NotFound
from holdfast_cli.observe.log_printer import Printer
from holdfast_cli.observe.log_stream import Part, Stream

BUSY_SECONDS, IDLE_SECONDS = 0.1, 1.0
"""The pauses between two requests for a stream with much output, and without any."""
MUCH = 16 * 1024
HELD_SECONDS = 2.0
"""A line without an end is printed when it has waited for so long."""
LIST_SECONDS = 5.0
AT_ONCE = 16

T = TypeVar("T")


class Follower:
    """Threads only ask; the one that calls `run` prints. `listed` returns the streams of now."""

    def __init__(
        self, api: Connection, streams: Sequence[Stream], listed: Callable[[], list[Stream]]
    ) -> None:
        self._api = api
        self._listed = listed
        self._printer = Printer(streams)
        self._streams = {(each.task, each.name): each for each in streams}
        self._due = dict.fromkeys(streams, 0.0)
        self._list_due = monotonic() + LIST_SECONDS
        self._list_problem = ""
        self._wrote: dict[Stream, float] = {}
        self._held_since: dict[Stream, float] = {}
        self._asking: set[Stream] = set()
        self._failing: set[Stream] = set()
        self._unlisted: set[Stream] = set()
        self._answers: SimpleQueue[Callable[[], None]] = SimpleQueue()
        self._warned = False

    def run(self) -> None:
        """Print until Ctrl-C, or until nobody reads the output."""
        try:
            while not _reader_has_left():
                self._ask_due()
                try:
                    handle = self._answers.get(timeout=BUSY_SECONDS)
                except Empty:
                    continue
                handle()
        except KeyboardInterrupt:
            for stream in self._streams.values():
                self._printer.finish(stream)
            raise
        raise BrokenPipeError(errno.EPIPE, "nobody reads the output")  # click ends silently

    def _ask_due(self) -> None:
        now = monotonic()
        if now >= self._list_due:
            self._list_due = float("inf")
            self._start(self._listed, self._on_list, self._on_no_list)
        for stream in [each for each, due in self._due.items() if due <= now]:
            if len(self._asking) >= AT_ONCE:
                break
            if stream not in self._failing or len(self._asking & self._failing) < AT_ONCE // 2:
                del self._due[stream]
                self._asking.add(stream)
                self._start(
                    partial(stream.read, self._api),
                    partial(self._on_part, stream),
                    partial(self._on_problem, stream),
                )

    def _start(
        self, ask: Callable[[], T], done: Callable[[T], None], failed: Callable[[Failure], None]
    ) -> None:
        def work() -> None:
            try:
                self._answers.put(partial(done, ask()))
            except Failure as problem:
                self._answers.put(partial(failed, problem))
            except Exception as error:  # noqa: BLE001 - it is printed, and the request repeated
                self._answers.put(partial(failed, Failure(f"Unexpected answer: {error!r}")))

        Thread(target=work, daemon=True).start()

    def _on_part(self, stream: Stream, part: Part) -> None:
        self._asking.remove(stream)
        self._failing.discard(stream)
        if not stream.has_cursor and not self._warned:
            self._warned = True
            click.echo(
                "The scheduler is older than 0.9.0: lines may be skipped without a note when a file"
                " is rotated or a task restarts. Upgrade it.",
                err=True,
            )
        self._printer.show(stream, part)
        now = monotonic()
        if part.text:
            self._wrote[stream] = now
        if "\n" in part.text or not self._printer.holds(stream):
            self._held_since.pop(stream, None)
        if self._printer.holds(stream) and not part.left:
            since = self._held_since.setdefault(stream, now)
            if now - since >= HELD_SECONDS:
                self._printer.flush(stream)
        if part.left or (len(part.text) >= MUCH and not stream.has_cursor):
            self._due[stream] = now
        else:
            is_busy = now - self._wrote.get(stream, -IDLE_SECONDS) < IDLE_SECONDS
            pause = IDLE_SECONDS / 2 if is_busy else IDLE_SECONDS
            self._due[stream] = now + (BUSY_SECONDS if len(part.text) >= MUCH else pause)

    def _on_problem(self, stream: Stream, problem: Failure) -> None:
        self._asking.remove(stream)
        self._failing.add(stream)
        if monotonic() - self._held_since.get(stream, float("inf")) >= HELD_SECONDS:
            self._printer.flush(stream)
        self._printer.tell(stream, problem)
        if stream in self._unlisted and isinstance(problem, NotFound):
            self._printer.finish(stream)  # it keeps its place, in case it is listed again
        else:
            self._due[stream] = monotonic() + IDLE_SECONDS

    def _on_list(self, found: list[Stream]) -> None:
        self._list_due, self._list_problem = monotonic() + LIST_SECONDS, ""
        streams = [self._streams.setdefault((each.task, each.name), each) for each in found]
        self._unlisted = set(self._streams.values()) - set(streams)
        self._printer.add(streams)
        for stream in streams:
            if stream not in self._asking:
                self._due.setdefault(stream, 0.0)

    def _on_no_list(self, problem: Failure) -> None:
        self._list_due = monotonic() + LIST_SECONDS
        text = problem.format_message()
        if text != self._list_problem:
            self._list_problem = text
            click.echo(f"Cannot look for new tasks: {text}", err=True)


def _reader_has_left() -> bool:
    """Return whether the output is a pipe whose other end is closed, as after `| head`."""
    if not hasattr(select, "poll"):  # on Windows the next write finds out
        return False
    watched = select.poll()
    try:
        watched.register(sys.stdout.fileno(), 0)
    except io.UnsupportedOperation:  # the output is no file
        return False
    return any(events & (select.POLLERR | select.POLLHUP) for _, events in watched.poll(0))
