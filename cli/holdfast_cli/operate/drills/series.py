"""Runs drills one after the other, and follows each to its end, also through a failover."""

import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from time import monotonic
from typing import TypeVar

import click

from holdfast_cli.client.connection import Query
from holdfast_cli.client.polling import polled
from holdfast_cli.errors import Failure, Refused, TimedOut, Trouble, Unreachable
from holdfast_cli.operate.drills import terminal, words
from holdfast_cli.operate.drills.client import Body, Drills

T = TypeVar("T")

ENDS_ANYWAY = "Its fault ends by itself. `holdfast drill report` tells how the drill ends."
_REFUSED = 409


@dataclass
class Series:
    """`drills` are the names with their parameters. `runs` and `skipped` are for the report: the
    scheduler keeps only its last runs. Only `several` drills wait for their turn or are skipped."""

    service: Drills
    drills: Sequence[tuple[str, Query]]
    count: int | None
    several: bool
    timeout: float | None
    as_json: bool
    runs: list[Body] = field(default_factory=list)
    skipped: dict[str, Body] = field(default_factory=dict)
    interrupted: bool = False
    _began: float = field(default_factory=monotonic)
    _waited: bool = False
    """The last wait was in vain, so the next would be, too."""
    _before: set[str] | None = None
    """While it is not known whether an order has arrived: the runs that were there before it."""
    _current: str = ""
    _told: set[tuple[float, str, str]] = field(default_factory=set)

    def run(self) -> None:
        """Run them until one fails. Ctrl-C and the timeout stop the one under way."""
        with _terminated_as_interrupted():
            try:
                self._rounds()
            except KeyboardInterrupt:
                self.interrupted = True
                self._stop(follow=True)
            except TimedOut:
                self._stop(follow=False)
                raise

    def _rounds(self) -> None:
        while True:
            before = self._passed
            for name, query in self.drills:
                if self._begin(name, query):
                    self._follow()
                    last = self.runs[-1]
                    if (
                        last["result"] == "failed"
                        or last["cancelled"]
                        or self._passed == self.count
                    ):
                        return
            if self.count is None or self._passed == before:
                return

    @property
    def _passed(self) -> int:
        """A run that has ended without a verdict does not count."""
        return sum(run["result"] == "passed" for run in self.runs)

    def _begin(self, name: str, query: Query) -> bool:
        """Return whether the drill has begun; otherwise it is skipped."""
        since, told = monotonic(), ""
        for drill, obstacles in self._polled(lambda: self._try(name, query)):
            if self._current:
                self._waited = False
                self.skipped.pop(name, None)
                return True
            if not self.several:
                raise Refused(refusal(name, obstacles))
            # An instance that is down makes another one the only copy, for a while.
            kinds = {each["kind"]: each["text"] for each in reversed(obstacles)}
            kind = next((k for k in ("impossible", "not-now") if k in kinds), obstacles[0]["kind"])
            if kind != "not-now" or self._waited or monotonic() - since > drill["max_recovery"]:
                self._waited |= kind == "not-now"
                self._skip(name, kind, kinds[kind])
                return False
            if _without_numbers(kinds[kind]) != told:
                told = _without_numbers(kinds[kind])
                self._say(f"{name} waits: {kinds[kind]}")
        raise TimedOut(f"The time is over before {name} could begin.")

    def _try(self, name: str, query: Query) -> tuple[Body, list[Body]]:
        """Begin the drill if it may. Return what it would do, and its obstacles."""
        self._find_own(name)
        if self._current:
            return {}, []
        drill = self.service.check(name, query).data
        if terminal.state(drill) not in ("ready", "unsafe"):
            return drill, drill["obstacles"]
        self._before = {run["id"] for run in self.service.runs()}
        answer = self.service.api.post("drills", name, "run", query=query, good=(200, _REFUSED))
        if answer.status == _REFUSED:
            self._find_own(name)  # an earlier order, which was not answered, may be the obstacle
            self._before = None
            kind = answer.data.get("obstacle", "not-now")
            return drill, [{"kind": kind, "text": answer.data["message"]}]
        self._current, self._before = answer.data["id"], None
        return drill, []

    def _find_own(self, name: str | None = None) -> None:
        """An order may have been stored although its answer was lost."""
        if self._before is None or self._current:
            return
        names = [name] if name else [each for each, _ in self.drills]
        new = [
            r for r in self.service.runs() if r["id"] not in self._before and r["drill"] in names
        ]
        if new:
            self._current, self._before = new[-1]["id"], None

    def _skip(self, name: str, kind: str, text: str) -> None:
        # One that has run in an earlier round is left out of this one, but is not untested.
        if name not in self.skipped and all(run["drill"] != name for run in self.runs):
            self.skipped[name] = {"drill": name, "obstacle": kind, "message": text}
            self._say(f"{name} is skipped: {text}")

    def _follow(self) -> None:
        for run in self._polled(lambda: self.service.run(self._current)):
            self._show(run)
            if run["result"] is not None:
                self._current = ""
                if not self.several or run["result"] == "failed":
                    self._say(*terminal.details(run), "")
                self._say(terminal.verdict(run), *([""] if self.several else []))
                return
        raise TimedOut("The time is over.")

    def _show(self, run: Body) -> None:
        if self.runs and self.runs[-1]["id"] == run["id"]:
            self.runs[-1] = run
        else:
            number = f"[{self._passed + 1}/{self.count}] " if self.count else ""
            self.runs.append(run)
            self._told.clear()
            self._say(number + terminal.heading(run))
        for entry in run["timeline"]:
            if (key := (entry["at"], entry["kind"], entry["text"])) not in self._told:
                self._told.add(key)
                self._say(terminal.moment(run, entry))

    def _stop(self, follow: bool) -> None:
        """Stop the drill under way, if it is one of these."""
        try:
            try:
                self._find_own()
                if not self._current:
                    return
                self.service.stop(self._current)
            except (Unreachable, Trouble, Refused) as error:
                click.echo(f"\n{error.format_message()}\n{ENDS_ANYWAY}", err=True)
                return
            again = " Ctrl-C again leaves it to the scheduler." if follow else ""
            click.echo(
                f"\nStopping the drill: it undoes its fault, and reads back.{again}", err=True
            )
            if follow:
                self._follow()
        except KeyboardInterrupt:
            click.echo(f"\nStopped watching. {ENDS_ANYWAY}", err=True)

    def _polled(self, read: Callable[[], T]) -> Iterator[T]:
        if self.timeout is None:
            return polled(read, None)
        left = self.timeout - (monotonic() - self._began)
        return polled(read, left) if left > 0 else iter(())

    def _say(self, *lines: str) -> None:
        """With --json, standard output has only the report."""
        for line in lines:
            click.echo(line, err=self.as_json)

    def failure(self) -> Failure | None:
        """Return why the series is not complete although no drill has failed; None if it is."""
        last = self.runs[-1] if self.runs else None
        if last and last["result"] != "passed" and (last["cancelled"] or not self.several):
            return Failure(f"The drill {last['drill']} has no verdict.")
        if self.interrupted and (self.several or not self.runs):
            return Failure("Not all drills have run.")
        if not self._passed:
            return Refused("No drill could run to its verdict.")
        if held := [name for name, each in self.skipped.items() if each["obstacle"] == "not-now"]:
            return Refused(f"Waited in vain for the turn of {', '.join(held)}.")
        if self.count is not None and self._passed < self.count:
            return Refused(f"Only {self._passed} of {self.count} drills could run.")
        return None


def refusal(name: str, obstacles: Sequence[Body]) -> str:
    reasons = " ".join(words.sentence(each["text"]) for each in obstacles)
    return f"{name} has not begun: {reasons}"


def _without_numbers(text: str) -> str:
    return "".join(each for each in text if not each.isdigit())


@contextmanager
def _terminated_as_interrupted() -> Iterator[None]:
    """A job of continuous integration is cancelled with SIGTERM."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    before = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)
