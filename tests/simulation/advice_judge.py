"""Judges a way out by what is true in the simulated world, without the code that has ranked it."""

from typing import TYPE_CHECKING

from holdfast.core.conditions.remedies.remedy import Remedy, RemedyKind
from holdfast.service.instance_names import type_of
from holdfast.service.model import Goal

if TYPE_CHECKING:
    from tests.simulation.world import World

SETTLED_SECONDS = 240.0
"""By then the scheduler knows of an instance that serves, and counts it as a copy."""

_LOSE_WRITES = (RemedyKind.RETURN, RemedyKind.RESTORE, RemedyKind.ACCEPT, RemedyKind.EMPTY)


def better_way(world: "World", name: str, remedy: Remedy) -> str:
    """Return which way would keep more data than that remedy, or "" if none would."""
    pod = world.newest.view.pods[name]
    if remedy.way not in _LOSE_WRITES or pod.restore_source or pod.address_before_restore:
        return ""
    spec = world.target.pod(pod.type)
    peers = _serving_peers(world, name)
    if spec.count > 1 and spec.min_serving_copies and len(peers) >= spec.min_serving_copies:
        return f"{', '.join(peers)} serve with its data"
    if world.newest.view.adoption is not None:
        return ""  # nothing can be restored until it has ended
    if remedy.way is RemedyKind.EMPTY and world.backups and (backup := _good_backup(world, name)):
        return f"backup {backup} has its data"
    return ""


def _serving_peers(world: "World", name: str) -> list[str]:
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


def _good_backup(world: "World", name: str) -> str:
    """Return a backup of an instance with data of its own, which the scheduler has heard of."""
    if world.backups.is_together:
        return ""
    results, failed = world.newest.view.results, world.backups.operator.failed
    known = {each.good.backup_id for each in results.values() if each.good}
    for backup in world.backups.operator.listing().backups:
        is_good = backup.stored.good and backup.verified is not False
        if backup.instance == name and is_good and backup.id in known - failed:
            return backup.id
    return ""
