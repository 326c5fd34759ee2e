"""Shortens a list of names for a message, so that a large service does not produce huge texts."""

from collections.abc import Sequence


def join_shortened(
    names: Sequence[str], max_shown: int = 3, separator: str = ", ", before_rest: str = " and "
) -> str:
    """Join the first `max_shown` names, and count the remaining names: "a, b, c and 2 more".

    `before_rest` stands between the last shown name and that count.
    """
    shown = separator.join(names[:max_shown])
    if len(names) <= max_shown:
        return shown
    return f"{shown}{before_rest}{len(names) - max_shown} more"
