"""Runs the guides on access, encryption, policy and signed images, and the moves of instances."""

import json
from hashlib import sha256
from secrets import token_hex

import pytest

from holdfast.upgrade.migration import COPY
from holdfast_playground.cluster import ClusterSpec
from tests.cluster.security.test_credentials import ZKCLI
from tests.guides import Terminal, block, commands, script
from tests.images.apps import needs_images
from tests.loop_disks import needs_loop_disks
from tests.registry import Registry, kept_local
from tests.services import makers

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

SERVICE = """
name: customers
pods:
  db:
    count: 1
    volume: {path: data, type: ROOT, size: 16}
    tasks:
      server: {goal: RUNNING, cmd: exec sleep 100000, cpus: 0.1, memory: 32}
"""
CERTIFICATE = "memory: 32, transport-encryption: [{name: server, type: TLS}]"


def in_zookeeper(terminal, text):
    return terminal.run(f"{ZKCLI} -server $FRAMEWORK_ZOOKEEPER", terminal.replaced(text), (0, 1))


@needs_images
def test_access_and_compliance(cluster_factory, tmp_path):
    cluster = cluster_factory(ClusterSpec(agents=1, region="eu-central"))
    with Terminal.beside(cluster, tmp_path) as terminal:
        mount = "    host-volumes: {ssl: {host-path: /etc/ssl, container-path: ssl, mode: RO}}\n"
        terminal.write("svc.yml", SERVICE.replace("count: 1", "count: 3") + mount)
        policy = "classes: {personal: {regions: [eu-central], services: [customers]}}\n"
        terminal.write("policy.yml", policy)
        terminal.own[" ..."] += " --policy policy.yml"
        terminal.paste("security", "--zookeeper-auth-file")
        terminal.settle()
        assert "Insufficient permission" in in_zookeeper(terminal, "ls /holdfast/customers")

        terminal.paste("guardrails", "$ holdfast compliance", codes=(12,))
        report, digest = commands("guardrails", "sha256sum")
        terminal.run(report, codes=(12,))
        in_force = json.loads(terminal.read("compliance.json"))["policy_sha256"]
        assert terminal.run(digest).split()[0] == in_force

        token = token_hex(32)
        known = {"sha256": sha256(token.encode()).hexdigest(), "role": "read-only"}
        terminal.write("credentials.yml", json.dumps({"tokens": {"prometheus": known}}))
        terminal.own[" ..."] += " --zookeeper-auth-file zookeeper-auth"
        terminal.paste("security", "openssl req")
        terminal.paste("security", "--api-tls-cert")
        ask = (
            "curl -so /dev/null -w '%{http_code}' --cacert cert.pem https://10.0.0.5:8080/v1/plans"
        )
        assert terminal.run(ask) == "401"
        assert terminal.run(f"{ask} -H 'Authorization: Bearer {token}'") == "200"


@needs_loop_disks
def test_an_encrypted_volume_is_moved_and_shredded(cluster_factory, tmp_path):
    cluster = cluster_factory(ClusterSpec(agents=2, agent_disk_mb=512))
    with Terminal.beside(cluster, tmp_path) as terminal:
        service = SERVICE.replace("size: 16", "size: 16, encryption: true")
        service = service.replace("memory: 32", CERTIFICATE)
        terminal.write("svc.yml", service + block("maintenance", "hooks:").text)
        terminal.own[" ..."] += " --credentials-dir credentials"
        make_key, start = commands("encryption", "--volume-keys-dir")
        terminal.run(make_key)
        terminal.run(start)
        terminal.run("export HOLDFAST_TOKEN=$(cat credentials/token)")
        terminal.settle()
        terminal.until("holdfast volumes list", r"in-use .* encrypted")

        terminal.paste("maintenance", "pod move db-0 --watch")
        volume, host = terminal.until(
            "holdfast volumes list", r"(\w+) +in-use +db-0 +(\S+)"
        ).groups()
        terminal.own |= {"10.0.0.7": host, "e19fd42d8f5b49b0bb3328b8f9db19f0": volume}
        terminal.paste("maintenance", "10.0.0.7 --move")
        assert f"was at {host}" in terminal.run("holdfast exec db-0 -- cat data/moved")

        cluster.agent_kill(next(agent.number for agent in cluster.agents if agent.ip == host))
        key = tmp_path / f"keys/customers/{volume}.key"
        assert "sealed" in key.read_text()
        shred, forget = commands("encryption", "--shred")
        terminal.run(shred, answer=volume)
        assert "sealed" not in key.read_text()
        terminal.run(forget, answer="y")
        assert volume not in terminal.run("holdfast volumes list")

        login = terminal.read("credentials/zookeeper-auth").strip()
        terminal.own |= {"USER:PASSWORD": login, "SERVICE": "customers", "etcd": "customers"}
        a_copy_of_converted_state_is_deleted(terminal)
        terminal.stop_scheduler()
        terminal.run("openssl rand -hex 32 > state.key")
        in_zookeeper(terminal, script("encryption", "addauth"))
        terminal.run(start)
        terminal.until("holdfast conditions", "volume-key-missing")


def a_copy_of_converted_state_is_deleted(terminal):
    log_in, copy = "addauth digest USER:PASSWORD", f"/holdfast/SERVICE/{COPY}1.framework"
    create = f"{log_in}\ncreate {copy.rpartition('/')[0]}\ncreate {copy}"
    assert terminal.replaced(f"Created {copy}") in in_zookeeper(terminal, create)
    deleted = in_zookeeper(terminal, script("downgrading", "deleteall") + f"ls {copy}")
    assert terminal.replaced(f"Node does not exist: {copy}") in deleted


@needs_images
def test_signed_images(cluster_factory, tmp_path):
    with Registry(tmp_path / "registry") as registry, kept_local() as proxy:
        settings = {"MESOS_DOCKER_REGISTRY": registry.url}
        cluster = cluster_factory(ClusterSpec(agents=1, agent_settings=(settings,)))
        with Terminal.beside(cluster, tmp_path) as terminal:
            cosign = makers.conda("cosign=3.0.4") / "bin/cosign"
            offline = f"HOME=$PWD COSIGN_PASSWORD= HTTP_PROXY={proxy} HTTPS_PROXY={proxy}"
            terminal.own |= {
                "cosign ": f"{offline} {cosign} ",
                "registry.example.org": registry.host,
            }

            def release(version):
                terminal.own["sha256:DIGEST"] = registry.push("queue:1", version, runs=True)
                terminal.paste("signed-images", "--tlog-upload=false")

            terminal.paste("signed-images", "generate-key-pair")
            release("one")
            # Trivy would download its database.
            policy, _scanner = block("signed-images", "signed-by").text.split("  scanner:")
            terminal.write("policy.yml", policy)
            terminal.write("svc.yml", f"{SERVICE}    image: registry.example.org/queue:1\n")
            terminal.run("holdfast-scheduler svc.yml --policy policy.yml ...")
            terminal.settle()
            release("two")
            output = terminal.paste("signed-images", "--pull")
            assert f"{terminal.own['sha256:DIGEST']}, signed" in output
            terminal.until("holdfast exec db-0 -- sh -c 'cd /; cat etc/version'", r"\Atwo")
