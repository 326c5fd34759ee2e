"""Chosen faults in the basic world."""

import re

import pytest

from holdfast.core.offers import evaluator
from holdfast.core.offers.near_replicas import NearReplicaSearch
from holdfast.core.plans import jobs
from holdfast.core.tasks.echo import Echo
from holdfast.core.volumes.from_agent import LocalVolumeKeeper
from tests.simulation.disruption_judge import Coordinator
from tests.simulation.faults import Fault, parsed, plan
from tests.simulation.run import report, run, shrink
from tests.simulation.scheduler import Scheduler

pytestmark = pytest.mark.slow


def test_one_replaced_before_it_was_deployed_is_made_anew_by_the_deploy_plan_alone() -> None:
    started = 38.5  # journal-2 is launched, and has not reached its goal yet
    outcome = run(51623, [Fault(started, "insist", 5)], service="hdfs")
    made = [line for line in outcome.trace if " LAUNCH journal-2 " in line]
    assert not outcome.violations
    assert any("journal-2 is being replaced" in line for line in outcome.trace)
    assert not any("__journal-2-bootstrap__" in line for line in made)


@pytest.mark.parametrize(
    ("service", "seconds"), [("serial", 1), ("parallel", 12), ("elastic", 6), ("checked", 12)]
)
def test_a_version_that_crashes_takes_down_one_instance(service: str, seconds: int) -> None:
    outcome = run(5, [Fault(100.0, "update_badly", seconds - 1)], 300.0, service, is_brief=True)
    assert not outcome.violations
    _, _, after = "\n".join(outcome.trace).partition("is started with version 1")
    failing, _, _ = after.partition("-- all faults end --")
    launched = set(re.findall(r" LAUNCH (\S+) ", failing))
    assert len(launched) == 1, launched
    assert "The update is paused" in failing


@pytest.mark.parametrize("service", ["serial", "checked", "elastic"])
def test_an_update_reaches_first_what_crashes(service: str) -> None:
    """Soon, and before anything that serves is stopped."""
    outcome = run(5, [Fault(200.0, "wears_out", 2)], 60.0, service, is_brief=True)
    assert not outcome.violations
    worn = next(line.split()[3] for line in outcome.trace if "TASK_FAILED" in line)
    _, _, after = "\n".join(outcome.trace).partition("operator: update start, version 1")
    first = next(line for line in after.splitlines() if " LAUNCH " in line or " stopping " in line)
    assert worn.rstrip(":") in first
    assert float(first.split()[0]) < 260.0 + 60.0


def test_what_was_resumed_while_it_was_cut_off_does_not_sleep_on() -> None:
    faults = [Fault(50.92, "pod_pause", 1310), Fault(69.27, "cut_long", 3819)]
    outcome = run(50832, faults, service="elastic")
    assert any("pool-2-node is being resumed" in line for line in outcome.trace)
    assert not outcome.violations


def test_a_pause_that_waits_long_for_its_check_is_resumed_in_the_end(monkeypatch) -> None:
    ask = Coordinator.ask
    monkeypatch.setattr(
        Coordinator, "ask", lambda self, *it: self._clock.at(90.0, lambda: ask(self, *it))
    )
    outcome = run(3, parsed("40:pod_pause:4"), 1.0, "elastic with a check")
    assert any("pool-1-node is being resumed" in line for line in outcome.trace)
    assert not outcome.violations


def test_an_order_to_recover_counts_although_its_answer_is_lost() -> None:
    faults = [Fault(145.0, "cut_long", 3301), Fault(262.0, "commit_unanswered", 0)]
    outcome = run(
        9000399, [*faults, Fault(267.0, "recover", 3002)], service="checked with a policy"
    )
    assert any("slow-1 is being replaced" in line for line in outcome.trace)
    assert not outcome.violations


def test_what_an_agent_cannot_do_is_never_launched_there() -> None:
    asked = False
    for seed in range(3):
        outcome = run(seed, plan(seed), service="isolated", is_brief=True)
        if outcome.violations:
            pytest.fail(report(shrink(outcome)))
        asked |= any("asked agent-3 what it can do" in line for line in outcome.trace)
        launches = [line for line in outcome.trace if " LAUNCH " in line]
        assert launches
        assert not any(line.endswith((" on host-3", " on host-6")) for line in launches)
    assert asked


