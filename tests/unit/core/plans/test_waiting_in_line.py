"""A large update decides on those that can go on, and not on all that wait."""

from dataclasses import replace

import pytest

from benchmarks.in_memory import PODS_PER_AGENT
from holdfast.core import events as ev
from holdfast.core.pacing import SLICE
from holdfast.core.plans.coordinator import PlanCoordinator
from holdfast.core.plans.waiters import MAX_WAITING_PER_RULE, _may_have_improved
from holdfast.mesos.messages import TaskState
from tests.unit.core import situations
from tests.unit.core.situations import CHECK, NAME, Definition, report_all, status

pytestmark = pytest.mark.slow

PODS = 5 * SLICE


def definition(most):
    return Definition(PODS, pod=f"max-unavailable: {most}", task=CHECK)


def stopping(stepper):
    return [pod.index for pod in stepper.pods() if pod.stopping]


@pytest.fixture
def decided(monkeypatch):
    names, look_at = [], PlanCoordinator._renew_decision

    def noted(self, rank, name, now):
        names.append(name)
        look_at(self, rank, name, now)

    monkeypatch.setattr(PlanCoordinator, "_renew_decision", noted)
    return names


def test_once_mesos_has_answered_the_first_ones_stop_and_the_others_are_left_alone(decided):
    stepper = situations.deployed(definition(30))
    stepper.order(replace(definition(30), command="serve anew").order)
    assert not stopping(stepper)
    why = stepper.scheduler.view(stepper.now).services[NAME].explanations
    assert "Mesos has not reported" in str(why["node-0"])
    assert "not all others are known to serve" in str(why[f"node-{PODS - 1}"])
    decided.clear()
    situations.reconcile(stepper)
    assert stopping(stepper) == list(range(30))
    assert len(set(decided)) == 30


def test_an_open_question_keeps_the_line_waiting_and_does_not_empty_it(decided):
    stepper = situations.deployed(definition(1))
    *_, asked_about, lost = stepper.pods()
    stepper.tell([status(lost, TaskState.UNREACHABLE)])
    stepper.order(replace(definition(1), command="serve anew").order)
    stepper.tell(map(status, stepper.pods()[:-2]))
    decided.clear()
    stepper.tell([status(lost)])
    assert not stopping(stepper)
    assert len(set(decided)) <= MAX_WAITING_PER_RULE + 1
    stepper.tell([status(asked_about), ev.Tick()])
    assert stopping(stepper) == [0]


def test_instances_that_serve_do_not_stop_beside_those_that_are_overdue():
    stepper = situations.deployed(definition(1))
    stepper.wait(40)
    report_all(stepper, stepper.pods()[:-2])
    stepper.wait(40)
    situations.update(stepper, definition(1))
    assert stopping(stepper) == [PODS - 2]


def test_one_that_becomes_unready_in_the_line_is_updated_first():
    stepper = situations.deployed(definition(1))
    stepper.order(replace(definition(1), command="serve anew").order)
    report_all(stepper, stepper.pods()[-SLICE : 1 - SLICE], failing_for=600.0)
    situations.reconcile(stepper)
    stepper.wait(2)
    assert stopping(stepper) == [PODS - SLICE]


def test_one_that_is_overdue_stops_when_another_is_back():
    stepper = situations.deployed(definition(2))
    unready, lost, *others = stepper.pods()
    stepper.wait(40)
    report_all(stepper, [unready, lost])
    stepper.wait(40)
    stepper.tell([ev.AgentsDeactivated({"agent-0": stepper.now})])
    report_all(stepper, [unready], failing_for=600.0)
    stepper.order(replace(definition(2), command="serve anew").order)
    stepper.tell([status(lost, TaskState.UNREACHABLE), *map(status, [unready, *others])])
    stepper.wait(2)
    assert not stopping(stepper)
    stepper.tell([status(lost)])
    stepper.wait(2)
    assert stopping(stepper) == [PODS_PER_AGENT]


def test_that_is_also_so_if_one_of_another_type_fails_at_the_same_time():
    doubts, nobody = object(), frozenset()
    before = doubts, {"node-1": True}, nobody
    assert _may_have_improved(before, (doubts, {"proxy-0": True}, nobody))
    assert not _may_have_improved(before, (doubts, {"node-1": True, "proxy-0": True}, nobody))


def test_the_reason_names_the_instance_that_is_unready_now():
    stepper = situations.deployed(definition(1))
    first, second, *_ = stepper.pods()
    stepper.tell([ev.AgentsDeactivated({"agent-0": stepper.now})])
    report_all(stepper, [first], failing_for=600.0)
    situations.update(stepper, definition(1))
    report_all(stepper, [second], failing_for=600.0)
    report_all(stepper, [first])
    stepper.wait(30)
    why = stepper.scheduler.view(stepper.now).services[NAME].explanations
    assert "; node-1 is no longer ready" in why[f"node-{PODS_PER_AGENT}"].reason
