"""Keeps the keys of volumes in ZooKeeper and their second places, and hands them to launches."""

import math
import os
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import replace
from functools import partial

import structlog

from holdfast.core import effects as ef
from holdfast.core.launch.encryption import UNPROVEN, parse_key_reference
from holdfast.core.records.encryption import ENCRYPTION_FEATURE, Keys, KeyState
from holdfast.core.records.load import read_folder
from holdfast.releases import REQUIRES
from holdfast.secrets import sealing
from holdfast.secrets.folder_rounds import Read, Result, Rounds, Written, read_all, write_all
from holdfast.secrets.key_folder import KeyFolder
from holdfast.secrets.key_mirror import KeyMirror, Seen
from holdfast.secrets.sealing import KEYS, STORED_KEY, StoredKey
from holdfast.secrets.store import SecretStore, Unavailable
from holdfast.state.store import Record, Writes
from holdfast_executor.contract.encryption import KEY_BYTES, VolumeKey, identifier_of

MIN_SECRET_BYTES = 32
"""Whoever has a disk can try secrets against it at any speed, so they must be long and random."""

LOOK_SECONDS, AGAIN_SECONDS = 60.0, 5.0
"""So often the folder is compared with the records; and so often while something is wrong."""

HANGS_SECONDS = 10.0
"""A folder that has not answered for so long is reported."""

NO_STATE_KEY = (
    "the scheduler has no state key. Start it with --state-key-file, or use `encryption:"
    " {secret: NAME}` for new volumes"
)
NO_SECRETS = (
    "with --secret-references the scheduler cannot read secrets. Use `encryption: true` for new"
    " volumes, or start it with --secrets-dir"
)
NO_PLACE = "the scheduler has neither --volume-keys-dir nor a repository for its records"

log = structlog.get_logger("holdfast")


