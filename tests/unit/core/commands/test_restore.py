"""Data is given up by name, and given back until it is destroyed."""

from dataclasses import replace
from typing import Any

import pytest

from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import Retired
from holdfast.mesos.messages import TaskState
from holdfast.service.model import AfterReplaceSpec, Goal, ServiceSpec, VolumeSpec
from tests.commands import status_of
from tests.unit.core.made_up_offers import UNIQUE_HOST
from tests.unit.core.moves.copying import copying
from tests.unit.core.recovery.test_policy import host, lost
from tests.unit.core.test_plan_engine import DATA, build, changed, deployed, task, with_pod
from tests.unit.core.world import ENDS, STARTS, World

ANYWHERE: dict[str, Any] = {"placement": ()}


def single(**changes: Any) -> ServiceSpec:
    """One instance, which has the only copy of its data."""
    return build(task("node", volumes=DATA), count=1, **(ANYWHERE | changes))


def volume(world: World, name: str = "db-0") -> str:
    held = world.pod(name).reservation
    assert held is not None
    return held.volumes[0].id


def left(world: World, name: str = "db-0") -> Retired:
    """What the instance has left behind, which must be one thing."""
    (found,) = [each for each in world.core.ledger.retired.values() if each.pod == name]
    return found


def give_up(world: World, name: str = "db-0") -> int:
    return world.order(CommandVerb.POD_REPLACE, name, empty=(name,))


def restore(world: World, volume_id: str, force: bool = False) -> int:
    """The answer to the order, which may have to wait for an offer of the volume's agent."""
    world.replied.clear()
    world.step(od.RestoreVolume(volume_id, force, id="c"))
    while "c" not in world.replied:
        world.round()
    world.answer = str(world.replied["c"].body["message"])
    return status_of(world.replied["c"])


# Giving up


def is_given_up(world: World, name: str = "db-0") -> bool:
    """Whether an order that only says `pod replace` gives the data up at once."""
    assert world.order(CommandVerb.POD_REPLACE, name) == 200
    return any(each.pod == name for each in world.core.ledger.retired.values())


def test_what_is_out_of_reach_is_given_up_at_once_by_name_alone() -> None:
    world = deployed(single(), agents=2)
    lost(world, "db-0")
    world.now += 12
    for parameters in ({}, {"force": True}, {"empty": ("db-1",)}):
        assert world.order(CommandVerb.POD_REPLACE, "db-0", **parameters) == 200
        assert "db-0 will be replaced in 10 min if its agent is not back by then" in world.answer
        assert "db-0 starts with an EMPTY volume" in world.answer
        assert "unreachable for 12 s and may come back" in world.answer
        assert "--confirm db-0:empty" in world.answer
    assert not world.core.ledger.retired
    assert give_up(world) == 200
    assert f"`holdfast volumes restore {left(world).reservation.volumes[0].id}`" in world.answer


def test_whoever_cannot_name_it_has_it_replaced_once_it_stays_away() -> None:
    """The clients of dcos-commons."""
    world = deployed(single(), agents=2)
    lost(world, "db-0")
    assert not is_given_up(world)
    world.settle(5, after=100.0)
    assert "it is replaced, as ordered" in world.core.view(world.now).explanations["db-0"].reason
    assert not world.core.ledger.retired
    world.start(single())
    world.lose(host(world, "db-0"))  # Mesos still cannot reach it
    world.settle(5, after=60.0)
    assert left(world).reason.text == "replaced by the operator"
    assert world.running() == {"db-0-node"}


def test_what_has_been_away_for_long_is_replaced_at_once() -> None:
    world = deployed(single(), agents=2)
    lost(world, "db-0")
    world.now += 700
    assert is_given_up(world)


def test_such_an_order_is_void_once_the_instance_is_back() -> None:
    world = deployed(single(), agents=2)
    number = lost(world, "db-0")
    assert not is_given_up(world)
    world.find(number)
    assert "db-0 is back with its data: its replacement is cancelled" in world.decisions
    world.settle(10, after=100.0)
    assert not world.core.ledger.retired
    lost(world, "db-0")
    world.settle(10, after=100.0)
    assert not world.core.ledger.retired, "it was about the other time"


def test_such_an_order_can_be_called_off() -> None:
    world = deployed(single(), agents=2)
    lost(world, "db-0")
    assert not is_given_up(world)
    assert world.order(CommandVerb.POD_RESTART, "db-0") == 200
    world.settle(10, after=100.0)
    assert not world.core.ledger.retired


