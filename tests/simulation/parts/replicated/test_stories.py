"""The main cases, each under all judges, with what an operator reads."""

from dataclasses import replace

import pytest

from holdfast.core.conditions.codes import ConditionCode
from tests.sampling import sample
from tests.simulation.agent import REGION
from tests.simulation.faults import parsed
from tests.simulation.parts.replicated.condition_judge import StorageConditionJudge
from tests.simulation.parts.replicated.driver import Moment
from tests.simulation.parts.replicated.stories import POWER_LOST, story
from tests.simulation.run import report, run, scenario_of
from tests.simulation.world import quiet


def told(faults, service="near", patience=120.0):
    outcome = story(faults, service, patience)
    assert not outcome.violations, report(outcome)
    return outcome


def times(outcome, words):
    return [float(line.split()[0]) for line in outcome.trace if words in line]


def hosts(outcome):
    """Return where volumes were mounted, in that order."""
    return [line.split()[1] for line in outcome.trace if " mounts " in line]


# -- failovers ------------------------------------------------------------------------------------


def test_a_failover_is_launched_in_the_step_that_decides_it():
    outcome = told(POWER_LOST, "single")
    (lost,), (decided,) = times(outcome, "TASK_UNREACHABLE"), times(outcome, "db-0 leaves host-1")
    assert 30 <= decided - lost < 32
    assert times(outcome, "starting db-0 on host-2") == [decided]
    assert times(outcome, "host-2 mounts")[0] < times(outcome, "-- all faults end --")[0]
    assert len(times(outcome, "LAUNCH db-0 sim__db-0-init")) == outcome.counts["fenced"] == 1


@pytest.mark.parametrize("fault", sample(["frozen", "cut_from_master"]))
def test_a_machine_that_still_has_the_volume_is_fenced(fault):
    outcome = told(f"40:on/{fault}:900")
    assert (hosts(outcome), outcome.counts["fenced"]) == (["host-1", "host-2"], 1)


@pytest.mark.slow
def test_a_lost_zone_is_left():
    assert hosts(told("40:on/zone_lost:900")) == ["host-1", "host-2"]


@pytest.mark.slow
@pytest.mark.parametrize("region", [REGION, None])
def test_only_an_agent_with_a_fault_domain_is_near_the_copy_in_its_zone(region):
    with quiet():
        world = replace(scenario_of(1, "replicated near"), machines=0).world(1)
        world.add_machine(4, "zone-1", region)
        world.clock.run_until(40.0)
        world.close()
    assert not world.judge.violations
    assert hosts(world) == (["host-4"] if region else [])


def test_without_a_policy_the_instance_waits_for_the_operator():
    outcome = told(f"{POWER_LOST},200:pod_failover:0", "manual")
    assert times(outcome, "`holdfast pod failover db-0` starts it on another agent")
    assert times(outcome, "db-0 leaves host-1")[0] > 200


def test_nothing_fails_over_in_a_disaster():
    outcome = told(f"{POWER_LOST},40:on/power_lost:901", "pair")
    assert times(outcome, "no automatic failover during a disaster")
    (over,) = times(outcome, "the disaster is over")  # when the first agent is back
    assert over > times(outcome, "-- all faults end --")[0]
    assert all(at >= over for at in times(outcome, " leaves host-"))


@pytest.mark.slow
@pytest.mark.parametrize("moment", sample(["lost", "failed_over", "launched", "fenced", "mounted"]))
def test_the_scheduler_may_die_at_any_moment_of_a_failover(moment):
    outcome = told(f"30:{Moment(moment)}/kill:0,{POWER_LOST}")
    assert (hosts(outcome), outcome.counts["failovers"]) == (["host-1", "host-2"], 1)


def test_an_agent_without_the_driver_is_passed_over():
    outcome = told(f"30:no_driver:1,{POWER_LOST}")
    assert times(outcome, "Type `holdfast storage install` there")
    assert hosts(outcome)[-1] in ("host-4", "host-5")


@pytest.mark.slow
def test_nothing_is_mounted_while_the_fence_is_not_confirmed():
    outcome = told("39:on/short_block:0,40:on/frozen:900", patience=300.0)
    assert times(outcome, "does not confirm that it blocks")
    assert times(outcome, " mounts ")[1] > 39 + 150


def test_a_slow_replay_is_waited_for_on_its_agent():
    outcome = told(f"39:slow_replays:0,{POWER_LOST}")
    assert times(outcome, "XFS still replays its log")
    assert hosts(outcome) == ["host-1", "host-2"]


@pytest.mark.slow
def test_a_cut_from_the_storage_alone_fails_nothing_over():
    assert hosts(told("40:on/cut_from_storage:500")) == ["host-1"]