class Keyring:
    """The engine calls `look` before a step of the core, `take` with its effects, and `stored`
    once their records are. A key is in ZooKeeper before it is in a copy or in a launch."""

    def __init__(
        self,
        stored: Mapping[str, Record],
        state_keys: Sequence[str] = (),
        secrets: SecretStore | None = None,
        folder: KeyFolder | None = None,
        random: Callable[[int], bytes] = os.urandom,
        mirror: KeyMirror | None = None,
        rounds: Rounds | None = None,
    ) -> None:
        """The first of the `state_keys` seals; the others are former ones. Raises BadRecord."""
        self._state_keys, self._secrets, self._folder = state_keys, secrets, folder
        self._random, self.mirror = random, mirror
        self._rounds = rounds or Rounds()
        self._round: Future[Result] | None = None
        self._now = self._began = 0.0
        self._hangs, self._was_read = "", folder is None
        self._seen: Seen | None = None
        self._dropped: set[str] = set()
        self._going: set[str] = set()
        """The dropped keys whose record stays until no second place has them."""
        self._unmade: set[str] = set()
        self._records: dict[str, StoredKey] = {}
        self._own: dict[str, bytes] = {}
        """The sealed keys that could be opened."""
        self._unstored: dict[str, StoredKey | None] = {}
        self._to_copy: dict[str, None] = {}
        self._behind: set[str] = set()
        """The keys of which the folder has not answered yet."""
        self._uncopied: dict[str, str] = {}
        self._unread: Mapping[str, str] = {}
        self._stamps: dict[str, object] = {}
        self._used_secrets: set[str] = set()
        self._looked = -math.inf
        self._wiped = self._lacks = self._mirrored = False
        self._keys: Keys | None = None
        for volume_id, record in read_folder(stored, KEYS, STORED_KEY.from_json).items():
            if record.dropped:
                self._dropped.add(volume_id)
                self._going.add(volume_id)
            else:
                self._take_in(volume_id, record, is_stored=True)
        if folder:
            self._behind = {*self._records, *self._going}
        if mirror and any(ENCRYPTION_FEATURE in each.get(REQUIRES, ()) for each in stored.values()):
            mirror.need()

    # -- the engine's cycle ---------------------------------------------------------------------

    def look(self, secrets: Collection[str], now: float) -> Keys:
        """Return what can be delivered. `secrets` are those that definitions derive keys from,
        with "" for the scheduler's own keys."""
        self._now = now
        if self._folder and not self._wiped:
            self._look_at(self._folder, now)
        if self.mirror and not self._wiped and (seen := self.mirror.seen) is not self._seen:
            self._seen, self._keys = seen, None
            for volume_id, found in seen.keys.items() if seen else ():
                if self._is_better(volume_id, found):
                    self._take_in(volume_id, found)
        for volume_id in sorted(self._unmade):
            self._make_late(volume_id)
        for volume_id in sorted(filter(self._is_nowhere, self._going)):
            self._going.remove(volume_id)
            self._unstored[volume_id] = None
        stamps = {path: self._stamp(path) for path in {*secrets, *self._used_secrets}}
        if self._keys is None or stamps != self._stamps:
            self._stamps = stamps
            self._keys = self._states()
            self._lacks = any(k.missing and not k.shredded for k in self._keys.known.values())
        if self.mirror:  # rebuilt records do not tell of which keys they know nothing
            self.mirror.search(self._lacks or ("" in secrets and not self._own))
        return self._keys

    def take(self, effects: Iterable[ef.Effect]) -> Writes:
        """Make and drop keys as the core says. Return what is to be stored before its records."""
        for effect in effects:
            match effect:
                case ef.KeepKey() if effect.volume_id not in self._records:
                    self._make(effect)
                case ef.DropKey(volume_id, shred) if known := self._records.get(volume_id):
                    if shred:
                        self._take_in(volume_id, replace(known, sealed="", shredded=True))
                    elif not known.shredded:
                        self._drop(volume_id)
                case ef.Wipe():
                    self._wiped = True
        changes, self._unstored = self._unstored, {}
        self._to_copy |= {id_: None for id_, key in changes.items() if key is not None}
        self._mirrored &= not changes
        writes: dict[str, Record | None] = {}
        for volume_id, key in () if self._wiped else changes.items():
            writes[f"{KEYS}{volume_id}"] = STORED_KEY.to_json(key) if key else None
        return list(writes.items())

    def stored(self) -> None:
        """Bring the second places up to date with what is in ZooKeeper now."""
        if self.mirror and not self._mirrored:
            self._mirrored = True
            good = {
                id_: key for id_, key in self._records.items() if key.shredded or id_ in self._own
            }
            self.mirror.want({**dict.fromkeys(self._dropped), **good})
        if self._folder is None:
            self._to_copy.clear()
        elif self._to_copy:
            self._collect(wait=True)
            if self._round is None:
                self._copy(self._folder)

    def filled(self, wanted: VolumeKey) -> VolumeKey:
        """Return it with the key. Raises Unavailable."""
        volume_id, secret, origin = parse_key_reference(wanted)
        record = self._records.get(volume_id) or StoredKey("", "", secret, origin=origin)
        if wanted.identifier != UNPROVEN:
            record = replace(record, identifier=wanted.identifier)
        try:
            key = self._key(volume_id, record, self._value)
        except Unavailable as error:
            raise Unavailable(f"for the key of volume {wanted.path}: {error}") from error
        return wanted._replace(identifier=identifier_of(key), key=key)

    def counts(self) -> tuple[int, int]:
        """Return how many keys are sealed, and how many of them the state keys open."""
        return sum(bool(each.sealed) for each in self._records.values()), len(self._own)

    # -- records --------------------------------------------------------------------------------

    def _make(self, order: ef.KeepKey) -> None:
        volume_id = order.volume_id
        record = StoredKey(order.service, order.identifier, order.secret, origin=order.origin)
        try:
            record = record if order.identifier else self._with_key(volume_id, record)
        except Unavailable as error:  # the launch fails for the same reason, and is repeated
            log.warning(f"volume {volume_id} has no key yet: {error}")
        self._take_in(volume_id, record)

    def _make_late(self, volume_id: str) -> None:
        """A second place may have a key that was made after these records were copied."""
        record = self._records[volume_id]
        if record.secret or not (self._no_keys().unread or volume_id in self._unread):
            with suppress(Unavailable):  # `look` tells why
                self._take_in(volume_id, self._with_key(volume_id, record))

    def _with_key(self, volume_id: str, record: StoredKey) -> StoredKey:
        """Return the record with a new key, or that of its secret or origin. Raises Unavailable."""
        if record.secret or not self._state_keys:
            key = self._key(volume_id, record, self._value)
            return replace(record, identifier=identifier_of(key))
        key = self._key_of(record.origin, volume_id) if record.origin else self._random(KEY_BYTES)
        text = sealing.sealed(key, volume_id, self._state_keys[0])
        return replace(record, identifier=identifier_of(key), sealed=text)

    def _key_of(self, origin: str, clone: str) -> bytes:
        """Return the key that was made for that volume. Its other clones have it, too."""
        for volume_id, key in self._own.items():
            if (self._records[volume_id].origin or volume_id) == origin:
                return key
        raise Unavailable(self._no_keys().why_lost(clone))

    def _take_in(self, volume_id: str, record: StoredKey, is_stored: bool = False) -> None:
        """Make it the record of that volume, sealed under the present state key."""
        self._own.pop(volume_id, None)
        if opened := self._opened(volume_id, record):
            key, state_key = opened
            self._own[volume_id] = key
            if state_key != self._state_keys[0]:
                text = sealing.sealed(key, volume_id, self._state_keys[0])
                record, is_stored = replace(record, sealed=text), False
        if record.secret:
            self._used_secrets.add(record.secret)
        self._records[volume_id], self._keys = record, None
        self._unmade.discard(volume_id)
        if not (record.identifier or record.shredded):
            self._unmade.add(volume_id)
        if not is_stored:
            self._store(volume_id, record)

    def _store(self, volume_id: str, record: StoredKey) -> None:
        self._unstored[volume_id] = record
        if self._folder:
            self._behind.add(volume_id)

    def _opened(self, volume_id: str, record: StoredKey) -> tuple[bytes, str] | None:
        if not record.sealed or record.shredded:
            return None
        return sealing.unsealed(record.sealed, volume_id, self._state_keys)

    def _drop(self, volume_id: str) -> None:
        known = self._records.pop(volume_id)
        self._dropped.add(volume_id)
        self._unmade.discard(volume_id)
        self._own.pop(volume_id, None)
        self._unstored[volume_id] = self._keys = None
        if self._folder or self.mirror:  # or the next scheduler would take it back from there
            self._going.add(volume_id)
            self._store(volume_id, StoredKey(known.service, known.identifier, dropped=True))

    def _is_nowhere(self, volume_id: str) -> bool:
        """Return whether each second place is known to lack the dropped key."""
        if volume_id in self._behind or volume_id in self._uncopied:
            return False
        seen = self._seen
        return not self.mirror or bool(seen and not seen.error and volume_id not in seen.keys)

    # -- the folder -----------------------------------------------------------------------------

    def _look_at(self, folder: KeyFolder, now: float) -> None:
        """Only the first look waits for the folder."""
        self._collect()
        pause = AGAIN_SECONDS if self._uncopied or self._lacks else LOOK_SECONDS
        if self._round is None and not self._to_copy and now >= self._looked + pause:
            self._looked = now
            self._begin(partial(read_all, folder), wait=not self._was_read)
        lasts = self._round is not None and now - self._began >= HANGS_SECONDS
        hangs = f"{folder.path} does not answer (--volume-keys-dir)" if lasts else ""
        if hangs != self._hangs:
            self._hangs, self._keys = hangs, None

    def _begin(self, work: Callable[[], Result], wait: bool) -> None:
        self._round, self._began = self._rounds.begin(work), self._now
        self._collect(wait)

    def _collect(self, wait: bool = False) -> None:
        """Take in the result of the last round, if it has ended."""
        if wait and self._round is not None:
            self._rounds.wait(self._round)
        if self._round is None or not self._round.done():
            return
        result, self._round = self._round.result(), None
        if isinstance(result, Written):
            for volume_id, key in result.wanted.items():
                if key == self._records.get(volume_id):  # else another round follows
                    self._note_copy(volume_id, result.failed.get(volume_id, ""))
        elif not self._wiped:
            self._compare(result)

    def _compare(self, read: Read) -> None:
        """Take from the folder what the records lack, and have the rest copied there."""
        self._to_copy |= dict.fromkeys((*self._records, *self._uncopied, *sorted(self._behind)))
        for volume_id, found in read.found.items():
            if found == self._records.get(volume_id):
                del self._to_copy[volume_id]
                self._note_copy(volume_id, "")
            elif self._is_better(volume_id, found):
                self._take_in(volume_id, found)
        unread = read.unread
        for why in set(unread.values()) - set(self._unread.values()):
            log.warning(f"keys of volumes: {why}")
        if unread != self._unread or not self._was_read:
            self._unread, self._was_read, self._keys = unread, True, None

    def _is_better(self, volume_id: str, found: StoredKey) -> bool:
        """Return whether the copy has more than the record. A shredded key never comes back."""
        known = self._records.get(volume_id)
        if known is None:
            return volume_id not in self._dropped
        if volume_id in self._unmade:  # these records are older than the key
            return bool(found.identifier)
        if known.shredded or known.identifier != found.identifier:
            return False
        if found.shredded:
            return True
        lacks = volume_id not in self._own and found.sealed
        return bool(lacks and (not known.sealed or self._opened(volume_id, found)))

    def _copy(self, folder: KeyFolder) -> None:
        """What a round has just found may not be in ZooKeeper yet. That is copied once it is."""
        wanted: dict[str, StoredKey | None] = {}
        for volume_id in [each for each in self._to_copy if each not in self._unstored]:
            record = self._records.get(volume_id)
            is_good = record and (record.shredded or record.secret or volume_id in self._own)
            if record is None or (is_good and volume_id not in self._unmade):
                wanted[volume_id] = record
            else:  # the file may be all that is left of the key
                self._note_copy(volume_id, "it cannot be opened, so it is not copied")
        self._to_copy.clear()
        if wanted:
            self._begin(partial(write_all, folder, wanted), wait=True)

    def _note_copy(self, volume_id: str, why: str) -> None:
        if self._uncopied.pop(volume_id, "") != why or volume_id in self._behind:
            self._keys = None
        self._behind.discard(volume_id)
        if why:
            self._uncopied[volume_id] = why

    # -- keys -----------------------------------------------------------------------------------

    def _key(self, volume_id: str, record: StoredKey, value: Callable[[str], bytes]) -> bytes:
        """Return the key that the record means. Raises Unavailable."""
        if record.shredded:
            raise Unavailable("it was destroyed by `holdfast volumes destroy --shred`")
        if record.secret:
            secret, is_new = value(record.secret), record.service and not record.identifier
            if is_new and (why := self._why_changed(record.secret, secret)):
                raise Unavailable(why)
            key = sealing.derived(secret, record.origin or volume_id)
            other = f"secret {record.secret} has another value than at first. Put that one back"
        elif volume_id in self._own:
            key, other = self._own[volume_id], "the scheduler has another key than the volume"
        elif not self._state_keys:
            raise Unavailable("the scheduler has no state key. Start it with --state-key-file")
        elif record.sealed:
            raise Unavailable(
                "it is sealed under another state key. Add that one as a further line to the file"
                " of --state-key-file, and start the scheduler again"
            )
        else:
            raise Unavailable(self._no_keys().why_lost(volume_id))
        if record.identifier not in ("", identifier_of(key)):
            raise Unavailable(other)
        return key

    def _why_changed(self, path: str, value: bytes) -> str:
        """Return why no new key may be derived from this value: it opens none of the volumes that
        have their keys from the secret. Whoever put the former value back would lose the new data.
        """
        locked = ""
        for volume_id, record in self._records.items():
            if record.secret == path and record.identifier and not record.shredded:
                key = sealing.derived(value, record.origin or volume_id)
                if identifier_of(key) == record.identifier:
                    return ""
                locked = volume_id
        return locked and (
            f"secret {path} has another value than when volume {locked} was made. Put that one"
            " back. If it is lost, name another secret in svc.yml"
        )

    def _value(self, path: str) -> bytes:
        """Return a secret without the line break at its end, which editors add and drop."""
        if self._secrets is None:
            raise Unavailable(NO_SECRETS)
        try:
            value = self._secrets.read(path).rstrip(b"\r\n")
        except Unavailable as error:
            raise Unavailable(f"secret {path}: {error}") from error
        if len(value) < MIN_SECRET_BYTES:
            raise Unavailable(
                f"secret {path} has {len(value)} bytes, but a key needs at least"
                f" {MIN_SECRET_BYTES} random ones. For a new volume, `openssl rand -hex 32` makes"
                " them"
            )
        return value

    def _stamp(self, path: str) -> object:
        try:
            return self._secrets.stamp(path) if self._secrets and path else None
        except Unavailable as error:
            return str(error)

    def _no_keys(self) -> Keys:
        places = [str(self._folder.path)] if self._folder else []
        unread = self._hangs or self._unread.get("", "")
        if not (unread or self._was_read):
            unread = f"{places[0]} is being read"
        if self.mirror:
            places.append(self.mirror.name)
            unread = unread or (self._seen.error if self._seen else f"{places[-1]} is being read")
        return Keys(places=tuple(places), unread=unread)

    def _copies(self, volume_id: str, record: StoredKey) -> tuple[str, bool]:
        """Return why a second place is behind, and whether one may still catch up."""
        why, copying = self._last_known(volume_id, record)
        behind = volume_id in self._behind
        if record.shredded and not behind:  # a folder that hangs now has lost it before
            return why, copying
        return why or self._hangs, copying or behind

    def _last_known(self, volume_id: str, record: StoredKey) -> tuple[str, bool]:
        """Return the same by the last answers of the folder and the repository."""
        why = self._uncopied.get(volume_id, "")
        if self.mirror is None or record.secret:
            return why or ("" if self._folder or record.shredded else NO_PLACE), False
        seen = self._seen or Seen()
        if (has := seen.keys.get(volume_id)) == record:
            return why, False
        if has is not None and has.identifier != record.identifier and not record.shredded:
            return f"{self.mirror.name} has another key for it, which is left as it is", False
        return why or seen.error, not seen.error and (record.shredded or volume_id in self._own)

    def _states(self) -> Keys:
        values: dict[str, bytes] = {}
        unusable = {"": NO_STATE_KEY} if "" in self._stamps and not self._state_keys else {}
        for path in sorted(filter(None, self._stamps)):
            try:
                values[path] = self._value(path)
            except Unavailable as error:
                unusable[path] = str(error)

        def value(path: str) -> bytes:
            if path in unusable:
                raise Unavailable(unusable[path])
            return values[path]

        known = {}
        for volume_id, record in self._records.items():
            try:
                self._key(volume_id, record, value)
                missing = ""
            except Unavailable as error:
                missing = str(error)
            uncopied, copying = self._copies(volume_id, record)
            known[volume_id] = KeyState(
                service=record.service,
                secret=record.secret,
                identifier=record.identifier,
                missing=missing,
                uncopied=uncopied,
                copying=copying,
                shredded=record.shredded,
                origin=record.origin,
            )
        changed = {path: self._why_changed(path, present) for path, present in values.items()}
        return replace(self._no_keys(), known=known, unusable=unusable, changed=changed)
