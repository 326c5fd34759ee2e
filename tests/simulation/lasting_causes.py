"""Tells whether the cause of a condition is still in the simulated world after all has healed."""

from collections.abc import Callable

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import Condition
from holdfast.core.updates.history import CAUSE_SCHEDULER_START
from tests.simulation import resources
from tests.simulation.broken_guarantees import FULL, Machines
from tests.simulation.world import World

Cause = Callable[[World, Machines, Condition], bool]


def _unexplained_resources(world: World, machines: Machines, condition: Condition) -> bool:
    """A machine has reserved resources that no instance has."""
    pods = world.newest.ledger.pods.values()
    places = (pod.reservation for pod in pods if pod.reservation)
    held = {(place.hostname, id_) for place in places for id_ in place.resource_ids}
    return any(
        resources.role(kind) == world.target.role
        and (agent.hostname, resources.labels(kind).get("resource_id")) not in held
        for agent in world.agents
        for kind in agent.total
    )


def _has_failed_often(world: World, machines: Machines, condition: Condition) -> bool:
    """Three launches of one task have ended unasked, on their agent or before they reached it."""
    for name, tasks in machines.history().items():
        launches = {id_ for id_ in world.records.recorded_tasks if f"__{name}__" in id_}
        well = {task.id for task in tasks if task.alive or task.state == "TASK_KILLED"}
        if tasks[0].pod == condition.instance and len(launches - well) >= 3:
            return True
    return False


def _is_misplaced(world: World, machines: Machines, condition: Condition) -> bool:
    return any(machines.misplaced(world.target.pod(condition.subject.name)))


def _is_full(world: World, machines: Machines, condition: Condition) -> bool:
    volumes = world.newest.ledger.pods[condition.instance].reservation.volumes
    use = world.agents[0].reports.use
    return any(each.id in use and use[each.id].used >= FULL * each.size_mb for each in volumes)


def _last_task_has_failed(world: World, machines: Machines, condition: Condition) -> bool:
    """The last backup of the instance, or of one of its type, has not finished or never began.
    A run skips an instance that is being replaced or restored."""
    plan, owner = condition.subject.name, condition.subject.owner
    names = [name for name in world.pod_names() if owner in (name, name.rpartition("-")[0])]
    lasts = [machines.history().get(f"{name}-{plan}", [None])[-1] for name in names]
    skipped = not world.judge.replaced.keys().isdisjoint(names)
    return skipped or any(task is None or task.state != "TASK_FINISHED" for task in lasts)


def _has_earlier_values(world: World, machines: Machines, condition: Condition) -> bool:
    """The start of a scheduler made the last update, and there was an update before it."""
    revisions = world.newest.view.revisions
    return len(revisions) > 2 and revisions[-1].cause == CAUSE_SCHEDULER_START


CAUSES: dict[ConditionCode, Cause] = {
    ConditionCode.UPDATE_UNDONE: _has_earlier_values,
    ConditionCode.QUARANTINED: _unexplained_resources,
    ConditionCode.INSTANCE_UNSTABLE: _has_failed_often,
    ConditionCode.PLACEMENT_VIOLATED: _is_misplaced,
    ConditionCode.VOLUME_FILLING: _is_full,
    ConditionCode.BACKUP_FAILED: _last_task_has_failed,
    ConditionCode.TEST_RESTORE_BLOCKED: _last_task_has_failed,
}
"""A condition of any other code must be over."""
