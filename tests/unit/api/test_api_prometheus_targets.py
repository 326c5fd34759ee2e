"""Prometheus keeps instances that are down.

Its docs/http_sd.md: each answer is the whole list. So a target that is left out has no `up == 0`.
"""

import shutil
from dataclasses import replace

import pytest
import requests

from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.core.instances.replace import RESTARTED_BY_OPERATOR
from holdfast.daemon.credentials_dir import create
from holdfast.mesos.messages import TaskState
from holdfast.service.extra_model import RoleCheck
from holdfast.service.model import PodSpec
from tests.cluster.running_service import wait_until
from tests.cluster.test_endpoints import documented, process
from tests.ports import free_port
from tests.unit.api.pictures import SERVICE, Source, pod, task, well
from tests.unit.api.serving import app_of, client_of, serving
from tests.unit.api.test_api_endpoints import PRIMARY, client, servers

FAILED = pod(0, task(TaskState.FAILED))


@pytest.mark.parametrize(
    "down", [FAILED, pod(0, task(stop_cause=RESTARTED_BY_OPERATOR)), replace(pod(0), tasks=())]
)
def test_an_advertised_port_is_listed_for_prometheus_but_not_for_clients(down):
    api = client(pods={"etcd-0": down})
    (group,) = api.get("/v1/endpoints/peer?format=prometheus").json()
    assert group["targets"] == ["10.0.0.1:2380"]
    assert api.get("/v1/endpoints/peer").json()["address"] == servers(api, "peer") == []


@pytest.mark.parametrize("endpoint", ["peer", "primary"])
def test_in_a_container_network_the_last_address_stays(monkeypatch, endpoint):
    monkeypatch.setattr(PodSpec, "uses_host_ports", False)
    api = client(pods={"etcd-0": pod(0, task(TaskState.FAILED, ip="10.9.0.7"))})
    (group,) = api.get(f"/v1/endpoints/{endpoint}?format=prometheus").json()
    assert group["targets"] == ["10.9.0.7:2380"]


def test_targets_stay_while_the_command_of_a_role_waits_for_permission(monkeypatch):
    endpoint = replace(PRIMARY, role=RoleCheck(command="true"))
    view = replace(well(), service=replace(SERVICE, endpoints=(endpoint,)), pods={"etcd-0": FAILED})
    monkeypatch.setattr(type(view.admission_policy), "allows", lambda *_: False)
    api = client_of(Source(view))
    (group,) = api.get("/v1/endpoints/primary?format=prometheus").json()
    assert group["labels"]["__meta_holdfast_leader"] == "false"
    assert len(api.get("/v1/endpoints?format=prometheus").json()) == 3


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("prometheus"), reason="needs prometheus")
def test_prometheus_reports_a_crashed_instance(tmp_path):
    held = FAILED.reservation
    ports = tuple(replace(each, number=free_port()) for each in held.ports)
    here = replace(FAILED, reservation=replace(held, ip="127.0.0.1", ports=ports))
    address = f"127.0.0.1:{free_port()}"

    def down():
        try:
            answer = requests.get(f"http://{address}/api/v1/query?query=up==0", timeout=10)
        except requests.ConnectionError:
            return []
        return answer.ok and [each["metric"]["pod"] for each in answer.json()["data"]["result"]]

    create(tmp_path / "credentials")
    known = CredentialsFile(tmp_path / "credentials/api-credentials")
    shutil.copy(tmp_path / "credentials/token", tmp_path)
    with serving(app_of(Source(replace(well(), pods={"etcd-0": here})), known)) as url:
        text = documented("prometheus.yml").replace("http://10.0.0.5:8080", url)
        assert url in text
        text = text.replace("# authorization", "authorization")
        (tmp_path / "yml").write_text(text.replace("/metrics?", "/peer?").replace("15s", "1s"))
        options = "--config.file=yml", "--storage.tsdb.path=tsdb", f"--web.listen-address={address}"
        with process(tmp_path, "prometheus", *options):
            assert wait_until("it is reported", down) == ["etcd-0"]
