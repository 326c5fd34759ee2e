"""An agent that gets the same DESTROY or UNRESERVE twice aborts, and does not start again."""

import json
from collections import Counter
from dataclasses import replace

from holdfast.core import events as ev
from holdfast.core.effects import Accept
from holdfast.core.offers.release_guard import BLOCK_SECONDS
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from tests.commands import command_for
from tests.unit.core.made_up_offers import service
from tests.unit.core.moves.copying import moved
from tests.unit.core.world import World, label


def replaced_on_a_deaf_agent():
    """Return a world whose master goes on offering what was given back, and that agent."""
    world = World(service(1), agents=2)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    agent, volume = world.agent_of("db-0-node"), world.volumes("db-0")[0].id
    agent.free_disk = 0
    assert world.order(CommandVerb.POD_REPLACE, "db-0", empty=("db-0",), force=True) == 200
    agent.deaf = True
    world.calls.clear()
    assert world.order(CommandVerb.VOLUMES_DESTROY, volume) == 200
    return world, agent


def sent(world):
    operations = (op for call in world.calls if isinstance(call, Accept) for op in call.operations)
    return Counter(
        (op["type"], resource["name"])
        for op in operations
        if op["type"] in ("DESTROY", "UNRESERVE")
        for resources in op[op["type"].lower()].values()
        for resource in resources
    )


def test_what_is_offered_again_goes_back_once_and_again_much_later():
    world, agent = replaced_on_a_deaf_agent()
    world.settle(rounds=60)
    once = {("UNRESERVE", kind): 1 for kind in ("cpus", "mem", "ports", "disk")}
    assert sent(world) == {("DESTROY", "disk"): 1, **once}
    agent.deaf = False
    world.round(after=BLOCK_SECONDS)
    assert not agent.reserved


def test_a_call_that_has_failed_is_repeated_at_once():
    world, _ = replaced_on_a_deaf_agent()
    world.until(lambda: sent(world))
    call = next(c for c in world.calls if c.operations[0]["type"] == "DESTROY")
    world.core.step([ev.CallFailed(call, "refused", sent=False)], world.now)
    world.round()
    assert sent(world)["DESTROY", "disk"] == 2


def test_a_place_that_was_restored_goes_back_at_once_when_it_is_left_again():
    world = World(service(1), agents=2)
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    agent, volume = world.agent_of("db-0-node"), world.volumes("db-0")[0].id
    moved(world)
    world.step(command_for(CommandVerb.VOLUMES_RESTORE, volume, id="back"))
    world.until(lambda: "back" in world.replied)
    world.settle()
    assert world.agent_of("db-0-node") is agent
    moved(world)
    assert {name for _, name in agent.reserved} == {"disk"}


def test_an_instance_that_is_to_grow_waits_for_the_free_part_of_its_agent():
    world = World(service(1))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    larger = service(1).pods[0].with_volumes(lambda volume: replace(volume, size_mb=150))
    world.start(replace(service(1), pods=(larger,)))
    world.until(lambda: not world.running())
    whole = world.agents["agent-1"].offer("part/agent-1", world.free_cpus)
    part = replace(whole, resources=tuple(each for each in whole.resources if each.role))
    world.step(ev.OffersReceived((part,)))
    assert not world.running()
    world.settle()
    assert (world.running(), world.volumes("db-0")[0].size_mb) == ({"db-0-node"}, 150)


def test_a_quarantined_reservation_goes_back_once_and_again_much_later():
    world = World(service(1))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    agent = world.agents["agent-1"]
    cpus = next(each for (_, name), each in agent.reserved.items() if name == "cpus")
    unknown = json.loads(json.dumps(cpus).replace(label(cpus), "unknown"))
    agent.reserved["unknown", "cpus"] = unknown
    world.settle(2)
    agent.deaf = True
    assert world.order(CommandVerb.VOLUMES_DESTROY, "unknown/cpus@agent-1") == 200, world.answer
    world.settle(rounds=60)
    assert sent(world) == {("UNRESERVE", "cpus"): 1}
    agent.deaf = False
    world.round(after=BLOCK_SECONDS)
    assert ("unknown", "cpus") not in agent.reserved
    world.settle()
    assert not world.core.ledger.destroy_intents
