"""What plans go on showing once it is done."""

from holdfast.core.plans.finished import Finished
from holdfast.core.records.plan import Phase, Status, Step
from holdfast.service.model import Strategy


def phase(name: str, status: Status = Status.STARTED) -> Phase:
    return Phase(name, Strategy.SERIAL, (Step(name, name, ("t",), status, "why"),), True)


def test_a_phase_is_complete_and_the_last_of_its_instance() -> None:
    done = Finished("one").recovered("a-0", phase("first")).recovered("a-0", phase("second"))
    (kept,) = done.recovery.values()
    assert (kept.name, kept.status, kept.interrupted) == ("second", Status.COMPLETE, False)
    assert kept.steps[0].message == ""


def test_another_configuration_begins_with_nothing() -> None:
    done = Finished("one").decommissioned(phase("a-2")).decommissioned(phase("a-1"))
    assert [each.name for each in done.under("one").decommission] == ["a-2", "a-1"]
    assert done.under("two") == Finished("two")
