"""The program on agents, with the real restic and a folder as repository."""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from dataclasses import replace
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest

from holdfast.backup import on_agent
from holdfast.backup.agent.restic import is_left_behind, repository_of
from holdfast.backup.program import program_text
from holdfast.backup.records import NoCopy, RecordsArchive
from holdfast.backup.repositories import NONE, Repositories, read_repositories
from holdfast.backup.restic import Backup, find_backups
from tests.s3_server import own_address, serving
from tests.unit.service.definitions import model

needs_restic = pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")
pytestmark = needs_restic

SERVICE = model(
    """\
name: demo
pods: {db: {count: 1, tasks: {server: {goal: RUNNING, cmd: serve, cpus: 1}}}}
backups: {nightly: {pod: db, to: archive, command: dump, restore: load}}
"""
)
SOURCE = program_text()


class Archive:
    """A repository, and the program as an agent runs it."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.framework = "a-framework"
        self.told = ""
        self.sandbox = folder
        (folder / "data").mkdir(exist_ok=True)
        (folder / "archive.env").write_text("RESTIC_PASSWORD=a-secret\n")
        self.file = folder / "repositories.yml"
        self.file.write_text(
            f"repositories: {{archive: {{url: {folder}/archive, env-file: archive.env}}}}\n"
        )
        self.repositories.mark_folders()

    def use(self, url: str, **environment: str) -> None:
        """Have another repository from now on."""
        lines = {"RESTIC_PASSWORD": "a-secret", **environment}
        text = "".join(f"{name}={value}\n" for name, value in lines.items())
        (self.folder / "archive.env").write_text(text)
        self.file.write_text(
            f"repositories: {{archive: {{url: '{url}', env-file: archive.env}}}}\n"
        )

    @property
    def repositories(self) -> Repositories:
        return read_repositories(self.file)

    def start(self, command: str = "", **work: Any) -> subprocess.Popen[str]:
        known = self.repositories
        told = json.loads(known.for_agents("")["archive"].told)
        told["restic_url"] = f"file://{known.restic}"
        usual: dict[str, Any] = {"backup": "nightly", "instance": "db-0", "keep": []}
        usual |= {
            "folder": "demo/db-0/nightly",
            "run": "1",
            "others": [],
            "clone": [],
            "files": False,
            "unpacks": False,
            "requires": [],
            "trial": None,
            "volumes": ["data"],
        }
        names = ("member", "before", "after", "verify", "snapshot", "restore", "new_identity")
        usual |= dict.fromkeys(names, "")
        return subprocess.Popen(
            [
                sys.executable,
                "-IS",
                "-c",
                SOURCE,
                json.dumps({**usual, "command": command, **work}),
            ],
            env={
                **os.environ,
                "AWS_DEFAULT_REGION": "of the service",
                on_agent.FRAMEWORK: self.framework,
                on_agent.REPOSITORY: json.dumps(told),
            },
            cwd=self.sandbox,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def run(self, command: str = "", **work: Any) -> str:
        """Return why it failed; "" if it did not."""
        process = self.start(command, **work)
        self.told, errors = process.communicate(timeout=60)
        assert process.returncode == 0 or errors
        return errors

    def backups(self) -> tuple[Backup, ...]:
        found = find_backups(self.repositories, SERVICE, "")
        assert not found.unreadable
        return found.backups


def wait_for(file: Path) -> None:
    deadline = time.monotonic() + 30
    while not file.exists():
        assert time.monotonic() < deadline
        time.sleep(0.05)


@pytest.fixture
def archive(tmp_path: Path) -> Archive:
    return Archive(tmp_path)


def test_a_backup_is_listed_with_the_number_of_its_run(archive: Archive) -> None:
    assert archive.run("echo one", run="17") == ""
    assert [each.run for each in archive.backups()] == [17]


def test_what_was_backed_up_is_restored(archive: Archive) -> None:
    assert archive.backups() == ()
    assert archive.run("echo one; echo two") == ""
    (backup,) = archive.backups()
    assert (backup.name, backup.instance, backup.repository) == ("nightly", "db-0", "archive")
    assert archive.run(snapshot=backup.id, restore="cat > back") == ""
    assert (archive.folder / "back").read_text() == "one\ntwo\n"
    assert "exit code 3" in archive.run(snapshot=backup.id, restore="cat >/dev/null; exit 3")
    assert "could not be read" in archive.run(snapshot="abcdef12", restore="cat > back")
    assert archive.run("head -c 3000000 /dev/urandom") == ""
    large = archive.backups()[0].id
    assert "exit code 3" in archive.run(snapshot=large, restore="exit 3")


@pytest.mark.parametrize(
    ("command", "why"),
    [
        ("echo half; exit 3", "exit code 3"),
        ("(echo half; exit 3) | cat", "exit code 3"),
        ("(echo half; exit 3) >copy; cat copy", "exit code 3"),
        ("true", "wrote nothing"),
    ],
)
def test_half_a_backup_is_none(archive: Archive, command: str, why: str) -> None:
    assert why in archive.run(command)
    assert archive.backups() == ()


@pytest.mark.slow
def test_a_killed_backup_is_none_and_the_next_one_works(archive: Archive) -> None:
    process = archive.start("echo half; touch begun; exec sleep 100")
    wait_for(archive.folder / "begun")
    process.send_signal(signal.SIGKILL)
    process.wait()
    for _ in range(2):  # removing old ones needs the repository for itself
        assert archive.run("echo whole", keep=[["last", 1]]) == ""
    assert len(archive.backups()) == 1


ORDER = {
    "before": "echo before >> order",
    "command": "echo data; echo command >> order",
    "after": "echo after >> order",
}


@pytest.mark.parametrize(
    ("changed", "order", "why"),
    [
        ({}, "before command after", ""),
        ({"command": "echo half; exit 3"}, "before after", "`command` ended with exit code 3"),
        ({"before": "echo tried >> order; exit 4"}, "tried after", "`before` ended"),
        ({"after": "false; echo after >> order"}, "before command after", ""),
        (
            {"after": "echo tried >> order; [ $(wc -l < order) = 4 ]"},
            "before command tried tried",
            "",
        ),
    ],
)
@pytest.mark.slow
def test_what_before_has_changed_is_undone(
    archive: Archive, changed: dict[str, str], order: str, why: str
) -> None:
    assert why in archive.run(**ORDER | changed)
    assert (archive.folder / "order").read_text().split() == order.split()
    assert len(archive.backups()) == (0 if why else 1)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
@pytest.mark.slow
def test_also_when_the_backup_is_ended(archive: Archive, number: signal.Signals) -> None:
    process = archive.start(**ORDER | {"command": "echo half; touch begun; exec sleep 100"})
    wait_for(archive.folder / "begun")
    process.send_signal(number)
    process.wait()
    order = archive.folder / "order"
    deadline = time.monotonic() + 30
    while order.read_text().split() != ["before", "after"]:
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert archive.run(**ORDER) == ""
    assert len(archive.backups()) == 1


def test_an_instance_that_is_not_the_chosen_member_makes_no_backup(archive: Archive) -> None:
    assert archive.run(**ORDER, member="test -e chosen") == ""
    assert not (archive.folder / "order").exists()
    (archive.folder / "chosen").touch()
    assert archive.run(**ORDER, member="test -e chosen") == ""
    assert len(archive.backups()) == 1


def test_old_backups_go_only_once_there_is_a_new_one(archive: Archive) -> None:
    for number in range(3):
        assert archive.run(f"echo {number}", keep=[["last", 2]]) == ""
    kept = archive.backups()
    assert len(kept) == 2
    assert archive.run("false", keep=[["last", 1]]) != ""
    assert archive.backups() == kept


@pytest.mark.slow
def test_backups_of_a_former_member_go_once_there_are_enough_of_the_new_one(
    archive: Archive,
) -> None:
    former = {"instance": "db-1", "folder": "demo/db-1/nightly"}
    assert archive.run("echo one", **former) == ""
    keep = {"keep": [["last", 2]], "others": ["demo/db-1/nightly", "demo/db-2/nightly"]}
    for number, left in ((0, 1), (1, 1), (2, 0)):
        assert archive.run(f"echo {number}", **keep) == ""
        made = subprocess.run(
            [
                "restic",
                "snapshots",
                "--json",
                "--repo",
                f"{archive.folder}/archive/demo/db-1/nightly",
            ],
            env={**os.environ, "RESTIC_PASSWORD": "a-secret"},
            capture_output=True,
        )
        assert len(json.loads(made.stdout)) == left


@pytest.mark.slow
def test_a_clock_that_was_wrong_costs_no_backup(archive: Archive) -> None:
    """https://github.com/restic/restic/pull/3416"""
    words = ("--host", "db-0", "--tag", f"nightly,{archive.framework}", "--time")
    assert archive.run("echo one") == ""
    subprocess.run(
        ["restic", "backup", "--quiet", *words, "2040-01-01 00:00:00", str(archive.file)],
        env={
            **os.environ,
            "RESTIC_PASSWORD": "a-secret",
            "RESTIC_REPOSITORY": f"{archive.folder}/archive/demo/db-0/nightly",
        },
        check=True,
    )
    assert archive.run("echo two", keep=[["last", 1]]) == ""
    assert "2040-01-01T00:00 seems to be newer" in archive.told
    assert len(archive.backups()) == 3


