"""How services/postgres repairs a stanza whose info files are lost, with the real pgBackRest."""

import shutil
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import pytest
import wal

from tests.services import harness

pytestmark = [pytest.mark.slow, harness.needs("pg_lsclusters", "pgbackrest")]

SEGMENT = "000000010000000000000001"


@pytest.fixture(scope="module")
def database():
    """Only the files that pgBackRest looks at. The oldest version is one that it knows."""
    initdb = min(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    with TemporaryDirectory(dir="/tmp") as place:
        shutil.chown(place, "postgres")
        subprocess.run((initdb, "--no-sync", "db"), cwd=place, user="postgres", check=True)
        shutil.rmtree(Path(place, "db/base"))
        yield Path(place, "db")


@pytest.fixture
def stanza(program, database, monkeypatch, tmp_path):
    """It has a segment and a backup, and this member has spares."""
    files = program("postgres", "backrest.info_files")
    monkeypatch.setattr("backrest.repository.DATA", database)
    monkeypatch.setattr("backrest.repository.WORK", tmp_path / "work")
    monkeypatch.setattr(files, "WORK", tmp_path / "work")
    monkeypatch.setattr(files, "SPARES", tmp_path / "spares")
    folder, system = tmp_path / "repository", wal.system_of(database)
    repository = files.Repository({"kind": "folder", "passphrase": "x"}).in_folder(folder)

    def back_up():
        repository.write(system, "backup", "--no-online", "--type=full", "--process-max=1")

    def begin():
        folder.mkdir()
        repository.create(system)
        repository.push(system, database / "pg_wal" / SEGMENT, with_others=False)
        back_up()

    begin()
    files.keep(repository, system)
    return SimpleNamespace(**locals())


def info_files(stanza, pattern="*.info*"):
    return sorted(stanza.folder.glob(f"*/{stanza.system}/{pattern}"))


def flip_a_byte(file):
    content = bytearray(file.read_bytes())
    content[140] ^= 1
    file.write_bytes(content)


@pytest.mark.parametrize(
    ("pattern", "harm"),
    [
        ("archive.info*", Path.unlink),
        ("backup.info*", Path.unlink),
        ("*.info*", flip_a_byte),
        ("*.info*", lambda file: file.unlink() if file.suffix == ".copy" else file.write_text("")),
    ],
)
def test_lost_info_files_are_put_back_with_all_wal_and_later_backups(stanza, pattern, harm):
    repository, system = stanza.repository, stanza.system
    stanza.back_up()
    for file in info_files(stanza, pattern):
        harm(file)
    left = {*stanza.folder.rglob("*")}
    assert repository.has(system)
    with pytest.raises(stanza.files.Broken):
        repository.backups(system)
    stanza.files.repair(repository, system)
    assert len(repository.backups(system)) == 2
    assert repository.read(system, SEGMENT) == (stanza.database / "pg_wal" / SEGMENT).read_bytes()
    assert left <= {*stanza.folder.rglob("*")}


def test_a_missing_copy_is_made_again(stanza):
    before = info_files(stanza)
    info_files(stanza, "archive.info")[0].unlink()
    stanza.files.keep(stanza.repository, stanza.system, at_once=True)
    assert info_files(stanza) == before


@pytest.mark.parametrize("kind", ["archive", "backup"])
def test_the_spare_of_a_former_stanza_is_not_put_back(stanza, kind):
    shutil.rmtree(stanza.folder)
    stanza.begin()
    for file in info_files(stanza, f"{kind}.info*"):
        file.unlink()
    with pytest.raises(stanza.files.Broken, match=rf"{kind}.info is missing.*`holdfast update"):
        stanza.files.repair(stanza.repository, stanza.system)
    assert not info_files(stanza, f"{kind}.info*")


def test_another_password_overwrites_neither_the_files_nor_the_spares(stanza):
    other = stanza.files.Repository({"kind": "folder", "passphrase": "y"}).in_folder(stanza.folder)
    files = [*info_files(stanza), *stanza.files.SPARES.rglob("*.info*")]
    before = [file.read_bytes() for file in files]
    stanza.files.keep(other, stanza.system, at_once=True)
    with pytest.raises(stanza.files.Broken, match="another password"):
        stanza.files.repair(other, stanza.system)
    assert [file.read_bytes() for file in files] == before
