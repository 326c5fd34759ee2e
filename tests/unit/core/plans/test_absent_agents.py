"""New instances say which agents out of reach they could start on."""

from holdfast.core import events as ev
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Constraint, Operator, PhaseSpec, PlanSpec, PodSpec, ServiceSpec
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import Agent, World


def with_web(*placement: Constraint) -> ServiceSpec:
    """One `db`, which starts on host-1, and a `web` with that placement."""
    db = service(1).pods[0]
    web = PodSpec("web", 1, db.tasks, placement=placement)
    phases = PhaseSpec("db", "db"), PhaseSpec("web", "web")
    return service(pods=(db, web), deploy=PlanSpec("deploy", phases))


def reason(world: World) -> str:
    return world.core.view(world.now).explanations["web-0"].reason


def test_an_instance_that_only_an_agent_out_of_reach_could_have_says_so() -> None:
    world = World(service(1), 2).settle(4)
    world.lose(1)
    world.start(with_web(Constraint("hostname", Operator.LIKE, "host-1")))
    world.lose(1)
    world.settle(3)
    assert reason(world).endswith("it could start on host-1, which is unreachable")
    steps = {step.pod: step.message for step in world.plan().steps()}
    assert steps["web-0"] == reason(world)
    agents = world.core.view(world.now).explanations["web-0"].agents
    assert agents["host-1"] == "agent: it is unreachable"
    assert "does not match host-1" in agents["host-2"]
    world.find(1)
    world.settle(4)
    assert "web-0-node" in world.running()


def test_an_agent_out_of_reach_that_is_forbidden_is_not_waited_for() -> None:
    world = World(service(1), 1).settle(4)
    world.start(with_web(Constraint("hostname", Operator.UNLIKE, "host-.*")))
    world.lose(1)
    world.settle(1)
    assert "no agent fits: hostname" in reason(world)
    assert "which is unreachable" not in reason(world)


def test_only_agents_that_have_left_are_said_to_have_left() -> None:
    world = World(service(1), 3).settle(4)
    world.start(with_web(Constraint("hostname", Operator.LIKE, "elsewhere")))
    world.settle(2)
    assert reason(world).endswith("which does not match elsewhere (one of 3 such agents)")
    for number in (2, 3):
        world.agents[f"agent-{number}"].reachable = False
        world.step(ev.AgentFailed(f"agent-{number}"), after=60)
    assert reason(world).endswith("; agent host-3 left the cluster 0 s ago, and 1 more before")
    world.agents["agent-103"] = Agent(103, hostname="host-3")  # it is back with another id
    world.settle(1)
    assert reason(world).endswith("; agent host-2 left the cluster 1 min ago")
    world.agents["agent-2"].reachable = True
    world.settle(1)
    assert "left the cluster" not in reason(world)


def test_an_agent_marked_gone_is_not_waited_for() -> None:
    world = World(service(1), 2).settle(4)
    assert "db-0-node" in {info.info["name"] for info in world.agents["agent-1"].tasks.values()}
    world.start(with_web(Constraint("hostname", Operator.LIKE, "host-1")))
    agent = world.agents["agent-1"]
    agent.reachable = False
    for task_id in list(agent.tasks):
        world._status(agent, task_id, TaskState.GONE_BY_OPERATOR, "SOURCE_MASTER")
    world.settle(1)
    assert "unreachable" not in reason(world)
