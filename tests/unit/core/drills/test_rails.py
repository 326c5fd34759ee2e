"""What forbids a drill, when it is ordered and again before its fault."""

from dataclasses import replace

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.drills import safety_rules
from holdfast.core.errors import Conflict, Invalid, NotFound
from holdfast.core.instances.activity_table import Activity
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.drill_site import DEFAULT_DRILL_SITE
from holdfast.core.records.pods import Predecessor
from tests.unit.core.drills.made_up import (
    SITE,
    asked,
    deployed,
    healthy,
    kinds,
    moved,
    ran,
    view_of,
)

TWO = {"scenarios": {"two": {"fault": "kill-task", "count": 2}}}


@pytest.fixture(scope="module")
def lonely():
    """Another service, whose only instance is on the host of db-0."""
    pod = {"count": 1, "min-serving-copies": None}
    view = view_of(deployed(pod=pod), "db-0")
    view = replace(view, service=replace(view.service, name="other"))
    return moved(view, "db-0", hostname=healthy().pods["db-0"].reservation.hostname)


@pytest.fixture(scope="module")
def ailing():
    world = deployed()
    world.lose(world.agent_of("db-2-server").number)
    return view_of(world.settle(2))


def test_orders_that_cannot_be_meant():
    view = healthy()
    with pytest.raises(Conflict, match="drills are off"):
        asked(replace(view, service=replace(view.service, drills=None)), "kill-task")
    with pytest.raises(NotFound, match="kill-task"):
        asked(view, "kill-tasks")
    with pytest.raises(NotFound, match="db-3"):
        asked(view, "kill-task", only_copy=("db-3",))
    with pytest.raises(Invalid):
        asked(view, "freeze-task", seconds=3601)


@pytest.mark.parametrize(
    ("name", "order", "seconds"),
    [("kill-task", 9, 0), ("freeze-task", 0, 120), ("freeze-task", 9, 9), ("watch", 7200, 7200)],
)
def test_how_long_a_fault_lasts(name, order, seconds):
    assert asked(healthy(), name, seconds=order).seconds == seconds


@pytest.mark.parametrize(
    ("name", "why"),
    [
        ("power-cut", "only a playground"),
        ("fail-over-scheduler", "no scheduler would take over"),
        ("fail-over-volume", "no replicated volume"),
        ("restore-backup", "no `backups`"),
        ("mine", "its `cmd`"),
    ],
)
def test_what_the_cluster_or_the_service_lacks(name, why):
    view = healthy({"scenarios": {"mine": {"fault": "command", "cmd": "stop", "undo": "start"}}})
    (obstacle,) = asked(replace(view, drill_site=DEFAULT_DRILL_SITE), name).obstacles
    assert (obstacle.kind, why in obstacle.text) == ("impossible", True), obstacle


def test_no_name_allows_more_than_max_unavailable():
    found = asked(healthy(TWO), "two", only_copy=("db-0", "db-1", "db-2"))
    assert (kinds(found), "max-unavailable" in found.obstacles[0].text) == (["impossible"], True)


def test_too_few_copies_must_be_named_within_max_unavailable():
    view = view_of(deployed(pod={"max-unavailable": 2}, drills=TWO))
    (obstacle,) = asked(view, "two", only_copy=("db-0",)).obstacles
    assert obstacle.kind == "only-copy"
    assert [name for name in ("db-0", "db-1", "db-2") if name in obstacle.text] == ["db-2"]


def test_copies_in_one_zone_are_unsafe():
    view = moved(healthy(), "db-2", zone=healthy().pods["db-0"].reservation.zone)
    assert kinds(asked(view, "take-zone-out", only_copy=("db-0", "db-2"))) == ["unsafe"]
    assert kinds(asked(view, "take-host-out")) == []


def test_an_only_copy_is_hit_by_name_and_never_taken_away(lonely):
    assert kinds(asked(lonely, "kill-task")) == ["only-copy"]
    found = asked(lonely, "kill-task", only_copy=("db-0",))
    assert (kinds(found), found.only_copy) == ([], True)
    assert found.warnings[0].startswith("Clients are not served meanwhile")
    assert kinds(asked(lonely, "lose-disk", only_copy=("db-0",))) == ["impossible"]


def test_svc_yml_can_name_it(lonely):
    service = replace(lonely.service, drills=healthy({"only-copy": ["db-0"]}).service.drills)
    assert kinds(asked(replace(lonely, service=service), "kill-task")) == []


def test_the_only_copy_of_another_service_does_not_go_down_with_a_machine(lonely):
    assert kinds(asked(healthy(), "power-cut", lonely, instance="db-0")) == ["impossible"]
    assert kinds(asked(healthy(), "power-cut", lonely, instance="db-2")) == []
    assert kinds(asked(healthy(), "take-host-out", lonely, instance="db-0")) == []


def test_an_open_condition_forbids_all_but_a_watch(ailing, lonely):
    assert kinds(asked(ailing, "kill-task")) == ["not-now"]
    assert kinds(asked(ailing, "watch")) == []
    assert kinds(asked(lonely, "lose-master", ailing)) == ["not-now"]