def test_faults_survive_being_printed() -> None:
    for fault in plan(3):
        assert Fault.parse(str(fault)) == fault


def test_maintenance_of_an_instance_that_is_down_is_accepted_in_the_step_that_launches_it(
    monkeypatch,
) -> None:
    batch = Scheduler._batch  # the offer and the inverse offer are kept back for one step
    monkeypatch.setattr(
        Scheduler, "_batch", lambda it: [] if 40.2 < it._clock.now < 55.0 else batch(it)
    )
    monkeypatch.setattr(Echo, "has_valid_echo", lambda *_: True)
    outcome = run(
        3, parsed("40:task_crash:0,40:schedule:6972"), 20.0, "serial with a check", is_brief=True
    )
    steps = ("starting db-1 on host-1 again", "accepted maintenance")
    launched, accepted = (next(e.split()[0] for e in outcome.trace if text in e) for text in steps)
    assert launched == accepted
    assert not outcome.violations


def test_the_judge_waits_for_the_master_if_an_agent_that_is_cut_off_stops():
    assert not run(700152).violations


def test_the_judge_allows_a_fence_if_the_agent_has_been_down_since_before_the_mount():
    faults = "40.07:launched/agent_restart:1940,126.54:pod_replace_named:8043"
    faults += ",135:pod_replace_named:5547,160:destroy_volume:7699"
    outcome = run(800264, parsed(faults), service="encrypted-replicas")
    assert outcome.counts["fenced"]
    assert not outcome.violations


RETURNS_DURING_A_DOUBTED_MOVE = {
    800811: "25:pod_move_limited:9602,28.64:update:6,36.92:proven/forget_tasks:7608,"
    "43.47:update:3165",
    801596: "25:empty_host:2253,29.63:other_secret:2397,44.99:power_loss_new_id:4119,"
    "59.31:keys_lost:2193",
}
"""Faults by seed. The source returns with a new id while its task is ended, or unknown."""


def return_during_a_doubted_move(seed):
    return run(seed, parsed(RETURNS_DURING_A_DOUBTED_MOVE[seed]), service="encryption")


@pytest.mark.parametrize("seed", RETURNS_DURING_A_DOUBTED_MOVE)
def test_a_waiting_instance_keeps_its_agent_if_that_returns_with_a_new_id(seed):
    outcome = return_during_a_doubted_move(seed)
    assert not outcome.violations
    after_return = "\n".join(outcome.trace).partition(", and has all its volumes")[2]
    assert re.search(r"starting db-0 on host-\d again", after_return)
    assert "EMPTY" not in after_return


@pytest.mark.parametrize("seed", RETURNS_DURING_A_DOUBTED_MOVE)
def test_an_agent_that_stays_lost_after_its_return_is_found(monkeypatch, seed):
    monkeypatch.setattr(evaluator, "record_returned_agent", lambda matching, name: None)
    (found, *_) = return_during_a_doubted_move(seed).violations
    assert found.startswith("BEST: db-0: the way `empty` is advised")


LOSSES_AFTER_A_BACKUP = {
    900817: "25:pod_move_limited:8581,25.11:back_up:3128,35.97:wipe:9035",
    902852: "24:cannot_copy:479,24:copying/back_up:1681,25:empty_host:7067,"
    "49.63:reserved/wipe_meta:6377,56.72:pod_move_limited:8801,58.07:keys_lost:3375",
}
"""Faults by seed. The lost instance is backed up by a command, or while it is stopped."""


@pytest.mark.parametrize("seed", LOSSES_AFTER_A_BACKUP)
def test_the_advised_restore_can_use_the_made_up_backup(seed):
    outcome = run(seed, parsed(LOSSES_AFTER_A_BACKUP[seed]), service="encryption")
    assert not outcome.violations
    assert any(line.endswith("-0 was restored") for line in outcome.trace)


def return_to_a_host_that_another_move_has_taken():
    faults = "24:proven/wipe_meta/target:8679,25:pod_move:6633,33.65:pod_move_limited:9922"
    return run(902727, parsed(faults), service="encryption")


