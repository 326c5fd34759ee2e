"""The state of an instance while a task beside its server is being stopped."""

from dataclasses import replace

import pytest
from fastapi.testclient import TestClient

from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.task_records import Task
from holdfast.service.model import Goal
from tests.unit.api.pictures import MEMBER, SERVICE, Source, all_well, pod, task
from tests.unit.api.serving import single_app

ENDED = Cause(CauseCode.PLAN_STOPPED, "its time is over")
SIDE = task(name="side", id="side-1", ready=False, stop_cause=ENDED)


@pytest.mark.parametrize("goal", [Goal.FINISH, Goal.RUNNING])
@pytest.mark.parametrize(
    ("tasks", "state"),
    [
        ((task(), SIDE), "running"),
        ((task(stop_cause=ENDED), SIDE), "stopping"),
        ((task(ready=False), SIDE), "stopping"),
        ((SIDE,), "stopping"),
    ],
)
def test_it_is_ready_as_long_as_it_serves(goal: Goal, tasks: tuple[Task, ...], state: str) -> None:
    side = replace(MEMBER, name="side", goal=goal, essential=False, ports=(), volumes=())
    service = replace(SERVICE, pods=(replace(SERVICE.pods[0], tasks=(MEMBER, side)),))
    pods = {**all_well().pods, "etcd-0": pod(0, *tasks)}
    view = replace(all_well(), service=service, configs={"config-1": service}, pods=pods)
    with TestClient(single_app(Source(view), names=["testserver"])) as client:
        shown = client.get("/v1/status").json()
    (first,) = (each for each in shown["instances"] if each["name"] == "etcd-0")
    assert (first["state"], first["ready"]) == (state, state == "running")
    assert shown["pods"][0]["ready"] == (3 if state == "running" else 2)
