"""A standby site of services/postgres whose source is restored, or installed again; no Mesos."""

import shutil

import pytest

from holdfast.agent.backup.restic_urls import SHARED
from tests.cluster.running_service import wait_until
from tests.services.harness import needs
from tests.services.postgres_members import NAME, SECONDS, running
from tests.services.test_postgres_backrest import NOW, back_up, folder_of, for_restore
from tests.services.test_postgres_sites import await_rows, await_warning, pair, site, start

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(1800),
    needs("patroni", "pg_lsclusters", "pgbackrest"),
]
ALONE = "SET synchronous_commit = local;"
WAITING = "SELECT name FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'"


def insert(source, number):
    """Archive a row in a segment of its own, and return a time after its commit."""
    source.sql(f"{ALONE} CREATE TABLE IF NOT EXISTS orders (number int)")
    source.sql(f"{ALONE} INSERT INTO orders VALUES ({number})")
    (moment,) = source.sql(NOW)
    source.sql("SELECT pg_switch_wal()")
    wait_until("all is archived", lambda: not source.sql(WAITING), SECONDS)
    return moment.isoformat()


def restore(source, backup, moment=""):
    (member,) = source.all
    member.stop()
    code, line = member.run(f"python3 backups.py restore '{moment}'", **for_restore(source, backup))
    assert code == 0, line
    start(member)
    source.leader()


def install_again(source):
    (member,) = source.all
    member.stop()
    shutil.rmtree(member.sandbox / "data/postgres")
    assert member.run("python3 member.py create", POD_PEERS="")[0] == 0
    source.begin()


def stop(standby):
    for member in standby.all:
        member.stop()


def repair(standby):
    site(standby, f"follow --discard {NAME}")
    for member in standby.all:
        member.process.wait(SECONDS)
    start(*standby.all)


def assert_follows(standby, *numbers):
    await_rows(standby, *numbers)
    assert site(standby, "status").startswith("this site is a READ-ONLY standby")


def test_a_standby_follows_the_present_history_of_its_source_or_warns():
    with running("a") as east, running("ab") as west:
        (east.folder / "backups").mkdir(mode=0o700)
        (east.folder / "backups" / SHARED).touch()
        east.variables["BACKREST_FOLDER"] = west.variables["SOURCE_TOOL"] = folder_of(east, NAME)
        pair(east, None, BACKUP_TOOL="pgbackrest", BACKUP_REPOSITORY="archive")
        pair(west, None, SOURCE_ARCHIVE="east", SOURCE_NAME=NAME)
        east.begin()
        insert(east, 1)
        first = back_up(east.all[0])
        west.begin()
        start(west.all[1])

        # A new leader begins a timeline that the standby can follow.
        east.all[0].stop()
        start(*east.all)
        east.leader()
        before_accident = insert(east, 2)
        insert(east, 3)
        assert_follows(west, 1, 2, 3)

        # Two restores abandon the standby's data, and the newest backup.
        back_up(east.all[0])
        restore(east, first, before_accident)
        await_warning(west, "the source was restored")
        assert "ABANDONED history" in site(west, "promote", 1)
        restore(east, first)
        insert(east, 4)
        await_rows(west, 1, 2, 3)
        repair(west)
        assert_follows(west, 1, 4)

        # A standby that is behind the restored time needs no repair.
        stop(west)
        before_accident = insert(east, 5)
        insert(east, 6)
        restore(east, first, before_accident)
        insert(east, 7)
        start(*west.all)
        assert_follows(west, 1, 4, 5, 7)

        # Only the former database has backups.
        install_again(east)
        insert(east, 8)
        await_warning(west, "the source is another database now")
        refusal = site(west, f"follow --discard {NAME}", 1)
        assert "nothing was deleted" in refusal
        assert "At the source, type `holdfast backup now nightly --watch`" in refusal
        await_rows(west, 1, 4, 5, 7)

        # The backup shows the class of its data.
        stop(east)
        east.define(DATA_CLASS="personal")
        start(*east.all)
        saved = east.all[0].sandbox / "data/postgres/patroni.dynamic.json"
        wait_until("Patroni has saved the class", lambda: "personal" in saved.read_text(), SECONDS)
        second = back_up(east.all[0])
        assert "the source has DATA_CLASS=personal" in site(west, f"follow --discard {NAME}", 1)
        await_rows(west, 1, 4, 5, 7)
        stop(west)
        west.define(DATA_CLASS="personal")
        start(*west.all)
        repair(west)
        assert_follows(west, 8)

        # With a connection the standby gets history files that it cannot follow, and still starts.
        stop(west)
        pair(west, east)
        start(*west.all)
        await_warning(west, "standby of 127.0.0.2")
        insert(east, 9)
        assert_follows(west, 8, 9)
        restore(east, second)
        insert(east, 10)
        await_warning(west, "the source was restored")
        stop(west)
        start(*west.all)
        assert any("cannot follow timeline" in member.log for member in west.all)
        await_rows(west, 8, 9)
        repair(west)
        assert_follows(west, 8, 10)


def test_a_diverged_standby_still_archives_after_a_restart_and_a_forced_promotion():
    with running("a") as east, running("ab") as west:
        (east.folder / "backups").mkdir(mode=0o700)
        (east.folder / "backups" / SHARED).touch()
        east.variables["BACKREST_FOLDER"] = folder_of(east, NAME)
        pair(east, None, BACKUP_TOOL="pgbackrest", BACKUP_REPOSITORY="archive")
        pair(west, east, WAL_FOLDER=str(west.folder))
        east.begin()
        insert(east, 1)
        first = back_up(east.all[0])
        (system,) = east.sql("SELECT system_identifier FROM pg_control_system()")
        archive = west.folder / f"{NAME}-{system}"
        archive.mkdir()  # a standby does not make it
        archive.chmod(0o777)
        west.begin()
        start(west.all[1])
        insert(east, 2)
        await_rows(west, 1, 2)
        restore(east, first)
        wait_until("it has archived", (archive / "00000003.history.gz").exists, SECONDS)
        stop(east)
        stop(west)
        start(*west.all)
        await_rows(west, 1, 2)

        site(west, f"promote --force {NAME}")
        insert(west, 3)
        assert (archive / "00000004.history.gz").exists()
        await_rows(west, 1, 2, 3)
