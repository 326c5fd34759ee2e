"""How members of services/postgres add their WAL to one archive."""

import errno
import gzip
import os
import struct
import sys
from pathlib import Path

import pytest
import wal
from wal_rules import Refused

from tests.loop_disks import mounted, needs_loop_disks
from tests.sampling import sample
from tests.unit.backup.test_scratch import encrypt

NAME = "000000010000000000000003"
SIZE, PAGE = 16 << 20, 8192
RECORDS = [(40, b"a"), (20_000, b"b"), (51, b"c"), (64, b"d")]


def segment(records, number=3, over=b""):
    """Return a segment with records of these lengths and contents, written `over` an older one."""
    start, previous, left = number * SIZE, number * SIZE - 64, 0
    data = bytearray(struct.pack("=HHIQI4xQII", 0xD110, 2, 1, start, 0, 7, SIZE, PAGE))

    def begin_page():
        if len(data) % PAGE == 0:
            data.extend(struct.pack("=HHIQI4x", 0xD110, bool(left), 1, start + len(data), left))

    for length, letter in records:
        begin_page()
        record = struct.pack("=I4xQ", length, previous).ljust(length, letter)
        previous, left = start + len(data), length
        while left:
            begin_page()
            part = record[-left:][: PAGE - len(data) % PAGE]
            data.extend(part)
            left -= len(part)
        data.extend(bytes(-len(data) % 8))
    return (bytes(data) + over[len(data) :]).ljust(SIZE, b"\0")


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """The folder of a new archive. The current one is that of the database."""
    for name in ("database", "disk"):
        (tmp_path / name).mkdir()
    monkeypatch.chdir(tmp_path / "database")
    monkeypatch.setenv("POD_INSTANCE", "postgres-0")
    monkeypatch.setattr(wal, "FSTAB", tmp_path / "fstab")
    return tmp_path / "disk/ledger-7"


def offer(folder, content, name=NAME):
    """Archive a file; return what the archive has then."""
    Path(name).write_bytes(content)
    wal.archive(str(folder), name)
    return gzip.decompress((folder / f"{name}.gz").read_bytes())


@pytest.mark.parametrize(
    ("name", "first", "second"),
    [
        (NAME, RECORDS, [*RECORDS[:3], (64, b"x")]),
        (NAME, RECORDS[:3], [(40, b"x"), *RECORDS[1:]]),
        ("00000002.history", b"1\t0/3000100\tbefore\n", b"1\t0/5000100\tbefore\n"),
    ],
)
def test_other_wal_of_the_same_name_is_refused(folder, name, first, second):
    if name == NAME:
        first, second = segment(first), segment(second)
    offer(folder, first, name)
    with pytest.raises(Refused, match=f"has another {name}"):
        offer(folder, second, name)
    assert [gzip.decompress(each.read_bytes()) == first for each in folder.iterdir()] == [True]


@pytest.mark.parametrize("received", sample([1, 2, 3, 4]))
def test_the_copy_with_more_records_stays_whatever_its_unused_end_has(folder, received):
    older = segment([*RECORDS, *RECORDS], number=2)
    whole, part = segment(RECORDS), segment(RECORDS[:received], over=older)
    offer(folder, part)
    kept = offer(folder, whole)
    assert kept == (part if received == len(RECORDS) else whole)
    assert offer(folder, part) == kept


def test_a_copy_that_ends_within_a_record_is_completed(folder):
    whole = segment(RECORDS)
    offer(folder, whole[: 2 * PAGE].ljust(SIZE, b"\0"))
    assert offer(folder, whole) == whole


def test_another_compression_is_no_difference(folder):
    folder.mkdir()
    packed = gzip.compress(b"history", 9, mtime=5)
    (folder / "00000002.history.gz").write_bytes(packed)
    offer(folder, b"history", "00000002.history")
    assert (folder / "00000002.history.gz").read_bytes() == packed


@pytest.mark.parametrize("damaged", [b"", b"other", gzip.compress(b"history", mtime=0)[:-9]])
def test_a_damaged_file_is_stored_again(folder, damaged):
    folder.mkdir()
    (folder / f"{NAME}.gz").write_bytes(damaged)
    assert offer(folder, b"history") == b"history"
    assert [each.read_bytes() for each in folder.glob("*.damaged")] == [damaged][: len(damaged)]


