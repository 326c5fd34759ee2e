"""A member may die at any step of a major upgrade of services/postgres, or of its undoing."""

import pytest

from tests.cluster.running_service import wait_until
from tests.services import postgres_software
from tests.services.harness import needs
from tests.services.postgres_members import SECONDS, running
from tests.services.postgres_software import DEBIAN, NEWEST

pytestmark = [pytest.mark.long, pytest.mark.timeout(900), needs("patroni", "pg_lsclusters")]

NUMBERS = "SELECT number FROM written"
DONE = {""}


@pytest.fixture
def members(request):
    """Three members of PostgreSQL 15 that have the programs for an upgrade."""
    variant = getattr(request, "param", "")
    wanted = variant if isinstance(variant, int) else NEWEST
    with running() as members:
        if variant == "Patroni 4":
            members.variables["PATH"] = postgres_software.patroni(members.folder)
        members.begin()
        members.all[0].stop()
        newest = postgres_software.postgres(members.folder, wanted)
        members.define(POSTGRES_BIN=newest)
        assert members.all[0].task("member") == (
            f"FATAL: the data is of PostgreSQL 15, and POSTGRES_BIN has {wanted}: to upgrade, also"
            " set UPGRADE_FROM to the programs of 15, and then type `holdfast plan start upgrade`"
        )
        members.define(UPGRADE_FROM=DEBIAN)
        for member in members.all:
            member.start()
        members.wait_ready()
        yield members


def major(members):
    return int(members.sql("SHOW server_version_num")[0]) // 10000


def await_step(member, what, true):
    wait_until(f"{member.name} {what}", true, SECONDS, 0.01)


def test_what_would_not_survive_is_refused_while_all_runs(members):
    leader, standby = members.leader(), members.synchronous()
    for make, told, drop in (
        (
            "CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION p WITH (connect = false)",
            "the subscription s would not survive",
            "ALTER SUBSCRIPTION s SET (slot_name = NONE); DROP SUBSCRIPTION s",
        ),
        (
            "ALTER SYSTEM SET vacuum_defer_cleanup_age = 1",
            'refuses a setting; remove it: unrecognized configuration parameter "vacuum_defer',
            "ALTER SYSTEM RESET ALL",
        ),
        (  # https://github.com/CrunchyData/postgres-operator/issues/2094
            "ALTER ROLE postgres SET force_parallel_mode = off",
            "run `ALTER ROLE postgres RESET force_parallel_mode`: unrecognized configuration",
            "ALTER ROLE postgres RESET force_parallel_mode",
        ),
        (
            "ALTER DATABASE postgres SET force_parallel_mode = off",
            "run `ALTER DATABASE postgres RESET force_parallel_mode`",
            "ALTER DATABASE postgres RESET force_parallel_mode",
        ),
        ("CREATE TABLE t (a regproc)", "pg_upgrade fails: Checking for reg", "DROP TABLE t"),
    ):
        members.sql(make)
        assert told in leader.task("upgrade-check")
        members.sql(drop)
    for known in ("role = postgres", "search_path = s", "TimeZone = 'UTC'", "shop.mode = 1"):
        members.sql(f"ALTER ROLE postgres IN DATABASE template1 SET {known}")
    assert members.task("upgrade-check", leader, standby) == DONE
    assert not list(members.folder.glob("*/data/upgrade*"))
    assert "it runs PostgreSQL 15" in leader.warnings
    assert members.leader() is leader


def test_what_only_pg_upgrade_finds_is_named_and_no_password_is_logged(members):
    """https://github.com/CrunchyData/postgres-operator/issues/2094"""
    leader = members.leader()
    members.sql("CREATE VIEW watched AS SELECT checkpoints_timed FROM pg_stat_bgwriter")
    assert members.all[0].task("upgrade-begin") == ""
    told = members.all[1].task("upgrade-prove").partition("The cause: ")[2]
    assert told.startswith('pg_upgrade fails: database "postgres": VIEW watched: column'), told
    assert "checkpoints_timed does not exist" in told
    members.wait_ready()
    assert major(members) == 15
    assert "pg_upgrade_utility.log" in leader.log
    assert "SCRAM-SHA-256$" not in leader.log


