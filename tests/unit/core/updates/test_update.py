"""Which start of a scheduler updates the service, and what an update does while one runs."""

from dataclasses import replace

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.framework.config import framework_of
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.framework.service import HostedService
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.scheduler_starts import (
    MOST_STARTS,
    SchedulerStart,
    StartMeaning,
    meaning_of_start,
)
from holdfast.core.updates.update import update_by_command
from holdfast.service.disruption_model import DisruptionCheck
from holdfast.service.encode import config_id
from holdfast.service.hosted import Hosted
from holdfast.service.model import Goal, ServiceSpec, VolumeSpec
from holdfast.state.memory import MemoryStore
from tests.commands import status_of
from tests.made_up_master import step_with_echo
from tests.unit.core.test_plan_engine import DATA, build, changed, deployed, task, with_pod
from tests.unit.core.world import MASTER, SETTINGS, World

OURS, THEIRS = "10.0.0.5:8080", "10.0.0.6:8080"


def version(number: int, count: int = 1) -> ServiceSpec:
    service = build(task("node", env={"VERSION": str(number)}))
    return replace(service, pods=(replace(service.pods[0], count=count),))


FIRST, SECOND, THIRD = version(1), version(2), version(3)


class Service:
    """The records of a service, and the schedulers that lead it one after the other."""

    def __init__(self) -> None:
        self.store = MemoryStore()
        self.now = 1000.0

    def lead(self, start: SchedulerStart) -> Service:
        """A scheduler that was started like this leads from now on."""
        self.now += 1.0

        start = replace(start, since=start.since or self.now)
        self.framework = FrameworkScheduler(
            *(self.store.load(), framework_of(start.definition), SETTINGS, lambda: "id", self.now),
            scheduler=start.scheduler,
            start=start,
        )
        self.told = self.step(ev.Subscribed("framework", MASTER))
        return self

    def step(self, *events: ev.Event) -> list[ef.Effect]:
        self.now += 1.0
        effects = step_with_echo(self.framework, events, self.now)
        self.store.commit([(e.path, e.data) for e in effects if isinstance(e, ef.Write)])
        return effects

    def stand_by(self, scheduler: str, definition: ServiceSpec, since: float = 0.0) -> None:
        """A scheduler is started while another one leads."""
        start = SchedulerStart(scheduler, definition, since=since or self.now)
        self.told = self.step(ev.SchedulerStarted(start))

    def order(self, definition: ServiceSpec, seen: str | None = None) -> tuple[int, str]:
        """Somebody types `holdfast update start`."""
        hosted = Hosted(definition.name, "", {}, {})
        self.told = self.step(od.DefineService("order", hosted, definition, "ann", seen))
        (reply,) = [effect for effect in self.told if isinstance(effect, ef.Reply)]
        return status_of(reply), str(reply.body["message"])

    @property
    def single(self) -> HostedService:
        """The only service of the framework."""
        (service,) = self.framework._services.values()
        return service

    @property
    def runs(self) -> ServiceSpec:
        """What is stored as the definition of the service."""
        assert (
            config_id(self.single.ledger.service) == self.store.load()[f"{FIRST.name}:target"]["id"]
        )
        return self.single.ledger.service

    @property
    def warnings(self) -> str:
        made = [effect for effect in self.told if isinstance(effect, ef.Log)]
        return "\n".join(each.text for each in made if each.warning)

    @property
    def errors(self) -> tuple[str, ...]:
        (deploy,) = [p for p in self.single.view(self.now).plans if p.name == "deploy"]
        return tuple(deploy.errors)


@pytest.fixture
def service() -> Service:
    return Service().lead(SchedulerStart(OURS, FIRST))


@pytest.fixture
def placed(service: Service) -> Service:
    """The same with an instance that has run, and so with data."""
    service.store = deployed(FIRST).store
    return service.lead(SchedulerStart(OURS, FIRST))


def test_what_was_never_placed_can_change_in_all_ways(service: Service) -> None:
    """A mistyped size, count or user of a first installation holds no update up."""
    large = with_pod(FIRST, count=30, shared_volumes=(VolumeSpec("data", 2_000_000),))
    for definition in (large, replace(large, user="postgre"), SECOND):
        assert service.order(definition)[0] == 200
        assert service.runs == definition


