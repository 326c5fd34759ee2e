"""Which commands for the scheduler's machine may run, over restarts, takeovers and updates."""

from dataclasses import replace

from holdfast.api.routes.health import health
from holdfast.core import operator_commands as od
from holdfast.core.framework.config import framework_of
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.notify.alerts import Level
from holdfast.notify.subjects import Subject, SubjectKind
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.hosted import Hosted
from tests.unit.core.framework.test_scheduler import YAML, MultiWorld
from tests.unit.core.test_plan_engine import deployed
from tests.unit.core.updates.test_update import FIRST, OURS, SECOND, THEIRS, Service
from tests.unit.core.world import SETTINGS
from tests.unit.notify.told import alerts
from tests.unit.service.admission.allowing import allowing


def telling(command, service=FIRST):
    endpoint = EndpointSpec("e", service.pods[0].type, port="p", on_change=command)
    return replace(service, endpoints=(endpoint,))


def waiting(service):
    return service.single.view(service.now).commands_awaiting_permission()


def test_an_update_keeps_the_commands_of_the_file_and_adds_none():
    service = Service().lead(SchedulerStart(OURS, telling("a")))
    assert service.order(telling("b"))[0] == 409
    assert service.order(telling("a", SECOND))[0] == 200
    assert not waiting(service)
    assert not waiting(service.lead(SchedulerStart(OURS, telling("a"))))


def test_an_update_can_return_to_the_command_of_the_file():
    service = Service().lead(SchedulerStart(OURS, telling("a")))
    assert service.order(SECOND)[0] == 200
    assert service.order(telling("a"))[0] == 200
    assert not waiting(service)


def test_a_command_that_was_removed_from_the_file_does_not_come_back():
    service = Service().lead(SchedulerStart(OURS, telling("a")))
    service.lead(SchedulerStart(OURS, SECOND)).lead(SchedulerStart(OURS, SECOND))
    assert service.order(telling("a"))[0] == 409


def test_a_standby_with_another_file_goes_on_with_the_command():
    service = Service().lead(SchedulerStart(OURS, telling("a")))
    service.lead(SchedulerStart(THEIRS, SECOND))
    assert (service.runs, waiting(service)) == (telling("a"), [])


def test_the_leader_runs_the_command_that_the_start_of_a_standby_brings():
    service = Service().lead(SchedulerStart(THEIRS, FIRST)).lead(SchedulerStart(OURS, FIRST))
    service.stand_by(THEIRS, telling("a"))
    assert (service.runs, waiting(service)) == (telling("a"), [])


def test_a_refused_file_leaves_the_command_of_the_former_one():
    service = Service()
    service.store = deployed(FIRST).store
    service.lead(SchedulerStart(OURS, FIRST)).lead(SchedulerStart(OURS, telling("a")))
    service.store.commit([(f"{FIRST.name}:file-commands", None)])  # as the earlier release left it
    for _ in range(2):
        service.lead(SchedulerStart(OURS, replace(telling("b"), user="another")))
        assert (service.runs, waiting(service)) == (telling("a"), [])


def test_the_permission_of_the_option_ends_with_the_option():
    service = Service().lead(start := SchedulerStart(OURS, FIRST, since=2000.0))
    framework = replace(framework_of(FIRST), allowed_commands=allowing("a").allowed)
    service.framework = FrameworkScheduler(
        service.store.load(), framework, SETTINGS, str, service.now, scheduler=OURS, start=start
    )
    assert service.order(telling("a"))[0] == 200
    assert not waiting(service)
    assert waiting(service.lead(start))
    assert service.order(telling("a", SECOND))[0] == 200
    assert waiting(service), "an update that keeps it does not allow it"


def test_a_stored_command_waits_while_the_tasks_run_on():
    world = MultiWorld()
    yaml = YAML + "    disruption-check: {command: look}\n"
    hosted = Hosted("one", yaml, {"NAME": "one", "MORE": ""}, {})
    world.step(od.DefineService("h", hosted, hosted.spec("ours")))  # the earlier release took it
    world.until(lambda: world.well("one"))
    world.start()
    world.until(lambda: world.well("one"))
    view = world.multi.view(world.now)
    code, body = health(view.services["one"])
    assert (code, body["status"], world.killed) == (207, "waiting", [])
    assert body["message"].startswith("pods.node.disruption-check.command waits for permission")
    assert body["message"].endswith("--allow-command look")
    assert alerts(view)[Subject("one", "", SubjectKind.DEFINITION)] is Level.ACTION_REQUIRED