def test_recovery_does_not_give_it_up_either() -> None:
    world = deployed(single(), agents=2)
    lost(world, "db-0")
    seen = {"seen": ("pod replace db-0",)}
    assert world.order(CommandVerb.RECOVER, "all", **seen) == 409
    assert "EMPTY volume" in world.answer
    assert not world.core.ledger.retired
    assert world.order(CommandVerb.RECOVER, "all", **seen, empty=("db-0",)) == 200
    assert left(world).reason.text == "replaced by the operator"


def test_one_order_that_gives_up_too_much_stops_all_others() -> None:
    world = deployed(build(task("node", volumes=DATA), count=2), agents=4)
    for name in ("db-0", "db-1"):
        lost(world, name)
    seen = {"seen": ("pod replace db-0", "pod replace db-1"), "empty": ("db-0",)}
    assert world.order(CommandVerb.RECOVER, "all", **seen) == 409
    assert not world.core.ledger.retired


def test_what_runs_is_replaced_as_ever() -> None:
    world = deployed(single(), agents=2)
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    assert "starts with an EMPTY volume" in world.answer


def test_an_agent_lost_after_its_tasks_had_ended_is_out_of_reach_too() -> None:
    world = deployed(single(), agents=2)
    world.behaviour["node"] = (TaskState.FAILED,)
    world.end("db-0-node")
    agent = f"agent-{host(world, 'db-0')}"
    world.step(ev.AgentFailed(agent))
    assert not is_given_up(world)
    world.round()  # it makes offers
    assert is_given_up(world)


@pytest.mark.parametrize(
    ("least", "others", "enough"),
    [(None, 2, False), (3, 2, False), (2, 2, True), (2, 1, False), (1, 1, True), (0, 0, True)],
)
def test_enough_others_that_have_copies_will_do(least: int, others: int, enough: bool) -> None:
    spec = build(task("node", volumes=DATA), count=3, min_serving_copies=least, max_unavailable=3)
    world = deployed(spec, agents=5)
    for name in ("db-0", "db-1", "db-2")[: 3 - others]:
        lost(world, name)
    assert is_given_up(world) is enough


def test_one_that_is_still_being_filled_has_no_copy() -> None:
    spec = build(task("node", volumes=DATA), count=3, min_serving_copies=2)
    world = deployed(spec, agents=5)
    world.behaviour["node"] = ()
    assert world.order(CommandVerb.POD_REPLACE, "db-1") == 200
    world.settle(5)
    lost(world, "db-0")
    assert not is_given_up(world)
    assert "1 other instances of db are ready, but 2 are needed" in world.answer


def test_a_launch_that_never_ran_left_no_data() -> None:
    world = World(single(), agents=2)
    world.behaviour["node"] = ()
    world.round()
    agent = world.agents[f"agent-{host(world, 'db-0')}"]
    world._status(agent, world.task("db-0", "node").id, TaskState.ERROR, "SOURCE_MASTER")
    world.step(ev.AgentFailed(f"agent-{host(world, 'db-0')}"))
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200


# Giving back


def test_a_replacement_is_undone_before_its_agent_is_back() -> None:
    world = deployed(single(), agents=1)
    data, number = volume(world), lost(world, "db-0")
    assert give_up(world) == 200
    world.settle(3)
    assert restore(world, data) == 200
    assert (volume(world), world.core.ledger.retired) == (data, {})
    world.find(number)
    world.settle()
    assert [*world.killed, *world.names_launched()] == [], "it never noticed"
    assert world.status("recovery") is PlanStatus.COMPLETE


def test_it_takes_the_place_of_the_newer_one() -> None:
    world = deployed(single(), agents=2)
    data, number = volume(world), lost(world, "db-0")
    give_up(world)
    world.settle()
    newer = volume(world)
    assert newer != data
    world.find(number)
    world.settle()
    world.forget()
    assert restore(world, data) == 200
    assert f"`holdfast volumes restore {newer}`" in world.answer
    world.start(single())  # whatever becomes of the scheduler
    world.settle()
    assert (volume(world), host(world, "db-0")) == (data, number)
    assert (world.killed, world.names_launched()) == (["db-0-node"], ["db-0-node"])
    assert left(world).reservation.volumes[0].id == newer
    assert world.status("recovery") is PlanStatus.COMPLETE
    assert restore(world, newer) == 200, "and back"
    world.settle()
    assert volume(world) == newer


