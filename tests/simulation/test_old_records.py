"""An older copy of the records is restored: what it does not know lives on, and is not doubled."""

import pytest

from holdfast.core.records import ledger, load
from tests.sampling import sample
from tests.simulation import faults
from tests.simulation.faults import Fault
from tests.simulation.run import Outcome, report, run
from tests.simulation.world import World

SCHEDULE = [
    Fault(40.0, "copy", 0),
    Fault(90.0, "pod_replace", 0),
    Fault(115.0, "update", 1),
    Fault(150.0, "pod_replace", 1),
    Fault(250.0, "older", 0),
    Fault(450.0, "latest_ids", 0),
]
"""A copy is taken, then instances move and change; the copy is restored, and at last the newest."""


def run_with_copies(monkeypatch: pytest.MonkeyPatch, service: str) -> Outcome:
    copies: dict[str, dict[str, bytes]] = {}

    def copy(world: World, pick: int) -> None:
        copies["older"] = dict(world.records.raw)

    def restore(world: World, name: str) -> None:
        world.log(f"the {name} records are restored")
        copies.setdefault("latest_ids", dict(world.records.raw))
        world.newest.die()
        world.judge.stamps.has_other_records = True
        world.records.raw.clear()
        world.records.raw.update(copies[name])

    monkeypatch.setitem(faults.KINDS, "copy", copy)
    monkeypatch.setitem(faults.KINDS, "older", lambda world, pick: restore(world, "older"))
    monkeypatch.setitem(
        faults.KINDS, "latest_ids", lambda world, pick: restore(world, "latest_ids")
    )
    return run(0, SCHEDULE, service=service, patience=100.0)


@pytest.mark.parametrize("service", sample(["serial", "goals", "parallel"]))
@pytest.mark.slow
def test_what_older_records_do_not_know_is_left_alone(
    monkeypatch: pytest.MonkeyPatch, service: str
) -> None:
    outcome = run_with_copies(monkeypatch, service)
    assert not outcome.violations, report(outcome, 40)
    assert any("It keeps running" in line for line in outcome.trace)


def test_to_kill_it_instead_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    class Everything(dict[str, None]):
        def __contains__(self, id_: object) -> bool:
            return True

    for module in (ledger, load):
        monkeypatch.setattr(module, "latest_ids", lambda ids: Everything())
    (found, *_) = run_with_copies(monkeypatch, "serial").violations
    assert found.startswith("LIVES")
