"""What restic cannot read is not taken for absent, lost or unused, and its cache proves nothing."""

import http.server
import json
import os
import re
import shutil
import socket
import subprocess
from datetime import UTC, datetime

import pytest

from holdfast.agent.backup import commands, restic_locks
from holdfast.agent.backup.restic import Restic
from holdfast.agent.backup.restic_locks import is_left_behind
from holdfast.agent.backup.restic_runner import Options
from holdfast.agent.backup.restic_urls import URL
from holdfast.agent.backup.rules import upkeep
from holdfast.agent.backup.rules.failure_codes import FailureCode
from tests.restics import current, restic  # noqa: F401
from tests.unit.backup.archive import FOLDER, Archive, corrupt, needs_restic, wait_until
from tests.unit.backup.shelf import Shelf
from tests.unit.backup.test_restic import failure_of, rclone, rclone_serving, serving  # noqa: F401

pytestmark = [needs_restic, pytest.mark.slow]


@pytest.fixture
def archive(tmp_path, restic):  # noqa: F811
    return Archive(tmp_path)


def refusing(root, refused, status=403):
    """Return a REST server for reading, which refuses paths with a text in `refused`."""

    class Server(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            path, code, body = root / self.path.lstrip("/"), 200, b""
            if any(each in self.path for each in refused):
                code = status
            elif path.is_dir():
                files = [each for each in path.rglob("*") if each.is_file()]
                body = json.dumps([{"name": f.name, "size": f.stat().st_size} for f in files])
                body = body.encode()
            else:
                body = next(path.parent.rglob(path.name)).read_bytes()
                if part := re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers.get("Range", "")):
                    code, body = 206, body[int(part[1]) : int(part[2]) + 1]
            self.send_response(code)
            self.send_header("Content-Type", "application/vnd.x.restic.rest.v2")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body if self.command == "GET" else b"")

        do_HEAD = do_GET

    return Server


def test_files_that_the_storage_refuses_are_neither_absent_nor_lost(tmp_path):
    program, archive, refused = current("restic"), Archive(tmp_path), []  # 0.14 tries for a minute
    archive.save_as_before(os.urandom(100_000))
    (backup,) = archive.backups()
    with serving(refusing(tmp_path / "archive", refused)) as url:

        def folder():
            return Restic(program, {**archive.settings, URL: f"rest:{url}"}, FOLDER)

        assert len(b"".join(folder().read(backup.id, "nightly"))) == 100_000
        refused[:] = [each.name for each in archive.packs()]
        assert (
            failure_of(list, folder().read(backup.id, "nightly")).trouble is FailureCode.UNREACHABLE
        )
        assert failure_of(folder().has_blocks, backup.id).trouble is FailureCode.UNREACHABLE
        refused[:] = os.listdir(archive.place / "index")
        assert failure_of(folder().read_part, 1, 1).trouble is FailureCode.UNREACHABLE
        refused[:] = ["/snapshots/"]
        assert failure_of(folder().snapshots).trouble is FailureCode.UNREACHABLE


@pytest.mark.long
@pytest.mark.parametrize("status", [403, 503])  # at the second one all versions try again
def test_a_refused_file_of_blocks_is_named_and_can_be_moved_away(archive, restic, status):  # noqa: F811
    (archive.folder / "rows").write_bytes(os.urandom(100_000))
    assert archive.run("cat rows") == ""
    (pack,) = archive.packs(at_least=100_000)
    with serving(refusing(archive.folder / "archive", [pack.name], status)) as url:
        folder = Restic(restic, {**archive.settings, URL: f"rest:{url}"}, FOLDER, Options(stall=8))
        failure = failure_of(folder.read_part, 1, 1)
    assert failure.trouble is FailureCode.UNREACHABLE
    (named,) = re.findall(r"refuses (\S+)\. Make it readable, or move it away", str(failure))
    assert list((archive.folder / "archive").glob(named)) == [pack]

    pack.rename(archive.folder / "away")
    assert archive.run("cat rows", check_every=1) == archive.restore() == ""
    assert (archive.folder / "back").read_bytes() == (archive.folder / "rows").read_bytes()