def test_an_update_that_found_no_room_can_be_taken_back_and_data_stays(placed: Service) -> None:
    more = with_pod(SECOND, count=5, shared_volumes=(VolumeSpec("more", 2_000_000),))
    assert placed.order(more)[0] == 200
    assert placed.order(with_pod(more, count=1))[0] == 200, "the others have no place yet"
    assert placed.order(THIRD)[0] == 200, "nobody has that volume yet"


def test_the_first_scheduler_installs_the_service(service: Service) -> None:
    assert service.runs == FIRST
    assert not service.warnings
    assert not service.single.view(service.now).operator_notes


def test_a_changed_file_updates_and_an_older_one_rolls_back(service: Service) -> None:
    assert service.lead(SchedulerStart(OURS, SECOND)).runs == SECOND
    assert service.lead(SchedulerStart(OURS, SECOND)).runs == SECOND
    assert service.lead(SchedulerStart(OURS, FIRST)).runs == FIRST


def test_a_start_that_runs_a_task_again_on_existing_data_warns(service: Service) -> None:
    def formatted(by: str) -> ServiceSpec:
        return build(task("format", Goal.FINISH, cmd=by), task("node"), shared_volumes=DATA)

    service.lead(SchedulerStart(OURS, formatted("mkfs")))
    service.lead(SchedulerStart(OURS, formatted("mkfs -f")))
    assert "tasks.format runs AGAIN on the existing data of db-0" in service.warnings
    assert "To pause it, type `holdfast update pause`" in service.warnings


def test_a_crash_after_an_ordered_update_changes_nothing(service: Service) -> None:
    status, text = service.order(SECOND)
    assert (status, text) == (200, f"{FIRST.name} is being updated: {FIRST.pods[0].type}.node.env")
    assert service.runs == SECOND
    assert not service.single.view(service.now).operator_notes
    assert service.lead(SchedulerStart(OURS, FIRST)).runs == SECOND
    (note,) = service.single.view(service.now).operator_notes
    assert f"The svc.yml of {OURS} differs" in note
    assert "has been updated since, so that file is not used" in service.warnings
    assert "`holdfast update start svc.yml`" in service.warnings
    assert service.lead(SchedulerStart(OURS, SECOND)).runs == SECOND
    assert not service.single.view(service.now).operator_notes


def test_a_crash_after_going_back_does_not_roll_out_the_bad_version_again(service: Service) -> None:
    """The file was edited in place for the update, and the way back went by another file."""
    service.order(SECOND)
    service.order(FIRST)
    for _ in range(2):
        assert service.lead(SchedulerStart(OURS, SECOND)).runs == FIRST
        assert "has been updated since, so that file is not used" in service.warnings
    assert service.lead(SchedulerStart(OURS, THIRD)).runs == THIRD


def test_a_later_version_of_an_app_updates_to_what_was_ordered_once(service: Service) -> None:
    service.lead(SchedulerStart(OURS, FIRST, version=1.0))
    service.order(SECOND)
    service.order(FIRST)
    assert service.lead(SchedulerStart(OURS, SECOND, version=2.0)).runs == SECOND


def test_a_copied_file_changes_nothing_however_often_it_is_edited(service: Service) -> None:
    for copy in (SECOND, THIRD, version(3, count=2)):
        service.stand_by(THEIRS, copy)
        assert "only a scheduler that has led" in service.warnings
        assert service.lead(SchedulerStart(THEIRS, copy)).runs == FIRST
        assert "If the file is for another service, change its `name`" in service.warnings
        (note,) = service.single.view(service.now).operator_notes
        assert "`holdfast update start svc.yml`" in note


def test_an_exact_copy_that_stands_by_cannot_update_later(service: Service) -> None:
    service.stand_by(THEIRS, FIRST)
    assert not service.warnings
    service.stand_by(THEIRS, SECOND)
    assert service.runs == FIRST


def test_who_led_with_the_services_definition_may_update(service: Service) -> None:
    assert service.lead(SchedulerStart(THEIRS, FIRST)).runs == FIRST
    assert service.lead(SchedulerStart(THEIRS, SECOND)).runs == SECOND


def test_a_stranger_whose_file_was_ordered_may_update_from_then_on(service: Service) -> None:
    service.lead(SchedulerStart(THEIRS, SECOND))
    service.order(SECOND)
    assert service.lead(SchedulerStart(THEIRS, THIRD)).runs == THIRD


