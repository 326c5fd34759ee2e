"""What a stricter policy does to a service that runs."""

import pytest

from holdfast.core.offers.unexpected_resources import HALF_COPY_SECONDS
from tests.simulation.fixed_sets import guardrails
from tests.simulation.parts.guardrails.faults import move_out
from tests.simulation.parts.guardrails.stories import ADOPTION, sound
from tests.simulation.run import briefly
from tests.simulation.world import quiet


def until_healed(world):
    return "\n".join(world.trace).partition("operator: the policy is free")[0]


def test_a_stricter_rule_stops_nothing_and_rebalance_mends_it():
    world = sound("40:policy_abroad:0,45:look:0,46:task_crash:0,90:rebalance:0", "home", "single")
    before, _, after = until_healed(world).partition("fault 90.00:rebalance")
    assert "KILL" not in before
    assert {"an instance outside", "a restart next to data that is outside"} <= world.seen
    assert "db-0 has moved to host-0" in after or "db-0 has moved to host-10" in after


def test_without_its_class_a_service_restarts_and_is_not_replaced():
    faults = "30:policy_no_class:0,35:task_crash:0,60:pod_replace_named:0,61:move_out:0"
    trace = until_healed(sound(faults, "home", "single")).partition("policy is no_class")[2]
    assert "starting db-0 on host-1 again on its volumes" in trace
    assert "reply 409: db-0 was left as it is: the policy has no class personal" in trace
    assert "reply 409: db-0 cannot move: the policy has no class personal" in trace
    assert "RESERVE on" not in trace.replace("UNRESERVE", "")


def test_a_paused_adoption_does_not_continue_in_a_region_that_is_forbidden_by_now():
    trace = until_healed(sound("6:adopt_first:0,8:policy_abroad:0,40:adopt:0", "home", ADOPTION))
    assert "reply 409: db-1 cannot be adopted on host-2: the agent is in region here" in trace
    assert "db-1 is adopted" not in trace


def test_a_backup_that_is_under_way_ends_when_its_repository_is_forbidden():
    faults = "25:command_hangs:9999,30:backup_now:0,45:policy_no_stores:0"
    trace = until_healed(sound(faults, "home", "backups")).partition("policy is no_stores")[2]
    assert "KILL sim__db-0-backup-data" in trace
    assert "KILL sim__db-0-server" not in trace


@pytest.mark.slow
def test_a_backup_from_before_a_move_still_counts():
    faults = "50:backup_now:0,75:pod_move:0,105:audit:0"
    world = briefly(3, faults, 5.0, "mixed of backups guardrails")
    assert world.guardrails.rules.wants_backups
    assert "db-0 has moved" in until_healed(world)
    assert not world.judge.violations


def test_the_half_copy_of_a_forbidden_move_leaves_the_records_without_a_sweep():
    with quiet():
        world = guardrails(1, "both single").world(1)
        world.clock.at(35.0, lambda: move_out(world, 1))
        world.clock.at(38.0, lambda: world.guardrails.write_policy("home"))
        world.clock.run_until(60.0)
        assert "a half copy" in "\n".join(world.trace)
        world.clock.run_until(60.0 + 2 * HALF_COPY_SECONDS)
    assert not world.newest.view.retired
