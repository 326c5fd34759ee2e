"""The readiness check names a PostgreSQL that runs, but takes no client or no write."""

from contextlib import ExitStack

import psycopg
import pytest
import serving

from tests.cluster.running_service import wait_until
from tests.unit.services.postgres_server import running

WELL = {
    **{"standby": False, "clients": 96, "slots": 97, "read_only": False, "synchronous": True},
    **{"standbys": ["async", "sync"], "oldest_database": "shop", "age": 200_000_000},
}


@pytest.mark.parametrize(
    ("changed", "told"),
    [
        ({}, ""),
        ({"clients": 97}, "too many clients"),
        ({"clients": 97, "standby": True}, "too many clients"),
        ({"age": 2**31 - 3_000_000}, "VACUUM in database shop"),
        ({"read_only": True}, "default_transaction_read_only"),
        ({"read_only": True, "standby": True}, ""),
        ({"standbys": ["async"]}, "writes wait"),
        ({"standbys": ["async"], "synchronous": False}, ""),
        ({"standbys": []}, ""),
    ],
)
def test_states(changed, told):
    why = serving.obstacle(WELL | changed)
    assert told in why if told else not why


def test_only_a_member_that_is_in_the_endpoints_fails_for_it(
    program, monkeypatch, tmp_path, capsys
):
    member = program("postgres", "member")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("POSTGRES_BIN", "bin")
    monkeypatch.setenv("POSTGRES_PORT", "5432")
    monkeypatch.setattr(member, "ask_patroni", lambda *_: {"role": "primary"})
    monkeypatch.setattr(serving, "ask", lambda _: "too many clients")
    monkeypatch.setattr(member, "HAND_OVER_SECONDS", 0.1)
    member.ready()
    with pytest.raises(SystemExit):
        member.ready()
    assert capsys.readouterr().err == "node-1: too many clients\n"


def test_only_a_member_that_was_ready_waits_for_a_change_of_leader(program, monkeypatch, tmp_path):
    member, answers = program("postgres", "member"), ["no leader", "no leader", ""]
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("POSTGRES_BIN", "bin")
    monkeypatch.setenv("POSTGRES_PORT", "5432")
    monkeypatch.setattr(member, "ask_patroni", lambda *_: {"role": "primary"})
    monkeypatch.setattr(serving, "ask", lambda _: answers.pop(0))
    member.instance.WAS_READY.touch()
    with pytest.raises(SystemExit):
        member.ready()
    member.PASSED.touch()
    member.ready()
    assert answers == []


def connected(server, user):
    """A client that has left keeps its slot until its process in the server has ended."""

    def connection():
        try:
            return psycopg.connect(server.connection, user=user)
        except psycopg.OperationalError as error:
            if "reserved" not in str(error) and "too many clients" not in str(error):
                raise
            return None

    return wait_until(f"{user} gets a connection", connection)


@pytest.mark.slow
def test_with_postgresql(program, monkeypatch):
    with running() as server, ExitStack() as clients:
        monkeypatch.setenv("POSTGRES_BIN", str(server.bin))
        psql = program("postgres", "member").psql_command(server.connection)
        server.sql("CREATE ROLE app LOGIN")
        for _ in range(4):
            clients.enter_context(connected(server, "app"))
        wait_until("it serves", lambda: serving.ask(psql) == "")
        clients.enter_context(connected(server, "app"))
        with pytest.raises(psycopg.OperationalError, match="reserved"):
            psycopg.connect(server.connection, user="app")
        assert "only superusers get in" in serving.ask(psql)
        for _ in range(3):
            clients.enter_context(connected(server, "postgres"))
        assert "too many clients: all" in serving.ask(psql)
        clients.close()
        server.stop()
        assert "does not serve a new client" in serving.ask(psql)
