"""Keeps the sealed keys of volumes in the repository of the records, and reads them back.

They have a folder of their own with one snapshot, so that a shredded key is in no older one.
"""

from collections.abc import Callable, Mapping, Sequence
from threading import Event

import orjson

from holdfast.agent.backup.restic import Restic
from holdfast.agent.backup.rules import upkeep
from holdfast.agent.backup.rules.contents import Stored
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.backup.repositories import Repositories
from holdfast.backup.restic import open_folder
from holdfast.secrets.key_mirror import KeyMirror, Seen, Wanted, merged
from holdfast.secrets.sealing import STORED_KEY, StoredKey
from holdfast.service.hosted import index_folder, keys_folder, records_folder
from holdfast.state.store import StoreError

FILE = "keys.json"
SECONDS = 60.0
"""The time for each step of restic."""

EVERY_SECONDS, AGAIN_SECONDS = 3600.0, 30.0
"""So often the repository is compared without a change; and so soon after a failure, or while a
key is missing: a folder that is not mounted looks like one without keys."""

CLEAN_AGAIN_SECONDS = 600.0
"""The pause if only the removal of earlier copies has failed: a storage may never allow that."""


class KeyCopies:
    """The copy of the keys of one framework. `forbidden` says why the policy allows no key of a
    service there."""

    def __init__(
        self,
        repositories: Repositories,
        framework: str,
        forbidden: Callable[[str], str] = lambda _: "",
    ) -> None:
        self._repositories, self._framework, self._forbidden = repositories, framework, forbidden
        self._found: Mapping[str, StoredKey] = {}
        self._copies: dict[str, Mapping[str, StoredKey]] = {}
        self._is_clean = False
        """Whether the folder is known to have no block but those of its last copy."""
        self._pause = AGAIN_SECONDS

    def keep(self, mirror: KeyMirror, stop: Event) -> None:
        """Follow the keyring until `stop` is set."""
        while not stop.is_set():
            mirror.changed.clear()
            mirror.seen = seen = self.sync(mirror.wanted)
            mirror.changed.wait(self._pause if seen.error or mirror.searching else EVERY_SECONDS)

    def sync(self, wanted: Wanted) -> Seen:
        """Bring the repository up to date, and return what it has."""
        self._pause = AGAIN_SECONDS
        try:
            return self._sync(wanted)
        except (Failed, StoreError) as error:
            return Seen(self._found, f"repository {self._repositories.records}: {error}")

    def _sync(self, wanted: Wanted) -> Seen:
        folder = self._open(keys_folder(self._framework))
        copies = upkeep.listed(folder)
        self._copies = {c.id: self._copies.get(c.id) or _read(folder, c.id) for c in copies}
        found: dict[str, StoredKey] = {}
        for content in self._copies.values():  # several after a crash, or if none can be deleted
            found = merged(found, content)
        self._is_clean = self._is_clean and len(copies) <= 1
        self._note(found)
        keys = merged(found, wanted)
        services = sorted({key.service for id_, key in keys.items() if id_ not in found})
        refused = {service: why for service in services if (why := self._forbidden(service))}
        keys = {id_: key for id_, key in keys.items() if id_ in found or key.service not in refused}
        is_saved = self._copies[copies[-1].id] == keys if copies else not keys
        old = copies[:-1] if is_saved else copies
        if not is_saved:
            self._save(keys)
        self._is_clean = (self._is_clean and not old) or not copies
        self._note(keys)
        if not self._is_clean:
            self._pause = CLEAN_AGAIN_SECONDS
            self._clean(old)
            self._is_clean = True
            self._note(keys)
        why = "; ".join(refused.values())
        return Seen(keys, why and f"the policy allows no copy of the records there: {why}")

    def _note(self, keys: Mapping[str, StoredKey]) -> None:
        """A key counts as shredded only once its blocks are gone, too."""
        self._found = {id_: k for id_, k in keys.items() if self._is_clean or not k.shredded}

    def _save(self, keys: Mapping[str, StoredKey]) -> None:
        folder = self._for_writing()
        record = {volume_id: STORED_KEY.to_json(key) for volume_id, key in keys.items()}
        if _read(folder, folder.save(FILE, (), [orjson.dumps(record)])) != keys:
            raise Failed("the copy of the keys does not have what was just written")

    def _clean(self, old: Sequence[Stored]) -> None:
        """Remove earlier copies with their blocks. restic succeeds also if it cannot delete a pack,
        which is then in no index."""
        folder = self._for_writing()
        if old:
            upkeep.forget(folder, old)
        folder.run("prune", "--max-unused", "0", alone=True)
        indexes = (folder.run("cat", "index", id_, "--no-lock") for id_ in _listed(folder, "index"))
        try:
            used = {pack["id"] for each in indexes for pack in orjson.loads(each)["packs"] or ()}
        except (KeyError, TypeError, ValueError) as error:
            raise Failed("an index of the keys' folder is not understood") from error
        if left := sorted(_listed(folder, "packs") - used):
            raise Failed(
                f"the storage did not delete the pack {left[0][:8]}, which may have former keys. Do"
                " its credentials allow to delete?"
            )

    def _open(self, folder: str, writes: bool = False) -> Restic:
        known = self._repositories
        return open_folder(known, known.records, folder, limit=SECONDS, writes=writes)

    def _for_writing(self) -> Restic:
        """A new folder gets only a password that opens the others."""
        folder = self._open(keys_folder(self._framework), writes=True)
        if folder.snapshots() is None:
            for witness in (index_folder, records_folder):
                if self._open(witness(self._framework)).snapshots() is not None:
                    break
            folder.create()
        return folder


def _read(folder: Restic, snapshot: str) -> dict[str, StoredKey]:
    try:
        records = orjson.loads(b"".join(folder.read(snapshot, FILE)))
        return {volume_id: STORED_KEY.from_json(each) for volume_id, each in records.items()}
    except (AttributeError, TypeError, ValueError) as error:
        raise Failed(f"the copy {snapshot[:8]} of the keys is damaged") from error


def _listed(folder: Restic, kind: str) -> set[str]:
    return set(folder.run("list", kind, "--no-lock").decode().split())
