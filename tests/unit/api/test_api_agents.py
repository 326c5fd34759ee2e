"""GET /v1/agents: the master's machines, and what the records have on them."""

from concurrent.futures import Future
from dataclasses import replace
from types import SimpleNamespace

import pytest
from fastapi.testclient import TestClient
from immutables import Map

from holdfast.api.routes import hosts
from holdfast.api.routes.agents import _without
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.disruption.outage import LossKind, Outage
from holdfast.core.plans.explain import Explanation
from holdfast.core.records.maintenance import Cordon, InverseOfferAnswer, MaintenanceWindow
from holdfast.core.view import MaintenanceState, MesosLink
from holdfast.service.extra_model import ClientSpec
from tests.unit.api.agents import ListedAgents, listed
from tests.unit.api.many import ManySource
from tests.unit.api.pictures import NOW, SERVICE, Source, framework, well
from tests.unit.api.serving import multi_app, single_app

QUORUM = replace(SERVICE, pods=(replace(SERVICE.pods[0], min_serving_copies=2),))


def client(view=None, **context):
    return TestClient(single_app(Source(view), names=["testserver"], **context))


def by_host(http):
    return {each["host"]: each for each in http.get("/v1/agents").json()["agents"]}


def test_machines_without_anything_of_the_service_are_listed_with_their_room():
    found = by_host(client(agents=ListedAgents(listed(1), listed(4))))
    assert found["host-4"]["room"] == {"cpus": 3.0, "mem_mb": 4096.0, "disk_mb": 10240.0}
    assert (found["host-4"]["instances"], found["host-4"]["zone"]) == ([], "zone-4")
    assert found["host-1"]["instances"] == ["etcd-0"]
    assert [(v["id"], v["used_mb"]) for v in found["host-1"]["volumes"]] == [("volume-0", 200)]
    assert (found["host-2"]["state"], found["host-2"]["room"]) == ("unreachable", None)
    assert [each["state"] for each in found["host-7"]["volumes"]] == ["retired"]
    assert [each["state"] for each in found["host-9"]["volumes"]] == ["quarantined"]


def test_an_agent_that_offers_nothing_has_no_room():
    told = ListedAgents(
        listed(1, active=False),
        listed(2, deactivated=True),
        listed(3, deactivated=True, drain_info={"state": "DRAINED"}),
        recovered=[listed(4)["agent_info"]],
    )
    found = [by_host(client(agents=told))[f"host-{n}"] for n in (1, 2, 3, 4)]
    assert [a["state"] for a in found] == ["disconnected", "deactivated", "drained", "recovering"]
    assert not any(each["room"] for each in found)


def test_without_the_master_the_records_answer():
    http = client(replace(well(), unreachable_agents=Map({"agent-2": NOW})))
    assert "not connected" in http.get("/v1/agents").json()["master_error"]
    found = by_host(http)
    assert (found["host-1"]["state"], found["host-2"]["state"]) == ("unknown", "unreachable")
    assert http.get("/v1/agents?host=host-4").json()["agents"] == [], "it may well exist"


def test_a_master_that_hangs_does_not_hold_up_the_answer(monkeypatch):
    monkeypatch.setattr(hosts, "MASTER_SECONDS", 0.01)
    silent, never = ListedAgents(), Future()
    silent.machines = lambda max_age: never
    body = client(agents=silent).get("/v1/agents").json()
    assert "has not answered" in body["master_error"]
    assert body["agents"]
    assert not never.cancelled(), "others wait for the same answer"


def test_one_host():
    http = client(agents=ListedAgents(listed(1)))
    for name in ("host-1", "agent-1"):
        assert [a["id"] for a in http.get(f"/v1/agents?host={name}").json()["agents"]] == [
            "agent-1"
        ]
    assert http.get("/v1/agents?host=nowhere").status_code == 404


def test_maintenance():
    answers = {
        "agent-2": InverseOfferAnswer(MaintenanceWindow("agent-2", NOW, None), "host-2", "too many")
    }
    cordons = {host: Cordon(host, NOW) for host in ("host-1", "host-7")}
    found = by_host(client(replace(well(), maintenance=MaintenanceState(cordons, answers))))
    kinds = [found[f"host-{n}"]["maintenance"] for n in (1, 2, 7, 9)]
    assert kinds == ["stopping", "refused", "stopped", None]


def test_the_check_says_the_same_also_for_many_services():
    views = replace(well(), service=replace(QUORUM, name="db")), well()
    http = TestClient(multi_app(ManySource(view=framework(*views)), names=["testserver"]))
    without = by_host(http)["host-1"]["without_it"]
    assert without["down"] == ["db: etcd-0", "/team/etcd.prod: etcd-0"]
    assert without["text"] == (
        "a service would be down: db: 1 of 3 instances of etcd would serve, which is no majority"
    )
    check = http.get("/v1/maintenance/check?hosts=host-1").json()
    assert (check["service_down"], check["outages"]) == (True, without["outages"])


