"""Finds what Mesos has of a service that is about to subscribe for the first time.

A service without records looks new. But its records may be lost, restored from an older copy, or in
another ZooKeeper: subscribed as new, it would run a second time, on empty volumes beside its data.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from holdfast.core.placement.owner import FRAMEWORK_ID, POD, RESOURCE_ID, SERVICE, UNLABELLED
from holdfast.mesos.messages import Held, Presence, Resource
from holdfast.service.model.services import own_role

MARATHON_ID = "marathon_framework_id"

MOST_TOLD = 10
"""Pod instances: of so many it is told what is reserved for them."""


@dataclass(frozen=True, slots=True)
class Claim:
    """What Mesos has of the service under one framework id, in words.

    `abandoned` when that is only the framework itself: it has no scheduler, and holds nothing.
    `made_by` names the other scheduler whose volumes these are, if it is not Holdfast.
    """

    framework_id: str
    text: str
    abandoned: bool = False
    made_by: str = ""


def claims(
    presence: Presence, framework: str, service: str | None, begun: bool
) -> tuple[Claim, ...]:
    """Return what there is of the framework of that name, and of its `service`, None for many.

    `begun` when there are records, though of no framework: a scheduler died before it could store
    the id that Mesos gave it. Such a framework has nothing, and is passed over.
    """
    alike = [one for one in presence.frameworks if one.name == framework]
    ids = {one.id for one in alike}
    held: dict[str, list[Held]] = {}
    for item in presence.held:
        labels = item.resource.labels
        owner = labels.get(FRAMEWORK_ID, UNLABELLED)
        if owner in ids or (service is not None and labels.get(SERVICE) == service):
            held.setdefault(owner, []).append(item)
    found = []
    for one in alike:
        has_any = one.busy or one.away or one.id in held
        if one.completed or (begun and not has_any):
            continue
        state = "is connected" if one.connected else "has no scheduler at the moment"
        runs = "tasks of it run" if one.busy else "no task of it runs"
        if one.away and not one.busy:
            runs = "it has tasks on unreachable agents"
        abandoned = not (one.connected or has_any)
        parts = (f"it {state}, and {runs}", *_reserved(held.pop(one.id, ()), service))
        found.append(Claim(one.id, "; ".join(parts), abandoned))
    ended = "Mesos does not show it: it has ended, or is hidden"
    found += [
        Claim(owner, "; ".join((ended, *_reserved(items, service))))
        for owner, items in held.items()
    ]
    return tuple(found)


def foreign_claims(presence: Presence, name: str, principal: str) -> tuple[Claim, ...]:
    """Return the volumes that dcos-commons or Marathon has made for a service of that name."""
    others = {one.id for one in presence.frameworks if one.name.strip("/") != name.strip("/")}
    held: dict[tuple[str, str], list[Held]] = {}
    for item in presence.held:
        labels = item.resource.labels
        if maker := _made_by(item.resource, name, principal, others):
            owner = labels.get(MARATHON_ID) or labels.get(FRAMEWORK_ID, UNLABELLED)
            held.setdefault((owner, maker), []).append(item)
    return tuple(
        Claim(owner, "; ".join((f"it is {maker}", *_reserved(items, name))), made_by=maker)
        for (owner, maker), items in held.items()
    )


def _made_by(resource: Resource, name: str, principal: str, others: Collection[str]) -> str:
    """Return which other scheduler has made this volume for the service; "" if none has.

    The labels of dcos-commons name no single service, so its role or principal must tell. `others`
    are the frameworks with another name, which may have the same principal.
    """
    labels, path = resource.labels, name.strip("/")
    if resource.persistence_id is None or SERVICE in labels:
        return ""
    if MARATHON_ID in labels:
        app = resource.persistence_id.partition("#")[0]
        return "Marathon" if app == path.replace("/", "_") else ""
    if "namespace" in labels:  # one of many services of a framework
        is_meant = labels["namespace"].strip("/") == path
    else:
        principals = (principal, f"{path}-principal", f"/{path}-principal")
        is_meant = resource.principal in principals and labels.get(FRAMEWORK_ID) not in others
    in_own_role = (resource.role or "").rpartition("/")[2] == own_role(name)
    return "dcos-commons" if RESOURCE_ID in labels and (is_meant or in_own_role) else ""


def _reserved(items: Collection[Held], service: str | None) -> Iterator[str]:
    """Yield what it holds, by pod instance and host."""
    volumes: dict[str, int] = {}
    for item in items:
        labels = item.resource.labels
        of = "" if service else f" of {labels.get(SERVICE, '?')}"
        where = f"{labels.get(POD, 'instances')}{of} on {item.hostname}"
        volumes[where] = volumes.get(where, 0) + (item.resource.persistence_id is not None)
    if volumes:
        told = [
            f"{where} ({number} volume{'s' if number > 1 else ''})" if number else where
            for where, number in sorted(volumes.items())
        ]
        more = [f"{len(told) - MOST_TOLD} more"] if len(told) > MOST_TOLD else []
        yield f"reserved for {', '.join((*told[:MOST_TOLD], *more))}"
