"""Machines are cloned or renamed, and the operator decides about the duplicates."""

from holdfast.core import operator_commands as od
from tests.simulation.agent import Agent
from tests.simulation.victims import chosen, seconds_of
from tests.simulation.world import World

MOST_CLONES = 2


def make_clone(world: World, pick: int) -> Agent | None:
    """Add a machine with the disks that another one has now, and return it.

    The original is a machine with volumes, if there is any. The clone has an agent id, a name and
    an address of its own.
    """
    if any(service.uninstalling for service in world.services):
        return None  # the scheduler may have made its last report
    if sum(agent.original is not None for agent in world.agents) >= MOST_CLONES:
        return None
    original = world.agents[pick % len(world.agents)]
    if not original.volumes or original.removed:
        with_volumes = [agent for agent in world.agents if agent.volumes and not agent.removed]
        original = chosen(with_volumes, pick) or original
    world.add_machine(max(a.number for a in world.agents) + 1, original.zone, original.region)
    made = world.agents[-1]
    made.take_disks_of(original)
    world.log(f"{made.hostname} is a clone of {original.hostname}")
    world.clones.announce(made)
    return made


def clone(world: World, pick: int) -> None:
    make_clone(world, pick)


def clone_with_its_name(world: World, pick: int) -> None:
    """The clone keeps the host name of its original."""
    if (made := make_clone(world, pick)) is not None:
        made.hostname = made.original.hostname


def original_off(world: World, pick: int) -> None:
    """For a while only the clone offers the reservations."""
    original = chosen([a.original for a in world.agents if a.original is not None], pick)
    if original is not None:
        original.power_off()
        new_id = pick % 3 == 0
        world.clock.after(seconds_of(pick, 20.0, 200.0), lambda: original.power_on(new_id))


def rename(world: World, pick: int) -> None:
    """A machine reboots with another host name, and so with another agent id."""
    agent = world.agents[pick % len(world.agents)]
    agent.power_off()

    def boot() -> None:
        agent.hostname = f"renamed-{agent.number}"
        agent.power_on(new_id=True)

    world.clock.after(seconds_of(pick, 1.0, 30.0), boot)


def destroy_duplicate(world: World, pick: int) -> None:
    if id_ := chosen(sorted(world.newest.view.duplicates), pick):
        world.order(od.CommandVerb.VOLUMES_DESTROY, id_)


def use_duplicate(world: World, pick: int) -> None:
    if id_ := chosen(sorted(world.newest.view.duplicates), pick):
        world.order(od.CommandVerb.VOLUMES_RESTORE, id_)


OF_CLONES = {each.__name__: each for each in (clone, original_off, destroy_duplicate)}
IN_STORIES = {each.__name__: each for each in (clone_with_its_name, rename, use_duplicate)}
"""The judges of other parts know a machine by its name, and a volume's data by its id."""
