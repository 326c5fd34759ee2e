"""Reads and writes the folder of keys in rounds, one at a time, so that none holds the engine up.

A round gets values that never change, and returns what it has found. It shares nothing else.
"""

import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import Future, wait
from dataclasses import dataclass, field

from holdfast.secrets.key_folder import DamagedKey, FolderError, KeyFolder
from holdfast.secrets.key_mirror import Wanted
from holdfast.secrets.sealing import StoredKey

PATIENCE_SECONDS = 2.0
"""For so long after its start the engine waits for a round, so that a key is copied before its
first launch."""


@dataclass(frozen=True, slots=True)
class Read:
    """The keys that were `found`, and why files are `unread`; under "" why the folder is."""

    found: Mapping[str, StoredKey]
    unread: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Written:
    """What was `wanted`, and why it has `failed`, by volume id."""

    wanted: Wanted
    failed: Mapping[str, str]


Result = Read | Written


class Rounds:
    """Does each round at once, in the caller's thread."""

    def begin(self, work: Callable[[], Result]) -> Future[Result]:
        done: Future[Result] = Future()
        done.set_result(work())
        return done

    def wait(self, round_: Future[Result]) -> None:
        """Give the last round the rest of its time."""


class RoundsAside(Rounds):
    """Each round has a thread. One that hangs does not keep the scheduler from ending."""

    def __init__(self, patience: float = PATIENCE_SECONDS) -> None:
        self._patience, self._until = patience, 0.0

    def begin(self, work: Callable[[], Result]) -> Future[Result]:
        round_: Future[Result] = Future()

        def run() -> None:
            try:
                round_.set_result(work())
            except Exception as error:  # noqa: BLE001 - it is raised in the engine's thread
                round_.set_exception(error)

        self._until = time.monotonic() + self._patience
        threading.Thread(target=run, name="folder of keys", daemon=True).start()
        return round_

    def wait(self, round_: Future[Result]) -> None:
        wait([round_], max(0.0, self._until - time.monotonic()))


def read_all(folder: KeyFolder) -> Read:
    try:
        volume_ids = folder.volume_ids()
    except FolderError as error:
        return Read({}, {"": str(error)})
    found, unread = {}, {}
    for volume_id in volume_ids:
        try:
            if (key := folder.read(volume_id)) is not None:
                found[volume_id] = key
        except FolderError as error:
            unread[volume_id] = str(error)
    return Read(found, unread)


def write_all(folder: KeyFolder, wanted: Wanted) -> Written:
    failed = {}
    for volume_id, key in wanted.items():
        try:
            if key is None:
                folder.remove(volume_id)
                continue
            if not key.shredded:
                _check_same(folder, volume_id, key)
            folder.write(volume_id, key)
        except FolderError as error:
            failed[volume_id] = str(error)
    return Written(wanted, failed)


def _check_same(folder: KeyFolder, volume_id: str, key: StoredKey) -> None:
    try:
        found = folder.read(volume_id)
    except DamagedKey:
        return
    if found is not None and (found.identifier != key.identifier or found.shredded):
        raise FolderError(f"{folder.path} has another key for it, which is left as it is")
