"""The uninstall: what it takes down, what it waits for, and what it leaves alone."""

from dataclasses import replace

import pytest

from holdfast.api.routes.pod_bodies import instance_names
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.load import is_being_uninstalled
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.uninstall import (
    UNINSTALLING_CODEC,
    ForgottenReservation,
    Uninstalling,
    UntouchedResource,
)
from holdfast.core.uninstall import QUARANTINE_SCAN_SECONDS
from holdfast.mesos.messages import InverseOffer, TaskState, Unavailability
from holdfast.service.encode import config_id
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import MASTER, World

SPEC = service(2)


def deployed() -> World:
    world = World(SPEC, agents=3)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    return world


def phases(world: World) -> dict[str, PlanStatus]:
    return {phase.name: phase.status for phase in world.plan().phases}


def finish(world: World) -> None:
    """Until the framework is to be torn down, and the master has done it."""
    world.until(lambda: world.torn_down > 0)
    world.step(ev.FrameworkRemoved())


def test_everything_goes_in_order_and_nothing_is_left() -> None:
    world = deployed()
    volumes = {v.id for p in world.core.ledger.pods.values() for v in p.reservation.volumes}  # type: ignore[union-attr]
    assert world.order(CommandVerb.UNINSTALL, "db") == 200
    assert "cannot be undone" in world.answer
    world.step()
    plan = world.plan()
    assert [p.name for p in plan.phases] == [
        "kill-tasks",
        "unreserve-resources-host-1",
        "unreserve-resources-host-2",
        "deregister-service",
    ]
    assert {s.name.split("__")[0] for s in plan.phases[0].steps} == {"kill-task-db"}
    assert all(s.name.startswith("unreserve-") for s in plan.phases[1].steps)
    assert plan.status is PlanStatus.IN_PROGRESS
    finish(world)
    assert world.plan().status is PlanStatus.COMPLETE
    assert world.running() == set()
    assert all(agent.reserved == {} for agent in world.agents.values())
    destroyed = {
        volume["disk"]["persistence"]["id"]
        for accept in world.calls
        if isinstance(accept, ef.Accept)
        for operation in accept.operations
        if operation["type"] == "DESTROY"
        for volume in operation["destroy"]["volumes"]
    }
    assert destroyed == volumes
    assert world.store.records == {}


def test_every_volume_is_named_by_a_stored_intent_before_anything_is_destroyed() -> None:
    world = deployed()
    volumes = {v.id for p in world.core.ledger.pods.values() for v in p.reservation.volumes}  # type: ignore[union-attr]
    world.order(CommandVerb.UNINSTALL, "db")
    world.step()
    stored = {path.partition("intents/")[2] for path in world.store.records if "intents/" in path}
    assert stored == volumes
    assert "DESTROY" not in world.operations()


def test_the_picture_can_be_shown_at_every_step() -> None:
    """Its records are those of the core, which are no plain dictionaries."""
    world = deployed()
    assert instance_names(world.core.view(world.now)) == ["db-0", "db-1"]
    world.order(CommandVerb.UNINSTALL, "db")
    world.step()
    assert instance_names(world.core.view(world.now)) == ["db-0", "db-1"]


def test_an_instance_on_a_machine_that_may_go_is_no_obstacle() -> None:
    world = deployed()
    now = Unavailability(world.now)
    world.step(ev.InverseOffersReceived((InverseOffer("i", "agent-1", now),)))
    world.step(after=1.0)
    assert world.core.view(world.now).maintenance.may_go_down == ("db-0",)
    world.order(CommandVerb.UNINSTALL, "db")
    world.step()
    assert world.core.view(world.now).explanations == {}


def test_the_name_must_be_that_of_the_service() -> None:
    world = deployed()
    assert world.order(CommandVerb.UNINSTALL, "other") == 400
    assert world.core.ledger.uninstalling is None
    assert world.status() is PlanStatus.COMPLETE


