"""Troubles of a repository get their code, with both versions of the real restic."""

import http.server
import os
import socket
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from datetime import datetime, timedelta, timezone

import psutil
import pytest

from holdfast.agent.backup import restic as port
from holdfast.agent.backup.restic import json_in
from holdfast.agent.backup.restic_call import Ended
from holdfast.agent.backup.restic_failures import ADVICE, is_missing
from holdfast.agent.backup.restic_locks import is_left_behind
from holdfast.agent.backup.restic_runner import Options
from holdfast.agent.backup.restic_urls import SHARED, URL, urls_of
from holdfast.agent.backup.rules import upkeep
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.work import Mode
from tests.ports import free_port
from tests.restics import installed, restic  # noqa: F401
from tests.unit.backup.archive import (
    FOLDER,
    Archive,
    corrupt,
    needs_restic,
    needs_root,
    wait_until,
)

pytestmark = needs_restic
MB = 1_000_000
KEYS = {"AWS_ACCESS_KEY_ID": "an-old-key", "AWS_SECRET_ACCESS_KEY": "its-secret"}


@pytest.fixture
def archive(tmp_path, restic):  # noqa: F811
    return Archive(tmp_path)


@pytest.fixture
def rclone(request, monkeypatch, tmp_path_factory):
    """rclone first in the PATH: conda-forge's with the current restic, else Debian's."""
    if "restic" in request.fixturenames:
        request.getfixturevalue("restic")
    folder = tmp_path_factory.mktemp("rclone")
    (folder / "rclone").symlink_to(installed("rclone"))
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")


def failure_of(call, *arguments):
    with pytest.raises(Failed) as failed:
        call(*arguments)
    return failed.value


def rows(archive, megabytes=3):
    """Back up data that cannot be compressed, and return the command that does so again."""
    (archive.folder / "rows").write_bytes(os.urandom(megabytes * MB))
    assert archive.run("cat rows") == ""
    return "cat rows"


def is_restored(archive):
    folder = archive.folder
    return (
        not archive.restore() and (folder / "back").read_bytes() == (folder / "rows").read_bytes()
    )


@contextmanager
def serving(handler):
    quiet = type("Quiet", (handler,), {"log_message": lambda *_: None})
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), quiet) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@contextmanager
def rclone_serving(kind, folder, *options):
    address = ("127.0.0.1", free_port())

    def answers():
        with socket.socket() as probe:
            return probe.connect_ex(address) == 0

    words = ["rclone", "serve", kind, folder, "-q", "--addr", f"127.0.0.1:{address[1]}", *options]
    with subprocess.Popen(words) as server:
        try:
            wait_until(answers)
            yield address[1], server
        finally:
            server.kill()


class RevokedKey(http.server.BaseHTTPRequestHandler):
    """Answers as AWS does to an access key that was deleted."""

    def do_GET(self):
        body = (
            b"<Error><Code>InvalidAccessKeyId</Code><Message>The AWS Access Key Id you provided"
            b" does not exist in our records.</Message></Error>"
        )
        self.send_response(403)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body if self.command == "GET" else b"")

    do_HEAD = do_GET


def test_only_a_folder_without_a_repository_has_none(archive):
    assert archive.restic().snapshots() == []
    assert archive.restic("demo/db-1/nightly").snapshots() is None
    archive.save_as_before(b"data")
    (archive.place / "config").unlink()
    assert failure_of(archive.restic().snapshots).trouble is FailureCode.DAMAGED
    (archive.folder / "archive" / SHARED).unlink()
    assert (
        failure_of(archive.restic("demo/db-1/nightly").snapshots).trouble is FailureCode.NOT_SHARED
    )


