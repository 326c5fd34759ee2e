"""Keys of volumes, in real records and a real folder."""

import base64
import json
import shutil
import stat
import threading
import time

import pytest

from holdfast.backup.records import replacing
from holdfast.core.effects import DropKey, KeepKey, Wipe
from holdfast.core.launch.encryption import UNPROVEN
from holdfast.core.records.encryption import Encryption
from holdfast.secrets import sealing
from holdfast.secrets.folder_rounds import RoundsAside
from holdfast.secrets.key_folder import KeyFolder
from holdfast.secrets.key_mirror import KeyMirror, Seen
from holdfast.secrets.keyring import AGAIN_SECONDS, HANGS_SECONDS, LOOK_SECONDS, Keyring
from holdfast.secrets.store import SecretStore, Unavailable
from holdfast.state.memory import MemoryStore
from holdfast_executor.contract.encryption import VolumeKey, identifier_of

STATE_KEY, OTHER = "a" * 64, "b" * 64
VALUE = b"0123456789abcdef" * 4


class Keeper:
    """A scheduler's keyring, driven as the engine does."""

    def __init__(self, root):
        self.root, self.store, self.now = root, MemoryStore(), 0.0
        self.file = root / "keys" / "db" / "v1.key"
        self.secret = root / "secrets" / "disk"
        (root / "keys").mkdir()
        (root / "secrets").mkdir()
        self.start()

    def start(self, *state_keys, folder=True):
        self.ring = Keyring(
            self.store.load(),
            state_keys or (STATE_KEY,),
            SecretStore(self.root / "secrets", {}),
            KeyFolder(self.file.parent) if folder else None,
        )
        return self.cycle()

    def cycle(self, *effects, after=0.0):
        self.now += after
        self.ring.look(("", "disk"), self.now)
        if writes := self.ring.take(effects):
            self.store.commit(writes)
        self.ring.stored()
        return self.ring.look(("", "disk"), self.now)

    def key(self, reference="v1:", identifier=UNPROVEN):
        filled = self.ring.filled(VolumeKey("data", reference, identifier))
        assert filled.identifier == identifier_of(filled.key)
        return filled.key


@pytest.fixture
def keeper(tmp_path):
    return Keeper(tmp_path)


@pytest.fixture
def key(keeper):
    keeper.cycle(KeepKey("v1", "db"))
    return keeper.key()


def test_a_key_is_sealed_in_both_places_and_outlasts_the_scheduler(keeper, key):
    record = keeper.store.load()["keys/v1"]
    assert json.loads(keeper.file.read_text()) == record
    assert key not in base64.b64decode(record["sealed"])
    assert stat.S_IMODE(keeper.file.stat().st_mode) == 0o600
    state = keeper.start().known["v1"]
    assert (state.missing, state.uncopied, state.identifier) == ("", "", identifier_of(key))
    keeper.cycle(KeepKey("v1", "db"), KeepKey("v2", "db"))
    assert keeper.key() == key != keeper.key("v2:")


def test_lost_records_get_their_keys_from_the_folder(keeper, key):
    keeper.store = MemoryStore()
    keys = keeper.start(folder=False)
    assert "--volume-keys-dir" in keys.why_missing("v1", Encryption())
    with pytest.raises(Unavailable, match="for the key of volume data"):
        keeper.key()
    keeper.start()
    assert keeper.key() == key
    assert "sealed" in keeper.store.load()["keys/v1"]


def test_a_copy_of_the_records_has_no_key_and_overwrites_none(keeper, key):
    stored = keeper.store.load()
    copy = sealing.without_keys(stored)
    assert "sealed" not in copy["keys/v1"]
    assert list(replacing(stored, copy)) == []
    keeper.store = MemoryStore()
    keeper.store.commit(replacing({}, copy))
    assert "v1.key" in keeper.start(folder=False).known["v1"].missing
    keeper.start()
    assert keeper.key() == key


def test_a_new_state_key_seals_both_places_again(keeper, key):
    before = keeper.file.read_text()
    assert "another state key" in keeper.start(OTHER).known["v1"].missing
    assert keeper.file.read_text() == before
    keeper.start(OTHER, STATE_KEY)
    keeper.start(OTHER, folder=False)
    assert keeper.key() == key
    keeper.store = MemoryStore()
    keeper.start(OTHER)
    assert keeper.key() == key


def test_the_seal_of_one_volume_does_not_open_for_another(keeper, key):
    shutil.copy(keeper.file, keeper.file.with_name("v2.key"))
    assert keeper.start().known["v2"].missing


DAMAGES = [b"", b"{", b"[]", b"7", b"\xff\xfe", b'{"service": 1}', b"[" * 9000, b" " * 99_999]