# -- moves ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("order", sample(["pod_move", "empty_host"]))
def test_a_move_only_detaches_and_attaches(order):
    outcome = told(f"40:{order}:0")
    assert (hosts(outcome), outcome.counts["fenced"]) == (["host-1", "host-2"], 0)
    assert not [word for word in ("copy", "copied", "rsync", "kept") if times(outcome, word)]


@pytest.mark.slow
@pytest.mark.parametrize("moment", sample(["stopped", "switched"]))
def test_a_move_outlasts_its_scheduler(moment):
    assert hosts(told(f"30:{moment}/kill:0,40:pod_move:0")) == ["host-1", "host-2"]


# -- data that is given up, missing, or of others -------------------------------------------------


def test_a_replaced_instance_gets_its_volume_back():
    outcome = told("40:pod_replace_named:0,80:restore_volume:0")
    volumes = [line.split()[3].partition(".")[0] for line in outcome.trace if " mounts " in line]
    assert volumes[0] == volumes[2] != volumes[1]


def test_a_snapshot_is_restored_to_a_new_volume():
    outcome = told("40:snapshot:0,60:restore_snapshot:0")
    assert "a snapshot is restored" in outcome.seen
    assert not outcome.counts["destroyed"]


def test_a_clone_is_not_prepared_again():
    assert not times(told("40:on/power_lost:0", "clone"), "LAUNCH db-0 sim__db-0-init")


@pytest.mark.parametrize("fault", sample(["image_deleted", "claim_deleted"]))
def test_nothing_starts_in_place_of_a_missing_volume(fault):
    outcome = told(f"39:{fault}:0,{POWER_LOST}")
    assert times(outcome, " mounts ")[1] > times(outcome, "operator: pod replace db-0")[0]


@pytest.mark.slow
def test_the_remedy_for_another_image_names_the_class():
    outcome = told(f"39:image_replaced:0,40:snapshot:0,{POWER_LOST}")
    assert times(outcome, "`holdfast storage accept fast holdfast.sim.")


def test_the_volume_of_another_installation_needs_a_decision():
    outcome = told("0.1:twin:1")
    assert times(outcome, " mounts ")[0] > times(outcome, "operator: volumes forget twin-1")[0]


@pytest.mark.parametrize("pick", sample(range(3), 1), ids=["running", "stopped", "cut off"])
def test_lost_records_are_rebuilt(pick):
    outcome = told(f"40:rebuild:{pick}", "single", patience=10.0)
    assert "rebuilt records" in outcome.seen
    assert len(times(outcome, "storage: Create")) == 1


def test_old_records_do_not_bring_back_former_data():
    outcome = told("35:old_records:0,40:pod_replace_named:0")
    assert times(outcome, "had no record, and was found in storage")


@pytest.mark.slow
def test_an_uninstall_without_records_destroys_no_image():
    no_agents = ",".join(f"0.1:power_lost:{pick}" for pick in range(6))
    outcome = told(f"{no_agents},20:records_lost:900,30:uninstall:0")
    assert times(outcome, "created volume")
    assert not outcome.counts["destroyed"]


def test_an_uninstall_destroys_the_volumes_also_of_a_lost_machine():
    outcome = told("35:pod_replace_named:0,60:on/frozen:900,150:uninstall:0")
    assert outcome.counts["destroyed"] == 2


@pytest.mark.slow
@pytest.mark.parametrize("slow", ["", "199:slow_replays:0,"])
def test_the_snapshots_from_before_a_damage_are_kept_and_recommended(monkeypatch, slow):
    judged, texts = StorageConditionJudge._judge, []

    def judge(*arguments):
        found = judged(*arguments)
        texts.extend(
            str(each.remedies[1]) for each in found if each.code is ConditionCode.VOLUME_DAMAGED
        )
        return found

    monkeypatch.setattr(StorageConditionJudge, "_judge", judge)
    outcome = told(f"{slow}200:file_system_damaged:0,230:snapshot:0,600:grow:1", "single")
    scheduled = [at for at in times(outcome, "name='auto-") if at < 600]
    assert len(scheduled) == 2
    assert max(scheduled) < 200 < times(outcome, "name='manual-")[0]
    assert texts
    assert all("@auto-20231114-221600`" in text for text in texts)


@pytest.mark.slow
def test_a_volume_is_unmounted_after_a_crash_although_the_instance_shrinks():
    faults = "110.58:grow:1117,138.74:update:9528,159.45:mounted/wears_out:3595"
    outcome = run(
        901436, parsed(f"{faults},176.73:launched/attach_stalls:1865"), None, "replicated"
    )
    assert not outcome.violations, report(outcome)
    assert (
        times(outcome, "Rollback to revision 1")[0]
        < times(outcome, "db-1: task node is TASK_FAILED")[1]
    )
