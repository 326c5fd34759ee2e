"""Draws cost against size as SVG, with logarithmic axes."""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from html import escape

Curve = Sequence[tuple[int, float]]
"""Sizes, each with its cost in times of the first one's."""

WIDTH, LEFT, RIGHT, PANEL, LINE = 640, 60, 400, 140, 16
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


def svg(curves: Mapping[str, Curve]) -> str:
    """Return the picture of these curves, with their names."""
    points = [point for curve in curves.values() for point in curve]
    sizes = _covering([2, 4, *(math.log10(size) for size, _ in points)])
    axes = Axes(sizes, _covering([-1, 1, *(math.log2(cost) for _, cost in points)]))
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {PANEL + 70}"'
        ' font-family="sans-serif" font-size="12">',
        '<rect width="100%" height="100%" fill="white"/>',
        _text(10, 20, "Time for each instance by the number of agents; 1 is that with the fewest"),
        '<g transform="translate(0 40)">', *_grid(axes), *_lines(axes, curves), "</g>",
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
    for number, (name, curve) in enumerate(curves.items()):
        colour, y = COLOURS[number % len(COLOURS)], LINE * number + 6
        style = f'fill="none" stroke="{colour}" stroke-width="2"'
        points = [(axes.x(size), axes.y(cost)) for size, cost in curve]
        yield f'<polyline points="{" ".join(f"{x},{y}" for x, y in points)}" {style}/>'
        yield from (f'<circle cx="{x}" cy="{y}" r="3" fill="{colour}"/>' for x, y in points)
        yield f'<path d="M{RIGHT + 30} {y}h24" {style}/>'
        yield _text(RIGHT + 60, y + 4, name)


def _text(x: float, y: float, text: str, anchor: str = "start") -> str:
    return f'<text x="{x:g}" y="{y:g}" text-anchor="{anchor}">{escape(text)}</text>'