@pytest.mark.parametrize(
    "command",
    [
        (CommandVerb.POD_RESTART, "db-0"),
        (CommandVerb.POD_REPLACE, "db-0"),
        (CommandVerb.PLAN_INTERRUPT, "deploy"),
        (CommandVerb.UNINSTALL, "db"),
        (CommandVerb.PLAN_FORCE_COMPLETE, "deploy"),
    ],
)
def test_nothing_else_is_done_any_more(command: tuple[CommandVerb, str]) -> None:
    world = deployed()
    world.order(CommandVerb.UNINSTALL, "db")
    assert world.order(*command) == 409


def test_a_host_that_is_gone_is_waited_for_visibly_until_it_is_forgotten() -> None:
    world = deployed()
    world.lose(1)
    lost = world.pod("db-0").reservation
    assert lost is not None
    world.order(CommandVerb.UNINSTALL, "db")
    (waiting, *_) = world.plan().phases[1].steps
    assert "host-1 has been silent since at least" in waiting.message
    world.settle(60)
    assert world.torn_down == 0
    status = phases(world)
    assert status["unreserve-resources-host-2"] is PlanStatus.COMPLETE
    assert status["unreserve-resources-host-1"] is PlanStatus.IN_PROGRESS
    (waiting, *_) = world.plan().phases[1].steps
    assert "host-1 has been silent since" in waiting.message
    assert "plan force-complete deploy unreserve-resources-host-1" in waiting.message
    forced = {"phase": "unreserve-resources-host-1"}
    assert (
        world.order(CommandVerb.PLAN_FORCE_COMPLETE, "deploy", **forced, step=waiting.name) == 409
    )
    assert world.order(CommandVerb.PLAN_FORCE_COMPLETE, "deploy", **forced) == 200
    world.find(1)  # too late: what it has is nobody's now
    finish(world)
    assert world.plan().status is PlanStatus.COMPLETE
    record = world.core.ledger.uninstalling
    assert record is not None
    assert [(f.pod, f.hostname, f.volumes) for f in record.forgotten] == [
        ("db-0", "host-1", tuple(v.id for v in lost.volumes))
    ]
    told = world.warnings[-1]
    assert "forgotten on host-1: the reservation of db-0 with " in told
    assert lost.volumes[0].id in told
    assert lost.volumes[0].id in {
        resource.get("disk", {}).get("persistence", {}).get("id")
        for resource in world.agents["agent-1"].reserved.values()
    }, "what was forgotten must not be destroyed"
    assert world.killed.count("db-0-node") >= 1


def test_what_no_record_explains_is_left_and_reported() -> None:
    world = deployed()
    world.order(CommandVerb.POD_REPLACE, "db-1")
    world.until(lambda: world.status("recovery") is PlanStatus.COMPLETE)
    (retired,) = world.core.ledger.retired.values()
    volume = retired.reservation.volumes[0].id
    assert world.order(CommandVerb.VOLUMES_FORGET, volume) == 200
    world.order(CommandVerb.UNINSTALL, "db")
    finish(world)
    record = world.core.ledger.uninstalling
    assert record is not None
    assert volume in {item.id for item in record.left}
    assert volume in world.plan().phases[-1].steps[0].message
    left = [r for a in world.agents.values() for r in a.reserved.values() if "disk" in r]
    assert [r["disk"]["persistence"]["id"] for r in left] == [volume]


def test_a_service_that_holds_nothing_looks_at_offers_first() -> None:
    world = World(SPEC)
    world.now += 100.0  # nothing was offered for long
    world.order(CommandVerb.UNINSTALL, "db")
    world.step(after=QUARANTINE_SCAN_SECONDS - 1.0)
    assert world.torn_down == 0
    world.step(after=2.0)
    assert world.torn_down == 1


def test_retired_reservations_are_part_of_it() -> None:
    world = deployed()
    world.order(CommandVerb.POD_REPLACE, "db-1")
    world.until(lambda: world.status("recovery") is PlanStatus.COMPLETE)
    world.order(CommandVerb.UNINSTALL, "db")
    finish(world)
    assert all(agent.reserved == {} for agent in world.agents.values())