def test_a_restart_that_waits_for_its_turn_forbids_a_drill():
    view, cause = healthy(), Cause(CauseCode.PEER_REPLACED, "restarted since db-0 has moved")
    pods = {**view.pods, "db-2": replace(view.pods["db-2"], pending_restart=cause)}
    (obstacle,) = asked(replace(view, pods=pods), "kill-task").obstacles
    assert (obstacle.kind, "db-2 is about to be restarted" in obstacle.text) == ("not-now", True)


def test_a_replacement_is_work_under_way_although_its_server_is_ready():
    """A further task may still fill it, as that of seaweedfs does."""
    view = healthy()
    new = replace(view.pods["db-2"], predecessor=Predecessor("10.0.0.9", "host-9"))
    view = replace(view, pods={**view.pods, "db-2": new})
    assert safety_rules.why_operation_blocks(view, Activity.DRILL_END) == "db-2 is being replaced"
    assert "not-now" in kinds(asked(view, "kill-task"))


def test_a_copy_that_is_being_replaced_delays_a_drill_and_does_not_make_it_impossible():
    """`drill run --all` would skip an impossible drill, and pass."""
    view = healthy()
    new = replace(view.pods["db-2"], predecessor=Predecessor("10.0.0.9", "host-9"))
    view = replace(view, pods={**view.pods, "db-2": new})
    other = replace(view, service=replace(view.service, name="other"))
    assert set(kinds(asked(view, "lose-disk", instance="db-0"))) == {"not-now"}
    assert set(kinds(asked(healthy(), "power-cut", other, instance="db-0"))) == {"not-now"}


def test_one_drill_runs_at_a_time_and_a_failed_one_forbids_none(lonely):
    busy = replace(lonely, drill_runs=(ran(1, result="running"),))
    assert kinds(asked(healthy(), "watch", busy)) == ["not-now"]
    assert kinds(asked(replace(healthy(), drill_runs=(ran(1, result="lost"),)), "kill-task")) == []


def test_a_fault_that_is_not_undone_forbids_the_drills_of_other_services(lonely):
    stuck = replace(lonely, drill_runs=(ran(1, result="stuck"),))
    (obstacle,) = asked(healthy(), "kill-task", stuck).obstacles
    assert (obstacle.kind, "of other is not undone" in obstacle.text) == ("not-now", True)
    dismissed = replace(lonely, drill_runs=(ran(1, result="stuck", seen=True),))
    assert kinds(asked(healthy(), "kill-task", dismissed)) == []


def test_it_says_beforehand_that_nobody_would_be_told():
    unheard = replace(SITE, told=frozenset())
    assert "It will fail" in asked(replace(healthy(), drill_site=unheard), "kill-task").warnings[0]
    optional = replace(healthy({"notification": "optional"}), drill_site=unheard)
    assert asked(optional, "kill-task").warnings == ()


def test_the_rails_are_applied_again_before_the_fault(ailing, lonely):
    view = healthy()
    found = asked(view, "power-cut", instance="db-0")
    run = replace(ran(1, targets=found.targets, hosts=found.hosts), spec=found.spec)

    def why(view, **others):
        return safety_rules.why_no_longer_safe({"db": view, **others}, "db", run)

    assert why(view) is None
    assert "has the condition" in why(ailing)
    assert "of the service other" in why(view, other=lonely)
    troubled = replace(SITE, troubles=("notifications-fail: route pager fails",))
    assert "notifications-fail" in why(replace(view, drill_site=troubled))


def test_an_instance_that_has_come_to_the_zone_meanwhile_forbids_the_fault():
    found = asked(healthy(), "take-zone-out")
    run = replace(ran(1, targets=found.targets, zone=found.zone), spec=found.spec)
    views = {"db": moved(healthy(), "db-2", zone=found.zone)}
    assert (
        safety_rules.why_no_longer_safe(views, "db", run) == f"db-2 has come to {found.zone}, too"
    )


def test_the_answers_to_commands():
    world = deployed(role=False)
    assert world.order(od.CommandVerb.DRILL_STOP, "") == 208
    assert world.order(od.CommandVerb.DRILL_RUN, "kill-task") == 200
    assert world.order(od.CommandVerb.DRILL_RUN, "watch") == 409
    assert world.replied["c"].body["obstacle"] == "not-now"
    assert world.order(od.CommandVerb.DRILL_STOP, "") == 200
    (run,) = view_of(world).drill_runs
    assert (run.result, run.ordered_at) == ("stopped", None)
    assert world.order(od.CommandVerb.DRILL_DISMISS, "") == 208


def test_a_probe_that_never_answers_fails_its_drill_without_a_fault():
    world = deployed(role=False)
    world.order(od.CommandVerb.DRILL_RUN, "kill-task")
    (run,) = view_of(world.settle(8, after=10.0)).drill_runs
    assert ([each.check for each in run.failures], run.ordered_at) == (["probe"], None)
    assert world.order(od.CommandVerb.DRILL_DISMISS, "kill-task") == 200
    assert world.records()[f"drills/{run.id}"]["seen"]
