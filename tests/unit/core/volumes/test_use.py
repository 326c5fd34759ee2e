"""What executors tell of volumes is known for as long as the volume is."""

from holdfast.core import events as ev
from holdfast.core.effects import Revive
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast_executor.contract.volume_use import VolumeUse
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World

USE = VolumeUse(50.0, 9000.0, 4000.0)


def test_a_destroyed_volume_is_soon_forgotten() -> None:
    """If its agent came back after the order, no offer showed for a quarter of an hour that the
    volume was gone."""
    world = World(service(count=1), agents=2)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    (volume,) = world.volumes("db-0")
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    world.settle(after=30)
    assert world.order(CommandVerb.VOLUMES_DESTROY, volume.id) == 200
    world.step(after=60)
    world.round()
    assert any("destroying volume" in text for text in world.decisions)
    effects = [effect for _ in range(10) for effect in world.step(after=1)]
    assert any(isinstance(effect, Revive) for effect in effects)
    world.round()
    assert not world.core.view(world.now).retired


def test_it_is_kept_over_a_replacement_until_the_volume_is_destroyed() -> None:
    world = World(service(count=1), agents=2)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    (volume,) = world.volumes("db-0")
    world.step(ev.VolumesMeasured({volume.id: USE, "of another service": USE}))
    assert dict(world.core.view(world.now).volume_use) == {volume.id: USE}
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    assert world.core.view(world.now).volume_use[volume.id] == USE
    assert world.order(CommandVerb.VOLUMES_DESTROY, volume.id) == 200
    world.until(lambda: not world.core.view(world.now).retired)
    view = world.core.view(world.now)
    assert volume.id not in {*view.volume_use, *view.evidence.volumes}
