"""Endpoints that follow the leader, and their forms for load balancers and Prometheus."""

from collections.abc import Mapping
from dataclasses import replace

import pytest
from fastapi.testclient import TestClient

from holdfast.core.instances.replace import RESTARTED_BY_OPERATOR
from holdfast.core.records.pods import Pod
from holdfast.discovery.leader_watch import Undecided
from holdfast.mesos.messages import TaskState
from holdfast.service.extra_model import EndpointSpec, RoleCheck
from tests.unit.api.pictures import SERVICE, Source, pod, task, well
from tests.unit.api.serving import client_of

PRIMARY = EndpointSpec("primary", pod="etcd", port="peer", role=RoleCheck("http://a/"))
SEEDS = EndpointSpec("seeds", pod="etcd")


class Told:
    """Says who leads."""

    def __init__(self, leader: str | None) -> None:
        self._leader = leader

    def leader(self, service: str, endpoint: str) -> str | None:
        assert (service, endpoint) == (SERVICE.name, "primary")
        if self._leader == "unknown":
            raise Undecided(endpoint)
        return self._leader


def client(leader: str | None = None, pods: Mapping[str, Pod] | None = None) -> TestClient:
    view = replace(well(), service=replace(SERVICE, endpoints=(PRIMARY, SEEDS)))
    view = replace(view, pods=pods) if pods is not None else view
    return client_of(Source(view), leaders=Told(leader))


def servers(api: TestClient, endpoint: str) -> list[str]:
    """The addresses that Traefik is told for TCP."""
    told = api.get(f"/v1/endpoints/{endpoint}?format=traefik").json()
    (service,) = told["tcp"]["services"].values()
    return [each["address"] for each in service["loadBalancer"]["servers"]]


def test_it_has_the_address_of_the_leader() -> None:
    api = client("etcd-1")
    assert api.get("/v1/endpoints/primary").json()["address"] == ["10.0.0.2:2380"]
    assert api.get("/v1/primary").json() == {"primary": ["10.0.0.2:2380"]}
    assert servers(api, "primary") == ["10.0.0.2:2380"]
    assert client(None).get("/v1/endpoints/primary").json() == {"address": [], "dns": []}


@pytest.mark.parametrize(
    "path",
    [
        *("endpoints/primary", "primary", "endpoints/primary?format=traefik"),
        *("endpoints/primary?format=haproxy", "endpoints?format=traefik"),
    ],
)
def test_clients_keep_the_last_address_until_the_leader_is_known(path: str) -> None:
    """After a start of the scheduler an empty list would take away a server that is well."""
    answer = client("unknown").get(f"/v1/{path}")
    assert answer.status_code == 503
    assert "until then, use the last address" in answer.json()["message"]


def test_an_instance_leaves_before_it_is_stopped() -> None:
    """The view with `stopping` is there before the kill is sent: see the engine's cycle."""
    stopping = replace(task(TaskState.RUNNING), stop_cause=RESTARTED_BY_OPERATOR)
    api = client("etcd-0", {"etcd-0": pod(0, stopping), "etcd-1": pod(1)})
    assert api.get("/v1/endpoints/primary").json()["address"] == []
    assert api.get("/v1/endpoints/peer").json()["address"] == ["10.0.0.2:2380"]
    assert servers(api, "peer") == ["10.0.0.2:2380"]
    assert api.get("/v1/seeds").json()["seeds"] == ["10.0.0.1", "10.0.0.2"], "seeds are for peers"


def test_it_comes_back_when_it_is_ready() -> None:
    unready = replace(task(TaskState.RUNNING), ready=False)
    api = client(pods={"etcd-0": pod(0, unready), "etcd-1": pod(1)})
    assert servers(api, "peer") == ["10.0.0.2:2380"]


def test_servers_stay_that_mesos_has_lost_sight_of() -> None:
    """A master that loses all agents must not take all servers from all load balancers."""
    lost = task(TaskState.UNREACHABLE)
    api = client(pods={"etcd-0": pod(0, lost), "etcd-1": pod(1, lost)})
    assert servers(api, "peer") == ["10.0.0.1:2380", "10.0.0.2:2380"]
    api = client(pods={"etcd-0": pod(0, lost), "etcd-1": pod(1)})
    assert servers(api, "peer") == ["10.0.0.2:2380"], "clients without checks would try in vain"


def test_a_leader_stays_while_it_answers() -> None:
    api = client("etcd-0", {"etcd-0": pod(0, task(TaskState.UNREACHABLE)), "etcd-1": pod(1)})
    assert servers(api, "primary") == ["10.0.0.1:2380"]


def test_a_service_without_servers_remains() -> None:
    """Otherwise Traefik forgets its routers, and clients are told that there is no such page."""
    assert servers(client(None), "primary") == []


def test_haproxy_gets_a_section_for_each_endpoint() -> None:
    api = client("etcd-1")
    assert api.get("/v1/endpoints/primary?format=haproxy").text == (
        "backend team__etcd.prod-primary\n    server etcd-1 10.0.0.2:2380 check"
        " on-marked-down shutdown-sessions\n"
    )
    every = api.get("/v1/endpoints?format=haproxy").text
    assert [line for line in every.splitlines() if line.startswith("backend")] == [
        f"backend team__etcd.prod-{name}" for name in ("client", "peer", "primary")
    ]


def test_prometheus_gets_instances_that_are_down_too() -> None:
    pods = {"etcd-0": pod(0, task(TaskState.FAILED)), "etcd-1": pod(1)}
    told = client("etcd-1", pods).get("/v1/endpoints/primary?format=prometheus").json()
    assert [(each["targets"], each["labels"]) for each in told] == [
        (
            [f"10.0.0.{index + 1}:2380"],
            {
                "__meta_holdfast_service": "/team/etcd.prod",
                "__meta_holdfast_pod": f"etcd-{index}",
                "__meta_holdfast_leader": leads,
            },
        )
        for index, leads in enumerate(("false", "true"))
    ]


@pytest.mark.parametrize(
    ("path", "message"),
    [
        ("primary?format=consul", "expected one of traefik, haproxy, prometheus"),
        ("seeds?format=traefik", "'seeds' has no port"),
    ],
)
def test_faults(path: str, message: str) -> None:
    answer = client("etcd-0").get(f"/v1/endpoints/{path}")
    assert answer.status_code == 400
    assert message in answer.json()["message"]
