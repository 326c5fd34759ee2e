"""Finds the twins of adopted instances, and says how to remove them.

In an adoption, Holdfast takes over the instances of an *old scheduler* (dcos-commons or Marathon).
To that scheduler, an adopted instance seems to have failed. If an operator replaces it there, the
old scheduler starts a second copy on empty volumes. That copy is a *twin*. Clients may write to it,
so the adoption does not finish while a twin exists.

Twins are found in a *survey*: the state that the old scheduler and the agents have just reported.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from holdfast.core.adoption.labels import reserved_for
from holdfast.core.placement.owner import RESOURCE_ID, SERVICE_LABEL
from holdfast.core.records.adoption import Adoption, OldScheduler
from holdfast.core.records.pods import InstanceAdoption, Pod
from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.survey import OldAgent, OldInstance, OldService, Survey
from holdfast.core.records.twins import Twin
from holdfast.mesos.parse import parse_resource
from holdfast.service.model import ServiceSpec


class _Suspect(NamedTuple):
    """An instance of the old scheduler that may be a twin."""

    pod_name: str
    """The adopted instance of which it would be a copy. It is "" for a surplus instance."""
    instance: OldInstance
    is_certain: bool
    """Whether Holdfast's records alone prove that it is a twin.

    They do not if Holdfast has replaced or rebuilt its own instance, which then has no record of
    what it was adopted from. The old scheduler may only remember the volumes of before the
    adoption, which are long gone. So the agent must show the suspect's volumes.
    """


def find_twins(
    service: ServiceSpec,
    pods: Mapping[str, Pod],
    survey: Survey,
    now: float,
    before: Sequence[Twin] = (),
) -> list[Twin]:
    """Return the twins that the survey shows. `before` are the twins of the previous survey.

    A previous twin remains one while it runs, even if the old scheduler has forgotten it.
    """
    old_service = survey.old  # a string is the error of a request that failed
    twins: dict[str, Twin] = {}
    first_seen = {twin.old.name: twin.since for twin in before}

    if isinstance(old_service, OldService):
        if old_service.scheduler is OldScheduler.MARATHON:
            suspects = _marathon_suspects(service, pods, old_service)
        else:
            suspects = _dcos_commons_suspects(pods, old_service)
        for pod_name, instance, is_certain in suspects:
            agent = survey.agents.get(instance.agent_id)
            if is_certain or _exists_with_old_labels(instance, agent):
                since = first_seen.get(instance.name, now)
                twins[instance.name] = _twin(
                    pod_name, old_service.scheduler, instance, agent, since
                )

    for previous in before:
        if previous.old.name in twins:
            continue
        if previous.pod in pods and pods[previous.pod].is_run_by_old_scheduler:
            continue  # Holdfast has given its instance back, so there is only one copy
        agent = survey.agents.get(previous.old.agent_id)
        twin = _twin(previous.pod, previous.scheduler, previous.old, agent, previous.since)
        nothing_responded = twin.runs is None and isinstance(old_service, str)
        if twin.runs or nothing_responded:
            twins[previous.old.name] = twin
    return list(twins.values())


def _dcos_commons_suspects(pods: Mapping[str, Pod], old_service: OldService) -> Iterator[_Suspect]:
    """Yield the instances that have the name of an adopted one, but other volumes or resources."""
    for name, instance in old_service.instances.items():
        pod = pods.get(name)
        if pod is None or pod.is_run_by_old_scheduler:
            continue
        if instance.volumes:
            differs = not instance.volumes.issubset(pod.volume_ids)
        else:
            differs = pod.adoption is None or _has_other_reservations(pod.adoption, instance)
        if differs:
            yield _Suspect(name, instance, is_certain=pod.adoption is not None)


def _has_other_reservations(adoption: InstanceAdoption, instance: OldInstance) -> bool:
    """Return whether the old instance has reservations, and none of those that were adopted."""
    adopted_ids = {
        parse_resource(dict(message)).labels.get(RESOURCE_ID) for message in adoption.resources
    }
    return bool(instance.resource_ids) and instance.resource_ids.isdisjoint(adopted_ids)


def _marathon_suspects(
    service: ServiceSpec, pods: Mapping[str, Pod], app: OldService
) -> Iterator[_Suspect]:
    """Yield the app's instances that have volumes which Holdfast does not know.

    Marathon's instances have no index. When an operator wipes one, Marathon forgets its volumes and
    makes a new instance. So each unknown instance is paired with one that Marathon has forgotten.
    """
    if any(f"{spec.type}-{index}" not in pods for spec, index in service.instances()):
        return  # the unknown instances are those that have yet to be adopted
    if all(pod.is_run_by_old_scheduler for pod in pods.values()):
        return

    our_volumes = {id_ for pod in pods.values() for id_ in pod.volume_ids}
    app_volumes = {id_ for instance in app.instances.values() for id_ in instance.volumes}
    unknown = [
        instance
        for _, instance in sorted(app.instances.items())
        if not instance.volumes <= our_volumes
    ]
    wiped = [pod for _, pod in sorted(pods.items()) if app_volumes.isdisjoint(pod.volume_ids)]
    is_certain = all(pod.adoption is not None for pod in pods.values())

    # In doubt, a new instance counts as the twin of an adopted one, and not as the successor of an
    # instance that Marathon still owned.
    wiped_and_adopted = [pod.name for pod in wiped if not pod.is_run_by_old_scheduler]
    for name, instance in zip(wiped_and_adopted, unknown, strict=False):
        yield _Suspect(name, instance, is_certain)
    for surplus in unknown[len(wiped) :]:
        yield _Suspect("", surplus, is_certain)


def _exists_with_old_labels(instance: OldInstance, agent: OldAgent | str | None) -> bool:
    """Return whether the agent has the instance's volumes, without Holdfast's label
    `SERVICE_LABEL`.

    For an instance without volumes, any of its reservations counts.
    """
    if not isinstance(agent, OldAgent):
        return False
    resources = reserved_for(instance, agent)
    if instance.volumes:
        resources = [resource for resource in resources if resource.persistence_id]
    return any(SERVICE_LABEL not in resource.labels for resource in resources)


def _twin(
    pod_name: str,
    scheduler: OldScheduler,
    instance: OldInstance,
    agent: OldAgent | str | None,
    since: float,
) -> Twin:
    """Describe a twin. If its agent has not responded, it is unknown whether the twin runs."""
    if not isinstance(agent, OldAgent):
        return Twin(pod_name, scheduler, instance, f"agent {instance.agent_id}", None, since)
    twin_labels = [resource.labels for resource in reserved_for(instance, agent)]
    runs = any(labels in twin_labels for task in agent.tasks for labels in task.labels)
    return Twin(pod_name, scheduler, instance, agent.hostname, runs, since)


def why_twins_prevent_finish(
    twins: Iterable[Twin], record: Adoption, state: StoredService
) -> str | None:
    """Return why the adoption cannot finish: its twins, and how to remove them. None without."""
    described = "; ".join(twin.description for twin in twins)
    return f"{described}. {twin_removal_steps(record, state)}" if described else None


def twin_removal_steps(record: Adoption, state: StoredService) -> str:
    """Return the operator's steps for removing the twins, which is done with the old service.

    That would also end the instances which the old service still runs, so they are adopted first.
    """
    steps = "Copy from that twin what you need. Then"
    pods = (state.pods.get(f"{spec.type}-{index}") for spec, index in state.service.instances())
    if any(pod is None or pod.is_unadopted for pod in pods):
        steps += " adopt the remaining instances with `holdfast adopt start`. Only after that,"
    if record.scheduler is OldScheduler.MARATHON:
        return f"{steps} delete the app {record.source}, which destroys the twin with its data"
    return (
        f"{steps} delete the old scheduler's Marathon app without uninstalling the package, tear"
        f" down the framework {record.framework_id}, and delete {record.source} in ZooKeeper. That"
        " stops the twin, and keeps its volumes"
    )