def test_on_the_same_agent_the_newer_one_makes_room() -> None:
    spec = single()
    world = deployed(spec, agents=1)
    data = volume(world)
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    world.settle()
    assert volume(world) != data
    world.free_cpus = 0.0
    assert restore(world, data) == 200
    world.free_cpus = 8.0
    world.settle()
    assert volume(world) == data
    assert world.running() == {"db-0-node"}


def test_what_runs_is_left_alone_while_the_volume_is_not_offered() -> None:
    world = deployed(single(), agents=2)
    data, number = volume(world), lost(world, "db-0")
    give_up(world)
    world.settle()
    world.forget()
    assert restore(world, data) == 409
    assert "does not offer the volume" in world.answer
    world.find(number)
    world.settle()
    world.free_cpus = 0.1
    assert restore(world, data) == 409
    assert "has no room for db-0 (cpus: needs 0.6" in world.answer
    assert world.killed == ["db-0-node"], "the former one, when its agent came back"
    assert volume(world) != data


def test_a_repeated_command_waits_for_the_offer_anew(monkeypatch) -> None:
    world = deployed(single(), agents=2)
    data, number = volume(world), lost(world, "db-0")
    give_up(world)
    world.settle()
    world.step(od.RestoreVolume(data, False, id="first"))
    with monkeypatch.context() as silent_master:
        silent_master.setattr(world, "echoes_at_once", False)
        silent_master.setattr(world, "_call_the_roll", lambda _: None)
        world.until(lambda: "first" in world.replied)
    assert "has not heard all" in world.replied["first"].body["message"]
    world.now += 30
    world.find(number)
    assert restore(world, data) == 200, world.answer


def test_a_move_that_takes_the_room_is_named() -> None:
    world = deployed(build(task("node", volumes=DATA), count=2, **ANYWHERE), agents=3)
    data, number = volume(world), lost(world, "db-0")
    give_up(world)
    world.settle()
    world.find(number)
    world.settle()
    former_host = left(world).reservation.hostname
    copying(world, "db-1", to=former_host)
    world.free_cpus = 0.1
    assert restore(world, data) == 409
    assert "has no room for db-0" in world.answer
    assert f"The move of db-1 to {former_host} is in the way" in world.answer


def test_the_budget_is_kept_unless_by_force() -> None:
    world = deployed(build(task("node", volumes=DATA), count=2), agents=4)
    data = volume(world)
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    world.settle(20)
    lost(world, "db-1")
    assert restore(world, data) == 409
    assert "max-unavailable" in world.answer
    assert restore(world, data, force=True) == 200


def test_one_off_tasks_do_not_run_again_on_its_data() -> None:
    once = task("format", Goal.FINISH, volumes=DATA), task("node", volumes=DATA)
    spec = build(*once, deploy=(("format",), ("node",)), **ANYWHERE)
    world = World(spec, agents=2)
    world.behaviour["format"] = ENDS
    world.settle(20)
    data = volume(world)
    world.order(CommandVerb.POD_REPLACE, "db-0")
    world.settle(20)
    assert world.names_launched().count("db-0-format") == 2
    world.forget()
    assert restore(world, data) == 200
    world.settle(20)
    assert world.names_launched() == ["db-0-node"]
    assert (volume(world), world.status()) == (data, PlanStatus.COMPLETE)


def test_an_update_since_is_made_up_for() -> None:
    world = deployed(single(), agents=2)
    data = volume(world)
    world.order(CommandVerb.POD_REPLACE, "db-0")
    world.settle()
    more = changed(single(), env={"A": "1"}, volumes=(*DATA, VolumeSpec("log", 10)))
    world.start(more)
    world.settle(20)
    world.start(more)  # configurations that nothing needs are forgotten
    assert restore(world, data) == 200
    world.settle(20)
    assert world.environment("db-0-node")["A"] == "1"
    held = world.pod("db-0").reservation
    assert held is not None
    assert [each.path for each in held.volumes] == ["data", "log"]
    assert (held.volumes[0].id, world.status()) == (data, PlanStatus.COMPLETE)


def test_one_that_was_scaled_away_comes_back_with_its_data() -> None:
    spec = build(task("node", volumes=DATA), count=2, allow_decommission=True)
    world = deployed(spec, agents=3)
    data = volume(world, "db-1")
    world.start(with_pod(spec, count=1))
    world.settle()
    assert f"`holdfast volumes restore {data}`" in " ".join(world.decisions)
    assert restore(world, data) == 409
    assert "`count` of db is 1" in world.answer
    world.start(spec)
    world.settle()
    assert volume(world, "db-1") != data
    assert restore(world, data) == 200
    world.settle()
    assert volume(world, "db-1") == data


