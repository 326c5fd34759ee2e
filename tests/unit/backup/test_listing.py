"""The scheduler lists what a repository has, says what it cannot read, and deletes for sure."""

import http.server
import os
import shutil
import socket
import threading
import time

import pytest

from holdfast.agent.backup.restic import Restic
from holdfast.agent.backup.restic_urls import SHARED
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.backup import folders, listing
from holdfast.backup.repositories import BadRepositories
from holdfast.backup.restic import Size
from holdfast.core.records.backups import BackupRecord
from tests.restics import restic  # noqa: F401
from tests.unit.backup.shelf import FIRST, Shelf, service
from tests.unit.made_up_backups import manifest_of, snapshots_of

DB0 = "shop/db-0/nightly"
S3 = {"AWS_ACCESS_KEY_ID": "an-access-key", "AWS_SECRET_ACCESS_KEY": "a-secret-key"}
KNOWN = {"backup-nightly": BackupRecord("backup-nightly", 1.0, {"db-0": 2.0})}

pytestmark = pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")


class Bucket:
    """Stands in for restic on storage whose folders cannot be listed."""

    def __init__(self, monkeypatch):
        self.folders, self.seconds = {}, 0.0
        monkeypatch.setattr(Restic, "snapshots", lambda opened: self._snapshots(opened))
        monkeypatch.setattr(Restic, "create", lambda it: self.folders.setdefault(it.folder, []))
        monkeypatch.setattr(Restic, "save", lambda it, _, tags, __: self._save(it.folder, tags))

    def back_up(self, folder, count=1):
        _, instance, name = folder.split("/")
        made = manifest_of(f"{len(self.folders) + 1:08}", instance, name, count=count)
        self.folders[folder] = snapshots_of(made, 100)

    def _snapshots(self, opened):
        found = self.folders.get(opened.folder)
        if isinstance(found, Failed):
            raise found
        time.sleep(self.seconds if found else 0)
        return found

    def _save(self, folder, tags):
        self.folders[folder].append({"tags": tags})


@pytest.fixture
def bucket(monkeypatch):
    return Bucket(monkeypatch)


@pytest.fixture
def remote(tmp_path):
    return Shelf(tmp_path, "s3:http://127.0.0.1:1/never-asked", **S3)


def folders_in(found):
    return sorted(each.stored.folder for each in found.backups)


def test_the_index_finds_what_svc_yml_no_longer_has_and_what_a_lost_service_had(bucket, remote):
    former = ["shop/cache-0/hourly", "shop/cache-8/hourly"]
    remote.run(service(9, pod="cache", backup="hourly"))
    assert remote.look() == {}
    for folder in former:
        bucket.back_up(folder)
    remote.start()

    assert folders_in(remote.find()) == former
    assert folders_in(remote.store.lister.find_lost("shop")) == former
    assert "no index of other" in remote.store.lister.find_lost("other").gap_messages["archive"]


def test_without_an_index_further_instances_are_tried_and_then_noted(bucket, remote):
    for number, count in ((0, 1), (3, 20), (19, 20)):
        bucket.back_up(f"shop/db-{number}/nightly", count)
    remote.run(service(1))

    assert len(remote.find().backups) == 3
    remote.look()
    assert len(remote.find(service(pod="other")).backups) == 3


def test_an_index_that_cannot_be_written_is_told_and_written_later(bucket, remote, monkeypatch):
    def refuse(_):
        raise Failed("access denied")

    remote.run(service(pod="cache"))
    with monkeypatch.context() as refusing:
        refusing.setattr(Restic, "create", refuse)
        assert "cannot write the index of its folders: access denied" in remote.look()["archive"]
    remote.run(service())

    assert remote.look() == {}
    assert "folder=shop/cache-0/nightly" in bucket.folders["shop/index"][0]["tags"]


def test_no_index_is_made_with_a_password_that_opens_no_folder(bucket, remote):
    bucket.folders[DB0] = Failed("wrong password", FailureCode.WRONG_PASSWORD)
    remote.start("all", many=True)
    remote.run(service())
    remote.run(service(name="new"))

    remote.look()

    assert list(bucket.folders) == [DB0]
    assert remote.events[0].problems["archive"].startswith("db-0: wrong password. To change")


