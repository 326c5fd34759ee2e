"""The copy of volumes' keys in a real repository."""

import shutil
from dataclasses import replace

import pytest

from holdfast.agent.backup.restic import Restic
from holdfast.backup.key_copies import KeyCopies
from holdfast.backup.restic import open_folder
from holdfast.secrets.key_mirror import Seen, merged
from holdfast.secrets.sealing import StoredKey
from tests.unit.backup.shelf import Shelf

pytestmark = pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")

ONE, TWO = (StoredKey("shop", digit * 32, sealed=f"the seal {digit}") for digit in "12")
GONE = replace(ONE, sealed="", shredded=True)


def test_a_copy_keeps_what_the_records_lack_or_dispute():
    assert merged({"a": ONE}, {"b": TWO}) == {"a": ONE, "b": TWO}
    assert merged({"a": ONE}, {"a": TWO}) == {"a": ONE}
    assert merged({"a": ONE}, {"a": None}) == {}
    assert merged({"a": ONE}, {"a": GONE}) == merged({"a": GONE}, {"a": ONE}) == {"a": GONE}


def test_nothing_is_written_without_keys_or_against_the_policy(tmp_path):
    shelf = Shelf(tmp_path)
    copies = KeyCopies(shelf.store.repositories, "shop", lambda _: "it is abroad")
    assert not copies.sync({}).error
    seen = copies.sync({"a": ONE})
    assert (seen.keys, "it is abroad" in seen.error) == ({}, True)
    assert not (shelf.root / "shop").exists()


@pytest.mark.slow
def test_the_class_of_one_service_keeps_no_key_of_another_from_its_copy(tmp_path):
    shelf = Shelf(tmp_path)
    shelf.create("shop/keys")
    copies = KeyCopies(shelf.store.repositories, "shop", {"shop": "", "hr": "it is abroad"}.get)
    seen = copies.sync({"a": ONE, "b": replace(TWO, service="hr")})
    assert (seen.keys, "it is abroad" in seen.error) == ({"a": ONE}, True)


@pytest.mark.long
def test_a_shredded_key_is_in_no_block_and_a_failure_claims_nothing(tmp_path):
    shelf = Shelf(tmp_path)
    shelf.create("shop/keys")

    def sync(wanted):
        return KeyCopies(shelf.store.repositories, "shop").sync(wanted)

    def blocks():
        folder = open_folder(shelf.store.repositories, "archive", "shop/keys")
        listed = (line.split() for line in folder.run("list", "blobs").decode().splitlines())
        return b"".join(folder.run("cat", "blob", id_) for kind, id_ in listed if kind == "data")

    assert sync({"a": ONE, "b": TWO}).keys == sync({}).keys == {"a": ONE, "b": TWO}
    assert b"the seal 1" in blocks()
    assert sync({"a": GONE}).keys == {"a": GONE, "b": TWO}
    assert [each.encode() in blocks() for each in (ONE.sealed, TWO.sealed)] == [False, True]
    shelf.passwords("another password")
    shelf.start()
    seen = sync({"b": replace(TWO, sealed="", shredded=True)})
    assert (seen.keys, "repository archive" in seen.error) == ({}, True)


@pytest.mark.long
@pytest.mark.parametrize("kept", ["data", "snapshots"])
def test_a_storage_that_does_not_delete_gets_one_copy_and_shreds_nothing(
    tmp_path, monkeypatch, kept
):
    """restic succeeds, and the files are still there."""
    shelf = Shelf(tmp_path)
    shelf.create("shop/keys")
    copies, folder = KeyCopies(shelf.store.repositories, "shop"), shelf.root / "shop/keys"
    copies.sync({"a": ONE})
    shutil.copytree(folder / kept, tmp_path / "before")
    run, wanted = Restic.run, {"a": GONE, "b": TWO}

    def without_deleting(self, *words, **more):
        told = run(self, *words, **more)
        shutil.copytree(tmp_path / "before", folder / kept, dirs_exist_ok=True)
        return told

    with monkeypatch.context() as patch:
        patch.setattr(Restic, "run", without_deleting)
        saved = []
        for _ in range(2):
            seen = copies.sync(wanted)
            assert (seen.keys, "did not delete" in seen.error) == ({"b": TWO}, True)
            saved.append(set((folder / "snapshots").iterdir()))
        assert saved[0] == saved[1]
    assert copies.sync(wanted) == Seen(wanted)
