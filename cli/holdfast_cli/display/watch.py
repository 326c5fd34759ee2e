"""`--watch`: shows the progress of a plan, live on a terminal and as lines elsewhere."""

import json
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from time import monotonic, sleep
from typing import TYPE_CHECKING, Any

import click

from holdfast.printed_commands import in_all_texts
from holdfast_cli.client.outage import Outage, reading
from holdfast_cli.display import output
from holdfast_cli.display.addressing import addressed
from holdfast_cli.errors import (
    NotAllowed,
    NotFound,
    Refused,
    TimedOut,
    Trouble,
    Unknown,
    Unreachable,
)

if TYPE_CHECKING:
    from rich.console import RenderableType

Plan = Mapping[str, Any]
Work = Sequence[Mapping[str, Any]]
"""Items of `/v1/work`."""

EVERY_SECONDS = 1.0
WORK_SECONDS, LONGEST_WORK_SECONDS = 5.0, 60.0
"""Without a terminal, the pause between two lines of progress doubles from the one to the other."""
BRIEF_SECONDS = 20.0
"""Brief progress gives the reason of a wait after so long a silence."""
OVERDUE = 3.0
"""A step that takes so many times as long as the others ends the estimate."""
STARTS_SECONDS = 60.0
"""For so long a scheduler that does not answer at first may be about to start."""
_NUMBERS = re.compile(r"\d+")
"""Matches numbers that change in a reason that stays the same, such as seconds left."""
DEFINES = ("deploy", "update")
"""The plans with the errors of a definition."""
PROVING = "proving"
"""Marks a phase that is not the plan's: it waits until a deployed instance is well."""
VANISHES = "decommission"
"""The plan that disappears when it is complete."""
NOT_KNOWN: Plan = {
    **{"strategy": "", "status": "UNKNOWN", "errors": [], "interrupted": False},
    "phases": [],
}
"""A plan until the scheduler answers."""


@dataclass(frozen=True, slots=True)
class Watched:
    """Something to watch: `read` returns its progress, `look` names the commands that say more.

    `hints` returns what waits for an operator, and `work` the bytes, rate and time left.
    `hopeless` returns why a person should not wait any longer, or "".
    With `is_brief`, a pipe gets only the complete steps, and the reasons of long waits.
    """

    name: str
    read: Callable[[], Plan]
    look: str
    hints: Callable[[Plan], Iterable[str]]
    work: Callable[[], Work] = tuple
    is_brief: bool = False
    hopeless: Callable[[], str] = str


def steps_of(plan: Plan) -> dict[tuple[str, str], str]:
    """Return the status of each step, by the names of phase and step."""
    return {
        (phase["name"], step["name"]): step["status"]
        for phase in plan["phases"]
        for step in phase["steps"]
    }


def finished(plan: Plan) -> tuple[int, int]:
    """Return the number of complete steps and of all steps."""
    phases = [each for each in plan["phases"] if not each.get(PROVING)]
    statuses = steps_of({"phases": phases}).values()
    return sum(status == "COMPLETE" for status in statuses), len(statuses)


def remaining(seconds: float, done_before: int, done: int, all_steps: int) -> float | None:
    """Estimate the seconds that remain, from the pace so far; None while no step was completed."""
    if done <= done_before:
        return None
    return seconds / (done - done_before) * (all_steps - done)


def changes(name: str, before: Plan, after: Plan) -> Iterator[str]:
    """Yield a line for each changed status of a step, and for that of the plan `name`."""
    was = steps_of(before)
    for (phase, step), status in steps_of(after).items():
        if was.get((phase, step)) != status:
            names = dict.fromkeys((name, phase, step))  # each once: in a recovery they are equal
            yield " ".join((*names, status))
    if before["status"] != after["status"]:
        yield f"{name} {_told(after)}"


def _told(plan: Plan) -> str:
    done, of = finished(plan)
    return f"{plan['status']}, {done} of {of} steps complete"


def first_reason(plan: Plan) -> str:
    """Return what the first step that waits says of the reason; "" if none says anything."""
    steps = (step for phase in plan["phases"] for step in phase["steps"])
    waits = (step for step in steps if step["status"] != "COMPLETE" and step["message"])
    return next((f"{step['name']} {step['status']}: {step['message']}" for step in waits), "")


