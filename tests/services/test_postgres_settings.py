"""No setting that a running PostgreSQL tolerates fails its restore."""

import json
from collections.abc import Iterator

import pytest

from tests.services.test_postgres_times import BIN, Database, backed_up

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not BIN.exists(), reason="needs PostgreSQL 15")]

PRELOADED = "shared_preload_libraries"


@pytest.fixture
def database() -> Iterator[Database]:
    for made in backed_up():
        made.start()
        yield made


def settings(**parameters: object) -> dict[str, object]:
    return {"postgresql": {"parameters": parameters}}


def saved(database: Database) -> dict[str, object]:
    text = (database.data / "patroni.dynamic.json").read_text()
    return json.loads(text)["postgresql"]["parameters"]


def configure(database: Database, **parameters: object) -> None:
    """Set parameters as Patroni does, and restart."""
    database.stop()
    with (database.data / "postgresql.conf").open("a") as file:
        file.writelines(f"{name} = '{value}'\n" for name, value in parameters.items())
    database.start()


def test_values_that_patroni_ignores_are_ignored(database: Database) -> None:
    database.in_zookeeper = settings(
        **{"wal_level": "minimal", "max_locks_per_transaction": 5, "max_wal_senders": -1},
        **{"track_commit_timestamp": "maybe", "max_prepared_transactions": "some"},
        max_worker_processes="12",
    )
    database.read_backup()
    names = ("wal_level", "max_locks_per_xact", "max_wal_senders", "max_worker_processes")
    assert [database.control(f"{name} setting") for name in names] == ["replica", "64", "10", "12"]


def test_libraries_are_found_as_postgres_finds_them(database: Database) -> None:
    own = database.run(BIN / "pg_config", "--pkglibdir").strip()
    for name in ("former", "added"):
        database.run("mkdir", name)
    database.run("cp", f"{own}/auto_explain.so", "former/old.so")
    database.run("cp", f"{own}/pg_prewarm.so", "added/new.so")
    former, added = (f"{database.sandbox}/{name}:$libdir" for name in ("former", "added"))
    configure(database, dynamic_library_path=former, shared_preload_libraries="old")
    database.sql("CREATE ROLE patroni SUPERUSER LOGIN")
    database.back_up()

    today = {"dynamic_library_path": added, PRELOADED: 'new, "$libdir/passwordcheck"'}
    database.in_zookeeper = settings(**today)
    assert database.refusal("") == ""
    database.read_backup()
    assert saved(database)[PRELOADED] == today[PRELOADED]
    connection = f"host={database.data} user=patroni dbname=postgres"
    loaded = database.python(
        "import alone, member\n"
        "with alone.running({}, lambda _: None):\n"
        f"    print(member.psql({connection!r}, 'SHOW {PRELOADED}'))"
    )
    assert loaded == "old,new,$libdir/passwordcheck\n"

    database.run("rm", "former/old.so")
    database.read_backup()
    assert database.control("Database cluster state") == "shut"


def test_a_missing_library_is_refused_and_else_left_out(database: Database) -> None:
    database.in_zookeeper = settings(shared_preload_libraries="pg_stat_statments, auto_explain")
    refusal = database.refusal("", WAL_ARCHIVE="")
    assert "lacks the library pg_stat_statments." in refusal
    assert f"edit-config --force --pg {PRELOADED}=auto_explain`" in refusal
    database.read_backup()
    assert saved(database)[PRELOADED] == "auto_explain"


def test_many_replication_origins_are_restored(database: Database) -> None:
    def add_origins(first: int, last: int) -> None:
        for call in ("create('o' || n)", "advance('o' || n, '0/1')"):
            database.sql(
                f"SELECT pg_replication_origin_{call} FROM generate_series({first}, {last}) n"
            )

    is_own = int((database.data / "PG_VERSION").read_text()) >= 18
    limit = "max_active_replication_origins" if is_own else "max_replication_slots"
    configure(database, **{limit: 20})
    add_origins(1, 12)
    database.back_up()
    add_origins(13, 15)
    until = database.write("last")
    database.in_zookeeper = settings(work_mem="8MB")
    assert database.restore(until) == "last"
    assert database.sql("SELECT count(*) FROM pg_replication_origin_status") == "15"
    assert saved(database)[limit] == 15, "with less, Patroni could not start it"


def test_an_archive_library_of_the_backup_does_not_run(database: Database) -> None:
    database.sql("CREATE ROLE patroni SUPERUSER LOGIN")
    database.sql("ALTER SYSTEM SET archive_library = basic_archive")
    database.stop()
    connection = f"host={database.data} user=patroni dbname=postgres"
    told = database.python(
        "import alone, member\n"
        "with alone.running({}, lambda _: None):\n"
        f"    print(repr(member.psql({connection!r}, 'SHOW archive_library')))"
    )
    database.start()
    assert told == "''\n"