def test_nothing_is_saved_or_removed_in_a_remote_folder_that_has_lost_its_config(archive, rclone):  # noqa: F811
    flat = archive.folder / "archive" / FOLDER.replace("/", "~")
    assert archive.run("echo rows") == ""
    archive.place.rename(flat)
    (flat / "config").rename(archive.folder / "config")
    (former,) = (flat / "keys").iterdir()
    files = {each for each in flat.rglob("*") if each.is_file()}
    with rclone_serving("restic", archive.folder / "archive") as (number, _):
        archive.use(f"rest:http://127.0.0.1:{number}")
        assert "`config`" in archive.run("echo more")
        assert archive.trouble is FailureCode.DAMAGED
        new = set((flat / "keys").iterdir()) - {former}  # of restic before 0.17
        for key in (former, *new):  # it takes whichever the storage lists first
            archive.use(f"rest:http://127.0.0.1:{number}", RESTIC_KEY_HINT=key.name)
            assert "move the folder away" in archive.run("echo more", keep={"last": 1})
    assert {each for each in flat.rglob("*") if each.is_file()} - new - {flat / "config"} == files

    (archive.folder / "config").replace(flat / "config")
    for key in new:
        key.unlink()
    flat.rename(archive.place)
    archive.use(f"{archive.folder}/archive")
    assert (archive.restore(), (archive.folder / "back").read_text()) == ("", "rows\n")


def test_no_backup_is_removed_while_a_manifest_cannot_be_read(archive):
    assert archive.run("echo former", data=("former",)) == ""
    (former,) = archive.backups()
    assert archive.run("echo one") == ""
    manifest = archive.place / "snapshots" / former.attached[0]
    content = manifest.read_bytes()
    corrupt(manifest)
    shutil.rmtree(archive.sandbox / commands.FOLDER / "cache")
    assert archive.run("echo two", keep={"last": 1}) == ""
    assert (archive.place / "snapshots" / former.id).exists()
    assert f"snapshots/{manifest.name[:8]}" in archive.told + archive.log
    assert failure_of(archive.restic().length, manifest.name).trouble is FailureCode.UNREACHABLE
    last = upkeep.readable(archive.restic())[-1]
    assert archive.run("dump", restore="cat >back", backup_id=last.short_id) == ""
    manifest.write_bytes(content)
    assert former in archive.backups()


def test_a_list_says_that_a_snapshot_cannot_be_read(tmp_path, restic):  # noqa: F811
    shelf = Shelf(tmp_path)
    lost, kept = (shelf.back_up("shop/db-0/nightly", manifest=False) for _ in range(2))
    corrupt(*shelf.root.glob(f"shop/db-0/nightly/snapshots/{lost}*"))
    found = shelf.find()
    assert [each.stored.short_id for each in found.backups] == [kept]
    assert [f"snapshots/{lost}" in each.why for each in found.gaps] == [True]


def test_the_cache_does_not_stand_in_for_the_repository(archive):
    cache = str(archive.folder / "cache")
    saved = archive.restic(cache=cache).save("file", [], [os.urandom(100_000)])
    tree = min(archive.packs(), key=lambda each: each.stat().st_size)
    corrupt(tree)
    assert failure_of(list, archive.restic(cache=cache).read(saved, "file")).trouble is (
        FailureCode.DAMAGED
    )
    assert not archive.restic(cache=cache).read_part(1, 1)
    assert not tree.exists()


@pytest.fixture
def saving(archive):
    """A restic that has its lock, and waits for its data."""
    environment, locks = {**os.environ, **archive.settings}, archive.place / "locks"
    words = ["restic", "backup", "-q", "--stdin", "--no-cache"]
    environment[URL] = str(archive.place)
    with subprocess.Popen(words, env=environment, stdin=subprocess.PIPE) as process:
        try:
            wait_until(lambda: [name for name in os.listdir(locks) if len(name) == 64])
            yield process
        finally:
            process.kill()


def test_the_lock_of_a_restic_that_runs_on_this_machine_stays(archive, saving):
    at = datetime.now(UTC).isoformat()
    lock = {"hostname": socket.gethostname(), "exclusive": False, "time": at, "pid": saving.pid}
    note = archive.folder / "note"
    note.write_text(str(saving.pid))
    callers = (Options(own=True), Options(note=str(note)))
    assert not any(is_left_behind(lock, each) for each in callers)
    saving.kill()
    wait_until(lambda: all(is_left_behind(lock, each) for each in callers))


