"""What a core does and shows while it works through more instances than one step takes."""

from benchmarks.in_memory import MASTER, scheduler_of, stored
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.pacing import SLICE
from holdfast.core.recovery.decision import RecoveryChoice
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState, TaskStatus
from tests.unit.core import situations
from tests.unit.core.situations import NAME, POLICY, Definition, Stepper, status

PODS = 3 * SLICE


def view_of(stepper: Stepper) -> View:
    return stepper.scheduler.view(stepper.now).services[NAME]


def with_last_lost() -> Stepper:
    stepper = situations.deployed(Definition(PODS))
    stepper.tell([status(stepper.pods()[-1], TaskState.UNREACHABLE)])
    return stepper


def test_a_new_scheduler_knows_who_is_down_before_it_has_looked_at_all() -> None:
    records = stored(with_last_lost().scheduler._services[NAME].ledger)
    stepper = Stepper(scheduler_of(Definition(PODS).spec, records))
    restart = od.RestartPod("node-0", service=NAME)
    effects = stepper.step([ev.Subscribed("framework", MASTER), restart])
    assert not any(isinstance(each, ef.Reply) for each in effects)
    assert dict(view_of(stepper).maintenance.down) == {f"node-{PODS - 1}": False}
    assert not any(isinstance(each, ef.Reply) for each in stepper.tell([])), "Mesos has not told"
    *running, lost = stepper.pods()
    answers = [status(pod, TaskState.RUNNING) for pod in running]
    roll_call = TaskStatus(f"{NAME}__roll-call", TaskState.UNKNOWN)
    answers += [status(lost, TaskState.UNREACHABLE), ev.StatusReceived(roll_call)]
    (reply,) = (each for each in stepper.tell(answers) if isinstance(each, ef.Reply))
    assert reply.outcome is CommandOutcome.CONFLICT
    assert f"node-{PODS - 1} is already down" in reply.body["message"]


def test_a_command_does_not_wait_for_a_step_for_each_slice() -> None:
    records = stored(with_last_lost().scheduler._services[NAME].ledger)
    stepper = Stepper(scheduler_of(Definition(PODS).spec, records))
    stepper.step([ev.Subscribed("framework", MASTER), od.InterruptPlan("recovery", service=NAME)])
    (reply,) = (each for each in stepper.step([]) if isinstance(each, ef.Reply))
    assert reply.outcome is CommandOutcome.DONE
    assert list(view_of(stepper).recovery_decisions) == [f"node-{PODS - 1}"]


def test_an_update_hides_no_failure_and_stops_nobody_beside_it() -> None:
    stepper = with_last_lost()
    stepper.step([Definition(PODS, command="serve anew").order])
    assert stepper.scheduler.unfinished
    assert list(view_of(stepper).recovery_decisions) == [f"node-{PODS - 1}"]
    effects = stepper.tell(map(status, stepper.pods()[:-1]))
    stepper.wait(15)
    assert not any(isinstance(each, ef.Kill) for each in effects)
    assert not any(pod.stopping for pod in stepper.pods())


def test_all_of_a_lost_zone_wait_for_the_operator_and_all_decisions_go_when_it_is_back() -> None:
    stepper = situations.deployed(Definition(PODS, pod=POLICY))
    situations.lose_zone(stepper)
    stepper.now += 3600.0
    stepper.wait(2)
    view = view_of(stepper)
    assert view.disaster is not None
    assert view.disaster.startswith(f"{PODS // 3} of {PODS} pod instances")
    assert [each.choice for each in view.recovery_decisions.values()] == [RecoveryChoice.ASK] * (
        PODS // 3
    )
    assert not view.retired
    stepper.tell(map(status, situations.third(stepper)))
    assert (view_of(stepper).disaster, len(view_of(stepper).recovery_decisions)) == (None, 0)


def test_a_zone_that_is_marked_gone_is_replaced_whole() -> None:
    stepper = situations.deployed(Definition(PODS))
    situations.lose_zone(stepper, TaskState.GONE_BY_OPERATOR)
    assert len(view_of(stepper).retired) == PODS // 3
