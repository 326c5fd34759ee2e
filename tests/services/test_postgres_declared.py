"""Members of services/postgres follow a declared file and their zones, and PgBouncer the leader."""

import re
from contextlib import suppress

import psycopg
import pytest

from tests.cluster.running_service import wait_until
from tests.services.harness import needs
from tests.services.postgres_members import PASSWORD, SECONDS, running

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600), needs("patroni", "/usr/sbin/pgbouncer")]

DECLARED = """
[role readers]
[role shop]
login = yes
connection-limit = 20
member-of = readers

[database shop]
owner = shop
extensions = pg_trgm, earthdistance

[parameters]
work_mem = 16MB
log_line_prefix = '%m # ''%u'' '

[pg_hba]
hostssl shop shop 127.0.0.0/8 scram-sha-256
hostssl all postgres all scram-sha-256
"""
SHOP = {"user": "shop", "dbname": "shop", "password": "a=b # 'ü\\"}


@pytest.fixture(scope="module")
def members():
    """The leader shares its zone with the standby that is synchronous at first."""
    with running(zones="aab") as members:
        members.define(PGBOUNCER_MODE="transaction")
        members.begin()
        members.all[1].start()
        assert members.synchronous() is members.all[1]
        members.all[2].start()
        members.wait_ready()
        yield members


def apply(members, text, *only, password=SHOP["password"]):
    """Run the task that applies the file, and return its results."""
    file = members.folder / "declared.ini"
    file.write_text(text)
    members.define(DECLARED_FILE=str(file))
    passwords = f"shop={password}" if "[role shop]" in text else ""
    return members.task("declared", *only, PASSWORDS=passwords)


def pooler(members, member):
    return {"host": member.host, "port": members.settings["PGBOUNCER_PORT"]}


def test_all_is_applied_and_nothing_is_dropped(members):
    started = members.sql("SELECT pg_postmaster_start_time()")
    assert apply(members, DECLARED) == {""}
    assert members.sql("SELECT pg_has_role('readers', 'member')", **SHOP) == [True]
    assert {"pg_trgm", "cube"} < set(members.sql("SELECT extname FROM pg_extension", **SHOP))
    assert members.sql("SHOW log_line_prefix") == ["%m # '%u' "]
    for member in members.all:
        here = {**SHOP, "host": member.host, "target_session_attrs": "any"}
        assert members.sql("SHOW work_mem", **here) == ["16MB"]
        for way, told in (({}, "no pg_hba.conf entry"), (pooler(members, member), "rejected")):
            with pytest.raises(psycopg.OperationalError, match=told):
                members.connect(**here | way | {"dbname": "postgres"})

    hashes = "SELECT rolpassword FROM pg_authid ORDER BY rolname"
    before = members.sql(hashes)
    assert apply(members, DECLARED, members.all[2]) == {""}
    assert members.sql(hashes) == before, "PgBouncer's clients depend on the salt"

    members.variables["SUPERUSER_PASSWORD"] = "second"
    assert apply(members, "[role shop]", members.all[1], password="next") == {""}
    assert members.sql("SHOW work_mem", **SHOP | {"password": "next"}) == ["16MB"]
    assert members.sql("SELECT count(*) FROM pg_hba_file_rules") == [3]
    for former in (SHOP, {"password": PASSWORD}):
        with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
            members.connect(**former)
    assert members.sql("SELECT pg_postmaster_start_time()") == started
    assert not any("a=b" in each.log for each in members.all)


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("[parameters]\nwork_men = 1MB", 'unrecognized configuration parameter "work_men"'),
        ("[parameters]\nwork_mem = much", 'invalid value for parameter "work_mem"'),
        ("[parameters]\nshared_buffers = 1GB", "the service sets it"),
        ("[parameters]\nhba_file = /dev/null", "the service sets it"),
        ("[parameters]\nshared_preload_libraries = gone", "lacks the library gone"),
        ("[database a]\nowner = nobody", 'database a: role "nobody" does not exist'),
    ],
)
def test_what_cannot_be_applied_is_named(members, text, told):
    (result,) = apply(members, text, members.all[0])
    assert told in result


def test_what_postgresql_refuses_holds_up_no_other_database_or_extension(members):
    """An extension could not be created in one database (pulibrary/princeton_ansible 4618)."""
    text = "[database a]\nowner = nobody\n[database b]\nextensions = gone, pg_trgm\n[database c]"
    (result,) = apply(members, text, members.all[0])
    assert result.strip().endswith('database a: role "nobody" does not exist')
    assert "pg_trgm" in members.sql("SELECT extname FROM pg_extension", dbname="b")
    assert members.sql("SELECT current_database()", dbname="c") == ["c"]


