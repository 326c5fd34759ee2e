"""Sorts what Mesos has of a service by pod instance. What fits no instance is refused."""

import re
from collections.abc import Collection
from dataclasses import dataclass, field

from holdfast.core.placement.owner import (
    FRAMEWORK_ID_LABEL,
    POD_LABEL,
    RESOURCE_ID,
    SERVICE_LABEL,
    required_roles,
)
from holdfast.core.records.moves import MOVE_LABEL, TRANSFER_PREFIX
from holdfast.mesos.messages import Resource
from holdfast.rebuild.choices import RIGHT_FILE, CannotRebuild
from holdfast.rebuild.cluster import Cluster, SeenAgent, SeenExecutor, SeenTask
from holdfast.service.model import ServiceSpec

CONFIG = "target_configuration"
"""The label of a task with the id of its configuration."""

_INSTANCE = re.compile(r".+-[0-9]+")
_NOT_OURS = "If that framework is somebody else's, leave it out: --ignore-framework"


@dataclass(slots=True)
class Instance:
    """What Mesos has under the name of one pod instance.

    `tasks` are those on agents in reach, ended ones first; `away` those on unreachable agents.
    `transfers` are the tasks that copy its volumes for a move, or have.
    """

    name: str
    reserved: list[tuple[SeenAgent, Resource]] = field(default_factory=list)
    tasks: list[SeenTask] = field(default_factory=list)
    away: list[SeenTask] = field(default_factory=list)
    executors: list[SeenExecutor] = field(default_factory=list)
    transfers: list[SeenTask] = field(default_factory=list)

    def short_name(self, task: SeenTask) -> str:
        """Return the name that the task has in svc.yml."""
        return task.name.removeprefix(f"{self.name}-")


def find_instances(
    service: ServiceSpec, cluster: Cluster, ids: Collection[str]
) -> dict[str, Instance]:
    """Return the instances that svc.yml asks for or of which Mesos has something, by name.

    `ids` are those that the framework may have had. Raises CannotRebuild.
    """
    wanted = {f"{pod.type}-{index}" for pod, index in service.instances()}
    found = {name: Instance(name) for name in wanted}

    def instance(name: str, what: str, framework: str) -> Instance:
        if not _INSTANCE.fullmatch(name):
            raise CannotRebuild(
                f"{what} of framework {framework} lacks labels that Holdfast gives it, so its pod"
                f" instance is not known. {_NOT_OURS} {framework}"
            )
        return found.setdefault(name, Instance(name))

    own_roles = required_roles(service)
    for agent in cluster.agents:
        for resource in agent.reserved:
            labels = resource.labels
            if (
                labels.get(SERVICE_LABEL) != service.name
                or labels.get(FRAMEWORK_ID_LABEL) not in ids
            ):
                continue
            name = labels.get(POD_LABEL, "") if RESOURCE_ID in labels else ""
            if resource.role in own_roles:
                what = f"a reservation on {agent.hostname}"
                instance(name, what, labels[FRAMEWORK_ID_LABEL]).reserved.append((agent, resource))
            elif name in wanted:
                raise CannotRebuild(
                    f"{name} has resources of the role {resource.role} on {agent.hostname}, but"
                    f" this svc.yml uses {', '.join(own_roles)}. {RIGHT_FILE}, and"
                    f" MESOS_ALLOCATION_ROLE if it was set. {_NOT_OURS}"
                    f" {labels[FRAMEWORK_ID_LABEL]}"
                )
    for tasks, away in (
        (cluster.ended, False),
        (cluster.tasks, False),
        (cluster.unreachable, True),
    ):
        for task in tasks:
            if task.framework_id not in ids or task.labels.get(SERVICE_LABEL) != service.name:
                continue
            name = task.labels.get(POD_LABEL, "") if CONFIG in task.labels else ""
            moving = "" if name else task.labels.get(MOVE_LABEL, "")
            owner = instance(name or moving, f"the task {task.id}", task.framework_id)
            (owner.transfers if moving else owner.away if away else owner.tasks).append(task)
    for each in cluster.executors:
        if (
            each.framework_id in ids
            and each.service == service.name
            and not only_copies(each, cluster)
        ):
            instance(each.name, f"the executor {each.id}", each.framework_id).executors.append(each)
    return dict(sorted(found.items()))


def only_copies(executor: SeenExecutor, cluster: Cluster) -> bool:
    """Return whether the executor was launched for one end of a move alone."""
    if not executor.name.startswith(TRANSFER_PREFIX):
        return False
    own = [task for task in (*cluster.tasks, *cluster.ended) if task.executor_id == executor.id]
    return bool(own) and all(CONFIG not in task.labels for task in own)