@pytest.mark.slow
def test_another_cluster_with_such_a_service_loses_no_backup(archive: Archive) -> None:
    for framework in ("one", "other", "one"):
        archive.framework = framework
        assert archive.run(f"echo {framework}", keep=[["last", 1]]) == ""
    assert len(archive.backups()) == 2


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_a_full_disk_of_the_agent_is_told_and_left_as_it_was(archive: Archive) -> None:
    archive.sandbox = archive.folder / "sandbox"
    archive.sandbox.mkdir()
    mount = ("mount", "-t", "tmpfs", "-o")
    subprocess.run([*mount, "size=1M", "none", str(archive.sandbox)], check=True)
    try:
        assert "No space left on device" in archive.run("echo one")
        assert not list((archive.sandbox / ".holdfast-backup").iterdir())
        subprocess.run([*mount, "remount,size=100M", "none", str(archive.sandbox)], check=True)
        assert archive.run("echo one") == ""
    finally:
        subprocess.run(["umount", "--lazy", str(archive.sandbox)], check=True)


def test_a_disk_that_is_not_mounted_gets_no_backup(archive: Archive) -> None:
    (archive.folder / "archive/holdfast-backups").unlink()
    assert "Is its disk mounted?" in archive.run("echo one")
    assert not list((archive.folder / "archive").iterdir())


