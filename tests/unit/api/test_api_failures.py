"""What the API says of failed pod instances."""

import time
from dataclasses import replace

import pytest
from fastapi.testclient import TestClient

from holdfast.api.routes.health import health
from holdfast.core import operator_commands as od
from holdfast.core.records.causes import plain_cause
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import Phase, Plan, PlanStatus, Step
from holdfast.core.recovery.decision import RecoveryChoice, RecoveryDecision
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.view import View
from holdfast.core.volumes.proposed import ProposedGrowth
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Strategy
from tests.unit.api.pictures import (
    NOW,
    Source,
    all_well,
    backup,
    ordered_destroyed,
    plan,
    pod,
    task,
    well,
)
from tests.unit.api.serving import client_of


def client(source: Source) -> TestClient:
    return client_of(source, raise_server_exceptions=False)


def failed() -> View:
    """etcd-0 has failed, and so much else that an operator is asked."""
    reason = "agent host-1 is unreachable"
    verdicts = {
        "etcd-0": RecoveryDecision(
            "etcd-0", RecoveryChoice.ASK, reason, NOW - 5, cause=FailureCause.UNREACHABLE
        ),
        "etcd-1": RecoveryDecision("etcd-1", RecoveryChoice.REPLACE, reason, NOW - 5, NOW + 100),
    }
    return replace(well(), recovery_decisions=verdicts, disaster="2 of 3 were lost")


def test_failures_and_what_becomes_of_them() -> None:
    api = client(Source(failed()))
    body = api.get("/v1/failures").json()
    assert body["disaster"] == "2 of 3 were lost"
    asked, replaced = body["failures"]
    assert asked == {
        "pod": "etcd-0",
        "choice": "ask the operator",
        "reason": "agent host-1 is unreachable",
        "since": NOW - 5,
    }
    assert (replaced["choice"], replaced["deadline"]) == ("replace", NOW + 100)
    assert api.get("/v1/instances/etcd-0").json()["decision"] == asked
    assert "decision" not in api.get("/v1/instances/etcd-2").json()


def test_a_disaster_is_for_the_operator() -> None:
    api = client(Source(failed()))
    health = api.get("/v1/health")
    assert (health.status_code, health.json()["message"]) == (207, "disaster: 2 of 3 were lost")
    health = client(Source(replace(failed(), disaster=None))).get("/v1/health")
    assert health.status_code == 207
    assert health.json()["message"].startswith("etcd-0: ask the operator: agent host-1")
    text = api.get("/v1/metrics/prometheus").text
    assert 'holdfast_disaster{service="/team/etcd.prod"} 1.0' in text
    assert 'state="ask the operator"} 1.0' in text


def test_a_deployment_that_fails_again_and_again_is_not_called_well() -> None:
    first = task(
        TaskState.FAILED,
        ready=False,
        goal_reached_under=None,
        failure_count=1,
        message=plain_cause("exit code 1"),
    )
    for failures, status in ((1, 202), (2, 208)):
        pods = {**well().pods, "etcd-0": pod(0, replace(first, failure_count=failures))}
        answer = client(Source(replace(well(), pods=pods))).get("/v1/health")
        assert answer.status_code == status
    assert "etcd-0: member failed 2 times in a row (last: exit code 1)" in answer.json()["message"]


def test_without_failures_nothing_is_said() -> None:
    body = client(Source()).get("/v1/failures").json()
    assert body == {"service": "/team/etcd.prod", "failures": []}


def test_what_would_mend_it() -> None:
    paused = {"recovery": PlanOverrides("recovery", interrupted=True)}
    body = client(Source(replace(failed(), plan_overrides=paused))).get("/v1/recover").json()
    assert [each["action"] for each in body["actions"]] == [
        "plan continue recovery",
        "pod replace etcd-0",
    ]
    assert body["disaster"] == "2 of 3 were lost"
    assert body["retired_volumes"] == 1
    assert [each.get("loss", {}).get("pod") for each in body["actions"]] == [None, "etcd-0"]
    assert client(Source()).get("/v1/recover").json()["actions"] == []


def waiting(view: View) -> dict[str, tuple[str, str]]:
    listed = client(Source(view)).get("/v1/recover").json()["waiting"]
    return {each["name"]: (each["state"], each["reason"]) for each in listed}


def test_what_no_order_mends_is_told_all_the_same() -> None:
    assert waiting(all_well()) == {}
    assert waiting(well()) == {"etcd-2": ("unplaced", "it waits until an offer fits")}
    # What an order mends is not told twice. What fails on an agent in reach is retried by itself.
    assert list(waiting(failed())) == ["etcd-2"]
    # A task that crashes again and again, beside one that runs.
    pair = (task(), task(TaskState.FAILED, name="helper", id="h"))
    step = Step("etcd-0:[helper]", "etcd-0", ("helper",), PlanStatus.DELAYED, "it waits 300 s")
    delayed = Plan("recovery", Strategy.PARALLEL, (Phase("x", Strategy.PARALLEL, (step,)),))
    view = all_well()
    limping = replace(view, pods={**view.pods, "etcd-0": pod(0, *pair)}, plans=(delayed,))
    assert waiting(limping) == {
        "recovery": ("DELAYED", "etcd-0:[helper]: it waits 300 s"),
    }
    erring = replace(view, plans=(plan("deploy", PlanStatus.PENDING, errors=("no such pod",)),))
    assert waiting(erring) == {"deploy": ("ERROR", "no such pod")}
    # A plan of the operator's own that nobody started waits for nobody.
    assert waiting(replace(view, plans=(backup(),))) == {}


