"""ECHO: nothing is stopped or given up on purpose while the master's events are kept back."""

import pytest

from holdfast.core.records.causes import CauseCode
from holdfast.core.tasks.echo import VALID_SECONDS, Echo
from tests.simulation.faults import Fault
from tests.simulation.run import run
from tests.simulation.scheduler import Scheduler
from tests.simulation.world import World

pytestmark = pytest.mark.slow

BEGINS, ENDS = 280.0, 340.0
ON_PURPOSE = (
    *(CauseCode.NEW_CONFIGURATION, CauseCode.MAINTENANCE),
    *(CauseCode.OPERATOR_RESTART, CauseCode.POLICY_REPLACE),
)


class Stuck(Scheduler):
    """For a minute the master takes its calls, and no event arrives."""

    acted: dict

    def _cycle(self):
        if BEGINS <= self._clock.now < ENDS and self._stream:
            self._stream._last = ENDS
        super()._cycle()
        tasks = (task for pod in self.ledger.pods.values() for task in pod.tasks)
        causes = {task.id: task.stop_cause for task in tasks if task.stop_cause}
        causes |= {each.id: each.reason for each in self.ledger.retired.values()}
        for id_, cause in causes.items():
            if cause.code in ON_PURPOSE:
                self.acted.setdefault(id_, self._clock.now)


@pytest.mark.parametrize(
    ("service", "fault", "goes_on"),
    [
        ("serial", Fault(290.0, "pod_restart", 1), False),
        ("serial", Fault(290.0, "host_closed", 901), True),
        ("replacing", Fault(110.0, "cut_long", 911), True),
    ],
)
def test_it_holds_unless_silence_counts_as_proof(monkeypatch, service, fault, goes_on):
    def play():
        monkeypatch.setattr(Stuck, "acted", {}, raising=False)
        violations = run(3, [fault], ENDS + 60.0 - fault.at, service, is_brief=True).violations
        blind = (at for at in Stuck.acted.values() if BEGINS + VALID_SECONDS < at < ENDS)
        return [*violations, *("ECHO" for _ in blind)]

    monkeypatch.setattr(World, "scheduler_type", Stuck)
    assert play() == []
    assert bool(Stuck.acted) == goes_on
    monkeypatch.setattr(Echo, "has_valid_echo", lambda *_: True)
    assert "ECHO" in play()
