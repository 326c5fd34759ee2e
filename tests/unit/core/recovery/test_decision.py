"""What becomes of one failed pod instance."""

from dataclasses import replace
from typing import Any

import pytest

from holdfast.core.instances.replace import RESTARTED_BY_OPERATOR
from holdfast.core.records.causes import DRAINED
from holdfast.core.records.pods import Pod
from holdfast.core.records.replacements import REPLACEMENT_HISTORY_CODEC, ReplacementHistory
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.task_records import Task
from holdfast.core.recovery.decision import (
    RecoveryChoice,
    RecoveryDecision,
    RecoveryInputs,
    decide_recovery,
)
from holdfast.core.recovery.failure import FailureCause, InstanceFailure, failure_of
from holdfast.mesos.messages import TaskState
from holdfast.service.failure_model import ReplacementPolicy
from holdfast.service.model import Goal, PodSpec, TaskSpec, VolumeSpec

NODE = TaskSpec("node", Goal.RUNNING, "run", 0.5, 64)
FORMAT = TaskSpec("format", Goal.ONCE, "finish", 0.5, 64)
POLICY = ReplacementPolicy(timeout=100, delay=50, per_hour=2)
SPEC = PodSpec("db", 3, (NODE, FORMAT), replacement=POLICY)
HELD = Reservation("r", "agent-1", "h1", "10.0.0.1", None, None, {}, 1.0, 64.0, (), ())
HIDDEN = InstanceFailure(FailureCause.UNREACHABLE, 1000.0, "h1", "agent-1", True)


def pod(*tasks: Task) -> Pod:
    return Pod("db", 0, HELD, tasks)


def task(state: TaskState, name: str = "node", **changes: Any) -> Task:
    return replace(
        Task(name, f"{name}-1", "c", state, since=1000.0, goal_reached_under="c"), **changes
    )


def decided(**situation: Any) -> RecoveryDecision:
    return decide_recovery(
        "db-0", SPEC, RecoveryInputs(**{"failures": {"db-0": HIDDEN}, **situation})
    )


LIVE = ("STAGING", "STARTING", "RUNNING", "KILLING")
MEANING = {
    **dict.fromkeys(LIVE),
    "UNREACHABLE": (FailureCause.UNREACHABLE, True),
    "LOST": (FailureCause.UNREACHABLE, True),
    "UNKNOWN": (FailureCause.UNREACHABLE, True),
    "GONE": (FailureCause.DOWN, True),
    "GONE_BY_OPERATOR": (FailureCause.MARKED_GONE, True),
    "DROPPED": (FailureCause.DOWN, False),
    "KILLED": (FailureCause.DOWN, False),
    "FAILED": (FailureCause.DOWN, False),
    "ERROR": (FailureCause.DOWN, False),
    "FINISHED": (FailureCause.DOWN, False),
}
"""As in the table of docs/reference/states.md: the cause, and whether the place is lost."""


@pytest.mark.parametrize("state", TaskState)
def test_each_state_has_one_meaning(state: TaskState) -> None:
    failure = failure_of(pod(task(state)), SPEC)
    found = failure and (failure.cause, failure.lost)
    assert found == MEANING[state.name.removeprefix("TASK_")]


def test_a_pause_after_failures_does_not_count() -> None:
    failure = failure_of(pod(task(TaskState.FAILED, backoff_ends_at=1300.0)), SPEC)
    assert failure == InstanceFailure(FailureCause.DOWN, 1300.0, "h1", "agent-1", False)


def drained(**changes: Any) -> Task:
    return task(TaskState.KILLED, message=DRAINED, launched_at=500.0, **changes)


def test_what_mesos_drained_is_drained_until_it_is_launched_again() -> None:
    ended = drained()
    assert failure_of(pod(ended), SPEC) == InstanceFailure(
        FailureCause.DRAINED, 1000.0, "h1", "agent-1", False
    )
    hidden = task(TaskState.UNREACHABLE, "format", goal_reached_under=None)
    assert failure_of(pod(ended, hidden), SPEC) == InstanceFailure(
        FailureCause.DRAINED, 1000.0, "h1", "agent-1", False
    )
    later = task(TaskState.UNREACHABLE, "format", goal_reached_under=None, launched_at=1001.0)
    found = failure_of(pod(ended, later), SPEC)
    assert found
    assert found.cause is FailureCause.UNREACHABLE
    gone = task(TaskState.GONE_BY_OPERATOR, "format")
    found = failure_of(pod(ended, gone), SPEC)
    assert found
    assert found.cause is FailureCause.MARKED_GONE
    assert failure_of(pod(drained(stop_cause=RESTARTED_BY_OPERATOR)), SPEC) is None


def test_what_is_drained_is_waited_for_by_the_others_too() -> None:
    failures = {"db-0": HIDDEN, "db-1": replace(HIDDEN, cause=FailureCause.DRAINED)}
    found = decided(failures=failures, down={"db": ["db-0", "db-1"]})
    assert (found.choice, found.deadline) == (RecoveryChoice.WAIT, None)
    assert "db-1 must be running again first" in found.reason


def test_what_was_stopped_on_purpose_has_not_failed() -> None:
    assert failure_of(pod(task(TaskState.KILLED, stop_cause=RESTARTED_BY_OPERATOR)), SPEC) is None


def test_what_is_done_has_not_failed() -> None:
    done = task(TaskState.FINISHED, "format")
    assert failure_of(pod(done), SPEC) is None
    assert failure_of(pod(done, task(TaskState.RUNNING)), SPEC) is None
    failed = failure_of(pod(done, task(TaskState.FAILED, since=7.0)), SPEC)
    # Until its last task ended something of it ran.
    assert failed == InstanceFailure(FailureCause.DOWN, 1000.0, "h1", "agent-1", False)


