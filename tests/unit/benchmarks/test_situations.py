"""A step makes as many calls with many pods as with few, in each situation of `core`."""

import itertools

import pytest

from benchmarks import situations
from benchmarks.in_memory import MASTER
from benchmarks.situations import NAME, SITUATIONS, Situation
from holdfast.core.effects import Decline, Write
from holdfast.core.events import Subscribed
from holdfast.core.pacing import SLICE
from tests.unit.core.offers.test_work import calls

FEW, MANY = 75, 300
SURPLUS = 1.05
"""One more call for each pod would be more than this."""


def calls_in(situation: Situation, batches: int = 4) -> int:
    stepper, events = situation
    taken = list(itertools.islice(events, batches))
    return calls(lambda: [stepper.tell(batch) for batch in taken])


@pytest.mark.parametrize("name", sorted(SITUATIONS.keys() - {"100 statuses"}))
def test_the_work_does_not_grow_with_the_pods(name: str) -> None:
    few, many = (calls_in(SITUATIONS[name](pods)) for pods in (FEW, MANY))
    assert many <= few * SURPLUS


@pytest.mark.parametrize("name", sorted(SITUATIONS.keys() - {"tick, idle"}))
def test_the_measured_events_reach_the_core(name: str) -> None:
    """Events that the core ignores would be fast, and prove nothing."""
    stepper, events = SITUATIONS[name](15)
    before = stepper.scheduler.view(stepper.now).services[NAME]
    effects = stepper.step(next(events))
    after = stepper.scheduler.view(stepper.now).services[NAME]
    if name.startswith("report"):
        assert after.evidence.checked != before.evidence.checked
    else:
        assert any(isinstance(each, Write | Decline) for each in effects)


def test_a_status_makes_as_many_calls_with_many_services() -> None:
    one, many = (calls_in(situations.many_services(services)) for services in (1, 40))
    assert many <= one * SURPLUS


def test_a_step_is_short_however_many_instances_change() -> None:
    def most_calls(pods: int) -> int:
        stepper = situations.stored_service(situations.Definition(pods))
        stepper.step([Subscribed("framework", MASTER)])
        steps = []
        while stepper.scheduler.unfinished:
            steps.append(calls(lambda: stepper.step([])))
        return max(steps)

    assert most_calls(6 * SLICE) <= most_calls(3 * SLICE) * SURPLUS


def test_all_large_work_is_measured() -> None:
    assert all(seconds > 0 for _, seconds in situations.long_steps(15))
