"""Draws the timeline of a run as SVG: writes per second, each writer, the fault, and the marks."""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from html import escape

from holdfast.printable import printable
from holdfast_cli.operate.drills import words
from holdfast_cli.operate.drills.client import Body

WIDTH, LEFT, RIGHT = 960, 120, 24
ROW, RATE = 18, 110
"""The heights of a lane or a row of labels, and of the curve."""
BINS, MOST_LANES, MOST_MARKS = 200, 8, 24
LETTER = 6.8
"""About the width of a letter."""

MARKS = {
    "fault": "fault",
    "noticed": "noticed",
    "told": "told",
    "leader": "leader change",
    "scheduler": "scheduler",
    "well": "well",
    "failed": "failed",
    "stopped": "stopped",
}


def safe(text: object) -> str:
    """Return text from outside for an element or an attribute."""
    return escape(printable(str(text), keep="\n"))


@dataclass(frozen=True)
class _Axis:
    began: float
    ended: float

    def x(self, at: float) -> float:
        part = min(max((at - self.began) / (self.ended - self.began), 0.0), 1.0)
        return LEFT + part * (WIDTH - LEFT - RIGHT)

    def spans(self, times: Iterable[Body]) -> list[tuple[float, float]]:
        """Return where these begin and end. Those that cannot be told apart become one."""
        found: list[tuple[float, float]] = []
        for left, right in sorted((self.x(e["began"]), self.x(e["ended"])) for e in times):
            if found and left - found[-1][1] < 1:
                found[-1] = found[-1][0], max(right, found[-1][1])
            else:
                found.append((left, right))
        return found


def plot(run: Body) -> str:
    """Return the element. Its size does not grow with the length of the run."""
    written = [each for writer in run["writers"] for each in writer["acknowledged"]]
    times = [*(e["at"] for e in run["timeline"]), *(e["ended"] for e in written)]
    axis = _Axis(run["began"], max(run["began"] + 1, run["ended"] or 0, *times))
    marks = _marks(run, axis)
    top = ROW * max((row + 1 for _, row, _ in marks), default=0) + 10
    lanes = _lanes(run)
    first_lane = top + RATE + 8
    bottom = first_lane + ROW * len(lanes) + 4
    parts = [*_ticks(run, axis, top, bottom)]
    for name, _, spans in lanes:
        if name == "fault":
            parts.append(_boxes("during", axis.spans(spans), top, bottom - top))
    parts += _rate(written, axis, top)
    for number, (name, kind, spans) in enumerate(lanes):
        y = first_lane + ROW * number
        parts += [_label(LEFT - 8, y + 12, name, "end"), _boxes(kind, axis.spans(spans), y + 3, 11)]
    for x, row, entry in marks:
        parts += _mark(entry, x, top - 14 - ROW * row, bottom)
    told = safe(f"Timeline of {run['drill']}: {words.outcome(run)}")
    return (
        f'<svg viewBox="0 0 {WIDTH} {bottom + 40}" role="img" aria-label="{told}">'
        f"{''.join(parts)}</svg>"
    )


def _lanes(run: Body) -> list[tuple[str, str, Sequence[Body]]]:
    """Return the name, the class and the times of each."""
    writers: dict[str, list[Body]] = {}
    for writer in run["writers"]:
        known = writer["instance"] in writers or len(writers) < MOST_LANES
        writers.setdefault(writer["instance"] if known else "others", []).extend(
            writer["acknowledged"]
        )
    lanes: list[tuple[str, str, Sequence[Body]]] = [
        (name if len(name) <= 16 else f"…{name[-15:]}", "writes", its)
        for name, its in sorted(writers.items())
    ]
    if run["fault_began"] is not None and run["fault"] != "watch":
        unproven = math.inf if run["deadline"] else run["fault_began"]  # a kill is over at once
        span = {"began": run["fault_began"], "ended": run["fault_ended"] or unproven}
        lanes.append(("fault", "fault", [span]))
    if run["gap"] and not (length := words.gap(run["figures"]["longest_gap"])).startswith("<"):
        lanes.append((f"gap {length}", "gap", [run["gap"]]))
    if run["lost_writes"]:
        lanes.append((f"{run['figures']['lost']} lost", "lost", run["lost_writes"]))
    return lanes


