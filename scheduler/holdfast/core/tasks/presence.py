"""Finds traces of a service in Mesos, before a scheduler without records subscribes.

A service without records in ZooKeeper looks new. But the records may be lost, restored from an
older copy, or in another ZooKeeper. If the scheduler then subscribed as a new framework, the
service would run a second time, on empty volumes next to its data.

So `daemon/first_start.py` first reads the master's frameworks and dynamic reservations (a
`Presence`), and refuses to start if this module finds a trace of the service in them. A trace is a
framework with the same name, a reservation with the service's labels, or a volume that dcos-commons
or Marathon has made for a service of that name.
"""

from collections.abc import Collection
from dataclasses import dataclass

from holdfast.core.placement.owner import (
    FRAMEWORK_ID_LABEL,
    POD_LABEL,
    RESOURCE_ID,
    SERVICE_LABEL,
    UNLABELLED,
)
from holdfast.mesos.messages import FrameworkSeen, Held, Presence, Resource
from holdfast.service.model.services import own_role

MARATHON_ID = "marathon_framework_id"
"""The label in which Marathon puts its framework id on a reservation."""

MAX_LISTED_INSTANCES = 10
"""A description lists the reservations of at most this many pod instances."""


@dataclass(frozen=True, slots=True)
class ServiceTrace:
    """All that Mesos has of the service under one framework id."""

    framework_id: str
    """The id of the framework, or a placeholder if the labels of a reservation name none."""
    text: str
    """The description for the operator: the state of the framework, and its reservations."""
    abandoned: bool = False
    """Whether only the framework exists: it has no scheduler, no task and no reservation."""
    made_by: str = ""
    """The other scheduler that has made the volumes, such as "Marathon"; "" for Holdfast."""


def find_own_traces(
    presence: Presence, framework_name: str, service: str | None, has_records: bool
) -> tuple[ServiceTrace, ...]:
    """Return the traces of the frameworks with this name, and of the reservations of `service`.

    `service` is None for a framework that runs many services.

    `has_records` says that ZooKeeper has records, but no framework id. A scheduler has then died
    before it could store the id that Mesos gave it. Such a framework has neither tasks nor
    reservations, and is ignored.
    """
    namesakes = [framework for framework in presence.frameworks if framework.name == framework_name]
    namesake_ids = {framework.id for framework in namesakes}
    # A `Held` is one reserved resource, with the hostname of its agent.
    reserved_by_framework: dict[str, list[Held]] = {}
    for reserved in presence.held:
        labels = reserved.resource.labels
        framework_id = labels.get(FRAMEWORK_ID_LABEL, UNLABELLED)
        has_service_label = service is not None and labels.get(SERVICE_LABEL) == service
        if framework_id in namesake_ids or has_service_label:
            reserved_by_framework.setdefault(framework_id, []).append(reserved)

    traces = []
    for framework in namesakes:
        has_tasks = framework.busy or framework.away  # running, or on unreachable agents
        is_empty = not has_tasks and framework.id not in reserved_by_framework
        if framework.completed or (has_records and is_empty):
            continue
        reservations = reserved_by_framework.pop(framework.id, [])
        text = _with_reservations(_describe_framework(framework), reservations, service)
        traces.append(
            ServiceTrace(framework.id, text, abandoned=is_empty and not framework.connected)
        )

    # The remaining reservations belong to no active framework with this name.
    no_framework = "Mesos does not show it: it has ended, or is hidden"
    for framework_id, reservations in reserved_by_framework.items():
        traces.append(
            ServiceTrace(framework_id, _with_reservations(no_framework, reservations, service))
        )
    return tuple(traces)


def find_foreign_traces(
    presence: Presence, service: str, principal: str
) -> tuple[ServiceTrace, ...]:
    """Return the traces of the volumes that dcos-commons or Marathon has made for the service."""
    other_framework_ids = {
        framework.id
        for framework in presence.frameworks
        if framework.name.strip("/") != service.strip("/")
    }
    volumes_by_owner: dict[tuple[str, str], list[Held]] = {}
    for reserved in presence.held:
        labels = reserved.resource.labels
        scheduler = _foreign_scheduler(reserved.resource, service, principal, other_framework_ids)
        if scheduler is not None:
            framework_id = labels.get(MARATHON_ID) or labels.get(FRAMEWORK_ID_LABEL, UNLABELLED)
            volumes_by_owner.setdefault((framework_id, scheduler), []).append(reserved)

    traces = []
    for (framework_id, scheduler), volumes in volumes_by_owner.items():
        text = _with_reservations(f"it is {scheduler}", volumes, service)
        traces.append(ServiceTrace(framework_id, text, made_by=scheduler))
    return tuple(traces)


def _foreign_scheduler(
    resource: Resource, service: str, principal: str, other_framework_ids: Collection[str]
) -> str | None:
    """Return "Marathon" or "dcos-commons" if it has made this volume for the service; else None.

    `other_framework_ids` are the frameworks with another name. They may have the same principal.
    """
    labels = resource.labels
    service_path = service.strip("/")
    if resource.persistence_id is None or SERVICE_LABEL in labels:  # no volume, or Holdfast's own
        return None

    if MARATHON_ID in labels:  # Marathon begins a persistence id with the id of the app
        app_id = resource.persistence_id.partition("#")[0]
        return "Marathon" if app_id == service_path.replace("/", "_") else None

    # dcos-commons names the service in a label only if its framework runs many services. Otherwise
    # the principal or the role must identify the service.
    if "namespace" in labels:
        names_service = labels["namespace"].strip("/") == service_path
    else:
        principals = (principal, f"{service_path}-principal", f"/{service_path}-principal")
        is_of_other_framework = labels.get(FRAMEWORK_ID_LABEL) in other_framework_ids
        names_service = resource.principal in principals and not is_of_other_framework
    # By default, dcos-commons reserves in a role that is named after the service (`own_role`).
    has_service_role = (resource.role or "").rpartition("/")[2] == own_role(service)
    # dcos-commons puts the label RESOURCE_ID on each of its reservations.
    if RESOURCE_ID in labels and (names_service or has_service_role):
        return "dcos-commons"
    return None


def _describe_framework(framework: FrameworkSeen) -> str:
    connection = "is connected" if framework.connected else "has no scheduler at the moment"
    if framework.busy:
        tasks = "tasks of it run"
    elif framework.away:
        tasks = "it has tasks on unreachable agents"
    else:
        tasks = "no task of it runs"
    return f"it {connection}, and {tasks}"


def _with_reservations(text: str, reservations: Collection[Held], service: str | None) -> str:
    """Return the text with a list of the reservations, like "reserved for db-0 on a1 (1 volume)".

    If `service` is None, the list also names the service of each instance.
    """
    volume_counts: dict[str, int] = {}
    for reserved in reservations:
        labels = reserved.resource.labels
        of_service = "" if service else f" of {labels.get(SERVICE_LABEL, '?')}"
        place = f"{labels.get(POD_LABEL, 'instances')}{of_service} on {reserved.hostname}"
        volume_counts.setdefault(place, 0)
        if reserved.resource.persistence_id is not None:
            volume_counts[place] += 1
    if not volume_counts:
        return text

    entries = []
    for place, count in sorted(volume_counts.items())[:MAX_LISTED_INSTANCES]:
        plural = "s" if count > 1 else ""
        entries.append(f"{place} ({count} volume{plural})" if count else place)
    if len(volume_counts) > MAX_LISTED_INSTANCES:
        entries.append(f"{len(volume_counts) - MAX_LISTED_INSTANCES} more")
    return f"{text}; reserved for {', '.join(entries)}"
