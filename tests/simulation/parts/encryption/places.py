"""Where a scheduler finds keys besides its records: the folder, a secret, and the state keys."""

from concurrent.futures import Future
from pathlib import Path
from random import Random

from holdfast.secrets.folder_rounds import Rounds
from holdfast.secrets.key_folder import FolderError, KeyFolder
from holdfast.secrets.keyring import Keyring
from holdfast.secrets.store import SecretStore

SECRET, VALUE = "disk-key", b"a secret of more than thirty-two bytes"


class Folder(KeyFolder):
    """The files are in memory. While it is `away`, nothing can be done there."""

    def __init__(self) -> None:
        super().__init__(Path("/keys/sim"))
        self.files = {}
        self.away = False

    def _there(self):
        if self.away:
            raise FolderError("the folder /keys does not exist (--volume-keys-dir)")
        return self.files

    def volume_ids(self):
        return sorted(self._there())

    def read(self, volume_id):
        return self._there().get(volume_id)

    def write(self, volume_id, key):
        self._there()[volume_id] = key

    def remove(self, volume_id):
        self._there().pop(volume_id, None)


class HangingRounds(Rounds):
    """What begins while they `hang` is done when they go on, also if its scheduler is dead then."""

    def __init__(self) -> None:
        self.hang, self._waiting = False, []

    def begin(self, work):
        if not self.hang:
            return super().begin(work)
        self._waiting.append((Future(), work))
        return self._waiting[-1][0]

    def go_on(self) -> None:
        self.hang, waiting, self._waiting = False, self._waiting, []
        for round_, work in waiting:
            round_.set_result(work())


class Places(SecretStore):
    """What all schedulers share. `value` is that of the secret."""

    def __init__(self, random) -> None:
        super().__init__(None, {})
        self.value, self.folder, self.state_keys = VALUE, Folder(), ["state key 0"]
        self._random, self.rounds = random, HangingRounds()

    def stamp(self, path):
        return self.value

    def read(self, path):
        return self.value

    def keyring(self, stored) -> Keyring:
        keys, random = tuple(self.state_keys), self._random.randbytes
        return Keyring(stored, keys, self, self.folder, random, rounds=self.rounds)

    def copies(self):
        """Return the keys as known from nothing but the folder and the present state key."""
        places = Places(Random(0))
        places.folder.files, places.state_keys = self.folder.files, self.state_keys[:1]
        return places.keyring({}).look((), 0.0).known
