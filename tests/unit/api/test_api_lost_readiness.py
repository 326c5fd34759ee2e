"""Each task whose readiness check keeps failing is named, and none is shown as ready."""

from dataclasses import replace

from immutables import Map

from holdfast.api.routes.pod_bodies import _tasks
from holdfast.core.conditions.checks import of_checks
from holdfast.core.evidence.checks import FailingCheck
from holdfast_executor.contract.report import READINESS
from tests.unit.api.pictures import NOW, pod, task, well


def test_all_failing_tasks_of_an_instance_are_told():
    """One of four failing containers stayed ready (kubernetes 138889)."""
    tasks = [task(name=name, id=name) for name in ("member", "proxy", "relay", "blip")]
    failing = {
        name: {READINESS: FailingCheck(NOW - 60, f"{name} is broken")}
        for name in ("member", "proxy")
    }
    failing["blip"] = {READINESS: FailingCheck(NOW - 1, "once", counts_from=well().taken_at + 30)}
    view = well()
    evidence = replace(view.evidence, failing_checks=Map(failing))
    view = replace(view, pods={"etcd-0": pod(0, *tasks)}, evidence=evidence)

    shown = {each["id"]: each for each in _tasks(view, "etcd-0", view.pods["etcd-0"])}
    assert [shown[each.id]["ready"] for each in tasks] == [False, False, True, True]
    assert shown["proxy"]["message"] == "no longer ready: proxy is broken"
    (told,) = (each.text for each in of_checks(view) if "no longer ready" in each.text)
    assert told.endswith("fails (so does that of proxy): member is broken")
