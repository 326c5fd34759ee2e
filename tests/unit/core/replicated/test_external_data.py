"""What conditions say of the data of an instance that has only external volumes."""

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import instance_subject
from holdfast.core.conditions.data_impact import make_instance_condition
from tests.unit.core.world import World
from tests.unit.service.test_csi_section import read


def test_it_does_not_start_empty_if_it_is_replaced():
    world = World(read(), 1)
    view = world.core.view(world.now)
    found = make_instance_condition(
        view, ConditionCode.DECISION_NEEDED, instance_subject("db-0"), world.now, "it is lost", ""
    )
    assert "EMPTY" in found.code.data
    assert found.data.endswith("mounts the same ones.")
