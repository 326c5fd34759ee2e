"""Updates, maintenance and switchovers of services with a leader, one case at a time."""

import re

import pytest

from holdfast.core.operator_commands import CommandVerb
from tests.sampling import sample
from tests.simulation import faults
from tests.simulation.parts.leaders import services
from tests.simulation.parts.leaders.stories import story
from tests.simulation.recheck import Rechecked
from tests.simulation.run import briefly
from tests.simulation.scheduler import Scheduler

UPDATE = "60:new_version:0"


def sound(*arguments, **more):
    world = story(*arguments, **more)
    assert not world.judge.violations, "\n".join((*world.judge.violations, *world.trace[-60:]))
    return world


def stopped(world):
    """Return the indexes of the instances, in the order of their stops."""
    return [int(n) for line in world.trace for n in re.findall(r"stopping node of slow-(\d)", line)]


def leaders(world):
    return [int(name[-1]) for name in world.leaders.servers.leaders]


def results(world):
    return [each.state for each in world.judge.switchovers.values()]


def when(world, text):
    return next(float(line.split()[0]) for line in world.trace if text in line)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("service", "order", "led"),
    [
        ("serial", [1, 2, 0], [0, 1]),
        ("parallel", [1, 2, 0], [0, 1]),
        ("no switchover", [1, 2, 0], [0, 1]),
        ("steps", [0, 1, 2], [0, 1, 0]),
    ],
)
def test_an_update_takes_the_leader_last(service, order, led):
    world = sound(UPDATE, service)
    assert (stopped(world), leaders(world)) == (order, led)
    assert set(results(world)) == (set() if service == "no switchover" else {"done"})


@pytest.mark.slow
def test_the_followers_keep_the_order_of_the_phase():
    world = sound(UPDATE, "reverse")
    assert (stopped(world), leaders(world)) == ([1, 0, 2], [2, 1])


@pytest.mark.slow
@pytest.mark.parametrize("service", ["two at a time", "all at once"])
def test_other_strategies_change_the_leader_once(service):
    world = sound(UPDATE, service)
    first, _ = leaders(world)
    assert stopped(world)[-1] == first


@pytest.mark.slow
def test_canaries_are_followers_and_hold_up_all_others():
    update = "1:let_go:0,2:let_go:0,120:new_version:0"
    world = sound(f"{update},130:let_go:0,170:let_go:0", "canary")
    assert (stopped(world), len(leaders(world))) == ([1, 2, 3, 0], 2)
    world = sound(f"{update},122:lead_changes:1,130:let_go:0,200:let_go:0", "canary")
    assert stopped(world) == [1, 3, 0, 2]
    assert when(world, "stopping node of slow-3") >= 200, "nothing passes a canary that leads"


@pytest.mark.slow
def test_the_plan_and_explain_say_why(monkeypatch):
    seen = []

    def look(world, pick):
        view = world.newest.view
        seen.append([(step.pod, step.message) for step in view.plans[0].steps()][-1])
        seen.append(view.explanations["slow-0"].reason)

    monkeypatch.setitem(faults.KINDS, "look", look)
    sound(f"{UPDATE},61:look:0")
    sound(f"{UPDATE},61:look:0", "parallel")
    serial, parallel = (
        "it leads primary, so it is updated last",
        "it leads primary, so it stops last, after slow-2",
    )
    assert seen == [("slow-0", serial), serial, ("slow-0", parallel), parallel]


@pytest.mark.slow
def test_an_instance_that_is_elected_meanwhile_becomes_the_last():
    world = sound(f"{UPDATE},61:lead_changes:1")
    assert (stopped(world), leaders(world)) == ([1, 0, 2], [0, 2, 1])


def test_a_new_scheduler_waits_for_the_roles():
    world = sound("59:roles_silent:25,60:new_version:1,60.1:lead_changes:0")
    assert stopped(world) == [2, 0, 1]
    assert when(world, "stopping node") > 84


@pytest.mark.slow
def test_an_update_does_not_wait_for_a_role_for_ever():
    world = sound(f"50:roles_silent:299,{UPDATE}", patience=200.0)
    assert (stopped(world), results(world)) == ([1, 2, 0], [])
    assert when(world, "stopping node of slow-0") < 200


@pytest.mark.slow
def test_two_that_claim_the_role_both_come_last():
    assert stopped(sound(f"50:two_claim:0,{UPDATE}")) == [2, 0, 1]


@pytest.mark.slow
def test_a_leader_that_is_not_ready_does_not_hold_up_its_followers():
    assert stopped(sound("60:leader_lags:0,100:new_version:0")) == [0, 2, 1]


@pytest.mark.parametrize("how", sample(["hangs", "fails", "lies"]))
def test_the_leader_stops_after_one_failed_switchover(how):
    world = sound(f"{UPDATE},60:command_of_switchover_{how}:0", patience=150.0)
    assert (stopped(world), results(world)) == ([1, 2, 0], ["failed"])
    assert when(world, "slow-0 still leads") <= when(world, "stopping node of slow-0")