def test_a_changed_file_updates_at_once_whoever_leads(service: Service) -> None:
    service.lead(SchedulerStart(THEIRS, FIRST))
    service.stand_by(OURS, SECOND)
    assert service.runs == SECOND
    assert service.lead(SchedulerStart(THEIRS, FIRST)).runs == SECOND
    service.stand_by(OURS, SECOND, since=service.now - 5.0)
    assert service.runs == SECOND


def test_what_an_ended_process_left_in_the_queue_is_no_order(service: Service) -> None:
    service.lead(SchedulerStart(THEIRS, FIRST))
    before = service.now - 0.5
    service.stand_by(OURS, SECOND)
    service.stand_by(OURS, FIRST, since=before)
    assert service.runs == SECOND
    assert service.lead(SchedulerStart(OURS, FIRST, since=before)).runs == SECOND


def test_a_refused_file_is_told_until_there_is_another(placed: Service) -> None:
    service = placed
    wrong = replace(SECOND, user="somebody")
    for _ in range(2):  # also after a crash
        assert service.lead(SchedulerStart(OURS, wrong)).runs == FIRST
        (error,) = service.errors
        assert error.startswith("scheduler.user: cannot change")
        assert "was refused" in service.warnings
        assert not service.single.view(service.now).operator_notes
    service.lead(SchedulerStart(THEIRS, FIRST))
    assert service.errors
    service.stand_by(OURS, FIRST)
    assert not service.errors
    service.stand_by(OURS, wrong)
    assert service.errors
    assert "was refused" in service.warnings
    service.order(SECOND)
    assert not service.errors


def test_an_order_that_breaks_a_rule_is_answered_so(placed: Service) -> None:
    service = placed
    status, text = service.order(replace(SECOND, user="somebody"))
    assert status == 409
    assert "scheduler.user: cannot change" in text
    assert service.runs == FIRST
    assert service.order(FIRST)[0] == 200
    assert "already" in service.order(FIRST)[1]


def test_of_two_who_update_at_once_the_second_is_told(service: Service) -> None:
    seen = config_id(FIRST)
    assert service.order(SECOND, seen)[0] == 200
    status, text = service.order(THIRD, seen)
    assert status == 409
    assert "the definition of db has changed since you looked" in text
    assert service.runs == SECOND
    assert service.order(THIRD, config_id(SECOND))[0] == 200


def test_a_record_without_newer_keys_is_no_other_definition(service: Service) -> None:
    """A new version of Holdfast that knows more keys takes no start for an order."""
    service.order(SECOND)
    ((path, record),) = [p for p in service.store.load().items() if ":starts/" in p[0]]
    del record["definition"]["disaster"]
    service.store.commit([(path, record)])
    assert service.lead(SchedulerStart(OURS, FIRST)).runs == SECOND


def test_the_api_cannot_have_the_scheduler_run_a_command(service: Service) -> None:
    def checked(command: str, of: ServiceSpec) -> ServiceSpec:
        check = DisruptionCheck(command=command)
        return replace(of, pods=(replace(of.pods[0], disruption_check=check),))

    status, text = service.order(checked("rm -r /", FIRST))
    assert status == 409
    assert "disruption-check.command: would run on the scheduler's machine" in text
    service.lead(SchedulerStart(OURS, checked("look", FIRST)))
    assert service.order(checked("look", SECOND))[0] == 200


def test_nothing_is_stored_about_an_order_after_the_end(service: Service) -> None:
    service.step(od.UninstallService(FIRST.name, id="end", service=FIRST.name))
    for _ in range(3):
        service.step(ev.Tick())
    service.step(ev.FrameworkRemoved())
    ending = service.single.ledger.uninstalling
    assert ending is not None
    assert ending.done
    before = service.store.load()
    assert service.order(SECOND)[0] == 409
    assert service.store.load() == before


def test_what_the_schedulers_environment_sets_stays() -> None:
    service = Service().lead(SchedulerStart(OURS, replace(FIRST, region="north")))
    assert service.order(SECOND)[0] == 200
    assert service.runs.region == "north"


def test_schedulers_that_come_from_ever_other_addresses_do_not_pile_up(service: Service) -> None:
    for number in range(MOST_STARTS + 5):
        service.lead(SchedulerStart(f"10.0.1.{number}:8080", FIRST))
    kept = [path for path in service.store.load() if ":starts/" in path]
    assert len(kept) == len(service.single.ledger.scheduler_starts) == MOST_STARTS
    assert service.lead(SchedulerStart(OURS, SECOND)).runs == FIRST


