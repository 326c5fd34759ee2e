"""Damaged data fails a backup or a test restore of PostgreSQL, and harmless warnings do not."""

import os

import damage
import pytest

from tests.unit.services.postgres_server import running

PARTIAL = (
    'WARNING:  could not verify checksum in file "./base/5/{}", block 0: read buffer size 12288'
    " and page size 8192 differ"
)
PAGE = b"x" * 8192


@pytest.mark.parametrize(
    ("name", "content", "meanwhile", "is_damage"),
    [
        ("16386", PAGE + b"lo!", None, True),
        ("16386_vm.1", PAGE[:4096], None, True),
        ("16386", PAGE + bytes(3), None, True),
        ("16386", PAGE + bytes(4096), None, False),  # left by a full disk
        ("16386", PAGE * 2, None, False),
        ("16386", PAGE + PAGE[:4096], lambda file: file.write_bytes(PAGE * 2), False),
        ("16386", PAGE + PAGE[:4096], os.unlink, False),
        ("notes", b"of an operator", None, False),
    ],
    ids=range(8),
)
def test_a_part_of_a_page(tmp_path, monkeypatch, name, content, meanwhile, is_damage):
    file = tmp_path / "base/5" / name
    file.parent.mkdir(parents=True)
    file.write_bytes(content)
    monkeypatch.setattr(damage.time, "sleep", lambda _: meanwhile and meanwhile(file))
    assert bool(damage.in_backup([PARTIAL.format(name)], tmp_path)) is is_damage


@pytest.mark.parametrize(
    ("path", "is_damage"),
    [
        *((path, True) for path in ("base/5", "base/5/16386.1", "global/1262", "pg_xact")),
        *((path, False) for path in ("log", ".s.PGSQL.5432", "base/5/notes", "server.key")),
    ],
)
def test_a_skipped_file(tmp_path, path, is_damage):
    warning = f'WARNING:  skipping special file "./{path}"'
    assert bool(damage.in_backup([warning], tmp_path)) is is_damage


@pytest.mark.slow
@pytest.mark.parametrize(
    ("offset", "written", "of_backup", "of_test_restore"),
    [
        (8192, bytes(4096), "", ""),
        (8189, b"Hello!", "ends within a page", "checksum verification failed"),
        (8000, b"Hello!", "has a wrong checksum", "checksum verification failed"),
        (0, b"Hello!", "", "checksum verification failed"),
        (0, bytes(512), "", "has lost its header"),
    ],
    ids=["unused end", "across the end", "in the page", "in the header", "first sector"],
)
def test_with_postgresql(
    program, monkeypatch, capfdbinary, offset, written, of_backup, of_test_restore
):
    backups = program("postgres", "backups")
    with running() as server:
        server.sql("CREATE TABLE t AS SELECT 1", "ALTER SYSTEM SET client_min_messages = error")
        name = server.sql("SELECT pg_relation_filepath('t')")
        server.stop()
        with (server.data / name).open("r+b") as file:
            file.seek(offset)
            file.write(written)
        os.mkfifo(server.data / "harmless")
        server.start()
        monkeypatch.setenv("POSTGRES_BIN", str(server.bin))
        monkeypatch.setenv("BACKUP_NOTES", str(server.folder / "notes"))
        monkeypatch.setattr(backups, "DATABASE", server.data)
        monkeypatch.setattr(backups, "here", lambda: server.connection)
        monkeypatch.setattr(backups, "leader", lambda: server.connection)
        monkeypatch.setattr(backups, "DAMAGED", server.folder / "damaged")
        backups.DAMAGED.write_text("by an earlier backup")
        if of_backup:
            with pytest.raises(SystemExit, match=f"DAMAGED data: .*{name} {of_backup}"):
                backups.backup()
            assert of_backup in backups.DAMAGED.read_text()
        else:
            backups.backup()
            assert not backups.DAMAGED.exists()
        assert b"skipping special file" in capfdbinary.readouterr().err
        server.stop()
        found = damage.in_copy(str(server.bin / "pg_checksums"), server.data)
        assert (of_test_restore in found and name in found) if of_test_restore else not found
