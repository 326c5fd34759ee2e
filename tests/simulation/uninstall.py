"""The end of a run in which the service is uninstalled, and what must be left of it: nothing."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from holdfast.core import operator_commands as od
from holdfast.core.records.plan import PlanStatus
from holdfast.core.uninstall import UNRESERVE_PHASE_PREFIX
from tests.simulation import resources

if TYPE_CHECKING:
    from tests.simulation.world import World

DEADLINE = 3000.0
"""Virtual seconds an uninstall may take once nothing goes wrong any more."""

PATIENCE = 600.0
"""After which the operator forgets the machines that do not come back."""


def settle_uninstall(world: World) -> None:
    """Run until nothing is left, and judge what is left all the same."""
    began = world.clock.now
    helped = began + PATIENCE
    while not is_done(world) and not world.judge.violations:
        if world.clock.now > began + DEADLINE:
            world.judge.violate("LIVENESS", "not uninstalled: " + "; ".join(_open_steps(world)))
            return
        if world.clock.now > helped:
            helped = world.clock.now + 300.0
            if world.newest.alive and world.newest.view.uninstalling is None:
                world.order(
                    od.CommandVerb.UNINSTALL, world.spec.name
                )  # it was refused, as during a drill
            forget_the_lost(world)
        world.clock.run_until(world.clock.now + 5.0)
    if world.judge.violations:
        return
    world.clock.run_until(world.clock.now + 60.0)
    for text in _left(world):
        world.judge.violate("UNINSTALL", text)
    world.log("-- the scheduler restarts --")
    world.newest.die()
    stopped = world.clock.now
    while not is_done(world) and world.clock.now < stopped + DEADLINE:
        world.clock.run_until(world.clock.now + 60.0)
    if not is_done(world) or world.records.raw:
        world.judge.violate("I9", "a restart after the uninstall begins something anew")
    if world.master.subscriber is not None:
        world.judge.violate("UNINSTALL", "a framework is still subscribed")


def is_done(world: World) -> bool:
    """Return whether the scheduler says so. It does nothing more, and looks at nothing."""
    (*_, plan) = world.newest.view.plans
    record = world.newest.view.uninstalling
    if not world.newest.alive or record is None or not record.done:
        return False
    return plan.status is PlanStatus.COMPLETE


def _open_steps(world: World) -> list[str]:
    return [
        f"{step.name}: {step.message}"
        for plan in world.newest.view.plans
        for step in plan.steps()
        if step.status is not PlanStatus.COMPLETE
    ]


def forget_the_lost(world: World) -> None:
    """As an operator does with machines that are gone, or back as others without what they had."""
    here = {agent.id for agent in world.agents if not agent.removed}
    hosts = {
        left.reservation.hostname
        for left in world.newest.view.retired.values()
        if left.reservation.agent_id not in here
    }
    for host in sorted(hosts):
        world.order(od.CommandVerb.PLAN_FORCE_COMPLETE, "deploy", f"{UNRESERVE_PHASE_PREFIX}{host}")


def _left(world: World) -> Iterator[str]:
    """What should not be there any more on machines that can be reached.

    What is left was reported by whoever finished; one that is started after that has no records.
    """
    if world.records.raw:
        yield f"the store still has {sorted(world.records.raw)}"
    said = [one.ledger.uninstalling for one in world.schedulers]
    reported = {item.id for record in said if record for item in record.left}
    forgotten = {lost.hostname for record in said if record for lost in record.forgotten}
    for agent in world.agents:
        if agent.removed:
            continue
        for task in agent.tasks.values():
            if task.alive:
                yield f"{task.id} runs on {agent.hostname}"
        away = agent.was_away_since(world.uninstalled_at)
        if away or agent.hostname in forgotten:
            continue  # what was sent to it may have been lost, and nobody could know
        for kind in agent.total:
            if "service" not in resources.labels(kind):  # unreserved, or of an old scheduler
                continue
            id_ = resources.labels(kind).get("resource_id", "")
            volume = resources.persistence_id(kind)
            listed = volume or f"{id_}/{kind[0]}@{agent.id}"
            if listed not in reported:
                yield f"{listed} is still reserved on {agent.hostname}, and not reported"
