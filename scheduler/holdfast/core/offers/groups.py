"""Divides the offers of a large cluster into groups of hosts, with the most suitable hosts first.

The scheduler evaluates one group at a time (see `held_offers.py`), and a pod instance takes the
best agent of the first group in which it fits. So the groups must follow the same preferences as
the choice of an agent. The hosts are sorted by these criteria:

1. Hosts that offer a reservation, because stopped instances can only start there.
2. Hosts near a copy of the service's replicated (Ceph) volumes.
3. Hosts without gpus, which leaves the hosts with gpus to the pods that need them.
4. Hosts with fewer instances of the service.

Among equal hosts the zones alternate: a, b, c, a, b, c. So do the values of all other fields that a
placement constraint names. Then each group can satisfy a constraint such as `@zone:GROUP_BY`.
"""

import math
from collections.abc import Iterable, Iterator

from holdfast.core.instances.requirement import Requirement
from holdfast.core.records.index import placement_values
from holdfast.core.records.ledger import Ledger
from holdfast.core.replicated.near_copy import distance_to_copies
from holdfast.mesos.messages import Offer

_SortKey = tuple[bool, float, bool, int, int, str]
"""The four criteria, the offer's number among equal offers of its zone, and the hostname. The
lowest key comes first. It is a plain tuple for speed, because each offer gets one."""


class Grouping:
    """One division of offers into groups. `add` is called in portions, and `groups` at the end."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._offer_ids_by_host: dict[str, list[str]] = {}
        """The ids of the added offers, by hostname."""
        self._offer_counts: dict[object, int] = {}
        """How many offers were added for each combination of criteria, zone and other fields."""
        self._sort_keys: list[_SortKey] = []
        """The key of each added offer."""

    def add(self, offers: Iterable[Offer]) -> None:
        """Compute the sort keys of these offers."""
        ledger, specs = self._ledger, self._ledger.service.pods
        constrained_fields = {rule.field for spec in specs for rule in spec.placement}
        fields = sorted(constrained_fields - {"hostname"})
        replicated_specs = [spec for spec in specs if spec.replicated_volumes]
        for offer in offers:
            has_reservation = False
            has_gpus = False
            for resource in offer.resources:
                has_reservation = has_reservation or resource.role == offer.role
                has_gpus = has_gpus or resource.name == "gpus"
            distance = 0
            if replicated_specs:
                distance = min(
                    distance_to_copies(ledger.replicas, spec, offer) for spec in replicated_specs
                )
            instance_count = ledger.index.instance_count_by_agent.get(offer.agent_id, 0)
            criteria = not has_reservation, distance, has_gpus, instance_count

            # Number the offers that are alike. Sorting by that number takes the first offer of each
            # zone, then the second of each, and so on.
            combination = (
                criteria,
                offer.zone,
                *[placement_values(offer, field) for field in fields],
            )
            number = self._offer_counts.get(combination, 0) + 1
            self._offer_counts[combination] = number
            self._sort_keys.append((*criteria, number, offer.hostname))
            self._offer_ids_by_host.setdefault(offer.hostname, []).append(offer.id)

    def groups(self, group_size: int, wanted: Iterable[Requirement]) -> list[Iterator[str]]:
        """Return the offer ids in groups of about `group_size` hosts. No host is in two groups.

        `wanted` are the instances that wait to start. An instance that is restored from a backup
        prefers its previous host. All these hosts are in the first group, even if that makes the
        group larger, because the instances would otherwise start elsewhere.
        """
        if not self._offer_ids_by_host:
            return []
        previous_hosts = self._previous_hosts(wanted) & self._offer_ids_by_host.keys()
        ranked_hosts = [key[-1] for key in sorted(self._sort_keys)]
        hosts = list(dict.fromkeys(sorted(previous_hosts) + ranked_hosts))  # each host once

        group_count = math.ceil(len(hosts) / group_size)
        even_size = math.ceil(len(hosts) / group_count)
        first_size = max(even_size, len(previous_hosts))
        starts = [0, *range(first_size, len(hosts), even_size)]
        if len(starts) > 1 and len(hosts) - starts[-1] < even_size // 2:
            # The hosts of a small last group would get too many instances, so merge the group.
            starts.pop()
        ends = [*starts[1:], len(hosts)]
        return [self._offer_ids(hosts[start:end]) for start, end in zip(starts, ends, strict=True)]

    def _offer_ids(self, hosts: Iterable[str]) -> Iterator[str]:
        for host in hosts:
            yield from self._offer_ids_by_host[host]

    def _previous_hosts(self, wanted: Iterable[Requirement]) -> set[str]:
        """Return the hosts on which the wanted instances ran before their restore."""
        if not self._ledger.index.restore_sources:  # no instance is being restored
            return set()
        pods = (self._ledger.pods.get(requirement.name) for requirement in wanted)
        return {
            pod.address_before_restore.hostname
            for pod in pods
            if pod is not None and pod.address_before_restore is not None
        }
