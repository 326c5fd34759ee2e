"""Orders on volumes make the same refusals, and have the same effect, for both kinds of volume."""

import pytest

from holdfast.core.instances.replace import replace_pod, restore_cause
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.operator_commands import CommandVerb, RestoreVolume
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import BackupSource
from holdfast.service.load import loads
from tests.unit.core.replicated.with_storage import REPLICATED, YAML, WithStorage
from tests.unit.rebuild.watched import Watched

POD = "node-1"
KINDS = {"local": YAML.replace("size: 10", "size: 512"), "replicated": REPLICATED}


def read(kind, count=2):
    text = KINDS[kind].replace("count: 2", f"count: {count}\n    allow-decommission: true")
    return loads(text, source="svc.yml", read_template=str, environment={"NAME": "db", "MORE": ""})


class World(WithStorage, Watched):
    def volume(self, name=POD):
        (volume,) = volumes_of(self.core.ledger, self.pod(name))
        return volume

    def retire(self):
        former = self.volume().id
        self.replace(POD)
        return former

    def refuses(self, status, text, verb, target, **parts):
        ledger = self.core.ledger
        before = (
            dict(ledger.pods),
            dict(ledger.sizes),
            dict(ledger.destroy_intents),
            ledger.replicas.volumes,
        )
        assert self.order(verb, target, **parts) == status
        assert text in self.answer
        assert before == (
            ledger.pods,
            ledger.sizes,
            ledger.destroy_intents,
            ledger.replicas.volumes,
        )


@pytest.fixture(params=KINDS)
def kind(request):
    return request.param


@pytest.fixture
def world(kind):
    world = World(read(kind), 3)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle(25).forget()
    return world


def test_orders_that_make_no_sense_change_nothing(world):
    own = world.volume().id
    for verb in (CommandVerb.VOLUMES_GROW, CommandVerb.VOLUMES_SHRINK):
        world.refuses(404, "no volume in use", verb, "node-7", size=600)
        world.refuses(409, "with --path", verb, POD, size=600, path="other")
    for target in (own, POD, "node"):
        world.refuses(409, "512 MB already", CommandVerb.VOLUMES_GROW, target, size=512)
    why = "at least 512 MB" if world.volume().can_shrink else "cannot shrink"
    world.refuses(409, why, CommandVerb.VOLUMES_SHRINK, own, size=300)
    for verb in (
        CommandVerb.VOLUMES_DESTROY,
        CommandVerb.VOLUMES_RESTORE,
        CommandVerb.VOLUMES_FORGET,
    ):
        world.refuses(404, "`holdfast volumes list`", verb, "unknown")
    for verb in (CommandVerb.VOLUMES_DESTROY, CommandVerb.VOLUMES_RESTORE):
        world.refuses(409, f"uses volume {own}", verb, own)
    world.refuses(409, "not encrypted", CommandVerb.VOLUMES_DESTROY, own, shred=True)


def test_a_volume_grows_and_its_successor_is_as_large(world):
    before = world.volume()
    assert world.order(CommandVerb.VOLUMES_GROW, before.id, size=700) == 200
    world.until(lambda: world.volume().size_mb == 700 and len(world.running()) == 2)
    assert (world.volume().id, world.volume("node-0").size_mb) == (before.id, 512)
    assert bool(world.killed) != before.grows_in_use
    world.core.ledger.put_sizes(dict.fromkeys(world.core.ledger.sizes))
    assert world.retire() != world.volume().id
    assert world.volume().size_mb == 700


def test_a_retired_volume_is_given_back(world):
    former = world.retire()
    newer = world.volume().id
    world.step(RestoreVolume(former, id="back"))
    world.until(lambda: "back" in world.replied)
    assert f"`holdfast volumes restore {newer}`" in world.replied["back"].body["message"]
    world.until(lambda: any(task.running for task in world.pod(POD).tasks))
    assert world.volume().id == former


def test_a_retired_volume_is_destroyed_only_for_its_owner(world):
    former = world.retire()
    world.refuses(409, "itself, not to other", CommandVerb.VOLUMES_DESTROY, former, owner="other")
    assert world.order(CommandVerb.VOLUMES_DESTROY, former) == 200
    world.settle(30).refuses(404, "no retired volume", CommandVerb.VOLUMES_RESTORE, former)


def test_the_volume_of_a_removed_instance_is_not_given_back_but_can_be_forgotten(world, kind):
    former = world.volume().id
    world.start(read(kind, count=1))
    world.until(lambda: POD not in world.core.ledger.pods)
    world.settle().refuses(409, f"does not ask for {POD}", CommandVerb.VOLUMES_RESTORE, former)
    assert world.order(CommandVerb.VOLUMES_FORGET, former) == 200
    assert "forgotten, but not destroyed" in world.answer


@pytest.fixture
def group(kind):
    """Three instances have left their volumes at once, and svc.yml has no `min-serving-copies`."""
    world = World(read(kind, count=3), 4)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle(25)
    former = {name: world.volume(name).id for name in world.core.ledger.pods}
    reason = restore_cause(BackupSource("nightly", "0123abcd"))
    for name in former:
        replace_pod(world.core.ledger, name, name.upper, world.now, reason)
    return world.settle(40), former


def test_instances_that_left_together_return_together_whatever_svc_yml_says_now(group):
    world, former = group
    world.step(RestoreVolume(former[POD], id="back"))
    world.until(lambda: "back" in world.replied)
    assert {name: world.volume(name).id for name in former} == former


def test_they_do_not_return_without_the_volume_of_the_first(group):
    world, former = group
    assert world.order(CommandVerb.VOLUMES_DESTROY, former["node-0"]) == 200
    world.settle(30).refuses(409, "only together", CommandVerb.VOLUMES_RESTORE, former[POD])
