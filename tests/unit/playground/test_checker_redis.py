"""The checker's client for Redis, against a real one."""

import shutil
import subprocess
from contextlib import closing

import pytest

from holdfast_playground.checker.redis import RedisStore
from holdfast_playground.checker.store import Found, Moment, Unanswered
from tests.cluster.running_service import wait_until
from tests.ports import free_port

HOST = "127.0.0.1"


@pytest.mark.skipif(not shutil.which("redis-server"), reason="needs redis-server")
def test_writes_have_positions_and_a_server_that_has_ended_gives_no_answer(tmp_path):
    port = free_port(HOST)
    log = tmp_path / "log"
    log.touch()
    command = ["redis-server", "--bind", HOST, "--port", str(port), "--logfile", log]
    with (
        subprocess.Popen(command, cwd=tmp_path) as server,
        closing(RedisStore([HOST], port)) as store,
    ):
        try:
            wait_until("it listens", lambda: "Ready to accept" in log.read_text())
            assert (store.read("a/1"), store.read_all("a/")) == (Found(None, Moment(0)), {})
            assert [store.write(key, "ü\r\n") for key in ("a/1", "b/1")] == [Moment(1), Moment(2)]
            assert store.read("a/1") == Found("ü\r\n", Moment(2))
            assert store.read_all("a/") == {"a/1": "ü\r\n"}
        finally:
            server.kill()
            server.wait()
        with pytest.raises(Unanswered):
            store.write("a/2", "")