def test_the_file_takes_back_that_all_is_read_only(members):
    """The task found no leader, since none took writes (pulibrary/princeton_ansible 4618)."""
    leader = members.leader()
    there = {"host": leader.host, "target_session_attrs": "any"}
    for value in ("on", "off"):
        text = f"[parameters]\ndefault_transaction_read_only = {value}"
        assert apply(members, text, leader) == {""}
        assert members.sql("SHOW default_transaction_read_only", **there) == [value]
    members.wait_ready()


def test_the_synchronous_standby_moves_to_another_zone(members):
    _, near, far = members.all
    wait_until("it has moved", lambda: members.synchronous() is far, SECONDS, 1)
    wait_until("the other may follow it", lambda: near.patroni("patroni")["tags"] == {"zone": "a"})
    assert members.synchronous() is far


def test_a_parameter_that_needs_a_restart_is_told_at_once(members):
    standby = members.all[1]
    assert apply(members, "[parameters]\nmax_files_per_process = 500", standby) == {""}
    wait_until("it warns", lambda: "max_files_per_process waits for a restart" in standby.warnings)
    (command,) = re.findall("`holdfast connect patronictl -- ([^`]*)`", standby.warnings)
    assert standby.run(f"patronictl -c patroni {command}")[0] == 0
    wait_until("that is over", lambda: "restart" not in standby.warnings)
    there = {"host": standby.host, "target_session_attrs": "any"}
    assert members.sql("SHOW max_files_per_process", **there) == ["500"]
    members.wait_ready()


def test_each_pgbouncer_follows_the_leader(members):
    assert apply(members, DECLARED, members.all[0]) == {""}
    former, successor = members.leader(), members.synchronous()
    way = SHOP | pooler(members, former)
    assert "could not parse" not in former.log
    for wrong, told in (
        ({"password": "wrong"}, "authentication failed"),
        ({"user": "patroni"}, "login rejected"),
        ({"sslmode": "disable"}, "SSL required"),
    ):
        with pytest.raises(psycopg.OperationalError, match=told):
            members.connect(**way | wrong)
    with members.connect(**way) as idle, members.inserts(**way) as writes:
        order = f"patronictl -c patroni switchover --candidate {successor.name} --force"
        assert former.run(order)[0] == 0
        writes.note("switchover")
        assert idle.execute("SELECT host(inet_server_addr())").fetchone() == (successor.host,)
    writes.judge("postgres", members.sql("SELECT number FROM written", **SHOP))


def test_a_template_that_pgbouncer_holds_is_told_with_the_remedy(members):
    """CREATE DATABASE failed because template1 had other sessions (doctrine/dbal 2280)."""
    members.sql("SELECT 1", dbname="template1", **pooler(members, members.all[0]))
    (result,) = apply(members, "[database blog]", members.all[0])
    (remedy,) = re.findall('PgBouncer.*holdfast connect -- -c "(.*)"', result)
    assert members.sql(remedy)
    assert apply(members, "[database blog]", members.all[0]) == {""}
    assert members.sql("SELECT current_database()", dbname="blog") == ["blog"]


def test_a_rule_names_a_role_with_an_at_sign(members):
    """PostgreSQL and PgBouncer take only a first @ for the name of a file."""
    ann = "Ann-Lee@example.org"
    rules = f"[pg_hba]\nhostssl postgres postgres,{ann} all scram-sha-256"
    assert apply(members, f"[role {ann}]\nlogin = yes\n{rules}") == {""}
    login = {"user": ann, "password": "lee"}
    members.sql(f"ALTER ROLE \"{ann}\" PASSWORD 'lee'")
    assert members.sql("SELECT current_user", **login) == [ann]

    def is_let_in():
        with suppress(psycopg.OperationalError):
            return members.sql("SELECT 1", **login | pooler(members, members.leader()))

    wait_until("PgBouncer has read the rule", is_let_in, SECONDS, 1)


def test_no_rule_locks_the_members_out(members):
    members.wait_ready()
    assert apply(members, "[pg_hba]\nhostssl all,replication all all reject") == {""}
    standby = members.synchronous()
    standby.stop()
    standby.start()
    members.wait_ready()
    with pytest.raises(psycopg.OperationalError, match="rejects connection"):
        members.connect(host=standby.host, target_session_attrs="any")
