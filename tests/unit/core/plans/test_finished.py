"""What plans go on showing once it is done."""

from holdfast.core.plans.finished_phases import FinishedPhases
from holdfast.core.records.plan import Phase, PlanStatus, Step
from holdfast.service.model import Strategy


def phase(name: str, status: PlanStatus = PlanStatus.STARTED) -> Phase:
    return Phase(name, Strategy.SERIAL, (Step(name, name, ("t",), status, "why"),), True)


def test_a_phase_is_complete_and_the_last_of_its_instance() -> None:
    done = (
        FinishedPhases("one")
        .with_recovery("a-0", phase("first"))
        .with_recovery("a-0", phase("second"))
    )
    (kept,) = done.recovery.values()
    assert (kept.name, kept.status, kept.interrupted) == ("second", PlanStatus.COMPLETE, False)
    assert kept.steps[0].message == ""


def test_another_configuration_begins_with_nothing() -> None:
    done = FinishedPhases("one").with_decommission(phase("a-2")).with_decommission(phase("a-1"))
    assert [each.name for each in done.for_target("one").decommission] == ["a-2", "a-1"]
    assert done.for_target("two") == FinishedPhases("two")
