"""Damage to `config` or `keys` is named as that, and no way out loses a file."""

import os
import re

import pytest

from holdfast.agent.backup.restic import Restic
from holdfast.agent.backup.restic_urls import URL
from holdfast.agent.backup.rules.failure_codes import FailureCode
from tests.restics import quick_init, restic  # noqa: F401
from tests.unit.backup.archive import FOLDER, PASSWORD, Archive, corrupt, needs_restic
from tests.unit.backup.test_restic import failure_of, serving
from tests.unit.backup.test_restic_doubts import refusing

pytestmark = [needs_restic, pytest.mark.usefixtures("restic")]


def replacing(old, new):
    return lambda file: file.write_bytes(file.read_bytes().replace(old, new))


def cutting(size):
    return lambda file: os.truncate(file, size)


ANYWHERE = [
    ("config", corrupt, f"`config` in {FOLDER} is damaged"),
    ("config", cutting(0), f"`config` in {FOLDER} is damaged"),
    ("config", cutting(10), f"`config` in {FOLDER} is damaged"),
    ("keys/*", cutting(200), f"{FOLDER}/keys"),
    ("keys/*", replacing(b"scrypt", b"scrypu"), f"{FOLDER}/keys"),
]
IN_A_FOLDER = [
    ("keys/*", cutting(0), FOLDER + "/keys/{name}* is damaged"),
    ("keys/*", replacing(b'"N": 16', b'"N": 32'), FOLDER + "/keys/{name}* is damaged"),
    ("keys/*", os.unlink, f"{FOLDER}/keys has lost its files"),
]


@pytest.mark.parametrize(("name", "damage", "words"), ANYWHERE + IN_A_FOLDER)
def test_the_damaged_file_is_named_and_the_only_key_stays(tmp_path, name, damage, words):
    archive = Archive(tmp_path)
    (file,) = archive.place.glob(name)
    content = file.read_bytes()
    damage(file)
    failure = failure_of(archive.restic().snapshots)
    assert failure.trouble is FailureCode.DAMAGED
    assert words.format(name=file.name[:8]) in str(failure)
    assert str(failure).endswith(". Put a copy back, or move the folder away")
    file.write_bytes(content)
    assert archive.restic().snapshots() == []


@pytest.mark.slow
@pytest.mark.parametrize(("name", "damage", "words"), ANYWHERE)
def test_in_remote_storage_it_is_not_called_unreachable(tmp_path, restic, name, damage, words):  # noqa: F811
    archive = Archive(tmp_path)
    damage(*archive.place.glob(name))
    with serving(refusing(tmp_path / "archive", [])) as url:
        folder = Restic(restic, {**archive.settings, URL: f"rest:{url}"}, FOLDER)
        failure = failure_of(folder.snapshots)
    assert (failure.trouble, words in str(failure)) == (FailureCode.DAMAGED, True), failure
    assert "delete" not in str(failure).lower()


@pytest.mark.parametrize("is_damaged", [False, True])
def test_of_two_keys_the_one_in_the_way_is_named(tmp_path, is_damaged):
    archive = Archive(tmp_path)
    quick_init(tmp_path / "other", PASSWORD)
    (other,) = (tmp_path / "other/keys").iterdir()
    (own,) = (archive.place / "keys").iterdir()
    other = other.rename(own.with_name(other.name))
    if is_damaged:
        os.truncate(other, 200)
        archive.use(archive.settings[URL], RESTIC_PASSWORD="so-that-both-are-tried")
    archive.settings["RESTIC_KEY_HINT"] = other.name
    told = str(failure_of(archive.restic().snapshots))
    (named,) = re.findall(r"keys/\w+\*", told)
    assert list(archive.place.glob(named)) == [other]
    assert re.search(r"move (that file|keys/\S+) out", told)


def test_a_wrong_password_is_no_damage(tmp_path):
    archive = Archive(tmp_path)
    archive.use(archive.settings[URL], RESTIC_PASSWORD="another")
    assert failure_of(archive.restic().snapshots).trouble is FailureCode.WRONG_PASSWORD
