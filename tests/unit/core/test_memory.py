"""What keeps the memory of a large service small."""

import gc
import weakref
from dataclasses import replace

from holdfast.core import operator_commands as od
from holdfast.core.records.encode import pod_from_json, pod_to_json
from holdfast.core.records.packed_executor import PackedExecutor
from holdfast.service.hosted import Hosted
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World


def deployed():
    world = World(service(1))
    world.settle()
    return world


def test_nothing_keeps_the_former_core_after_an_update():
    world = deployed()
    world.scheduler.view(world.now)
    parts = (part for part in vars(world.core._parts).values() if hasattr(part, "__dict__"))
    handed_over = world.core.ledger, world.core.memory.freshness
    former = [weakref.ref(part) for part in parts if part not in handed_over]
    spec = replace(world.core.ledger.service, web_url="http://example.org")
    world.step(od.DefineService("update", Hosted(spec.name, "", {}, {}), spec))
    world.scheduler.view(world.now)
    gc.collect()
    assert len(former) > 20
    assert [type(part()).__name__ for part in former if part() is not None] == []


def test_a_packed_executor_is_the_one_that_was_launched():
    world = deployed()
    (pod,) = world.core.ledger.pods.values()
    (launched,) = world.agents["agent-1"].executors().values()
    for each in (pod, pod_from_json(world.records()["pods/db-0"])):
        assert isinstance(each.executor, PackedExecutor)
        assert each.executor == launched == dict(each.executor) == pod_to_json(each)["executor"]
        assert each.executor != {**launched, "name": "other"}
        assert each.executor.get("container") is None