@pytest.mark.parametrize("restic", ["debian"], indirect=True)  # 0.18 tries for half a minute
def test_a_lock_that_the_storage_does_not_hand_out_stays(archive, saving, monkeypatch):
    monkeypatch.setattr(restic_locks, "LOCK_PAUSE", 1.0)
    program = archive.folder / "busy"
    program.write_text(
        '#!/bin/sh\ntest "$1" = cat && { echo "503 Slow Down" >&2; exit 1; }\nexec restic "$@"\n'
    )
    program.chmod(0o700)
    locks = os.listdir(archive.place / "locks")
    folder = Restic(str(program), {**os.environ, **archive.settings}, FOLDER, Options(stall=10))
    assert failure_of(folder.prune).trouble is FailureCode.LOCKED
    assert os.listdir(archive.place / "locks") == locks


def test_a_storage_that_refuses_to_delete_is_not_called_unreachable(archive, restic, rclone):  # noqa: F811
    id_ = archive.save_as_before(b"rows")
    with rclone_serving("restic", archive.folder / "archive", "--append-only") as (number, _):
        archive.use(f"rest:http://127.0.0.1:{number}")
        folder = archive.restic(limit=4)
        failure = failure_of(upkeep.remove, folder, upkeep.listed(folder))
    assert re.match("the storage (refuses to|did not) delete", str(failure))
    assert list(archive.place.glob(f"snapshots/{id_}*"))


def test_files_that_failed_writes_have_left_among_the_keys_are_named(tmp_path):
    archive = Archive(tmp_path)
    (key,) = (archive.place / "keys").iterdir()
    for number in range(22):
        shutil.copy(key, key.with_name(f"{number:064}-tmp-{number}"))
    archive.use(f"{tmp_path}/archive", RESTIC_PASSWORD="the-new-one")
    assert "Move those out that have `-tmp-`" in str(failure_of(archive.restic().snapshots))


def test_a_storage_that_refuses_the_credentials_is_not_called_unreachable(archive, rclone):  # noqa: F811
    login = ("--user=ann", "--pass=right")
    with rclone_serving("restic", archive.folder / "archive", *login) as (number, _):
        archive.use(f"rest:http://ann:wrong@127.0.0.1:{number}")
        failure = failure_of(archive.restic(limit=20).snapshots)
    assert str(failure).startswith("the storage refuses the credentials")


class ReadOnly(http.server.BaseHTTPRequestHandler):
    """An empty REST server that refuses to write."""

    def do_GET(self):
        self.send_error(404)

    def do_HEAD(self):
        self.send_error(404)

    def do_POST(self):
        self.send_error(403)


def test_credentials_that_may_only_read_are_not_called_wrong(archive):
    with serving(ReadOnly) as url:
        archive.use(f"rest:{url}")
        assert "the storage refuses to write" in archive.run("echo data")


def test_an_unknown_certificate_authority_is_named(archive, rclone, tmp_path):  # noqa: F811
    make = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=store -keyout key -out crt"
    command = [*make.split(), "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run(command, cwd=tmp_path, check=True, capture_output=True)
    tls = (f"--cert={tmp_path}/crt", f"--key={tmp_path}/key")
    with rclone_serving("restic", archive.folder / "archive", *tls) as (number, _):
        archive.use(f"rest:https://127.0.0.1:{number}")
        failure = str(failure_of(archive.restic(limit=20).snapshots))
        assert "unknown authority. Name that authority's file with SSL_CERT_FILE" in failure
        archive.use(f"rest:https://127.0.0.1:{number}", SSL_CERT_FILE=f"{tmp_path}/crt")
        assert archive.run("echo data") == ""


def test_a_missing_rclone_is_named(archive):
    archive.use("rclone:remote:backups", PATH=str(archive.folder))
    assert "the agent has no program `rclone`" in archive.run("echo data")


def test_a_timeout_names_no_seconds_that_svc_yml_does_not_have(archive):
    why = archive.run("sleep 60", timeout=1.0)
    assert "it was not complete in time. Raise the backup's `timeout`" in why
    assert not re.search(r"\d s\b", why)