@pytest.mark.parametrize("has_links", [True, False])
def test_a_member_that_was_faster_is_not_overwritten(folder, monkeypatch, has_links):
    link = os.link

    def overtaken(source, target):
        if target.name == f"{NAME}.gz":
            target.write_bytes(gzip.compress(b"theirs"))
        if not has_links:
            raise OSError(errno.EPERM, "no links")
        link(source, target)

    monkeypatch.setattr(os, "link", overtaken)
    assert offer(folder, b"ours", "00000002.history") == b"ours"
    with pytest.raises(Refused, match="has another"):
        offer(folder, b"ours")


@pytest.mark.parametrize("evidence", ["fstab", "used before", "standby"])
def test_nothing_is_written_where_a_disk_may_not_be_mounted(folder, evidence):
    if evidence == "fstab":
        wal.FSTAB.write_text(f"# disks\nfiles:/wal {folder.parent} nfs defaults 0 0\n")
    elif evidence == "standby":
        Path("standby.signal").touch()
    else:
        offer(folder, b"first")
        folder.rename(folder.parents[1] / "away")
    with pytest.raises(Refused, match="Mount"):
        offer(folder, b"second")
    assert not list(folder.parent.iterdir())

    wal.FSTAB.write_text("")
    folder.mkdir()
    assert offer(folder, b"second") == b"second"


def test_an_empty_file_is_no_segment_of_the_archive(tmp_path, monkeypatch):
    (tmp_path / "ledger-7").mkdir()
    (tmp_path / f"ledger-7/{NAME}.gz").touch()
    (whole := tmp_path / "ledger-7/000000010000000000000004.gz").write_bytes(b"x")
    monkeypatch.setattr(wal, "ARCHIVE", str(tmp_path))
    assert wal.Archive("ledger", "7", tmp_path).files() == [str(whole)]


def test_an_object_store_is_not_overwritten_either(folder, monkeypatch):
    folder.mkdir()
    for action, script in {
        "archive": f'cp "$4" {folder}',
        "restore": f'test -f {folder}/"$3" && cp {folder}/"$3" "$4"',
    }.items():
        program = folder.parent / f"barman-cloud-wal-{action}"
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder.parent}:{os.environ['PATH']}")
    monkeypatch.setattr(wal, "ARCHIVE", "s3://bucket")
    assert wal.archive_command("ledger").startswith(f"{sys.executable} {wal.__file__} upload ")

    def upload(records):
        Path(NAME).write_bytes(segment(records))
        wal.Archive("ledger", "7", folder.parent).upload(Path(NAME))

    for records in (RECORDS[:1], RECORDS, RECORDS[:2]):
        upload(records)
    with pytest.raises(Refused, match="has another"):
        upload([(40, b"x")])
    assert (folder / NAME).read_bytes() == segment(RECORDS)


@needs_loop_disks
def test_an_archived_segment_is_fetched_to_a_place_as_secret_as_the_database(tmp_path, monkeypatch):
    with mounted(tmp_path / "image", tmp_path / "disk") as disk:
        volume, temporary = disk.top / "data", disk.top / "temporary"
        encrypt(volume)
        encrypt(temporary)
        (volume / "postgres").mkdir()
        for database, offered, expected in (
            (volume / "postgres", temporary, temporary),
            (volume / "postgres", disk.top, volume),
            (tmp_path, temporary, Path(wal.__file__).parent),
        ):
            monkeypatch.chdir(database)
            monkeypatch.setenv("TMPDIR", str(offered))
            assert wal._place_for_copies() == expected


@needs_loop_disks
def test_a_restore_fetches_into_the_volume_if_only_that_is_encrypted(
    program, tmp_path, monkeypatch
):
    backups = program("postgres", "backups")
    monkeypatch.setattr(
        backups.wal, "Archive", lambda service, system, place: place.resolve().parent
    )
    with mounted(tmp_path / "image", tmp_path / "disk") as disk:
        volume, cover = disk.top / "data", disk.top / "cover"
        encrypt(volume)
        encrypt(cover)
        (cover / "data").symlink_to(volume)
        for sandbox, expected in ((disk.top, volume), (cover, cover), (tmp_path, tmp_path)):
            monkeypatch.chdir(sandbox)
            with backups.archive_of("db", "1") as place:
                assert place == expected
