"""What a move reserves, and what the instance is told at its new place."""

from dataclasses import replace

import pytest

from holdfast.core.events import VolumesMeasured
from holdfast.core.moves.switch import give_up_target
from holdfast.core.moves.target import target_spec
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.plan import PlanStatus
from holdfast.core.volumes.in_the_way import how_to_make_room
from holdfast.releases import REQUIRES
from holdfast.service.model import AfterReplaceSpec, HookSpec, HooksSpec, VolumeKind, VolumeSpec
from holdfast_executor.contract.volume_use import VolumeUse
from tests.commands import command_for
from tests.unit.core.made_up_offers import service
from tests.unit.core.moves.copying import PROOF, copying, finish, move_of, moved
from tests.unit.core.world import World
from tests.unstamped import unstamped


def with_pod(spec, **changes):
    return replace(spec, pods=(replace(spec.pods[0], **changes),))


def with_volume(spec, volume):
    return replace(spec, pods=(spec.pods[0].with_volumes(lambda _: volume),))


def deployed(spec, agents=3):
    world = World(spec, agents)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    return world.settle()


def test_the_instance_keeps_its_ports_and_its_source_is_retired():
    world = deployed(service(1))
    before = world.pod("db-0").reservation
    moved(world)
    after = world.pod("db-0").reservation
    assert (after.hostname != before.hostname, after.ports) == (True, before.ports)
    (left,) = world.core.ledger.retired.values()
    assert left.reason.code is CauseCode.MOVED
    assert unstamped(left.reservation.volumes) == unstamped(before.volumes)
    assert not world.core.ledger.destroy_intents
    assert world.running() == {"db-0-node"}


def test_the_hook_runs_once_the_address_has_changed_also_on_the_way_back():
    hooks = HooksSpec(replace=HookSpec("join", 5), move=HookSpec("tell", 5))
    world = deployed(with_pod(service(1), hooks=hooks))
    first = world.pod("db-0").reservation
    moved(world)
    second = world.pod("db-0").reservation
    assert world.launch_of("db-0-node").hook.name == "move"
    assert world.environment("db-0-node")["MOVED_FROM_IP"] == first.ip

    assert world.order(CommandVerb.POD_RESTART, "db-0") == 200
    world.settle()
    assert world.launch_of("db-0-node").hook is None
    assert "MOVED_FROM_IP" not in world.environment("db-0-node")

    world.step(command_for(CommandVerb.VOLUMES_RESTORE, first.volumes[0].id, id="back"))
    world.until(lambda: "back" in world.replied)
    assert f"gives up all that db-0 has written on {second.hostname} since" in str(
        world.replied["back"].body["message"]
    )
    world.settle()
    assert world.agent_of("db-0-node") is world.agents[first.agent_id]
    assert world.launch_of("db-0-node").hook.name == "move"
    assert world.environment("db-0-node")["MOVED_FROM_IP"] == second.ip


def test_after_replace_restarts_the_others_when_it_serves_again():
    world = deployed(with_pod(service(2), after_replace=(AfterReplaceSpec("db"),)))
    other = world.pod("db-1").tasks[0].id
    copying(world)
    finish(world)
    assert move_of(world).phase is MovePhase.SWITCHED
    assert world.pod("db-1").pending_restart is None
    world.settle(rounds=30)
    assert world.pod("db-1").tasks[0].id != other
    assert world.running() == {"db-0-node", "db-1-node"}


def test_the_target_has_the_size_that_found_no_room():
    world = deployed(service(1))
    world.agent_of("db-0-node").free_disk = 0
    assert world.order(CommandVerb.VOLUMES_GROW, "db-0", size=500) == 200
    world.settle()
    assert world.volumes("db-0")[0].size_mb == 100
    moved(world)
    assert world.volumes("db-0")[0].size_mb == 500
    assert world.pod("db-0").pending_restart is None


@pytest.mark.parametrize(
    ("asked", "reserved"),
    [
        (VolumeSpec("data", 5000, VolumeKind.MOUNT), VolumeSpec("data", 5000, VolumeKind.MOUNT)),
        (VolumeSpec("data", 10, VolumeKind.PATH), VolumeSpec("data", 100, VolumeKind.PATH)),
    ],
    ids=str,
)
def test_another_disk_in_svc_yml_changes_nothing_until_a_move(asked, reserved):
    world = deployed(service(1))
    before = world.pod("db-0")
    world.start(with_volume(service(1), asked))
    world.settle(rounds=30)
    assert (world.errors, world.status()) == ([], PlanStatus.COMPLETE)
    assert world.pod("db-0").tasks[0].id == before.tasks[0].id

    assert world.order(CommandVerb.POD_RESTART, "db-0") == 200
    world.settle()
    assert world.running() == {"db-0-node"}
    assert world.volumes("db-0") == unstamped(before.reservation.volumes)
    assert target_spec(
        world.core.ledger, world.core.ledger.observed.volume_use, world.pod("db-0")
    ).volumes == (reserved,)