def test_orders_are_in_the_journal(service: Service) -> None:
    service.order(SECOND)
    service.lead(SchedulerStart(OURS, THIRD))
    entries = [(entry.by, entry.what) for entry in service.single.ledger.journal.entries]
    name = FIRST.name
    assert entries == [("ann", f"update start {name}"), (OURS, f"update start {name}")]


def test_the_master_is_told_once_it_can_be(service: Service) -> None:
    def tells(*events: ev.Event) -> bool:
        return any(isinstance(effect, ef.UpdateFramework) for effect in service.step(*events))

    service.order(SECOND)
    assert ef.UpdateFramework() not in service.told, "it knows nothing of tasks"
    service.order(replace(SECOND, web_url="http://elsewhere/"))
    assert ef.UpdateFramework() in service.told
    failed = ev.CallFailed(ef.UpdateFramework(), "no answer", sent=True)
    assert not tells(failed, ev.Disconnected("gone"))
    assert not tells(ev.Tick())
    assert tells(ev.Subscribed("framework", MASTER))
    assert not tells(ev.Tick())


def start(definition: ServiceSpec, made: float) -> SchedulerStart:
    return SchedulerStart("Marathon app /db", definition, version=made)


@pytest.mark.parametrize(
    ("now", "last", "runs", "means"),
    [
        (start(SECOND, 2.0), start(FIRST, 1.0), FIRST, StartMeaning.UPDATE),
        (start(FIRST, 3.0), start(SECOND, 2.0), SECOND, StartMeaning.UPDATE),
        (start(FIRST, 1.0), start(SECOND, 2.0), SECOND, StartMeaning.OUTDATED),
        (start(SECOND, 3.0), start(SECOND, 2.0), FIRST, StartMeaning.REPEATED),
        (start(THIRD, 2.0), start(SECOND, 2.0), SECOND, StartMeaning.REPEATED),
        (start(FIRST, 1.0), start(SECOND, 2.0), FIRST, StartMeaning.OUTDATED),
    ],
)
def test_of_two_versions_of_a_marathon_app_the_later_counts(
    now: SchedulerStart, last: SchedulerStart, runs: ServiceSpec, means: StartMeaning
) -> None:
    assert meaning_of_start(now, last, runs) is means


def test_going_back_is_possible_though_the_update_added_volumes_and_instances() -> None:
    """What an unfinished update added to instances stays with them."""
    first = changed(with_pod(version(1), count=3, min_ready_secs=16), "node", volumes=DATA)
    more = changed(with_pod(first, count=5), "node", volumes=(*DATA, VolumeSpec("more", 50)))
    world = deployed(first)
    world.start(more)  # there is no agent for the new instances
    world.until(lambda: len(volumes_of(world, "db-0")) == 2)
    world.end("db-0-node")
    ledger = world.core.ledger
    assert status_of(update_by_command(ledger, with_pod(first, count=2), None)) == 409
    assert status_of(update_by_command(ledger, first, None)) == 200
    world.store.commit(ledger.take_writes())
    world.start(first)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert volumes_of(world, "db-0") == ["data", "more"]
    assert volumes_of(world, "db-1") == ["data"]
    assert not world.core.ledger.retired


def test_going_back_does_not_give_up_an_instance_that_has_a_place() -> None:
    first = with_pod(version(1), min_ready_secs=16)
    world = World(first, agents=2).settle(8)
    world.start(with_pod(version(2), count=2))
    world.until(lambda: "db-1" in world.core.ledger.pods)
    answer = update_by_command(world.core.ledger, first, None)
    assert status_of(answer) == 409
    assert "`allow-decommission: true`" in answer.text


def volumes_of(world: World, pod: str) -> list[str]:
    held = world.pod(pod).reservation
    return [volume.path for volume in held.volumes] if held else []


def test_an_update_of_what_is_paused_says_so(service: Service) -> None:
    service.lead(SchedulerStart(OURS, FIRST))
    service.single.ledger.put_plan_overrides(PlanOverrides("deploy", interrupted=True))
    _, text = service.order(SECOND)
    assert text.endswith("To begin, type `holdfast update resume`")