@pytest.mark.slow
def test_a_repository_that_cannot_be_read_says_why_in_time(archive):
    with serving(RevokedKey) as revoked, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        refusing = f"http://127.0.0.1:{closed.getsockname()[1]}"
        for url, settings, words in (
            (f"s3:{revoked}/bucket", KEYS, "Access Key Id"),
            (f"s3:{refusing}/bucket", KEYS, "connection refused"),
            (f"rest:{refusing}", {}, "connection refused"),
            ("rclone:remote:backups", {"PATH": "/nonexistent"}, "rclone"),
        ):
            archive.use(url, **settings)
            begun = time.monotonic()
            failure = failure_of(archive.restic(stall=6).snapshots)
            assert (failure.trouble, words in str(failure)) == (FailureCode.UNREACHABLE, True), (
                failure
            )
            assert time.monotonic() - begun < 30


def test_a_repository_that_never_answers_ends_the_call_at_its_limit(archive):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        archive.use(f"rest:http://127.0.0.1:{silent.getsockname()[1]}")
        assert "no answer within 0.5 s" in str(failure_of(archive.restic(limit=0.5).snapshots))


@pytest.mark.parametrize(
    "errors",
    [
        "Fatal: unable to open config file: Stat: The Access Key Id does not exist in our records.",
        'Fatal: unable to open repository at rclone:a: exec: "rclone": executable file not found',
        "Fatal: unable to read root certificate: open /ca.pem: no such file or directory",
        "Fatal: unable to open config file: Head: dial tcp: lookup s3.example: no such host",
        "rclone: ERROR: <config/> does not exist\nFatal: unable to open config file: 500",
    ],
)
def test_other_things_that_are_missing_do_not_make_a_repository_new(errors):
    assert not is_missing(Ended(1, errors))


def test_json_is_found_between_lines_of_progress():
    assert json_in(b'[0:01] 100.00%  1 / 1 snapshots\n{"total_size":7}\n[0:02] done\n') == {
        "total_size": 7
    }
    assert "other than JSON" in str(failure_of(json_in, b"scanning..."))


def test_each_way_out_fits_into_the_line_of_an_executor():
    assert max(len(f"backup 01234567 was not verified: {each}") for each in ADVICE.values()) < 190


@pytest.mark.slow
def test_a_wrong_password_is_told(archive):
    archive.settings["RESTIC_PASSWORD"] = "another"
    assert "RESTIC_PASSWORD into `env-file`" in archive.run("echo one")
    assert archive.trouble is FailureCode.WRONG_PASSWORD


def test_a_password_that_overrides_the_right_one_is_named(archive):
    archive.settings["RESTIC_PASSWORD_COMMAND"] = "echo another"
    assert "restic uses RESTIC_PASSWORD_COMMAND" in archive.run("echo one")


@pytest.mark.slow
@pytest.mark.usefixtures("restic")
def test_a_host_in_the_env_file_hides_no_backup(archive):
    assert archive.run("echo one") == ""
    archive.settings["RESTIC_HOST"] = "another"
    assert len(archive.backups()) == 1


@pytest.mark.parametrize("url", ["{}/unmounted", "local:{}/unmounted", "backups"])
def test_a_folder_that_is_not_shared_gets_no_backup(tmp_path, url):
    archive = Archive(tmp_path)
    archive.use(url.format(tmp_path))
    assert archive.run("echo one")
    assert archive.trouble is FailureCode.NOT_SHARED
    assert sorted(os.listdir(tmp_path)) == [".holdfast-backup", "archive", "data"]


@needs_root
@pytest.mark.slow
@pytest.mark.usefixtures("restic")
def test_a_full_repository_is_told(tmp_path, request):
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2M", "none", tmp_path], check=True)
    request.addfinalizer(lambda: subprocess.run(["umount", "--lazy", tmp_path], check=True))
    full = Archive(tmp_path).restic(stall=10)
    assert failure_of(full.save, "file", [], [os.urandom(5 * MB)]).trouble is FailureCode.FULL


@contextmanager
def locking(archive):
    """Yield a restic that has locked the repository for itself, and stands still."""
    environment, locks = {**os.environ, **archive.settings}, archive.place / "locks"
    environment[URL] = str(archive.place)
    with subprocess.Popen(["restic", "check", "-q", "--no-cache"], env=environment) as process:
        try:
            while not [name for name in os.listdir(locks) if len(name) == 64]:
                assert process.poll() is None
            psutil.Process(process.pid).suspend()
            yield process
        finally:
            process.kill()