def test_a_listing_without_enough_time_says_so_and_the_next_goes_on(bucket, remote, monkeypatch):
    monkeypatch.setattr(listing, "SECONDS", 0.4)
    bucket.seconds = 0.1
    for number in range(30):
        bucket.back_up(f"shop/db-{number}/nightly")

    found = remote.find(service(30))
    assert "Repeat the command" in found.gap_messages["archive"]
    assert len(found.backups) + len(found.gaps) >= 30 > len(found.backups)
    assert any(len(remote.find(service(30)).backups) == 30 for _ in range(8))


def test_a_repository_without_the_backups_that_the_records_know_is_named(bucket, remote):
    remote.run(service(), backup_records=KNOWN)

    assert "db-0: it has no backups, although" in remote.look()["archive"]


@pytest.mark.usefixtures("restic")
def test_fifty_instances_are_answered_in_time_if_the_storage_hangs(tmp_path, monkeypatch):
    monkeypatch.setattr(listing, "SECONDS", 1.0)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        shelf = Shelf(tmp_path, f"s3:http://127.0.0.1:{silent.getsockname()[1]}/bucket", **S3)
        begun = time.monotonic()
        (unread,) = shelf.find(service(50)).gaps

    assert time.monotonic() - begun < 1 + listing.GRACE_SECONDS + 2
    assert (unread.failure_kind, unread.instance) == (FailureCode.UNREACHABLE, "")
    assert "no answer within" in unread.why


def test_a_disk_that_hangs_holds_up_no_listing(tmp_path, monkeypatch):
    monkeypatch.setattr(listing, "SECONDS", 0.1)
    monkeypatch.setattr(listing, "GRACE_SECONDS", 0.1)
    back = threading.Event()
    monkeypatch.setattr(folders, "folders_of", lambda *_, **__: back.wait(30))

    assert "its disk: no answer" in Shelf(tmp_path).find().gap_messages["archive"]
    back.set()


@pytest.mark.usefixtures("restic")
def test_a_revoked_key_or_a_missing_program_is_no_empty_repository(tmp_path, monkeypatch):
    class Refusing(http.server.BaseHTTPRequestHandler):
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

    monkeypatch.setattr(listing, "SECONDS", 3.0)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Refusing) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        revoked = Shelf(tmp_path, f"s3:http://127.0.0.1:{server.server_port}/bucket", **S3).find()
        server.shutdown()
    no_rclone = Shelf(tmp_path, "rclone:remote:backups", PATH="/nonexistent").find()

    for words in ("`env-file`", "Access Key Id"):  # restic 0.18 tries again until its time is up
        assert words in revoked.gap_messages["archive"]
    assert "rclone" in no_rclone.gap_messages["archive"]
    assert "message_type" not in no_rclone.gap_messages["archive"]


@pytest.mark.slow
@pytest.mark.usefixtures("restic")
def test_backups_of_a_folder_are_listed_measured_and_deleted_without_a_home(tmp_path, monkeypatch):
    for name in ("HOME", "XDG_CACHE_HOME"):
        monkeypatch.delenv(name, raising=False)
    shelf = Shelf(tmp_path, f"local:{tmp_path}/archive/")
    old = shelf.back_up("shop/gone-7/weekly", manifest=False)
    good, broken = shelf.back_up(DB0), shelf.back_up(DB0, complete=False)

    found = shelf.find()
    assert ([each.id for each in found.backups], found.gaps) == ([good, old], ())
    assert [each.id for each in found.incomplete] == [broken]
    assert shelf.store.measure(found.find_by_id(old)).data == 1000

    for pack in (shelf.root / "shop/gone-7/weekly/data").glob("*/*"):
        pack.unlink()
    assert shelf.store.measure(found.find_by_id(old)) == Size(None, None)
    for id_ in (old, broken):
        shelf.store.remove(found.find_by_id(id_))
    left = shelf.find()
    assert ([each.id for each in left.backups], left.incomplete) == ([good], ())


