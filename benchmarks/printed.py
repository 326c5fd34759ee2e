"""Reads the tables that the benchmarks of 0.15.0 and earlier print."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence

from benchmarks.report import Report, Row

RENAMED = {"from then on, median": "end of the session to first launch, median"}
"""Today's names of rows that mean the same."""

_VALUE = re.compile(r"(\d[\d.e-]*) ?(\S*)")


def read(text: str) -> Report:
    """Return the rows. A name that occurs twice is ambiguous, and left out."""
    rows = [row for part in text.split("\n\n") if part.startswith("|") for row in _rows(part)]
    counts = Counter(row.label for row in rows)
    about = re.split(r"(?:^|; )(?:Holdfast \d|\d{4}-\d\d|\d+ cores)", text.partition("\n")[0])[0]
    return Report(about, [row for row in rows if counts[row.label] == 1])


def _rows(table: str) -> Iterator[Row]:
    headings, _, *lines = (_cells(line) for line in table.strip().splitlines())
    for name, *cells in lines:
        for heading, cell in zip(headings[1:], cells, strict=True):
            if not (value := _VALUE.fullmatch(cell)):
                continue
            number, unit = float(value[1]), value[2]
            if pods := re.fullmatch(r"([\d,]+) pods", heading):
                yield Row(name, number, unit, size=int(pods[1].replace(",", "")))
            elif heading == "measured" and (agents := re.fullmatch(r"([\d,]+) agents: (.*)", name)):
                yield Row(agents[2], number, unit, size=int(agents[1].replace(",", "")))
            elif heading == "measured":
                yield Row(RENAMED.get(name, name), number, unit)


def _cells(line: str) -> Sequence[str]:
    return [cell.strip() for cell in line.split("|")[1:-1]]