@pytest.mark.slow
def test_a_lock_is_waited_for_and_one_of_a_killed_run_is_removed(archive):
    data, note = os.urandom(3 * MB), archive.folder / "note"
    blocks = [data[at : at + 400_000] for at in range(0, len(data), 400_000)]
    with locking(archive) as other:
        impatient = archive.restic(stall=3, own=True)
        assert failure_of(impatient.save, "file", [], blocks).trouble is FailureCode.LOCKED
        assert impatient.is_whole()
        threading.Timer(2, psutil.Process(other.pid).resume).start()
        saved = archive.restic().save("file", [], blocks)
    assert b"".join(archive.restic().read(saved, "file")) == data
    with locking(archive) as killed:
        note.write_text(str(killed.pid))
    archive.restic(note=str(note)).forget([saved])
    assert archive.restic().snapshots() == []


@pytest.mark.slow
def test_an_empty_lock_stops_no_backup(archive):
    assert archive.run("echo one") == ""
    (archive.place / "locks" / ("ab" * 32)).touch()
    assert archive.run("echo two", keep={"last": 1}) == ""
    assert len(archive.backups()) == 1


def test_a_lock_is_removed_once_nobody_can_be_at_work_with_it():
    now = datetime.now(timezone(timedelta(hours=5)))
    here, there = socket.gethostname(), "another"
    for host, exclusive, age, left in (
        (here, False, 1, True),
        (here, True, 1, False),  # a scheduler there removes data
        (there, False, 1, False),
        (there, True, 40, True),
    ):
        at = (now - timedelta(minutes=age)).isoformat()
        lock = {"hostname": host, "exclusive": exclusive, "time": at, "pid": 0}
        assert is_left_behind(lock, Options(own=True)) is left
        assert is_left_behind(lock, Options()) is (age > 30)


@needs_root
@pytest.mark.slow
def test_a_backup_that_cannot_be_deleted_keeps_its_data(archive, request):
    rows(archive)
    (backup,) = archive.backups()
    file = archive.place / "snapshots" / backup.id
    if subprocess.run(["chattr", "+i", file]).returncode != 0:
        pytest.skip("needs a disk with the attribute `immutable`")
    request.addfinalizer(lambda: subprocess.run(["chattr", "-i", file], check=True))
    failure_of(upkeep.remove, archive.restic(stall=5), [backup])
    assert is_restored(archive)


@pytest.mark.slow
def test_a_backup_after_a_loss_of_blocks_is_whole_and_the_loss_blocks_no_prune(archive):
    rows(archive)
    command = rows(archive)
    second, first = archive.backups()
    for pack in archive.packs():  # also those of the manifests
        pack.unlink()
    assert archive.run(command) == ""
    assert f"has lost blocks of {first.short_id}" in archive.told
    assert is_restored(archive)
    found = {each.id: each.damaged for each in archive.backups()}
    assert (len(found), found[first.id]) == (3, True)
    assert failure_of(archive.restic().prune).trouble is FailureCode.DAMAGED
    upkeep.remove(archive.restic(), [each for each in archive.backups() if each.damaged])
    assert archive.restic().is_whole()
    assert second.id in {each.id for each in archive.backups()} or found[second.id]


@pytest.mark.slow
def test_corrupt_blocks_are_found_by_the_regular_check_and_stored_again(archive):
    command = rows(archive)
    corrupt(*archive.packs(at_least=MB))
    time.sleep(1)
    assert archive.run(command, check_every=1) == ""
    assert is_restored(archive)
    assert len(list((archive.place / port.SET_ASIDE).iterdir())) == 1


@pytest.mark.long
def test_a_damaged_backup_is_refused_by_the_check_which_changes_only_the_index(archive):
    def files():
        found = archive.place.rglob("*")
        return sorted(path for path in found if path.parent.name != "index")

    rows(archive)
    pack = archive.packs(at_least=MB)[0]
    away = pack.rename(archive.folder / "lost pack")
    before = files()
    assert "lost or damaged" in archive.restore(mode=Mode.CHECK_RESTORE)
    assert (archive.trouble, files()) == (FailureCode.DAMAGED, before)
    away.rename(pack)
    assert is_restored(archive), "the rebuilt index must not hide a file that has come back"


