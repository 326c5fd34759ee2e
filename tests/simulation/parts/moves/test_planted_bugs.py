"""The scheduler is broken on purpose, in one way at a time, and the judges must find it."""

from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.core.disruption.stop_rules import StopAction, StopRule
from holdfast.core.moves import cleanup, runner, switch
from holdfast.core.moves.runner import MoveRunner
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.plans.job_runner import JobRunner
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.pods import DestroyIntent
from holdfast.core.tasks import tracker
from holdfast.mesos.messages import TaskState
from tests.simulation.faults import parsed
from tests.simulation.parts.moves.stories import MOVE, assert_is_found, one_in, story
from tests.simulation.run import run


def switches_without_equal_digests(patch):
    proven = switch.is_proven

    def is_proven(move, pod):
        session = move.session
        if session and session.sender and session.receiver.digest:
            sender = replace(session.sender, digest=session.receiver.digest)
            move = replace(move, session=session.with_task(sender))
        return proven(move, pod)

    patch.setattr(switch, "is_proven", is_proven)


def switches_after_a_later_executor(patch):
    """It takes the proof of a sender that the instance has outlived."""
    proven = switch.is_proven

    def copy(self, move, pod, now):
        session = move.session
        if session.sender is None:
            return self._wait_for_sender(move, pod, now)
        if session.executor != pod.executor_id and any(task.running for task in pod.tasks):
            self._ledger.put_move(replace(move.with_phase(MovePhase.STOPPED, now), stopped_at=now))
        return None

    def is_proven(move, pod):
        session = move.session and replace(move.session, executor=pod.executor_id)
        return proven(replace(move, session=session), pod)

    patch.setattr(MoveRunner, "_copy", copy)
    patch.setattr(switch, "is_proven", is_proven)


def does_not_hold_the_instance_down(patch):
    patch.setattr(JobRunner, "keep_stopped", lambda *arguments: None)


def destroys_the_source(patch):
    switches = switch.switch

    def and_destroy(ledger, move, new_id, now):
        left = switches(ledger, move, new_id, now)
        for volume in left.reservation.volumes:
            ledger.put_intent(DestroyIntent(volume.id, now))
        return left

    patch.setattr(switch, "switch", and_destroy)


def stops_without_the_gate(patch):
    patch.setattr(StopAction.MOVE.value, "rules", ())


def stops_without_the_check(patch):
    rules = tuple(each for each in StopAction.MOVE.value.rules if each is not StopRule.CHECK)
    patch.setattr(StopAction.MOVE.value, "rules", rules)


def keeps_the_half_copy(patch):
    patch.setattr(Ledger, "put_intent", lambda ledger, intent: None)


def restores_a_half_copy(patch):
    """It retires the half copy like any volume that an instance has left."""
    patch.setattr(switch, "HALF_COPY", Cause(CauseCode.REBUILT, "left behind"))
    keeps_the_half_copy(patch)


def forgets_a_lost_source(patch):
    """This second guard would keep the target in the stories of the next two bugs."""
    patch.setattr(cleanup, "_may_be_the_only_copy", lambda move: False)


def ignores_the_doubt(patch):
    loads = Ledger.load_moves

    def load_moves(ledger, stored):
        loads(ledger, stored)
        ledger.observed.doubted_moves.clear()

    patch.setattr(Ledger, "load_moves", load_moves)
    forgets_a_lost_source(patch)


def takes_unreachable_for_news(patch):
    notes = tracker.end_doubt_if_not_switched

    def note_current(ledger, status):
        unreachable = status.state is TaskState.UNREACHABLE
        notes(ledger, replace(status, state=TaskState.RUNNING) if unreachable else status)

    patch.setattr(tracker, "end_doubt_if_not_switched", note_current)
    forgets_a_lost_source(patch)


def trusts_late_updates(patch):
    notes = tracker.end_doubt_if_not_switched

    def note_current(ledger, status):
        notes(ledger, replace(status, state=TaskState.RUNNING) if status.uuid else status)

    patch.setattr(tracker, "end_doubt_if_not_switched", note_current)


def ignores_max_pause(patch):
    patch.setattr(runner, "SETTLE_SECONDS", 1000.0)


def trusts_a_silent_target(patch):
    patch.setattr(UnreachableAgents, "has_offered", lambda *arguments: True)


GONE_UNSEEN = "20:sealed/cut_short:300,20:proven/kill:29,20:proven/gone_while_cut/target:996"
"""The target is marked gone after its proof, while no scheduler runs."""
OLD_RECORDS = f"20:sealed/old_records:3,{MOVE}"
HALF_COPY_WANTED = f"20:cannot_copy:0,{MOVE},60:restore:1"

PLANTED = [
    (switches_without_equal_digests, "WRITES", f"20:corrupted:0,{MOVE}", "single"),
    (switches_after_a_later_executor, "WRITES", f"20:copying/task_crash:0,{MOVE}", "single"),
    (does_not_hold_the_instance_down, "HELD", f"20:sealed/status_late/target:900,{MOVE}", "single"),
    (destroys_the_source, "KEPT", MOVE, "single"),
    (stops_without_the_gate, "I6", "30:pod_pause:1,45:pod_move:0", "pair"),
    (stops_without_the_check, "I13", MOVE, "pair with a check"),
    (keeps_the_half_copy, "LEFT", f"20:cannot_copy:0,{MOVE}", "single"),
    (restores_a_half_copy, "HALF", HALF_COPY_WANTED, "single"),
    (ignores_the_doubt, "KEPT", OLD_RECORDS, "single"),
    (takes_unreachable_for_news, "KEPT", OLD_RECORDS, "single"),
    (ignores_max_pause, "PAUSE", "20:hanging_last_pass:0,25:pod_move_limited:15", "single"),
    (trusts_a_silent_target, "LASTS", f"{GONE_UNSEEN},{MOVE}", "single", 400.0),
]
"""Each with the rule that it breaks, and the faults and the service that show that."""


@pytest.mark.parametrize("row", one_in(4, PLANTED), ids=lambda row: row[0].__name__)
def test_a_planted_bug_is_seen(row, monkeypatch):
    assert_is_found(monkeypatch, story, *row)


def test_a_repeated_update_of_an_ended_task_must_not_end_the_doubt(monkeypatch):
    """The end of the task is known from a reconciliation long before its agent repeats it."""
    faults = parsed(
        "70:handing_over/copy_records:1989,70:handing_over/restore_zookeeper:6607,"
        "70:handing_over/stop_all:2559,70:proven/new_version:8743,70:sealed/shred:5431,"
        "72.08:pod_move_in_place:2535,75.81:crash:397,77.81:power_loss_new_id:4531,"
        "105.35:folder_away:3849,110.58:scale:2518,129.51:restore_records:9154"
    )
    assert_is_found(
        monkeypatch, lambda: run(30425, faults, service="mixed"), trusts_late_updates, "LASTCOPY"
    )


def test_the_page_lists_the_bugs():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    rows = [f"| `{plant.__name__}` | {rule} |" for plant, rule, *_ in PLANTED]
    assert "\n".join(rows) in page
