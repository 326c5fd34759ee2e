"""What the keyring and the thread that copies keys to a repository tell each other.

Each side replaces its own attribute with a value that never changes afterwards, so none waits.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from threading import Event

from holdfast.secrets.sealing import StoredKey

Wanted = Mapping[str, StoredKey | None]
"""By volume id what is in ZooKeeper, and known to be good; None for a key that was dropped."""


@dataclass(frozen=True, slots=True)
class Seen:
    """The `keys` that the repository had when it was last read or written, and why the last try
    has failed, if it has."""

    keys: Mapping[str, StoredKey] = field(default_factory=dict)
    error: str = ""


class KeyMirror:
    """`seen` is None until the first try has ended. `changed` is set when `wanted` is another,
    and when the keyring begins to be `searching` for keys that it may lack."""

    def __init__(self, repository: str) -> None:
        self.name = f"repository {repository}"
        self.wanted: Wanted = {}
        self.seen: Seen | None = None
        self.searching = False
        self.changed = Event()
        self._needed = False
        self._begin: Callable[[], None] | None = None

    def when_needed(self, begin: Callable[[], None]) -> None:
        """Call `begin` once, as soon as the framework has or may have a key."""
        self._begin = begin
        if self._needed:
            self.need()

    def need(self) -> None:
        self._needed = True
        begin, self._begin = self._begin, None
        if begin is not None:
            begin()

    def search(self, searching: bool) -> None:
        began, self.searching = searching and not self.searching, searching
        if began:
            self.changed.set()
            self.need()

    def want(self, wanted: Wanted) -> None:
        if wanted != self.wanted:
            self.wanted = wanted
            self.changed.set()
            self.need()


def merged(found: Mapping[str, StoredKey], wanted: Wanted) -> dict[str, StoredKey]:
    """Return what the repository should have. It keeps what ZooKeeper does not know or disputes,
    and a shredded key never comes back."""
    keys = dict(found)
    for volume_id, key in wanted.items():
        has = keys.get(volume_id)
        if has is not None and has.shredded:
            continue
        if key is None:
            keys.pop(volume_id, None)
        elif has is None or key.shredded or has.identifier == key.identifier:
            keys[volume_id] = key
    return keys
