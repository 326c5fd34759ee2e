"""The warnings of checks are a condition, and hold nothing back."""

from types import SimpleNamespace

from holdfast.core import events as ev
from holdfast.core.operator_commands import CommandVerb
from holdfast.engine.masked import without_secrets
from holdfast.notify.alerts import is_unknown
from holdfast.notify.subjects import Subject, SubjectKind
from holdfast_executor.contract.report import HEALTH, READINESS, CheckState
from tests.unit.core.evidence.test_checks import Checks, service


def warn(world, task, seconds=0.0, **warnings):
    states = {kind: CheckState(warnings=its, warning_for=seconds) for kind, its in warnings.items()}
    world.step(ev.ChecksReported({world.task("db-1", task).id: states}))


def test_an_instance_has_one_condition_with_all_warnings_and_stays_ready():
    world = Checks()
    warn(world, "server", 40, readiness="it lags\nit is paused")
    warn(world, "side", readiness="no room", health="no room")
    assert (world.told(), world.are_ready()) == (["warning service-warns db-1"], [True, True])
    (found,) = world.conditions()
    assert found.text == "db-1: server warns: it lags | it is paused | side warns: no room"
    assert (found.since, found.command) == (world.now - 40, "holdfast logs db-1 server")
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 200


def test_other_numbers_keep_the_begin_and_a_report_without_warnings_ends_it():
    world = Checks()
    warn(world, "server", 3, readiness="lag of 31 s")
    began = world.now - 3
    warn(world, "server", 2.9, readiness="lag of 33 s")
    assert [(c.since, c.text[-4:]) for c in world.conditions()] == [(began, "33 s")]
    warn(world, "server", readiness="")
    assert world.told() == []


def test_a_warning_ends_with_its_task():
    world = Checks()
    world.executors.warnings[world.task("db-1", "server").id] = "it lags"
    warn(world, "server", readiness="it lags")
    assert world.order(CommandVerb.POD_RESTART, "db-1") == 200
    world.settle(5)
    assert not world.core.view(world.now).evidence.check_warnings


def test_a_new_scheduler_keeps_the_incident_until_a_report_tells_since_when():
    def is_open():
        view = SimpleNamespace(services={"db": world.core.view(world.now)})
        return is_unknown(view, Subject("db", "service-warns db-1", SubjectKind.CONDITION, "db-1"))

    world = Checks()
    world.executors.silent.add("db-1")
    world.start(service())
    world.settle(3)
    assert is_open()
    warn(world, "server", 900, readiness="it lags")
    warn(world, "side", readiness="", health="")
    assert [each.since for each in world.conditions()] == [world.now - 900]
    assert not is_open()


def test_the_scheduler_masks_warnings_too():
    told = ev.ChecksReported(
        {"t": {HEALTH: CheckState(warnings="a x\nb x"), READINESS: CheckState()}}
    )
    masked = without_secrets(told, lambda text: text.replace("x", "*"))
    assert masked.tasks["t"] == {HEALTH: CheckState(warnings="a *\nb *"), READINESS: CheckState()}


def test_a_note_is_shown_apart_from_warnings_until_a_report_lacks_it():
    world = Checks()
    warn(world, "server", readiness="holdfast-note: read-only")
    assert world.told() == ["info service-note db-1"]
    warn(world, "server", readiness="holdfast-note: read-only\nit lags")
    texts = {each.text for each in world.conditions()}
    assert texts == {"db-1: read-only", "db-1: server warns: it lags"}
    warn(world, "server", readiness="")
    assert world.told() == []