@dataclass(slots=True)
class Lines:
    """Prints a line with the time for each change, where there is no terminal."""

    name: str
    last: Plan | None = None
    notes: tuple[str, str] = ("", "")
    work_at: float = WORK_SECONDS
    pause: float = WORK_SECONDS

    def update(self, plan: Plan, note: str, seconds: float, work: Work = ()) -> None:
        if self.last is None or self.last is NOT_KNOWN:
            if plan is not NOT_KNOWN:
                self._print(f"{self.name} {_told(plan)}")
        else:
            for line in changes(self.name, self.last, plan):
                self._print(line)
        self._print_notes(first_reason(plan), note)
        self.last = plan
        self._print_work(seconds, work)

    def _print_work(self, seconds: float, work: Work) -> None:
        # The other lines have the steps of a plan already.
        news = [each["text"] for each in work if each["instance"] or each["seconds_left"]]
        if news and seconds >= self.work_at:
            for text in news:
                self._print(text)
            self.work_at = seconds + self.pause
            self.pause = min(2 * self.pause, LONGEST_WORK_SECONDS)

    def _print_notes(self, reason: str, note: str) -> None:
        for before, text in zip(self.notes, (reason, note), strict=True):
            if text and _NUMBERS.sub("", text) != _NUMBERS.sub("", before):
                self._print(text)
        self.notes = reason, note

    def _print(self, text: str) -> None:
        click.echo(f"{datetime.now():%H:%M:%S} {text}")
        sys.stdout.flush()


@dataclass(slots=True)
class BriefLines(Lines):
    """Prints the number of complete steps, and the reason if that number stays the same."""

    told: object = None
    told_at: float = 0.0

    def update(self, plan: Plan, note: str, seconds: float, work: Work = ()) -> None:
        progress = finished(plan), plan["status"] == "COMPLETE"
        if plan is not NOT_KNOWN and progress != self.told:
            self._print(f"{self.name} {_told(plan)}")
            self.told, self.told_at = progress, seconds
        self._print_notes(
            first_reason(plan) if seconds - self.told_at > BRIEF_SECONDS else "", note
        )
        self._print_work(seconds, work)


@dataclass(slots=True)
class Documents:
    """Prints the plan as a line of JSON each time it changes, for programs."""

    last: Plan | None = None

    def update(self, plan: Plan, _note: str, _seconds: float, _work: Work = ()) -> None:
        if plan != self.last:
            click.echo(json.dumps(plan, ensure_ascii=False))
            sys.stdout.flush()
        self.last = plan


@dataclass(slots=True)
class Live:
    """Redraws the plan in place on a terminal, with a progress bar and the estimated time."""

    draw: Callable[[Plan], RenderableType]
    screen: Any
    done_before: int | None = None
    advanced: tuple[int, float] = (0, 0.0)
    """The number of complete steps, and the time of its last change."""
    since: dict[tuple[str, str], tuple[str, float]] = field(default_factory=dict)

    def update(self, plan: Plan, note: str, seconds: float, work: Work = ()) -> None:
        from rich.console import Group
        from rich.text import Text

        done, of = finished(plan)
        if self.done_before is None:
            self.done_before = done
        if done != self.advanced[0]:
            self.advanced = done, seconds
        told = f"{done} of {of} steps, {output.age(seconds)}"
        if left := self._left(of, seconds, work):
            told += f", about {output.age(left)} left"
        parts = [self.draw(self._timed(plan, seconds)), _bar(done, of, Text(told))]
        for each in (each for each in work if each["instance"]):
            parts.append(Text(each["text"], "yellow" if each["stalled_seconds"] else ""))
        if note:
            parts.append(Text(note, "yellow"))
        self.screen.update(Group(*parts), refresh=True)

    def _left(self, of: int, seconds: float, work: Work) -> float | None:
        """Return the scheduler's estimate, or else one by the steps that were watched."""
        known = (each["seconds_left"] for each in work if not each["instance"])
        if told := next(known, None):
            return float(told)
        assert self.done_before is not None
        done, at = self.advanced
        left = remaining(at, self.done_before, done, of)
        keeps_pace = left and seconds - at <= OVERDUE * left / (of - done)
        return left if keeps_pace else None

    def _timed(self, plan: Plan, seconds: float) -> Plan:
        """Return the plan, with the time that each running step has been in its status."""

        def timed(phase: str, step: Mapping[str, Any]) -> Mapping[str, Any]:
            key, status = (phase, step["name"]), step["status"]
            if self.since.get(key, ("",))[0] != status:
                self.since[key] = (status, seconds)
            if status in ("COMPLETE", "PENDING"):
                return step
            for_ = f"for {output.age(seconds - self.since[key][1])}"
            return {**step, "message": ", ".join(filter(None, (step["message"], for_)))}

        return {
            **plan,
            "phases": [
                {**phase, "steps": [timed(phase["name"], step) for step in phase["steps"]]}
                for phase in plan["phases"]
            ],
        }


