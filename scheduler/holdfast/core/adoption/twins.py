"""Finds the twins of adopted instances, and says how to get rid of them.

To its old scheduler an adopted instance looks failed. If somebody replaces it there, the old
scheduler starts a second copy on empty volumes.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from holdfast.core.adoption.labels import reserved_for
from holdfast.core.placement.owner import RESOURCE_ID, SERVICE
from holdfast.core.records.adoption import Adoption, OldScheduler
from holdfast.core.records.pods import Adopting, Pod
from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.survey import OldAgent, OldInstance, OldService, Survey
from holdfast.core.records.twins import Twin
from holdfast.mesos.parse import parse_resource
from holdfast.service.model import ServiceSpec


def find_twins(
    service: ServiceSpec,
    pods: Mapping[str, Pod],
    survey: Survey,
    now: float,
    before: Sequence[Twin] = (),
) -> list[Twin]:
    """Return the twins that the survey shows.

    A twin that was known `before` stays while it runs, even if its scheduler has forgotten it.
    """
    old, found = survey.old, {}
    since = {twin.old.name: twin.since for twin in before}
    if isinstance(old, OldService):
        is_marathon = old.scheduler is OldScheduler.MARATHON
        suspects = _of_marathon(service, pods, old) if is_marathon else _of_dcos_commons(pods, old)
        for name, instance, is_certain in suspects:
            agent = survey.agents.get(instance.agent_id)
            if is_certain or _has_old_labels(instance, agent):
                began = since.get(instance.name, now)
                found[instance.name] = _twin(name, old.scheduler, instance, agent, began)
    for twin in (each for each in before if each.old.name not in found):
        agent = survey.agents.get(twin.old.agent_id)
        again = _twin(twin.pod, twin.scheduler, twin.old, agent, twin.since)
        is_taken_back = twin.pod in pods and pods[twin.pod].is_old
        if not is_taken_back and (again.runs or (again.runs is None and isinstance(old, str))):
            found[twin.old.name] = again
    return list(found.values())


Suspect = tuple[str, OldInstance, bool]
"""The name of an instance of Holdfast, a possible twin, and whether the records alone prove that.

An instance that was replaced or rebuilt has no record of what it was adopted from. Its old
scheduler may only remember volumes that are long gone, so their agent must show them.
"""


def _of_dcos_commons(pods: Mapping[str, Pod], old: OldService) -> Iterator[Suspect]:
    for name, instance in old.instances.items():
        pod = pods.get(name)
        if pod is None or pod.is_old:
            continue
        if instance.volumes:
            is_other = not instance.volumes.issubset(pod.volume_ids)
        else:
            is_other = pod.adoption is None or _has_other_reservations(pod.adoption, instance)
        if is_other:
            yield name, instance, pod.adoption is not None


def _has_other_reservations(adopting: Adopting, instance: OldInstance) -> bool:
    adopted = {parse_resource(dict(each)).labels.get(RESOURCE_ID) for each in adopting.resources}
    return bool(instance.resource_ids) and instance.resource_ids.isdisjoint(adopted)


def _of_marathon(
    service: ServiceSpec, pods: Mapping[str, Pod], old: OldService
) -> Iterator[Suspect]:
    """Marathon's instances have no index. A new one takes the place of one that was wiped."""
    if any(f"{spec.type}-{index}" not in pods for spec, index in service.instances()):
        return  # the unknown instances are those that are yet to be adopted
    if all(pod.is_old for pod in pods.values()):
        return
    recorded = {id_ for pod in pods.values() for id_ in pod.volume_ids}
    unknown = [each for _, each in sorted(old.instances.items()) if not each.volumes <= recorded]
    known = {id_ for each in old.instances.values() for id_ in each.volumes}
    wiped = [pod for _, pod in sorted(pods.items()) if known.isdisjoint(pod.volume_ids)]
    adopted = [pod.name for pod in wiped if not pod.is_old]
    is_certain = all(pod.adoption is not None for pod in pods.values())
    # In doubt, a new instance counts as the twin of an adopted one, not as Marathon's own.
    for name, instance in zip(adopted, unknown, strict=False):
        yield name, instance, is_certain
    for instance in unknown[len(wiped) :]:
        yield "", instance, is_certain


def _has_old_labels(instance: OldInstance, agent: OldAgent | str | None) -> bool:
    if not isinstance(agent, OldAgent):
        return False
    reserved = reserved_for(instance, agent)
    holds = [each for each in reserved if each.persistence_id] if instance.volumes else reserved
    return any(SERVICE not in each.labels for each in holds)


def _twin(
    pod: str,
    scheduler: OldScheduler,
    instance: OldInstance,
    agent: OldAgent | str | None,
    since: float,
) -> Twin:
    if not isinstance(agent, OldAgent):
        return Twin(pod, scheduler, instance, f"agent {instance.agent_id}", None, since)
    labels = [each.labels for each in reserved_for(instance, agent)]
    runs = any(each in labels for task in agent.tasks for each in task.labels)
    return Twin(pod, scheduler, instance, agent.hostname, runs, since)


def why_not_finished(twins: Iterable[Twin], record: Adoption, known: StoredService) -> str | None:
    """Return the twins with the way out; None if there are none."""
    described = "; ".join(twin.description for twin in twins)
    return f"{described}. {way_out(record, known)}" if described else None


def way_out(record: Adoption, known: StoredService) -> str:
    """Return how to end the twins.

    Removing the old service would also end the instances that it still has, so those come first.
    """
    steps = "Copy from that twin what you need. Then"
    pods = (known.pods.get(f"{spec.type}-{index}") for spec, index in known.service.instances())
    if any(pod is None or pod.is_foreign for pod in pods):
        steps += " adopt the remaining instances with `holdfast adopt start`. Only after that,"
    if record.scheduler is OldScheduler.MARATHON:
        return f"{steps} delete the app {record.source}, which destroys the twin with its data"
    return (
        f"{steps} delete the old scheduler's Marathon app without uninstalling the package, tear"
        f" down the framework {record.framework_id}, and delete {record.source} in ZooKeeper. That"
        " stops the twin, and keeps its volumes"
    )
