"""Services of one framework that write to the same external volume are warned of."""

from dataclasses import replace

from holdfast.core import events as ev
from holdfast.service.model import ExternalVolumeSpec
from tests.unit.core.framework.test_scheduler import MultiWorld, hosted


def test_the_second_service_is_accepted_with_a_warning():
    world, volume = MultiWorld(), ExternalVolumeSpec("disk", "d", "disk", volume_name="v")
    for name in ("one", "two"):
        assert not world.warnings
        spec = hosted(name).spec("ours")
        spec = replace(spec, pods=(replace(spec.pods[0], external_volumes=(volume,)),))
        world.step(ev.DefineService(name, hosted(name), spec))
        assert world.replied[name].status == 200
    (warning,) = world.warnings
    assert "node-0 of two and node-0 of one both write to the external volume d/v_0" in warning