def test_only_the_services_that_would_be_down_are_named_as_down():
    def losing(*loss):
        return SimpleNamespace(
            serving_among=lambda _: {}, outages_without=lambda _: [Outage(*loss)]
        )

    serving = {
        "etcd": losing(LossKind.LEADER, False, "etcd-1 leads"),
        "pg": losing(LossKind.LAST_INSTANCE, True, "pg-0 is alone"),
    }
    found = _without(serving, {"etcd": [], "pg": []}, ["pg: pg-0 is moving"])
    assert found["text"] == (
        "a service would be down: pg: pg-0 is alone. Also, etcd: etcd-1 leads; pg: pg-0 is moving"
    )


@pytest.mark.parametrize("connected", [True, False])
def test_an_instance_on_a_disconnected_agent_does_not_count_as_serving(connected):
    service = replace(SERVICE, clients=(ClientSpec("ctl", "etcd", "member", "etcdctl"),))
    told = ListedAgents(listed(1, active=connected), listed(2))
    http = client(replace(well(), service=service), agents=told)
    assert by_host(http)["host-2"]["without_it"]["service_down"] is not connected
    check = http.get("/v1/maintenance/check?hosts=host-2").json()
    assert (check["safe"], check["service_down"]) == (connected, not connected)
    assert http.get("/v1/clients/choice").json()["instance"] == (
        "etcd-0" if connected else "etcd-1"
    )


def test_a_misspelt_host_is_named_and_gets_no_batch():
    http = client(agents=ListedAgents(listed(1), listed(2), listed(4)))
    wrong = {"host-22": "There is no host 'host-22'. Did you mean 'host-2'?"}
    assert http.get("/v1/maintenance/check?hosts=host-1,host-22").json()["misspelt"] == wrong
    assert "misspelt" not in http.get("/v1/maintenance/check?hosts=host-1,host-4").json()
    plan = http.get("/v1/maintenance/plan?hosts=host-1,host-22,host-4").json()
    assert (plan["misspelt"], plan["batches"][0]["hosts"]) == (wrong, ["host-4", "host-1"])


@pytest.mark.parametrize("doubt", [{"unready": ["etcd-0"]}, {"overdue_reports": {"etcd-0": NOW}}])
def test_an_instance_that_is_not_ready_or_not_heard_of_does_not_count_as_serving(doubt):
    http = client(replace(well(), maintenance=MaintenanceState(**doubt)))
    found = by_host(http)
    assert [found[f"host-{n}"]["without_it"]["service_down"] for n in (1, 2)] == [False, True]
    assert http.get("/v1/maintenance/check?hosts=host-2").json()["service_down"] is True


def test_explain_names_agents_that_make_no_offers_to_an_instance_without_a_place():
    """Empty nodes that were not used went unmentioned (nomad 4347)."""
    refused = Explanation("no agent fits", {"host-1": "cpus"})
    view = replace(well(), explanations={"etcd-0": refused, "etcd-2": refused})
    view = replace(view, pods={"etcd-0": view.pods["etcd-0"]})
    http = client(view, agents=ListedAgents(listed(1), listed(4, deactivated=True), listed(5)))
    agents = {"host-1": "cpus", "host-4": "makes no offers: it is deactivated in Mesos"}
    assert http.get("/v1/explain/etcd-2").json()["agents"] == agents
    told = {each["name"]: each["agents"] for each in http.get("/v1/explain").json()["pods"]}
    assert (told["etcd-0"], told["etcd-2"]) == ({"host-1": "cpus"}, agents)


@pytest.mark.parametrize(
    ("changes", "vitals", "code"),
    [
        ({"connected": False}, {}, "mesos-disconnected"),
        ({"mesos_link": MesosLink(awaits_master=True)}, {}, "tasks-unconfirmed"),
        ({}, {"zookeeper_lost_since": NOW}, "zookeeper-lost"),
        ({}, {"now": NOW + 3600}, "scheduler-stalled"),
        ({}, {"now": NOW, "lagging_since": NOW - 4}, "the scheduler is behind"),
    ],
)
def test_nothing_is_safe_while_the_scheduler_learns_nothing(changes, vitals, code, monkeypatch):
    """The list of members showed the former state without a warning (patroni 1199)."""
    monkeypatch.setattr("holdfast.api.routes.hosts.CATCH_UP_SECONDS", 0.05)
    assert client(well()).get("/v1/maintenance/check?hosts=host-1").json()["safe"]
    http = client(replace(well(), **changes), vitals=lambda: Vitals(**vitals))
    body = http.get("/v1/maintenance/check?hosts=host-1").json()
    assert (body["safe"], code in body["problems"][0]) == (False, True)
