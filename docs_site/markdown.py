"""Formats tables for the generated pages."""

from collections.abc import Iterable, Sequence


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a Markdown table with a blank line before it."""
    lines = (head, ["---"] * len(head), *rows)
    return "\n" + "".join(f"| {' | '.join(map(cell, line))} |\n" for line in lines)


def cell(text: str) -> str:
    """Return the text as the content of a table cell."""
    return " ".join(text.replace("|", "\\|").split())
