"""Hands the operator's commands to the scheduler, and judges them by the truth of the world.

BEST: no command gives data up while a better way exists. The code that ranks the ways is only used
to name the way that a command takes.
"""

from collections.abc import Iterator
from concurrent.futures import Future
from dataclasses import fields
from typing import TYPE_CHECKING

from holdfast.core import operator_commands as od
from holdfast.core.conditions.remedies.remedy import RemedyKind
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.plans.derive import DECOMMISSION
from holdfast.service.instance_names import type_of
from holdfast.service.model import Goal

if TYPE_CHECKING:
    from tests.simulation.world import World

SETTLED_SECONDS = 240.0
"""By then the scheduler knows of an instance that serves, and counts it as a copy."""

_LOSE_WRITES = (RemedyKind.RETURN, RemedyKind.RESTORE, RemedyKind.ACCEPT, RemedyKind.EMPTY)


def send(world: World, command: od.AnyCommand) -> Future | None:
    """Return the future answer to a command of the API, or None if no scheduler runs."""
    if not world.newest.alive:
        return None
    for name, way in _ways_taken(world, command):
        if why := better_way(world, name, way):
            world.judge.violate("BEST", f"{name}: the way `{way}` is advised, but {why}")
        world.seen.add(f"way out: {way}")
        world.judge.counts[f"way out: {way}"] += 1
    if isinstance(command, od.DefineService):
        return world.roll_back(command)
    world.seen.add(f"on call: {command.verb}")
    if isinstance(command, od.RestorePod) and world.backups is not None:
        return world.backups.operator.send_restore(command)
    if isinstance(command, od.DestroyVolume) and _is_all_that_is_left(world, command.target):
        world.judge.violate("BEST", f"{command.target} is to be destroyed, and its source is lost")
    if isinstance(command, od.ForceCompletePlan) and command.target == DECOMMISSION:
        world.judge.replacements.skips(command.phase)
    names = {each.name for each in fields(command)} - {"id", "by", "service"}
    return world.order(command.verb, **{name: getattr(command, name) for name in names})


def _ways_taken(world: World, command: od.AnyCommand) -> Iterator[tuple[str, RemedyKind]]:
    """Yield each instance for which the command is a way out, with the kind of that way."""
    if isinstance(command, od.DefineService):
        beginnings = ["update rollback "]
    elif isinstance(command, od.RestorePod):
        backups = (each for each in command.found.backups if each.id == command.target)
        owners = (command.all or each.instance for each in backups)
        beginnings = [f"restore {command.target} ", *(f"restore latest:{e} " for e in owners)]
    elif isinstance(command, od.RestartPod):
        name = command.target
        risks = (risk for risk in ("accept", "stopped") if getattr(command, risk))
        beginnings = [f"pod restart {name} --confirm {name}:{risk} " for risk in risks]
    else:
        actions = getattr(command, "seen", [f"{command.verb} {command.target}"])
        beginnings = [f"{action} " for action in actions]
    ways = {}
    for condition in all_conditions(world.newest.view):
        for remedy in condition.remedies if condition.instance else ():
            if f"{' '.join(remedy.arguments)} ".startswith(tuple(beginnings)):
                ways.setdefault(condition.instance, remedy.way)
    for action in beginnings:
        if action.startswith("pod replace "):  # also if it is no ranked way
            name = action.split()[2]
            way = RemedyKind.REFILL if _peers_that_refill(world, name) else RemedyKind.EMPTY
            ways.setdefault(name, way)
    yield from ways.items()


def better_way(world: World, name: str, way: RemedyKind) -> str:
    """Return which way would keep more data than that one, or "" if none would."""
    pod = world.newest.view.pods[name]
    if way not in _LOSE_WRITES or pod.restore_source or pod.address_before_restore:
        return ""
    if _waits_on_a_running_machine(world, name):
        return f"{pod.reservation.hostname} runs, and has its volumes"
    if peers := _peers_that_refill(world, name):
        return f"{', '.join(peers)} serve with its data"
    if world.newest.view.adoption is not None:
        return ""  # nothing can be restored until it has ended
    if way is RemedyKind.EMPTY and world.backups and (backup := _good_backup(world, name)):
        return f"backup {backup} has its data"
    return ""


def _is_all_that_is_left(world: World, volume_id: str) -> bool:
    """Return whether it is the complete copy of a move whose source no machine has any more."""
    view = world.newest.view
    for name, move in view.moves.items():
        if move.target and any(volume.id == volume_id for volume in move.target.volumes):
            content, source = world.moves.data.on(volume_id), view.pods[name].reservation
            if source is None:
                return False
            has_source = any(world.holds(each, source) for each in world.agents if not each.removed)
            return bool(content.writes) and not content.marked and not has_source
    return False


def _waits_on_a_running_machine(world: World, name: str) -> bool:
    """Return whether the instance's machine is reported as lost, although it is back."""
    view = world.newest.view
    held = view.pods[name].reservation
    if held is None or held.agent_id not in view.unreachable_agents:
        return False
    if view.pods[name].replicated_volume_ids or world.has_damaged_data(view.pods[name]):
        return False
    same_name = (each for each in world.agents if each.hostname == held.hostname)
    usable = (each for each in same_name if each.reachable and each.id not in world.master.gone)
    return any(world.holds(each, held) for each in usable)


def _peers_that_refill(world: World, name: str) -> list[str]:
    """Return the instances that serve, if they are enough to fill an empty volume."""
    spec, peers = world.target.pod(type_of(name)), _serving_peers(world, name)
    return peers if spec.min_serving_copies and len(peers) >= spec.min_serving_copies else []


def _serving_peers(world: World, name: str) -> list[str]:
    """Return the other instances whose servers have run well for a while."""
    spec, view = world.target.pod(type_of(name)), world.newest.view
    servers = {task.name for task in spec.tasks if task.goal is Goal.RUNNING and task.essential}
    ready = {
        task.id
        for agent in world.agents
        for task in agent.tasks.values()
        if agent.reachable and task.alive and task.state == "TASK_RUNNING"
        if task.ready is not False
    }
    peers = []
    for other in (f"{spec.type}-{index}" for index in range(spec.count)):
        pod = view.pods.get(other)
        if (
            other == name
            or pod is None
            or pod.predecessor
            or pod.wrong_volumes
            or not pod.deployed_config_id
        ):
            continue
        tasks = [task for task in pod.tasks if task.name in servers and not task.paused]
        settled = (
            view.taken_at - task.since >= SETTLED_SECONDS and task.id in ready for task in tasks
        )
        if tasks and all(settled):
            peers.append(other)
    return peers


def _good_backup(world: World, name: str) -> str:
    """Return a backup of an instance with data of its own, which the scheduler has heard of."""
    if world.backups.is_together:
        return ""
    results, failed = world.newest.view.results, world.backups.restores.failed
    known = {each.good.backup_id for each in results.values() if each.good}
    for backup in world.backups.operator.listing().backups:
        is_good = backup.stored.good and backup.verified is not False
        if backup.instance == name and is_good and backup.id in known - failed:
            return backup.id
    return ""
