"""Generates the table of which operations may meet."""

from docs_site.markdown import table
from holdfast.core.instances.activity import met_with, passes
from holdfast.core.instances.activity_table import AVOID, CANCEL, REFUSE, WAIT, Activity

COLUMNS = {WAIT: "waits for", REFUSE: "is refused during", CANCEL: "cancels", AVOID: "avoids"}


def _title(asker: Activity, other: Activity) -> str:
    return other.value.title + (" (†)" if passes(asker, other) else "")


def activities() -> str:
    """Return one line for each operation that asks the table."""
    rows = []
    for asker in (each for each in Activity if each.value.does is not None):
        met = ([_title(asker, each) for each in met_with(asker, answer)] for answer in COLUMNS)
        rows.append((asker.value.title, *map(", ".join, met)))
    return table(("operation", *COLUMNS.values()), rows)
