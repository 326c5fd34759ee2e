"""Prints drills and their reports for people."""

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

import click

from holdfast_cli.display import output
from holdfast_cli.operate.drills import words
from holdfast_cli.operate.drills.client import HOW_TO_ENABLE, Body
from holdfast_cli.operate.drills.report import BY_DRILL, by_drill

if TYPE_CHECKING:
    from rich.text import Text

MOST_ROWS = 30
"""More runs are summed up by drill."""

_COLOURS = {
    **dict.fromkeys(("passed", "ready"), "green"),
    **dict.fromkeys(("failed", "unsafe"), "red"),
    **dict.fromkeys(("stopped", "incomplete", "not-now", "only-copy"), "yellow"),
    "running": "cyan",
}
_VERDICTS = {
    "ready": "It may run now.",
    "impossible": "It is not possible here:",
    "unsafe": "It would fail at once, without any fault:",
    "only-copy": "It would hit the only copy:",
    "not-now": "It has to wait:",
}


def coloured(text: str, word: str) -> str:
    return click.style(text, fg=_COLOURS.get(word), bold=True)


def _cell(word: str) -> Text:
    from rich.text import Text

    return Text(word, _COLOURS.get(word, ""))


def state(drill: Body) -> str:
    """Return `ready`, or the kind of the first obstacle."""
    return str(drill["obstacles"][0]["kind"]) if drill["obstacles"] else "ready"


def show_list(body: Body) -> None:
    if not body["enabled"]:
        click.echo(f"Drills are off for {body['service']}. {HOW_TO_ENABLE}")
        return

    def row(drill: Body) -> tuple[str | Text, ...]:
        last, told = drill["last"], [each["text"] for each in drill["obstacles"]]
        ago = f"{output.age(body['at'] - last['began'])} ago" if last else "-"
        ended = _cell(words.result(last)) if last else "-"
        return drill["name"], _cell(state(drill)), ended, ago, (*told, drill["description"])[0]

    output.show_table(("drill", "state", "last", "when", "description"), map(row, body["drills"]))
    if planned := body["schedule"]:
        click.echo(f"\nSchedule: {words.schedule(planned)}: {', '.join(planned['drills'])}.")
        if planned["waits_for"]:
            click.echo(words.sentence(f"The next one waits: {planned['waits_for']}"))


def prospect(drill: Body) -> Iterator[str]:
    """Yield what a drill would do, and whether it may."""
    now = state(drill)
    yield f"{coloured(drill['name'], now)}: {drill['description']}"
    if now != "impossible" and drill["fault"] != "watch":
        if drill["seconds"]:
            yield f"  The fault ends by itself after {words.duration(drill['seconds'])} at most."
        yield (
            f"  No write may be lost. Writes may pause for {words.duration(drill['max_gap'])}, and"
            f" all must be well within {words.duration(drill['max_recovery'])}."
        )
    yield from (f"  Note: {words.sentence(note)}" for note in drill["notes"])
    yield f"  {_VERDICTS.get(now, _VERDICTS['not-now'])}"
    yield from (f"  - {each['text']}" for each in drill["obstacles"])


def moment(run: Body, entry: Body) -> str:
    """Return an entry of the timeline, with its seconds since the drill began."""
    kind = f"{entry['kind']:9}"
    shown = coloured(kind, "failed") if entry["kind"] == "failed" else kind
    return f"  {entry['at'] - run['began']:6.1f} s  {shown} {entry['text']}"


def heading(run: Body) -> str:
    return f"{click.style(run['drill'], bold=True)}: {run['description']}"


def verdict(run: Body) -> str:
    """Return the result of a run in a line."""
    result = words.result(run)
    word = coloured(result.upper() if result == "failed" else result, result)
    return f"{run['drill']} {word}: {words.outcome(run)}"


def details(run: Body) -> Iterator[str]:
    """Yield the figures, the lost writes and the checks."""
    yield ""
    for name, value, remark in words.figures(run):
        yield f"  {name + ':':21}{value}{f'  ({remark})' if remark else ''}"
    yield from _block("Lost writes", (f"  {each}" for each in words.lost_writes(run)))
    yield from _block("Checks", map(_check, run["checks"]))


def _check(check: Body) -> str:
    word = coloured("passed", "passed") if check["passed"] else coloured("FAILED", "failed")
    return f"  {word}  {check['check']:9} {check['text']}"


def _block(title: str, lines: Iterable[str]) -> Iterator[str]:
    for number, line in enumerate(lines):
        yield from (line,) if number else ("", f"{title}:", line)


def whole(run: Body) -> Iterator[str]:
    yield from (heading(run), f"{words.origin(run)}.")
    yield from details(run)
    yield from _block("Timeline", (moment(run, each) for each in run["timeline"]))
    yield from ("", verdict(run))


def show_summary(report: Body) -> None:
    """Print a table of all runs, the drills that were skipped, and the verdict."""
    runs: Sequence[Body] = report["runs"]
    if len(runs) > MOST_ROWS:
        output.show_table(BY_DRILL, by_drill(report))
        click.echo("Times are the longest of all runs.")
    elif runs:
        rows = ((run["id"], *words.row(run)) for run in runs)
        cells = ((*row[:2], _cell(row[2]), *row[3:]) for row in rows)
        output.show_table(("run", *words.HEADINGS), cells)
    others = (verdict(run) for run in runs if run["result"] in ("failed", "stopped"))
    failed = list(dict.fromkeys(others))
    skipped = (f"  {each['drill']}: {each['message']}" for each in report["skipped"])
    for line in (*_block("Skipped", skipped), *([""] if failed else []), *failed, ""):
        click.echo(line)
    click.echo(coloured(report["summary"], report["result"]))
