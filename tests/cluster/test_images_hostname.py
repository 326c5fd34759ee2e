"""The host name in an image, on real agents that have different names."""

import json
import os
import tempfile
from pathlib import Path

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster import test_images
from tests.cluster.cni_plugin import PREFIX, cni_network
from tests.cluster.image_archive import PROGRAMS, write_image
from tests.cluster.running_service import holdfast
from tests.cluster.test_images_mounts import WATCH, backups_of, start
from tests.images.layers import accounts

pytestmark = test_images.pytestmark

SERVER = b'mkdir -p "/data/node@$(hostname)"; exec sleep 100000\n'
ROWS = '"/data/node@$(hostname)/rows"'
NAMES = "echo $(hostname) $HOSTNAME $(cat /etc/hostname) $(hostname -i)"

SVC_YML = """
name: demo
pods:
  db:
    image: db
    HOSTNAME
    user: app
    min-ready-secs: 0
    cpus: 0.5
    memory: 64
    kill-grace-period: 1
    volume: {path: /data, size: 16}
    hooks: {create: {cmd: hostname >/data/hook, timeout: 60}}
    readiness-check: {cmd: 'test -d "/data/node@$(hostname)"', interval: 1, timeout: 20}
backups:
  dump:
    pod: db
    to: archive
    command: tar -c -C /data "node@$(hostname)"
    restore: tar -x -C /data
    verify:
      command: test -s "/data/node@$HOSTNAME/rows" -a "$(hostname -i)" = 127.0.0.1
"""


def write_server(cluster):
    files = {"server.sh": SERVER, **accounts("app", "/")}
    programs = (*PROGRAMS, "hostname", "rm", "tar")
    write_image(cluster.layout.images / "db.tar", files, {"Cmd": ["sh", "/server.sh"]}, programs)


def inside(service, command, instance="db-0"):
    service.wait_well()
    return holdfast(service.url, "exec", instance, "--", "sh", "-c", command).strip()


def update(service, tmp_path, hostname):
    (tmp_path / "svc.yml").write_text(SVC_YML.replace("HOSTNAME\n", f"hostname: {hostname}\n"))
    holdfast(service.url, "update", "start", str(tmp_path / "svc.yml"), "--yes", *WATCH)


@pytest.fixture
def two_agents(cluster_factory):
    cluster = cluster_factory(ClusterSpec(agents=2, launcher="linux"))
    write_server(cluster)
    return cluster


def test_a_server_finds_its_data_after_a_move_and_a_restore(two_agents, tmp_path):
    svc_yml = SVC_YML.replace("HOSTNAME\n", "hostname: db-{index}.test\n")
    with start(two_agents, tmp_path, svc_yml) as service:
        assert inside(service, f"echo row >{ROWS}; cat /data/hook") == "db-0.test"
        source = service.instances()["db-0"]["agent"]
        assert inside(service, NAMES) == f"db-0.test db-0.test db-0.test {source}"
        holdfast(service.url, "backup", "now", *WATCH)
        holdfast(service.url, "backup", "verify", *WATCH)

        assert "host name" not in holdfast(service.url, "pod", "move", "db-0", *WATCH)
        (target,) = {agent.ip for agent in two_agents.agents} - {source}
        assert inside(service, f"cat {ROWS}; hostname -i; rm {ROWS}") == f"row\n{target}"

        (backup,) = backups_of(service)
        assert backup["verified"]
        assert "host name" not in holdfast(service.url, "restore", backup["id"], "--yes", *WATCH)
        assert inside(service, f"cat {ROWS}") == "row"


def test_a_pod_without_the_key_is_warned_and_can_keep_the_name_that_it_had(two_agents, tmp_path):
    with start(two_agents, tmp_path, SVC_YML.replace("HOSTNAME\n", "\n")) as service:
        name = inside(service, f"echo row >{ROWS}; hostname")
        source = service.instances()["db-0"]["agent"]
        assert inside(service, "hostname -i") == source
        holdfast(service.url, "backup", "now", *WATCH)
        warning = f"The host name of db-0 CHANGES when it leaves {source}"
        for command in (
            ("pod", "move", "db-0"),
            ("maintenance", "start", source, "--move"),
            ("restore", "latest"),
        ):
            assert warning in holdfast(service.url, *command, "--dry-run")

        assert holdfast(service.url, "pod", "move", "db-0", *WATCH).count(warning) == 2
        assert inside(service, f"test -e {ROWS} || echo empty") == "empty"
        update(service, tmp_path, name)
        target = service.instances()["db-0"]["agent"]
        assert inside(service, f"cat {ROWS}; hostname -i") == f"row\n{target}"

        update(service, tmp_path, "other")
        question = holdfast(service.url, "restore", "latest", "--dry-run")
        assert f"made under the host name {name}, but db-0 gets the name other" in question
        result = holdfast(service.url, "restore", "latest", "--yes", *WATCH)
        assert f"It was {name}, and is other" in result


@pytest.mark.parametrize("user", ["root", "nobody"])
def test_each_instance_has_its_name_in_any_network(tmp_path, user):
    small = {"image": "db", "cpus": 0.2, "memory": 64, "min-ready-secs": 0, "kill-grace-period": 1}
    check = {"cmd": 'test "$(hostname)" = "$HOSTNAME"', "interval": 1, "timeout": 20}
    small |= {"cmd": "hostname >seen; exec sleep 100000", "readiness-check": check}
    pods = {
        "db": {**small, "count": 2, "hostname": ["old", "db-{index}"]},
        "bridged": {**small, "hostname": "inner", "networks": {"mesos-bridge": {}}},
    }
    svc_yml = json.dumps({"name": "demo", "scheduler": {"user": user}, "pods": pods})
    bridge = cni_network(tmp_path / "bridge", "mesos-bridge")
    spec = ClusterSpec(agents=1, launcher="linux", agent_settings=(bridge,))
    with tempfile.TemporaryDirectory() as folder:  # only root can enter the folders of pytest
        os.chmod(folder, 0o711)
        with running(Path(folder, "cluster"), spec) as cluster:
            write_server(cluster)
            (agent,) = cluster.agents
            with start(cluster, tmp_path, svc_yml) as service:
                for instance, name, address in (
                    ("db-0", "old", agent.ip),
                    ("db-1", "db-1", agent.ip),
                    ("bridged-0", "inner", PREFIX),
                ):
                    found = inside(service, f"{NAMES}; cat seen", instance)
                    assert found.startswith(f"{name} {name} {name} {address}")
                    assert found.endswith(f"\n{name}")
