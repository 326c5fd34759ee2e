"""After the end of a run, the records are exchanged for old ones, or lost and rebuilt."""

from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild
from holdfast.state.memory import MemoryStore
from tests.simulation.agent import PING_TIMEOUT
from tests.simulation.clock import START
from tests.simulation.lost_records import state
from tests.simulation.replicated.world import StorageWorld
from tests.simulation.world import NEIGHBOUR

OF_THE_DATA = ("ONE", "FENCE", "FORMAT", "WRITES", "EMPTY", "KEPT", "I1", "REFUSED", "EXCEPTION")
"""The rules that are judged from then on. Other judges follow the records."""


def run_on_old_records(world: StorageWorld) -> None:
    """What runs ends after a while, so that the scheduler launches by what it has."""
    _lose_records(world, OF_THE_DATA)
    world.log("-- old records are restored --")
    world.records.raw.update(world.old_records)
    for seconds in (world.clock.between(0.0, 60.0), 150.0):
        world.clock.run_until(world.clock.now + seconds)
        _end_executors(world)
    world.clock.run_until(world.clock.now + 100.0)
    world.seen.add("old records")


def run_rebuilt(world: StorageWorld, pick: int) -> None:
    """REBUILD: all instances run on their data again, also one that has stopped or is cut off."""
    agent, clock = world.agent_of("db-0"), world.clock
    world._starting = True  # its supervisor is stopped
    _lose_records(world, (*OF_THE_DATA, "AGAIN", "REBUILD"))
    has_local = any(world.agent_of(n) is agent for n in world.pod_names() if n.startswith("log"))
    if pick % 3 == 1:
        _end_executors(world)
    elif pick % 3 == 2 and not has_local:
        agent.cut_off()
    clock.run_until(clock.now + PING_TIMEOUT + 10.0)
    world.log("-- the records are rebuilt --")
    cluster = parse_cluster(state(world.master, world.target, world.records.recorded_tasks))
    try:
        made = rebuild(world.target, cluster, START + clock.now, Choices((NEIGHBOUR,)))
    except CannotRebuild as refusal:
        if not any(pod.volumes for pod in world.target.pods):
            world.judge.violate("REBUILD", f"it is refused: {refusal}")
        return
    world.trace += made.lines
    MemoryStore(world.records.raw).commit(made.writes)
    world.file = world.target
    world._start_again()
    clock.run_until(clock.now + 60.0)
    agent.join(reset=True)
    _end_executors(world)
    clock.run_until(clock.now + 10.0)
    deadline = clock.now + 300.0
    while (lacking := _not_running(world)) and clock.now < deadline:
        clock.run_until(clock.now + 10.0)
    for name in lacking:
        world.judge.violate(
            "REBUILD", f"{name} does not run: {world.newest.view.explanations.get(name)}"
        )
    world.seen.add("rebuilt records")


def _lose_records(world: StorageWorld, rules: tuple[str, ...]) -> None:
    world.judge.only = rules
    world.records.watch = lambda writes: None
    world.newest.die()
    world.records.raw.clear()


def _end_executors(world: StorageWorld) -> None:
    for agent in world.agents:
        for executor in list(agent.executors.values()):
            agent.end_executor(executor)


def _not_running(world: StorageWorld) -> list[str]:
    tasks = (task for agent in world.agents for task in agent.tasks.values() if task.alive)
    running = {task.pod for task in tasks if task.command == "run"}
    return [name for name in world.replicated_names() if name not in running]