@pytest.mark.slow
def test_a_bad_update_never_reaches_the_leader_nor_does_the_way_back():
    world = sound("60:update_badly:0")
    assert (set(stopped(world)) - {1, 2}, leaders(world)) == (set(), [0])


@pytest.mark.slow
def test_a_restart_of_the_plan_takes_the_leader_last():
    world = sound("60:restart_plan:0")
    assert (stopped(world), leaders(world)) == ([1, 2, 0], [0, 1])


def test_maintenance_stops_the_leader_last_and_hands_over_to_an_instance_that_stays():
    world = sound("60:close_host_of:0,60:close_host_of:1", "all at once", 120.0)
    assert (stopped(world), leaders(world)) == ([1, 0], [0, 2])


def test_the_leader_hands_over_shortly_before_a_window_of_mesos():
    world = sound("60:window_for_leader:450", patience=300.0)
    assert when(world, "accepted maintenance") < 100
    assert 210 <= when(world, "hands primary over") <= 300
    assert (results(world), stopped(world)) == (["done"], [])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("order", "why"), [("pod_move", "it moves"), ("backup_now", "its volumes are backed up")]
)
def test_the_leader_hands_over_before_the_work_of_another_part(order, why):
    world = briefly(2, f"50:switchover_to:0,70:{order}:0", 30.0, "mixed of leaders backups")
    assert not world.judge.violations
    assert when(world, f"before it stops: {why}") < when(world, "stopping server of db-0")


@pytest.mark.slow
def test_the_leader_keeps_the_lead_when_only_a_task_beside_its_server_restarts():
    twice = "60:hangs:0,65:start_by_hand:2,70:skip_steps:2,75:start_by_hand:2"
    world = briefly(2, f"50:switchover_to:0,{twice}", 10.0, "mixed of leaders triggers")
    assert not world.judge.violations
    assert when(world, "stopping users of db-0: it is being restarted") >= 75
    assert leaders(world)[-1] == 0
    assert all(not each.before for each in world.judge.switchovers.values())


@pytest.mark.slow
def test_a_former_leader_that_was_down_when_its_successor_was_removed_waits_for_the_operator():
    faults = "50:switchover_to:0,60:back-up/change_count:0,70:backup_now:0"
    world = briefly(2, faults, 60.0, "mixed of leaders backups")
    assert not world.judge.violations
    disputed = when(world, "it is not known whether it was elected after db-1")
    assert disputed < when(world, f"operator: {CommandVerb.ENDPOINT_LEADER}")
    assert world.newest.view.endpoint_roles["primary"].leader == "db-0"


@pytest.mark.slow
def test_the_only_instance_has_no_successor_and_does_not_wait_for_its_role(monkeypatch):
    monkeypatch.setitem(services.SERVICES, "single", lambda: services.led(1))
    world = sound("59:roles_silent:25,60:new_version:1", "single", 30.0)
    assert when(world, "stopping node") < 84


def test_an_operator_names_the_next_leader():
    world = sound("60:switchover_to:2,60.5:switchover_to:2,60.7:switchover_to:1,70:switchover_to:2")
    assert (leaders(world), results(world), stopped(world)) == ([0, 2], ["done"], [])
    assert re.findall(r"reply (\d+)", "\n".join(world.trace)) == ["200", "208", "409", "208"]


@pytest.mark.parametrize(
    ("before", "why"),
    [
        ("58:close_host_of:2", "slow-2 is"),
        ("59:new_version:0", "slow-2 is about to be restarted by the update"),
        ("50:roles_silent:20", "it is not known who leads primary"),
        ("50:two_claim:0", "several instances say that they lead: slow-0, slow-1"),
    ],
)
def test_a_switchover_is_refused(before, why):
    world = sound(f"{before},60:switchover_to:2", patience=5.0)
    assert any("reply 409" in line and why in line for line in world.trace), world.trace[-40:]
    assert all(each.before for each in world.judge.switchovers.values())


@pytest.mark.parametrize(
    ("how", "told"),
    [
        ("fails", "has ended with exit code 1. slow-0 still leads"),
        ("lies", "has succeeded, but the lead has not changed as asked. slow-0 still leads"),
        ("splits", "several instances say that they lead: slow-0, slow-1"),
    ],
)
def test_a_switchover_that_fails_says_what_happened(how, told):
    world = sound(f"59:command_of_switchover_{how}:0,60:switchover:0", patience=45.0)
    (only,) = world.judge.switchovers.values()
    assert only.state == "failed"
    assert told in only.text


@pytest.mark.parametrize("at", sample([60.5, 63.2]))
def test_the_next_scheduler_completes_a_switchover(at):
    world = sound(f"60:switchover_to:2,{at}:kill:0", patience=60.0)
    assert (leaders(world), results(world)) == ([0, 2], ["done"])


@pytest.mark.slow
def test_each_step_is_as_from_nothing(monkeypatch):
    monkeypatch.setattr(Scheduler, "framework_type", Rechecked)
    for service in ("serial", "parallel"):
        sound("60:restart_plan:0,61:lead_changes:1", service, 60.0)
