"""Generates the table of which operations may meet."""

from docs_site.markdown import table
from holdfast.core.instances.activity import activities_causing, may_overtake
from holdfast.core.instances.activity_table import AVOID, CANCEL, REFUSE, WAIT, Activity

COLUMNS = {WAIT: "waits for", REFUSE: "is refused during", CANCEL: "cancels", AVOID: "avoids"}


def _title(asker: Activity, other: Activity) -> str:
    return other.value.title + (" (†)" if may_overtake(asker, other) else "")


def activities() -> str:
    """Return one line for each operation that asks the table."""
    rows = []
    for asker in (each for each in Activity if each.value.responds is not None):
        met = (
            [_title(asker, each) for each in activities_causing(asker, answer)]
            for answer in COLUMNS
        )
        rows.append((asker.value.title, *map(", ".join, met)))
    return table(("operation", *COLUMNS.values()), rows)