@pytest.mark.slow
def test_the_environment_begins_it_and_goes_on_with_it_after_each_crash() -> None:
    world = deployed()
    world.start_uninstall(SPEC)
    crashes = 0
    while not world.torn_down:
        world.settle(4 + crashes)
        world.start_uninstall(SPEC)
        crashes += 1
    assert crashes > 5
    world.step(ev.FrameworkRemoved())
    assert world.plan().status is PlanStatus.COMPLETE
    assert all(agent.reserved == {} for agent in world.agents.values())
    assert world.store.records == {}


def test_a_changed_definition_does_not_become_the_target_of_what_goes() -> None:
    world = deployed()
    world.start_uninstall(replace(SPEC, principal="another"))
    assert world.core.ledger.service.principal == "db-principal"


def test_deregistering_is_stored_before_the_framework_is_torn_down() -> None:
    world = deployed()
    world.order(CommandVerb.UNINSTALL, "db")
    for _ in range(100):
        effects = world.step(after=1.0)
        if any(isinstance(effect, ef.Teardown) for effect in effects):
            assert UNINSTALLING_CODEC.from_json(world.store.load()["uninstalling"]).deregistering
            return
        world.round()
    raise AssertionError("the framework is never torn down")


def test_the_end_of_the_framework_is_among_the_events_of_its_only_service() -> None:
    world = deployed()
    world.order(CommandVerb.UNINSTALL, "db")
    world.until(lambda: world.torn_down > 0)
    told = [e for e in world.step(ev.FrameworkRemoved()) if isinstance(e, ef.Log)]
    assert [each.service for each in told if "deregistered" in each.text] == ["db"]


def test_a_teardown_without_an_answer_is_sent_again() -> None:
    world = deployed()
    world.order(CommandVerb.UNINSTALL, "db")
    world.until(lambda: world.torn_down == 1)
    world.step(ev.CallFailed(ef.Teardown(), "no answer", sent=True))
    world.settle(10)
    assert world.torn_down > 1


def test_nothing_stored_means_that_all_is_done_and_nothing_is_stored() -> None:
    world = World(SPEC)
    world.store.records.clear()
    world.start_uninstall(SPEC)
    world.step(after=1.0)
    assert world.plan().status is PlanStatus.COMPLETE
    assert world.store.records == {}
    assert world.torn_down == 0


def test_orders_after_the_end_are_refused_and_not_stored() -> None:
    world = deployed()
    world.order(CommandVerb.UNINSTALL, "db")
    finish(world)
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 409
    assert world.order(CommandVerb.UNINSTALL, "db") == 409
    assert world.store.records == {}


def test_half_wiped_records_are_wiped_on() -> None:
    world = deployed()
    world.order(CommandVerb.UNINSTALL, "db")
    world.until(lambda: world.torn_down > 0)
    for path in list(world.store.records):
        if path not in ("uninstalling", "db:target"):
            del world.store.records[path]
    world.start_uninstall(SPEC)
    world.step(after=1.0)
    assert world.plan().status is PlanStatus.COMPLETE
    assert world.store.records == {}


def test_a_service_that_never_subscribed_needs_no_master() -> None:
    world = World(SPEC)
    del world.store.records["framework"]
    world.start_uninstall(SPEC)
    world.step(after=1.0)
    assert world.plan().status is PlanStatus.COMPLETE
    assert world.store.records == {}


def test_a_first_subscription_that_comes_after_the_uninstall_is_ended() -> None:
    world = World(SPEC)
    del world.store.records["framework"]
    world.start_uninstall(SPEC)
    world.step(after=1.0)
    world.step(ev.Subscribed("framework", MASTER))
    assert (world.torn_down, world.store.records) == (1, {})
    world.step(ev.FrameworkRemoved(), after=60.0)
    assert world.torn_down == 1


