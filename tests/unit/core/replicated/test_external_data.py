"""What conditions say of the data of an instance that has only external volumes."""

from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import condition, instance
from holdfast.core.conditions.replicated_data import with_replicated_data
from tests.unit.core.world import World
from tests.unit.service.test_csi_section import read


def test_it_does_not_start_empty_if_it_is_replaced():
    world = World(read(), 1)
    lost = condition(Code.DECISION_NEEDED, instance("db-0"), world.now, "it is lost", "")
    (found,) = with_replicated_data(world.core.view(world.now), [lost])
    assert "EMPTY" in lost.data
    assert found.data.endswith("mounts the same ones.")
