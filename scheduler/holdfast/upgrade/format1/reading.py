"""Reports a record that does not have the form that 0.1.0 wrote."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from holdfast.upgrade.errors import CannotUpgrade

Record = dict[str, Any]


def unreadable(path: str, cause: str) -> CannotUpgrade:
    """Return the error for the record at `path` of the store."""
    return CannotUpgrade(
        f"the record {path} is not one that Holdfast 0.1.0 wrote: {cause}. Restore the record from"
        " a backup of ZooKeeper, or start the release that wrote it"
    )


@contextmanager
def reading(path: str) -> Iterator[None]:
    """Raise CannotUpgrade for a missing key or a value of the wrong type."""
    try:
        yield
    except KeyError as error:
        raise unreadable(path, f"it has no key {error}") from error
    except (AttributeError, IndexError, TypeError, ValueError) as error:
        raise unreadable(path, f"a value has the wrong form ({error})") from error
