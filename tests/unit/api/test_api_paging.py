"""Pages of long lists: the worst is on the first, the rest is counted, and nothing is lost."""

import threading
from dataclasses import replace

import pytest
from fastapi.testclient import TestClient

from holdfast.api.routes import endpoints, explain, health
from holdfast.core.plans.explain import Explanation
from holdfast.core.records.plan import PlanStatus
from holdfast_executor.contract.volume_use import VolumeUse
from tests.unit.api.many import ManySource
from tests.unit.api.page_views import large
from tests.unit.api.pictures import Source, all_well, framework
from tests.unit.api.serving import client_of, multi_app, single_app

DOWN = [f"etcd-{n}" for n in range(0, 500, 100)]
REFUSALS = {f"host-{n:03}": "hostname:UNIQUE: taken" for n in range(200)} | {"small": "cpus: 0.5"}


def waiting(count=30):
    """So many instances have no place, and each of 201 agents has refused them."""
    view = large(100)
    names = [f"etcd-{n}" for n in range(100 - count, 100)]
    why = Explanation("it waits until an offer fits", REFUSALS)
    return replace(
        view,
        pods={name: pod for name, pod in view.pods.items() if name not in names},
        explanations={**view.explanations, **dict.fromkeys(names, why)},
        starting_since=dict.fromkeys(names, view.taken_at - 600),
    )


def many(count, unwell):
    views = [large(3) if number in unwell else all_well() for number in range(count)]
    named = (replace(v, service=replace(v.service, name=f"db{n}")) for n, v in enumerate(views))
    return framework(*named)


@pytest.fixture(scope="module")
def client():
    view = large(500)
    return client_of(
        Source(
            replace(view, maintenance=replace(view.maintenance, down=dict.fromkeys(DOWN, False)))
        )
    )


def names(items, key="name"):
    return [each[key] for each in items]


LISTS = {
    "status": lambda body: names(body["instances"]),
    "instances": lambda body: names(each for pod in body["pods"] for each in pod["instances"]),
    "explain": lambda body: names(body["pods"]),
    "volumes": lambda body: names(body, "id"),
    "agents": lambda body: names(body["agents"], "id"),
    "plans/deploy": lambda body: names(body["phases"][0]["steps"]),
}


@pytest.mark.parametrize("path", LISTS)
def test_the_pages_together_have_each_item_once(client, path):
    whole = LISTS[path](client.get(f"/v1/{path}").json())
    limit = len(whole) // 3 + 1
    answers = [client.get(f"/v1/{path}?limit={limit}&offset={n * limit}") for n in range(4)]
    pages = [LISTS[path](each.json()) for each in answers]
    assert (len(pages[0]), pages[3]) == (limit, [])
    assert sorted(name for page in pages for name in page) == sorted(whole)
    if path != "plans/deploy":  # each phase has its `counts`
        assert {each.headers["x-total-count"] for each in answers} == {str(len(whole))}


@pytest.mark.parametrize("path", LISTS)
@pytest.mark.parametrize("query", ["limit=-1", "offset=x", "limit=1000001"])
def test_a_bad_number_is_refused(client, path, query):
    assert client.get(f"/v1/{path}?{query}").status_code == 400


@pytest.mark.parametrize("path", ["status", "instances"])
def test_the_first_page_has_the_problems_and_filters_find_any_instance(client, path):
    def listed(query):
        return LISTS[path](client.get(f"/v1/{path}?{query}").json())

    assert listed("limit=5") == listed("match=DOWN") == DOWN
    assert listed("match=etcd-499") == ["etcd-499"]
    assert listed("instance=etcd-7&instance=etcd-4&instance=none") == ["etcd-4", "etcd-7"]


def test_a_filter_changes_neither_the_verdict_nor_the_counts(client):
    for path, keys in {"status": ("states", "pods"), "conditions": ("severities",)}.items():
        whole, part = (client.get(f"/v1/{path}{query}").json() for query in ("", "?match=none"))
        assert whole["verdict"] != "healthy"
        for key in ("verdict", "counts", *keys):
            assert part[key] == whole[key]
    status = client.get("/v1/status?limit=0").json()
    assert (status["states"], status["left_out"]) == ({"down": 5, "running": 495}, 500)


def test_many_instances_with_one_problem_do_not_hide_another_one():
    client = client_of(Source(replace(waiting(), paused={"etcd-50": frozenset({"server"})})))
    for path in ("status", "explain"):
        assert "etcd-50" in LISTS[path](client.get(f"/v1/{path}?limit=10").json())
    body = client.get("/v1/conditions?limit=1").json()
    assert sorted(names(body["conditions"], "code")) == sorted(body["counts"])
    assert body["counts"]["instance-stalled"] == 30
    rest = client.get("/v1/conditions?match=instance-stalled&offset=25")
    assert (len(rest.json()["conditions"]), rest.headers["x-total-count"]) == (5, "30")


