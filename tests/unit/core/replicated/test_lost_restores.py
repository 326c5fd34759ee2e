"""The records are lost while an instance gets other data. It starts on no guess."""

from dataclasses import replace

import pytest

from holdfast.agent.ceph.rules.claim import decode, image_name
from holdfast.core.instances.availability import is_down
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.core.replicated import runner, supply
from holdfast.state.memory import MemoryStore
from holdfast_executor.contract.replicated import replicated_mounts
from tests.unit.core.backups.saved import restore_backup, saved
from tests.unit.core.backups.tasks import started
from tests.unit.core.backups.test_replicated import COMMAND, svc_yml, volume
from tests.unit.core.replicated.test_instances import Stored
from tests.unit.rebuild.watched import rebuilt
from tests.unit.service.definitions import model


def attach(world, name):
    """Enter the last launch of the instance in its claim, as the driver does."""
    for mount in replicated_mounts(world.pod(name).executor):
        docker = mount["source"]["docker_volume"]
        options = {each["key"]: each["value"] for each in docker["driver_options"]["parameter"]}
        id_, _, epoch = docker["name"].partition(".")
        image = image_name(world.name, id_)
        data, version = world.cluster.claims[image]
        claim = replace(decode(data), epoch=int(epoch), launch=options["launch"], formatted=True)
        world.cluster.claims[image] = claim.encode(), version


def deployed(spec):
    world = Stored(spec, 4)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    for name in world.core.ledger.pods:
        attach(world, name)
    world.settle(25).forget()
    return world


def begun(formatted):
    """Return the world, the former volume and the new one, on which nothing is restored yet."""
    world = deployed(model(svc_yml()))
    former = volume(world)
    assert restore_backup(world) == 200
    started(world, 0)
    if formatted:
        attach(world, "db-0")
    new = volume(world)
    world.stop("db-0")
    world.ended.clear()
    return world, former, new


def reason(world, name="db-0"):
    return world.core.view(world.now).explanations[name].reason


@pytest.mark.parametrize("formatted", [False, True])
def test_a_rebuilt_instance_waits_until_a_volume_is_named(formatted):
    world, former, new = begun(formatted)
    rebuilt(world, model(svc_yml()))
    assert not world.settle(30).launched
    assert f"`holdfast volumes restore {former}` continues with data from before" in reason(world)
    assert (new in reason(world)) == formatted
    assert not any(each.destroy for each in world.core.ledger.replicas.volumes.values())

    assert world.order(CommandVerb.VOLUMES_RESTORE, former) == 200
    world.until(lambda: world.running() == {"db-0-server"})
    assert volume(world) == former


def test_without_that_rule_it_starts_on_the_empty_volume(monkeypatch):
    monkeypatch.setattr(runner, "hold_doubtful_volumes", lambda ledger: ())
    monkeypatch.setattr(supply, "was_restore_target", lambda *arguments: False)
    world, _, new = begun(formatted=True)
    rebuilt(world, model(svc_yml()))
    world.until(lambda: world.running() == {"db-0-server"})
    assert volume(world) == new


def test_old_records_do_not_continue_with_a_volume_that_may_be_empty():
    spec = model(svc_yml())
    world = deployed(spec)
    former, old = volume(world), list(world.store.load().items())
    restore_backup(world)
    started(world, 0)
    attach(world, "db-0")
    new = volume(world)
    world.stop("db-0")
    world.store = MemoryStore()
    world.store.commit(old)
    world.forget()
    world.start(spec)
    assert world.order(CommandVerb.POD_FAILOVER, "db-0", force=True) == 200
    assert not world.settle(30).launched
    assert f"`holdfast volumes forget {new}`" in reason(world)
    assert world.order(CommandVerb.VOLUMES_FORGET, new) == 200
    world.until(lambda: world.launched)
    assert volume(world) == former


@pytest.mark.parametrize("runs", [False, True])
def test_the_others_do_not_start_on_their_former_data_beside_a_restored_one(runs):
    spec = model(svc_yml(f"{COMMAND}, member: any", 3, "min-serving-copies: majority"))
    world = deployed(spec)
    former, known = volume(world, 1), set(world.cluster.images)
    assert restore_backup(world, saved(count=3, for_all=True), all="db") == 200, world.answer
    started(world, 0)
    world.settle(1)
    attach(world, "db-0")
    for image in set(world.cluster.images) - known - {image_name(world.name, volume(world))}:
        del world.cluster.images[image], world.cluster.claims[image]  # not created yet
    if not runs:
        world.stop("db-0")
    rebuilt(world, spec)
    assert not world.settle(30).launched
    assert any(f"`holdfast volumes restore {former}`" in each for each in world.warnings)
    assert not world.core.ledger.replicas.volumes[former].is_found


def test_a_rebuilt_instance_that_has_not_started_counts_as_down():
    spec = model(svc_yml())
    world = deployed(spec)
    world.stop("db-0")
    rebuilt(world, spec)
    assert not world.pod("db-0").tasks
    assert is_down(world.core.ledger, world.pod("db-0"))
