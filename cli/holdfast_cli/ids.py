"""Expands the unique prefix of an id."""

import re
from collections.abc import Iterable

from holdfast_cli.errors import NotFound

SHORTEST = 4

_GENERATED = re.compile(r"[0-9a-f]{8}[0-9a-f-]*")


def expand(given: str, known: Iterable[str]) -> str:
    """Return the known id that begins with `given`, or `given` itself if no id does.

    Raises NotFound, with the candidates, if several do.
    """
    ids = set(known)
    found = [given] if given in ids else sorted(each for each in ids if _shortens(given, each))
    if len(found) > 1:
        raise NotFound(f"Several ids begin with {given}: {', '.join(found)}. Type more of the id.")
    return found[0] if found else given


def _shortens(prefix: str, id_: str) -> bool:
    """Only the generated part of an id can be cut. Otherwise a repeated command for `data-1`,
    which is gone, would destroy `data-10`."""
    if "@" in prefix:  # a snapshot, as VOLUME@NAME
        (prefix, name), (id_, _, its_name) = prefix.split("@", 1), id_.partition("@")
        if name != its_name:
            return False
    part = _GENERATED.search(id_)
    is_inside = part is not None and part.start() + SHORTEST <= len(prefix) <= part.end()
    return is_inside and id_.startswith(prefix)
