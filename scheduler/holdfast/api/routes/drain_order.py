"""Computes whether machines can be taken down together, and a safe order for it."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from holdfast.core.disruption.disruption_budget import (
    BudgetExceeded,
    find_budget_excess,
    wanted_by_type,
)
from holdfast.core.disruption.disruption_check import DisruptionAction
from holdfast.core.disruption.outage import Outage, ServingInstances
from holdfast.core.instances.outside_volumes import why_stop_erases
from holdfast.core.instances.ownership import why_not_ours
from holdfast.core.progress.evacuations import reasons_moves_need_host
from holdfast.core.progress.storage_hosts import storage_host_warnings, write_stop_warnings
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.service.instance_names import type_of

_KEEP_THE_DATA = (DisruptionAction.MAINTENANCE, DisruptionAction.RESTART)
"""A check may refuse to give up an instance, and yet allow that it stops for a while."""


@dataclass(frozen=True, slots=True)
class Check:
    """Whether these hosts can be taken down together now: yes if `problems` is empty.

    `pods` would stop with them, `down` are already down, `unknown` are hosts without anything of
    the service. `outages` is what clients would notice. The `unready` stay, but are not ready.
    """

    pods: tuple[str, ...]
    down: tuple[str, ...]
    problems: tuple[str, ...]
    unknown: tuple[str, ...]
    outages: tuple[Outage, ...]
    unready: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Batch:
    """Hosts that can be serviced together, and the pod instances that stop with them."""

    hosts: tuple[str, ...]
    pods: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Order:
    """Batches to service one after the other; wait between them until all pod instances are up
    again.

    `waits_for`: instances elsewhere that must be up before the first batch. `never`: hosts that can
    never be taken down within the disruption budget, and why.
    """

    batches: tuple[Batch, ...]
    waits_for: tuple[str, ...]
    never: Mapping[str, str]


def check(view: View, hosts: Sequence[str]) -> Check:
    """Return what would happen if the hosts were taken down now."""
    there = {host: _names_on(view, host) for host in hosts}
    names = [name for of_host in there.values() for name in of_host]
    problems = [
        str(broken)
        for pod_type in wanted_by_type(view.service, names)
        if (broken := _broken(view, [n for n in names if type_of(n) == pod_type]))
    ]
    refused = view.maintenance.refused_stops
    problems += [
        f"the disruption check of {name} does not allow stopping it: {refused[name].why}"
        for name in names
        if name in refused and refused[name].action in _KEEP_THE_DATA
    ]
    moving = {host: reasons_moves_need_host(view, host) for host in hosts}
    problems += [text for texts in moving.values() for text in texts]
    problems += (*write_stop_warnings(view, hosts), *_must_not_stop(view, names))
    known = {*view.evacuations, *(host for host, _ in storage_host_warnings(view, hosts))}
    return Check(
        pods=tuple(name for name in names if view.maintenance.down.get(name, True)),
        down=tuple(sorted(name for name, serves in view.maintenance.down.items() if not serves)),
        problems=tuple(problems),
        unknown=tuple(h for h in hosts if not (there[h] or moving[h] or h in known)),
        outages=tuple(serving_in(view).outages_without(names)),
        unready=tuple(sorted(set(view.maintenance.unready) - set(names))),
    )


def _must_not_stop(view: View, names: Iterable[str]) -> Iterator[str]:
    for pod in (view.pods[name] for name in names if name in view.pods):
        if whose := why_not_ours(view, pod):
            yield f"{pod.name} {whose}"
        elif why := why_stop_erases(view, pod):
            yield why


def serving_in(view: View) -> ServingInstances:
    """Return the instances that serve."""
    upkeep = view.maintenance
    doubted = {*upkeep.may_go_down, *upkeep.unready, *upkeep.overdue_reports}
    return ServingInstances(view.service, view.pods, upkeep.down, doubted, view.endpoint_roles)


def order(views: Mapping[str, View], hosts: Iterable[str]) -> Order:
    """Return batches of hosts, each within one zone, that are safe for every service.

    Hosts whose instances are already down come first, because taking them down costs least. Those
    of leaders come last, so that the lead changes once. Pod instances have the name of their
    service in front.
    """
    there = {
        host: {service: _names_on(view, host) for service, view in views.items()}
        for host in dict.fromkeys(hosts)
    }
    zone = {host: _zone(views.values(), host) for host in there}

    def names_on(batch: Iterable[str], service: str) -> list[str]:
        return [name for host in batch for name in there[host][service]]

    def problems(batch: Sequence[str]) -> Iterator[str]:
        for service, view in views.items():
            broken = find_budget_excess(view.service, lambda _: {}, names_on(batch, service))
            if broken:
                yield told_of(service, str(broken))
            writes = write_stop_warnings(view, batch, use_current_state=False)
            for why in (*writes, *_must_not_stop(view, names_on(batch, service))):
                yield told_of(service, why)

    def leaders_on(host: str) -> list[tuple[str, str]]:
        """Return the service and the pod type of each leader there."""
        return [
            (service, type_of(role.leader))
            for service, view in views.items()
            for role in view.endpoint_roles.values()
            if role.leader is not None and role.leader in there[host][service]
        ]

    def has_follower(batch: Sequence[str], of_host: str) -> bool:
        led = leaders_on(of_host)
        return any(type_of(name) == type_ for s, type_ in led for name in names_on(batch, s))

    def rank(host: str) -> tuple[bool, int, str, str]:
        names = [(service, name) for service, of_it in there[host].items() for name in of_it]
        down = any(views[service].maintenance.down.get(name) is False for service, name in names)
        return not down, len(leaders_on(host)), zone[host], host

    never = {host: found for host in there if (found := next(problems([host]), None))}
    batches: list[list[str]] = []
    for host in sorted((h for h in there if h not in never), key=rank):
        after = [number for number, batch in enumerate(batches) if has_follower(batch, host)]
        for batch in batches[max(after, default=0) :]:
            together = [*batch, host]
            zones = {zone[other] for other in together if any(there[other].values())}
            if len(zones) < 2 and next(problems(together), None) is None:
                batch.append(host)
                break
        else:
            batches.append([host])
    waits_for = []
    for service, view in views.items():
        first = names_on(batches[0], service) if batches else []
        if _broken(view, first):
            others = sorted(n for n in view.maintenance.down if n not in first)
            waits_for += [told_of(service, name) for name in others]
    return Order(
        batches=tuple(
            Batch(
                tuple(batch),
                tuple(
                    told_of(service, name)
                    for host in batch
                    for service, names in there[host].items()
                    for name in names
                ),
            )
            for batch in batches
        ),
        waits_for=tuple(waits_for),
        never=never,
    )


def told_of(service: str, text: str) -> str:
    """Return what is told of one of many services; the only one at an address has no name there."""
    return f"{service}: {text}" if service and text else text


def _broken(view: View, names: Sequence[str]) -> BudgetExceeded | None:
    def down_of(pod_type: str) -> dict[str, bool]:
        return {name: s for name, s in view.maintenance.down.items() if type_of(name) == pod_type}

    upkeep = view.maintenance
    return find_budget_excess(
        view.service, down_of, names, upkeep.may_go_down, upkeep.unready, upkeep.overdue_reports
    )


def _on(view: View, host: str) -> list[Pod]:
    pods = view.pods.values()
    return [pod for pod in pods if pod.reservation and pod.reservation.hostname == host]


def _names_on(view: View, host: str) -> list[str]:
    of_type = wanted_by_type(view.service, (pod.name for pod in _on(view, host)))
    return [name for names in of_type.values() for name in names]


def _zone(views: Iterable[View], host: str) -> str:
    held = [pod.reservation for view in views for pod in _on(view, host)]
    return next((each.zone or "" for each in held if each), "")