def test_rest_has_one_level_of_folders_unless_there_is_a_repository_three_deep():
    assert urls_of("s3:host/bucket", "a/b/c") == ["s3:host/bucket/a/b/c"]
    assert urls_of("rest:http://h/me", "a/b/c") == [
        "rest:http://h/me/a/b/c",
        "rest:http://h/me/a~b~c",
    ]


@pytest.mark.slow
def test_rest_reads_the_folders_of_earlier_releases_and_makes_flat_ones(archive, rclone):
    rows(archive)
    with rclone_serving("restic", archive.folder / "archive") as (number, _):
        archive.use(f"rest:http://127.0.0.1:{number}")
        assert is_restored(archive)
        assert archive.run("echo one", folder="demo/db-1/nightly") == ""
        assert len(archive.backups("demo/db-1/nightly")) == 1
        assert (archive.folder / "archive/demo~db-1~nightly/config").exists()
        corrupt(*archive.packs(at_least=MB))
        time.sleep(1)
        why = archive.run("cat rows", check_every=1)
        if b"restic 0.14" in subprocess.check_output(["restic", "version"]):
            assert archive.trouble is FailureCode.DAMAGED
            assert f"{FOLDER}/data/" in why
            assert "move that file out of the folder" in why
        else:
            assert (why, is_restored(archive)) == ("", True)


@pytest.mark.slow
def test_a_save_ends_when_the_repository_takes_no_more(archive, rclone):
    with rclone_serving("restic", archive.folder / "archive") as (number, server):
        archive.use(f"rest:http://127.0.0.1:{number}")

        def blocks():
            yield os.urandom(3 * MB)
            psutil.Process(server.pid).suspend()
            yield from iter(lambda: os.urandom(MB), b"")

        failure = failure_of(archive.restic(stall=5).save, "file", [], blocks())
    assert (failure.trouble, "no answer within 5 s" in str(failure)) == (
        FailureCode.UNREACHABLE,
        True,
    )


SSH = """#!{python}
import os, subprocess, time
words = ["rclone", "serve", "sftp", "--stdio", "-q", "{folder}/archive"]
server = subprocess.Popen(words, stdin=subprocess.PIPE, bufsize=0)
while (data := os.read(0, 65536)) and not os.path.exists("{folder}/cut"):
    server.stdin.write(data)
os.close(0)
if data:
    os.unlink("{folder}/cut")
    server.stdin.write(data)
    time.sleep(3)
server.kill()
"""
"""Reads no more requests once the file `cut` is there. restic then says `broken pipe`."""


def read_with(archive, backup, harm):
    """Read a backup whose connection breaks after the first block. Return the failure."""

    def read():
        for number, _ in enumerate(archive.restic(stall=10).read(backup.id, "nightly")):
            if number == 0:
                harm()

    return failure_of(read)


@pytest.mark.slow
def test_a_read_that_ends_with_a_broken_pipe_is_neither_complete_nor_damage(archive, rclone):
    rows(archive, 40)
    (backup,) = archive.backups()
    ssh = archive.folder / "ssh"
    ssh.write_text(SSH.format(python=sys.executable, folder=archive.folder))
    ssh.chmod(0o755)
    archive.use("sftp:host:.", PATH=f"{archive.folder}:{os.environ['PATH']}")
    assert (
        read_with(archive, backup, (archive.folder / "cut").touch).trouble
        is FailureCode.UNREACHABLE
    )


@pytest.mark.slow
def test_a_read_through_rclone_that_is_cut_off_is_neither_complete_nor_damage(archive, rclone):
    rows(archive, 40)
    (backup,) = archive.backups()
    archive.use(f"rclone:{archive.folder}/archive")

    def kill_rclone():
        (found,) = [p for p in psutil.Process().children(recursive=True) if p.name() == "rclone"]
        found.kill()

    assert read_with(archive, backup, kill_rclone).trouble is FailureCode.UNREACHABLE