def _bar(done: int, of: int, told: RenderableType) -> RenderableType:
    from rich.progress_bar import ProgressBar
    from rich.table import Table

    line = Table.grid(padding=(0, 1))
    line.add_row(ProgressBar(total=max(of, 1), completed=done, width=30), told)
    return line


def watch(
    watched: Watched,
    draw: Callable[[Plan], RenderableType],
    timeout: float | None,
    as_json: bool,
    ordered: bool = False,
) -> None:
    """Show the progress until it is complete. Waits while requests fail.

    `timeout` is in seconds. Raises Trouble when the plan has errors, TimedOut, and what `read`
    raises; if nobody answers from the start, only after STARTS_SECONDS, and not at all after an
    order, which a scheduler has just taken.
    """
    name = watched.name
    begun = monotonic()
    plan, trouble = NOT_KNOWN, ""
    # What has just started may be about to fail: it must be well twice, unless it is at first.
    was_done = True
    outage = Outage()
    with _screen(draw, watched, as_json) as shown:
        while True:
            seconds = monotonic() - begun
            work: Work = ()
            hopeless = ""
            try:
                with reading():
                    latest = watched.read()
                    finished(latest)  # fails on what is no plan, before the last one is forgotten
                    plan, trouble = latest, ""
                    if not as_json and plan["status"] != "COMPLETE":
                        work = watched.work()
                        hopeless = watched.hopeless()
            except NotFound:
                if name != VANISHES or plan is NOT_KNOWN:
                    raise
                return
            except (Unreachable, Trouble) as failure:
                patience = STARTS_SECONDS if timeout is None else min(timeout, STARTS_SECONDS)
                if plan is NOT_KNOWN and not ordered and seconds >= patience:
                    raise
                trouble = f"{failure.message} Retrying."
            except (Unknown, NotAllowed, Refused) as failure:
                if plan is NOT_KNOWN and not ordered:
                    raise
                trouble = f"{failure.message} Retrying."
            if as_json:  # its documents have no place for a note
                outage.failed(trouble) if trouble else outage.over()
            note = addressed(trouble or "\n".join(watched.hints(plan)))
            shown.update(plan if as_json else _addressed(plan), note, seconds, work)
            if hopeless:
                raise Trouble(hopeless)
            done = not trouble and _over(name, plan)
            if done and was_done:
                return
            was_done = done
            if timeout is not None and seconds >= timeout:
                why = f" {reason}." if (reason := trouble or first_reason(plan)) else ""
                raise TimedOut(
                    f"{name} is not complete after {timeout:g} s: {_told(plan)}.{why} It continues."
                    f" To see why, type {watched.look}."
                )
            left = EVERY_SECONDS if timeout is None else timeout - seconds
            sleep(min(EVERY_SECONDS, left))


def _addressed(plan: Plan) -> Plan:
    return plan if plan is NOT_KNOWN else in_all_texts(plan, addressed)


def _over(name: str, plan: Plan) -> bool:
    if plan["errors"]:
        kept = ". The previous definition stays in use" if name in DEFINES else ""
        errors = "; ".join(each.rstrip(". ") for each in plan["errors"])
        raise Trouble(f"{name} has errors: {errors}{kept}.")
    return bool(plan["status"] == "COMPLETE")


@contextmanager
def _screen(
    draw: Callable[[Plan], RenderableType], watched: Watched, as_json: bool
) -> Iterator[Lines | Documents | Live]:
    console = output.console()
    if as_json:
        yield Documents()
    elif not console.is_terminal:
        yield (BriefLines if watched.is_brief else Lines)(watched.name)
    else:
        from rich.live import Live as Screen

        with Screen(console=console, auto_refresh=False) as screen:
            yield Live(draw, screen)