def test_what_has_no_place_has_not_failed() -> None:
    assert failure_of(Pod("db", 0, None, ()), SPEC) is None


def test_without_a_policy_it_waits_and_says_so() -> None:
    found = decide_recovery(
        "db-0", replace(SPEC, replacement=None), RecoveryInputs({"db-0": HIDDEN})
    )
    assert (found.choice, found.deadline) == (RecoveryChoice.WAIT, None)
    assert "never comes back" in found.reason
    assert "`holdfast recover`" in found.reason


def test_it_is_told_whether_the_others_have_the_data_of_one_that_is_replaced() -> None:
    node = replace(NODE, volumes=(VolumeSpec("data", 100),))
    spec = replace(SPEC, tasks=(node,), replacement=None, min_serving_copies=2)
    for serving, others_fill in ((2, True), (1, False)):
        drained = replace(HIDDEN, cause=FailureCause.DRAINED)
        situation = RecoveryInputs({"db-0": drained}, serving={"db": serving})
        told = decide_recovery("db-0", spec, situation).reason
        assert ("EMPTY volume, which the others fill" in told) == others_fill
        assert ("pod replace" in told, "holdfast recover" in told) == (others_fill, not others_fill)


def test_an_agent_marked_gone_is_replaced_at_once_whatever_the_policy() -> None:
    gone = replace(HIDDEN, cause=FailureCause.MARKED_GONE)
    situation = RecoveryInputs({"db-0": gone}, disaster="all is lost", paused={"db-0"})
    found = decide_recovery("db-0", replace(SPEC, replacement=None), situation)
    assert (found.choice, found.deadline) == (RecoveryChoice.REPLACE, 1000.0)


def test_it_is_replaced_after_the_timeout() -> None:
    found = decided()
    assert (found.choice, found.deadline) == (RecoveryChoice.REPLACE, 1100.0)
    assert str(found) == (
        "db-0: replace: agent h1 is unreachable; it will have been down for 100 s"
    )


@pytest.mark.parametrize(
    ("situation", "choice", "words"),
    [
        ({"paused": {"db-0"}}, RecoveryChoice.WAIT, "recovery is paused"),
        ({"disaster": "much is lost"}, RecoveryChoice.ASK, "disaster: much is lost"),
        (
            {"down": {"db": ["db-0", "db-2"]}},
            RecoveryChoice.WAIT,
            "db-2 must be running again first",
        ),
        (
            {
                "failures": {"db-0": HIDDEN, "db-1": HIDDEN},
                "down": {"db": ["db-0", "db-1"]},
            },
            RecoveryChoice.ASK,
            "db-1 failed, too: more than max-unavailable (1)",
        ),
        ({"replacing": {"db": {"db-1"}}}, RecoveryChoice.WAIT, "The replacement of db-1"),
    ],
)
def test_what_stands_against_it(situation: Any, choice: RecoveryChoice, words: str) -> None:
    found = decided(**situation)
    assert (found.choice, found.deadline) == (choice, None)
    assert words in found.reason


@pytest.mark.parametrize(
    ("history", "deadline", "words"),
    [
        (ReplacementHistory((1080.0,)), 1130.0, "another instance was just replaced"),
        (ReplacementHistory((10.0, 900.0)), 3610.0, "the limit is 2 per hour"),
        (ReplacementHistory((1.0, 10.0, 900.0)), 3610.0, "the limit is 2 per hour"),
        (ReplacementHistory(ended=1200.0), 1250.0, "a disaster has just ended"),
        (ReplacementHistory((900.0,), ended=1000.0), 1100.0, "it will have been down for 100 s"),
    ],
)
def test_limits_put_it_off(history: ReplacementHistory, deadline: float, words: str) -> None:
    found = decided(history=history)
    assert (found.choice, found.deadline) == (RecoveryChoice.REPLACE, deadline)
    assert words in found.reason


def test_history_forgets_what_is_an_hour_old() -> None:
    history = ReplacementHistory((0.0, 1000.0)).with_replacement(4000.0)
    assert history == ReplacementHistory((1000.0, 4000.0))
    assert (
        REPLACEMENT_HISTORY_CODEC.from_json(REPLACEMENT_HISTORY_CODEC.to_json(history)) == history
    )


@pytest.mark.parametrize(
    ("least", "serving", "choice"),
    [
        (None, 2, RecoveryChoice.ASK),
        (2, 1, RecoveryChoice.ASK),
        (2, 2, RecoveryChoice.REPLACE),
        (0, 0, RecoveryChoice.REPLACE),
    ],
)
def test_no_policy_gives_up_the_only_copy(least: int, serving: int, choice: RecoveryChoice) -> None:
    node = replace(NODE, volumes=(VolumeSpec("data", 100),))
    spec = replace(SPEC, tasks=(node,), min_serving_copies=least)
    situation = RecoveryInputs({"db-0": HIDDEN}, serving={"db": serving})
    found = decide_recovery("db-0", spec, situation)
    assert found.choice is choice
    assert ("only copy" in found.reason) is (choice is RecoveryChoice.ASK)
    down = replace(situation, failures={"db-0": replace(HIDDEN, cause=FailureCause.DOWN)})
    waits = decide_recovery("db-0", spec, down)
    assert waits.choice is (RecoveryChoice.WAIT if choice is RecoveryChoice.ASK else choice)