def test_another_instance_may_have_taken_its_host() -> None:
    spec = build(task("node", volumes=DATA), count=2, placement=(UNIQUE_HOST,), max_unavailable=2)
    world = deployed(spec, agents=3)
    data, number = volume(world), lost(world, "db-0")
    give_up(world)
    world.settle()
    world.find(number)
    world.settle()
    assert world.order(CommandVerb.POD_REPLACE, "db-1") == 200
    world.settle()
    assert host(world, "db-1") == number
    assert restore(world, data, force=True) == 409
    assert f"hostname host-{number} already has 1 of at most 1" in world.answer


def test_what_cannot_be_given_back_is_told() -> None:
    world = deployed(single(), agents=2)
    data = volume(world)
    assert restore(world, "nothing") == 404
    assert restore(world, data) == 409
    assert "db-0 already uses volume" in world.answer
    world.order(CommandVerb.POD_REPLACE, "db-0")
    assert world.order(CommandVerb.VOLUMES_DESTROY, data) == 200
    assert restore(world, data) == 409
    assert "is marked for destruction" in world.answer


def test_the_others_learn_its_address_again() -> None:
    from tests.unit.core.instances.test_replacement import ring

    world = deployed(ring(), agents=5)
    data = volume(world)
    world.order(CommandVerb.POD_REPLACE, "db-0")
    world.settle(60)
    world.forget()
    assert restore(world, data) == 200
    world.settle(60)
    assert world.killed == ["db-0-node", "db-1-node", "db-2-node", "db-3-node"]
    assert world.status("recovery") is PlanStatus.COMPLETE


def test_an_agent_under_another_id_has_it_still() -> None:
    world = deployed(single(), agents=2)
    data, number = volume(world), lost(world, "db-0")
    give_up(world)
    world.settle()
    agent = world.agents.pop(f"agent-{number}")
    agent.tasks.clear()
    agent.hostname = f"host-{number}"
    agent.number, agent.reachable = 7, True
    world.agents["agent-7"] = agent
    assert restore(world, data) == 200
    world.settle()
    assert (volume(world), host(world, "db-0")) == (data, 7)


def test_an_agent_marked_gone_must_be_back() -> None:
    world = deployed(single(), agents=2)
    data, number = volume(world), host(world, "db-0")
    agent = world.agents.pop(f"agent-{number}")
    for task_id in agent.tasks:
        world._status(agent, task_id, TaskState.GONE_BY_OPERATOR, "SOURCE_MASTER")
    agent.tasks.clear()
    world.settle()
    assert host(world, "db-0") != number
    assert restore(world, data) == 409
    agent.hostname, agent.number = f"host-{number}", 7
    world.agents["agent-7"] = agent
    assert restore(world, data) == 200
    world.settle()
    assert (volume(world), host(world, "db-0")) == (data, 7)


def test_the_record_keeps_all_of_the_instance() -> None:
    world = deployed(single(), agents=2)
    before = world.pod("db-0")
    world.order(CommandVerb.POD_REPLACE, "db-0")
    former = left(world).former_record
    assert replace(former, tasks=()) == replace(before, tasks=())
    world.start(single())
    assert left(world).former_record.executor == before.executor


@pytest.mark.parametrize("ran", [True, False])
def test_one_that_left_before_it_was_deployed_is_down_until_it_has_proven_itself(ran: bool) -> None:
    rules: dict[str, Any] = {"after_replace": (AfterReplaceSpec("db"),), "min_ready_secs": 30}
    world = World(build(task("node", volumes=DATA), count=2, **rules), agents=3)
    world.behaviour["node"] = STARTS if ran else ()
    world.until(lambda: "db-0-node" in world.running())
    data = volume(world)
    if not ran:
        agent = world.agents[f"agent-{host(world, 'db-0')}"]
        world._status(agent, world.task("db-0", "node").id, TaskState.ERROR, "SOURCE_MASTER")
        agent.tasks.clear()
    assert world.order(CommandVerb.POD_REPLACE, "db-0") == 200
    world.behaviour.clear()
    world.until(
        lambda: world.status() is PlanStatus.COMPLETE and not world.pod("db-1").pending_restart
    )
    world.settle(60)
    world.forget()
    assert restore(world, data) == 200
    assert world.pod("db-0").pending_hook == "replace", (
        "`create` might begin a cluster without data"
    )
    world.until(lambda: "db-0-node" in world.names_launched())
    began = world.now
    world.until(lambda: "db-1-node" in world.killed)
    assert world.now - began >= 30
