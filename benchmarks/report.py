"""Tables of measured values beside their limits, and the machine they were measured on."""

import os
import platform
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any

import psutil


@dataclass(frozen=True, slots=True)
class Row:
    """One measured value. It may be `limit` at most, or `at_least`; None means it is for
    information."""

    name: str
    """Other commits are compared by this name and `size`, so keep it while it means the same."""
    value: float
    unit: str = ""
    limit: float | None = None
    at_least: bool = False
    _: KW_ONLY
    headline: bool = False
    """Whether docs/benchmarks.md has it. Then its name must be clear without the other rows."""
    size: int | None = None
    """The number of agents, if the same name is measured at several. Such rates are plotted."""
    note: str = ""
    """The figures behind a ratio, with which users plan."""

    @property
    def label(self) -> str:
        return self.name if self.size is None else f"{self.name}, at {self.size:,}"

    @property
    def measured(self) -> str:
        return f"{shown(self.value)} {self.unit}".strip()

    @property
    def measured_with_note(self) -> str:
        return f"{self.measured} ({self.note})" if self.note else self.measured

    @property
    def missed(self) -> bool:
        if self.limit is None:
            return False
        return self.value < self.limit if self.at_least else self.value > self.limit

    @property
    def bound(self) -> str:
        if self.limit is None:
            return ""
        return f"at {'least' if self.at_least else 'most'} {self.limit:.3g}"

    def cells(self) -> tuple[str, ...]:
        bound = self.bound + (": **missed**" if self.missed else "")
        return self.label, self.measured_with_note, bound


HEADINGS = ("what", "measured", "target")


@dataclass(frozen=True, slots=True)
class Report:
    """The result of a benchmark. `about` gives its sizes in a few words."""

    about: str
    rows: Sequence[Row]

    def __post_init__(self) -> None:
        labels = [row.label for row in self.rows]
        if repeated := {label for label in labels if labels.count(label) > 1}:
            raise ValueError(f"several rows have the same name and size: {sorted(repeated)}")

    @classmethod
    def from_json(cls, found: Mapping[str, Any]) -> Report:
        return cls(found["about"], [Row(**row) for row in found["rows"]])

    def text(self) -> str:
        rows = table(HEADINGS, [row.cells() for row in self.rows])
        return f"{self.about}\n\n{rows}"


def within(case: str, rows: Sequence[Row]) -> list[Row]:
    """Return the rows with the name of their case in front."""
    return [replace(row, name=f"{case}: {row.name}") for row in rows]


def shown(value: float) -> str:
    """Three significant digits, and none cut off before the point."""
    if value >= 100:
        return f"{value:.0f}"
    return f"{value:#.3g}"


def table(headings: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """A Markdown table that is aligned as text, too."""
    lines = [tuple(headings), *(tuple(row) for row in rows)]
    widths = [max(len(line[column]) for line in lines) for column in range(len(headings))]
    text = [
        "| "
        + " | ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True))
        + " |"
        for line in lines
    ]
    text.insert(1, "| " + " | ".join("-" * max(3, width) for width in widths) + " |")
    return "\n".join(text)


def machine() -> str:
    """Return the hardware, the kernel and Python."""
    memory = psutil.virtual_memory().total / 2**30
    return (
        f"{os.cpu_count()} cores ({_processor()}), {memory:.0f} GB of"
        f" memory, Linux {platform.release()}, Python {platform.python_version()}"
    )


def _processor() -> str:
    with open("/proc/cpuinfo") as lines:
        for line in lines:
            if line.startswith("model name"):
                return line.partition(":")[2].strip()
    return platform.machine()