@pytest.mark.parametrize("content", DAMAGES, ids=range(len(DAMAGES)))
def test_a_damaged_file_is_written_again_but_only_from_a_good_key(keeper, key, content):
    good = keeper.file.read_bytes()
    keeper.file.write_bytes(content)
    keeper.cycle(after=LOOK_SECONDS)
    assert keeper.file.read_bytes() == good
    keeper.file.write_bytes(content)
    keeper.store = MemoryStore()
    assert "v1" not in keeper.start().known
    assert keeper.file.read_bytes() == content


def test_a_folder_that_is_not_mounted_is_reported_and_not_created(keeper):
    (keeper.root / "keys").rmdir()
    state = keeper.cycle(KeepKey("v1", "db")).known["v1"]
    assert "does not exist" in state.uncopied
    assert keeper.key()
    (keeper.root / "keys").mkdir()
    assert not keeper.cycle(after=AGAIN_SECONDS).known["v1"].uncopied
    assert keeper.file.exists()


def test_a_shredded_key_comes_back_from_neither_place(keeper, key):
    file, records = keeper.file.read_bytes(), keeper.store.load()
    assert keeper.cycle(DropKey("v1", shred=True)).known["v1"].shredded
    keeper.file.write_bytes(file)
    keeper.start()
    assert "sealed" not in keeper.file.read_text()
    keeper.store.commit(list(records.items()))
    keeper.start()
    assert "sealed" not in keeper.store.load()["keys/v1"]
    with pytest.raises(Unavailable, match="--shred"):
        keeper.key()


def test_a_key_goes_with_its_volume_also_at_the_end_of_an_uninstall(keeper, key):
    keeper.cycle(KeepKey("v2", "db"))
    assert "v2" not in keeper.cycle(DropKey("v2")).known
    keeper.cycle()
    assert list(keeper.store.load()) == ["keys/v1"]
    assert keeper.ring.take([DropKey("v1"), Wipe()]) == []
    keeper.ring.stored()
    assert list(keeper.file.parent.iterdir()) == []


def test_a_secret_gives_each_volume_a_key_and_another_value_is_a_missing_key(keeper):
    keeper.secret.write_bytes(VALUE + b"\n")
    keeper.cycle(KeepKey("v1", "db", "disk"))
    key = keeper.key("v1:disk")
    assert key != keeper.key("v2:disk")
    keeper.secret.write_bytes(VALUE[::-1])
    assert "has another value" in keeper.cycle().known["v1"].missing
    keeper.secret.write_bytes(VALUE + b"\r\n")
    assert not keeper.cycle().known["v1"].missing
    keeper.store = MemoryStore()
    keeper.start(OTHER, folder=False)
    assert keeper.key("v1:disk") == key
    with pytest.raises(Unavailable, match="has another value"):
        keeper.key("v1:disk", identifier="1" * 32)


def test_a_value_that_changes_just_before_a_launch_makes_no_key(keeper):
    keeper.secret.write_bytes(VALUE)
    keeper.cycle(KeepKey("v1", "db", "disk"))
    keeper.secret.write_bytes(VALUE[::-1])
    assert "when volume v1 was made" in keeper.cycle(KeepKey("v2", "db", "disk")).changed["disk"]
    assert keeper.key("found-by-a-rebuild:disk")
    with pytest.raises(Unavailable, match="has another value"):
        keeper.key("v2:disk")
    keeper.secret.write_bytes(VALUE)
    keys = keeper.cycle()
    assert not keys.why_no_new_key("disk")
    assert [(bool(k.identifier), k.missing) for k in keys.known.values()] == [(True, "")] * 2


def test_a_short_or_absent_secret_makes_no_key(keeper):
    assert "HOLDFAST_SECRET_DISK" in keeper.cycle().unusable["disk"]
    keeper.secret.write_text("password")
    keys = keeper.cycle(KeepKey("v1", "db", "disk"))
    assert "at least 32" in keys.unusable["disk"]
    assert "at least 32" in keys.known["v1"].missing
    assert not keeper.file.exists()
    keeper.secret.write_bytes(VALUE)
    keeper.start()
    assert keeper.store.load()["keys/v1"]["identifier"] == identifier_of(keeper.key("v1:disk"))


def test_what_was_stored_opens_for_ever():
    """Volumes and files of keys depend on these."""
    assert identifier_of(sealing.derived(VALUE, "v1")) == "833d609ba18321829a865b9f2f27da7e"
    text = (
        "ALYbpquIxCumNaNOhTs455HPEjt9MKw9M/ncFzRG3QsNNQ9FhAe97qMvcfOyOUao"
        "e9T/Dfzb1qvWwSBGXq4us/ifZAegMIrTMNvY3Zd/C9ybcWOEoIaWdrGCzvI="
    )
    assert sealing.unsealed(text, "v1", [OTHER, STATE_KEY]) == (VALUE, STATE_KEY)