@pytest.mark.parametrize(
    ("kind", "used", "size"),
    [
        (VolumeKind.MOUNT, 140, 154),
        (VolumeKind.MOUNT, 99, 109),
        (VolumeKind.MOUNT, 10, 100),
        (VolumeKind.ROOT, 140, 154),
        (VolumeKind.ROOT, 99, 100),
    ],
)
def test_the_target_has_room_for_data_that_has_outgrown_its_volume(kind, used, size):
    world = deployed(service(1))
    world.start(with_volume(service(1), VolumeSpec("data", 100, kind)))
    world.settle()
    world.step(VolumesMeasured({world.volumes("db-0")[0].id: VolumeUse(used, 1000, 500)}))
    (volume,) = target_spec(
        world.core.ledger, world.core.ledger.observed.volume_use, world.pod("db-0")
    ).volumes
    assert (volume.kind, volume.size_mb) == (kind, pytest.approx(size, abs=1))


def test_a_retired_source_shows_what_was_copied_and_not_an_earlier_count():
    world = deployed(service(1))
    (volume,) = world.volumes("db-0")
    world.step(VolumesMeasured({volume.id: VolumeUse(0, 1000, 500)}))
    moved(world)
    assert world.core.ledger.observed.volume_use[volume.id].used == PROOF.size / 1024**2


def test_a_target_with_other_files_is_kept_and_says_so():
    world = deployed(service(1))
    host = world.pod("db-0").reservation.hostname
    copying(world)
    ledger = world.core.ledger
    give_up_target(ledger, move_of(world), lambda: "kept", world.now)
    (left,) = ledger.retired.values()
    assert (left.reason.code, dict(ledger.destroy_intents)) == (CauseCode.HALF_COPY, {})
    assert "OTHER files" in left.reason.text

    full = {left.reservation.hostname: "disk: needs 100"}
    advice = how_to_make_room([left], (), full, may_return=True)
    assert f"`holdfast volumes destroy {left.reservation.volumes[0].id}`" in advice
    assert "OTHER files" in advice
    assert "restore" not in advice
    assert how_to_make_room([left], (), {host: "disk: needs 100"}, may_return=True) == ""


def test_a_move_that_finds_no_room_names_the_retired_volume_that_takes_it():
    world = deployed(service(1), agents=2)
    (first,) = world.volumes("db-0")
    moved(world)
    for agent in world.agents.values():
        agent.free_disk = 0.0
    assert world.order(CommandVerb.POD_MOVE, "db-0") == 200
    world.until(lambda: move_of(world).phase is MovePhase.FAILED)
    assert f"`holdfast volumes destroy {first.id}`" in move_of(world).message
    assert "restore" not in move_of(world).message


def test_nothing_is_launched_on_a_source_whose_disk_is_full():
    def measured(free):
        world.step(VolumesMeasured({world.volumes("db-0")[0].id: VolumeUse(50, 1000, free)}))

    world = deployed(service(1))
    host = world.pod("db-0").reservation.hostname
    world.executors.due = lambda *_: ()
    measured(free=1)
    assert world.order(CommandVerb.MAINTENANCE_MOVE, host) == 200
    world.settle()
    assert world.running() == {"db-0-node"}
    assert "Free some MB" in world.core.view(world.now).move_waits["db-0"].text
    measured(free=500)
    world.until(lambda: "move.db-0-sender" in world.running())


def test_no_record_requires_moves_when_nothing_of_the_move_is_left():
    def requiring():
        records = world.records().items()
        return {path.split("/")[0] for path, data in records if "moves" in data.get(REQUIRES, ())}

    world = deployed(service(1))
    assert not requiring()
    source = world.volumes("db-0")[0].id
    moved(world)
    assert requiring() == {"moves", "retired"}
    assert world.order(CommandVerb.VOLUMES_DESTROY, source) == 200
    world.settle(after=400)
    assert not requiring()
