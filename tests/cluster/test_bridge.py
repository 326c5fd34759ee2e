"""Pods in a bridge network: clients use the agent's ports, and checks those of the container."""

import json

import pytest
import requests

from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster.cni_plugin import cni_network
from tests.cluster.running_service import Scheduler, wait_until

OBSTACLE = obstacle_to_linux()
pytestmark = [pytest.mark.slow, pytest.mark.skipif(OBSTACLE is not None, reason=str(OBSTACLE))]

SERVICE = """\
name: bridged
scheduler:
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
pods:
  web:
    count: 2
    min-ready-secs: 0
    networks: {mesos-bridge: }
    tasks:
      server:
        goal: RUNNING
        cpus: 0.1
        memory: 128
        cmd: |
          printf %s "$ADDRESS" > address
          python3 -m http.server --bind 127.0.0.1 81 &
          exec python3 -m http.server --bind "$MESOS_CONTAINER_IP" 80
        derived-env: {ADDRESS: "$POD_HOSTNAME:$PORT_WEB"}
        ports:
          web: {port: 0, container-port: 80, advertise: true}
          dns: {port: 0, container-port: 53, protocol: udp, advertise: true}
        readiness-check: {http: {port: web, path: /address}, interval: 1}
        health-check: {tcp: 81, interval: 2}
"""


def test_instances_on_one_agent_have_the_same_container_ports(tmp_path):
    (tmp_path / "svc.yml").write_text(SERVICE)
    bridge = cni_network(tmp_path / "bridge", "mesos-bridge")
    spec = ClusterSpec(agents=1, launcher="linux", agent_settings=(bridge,))
    with (
        running(tmp_path / "cluster", spec, keep_logs=True) as cluster,
        Scheduler(cluster, tmp_path / "svc.yml", tmp_path).start() as scheduler,
    ):
        scheduler.wait_well()
        wait_until("all checks pass", lambda: "check" not in str(scheduler.get("health")["counts"]))
        web, dns = (scheduler.get(f"endpoints/{name}")["address"] for name in ("web", "dns"))
        assert len({*web, *dns}) == 4
        assert [requests.get(f"http://{at}/address", timeout=30).text for at in web] == web
        asked = [json.loads(p.read_text()) for p in tmp_path.glob("bridge/state/asked-*")]
        mapped = (each["org.apache.mesos"]["network_info"]["port_mappings"] for each in asked)
        udp = {"host_port": int(dns[0].split(":")[1]), "container_port": 53, "protocol": "udp"}
        assert any(udp in each for each in mapped)