def test_a_refused_return_names_the_move_that_is_in_its_way():
    outcome = return_to_a_host_that_another_move_has_taken()
    assert not outcome.violations
    after_refusal = "\n".join(outcome.trace).partition("The move of db-0 to host-3 is in the way")
    assert "starting db-1 on host-3 again on its volumes" in after_refusal[2]


def test_a_return_and_a_move_that_wait_for_each_other_are_found(monkeypatch):
    monkeypatch.setattr(LocalVolumeKeeper, "_advise_to_cancel", lambda *_: "")
    (found, *_) = return_to_a_host_that_another_move_has_taken().violations
    assert found.startswith("LIVENESS")


def test_a_failover_waits_for_a_nearer_agent_that_it_has_just_declined():
    """An agent that gets an UNRESERVE offers again at once, before the REVIVE takes effect."""
    assert not run(900108, service="encrypted-replicas").violations


def test_a_failover_to_the_agent_that_offers_first_is_found(monkeypatch):
    monkeypatch.setattr(NearReplicaSearch, "on_offers", lambda *_: None)
    (found, *_) = run(900108, service="encrypted-replicas").violations
    assert found.startswith("NEAR")


def test_a_return_sees_the_offer_that_arrives_while_it_waits_for_a_slow_master():
    faults = parsed("25:empty_host:1019,36.70:stream_half_open:2687")
    outcome = run(901172, faults, service="moves")
    assert not outcome.violations
    assert any("reply 200: app-0 starts on volume 0004" in line for line in outcome.trace)


def test_a_volume_that_was_taken_over_and_deleted_has_a_way_out():
    outcome = run(
        900144, parsed("31.02:taken_over:8391,31.78:image_deleted:3560"), service="replicated"
    )
    assert not outcome.violations
    told = "\n".join(outcome.trace)
    assert "Its storage does not have the former volume 0003 of db-0" in told
    assert "volumes restore 0003" not in told


def test_a_swapped_folder_that_the_stop_for_a_backup_reveals_is_repaired():
    outcome = run(900102, parsed("273.44:swap_for_empty:419"), service="mixed")
    assert not outcome.violations
    assert any("backup-data is TASK_FAILED (volume data has no stamp" in x for x in outcome.trace)


def bad_update_of_the_first_of_two_tasks():
    return run(900039, parsed("40:update_badly:965"), service="basic")


def test_recovery_does_not_take_a_failing_task_back_to_its_former_definition():
    outcome = bad_update_of_the_first_of_two_tasks()
    assert not outcome.violations
    before_rollback, is_advised, _ = "\n".join(outcome.trace).partition(
        "$ holdfast update rollback"
    )
    assert is_advised
    assert "the update continues" not in before_rollback


def test_an_update_that_recovery_keeps_undoing_is_found(monkeypatch):
    monkeypatch.setattr(jobs, "_has_updated_task", lambda *_: False)
    (found, *_) = bad_update_of_the_first_of_two_tasks().violations
    assert found.startswith("LIVENESS")


@pytest.mark.slow
def test_a_finished_task_of_an_old_version_lays_no_blame_on_the_update_that_corrects():
    faults = parsed("100:update:5544,450:wears_out:5")
    outcome = run(902795, faults, 150.0, "basic", is_brief=True)
    assert not outcome.violations
    assert any("name-0: failed 2 times" in line for line in outcome.trace)
    assert "way out: rollback" not in outcome.counts


@pytest.mark.slow
def test_a_duplicate_on_the_host_of_another_instance_hides_no_other_way_out():
    update = "147.07:new_version:9273,159.60:update:9990"
    faults = parsed(f"{update},165.43:clone:9249,178.99:pod_move:7002,233.00:set_back:5185")
    outcome = run(903089, faults, service="mixed")
    assert not outcome.violations
    trace = "\n".join(outcome.trace)
    assert "First move the instance that is in the way" in trace
    assert "would break a placement rule" not in trace


def test_the_advice_brings_a_correction_to_an_instance_that_is_leaving():
    outcome = run(901217, parsed("60.57:update_badly:5638,157.96:update:6777"), service="basic")
    assert not outcome.violations
    trace = "\n".join(outcome.trace)
    assert "outside: correct_leaving_instance" in outcome.seen
    assert "node-3: task drain is TASK_FINISHED" in trace
    assert "force-complete" not in "\n".join(x for x in outcome.trace if "operator: " in x)