def _boxes(kind: str, spans: Iterable[tuple[float, float]], y: float, height: float) -> str:
    boxes = ((left, max(right - left, 2.0)) for left, right in spans)
    path = "".join(f"M{x:.1f} {y}h{width:.1f}v{height}h-{width:.1f}z" for x, width in boxes)
    return f'<path class="{kind}" d="{path}"/>'


def _label(x: float, y: float, text: str, anchor: str, kind: str = "") -> str:
    return f'<text class="{kind}" x="{x:.1f}" y="{y}" text-anchor="{anchor}">{safe(text)}</text>'


def rates(written: Iterable[Body], began: float, step: float, count: int) -> list[float]:
    """Return the writes per second in each step. Within a stretch they count as even."""
    found = [0.0] * count
    for each in written:
        first = min(max((each["began"] - began) / step, 0.0), count - 1e-6)
        last = min(max((each["ended"] - began) / step, first + 1e-7), count)
        for index in range(int(first), min(math.ceil(last), count)):
            share = (min(last, index + 1) - max(first, index)) / (last - first)
            found[index] += share * words.count_of(each) / step
    return found


def _rate(written: Sequence[Body], axis: _Axis, top: float) -> Iterator[str]:
    count = max(min(BINS, int((axis.ended - axis.began) / 0.25)), 1)
    step = (axis.ended - axis.began) / count
    found = rates(written, axis.began, step, count)
    most = 10 * max(math.ceil(max(found) / 10), 1)
    steps = (
        f"V{top + RATE * (1 - rate / most):.0f}H{axis.x(axis.began + (index + 1) * step):.0f}"
        for index, rate in enumerate(found)
    )
    yield f'<path class="rate" d="M{LEFT} {top + RATE}{"".join(steps)}V{top + RATE}z"/>'
    yield _label(LEFT - 8, top + 10, str(most), "end", "faint")
    yield _label(LEFT - 8, top + RATE // 2 + 4, "writes per second", "end")
    yield _label(LEFT - 8, top + RATE, "0", "end", "faint")


def _ticks(run: Body, axis: _Axis, top: float, bottom: float) -> Iterator[str]:
    zero = axis.began if run["fault_began"] is None else run["fault_began"]
    length = axis.ended - axis.began
    steps = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600)
    step = next((each for each in steps if length / each <= 12), math.ceil(length / 12))
    for number in range(
        math.ceil((axis.began - zero) / step), int((axis.ended - zero) // step) + 1
    ):
        x = axis.x(zero + number * step)
        yield f'<path class="grid" d="M{x:.1f} {top}V{bottom}"/>'
        yield _label(x, bottom + 14, str(number * step), "middle", "faint")
    since = "the drill began" if run["fault_began"] is None else "the fault began"
    title = f"seconds since {since}, at {words.time_of_day(zero)} UTC"
    yield _label((LEFT + WIDTH - RIGHT) / 2, bottom + 32, title, "middle", "faint")


def _marks(run: Body, axis: _Axis) -> list[tuple[float, int, Body]]:
    """Return the place of each mark, and a row in which its label is clear of the others."""
    kinds = MARKS.keys() - ({"fault"} if run["fault"] == "watch" else set())
    entries = [each for each in run["timeline"] if each["kind"] in kinds]
    firsts = {each["kind"]: each for each in reversed(entries)}.values()
    shown = [*firsts, *(each for each in entries if each not in firsts)][:MOST_MARKS]
    found = []
    taken: list[float] = []  # from the right, so that no line crosses a label
    for entry in sorted(shown, key=lambda each: -each["at"]):
        x = axis.x(entry["at"])
        left, right = _extent(entry, x)
        crossed = [row for row, begins in enumerate(taken) if begins < right + 4]
        row = max(crossed, default=-1) + 1
        taken[row : row + 1] = [left]
        found.append((x, row, entry))
    return found


def _extent(entry: Body, x: float) -> tuple[float, float]:
    width = LETTER * len(MARKS[entry["kind"]]) + 4
    return (x, x + width) if x + width < WIDTH else (x - width, x)


def _mark(entry: Body, x: float, y: float, bottom: float) -> Iterator[str]:
    kind, is_left = entry["kind"], _extent(entry, x)[0] < x
    yield f'<g class="mark {kind}"><title>{safe(entry["text"])}</title>'
    yield f'<path d="M{x:.1f} {y - 10}V{bottom}"/>'
    yield _label(x + (-4 if is_left else 4), y, MARKS[kind], "end" if is_left else "start")
    yield "</g>"
