"""Draws cost against size as SVG: a panel for each benchmark, with logarithmic axes."""

import itertools
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from html import escape

Curve = Sequence[tuple[int, float]]
"""Sizes, each with its cost in times of the first one's."""

WIDTH, LEFT, RIGHT, PANEL, LINE = 860, 60, 400, 140, 16
COLOURS = ("#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#000000")
"""Okabe and Ito's, which colour-blind readers can tell apart."""


@dataclass(frozen=True, slots=True)
class Axes:
    """The range of the sizes in powers of ten, and of the costs in powers of two."""

    sizes: range
    costs: range

    def x(self, size: float) -> float:
        share = (math.log10(size) - self.sizes[0]) / (len(self.sizes) - 1)
        return round(LEFT + (RIGHT - LEFT) * share, 1)

    def y(self, cost: float) -> float:
        return round(PANEL * (self.costs[-1] - math.log2(cost)) / (len(self.costs) - 1), 1)


def svg(panels: Mapping[str, Mapping[str, Curve]]) -> str:
    """Return the picture of these curves, by benchmark and name."""
    every = (curve for curves in panels.values() for curve in curves.values())
    sizes = [math.log10(size) for curve in every for size, _ in curve]
    parts, top = [_text(10, 20, "Cost in times of that at the smallest size, by size")], 60
    for name, curves in panels.items():
        costs = [math.log2(cost) for curve in curves.values() for _, cost in curve]
        axes = Axes(_covering(sizes), _covering([-1, 1, *costs]))
        title = f'<text x="{LEFT}" y="-10" font-weight="bold">{escape(name)}</text>'
        parts += [f'<g transform="translate(0 {top})">', title]
        parts += [*_grid(axes), *_lines(axes, curves), "</g>"]
        top += max(PANEL, LINE * len(curves)) + 60
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {top - 25}"'
        ' font-family="sans-serif" font-size="12">',
        '<rect width="100%" height="100%" fill="white"/>',
        *parts,
        "</svg>\n",
    ])  # fmt: skip


def _covering(values: Sequence[float]) -> range:
    return range(math.floor(min(values)), math.ceil(max(values)) + 1)


def _grid(axes: Axes) -> Iterator[str]:
    for size in (10**power for power in axes.sizes):
        yield f'<path d="M{axes.x(size)} 0V{PANEL}" stroke="#ddd"/>'
        yield _text(axes.x(size), PANEL + 16, f"{size:,}", "middle")
    for cost in (2.0**power for power in axes.costs):
        colour = "#888" if cost == 1 else "#ddd"
        yield f'<path d="M{LEFT} {axes.y(cost)}H{RIGHT}" stroke="{colour}"/>'
        yield _text(LEFT - 8, axes.y(cost) + 4, f"{cost:g}", "end")


def _lines(axes: Axes, curves: Mapping[str, Curve]) -> Iterator[str]:
    styles = itertools.cycle(itertools.product(("none", "6 3", "2 2"), COLOURS))
    for number, (name, curve) in enumerate(curves.items()):
        (dashes, colour), y = next(styles), LINE * number + 6
        style = f'fill="none" stroke="{colour}" stroke-width="2" stroke-dasharray="{dashes}"'
        points = [(axes.x(size), axes.y(cost)) for size, cost in curve]
        yield f'<polyline points="{" ".join(f"{x},{y}" for x, y in points)}" {style}/>'
        yield from (f'<circle cx="{x}" cy="{y}" r="3" fill="{colour}"/>' for x, y in points)
        yield f'<path d="M{RIGHT + 30} {y}h24" {style}/>'
        yield _text(RIGHT + 60, y + 4, name.replace("`", ""))


def _text(x: float, y: float, text: str, anchor: str = "start") -> str:
    return f'<text x="{x:g}" y="{y:g}" text-anchor="{anchor}">{escape(text)}</text>'