def test_health_tells_what_recovery_waits_for() -> None:
    why = "agent host-1 is unreachable. When that is back, etcd-0 restarts there"
    verdict = RecoveryDecision("etcd-0", RecoveryChoice.WAIT, why, NOW)
    recovery = plan("recovery", PlanStatus.PENDING)
    view = replace(all_well(), plans=(recovery,), recovery_decisions={"etcd-0": verdict})
    code, body = health(view)
    assert (code, body["message"]) == (203, f"in progress: recovery. etcd-0: wait in place: {why}")


def test_what_becomes_of_agents_marked_gone_is_told() -> None:
    why = "agent host-1 was marked gone"
    verdict = RecoveryDecision(
        "etcd-0", RecoveryChoice.REPLACE, why, NOW, NOW, cause=FailureCause.MARKED_GONE
    )
    pods = {**all_well().pods, "etcd-0": pod(0, task(TaskState.GONE_BY_OPERATOR))}
    view = replace(all_well(), pods=pods, recovery_decisions={"etcd-0": verdict})
    assert waiting(view)["etcd-0"][1] == why


def test_the_order_names_what_was_seen() -> None:
    source = Source(failed())
    answer = client(source).post(
        "/v1/recover", json=["plan continue recovery", "pod replace etcd-0"]
    )
    assert answer.status_code == 200
    (given,) = source.commands
    assert given == od.Recover("all", ("plan continue recovery", "pod replace etcd-0"))


def test_data_that_may_be_the_only_copy_is_named() -> None:
    source = Source(failed())
    order = "/v1/recover?empty=etcd-0&empty=etcd-1"
    assert client(source).post(order, json=["pod replace etcd-0"]).status_code == 200
    assert client(source).post("/v1/pod/etcd-0/replace?empty=etcd-0").status_code == 200
    assert client(source).post("/v1/pod/etcd-0/replace").status_code == 200
    assert source.commands == [
        od.Recover("all", ("pod replace etcd-0",), empty=("etcd-0", "etcd-1")),
        od.ReplacePod("etcd-0", empty=("etcd-0",)),
        od.ReplacePod("etcd-0"),
    ]


def test_what_replacing_would_cost_is_told_before() -> None:
    api = client(Source())
    here = api.get("/v1/pod/etcd-0/replace").json()
    assert (here["volumes"], here["away"], here["only_copy"]) == (["volume-0"], None, True)
    hidden = pod(0, task(TaskState.UNREACHABLE, since=time.time() - 90))
    away = replace(well(), pods={**well().pods, "etcd-0": hidden})
    told = client(Source(away)).get("/v1/pod/etcd-0/replace").json()
    assert told["away"] == pytest.approx(90, abs=20)
    assert "etcd-0 starts with an EMPTY volume" in told["message"]
    assert "unreachable for 2 min and may come back with it" in told["message"]
    none = api.get("/v1/pod/etcd-2/replace").json()
    assert (none["volumes"], none["only_copy"]) == ([], False)
    assert api.get("/v1/pod/etcd-7/replace").status_code == 404


def test_a_retired_volume_is_ordered_back() -> None:
    source = Source()
    api = client(source)
    assert api.post("/v1/volumes/volume-old/restore").status_code == 200
    assert api.post("/v1/volumes/volume-old/restore?force=true").status_code == 200
    assert api.post("/v1/volumes/volume-old/restore?force=yes").status_code == 400
    assert api.post("/v1/volumes/volume-new/restore").status_code == 404
    assert source.commands == [
        od.RestoreVolume("volume-old"),
        od.RestoreVolume("volume-old", force=True),
    ]


@pytest.mark.parametrize("query", ["", "?size=", "?size=0", "?size=1.5", "?size=-1", "?size=1s"])
def test_a_size_that_is_none_changes_nothing(query: str) -> None:
    source = Source()
    answer = client(source).post(f"/v1/volumes/etcd-0/grow{query}")
    assert (answer.status_code, source.commands) == (400, [])
    assert "expected a number" in answer.json()["message"]


def test_a_size_can_have_a_unit() -> None:
    source = Source()
    client(source).post("/v1/volumes/etcd-0/grow?size=2GB")
    assert source.commands == [od.GrowVolume("etcd-0", 2048, "")]


def test_a_volume_that_may_grow_waits_for_an_operator() -> None:
    why = "volume data of etcd-0 uses 500 of 512 MB"
    growth = ProposedGrowth("etcd-0", "data", 768, why)
    api = client(Source(replace(all_well(), proposed_growth=(growth,))))
    (action,) = api.get("/v1/recover").json()["actions"]
    assert action == {"action": "volumes grow etcd-0 768 --path data", "why": why}
    assert api.get("/v1/health").status_code == 207
    assert "768 MB" in api.get("/v1/explain/etcd-0").json()["reason"]
    (explained,) = api.get("/v1/explain").json()["pods"]
    assert explained["name"] == "etcd-0"


@pytest.mark.parametrize("content", ["", "{", '{"a": 1}', "[1]", '"pod replace etcd-0"'])
def test_another_body_is_refused(content: str) -> None:
    source = Source(failed())
    answer = client(source).post("/v1/recover", content=content)
    assert answer.status_code == 400
    assert "Nothing was changed" in answer.json()["message"]
    assert source.commands == []


def test_a_volume_whose_destruction_is_ordered_does_not_count_as_kept() -> None:
    view = ordered_destroyed(failed(), "volume-old")
    assert client(Source(view)).get("/v1/recover").json()["retired_volumes"] == 0