def test_the_records_say_that_there_is_no_way_back() -> None:
    world = deployed()
    assert not is_being_uninstalled(world.store.load())
    world.order(CommandVerb.UNINSTALL, "db")
    assert is_being_uninstalled(world.store.load())
    first = world.core.ledger.uninstalling
    world.now += 60.0
    world.start_uninstall(SPEC)
    assert world.core.ledger.uninstalling == first, "the first order counts"


def test_the_record_survives_being_stored() -> None:
    record = Uninstalling(
        3.0,
        deregistering=True,
        forgotten=(ForgottenReservation("db-0", "host-1", ("v1", "v2"), 4.0),),
        left=(UntouchedResource("v9", "volume", 10.0, "host-2", "other"),),
    )
    assert UNINSTALLING_CODEC.from_json(UNINSTALLING_CODEC.to_json(record)) == record


def test_what_others_took_at_once_is_taken_for_given_back_after_a_while() -> None:
    """The agent offers nothing any more once its resources are free: others have them all."""
    world = deployed()
    world.order(CommandVerb.UNINSTALL, "db")
    world.until(lambda: all(agent.reserved == {} for agent in world.agents.values()))
    offers_before = world.torn_down
    for _ in range(200):
        world.step(after=1.0)
    assert (offers_before, world.torn_down > 0) == (0, True)


# -- forgetting without an uninstall ------------------------------------------------------------


def replaced(world: World) -> str:
    """The id of the volume that db-0 left on an agent that is gone."""
    world.lose(1)
    world.order(CommandVerb.POD_REPLACE, "db-0", empty=("db-0",))
    world.until(lambda: world.status("recovery") is PlanStatus.COMPLETE)
    (left,) = world.core.ledger.retired.values()
    return left.reservation.volumes[0].id


@pytest.mark.parametrize("by", ["volume", "pod", "reservation"])
def test_what_is_on_a_lost_machine_can_be_forgotten(by: str) -> None:
    world = deployed()
    volume = replaced(world)
    (left,) = world.core.ledger.retired.values()
    names = {"volume": volume, "pod": "db-0", "reservation": left.reservation.resource_id}
    world.order(CommandVerb.VOLUMES_DESTROY, volume)
    assert world.order(CommandVerb.VOLUMES_FORGET, names[by]) == 200
    assert "quarantined" in world.answer
    assert world.core.ledger.retired == {}
    assert world.core.ledger.destroy_intents == {}
    world.find(1)
    world.settle()
    assert volume in world.core.view(world.now).quarantined
    assert "DESTROY" not in world.operations()


def test_of_several_places_that_an_instance_left_each_is_named_with_its_agent() -> None:
    world = deployed()
    replaced(world)
    world.order(CommandVerb.POD_REPLACE, "db-0", empty=("db-0",))
    assert world.order(CommandVerb.VOLUMES_FORGET, "db-0") == 409
    first, second = (left.reservation for left in world.core.ledger.retired.values())
    for held in (first, second):
        assert f"{held.volumes[0].id} (agent {held.hostname})" in world.answer


def test_only_what_is_retired_can_be_forgotten() -> None:
    world = deployed()
    pod = world.pod("db-1").reservation
    assert pod is not None
    assert world.order(CommandVerb.VOLUMES_FORGET, pod.volumes[0].id) == 404
    assert world.order(CommandVerb.VOLUMES_FORGET, "db-1") == 404


def test_what_still_runs_is_not_forgotten() -> None:
    world = deployed()
    world.order(CommandVerb.POD_REPLACE, "db-0")
    assert world.order(CommandVerb.VOLUMES_FORGET, "db-0") == 409
    assert world.task("db-1", "node").state is TaskState.RUNNING


def test_the_target_is_not_stored_anew() -> None:
    world = deployed()
    stored = dict(world.store.records)
    world.start_uninstall(service(5))
    assert f"db:configs/{config_id(SPEC)}" in stored
    assert set(world.store.records) - set(stored) <= {"uninstalling", "db:uninstalling"} | {
        path
        for path in world.store.records
        if path.split("/")[0] in ("db:uninstall", "db:retired", "db:intents")
    }
