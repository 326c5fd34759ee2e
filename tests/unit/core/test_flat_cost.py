"""A step makes as many calls with many pods as with few, in each situation."""

import itertools
from dataclasses import replace

import pytest

from benchmarks.in_memory import MASTER
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.effects import Decline, Write
from holdfast.core.pacing import SLICE
from tests.sampling import sample
from tests.unit.core import situations
from tests.unit.core.offers.test_work import calls
from tests.unit.core.situations import NAME, SITUATIONS, Situation

FEW, MANY = 75, 300
SURPLUS = 1.05
"""One more call for each pod would be more than this."""

WITH_BACKUP = situations.Definition(1, more=situations.BACKUP)


def calls_in(situation: Situation, batches: int = 4) -> int:
    stepper, events = situation
    taken = list(itertools.islice(events, batches))
    return calls(lambda: [stepper.tell(batch) for batch in taken])


@pytest.mark.slow
@pytest.mark.parametrize("name", sorted(SITUATIONS))
def test_the_work_does_not_grow_with_the_pods(name: str) -> None:
    few, many = (calls_in(SITUATIONS[name](pods)) for pods in (FEW, MANY))
    assert many <= few * SURPLUS


@pytest.mark.parametrize("name", sample(sorted(SITUATIONS.keys() - {"tick, idle"})))
def test_the_measured_events_reach_the_core(name: str) -> None:
    """Events that the core ignores would be fast, and prove nothing."""
    stepper, events = SITUATIONS[name](15)
    before = stepper.scheduler.view(stepper.now).services[NAME]
    effects = stepper.step(next(events))
    after = stepper.scheduler.view(stepper.now).services[NAME]
    if name.startswith("report"):
        assert after.evidence.check_reports != before.evidence.check_reports
    else:
        assert any(isinstance(each, Write | Decline) for each in effects)


@pytest.mark.slow
def test_a_status_makes_as_many_calls_with_many_services() -> None:
    one, many = (calls_in(situations.many_services(services)) for services in (1, 40))
    assert many <= one * SURPLUS


@pytest.mark.slow
def test_a_step_is_short_however_many_instances_change() -> None:
    def most_calls(pods: int) -> int:
        stepper = situations.stored_service(situations.Definition(pods))
        stepper.step([ev.Subscribed("framework", MASTER)])
        steps = []
        while stepper.scheduler.unfinished:
            steps.append(calls(lambda: stepper.step([])))
        return max(steps)

    assert most_calls(66 * SLICE) <= most_calls(44 * SLICE) * SURPLUS  # each slice is full by then


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "most"),
    [
        (od.InterruptPlan("deploy", service=NAME), 15),
        (od.InterruptPlan("recovery", service=NAME), 15),
        (od.StartPlan("backup-all", service=NAME), 15),
        (replace(WITH_BACKUP, command="serve anew"), 55),  # Mesos is asked about each task
    ],
    ids=["pause", "pause of recovery", "backup", "update"],
)
def test_a_command_makes_few_calls_for_each_instance(command, most: int) -> None:
    def calls_with(pods: int) -> int:
        stepper = situations.deployed(replace(WITH_BACKUP, pods=pods))
        is_update = isinstance(command, situations.Definition)
        order = replace(command, pods=pods).order if is_update else command
        return calls(lambda: stepper.step([order]))

    calls_with(1)  # builds what is built once in a process
    assert calls_with(10 * SLICE) - calls_with(5 * SLICE) <= 5 * SLICE * most


@pytest.mark.slow
def test_the_instances_that_fail_their_check_are_not_counted_for_each_of_them() -> None:
    def calls_for_each(pods: int) -> float:
        definition = situations.Definition(pods, task=situations.CHECK)
        stepper = situations.deployed(definition)
        situations.report_all(stepper, stepper.pods(), failing_for=60.0)
        return calls(lambda: situations.update(stepper, definition)) / pods

    assert calls_for_each(MANY) <= calls_for_each(FEW) * SURPLUS
