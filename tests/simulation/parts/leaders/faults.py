"""What goes wrong with leaders, and what operators order of them."""

import random
from functools import partial

from holdfast.core import operator_commands as od
from tests.simulation import faults
from tests.simulation.faults import Fault
from tests.simulation.parts.leaders.services import ENDPOINT, POD
from tests.simulation.schedule import Planned
from tests.simulation.services import with_version
from tests.simulation.victims import chosen


def new_version(world, pick):
    """An update that restarts each instance. With an odd `pick`, a new scheduler brings it."""
    spec = with_version(world.target, f"led-{world.next_run()}")
    if pick % 2 or not world.newest.alive:
        world.update_to(spec)
    else:
        world.order_update(spec)


def lead_changes(world, pick):
    if (task := chosen(world.leaders.servers.followers(), pick)) is not None:
        world.leaders.servers.elect(task)


def two_claim(world, pick):
    """A follower says that it leads, until it restarts."""
    world.leaders.servers.claim(chosen(world.leaders.servers.followers(), pick))


def roles_silent(world, pick):
    """No instance tells its role for `pick` seconds, or for up to five minutes."""
    world.leaders.servers.silent_until = world.clock.now + pick % 300


def command(how, world, pick):
    world.leaders.servers.commands.append(how)


def switchover(world, pick):
    world.order(od.CommandVerb.SWITCHOVER, ENDPOINT)


def switchover_to(world, pick):
    world.order(od.CommandVerb.SWITCHOVER, ENDPOINT, to=chosen(world.pod_names(), pick))


def agent_of(world, index):
    held = world.newest.view.pods[f"{POD}-{index}"].reservation
    return next(agent for agent in world.agents if agent.hostname == held.hostname)


def close_host_of(world, pick):
    host = agent_of(world, pick).hostname
    world.order(od.CommandVerb.MAINTENANCE_START, host)
    world.clock.after(100.0, lambda: world.order(od.CommandVerb.MAINTENANCE_END, host))


def window_for_leader(world, pick):
    """Mesos' schedule has the leader's machine in `pick` seconds."""
    start = world.clock.now + pick
    host = agent_of(world, world.leaders.servers.leader.pod.rpartition("-")[2]).hostname
    world.master.plan_maintenance(host, Planned(start, start + 60.0))


def let_go(world, pick):
    world.order(od.CommandVerb.PLAN_CONTINUE, "deploy", POD)


def restart_plan(world, pick):
    world.order(od.CommandVerb.PLAN_RESTART, "deploy")


def leader_lags(world, pick):
    """The leader fails its readiness check until it restarts."""
    task = world.leaders.servers.leader
    next(agent for agent in world.agents if task.id in agent.tasks).lag(task, True)
    world.judge.plans.lagging.add(task.id)


_ANY_TIME = (
    new_version,
    restart_plan,
    lead_changes,
    two_claim,
    roles_silent,
    switchover,
    switchover_to,
)
_SELDOM = (close_host_of, window_for_leader, leader_lags, let_go)
OF_LEADERS = {each.__name__: each for each in _ANY_TIME} | {
    f"command_of_switchover_{how}": partial(command, how)
    for how in ("fails", "lies", "hangs", "splits")
}
IN_STORIES = {each.__name__: each for each in _SELDOM}


def plan(seed):
    """Return updates and faults of leaders; in one seed of two with the usual faults."""
    chance = random.Random(f"leaders {seed}")
    kinds = [*chance.sample(sorted(OF_LEADERS), 4), "kill", "host_closed"]
    found = [] if seed % 2 else faults.plan(seed)
    for at in (100.0, 280.0)[: chance.choice((1, 2))]:
        found.append(Fault(at, "new_version", chance.randrange(10_000)))
        found += [
            Fault(
                round(at + chance.uniform(-5, 60), 2),
                chance.choice(kinds),
                chance.randrange(10_000),
            )
            for _ in range(chance.choice((1, 3, 8)))
        ]
    return sorted(found, key=lambda fault: fault.at)