@pytest.mark.parametrize(("members", "wanted"), [(16, 16), (17, 17)], indirect=["members"])
def test_it_also_leads_to_the_versions_in_between(members, wanted):
    """https://github.com/cloudnative-pg/cloudnative-pg/issues/7283"""
    assert members.sql("SHOW max_slot_wal_keep_size") != ["-1"]
    with members.inserts() as writes:
        assert members.all[0].task("upgrade-begin") == ""
        assert members.task("upgrade-prove") == DONE
        writes.note("upgrade")
    writes.judge("postgres", members.sql(NUMBERS))
    assert major(members) == wanted


def test_a_standby_takes_over_if_the_leader_dies_in_pg_upgrade(members):
    leader = members.leader()
    with members.inserts() as writes:
        assert members.all[0].task("upgrade-begin") == ""
        output = leader.sandbox / "data/upgrade/postgres/pg_upgrade_output.d"
        await_step(leader, "has stopped", (leader.sandbox / "upgrading").exists)
        await_step(leader, "dumps the schema", lambda: any(output.glob("*/dump/*")))
        assert leader.run(members.pod.task("member").health_check.cmd)[0] == 0
        leader.kill()
        writes.wait_for_more(SECONDS)
        assert f"{leader.name} was lost during" in members.leader().task("upgrade-prove")
        leader.start()
        members.wait_ready()
    writes.judge("postgres", members.sql(NUMBERS))
    assert major(members) == 15
    assert not list(members.folder.glob("*/data/upgrade")) + list(members.folder.glob("*/*/kept*"))


def test_it_can_be_repeated_after_the_leader_was_restarted_in_it(members):
    leader = members.leader()
    with members.inserts() as writes:
        assert members.all[0].task("upgrade-begin") == ""
        await_step(leader, "shuts down", (leader.sandbox / "upgrading").exists)
        leader.kill()
        leader.start()
        assert f"{leader.name} was restarted during" in members.all[1].task("upgrade-prove")
        members.wait_ready()
        assert major(members) == 15
        assert members.all[0].task("upgrade-begin") == ""
        assert members.task("upgrade-prove") == DONE
        writes.note("upgrades")
    writes.judge("postgres", members.sql(NUMBERS))
    assert major(members) == NEWEST


@pytest.mark.parametrize("members", ["Patroni 3", "Patroni 4"], indirect=True)
def test_it_goes_on_if_members_die_after_the_commit(members):
    leader, standby = members.leader(), members.synchronous()
    members.sql("ALTER SYSTEM SET work_mem = '7MB'")
    with members.inserts() as writes:
        assert members.all[0].task("upgrade-begin") == ""
        await_step(leader, "has committed", lambda: any(leader.sandbox.glob("data/kept-15-*")))
        leader.kill()
        leader.start()
        await_step(standby, "swaps", lambda: any(standby.sandbox.glob("data/kept-15-*")))
        await_step(standby, "copies", (standby.sandbox / "data/postgres/backup_label").exists)
        standby.kill()
        standby.start()
        assert members.task("upgrade-prove") == DONE
        writes.note("upgrade")
    writes.judge("postgres", members.sql(NUMBERS))
    assert major(members) == NEWEST
    assert "the copy of the leader was interrupted" in standby.log
    assert members.sql("SHOW work_mem") + members.sql("SHOW max_connections") == ["7MB", "30"]
    assert not any(each.patroni("patroni").get("pending_restart") for each in members.all)
    assert not list(members.folder.glob("*/data/upgrade/*.sh"))
    assert members.task("upgrade-finish") == DONE
    assert not list(members.folder.glob("*/data/kept*"))
    assert "has deleted the old data" in leader.task("upgrade-undo", DISCARD=str(NEWEST))


def test_the_standbys_go_back_without_the_only_upgraded_member(members):
    leader = members.leader()
    standbys = [each for each in members.all if each is not leader]
    with members.inserts() as writes:
        assert members.all[0].task("upgrade-begin") == ""
        await_step(leader, "has committed", lambda: any(leader.sandbox.glob("data/kept-15-*")))
        leader.kill()
        assert "this discards all writes" in standbys[0].task("upgrade-undo", DISCARD="yes")
        assert members.task("upgrade-undo", *standbys, DISCARD=str(NEWEST)) == DONE
        writes.note("undo")
        leader.start()
        members.wait_ready()
    writes.judge("postgres", members.sql(NUMBERS))
    assert major(members) == 15
    assert leader.patroni("patroni")["server_version"] // 10000 == 15