def test_a_repository_is_searched_until_it_has_given_the_keys(keeper, key):
    mirror = KeyMirror("safe")
    ring = Keyring({}, [STATE_KEY], mirror=mirror)
    assert "is being read" in ring.look((), 0.0).why_missing("v1", Encryption())
    assert not mirror.searching
    mirror.seen = Seen()
    ring.look([""], 1.0)
    assert (mirror.searching, mirror.changed.is_set()) == (True, True)
    mirror.seen = Seen({"v1": sealing.STORED_KEY.from_json(keeper.store.load()["keys/v1"])})
    assert not ring.look([""], 2.0).known["v1"].missing
    assert not mirror.searching


def without_a_state_key(keeper):
    """Return the records of a volume for which no key could be made."""
    keeper.ring = Keyring({})
    assert "no state key" in keeper.cycle(KeepKey("v1", "db")).known["v1"].missing
    return keeper.store.load()


def test_a_key_that_could_not_be_made_is_made_later_but_never_twice(keeper):
    older = without_a_state_key(keeper)
    assert not keeper.start().known["v1"].missing
    key = keeper.key()
    assert json.loads(keeper.file.read_text()) == keeper.store.load()["keys/v1"]
    keeper.store.commit(list(older.items()))
    (keeper.root / "keys").rename(keeper.root / "away")
    assert "cannot be had yet" in keeper.start().known["v1"].missing
    (keeper.root / "away").rename(keeper.root / "keys")
    keeper.cycle(after=AGAIN_SECONDS)
    assert keeper.key() == key


def test_a_dropped_key_does_not_come_back_from_a_folder_that_was_away(keeper, key):
    (keeper.root / "keys").rename(keeper.root / "away")
    keeper.cycle(DropKey("v1"))
    keeper.cycle()
    assert "sealed" not in keeper.store.load()["keys/v1"]
    (keeper.root / "away").rename(keeper.root / "keys")
    assert not keeper.start().known
    keeper.cycle()
    assert (keeper.store.load(), keeper.file.exists()) == ({}, False)


def test_a_dropped_key_does_not_come_back_from_the_repository(keeper, key):
    has = Seen({"v1": sealing.STORED_KEY.from_json(keeper.store.load()["keys/v1"])})
    for orders in ([DropKey("v1")], []):
        mirror = KeyMirror("safe")
        keeper.ring, mirror.seen = Keyring(keeper.store.load(), [STATE_KEY], mirror=mirror), has
        assert not keeper.cycle(*orders).known
        assert mirror.wanted == {"v1": None}
    mirror.seen = Seen()
    keeper.cycle()
    assert keeper.store.load() == {}


class HangingFolder(KeyFolder):
    def __init__(self, path):
        super().__init__(path)
        self.answers = threading.Event()

    def _exists(self):
        self.answers.wait()
        return super()._exists()


def test_a_folder_that_hangs_delays_only_its_copies_and_no_key_counts_as_shredded(keeper, key):
    folder = HangingFolder(keeper.file.parent)
    keeper.ring = Keyring(keeper.store.load(), [STATE_KEY], None, folder, rounds=RoundsAside(0.01))
    try:
        keys = keeper.cycle(KeepKey("v2", "db"), DropKey("v1", shred=True))
        assert keeper.key("v2:")
        assert (keys.known["v2"].copying, keys.known["v1"].is_gone) == (True, False)
        assert "is being read" in keys.why_missing("v3", Encryption())
        assert "does not answer" in keeper.cycle(after=HANGS_SECONDS).known["v1"].uncopied
    finally:
        folder.answers.set()
    deadline = time.monotonic() + 60.0
    while not (keys := keeper.cycle()).known["v1"].is_gone or keys.known["v2"].copying:
        assert time.monotonic() < deadline
        time.sleep(0.01)
    assert "sealed" not in keeper.file.read_text()
    assert keeper.file.with_name("v2.key").exists()


@pytest.mark.parametrize(
    ("stored", "secrets", "orders", "starts"),
    [
        ({"pods/db-0": {}}, (), [], 0),
        ({"pods/db-0": {"requires": ["encryption"]}}, (), [], 1),
        ({}, ("",), [], 1),
        ({}, (), [KeepKey("v1", "db")], 1),
    ],
)
def test_the_repository_is_asked_only_if_there_may_be_keys(stored, secrets, orders, starts):
    mirror, started = KeyMirror("safe"), []
    ring = Keyring(stored, [STATE_KEY], mirror=mirror)
    mirror.when_needed(lambda: started.append(True))
    for now in (0.0, 1.0):
        ring.look(secrets, now)
        ring.take(orders)
        ring.stored()
    assert len(started) == starts