@pytest.mark.slow
def test_a_backup_that_the_storage_does_not_delete_keeps_its_data(tmp_path, monkeypatch):
    shelf = Shelf(tmp_path)
    shelf.back_up(DB0)
    monkeypatch.setattr(Restic, "forget", lambda *_: None)  # as restic 0.17 and 0.18 end then
    monkeypatch.setattr(Restic, "prune", lambda *_: pytest.fail("its blocks would go"))

    with pytest.raises(Failed, match="did not delete"):
        shelf.store.remove(shelf.find().backups[0])


@pytest.mark.slow
def test_a_password_is_named_at_once_and_put_right_without_a_restart(tmp_path):
    shelf = Shelf(tmp_path)
    shelf.create(DB0)
    shelf.run(service())
    shelf.passwords("mistyped-password")

    assert shelf.look()["archive"].startswith("db-0: wrong password")
    assert not (shelf.root / "shop/index").exists()
    for_agents = shelf.store.repositories.for_agents("http://scheduler")
    shelf.passwords("")
    assert "has no RESTIC_PASSWORD" in shelf.look()["archive"]
    shelf.passwords(FIRST)
    assert shelf.look() == {}
    assert shelf.opens("shop/index", FIRST)
    assert FIRST.encode() in for_agents["archive"].told


def test_an_empty_folder_is_marked_only_if_no_backups_are_missing(bucket, tmp_path):
    shelf = Shelf(tmp_path, marked=False)
    assert "Is its disk mounted?" in shelf.find().gap_messages["archive"]

    shelf.run(service(), backup_records=KNOWN)
    why = shelf.look()["archive"]
    assert "Mount its disk" in why
    assert not shelf.root.exists()
    assert os.system(why.split("`")[1]) == 0
    assert "Mount" not in shelf.look()["archive"]

    shutil.rmtree(shelf.root)
    shelf.start()
    shelf.run(service())
    assert shelf.look() == {}
    (shelf.root / SHARED).unlink()
    assert "Mount its disk" in shelf.look()["archive"]


def test_a_folder_with_backups_of_an_earlier_release_gets_its_mark(bucket, tmp_path):
    shelf = Shelf(tmp_path, f"local:{tmp_path}/archive", marked=False)
    (shelf.root / DB0).mkdir(parents=True)
    bucket.back_up(DB0)
    shelf.run(service(), backup_records=KNOWN)

    assert shelf.look() == {}
    assert (shelf.root / SHARED).exists()


def test_the_place_of_a_disk_that_is_not_mounted_is_never_marked(tmp_path, monkeypatch):
    fstab = tmp_path / "fstab"
    fstab.write_text(f"# disks\nfiles:/backups {tmp_path}/archive/ nfs defaults 0 0\n")
    monkeypatch.setattr(folders, "FSTAB", fstab)
    shelf = Shelf(tmp_path, f"{tmp_path}/archive/holdfast", marked=False)
    shelf.run(service())

    assert "but not mounted" in shelf.look()["archive"]
    assert not shelf.root.exists()


@pytest.mark.parametrize(
    ("url", "cause"),
    [
        ("backups", "is a relative path"),
        ("./backups", "is a relative path"),
        ("~/backups", "is a relative path"),
        ("local:backups", "is a relative path"),
        ("local:", "is a relative path"),
        ("/", "is the root folder"),
        ("file:///mnt/backups", "no storage 'file'"),
        ("https://user:a-secret-word@files.example.org/x", "no storage 'https'"),
        ("s3:", "names no place"),
        ("rclone:/mnt/backups", "a folder of each machine"),
        ("rclone::local:/mnt/backups", "a folder of each machine"),
        ("rclone:disk:/mnt/backups", "a folder of each machine"),
    ],
)
def test_a_url_that_is_no_shared_place_is_refused(tmp_path, url, cause):
    with pytest.raises(BadRepositories, match=rf"repositories.yml:2: .*url: .*{cause}") as refused:
        Shelf(tmp_path, url, RCLONE_CONFIG_DISK_TYPE="local")

    assert "a-secret-word" not in str(refused.value)
