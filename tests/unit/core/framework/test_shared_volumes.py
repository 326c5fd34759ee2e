"""Services of one framework share an external volume on purpose, or take it once it is left."""

import json
import re

import pytest

from holdfast.api.routes.definitions import _compared
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.tasks.reconciler import SILENT_SECONDS
from holdfast.mesos.messages import AgentFeatures, TaskState, TaskStatus
from holdfast.service.hosted import Hosted
from tests.unit.core.framework.test_scheduler import MultiWorld

FEATURES = AgentFeatures(
    launcher="linux",
    version=(1, 11),
    isolation=frozenset({"filesystem/linux", "docker/volume"}),
    image_providers=frozenset(),
    has_cni=False,
)


class Storage(MultiWorld):
    """Its agents can mount external volumes."""

    def step(self, *events, after=0.0):
        effects = super().step(*events, after=after)
        for each in effects:
            if isinstance(each, ef.InspectAgent):
                self.step(ev.AgentInspected(each.agent_id, FEATURES))
        return effects


def definition(name, volume="v", count=1, **more):
    disk = {"type": "DOCKER", "driver-name": "d", "container-path": "disk", "volume-name": volume}
    pod = {
        "count": count,
        "allow-decommission": True,
        "external-volumes": {"disk": disk | more},
        "tasks": {"server": {"goal": "RUNNING", "cmd": "run", "cpus": 0.5, "memory": 64}},
    }
    return Hosted(name, json.dumps({"name": name, "pods": {"node": pod}}), {}, {})


def define(world, name, **how):
    what = definition(name, **how)
    return world._answered(world.step(od.DefineService("h", what, what.spec("ours"))))


def running(**how):
    world = Storage()
    assert define(world, "old", **how) == 200
    world.until(lambda: world.well("old"))
    return world


def cut_off(world):
    (agent,) = [each for each in world.agents.values() if each.tasks]
    agent.reachable = False
    for id_ in agent.tasks:
        status = TaskStatus(id_, TaskState.UNREACHABLE, agent_id=f"agent-{agent.number}")
        world.step(ev.StatusReceived(status))
    return world


def type_what_it_says(world):
    words = re.search("`holdfast (.*?)`", world.answer)[1].split()
    verb, target, rest = CommandVerb(" ".join(words[:2])), words[2], words[3:]
    world.step(after=SILENT_SECONDS)  # this master tells a new scheduler nothing of a lost agent
    if rest == ["--confirm", f"{target}:stopped"]:
        return world.order(verb, target, stopped=(target,), service="old")
    return world.order(verb, target, service="old", phase=rest[0] if rest else None)


LEAVES = {
    "renamed": lambda world: define(world, "old", volume="other"),
    "count lowered": lambda world: define(world, "old", count=0),
    "removed": lambda world: world.command(CommandVerb.UNINSTALL, "old", "old"),
}


def test_a_volume_that_both_name_is_accepted_with_a_warning_in_the_answer():
    world = running()
    assert "Warning" not in world.answer
    shared = "node-0 of new and node-0 of old both write to the external volume d/v_0"
    for count in (1, 2):
        assert define(world, "new", count=count) == 200
        assert shared in world.answer
        assert [shared in each for each in world.warnings] == [True] * count


@pytest.mark.parametrize("exists", [False, True])
@pytest.mark.parametrize("how", LEAVES)
def test_a_volume_is_refused_until_its_unreachable_writer_is_confirmed_stopped(how, exists):
    world = cut_off(running())
    assert not exists or define(world, "new", volume="own", count=0) == 200
    assert LEAVES[how](world) == 200
    for _ in range(3):
        assert define(world, "new") == 409
        assert "node-0 of old may still write to the external volume d/v_0" in world.answer
        world.round(after=60)
        world.start()
    *_, previewed = _compared(world.multi.view(world.now), definition("new").spec("ours"))
    assert define(world, "new") == 409
    assert (previewed.path, previewed.message) == ("pods", world.answer)
    assert type_what_it_says(world) == 200, world.answer
    assert define(world, "new") == 200, world.answer
    assert not [each for each in world.warnings if "both write" in each]


@pytest.mark.parametrize("how", LEAVES)
def test_a_volume_is_refused_until_its_reachable_writer_has_stopped(how, monkeypatch):
    world = running()
    with monkeypatch.context() as patch:
        patch.setattr(world, "_kill", lambda _: None)
        assert LEAVES[how](world) == 200
        assert define(world, "new") == 409
    world.start()
    world.until(lambda: define(world, "new") == 200)


def test_a_retired_record_blocks_a_volume_that_its_service_still_names():
    world = running()
    world._kill = lambda _: None
    assert world.order(CommandVerb.POD_REPLACE, "node-0", service="old") == 200
    cut_off(world)
    assert define(world, "new") == 409
    assert "the former node-0 of old may still write" in world.answer
    assert type_what_it_says(world) == 200, world.answer
    assert define(world, "new") == 200, world.answer


def test_a_volume_is_refused_while_recovery_could_start_its_former_writer_again():
    world = cut_off(running())
    assert define(world, "old", volume="other") == 200
    assert world.order(CommandVerb.POD_RESTART, "node-0", stopped=("node-0",), service="old") == 200
    assert define(world, "new") == 409
    assert "may start again" in world.answer


@pytest.mark.parametrize(
    ("old", "new", "status"), [(True, True, 200), (True, False, 409), (False, True, 409)]
)
def test_a_volume_is_fenced_only_if_both_services_say_so(old, new, status):
    world = cut_off(running(fenced=old))
    assert LEAVES["removed"](world) == 200
    assert define(world, "new", fenced=new) == status


def test_a_service_that_shares_the_volume_already_can_be_updated():
    world = cut_off(running())
    assert define(world, "new") == 200
    assert LEAVES["removed"](world) == 200
    assert define(world, "new", count=2) == 200


@pytest.mark.parametrize("fenced", [False, True])
def test_only_an_operator_makes_a_removal_forget_a_writer(fenced):
    world = cut_off(running(fenced=fenced))
    world.start(removal_timeout=10.0)
    assert LEAVES["removed"](world) == 200
    for _ in range(4):
        world.round(after=60)
    views = world.multi.view(world.now).services
    assert ("old" in views) is not fenced
    if not fenced:
        writer = "node-0 may still write to the external volume d/v_0"
        assert writer in views["old"].plans[0].phases[1].steps[0].message
        assert define(world, "new") == 409
        assert type_what_it_says(world) == 200
        assert writer in world.answer


def test_an_exact_name_belongs_to_one_service_unless_it_is_shared():
    exact = {"volume": None, "exact-name": "v_0"}
    world = running(**exact)
    for how in (exact, {"volume": "v"}, exact | {"shared": True}):
        assert define(world, "new", **how) == 409
        assert "node-0 of old has the external volume d/v_0" in world.answer
    assert define(world, "old", **exact, shared=True) == 200
    assert define(world, "new", **exact, shared=True) == 200
    assert define(world, "old", **exact) == 409
