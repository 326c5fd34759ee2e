"""What the process tells the core of its means for drills."""

from dataclasses import replace

from holdfast.core.conditions.vitals import BackgroundFailure, Vitals
from holdfast.drills.playground import FAULTS, Playground
from holdfast.drills.site import SiteWatch
from holdfast.notify.routes import Route, Routes, Target
from holdfast.service.model import DrillsSpec, ProbeSpec
from tests.unit.api.pictures import NOW, all_well, framework


def with_drills():
    view = all_well()
    drills = DrillsSpec(ProbeSpec("etcd", "member", "w", "r", 5), ())
    return framework(replace(view, service=replace(view.service, drills=drills)))


def test_only_changes_are_told_and_only_with_drills():
    standbys, failing, view = [], {}, with_drills()
    routes = Routes((Route("chat", Target.WEBHOOK, ""),), 120)
    watch = SiteWatch(
        routes, None, lambda: bool(standbys), lambda: Vitals(NOW, failing_routes=failing)
    )
    assert watch.changes(framework(all_well())) == []
    (first,) = watch.changes(view)
    assert (first.site.told, first.site.after) == (set(view.services), 120)
    assert (first.site.playground, first.site.has_successor) == (None, False)
    assert watch.changes(view) == []
    standbys.append("b:8080")
    failing["chat"] = BackgroundFailure(NOW - 600, "no answer")
    (second,) = watch.changes(view)
    assert second.site.has_successor
    assert [each.partition(":")[0] for each in second.site.troubles] == ["notifications-fail"]


def test_a_folder_that_is_no_playground_causes_no_fault(tmp_path):
    found = Playground(tmp_path, "zk:2181").faults()
    assert list(found) == list(FAULTS)
    assert all(f"--playground {tmp_path} is no playground" in why for why in found.values())
