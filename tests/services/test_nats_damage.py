"""services/nats tells of the messages that NATS leaves out of a backup. Without a cluster."""

import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.cluster.running_service import wait_until
from tests.ports import free_port
from tests.services.nats_software import program

pytestmark = pytest.mark.slow

SERVICES = Path(__file__).parents[2] / "services"
CONNECT = """
import os, streams
from nats_client import Client
client = Client("127.0.0.1:" + os.environ["LIVE_PORT"], "nats", "unused")
"""
FILL = """
client.ask("$JS.API.STREAM.CREATE.orders", {"name": "orders", "subjects": ["orders"]})
for number in range(400):
    client.ask("orders", {"number": number, "text": "x" * 200})
"""


class Nats:
    def __init__(self, folder):
        self.folder = folder
        self.variables = {
            **os.environ,
            "PYTHONPATH": f"{SERVICES / 'nats'}:{SERVICES / 'shared'}",
            **{"POD_INSTANCE": "nats-0", "POD_INSTANCE_INDEX": "0", "FRAMEWORK_NAME": "nats"},
            **{"MESOS_CONTAINER_IP": "127.0.0.1", "BACKUP_NOTES": "notes"},
            **{name: str(free_port()) for name in ("LIVE_PORT", "CLIENT_PORT", "ROUTE_PORT")},
        }

    def run(self, code, given=b"", folder=None, **more):
        return subprocess.run(
            [sys.executable, "-c", code],
            input=given,
            capture_output=True,
            cwd=folder or self.folder,
            env={**self.variables, **more},
            timeout=120,
        )

    def back_up(self):
        made = self.run(f"{CONNECT}streams.backup(client)")
        assert made.returncode == 0, made.stderr
        lines = (self.folder / "notes").read_text().splitlines()
        (self.folder / "notes").unlink()
        return made.stdout, dict(line.split("=", 1) for line in lines)

    def restore(self, name, backup, notes, trial="true"):
        (self.folder / name).mkdir()
        code = f"import streams; streams.restore({str(program())!r}, 'max_file_store: 64M')"
        more = {"RESTORE_NOTES": json.dumps(notes), "RESTORE_TRIAL": trial}
        done = self.run(code, backup, self.folder / name, **more)
        return done.returncode, done.stderr.decode()[-2000:]


@pytest.fixture
def nats(tmp_path):
    nats = Nats(tmp_path)
    words = ["--jetstream", "--store_dir", "live", "--addr", "127.0.0.1"]
    command = [program(), *words, "--port", nats.variables["LIVE_PORT"]]
    with subprocess.Popen(command, cwd=tmp_path, stderr=subprocess.DEVNULL) as server:
        try:
            wait_until("it has the messages", lambda: nats.run(CONNECT + FILL).returncode == 0)
            yield nats
        finally:
            server.kill()


def test_a_backup_warns_if_it_meets_a_damaged_file(nats):
    assert nats.back_up()[1] == {"REMOVED": "0"}
    (file,) = nats.folder.glob("live/**/orders/msgs/1.blk")
    with file.open("r+b") as blocks:
        blocks.seek(file.stat().st_size // 2)
        blocks.write(bytes(4096))
    # NATS has the file in its memory until ten seconds after its last use, so no poll can tell.
    time.sleep(15)
    assert nats.back_up()[1]["MAY_LACK_WRITES"].startswith("200 messages of orders vanished")


def test_only_a_test_restore_fails_for_missing_messages(nats):
    backup, notes = nats.back_up()
    code, said = nats.restore("sound", backup, notes)
    assert code == 0, said

    short = backup.replace(b'"messages": 400', b'"messages": 403')
    words = "DAMAGED data: the stream orders lacks 3 messages"
    code, said = nats.restore("trial", short, notes)
    assert (code, words in said) == (1, True), said
    code, said = nats.restore("real", short, notes, trial="")
    assert (code, words in said) == (0, True), said


def test_a_restore_ends_at_once_if_its_server_cannot_start(nats):
    backup, notes = nats.back_up()
    with socket.create_server(("127.0.0.1", int(nats.variables["ROUTE_PORT"]))):
        code, said = nats.restore("taken", backup, notes)
    assert (code, "the server nats-0 ended with exit code 1" in said) == (1, True), said