def test_agents_that_are_left_out_are_counted_and_a_rare_rule_is_listed():
    client = client_of(Source(waiting()))
    body = client.get("/v1/explain/etcd-99?agents=3").json()
    assert sorted(body["agents"]) == ["host-000", "host-001", "small"]
    assert body["agents_by_rule"] == {"hostname:UNIQUE": 200, "cpus": 1}
    whole = client.get("/v1/explain/etcd-99").json()
    assert (whole["agents"], "agents_by_rule" in whole) == (REFUSALS, False)


def test_a_huge_explanation_is_sent_in_pieces_with_the_same_bytes(monkeypatch):
    client = client_of(Source(waiting()))
    at_once = client.get("/v1/explain")
    monkeypatch.setattr(explain, "AGENTS_AT_ONCE", 100)
    pieces = client.get("/v1/explain")
    assert ("content-length" in at_once.headers, "content-length" in pieces.headers) == (
        True,
        False,
    )
    assert pieces.content == at_once.content


def test_a_page_has_only_some_notes():
    client = client_of(Source(replace(all_well(), operator_notes=[f"note {n}" for n in range(50)])))
    assert len(client.get("/v1/explain").json()["notes"]) == 50
    *some, last = client.get("/v1/explain?limit=5").json()["notes"]
    assert (len(some), last.partition(":")[0]) == (20, "and 30 more notes")


def test_a_page_of_a_plan_has_the_open_steps_and_counts_all():
    view = large(50)
    (phase,) = view.plans[0].phases
    steps = (*phase.steps[:-1], replace(phase.steps[-1], status=PlanStatus.STARTING))
    deploy = replace(view.plans[0], phases=(replace(phase, steps=steps),))
    client = client_of(Source(replace(view, plans=(deploy,))))
    (shown,) = client.get("/v1/plans/deploy?limit=1").json()["phases"]
    assert names(shown["steps"], "status") == ["STARTING"]
    assert shown["counts"] == {"COMPLETE": 49, "STARTING": 1}


def test_the_recovery_of_some_instances(client):
    whole, some = (client.get(f"/v1/recover{q}").json() for q in ("", "?instance=etcd-100"))
    assert names(whole["waiting"]) == DOWN
    assert some["waiting"] == whole["waiting"][1:2]
    assert names(some["failures"], "pod") == ["etcd-100"]


def test_metrics_with_a_limit_keep_each_condition_and_count_the_rest():
    client = client_of(Source(waiting()))
    whole, some = (
        client.get(f"/v1/metrics/prometheus{query}").text.splitlines() for query in ("", "?limit=2")
    )
    assert [sum('code="instance-stalled"' in e for e in lines) for lines in (whole, some)] == [
        30,
        2,
    ]
    assert not any("left_out" in line for line in whole)
    assert 'holdfast_left_out{kind="error instance-stalled",service="etcd"} 28.0' in some


def test_metrics_with_a_limit_have_the_fullest_volume():
    view = all_well()
    sizes = {
        pod.reservation.volumes[0].id: 400.0 if pod.index == 1 else 5.0
        for pod in view.pods.values()
    }
    used = {id_: VolumeUse(size, 9000.0, 8000.0) for id_, size in sizes.items()}
    text = (
        client_of(Source(replace(view, volume_use=used))).get("/v1/metrics/prometheus?limit=1").text
    )
    (line,) = (each for each in text.splitlines() if each.startswith("holdfast_volume_used_bytes"))
    assert 'pod_instance="etcd-1"' in line


def test_of_many_services_the_worst_are_listed_and_all_are_counted():
    client = TestClient(multi_app(ManySource(view=many(30, {17})), names=("testserver",)))
    body = client.get("/v1/status?services=2").json()
    assert (names(body["services"], "service"), body["left_out"]) == (["db17", "db0"], 28)
    assert body["verdicts"] == {body["verdict"]: 1, "healthy": 29}
    assert names(client.get("/v1/status?match=db29").json()["services"], "service") == ["db29"]
    earlier_command_line = client.get("/v1/status?limit=10").json()
    assert len(earlier_command_line["services"]) == 30


def test_names_are_listed_again_only_after_a_change(monkeypatch):
    calls, listing = [], endpoints.names_of
    monkeypatch.setattr(endpoints, "names_of", lambda *a: calls.append(a) or listing(*a))
    source = Source(all_well())
    client = client_of(source)
    first = client.get("/v1/names").json()
    source.view = replace(source.view, taken_at=source.view.taken_at + 1)
    assert (client.get("/v1/names").json(), len(calls)) == (first, 1)
    source.view = replace(source.view, pods={})
    assert client.get("/v1/names").json() != first


def test_a_command_is_answered_while_a_long_answer_is_computed(monkeypatch):
    begun, may_end, judge = threading.Event(), threading.Event(), health.all_conditions

    def slow(*arguments):
        begun.set()
        assert may_end.wait(20)
        return judge(*arguments)

    monkeypatch.setattr(health, "all_conditions", slow)
    with TestClient(single_app(Source(), names=("testserver",))) as client:
        reader = threading.Thread(target=client.get, args=["/v1/health"])
        reader.start()
        assert begun.wait(20)
        assert client.post("/v1/pod/etcd-0/restart").status_code == 200
        assert reader.is_alive()
        may_end.set()
        reader.join()
