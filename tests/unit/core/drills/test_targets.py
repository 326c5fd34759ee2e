"""What a drill hits."""

from dataclasses import replace

import pytest

from holdfast.core.roles.status import RoleStatus
from tests.unit.core.drills.made_up import asked, deployed, healthy, hit, kinds, moved, ran, view_of


@pytest.mark.parametrize(
    ("name", "target"),
    [
        *((name, "db-0") for name in ("kill-task", "kill-executor", "fill-volume", "lose-disk")),
        *((name, "db-1") for name in ("kill-leader", "freeze-task", "take-zone-out", "power-cut")),
    ],
)
def test_a_drill_hits_a_follower_or_the_leader(name, target):
    found = asked(healthy(), name)
    assert (hit(found), found.obstacles) == ([target], ())
    assert target in found.description


def test_followers_take_turns():
    view = replace(healthy(), drill_runs=(ran(1, target="db-0"),))
    assert hit(asked(view, "kill-task")) == ["db-2"]
    view = replace(view, drill_runs=(*view.drill_runs, ran(2, target="db-2")))
    assert hit(asked(view, "kill-task")) == ["db-0"]


def test_the_definition_and_then_the_order_choose_the_target():
    view = healthy({"scenarios": {"mine": {"fault": "freeze-task", "target": "follower"}}})
    assert hit(asked(view, "mine")) == ["db-0"]
    assert hit(asked(view, "mine", instance="db-1")) == ["db-1"]


def test_no_follower_is_killed_as_the_leader():
    found = asked(healthy(), "kill-leader", instance="db-2")
    assert (hit(found), found.obstacles[0].text) == ([], "db-2 does not lead")


def test_an_unknown_leader_is_awaited():
    found = asked(replace(healthy(), endpoint_roles={"primary": RoleStatus(None)}), "kill-task")
    assert (hit(found), set(kinds(found))) == ([], {"not-now"})


def test_without_roles_any_instance_will_do_but_none_is_the_leader():
    view = view_of(deployed(role=False))
    assert hit(asked(view, "freeze-task")) == ["db-0"]
    assert kinds(asked(view, "kill-leader")) == ["impossible"]


def test_the_most_crowded_zone_or_host_is_the_test():
    view = healthy()
    first = view.pods["db-0"].reservation
    found = asked(moved(view, "db-2", zone=first.zone), "take-zone-out")
    assert (hit(found), found.zone, len(found.hosts)) == (["db-0", "db-2"], first.zone, 2)
    found = asked(moved(view, "db-2", hostname=first.hostname), "power-cut")
    assert (hit(found), found.hosts) == (["db-0", "db-2"], (first.hostname,))


def test_an_agent_without_a_zone_has_no_drill_of_zones():
    found = asked(moved(healthy(), "db-1", zone=None), "take-zone-out", instance="db-1")
    assert (kinds(found), hit(found)) == (["impossible"], [])
