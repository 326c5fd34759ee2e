"""The advice to replace an instance works as it is given."""

from dataclasses import replace

import pytest

from holdfast.core import effects as ef
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.service.disruption_model import DisruptionCheck
from tests.unit.core.evidence.test_checks import service
from tests.unit.core.world import World


@pytest.mark.parametrize("check", [None, DisruptionCheck(url="http://check.example")])
def test_the_advice_for_an_unreachable_instance_names_force_if_a_check_is_asked(check):
    spec = service(count=1)
    world = World(replace(spec, pods=(replace(spec.pods[0], disruption_check=check),)))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.lose(1)
    world.settle(3)
    found = all_conditions(world.core.view(world.now))
    (text,) = (
        str(each.remedies[-1]) for each in found if each.code is ConditionCode.AGENT_UNREACHABLE
    )
    assert "`holdfast pod replace db-0`" in text
    assert ("--force" in text) == (check is not None)
    assert world.order(CommandVerb.POD_REPLACE, "db-0", force="--force" in text) == 200
    assert not any(isinstance(each, ef.AskDisruption) for each in world.calls)
