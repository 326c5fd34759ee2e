"""`holdfast run` on a machine without a cluster, and with the scheduler that it has started."""

import json
import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from holdfast_playground import builds, network, notifications, processes, scheduler
from holdfast_playground.cluster import Cluster, ClusterSpec

SECONDS = 120

WITH_OWN_DEFAULT = """
import os
from holdfast_cli.client import connection
connection.DEFAULT_URL = os.environ["DEFAULT_URL"]
from holdfast_cli.main import main
main(prog_name="holdfast")
"""
"""The command line, which would otherwise install services on whichever scheduler has port 8080."""


@pytest.fixture
def environment(tmp_path: Path) -> Iterator[Mapping[str, str]]:
    """That of a user without a playground, whose playground is ended afterwards."""
    own = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("HOLDFAST_") or name.startswith("HOLDFAST_PLAYGROUND_")
    }
    own["XDG_STATE_HOME"] = str(tmp_path)
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        own["DEFAULT_URL"] = f"http://127.0.0.1:{refusing.getsockname()[1]}"
        yield own
        holdfast(own, "playground", "down")


def holdfast(environment: Mapping[str, str], *words: str, code: int = 0) -> str:
    command = [sys.executable, "-c", WITH_OWN_DEFAULT, *words]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=SECONDS)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def assert_runs_the_chosen_mesos(directory: Path) -> None:
    found, chosen = Cluster.open(directory).spec, builds.with_defaults(ClusterSpec())
    assert found.mesos_programs == chosen.mesos_programs
    assert found.mesos_version == chosen.mesos_version


@pytest.mark.long
def test_one_command_leads_to_a_first_value(environment: Mapping[str, str]) -> None:
    settings = ("NODE_DISK=128", "PASSWORD_SECRET=password", "BACKUP_REPOSITORY=archive")
    options = (word for setting in settings for word in ("--option", setting))
    told = holdfast(environment, "run", "redis", *options)
    assert f"trying {environment['DEFAULT_URL']}.\nNo scheduler for many services answers" in told
    assert told.index("Installing redis on the scheduler at") < told.index("redis was added")
    assert_runs_the_chosen_mesos(Path(environment["XDG_STATE_HOME"]) / "holdfast" / "playground")
    (page,) = re.findall(r"The web page: (\S+)\nTo give commands there, log in as", told)
    assert holdfast(environment, "--url", page, "connect", "--", "ping") == "PONG\n"
    machines = holdfast(environment, "--url", page, "agents")
    assert (machines.count(" active "), machines.count("the service would be down")) == (4, 1), (
        machines
    )
    (secret,) = re.findall(r"The secret password is in (\S+)\.$", told, re.MULTILINE)
    login = {**environment, "REDISCLI_AUTH": Path(secret).read_text()}
    (first,) = re.findall(r"redis-cli .*", told)
    done = subprocess.run(first.split(), env=login, capture_output=True, text=True)
    assert done.stdout == "OK\n"
    assert first in holdfast(environment, "run", "redis"), "again it only shows how to connect"
    refused = holdfast(environment, "run", "redis", "--option", "NODE_DISK=256", code=5)
    assert "`holdfast -s redis update start -o SETTING=VALUE`" in refused

    ((service, url),) = re.findall(r"The web page: ((http://[^/]+)/v1/service/redis)", told)
    holdfast(environment, "backup", "now", "nightly", "--watch")
    assert "nightly" in holdfast(environment, "--url", service, "backup", "list")
    assert f"export HOLDFAST_URL={url}\n" in holdfast(environment, "playground", "env")
    assert secret in holdfast(environment, "--url", url, "run", "redis")
    larger = {**environment, "NODE_DISK": "256"}
    for address in (url, service):
        preview = ("--url", address, "plan", "preview", "redis")
        assert "redis-0  nothing" in holdfast(environment, *preview), "it keeps its settings"
        assert "its data: server.volumes\n" in holdfast(larger, *preview)
    holdfast(environment, "--url", f"{url}/v1/service/redis", "run", "hello-world")
    services = holdfast(environment, "--url", service, "service", "list")
    assert [line.split()[0] for line in services.splitlines()[1:]] == ["redis", "hello-world"]
    remove = ("service", "remove", "redis", "--yes-uninstall", "redis", "--watch")
    assert "records are gone" in holdfast(environment, "--url", url, *remove)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_its_scheduler_outlives_drills_and_ends_with_the_playground(environment, monkeypatch):
    if why := network.obstacle():
        pytest.skip(why)
    monkeypatch.setenv("XDG_STATE_HOME", environment["XDG_STATE_HOME"])
    directory = Path(environment["XDG_STATE_HOME"]) / "holdfast" / "playground"
    holdfast(environment, "playground", "up", "--network-namespaces", "--agents=2")
    assert_runs_the_chosen_mesos(directory)
    url, _ = scheduler.for_many_services(directory)
    holdfast(environment, "--url", url, "run", "redis", "--option=NODE_DISK=128")
    cluster, drill = Cluster.open(directory), ("--url", f"{url}/v1/service/redis", "drill", "run")
    for name in ("fail-over-scheduler", "lose-zookeeper", "partition"):
        holdfast(environment, *drill, name, "--only-copy=redis-0", "--really", "--count=1")
    report = json.loads(holdfast(environment, *drill[:-1], "report", "--json"))["runs"][-1]
    told = [each["data"] for each in notifications.received(cluster)]
    assert any(e.get("drill") == report["id"] and "[DRILL] redis-0" in e["title"] for e in told)
    assert cluster.layout.log("scheduler").read_text().count("The playground starts it again") == 2
    records = cluster.state.processes.values()
    holdfast(environment, "playground", "down")
    assert not any(map(processes.is_alive, records))
    assert not directory.exists()