def test_commands_do_not_see_the_credentials(archive: Archive) -> None:
    assert archive.run("env") == ""
    (backup,) = archive.backups()
    assert archive.run(snapshot=backup.id, restore="cat > back; env >> back") == ""
    assert "a-secret" not in (archive.folder / "back").read_text()


def test_a_wrong_password_is_told(archive: Archive) -> None:
    assert archive.run("echo one") == ""
    (archive.folder / "archive.env").write_text("RESTIC_PASSWORD=another\n")
    assert "wrong password" in archive.run("echo two")
    assert "wrong password" in find_backups(archive.repositories, SERVICE, "").unreadable["archive"]


@pytest.mark.slow
def test_a_backup_killed_while_it_removes_old_ones_does_not_keep_the_next(archive: Archive) -> None:
    for _ in range(2):
        assert archive.run("echo one") == ""
    repository = archive.folder / "archive/demo/db-0/nightly"
    process = archive.start("echo two", keep=[["last", 1]])
    removing = archive.folder / ".holdfast-backup/removing"
    wait_for(removing)
    while not list((repository / "locks").iterdir()):
        assert process.poll() is None
    process.kill()
    process.wait()
    assert archive.run("echo three", keep=[["last", 1]]) == ""
    assert len(archive.backups()) == 1


def test_a_lock_is_removed_once_nobody_can_be_at_work_with_it() -> None:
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
        assert is_left_behind(lock, own=True) is left
        assert is_left_behind(lock, own=False) is (age > 30)


