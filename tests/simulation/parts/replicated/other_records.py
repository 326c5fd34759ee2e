"""After the end of a run, the records are exchanged for old ones, or lost and rebuilt."""

from collections.abc import Callable
from dataclasses import replace

from holdfast.agent.ceph.rules import manage
from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.claim import RESTORES, decode, image_name
from holdfast.agent.ceph.rules.fence import change_claim
from holdfast.core import operator_commands as od
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild
from holdfast.state.memory import MemoryStore
from tests.simulation.agent import PING_TIMEOUT
from tests.simulation.clock import START
from tests.simulation.lost_records import state
from tests.simulation.parts.replicated.storage import Content, Pool, Trouble
from tests.simulation.world import NEIGHBOUR, World

OF_THE_DATA = ("ONE", "FENCE", "FORMAT", "WRITES", "EMPTY", "KEPT", "I1", "REFUSED", "EXCEPTION")
"""The rules that are judged from then on. Other judges follow the records."""

Midway = Callable[[World], str]
"""Begins to give db-0 other data. Returns the volume that it had."""


def run_on_old_records(world: World) -> None:
    """What runs ends after a while, so that the scheduler launches by what it has."""
    _lose_records(world, OF_THE_DATA)
    world.log("-- old records are restored --")
    world.records.raw.update(world.storage.old_records)
    for seconds in (world.clock.between(0.0, 60.0), 150.0):
        world.clock.run_until(world.clock.now + seconds)
        _end_executors(world)
    world.clock.run_until(world.clock.now + 100.0)
    world.seen.add("old records")


def run_rebuilt(world: World, pick: int) -> None:
    """REBUILD: all instances run on their data again, also one that has stopped or is cut off."""
    agent, clock = world.storage.agent_of("db-0"), world.clock
    world._starting = True  # its supervisor is stopped
    _lose_records(world, (*OF_THE_DATA, "AGAIN", "REBUILD"))
    has_local = any(
        world.storage.agent_of(n) is agent for n in world.pod_names() if n.startswith("log")
    )
    if pick % 3 == 1:
        _end_executors(world)
    elif pick % 3 == 2 and not has_local:
        agent.cut_off()
    clock.run_until(clock.now + PING_TIMEOUT + 10.0)
    if _rebuild(world):
        agent.join(reset=True)
        _end_executors(world)
        _await_all(world)


def run_lost_midway(world: World, midway: Midway) -> None:
    """GUESS: db-0 waits, says which volume has its former data, and starts there when told to."""
    former, judge = midway(world), world.judge
    world._starting = True  # its supervisor is stopped
    _lose_records(world, (*OF_THE_DATA, "GUESS", "REBUILD"))
    _end_executors(world)
    judge.undecided.add("db-0")
    world.clock.run_until(world.clock.now + 20.0)
    if not _rebuild(world) or judge.violations:
        return
    told = world.newest.view.explanations["db-0"].reason
    if f"`holdfast volumes restore {former}`" not in told:
        judge.violate("GUESS", f"db-0 waits, and does not name {former}: {told}")
    judge.undecided.clear()
    world.order(od.CommandVerb.VOLUMES_RESTORE, former)
    _await_all(world)


def replacement(world: World) -> str:
    """The new volume exists, and was never mounted."""
    former, known = (
        world.newest.view.pods["db-0"].replicated_volume_ids[0],
        set(world.storage.cluster.claims),
    )
    world.order(od.CommandVerb.POD_REPLACE, "db-0", empty=("db-0",), force=True)

    def is_created() -> bool:
        claims = world.storage.cluster.claims
        return any(decode(claims[name][0]).complete for name in claims.keys() - known)

    world.clock.run_until(world.clock.now + 120.0, is_created)
    return former


def forget(world: World) -> str:
    """The pool takes no new volume, and the former one is forgotten."""
    world.storage.cluster.troubles[Trouble.UNFIT] = world.clock.now + 150.0
    former = replacement(world)
    world.order(od.CommandVerb.VOLUMES_FORGET, former)
    world.clock.run_until(world.clock.now + 30.0)
    return former


def restore(world: World) -> str:
    """This service has no backups. The pool gets what the first launch of a restore leaves."""
    former, pool = (
        world.newest.view.pods["db-0"].replicated_volume_ids[0],
        Pool(world.storage.cluster),
    )
    claim, _ = pool.read_claim(image_name(world.spec.name, former))
    manage.change(pool, world.spec.name, ask.Create("half", claim.owner, 1000, claim.epoch + 1))
    image, launch = image_name(world.spec.name, "half"), RESTORES + claim.launch
    change_claim(
        pool, image, lambda c: replace(c, epoch=c.epoch + 1, launch=launch, formatted=True)
    )
    world.storage.cluster.images[image].content = Content(True, True)
    return former


def deletion(world: World) -> str:
    """db-0 has served on a new volume, whose image an administrator deletes."""
    former = replacement(world)
    world.clock.run_until(world.clock.now + 60.0)
    latest = world.newest.view.pods["db-0"].replicated_volume_ids[0]
    del world.storage.cluster.images[image_name(world.spec.name, latest)]
    world.judge.give_up(latest)
    return former


MIDWAY = (replacement, forget, restore, deletion)


def _rebuild(world: World) -> bool:
    """Let a scheduler run for a while on rebuilt records. Return False if they are refused."""
    world.log("-- the records are rebuilt --")
    cluster = parse_cluster(state(world.master, world.target, world.records.recorded_tasks))
    try:
        made = rebuild(world.target, cluster, START + world.clock.now, Choices((NEIGHBOUR,)))
    except CannotRebuild as refusal:
        if not any(pod.volumes for pod in world.target.pods):
            world.judge.violate("REBUILD", f"it is refused: {refusal}")
        return False
    world.trace += made.lines
    MemoryStore(world.records.raw).commit(made.writes)
    world.file = world.target
    world._start_again()
    world.clock.run_until(world.clock.now + 60.0)
    return True


def _await_all(world: World) -> None:
    clock = world.clock
    clock.run_until(clock.now + 10.0)
    deadline = clock.now + 300.0
    while (lacking := _not_running(world)) and clock.now < deadline:
        clock.run_until(clock.now + 10.0)
    for name in lacking:
        world.judge.violate(
            "REBUILD", f"{name} does not run: {world.newest.view.explanations.get(name)}"
        )
    world.seen.add("rebuilt records")


def _lose_records(world: World, rules: tuple[str, ...]) -> None:
    world.judge.only = rules
    world.records.watch = lambda writes: None
    world.judge.may_launch(world._ordered)
    world.newest.die()
    world.judge.stamps.has_other_records = True
    world.records.raw.clear()


def _end_executors(world: World) -> None:
    for agent in world.agents:
        for executor in list(agent.executors.values()):
            agent.end_executor(executor)


def _not_running(world: World) -> list[str]:
    tasks = (task for agent in world.agents for task in agent.tasks.values() if task.alive)
    running = {task.pod for task in tasks if task.command == "run"}
    return [name for name in world.storage.names() if name not in running]
