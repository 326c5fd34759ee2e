"""People are told of each incident once and in order, whatever fails."""

from collections.abc import Iterable, Sequence

import pytest

from holdfast.notify.message import Notification, Status
from holdfast.notify.notifier import INCIDENTS, NOTIFICATIONS, Notifier
from holdfast.notify.routes import Route, Routes, Target
from tests.simulation.fixed_sets import MANY, service_of
from tests.simulation.run import report, run
from tests.simulation.scheduler import Scheduler
from tests.simulation.world import World

ROUTES = Routes((Route("tickets", Target.WEBHOOK, "http://tickets"),), after=20)

SEEDS = [seed for seed in range(24) if service_of(seed) != MANY]


class Telling(Scheduler):
    """A process that sends notifications: one after the other, and some arrive as it dies."""

    arrived: list[Notification]
    records: dict[str, bytes]

    def _follower(self) -> Notifier:
        self._waiting: Sequence[Notification] = ()
        self._under_way = False
        self._notifier = Notifier(ROUTES, self.store.load(), self._new_id, self._send)
        type(self).records = self.store.records
        return self._notifier

    def _send(self, waiting: Sequence[Notification]) -> None:
        assert {each.id for each in waiting} == names(self.store.records, NOTIFICATIONS)
        self._waiting = waiting
        if waiting and not self._under_way:
            self._under_way = True
            self._clock.after(self._clock.between(0.1, 10.0), self._arrives)

    def _arrives(self) -> None:
        self._under_way = False
        if self._waiting:
            self.arrived.append(self._waiting[0])
            if self.alive:
                self._notifier.sent(self._waiting[0].id)


def names(records: Iterable[str], folder: str) -> set[str]:
    return {path.removeprefix(folder) for path in records if path.startswith(folder)}


@pytest.mark.parametrize(
    "seeds",
    [
        pytest.param(SEEDS[:4], marks=pytest.mark.slow),
        pytest.param(SEEDS[4:], marks=pytest.mark.long),
    ],
)
def test_what_was_told_is_what_is_on_record(
    seeds: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(World, "scheduler_type", Telling)
    incidents = 0
    for seed in seeds:
        monkeypatch.setattr(Telling, "arrived", [], raising=False)
        outcome = run(seed)
        assert not outcome.violations, report(outcome, 40)
        told: dict[str, list[Status | None]] = {}
        for message in {message.id: message for message in Telling.arrived}.values():
            told.setdefault(message.key, []).append(message.status)
        for statuses in told.values():
            assert statuses[0] is Status.FIRING, seed
            assert Status.RESOLVED not in statuses[:-1], seed
        waiting = names(Telling.records, NOTIFICATIONS)
        open_ = {key for key, statuses in told.items() if statuses[-1] is Status.FIRING}
        assert waiting or open_ == names(Telling.records, INCIDENTS), seed
        incidents += len(told)
    assert incidents > len(seeds) / 4