def test_a_damaged_backup_is_told_and_not_taken_for_data(archive: Archive) -> None:
    assert archive.run("head -c 3000000 /dev/urandom") == ""
    (backup,) = archive.backups()
    for pack in (archive.folder / "archive/demo/db-0/nightly/data").glob("*/*"):
        content = bytearray(pack.read_bytes())
        content[len(content) // 2] ^= 1
        pack.chmod(0o600)
        pack.write_bytes(content)
    assert "could not be read" in archive.run(snapshot=backup.id, restore="cat > back")


@pytest.mark.slow
def test_a_restore_that_was_cut_off_begins_anew(archive: Archive) -> None:
    """https://github.com/cloudnative-pg/cloudnative-pg/issues/4150"""
    data = archive.folder / "data"
    assert archive.run("echo saved") == ""
    (backup,) = archive.backups()
    restore = "mkdir data/pg; cat >data/pg/file; test -e ready"
    for _ in range(2):
        assert "exit code 1" in archive.run(snapshot=backup.id, restore=restore)
        assert (data / "pg/file").read_text() == "saved\n"
    (archive.folder / "ready").touch()
    assert archive.run(snapshot=backup.id, restore=restore) == ""
    assert "exit code 1" in archive.run(snapshot=backup.id, restore="test -e data/nothing")
    assert (data / "pg/file").exists(), "what was restored is nobody's to remove"


def test_a_repository_that_the_scheduler_does_not_have_is_told() -> None:
    assert "--backup-repositories" in find_backups(NONE, SERVICE, "").unreadable["archive"]


def test_a_restore_on_trial_reaches_nothing_of_the_service(archive: Archive) -> None:
    data = archive.folder / "data"
    (data / "file").write_text("living")
    (archive.folder / "settings").write_text("living")
    for folder in ("lib", "conf"):
        (archive.folder / folder).mkdir()
        (archive.folder / folder / "file").write_text("living")
    with (archive.folder / "lib/large").open("wb") as large:
        large.truncate(2 << 20)
    assert archive.run("echo saved") == ""
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        check = f"""
            exec 2>/dev/null
            [ "$(cat data/file)$(cat {data}/file)" = savedsaved ] || exit 10
            python3 -c "import socket; socket.create_connection(('127.0.0.1', {port}))" && exit 11
            kill -0 {os.getpid()} && exit 12
            python3 -c "import socket; socket.create_server(('127.0.0.1', {port}))" || exit 13
            [ "$(cat settings conf/file lib/file)" = livinglivingliving ] || exit 14
            echo changed >settings && echo changed >conf/file && ! echo changed >lib/file || exit 15
            sleep 1000 & echo late >data/file
        """
        assert archive.run(trial="", restore="cat >data/file", verify=check) == ""
    for file in ("data/file", "settings", "conf/file", "lib/file"):
        assert (archive.folder / file).read_text() == "living"
    assert not list((archive.folder / ".holdfast-backup").glob("trial*"))


@pytest.mark.slow
def test_what_came_of_a_trial_is_in_the_repository(archive: Archive) -> None:
    assert "no backup yet" in archive.run(trial="", restore="cat >data/file")
    assert archive.run("echo one") == ""
    assert [each.verified for each in archive.backups()] == [None]
    why = archive.run(trial="", restore="cat >data/file", verify="exit 7")
    assert "`verify` ended with exit code 7" in why
    (backup,) = archive.backups()
    assert backup.verified is False
    assert archive.run(trial=backup.id, restore="cat >data/file", verify="test -s data/file") == ""
    assert [each.verified for each in archive.backups()] == [True]


@pytest.mark.slow
def test_a_pod_without_volumes_is_restored_on_trial(archive: Archive) -> None:
    archive.sandbox = archive.folder / "data"
    (archive.sandbox / "expected").write_text("one\n")
    assert archive.run("echo one", volumes=[]) == ""
    assert archive.run(trial="", restore="cmp expected -", volumes=[]) == ""


@pytest.mark.slow
def test_a_backup_made_after_an_accident_replaces_none_of_the_same_day(archive: Archive) -> None:
    for number in range(3):
        assert archive.run(f"echo {number}", keep=[["daily", 1]]) == ""
    assert len(archive.backups()) == 3


@pytest.mark.slow
def test_a_trial_that_fails_without_fault_of_the_backup_condemns_none(archive: Archive) -> None:
    assert archive.run("echo one") == ""
    why = archive.run(trial="", restore="cat >data/file", verify="sh -c 'kill -KILL $$'; true")
    assert "was not verified: `verify` was killed" in why
    assert [each.verified for each in archive.backups()] == [None]
    assert "is not good" in archive.run(trial="", restore="cat >&2; exit 1")
    (backup,) = archive.backups()
    assert archive.run(snapshot=backup.id, restore="cat >data/file") == ""
    assert [each.verified for each in archive.backups()] == [True], "it was restored"


@pytest.mark.slow
def test_the_last_good_backup_is_kept_whatever_keep_says(archive: Archive) -> None:
    check = {"trial": "", "restore": "cat >data/file", "verify": "grep good data/file >&2"}
    assert archive.run("echo good") == ""
    assert archive.run(**check) == "good\n"
    (good,) = archive.backups()
    for _ in range(2):
        assert archive.run("echo bad", keep=[["last", 1]]) == ""
        assert "`verify` ended with exit code 1" in archive.run(**check)
    assert [each.verified for each in archive.backups()] == [False, True]
    assert archive.backups()[-1] == good
    for _ in range(2):
        assert archive.run("echo good", keep=[["last", 1]]) == ""
    assert [each.verified for each in archive.backups()] == [None, True]
    assert archive.run(**check) == "good\n"
    assert archive.run("echo good", keep=[["last", 1]]) == ""
    assert [each.verified for each in archive.backups()] == [None, True]
    assert archive.backups()[-1] != good


@pytest.mark.skipif(shutil.which("weed") is None, reason="needs weed")
def test_a_repository_that_is_away_does_not_look_empty(archive: Archive) -> None:
    with serving(archive.folder / "s3") as server:
        archive.use(f"s3:{server.url}/all", **server.environment)
        assert archive.backups() == ()
        assert archive.run("echo one") == ""
        assert len(archive.backups()) == 1
        server.kill()
        unreadable = find_backups(archive.repositories, SERVICE, "").unreadable
        assert "connection refused" in unreadable["archive"]
        assert "connection refused" in archive.run("echo two")


@pytest.mark.skipif(shutil.which("rclone") is None, reason="needs rclone")
def test_rclone_reaches_what_restic_does_not(archive: Archive) -> None:
    (archive.folder / "remote").mkdir()
    host = own_address()
    secret = subprocess.run(["rclone", "obscure", "pass"], capture_output=True, text=True).stdout
    server = subprocess.Popen(
        [
            *("rclone", "serve", "sftp", str(archive.folder / "remote")),
            *("--addr", f"{host}:2022", "--user", "ann", "--pass", "pass"),
        ]
    )
    try:
        deadline = time.monotonic() + 30
        while socket.socket().connect_ex((host, 2022)) != 0:
            assert time.monotonic() < deadline
            time.sleep(0.05)
        settings = {"TYPE": "sftp", "HOST": host, "PORT": "2022", "USER": "ann"}
        settings |= {"PASS": secret.strip(), "KNOWN_HOSTS_FILE": "none"}
        archive.use(
            "rclone:files:all",
            **{f"RCLONE_CONFIG_FILES_{name}": value for name, value in settings.items()},
        )
        assert archive.backups() == ()
        assert archive.run("echo one") == ""
        (backup,) = archive.backups()
        assert archive.run(snapshot=backup.id, restore="cat >back") == ""
        assert (archive.folder / "back").read_text() == "one\n"
    finally:
        server.kill()
        server.wait()


def test_a_service_that_a_repository_does_not_list_learns_nothing_of_it(archive: Archive) -> None:
    assert archive.run("echo one") == ""
    other = replace(SERVICE, name="other")
    for service, made_by in ((SERVICE, ""), (other, "demo")):
        found = find_backups(archive.repositories, service, made_by, many=True)
        assert not found.backups
        assert f"is not for {service.name}" in found.unreadable["archive"]
    archive.file.write_text(archive.file.read_text().replace("env}", "env, services: [other]}"))
    assert len(find_backups(archive.repositories, other, "demo", many=True).backups) == 1


def test_a_trial_reaches_no_file_of_the_service_through_proc(archive: Archive) -> None:
    (archive.folder / "data/live").touch()
    assert archive.run("echo one") == ""
    check = "test -e /proc/self/status; ! ls /proc/[0-9]*/cwd/data/live 2>/dev/null"
    assert archive.run(trial="", restore="cat >data/file", verify=check) == ""


@pytest.mark.parametrize("link", [".holdfast-backup", ".holdfast-backup/nightly.lock"])
def test_a_backup_follows_no_link_in_place_of_its_own_files(archive: Archive, link: str) -> None:
    outside = archive.folder / "outside"
    outside.mkdir()
    (outside / "nightly.lock").write_text("of root")
    if "/" in link:
        (archive.folder / link).parent.mkdir()
        (archive.folder / link).parent.chmod(0o777)
    (archive.folder / link).symlink_to(outside / link.partition("/")[2])
    assert archive.run("echo one") == ""
    assert [each.read_text() for each in outside.iterdir()] == ["of root"]


def test_the_report_of_a_backup_names_those_that_were_removed(archive: Archive) -> None:
    assert archive.run("echo one") == ""
    (old,) = archive.backups()
    assert archive.run("echo two", keep=[["last", 1]]) == ""
    assert archive.told.splitlines()[-1].endswith(f"Removed, as `keep` says: {old.id}")


def test_errors_of_restic_have_no_credentials(archive: Archive) -> None:
    program = archive.folder / "restic"
    program.write_text('#!/bin/sh\necho "refused: $RESTIC_PASSWORD" >&2; exit 1')
    program.chmod(0o755)
    known = replace(archive.repositories, restic=program, records="archive")
    assert find_backups(known, SERVICE, "").unreadable == {"archive": "refused: (not shown)"}
    with pytest.raises(NoCopy, match=r"refused: \(not shown\)"):
        RecordsArchive(known, "demo").times()


def retag(archive: Archive, backup: Backup, *words: str) -> None:
    """Change the tags of a backup, as if another release had made it."""
    known = archive.repositories
    place = repository_of(known.repositories[0].environment, "demo/db-0/nightly")
    command = [known.restic, "tag", "--no-cache", *words, backup.id]
    subprocess.run(command, env={**os.environ, **place}, check=True, capture_output=True)


@pytest.mark.slow
def test_a_backup_names_its_format_and_one_without_a_mark_is_restored(archive: Archive) -> None:
    assert archive.run("echo data", requires=["fenced"]) == ""
    (made,) = archive.backups()
    assert (made.format, made.requires, made.unsupported) == (3, ("fenced",), "")
    retag(archive, made, "--remove", "format=3,requires=fenced")
    (old,) = archive.backups()
    assert (old.format, old.requires, old.unsupported) == (2, (), "")
    assert archive.run(snapshot=old.id, restore="cat > data/file") == ""
    assert (archive.folder / "data/file").read_text() == "data\n"


@pytest.mark.slow
def test_a_backup_that_requires_more_is_neither_read_nor_removed(archive: Archive) -> None:
    assert archive.run("echo later") == ""
    retag(archive, archive.backups()[0], "--add", "requires=teleport")
    (later,) = archive.backups()
    assert f"backup {later.id} requires teleport" in later.unsupported
    for work in ({"snapshot": later.id}, {"trial": later.id}, {"trial": ""}):
        assert later.unsupported in archive.run(restore="touch read", **work)
    assert not (archive.folder / "read").exists()
    for _ in range(2):
        assert archive.run("echo data", keep=[["last", 1]]) == ""
    assert archive.backups()[1:] == (later,)
