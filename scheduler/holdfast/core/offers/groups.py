"""Divides the offers of very many agents into groups. The agents that suit best come first."""

import math
from collections.abc import Iterable, Iterator

from holdfast.core.instances.requirement import Requirement
from holdfast.core.records.index import values_at
from holdfast.core.records.ledger import Ledger
from holdfast.core.replicated.near_copy import remoteness
from holdfast.mesos.messages import Offer


class Grouping:
    """Takes offers in slices. Hosts with something reserved come first, then the nearest to
    replicated data, then the emptiest. Zones, and whatever else placement rules look at, take
    turns."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._by_host: dict[str, list[str]] = {}
        self._turns: dict[object, int] = {}
        self._ranked: list[tuple[bool, float, bool, int, int, str]] = []

    def add(self, offers: Iterable[Offer]) -> None:
        ledger, pods = self._ledger, self._ledger.service.pods
        fields = sorted({rule.field for pod in pods for rule in pod.placement} - {"hostname"})
        near = [pod for pod in pods if pod.replicated_volumes]
        for offer in offers:
            is_free = has_no_gpus = True
            for resource in offer.resources:
                is_free = is_free and resource.role != offer.role
                has_no_gpus = has_no_gpus and resource.name != "gpus"
            far = min(remoteness(ledger.replicas, pod, offer) for pod in near) if near else 0
            rank = is_free, far, not has_no_gpus, ledger.index.counts.get(offer.agent_id, 0)
            kind = rank, offer.zone, *[values_at(offer, name) for name in fields]
            self._turns[kind] = turn = self._turns.get(kind, 0) + 1
            self._ranked.append((*rank, turn, offer.hostname))
            self._by_host.setdefault(offer.hostname, []).append(offer.id)

    def groups(self, most: int, wanted: Iterable[Requirement]) -> list[Iterator[str]]:
        """Return the ids in even groups of about `most` hosts. The offers of a host stay together.

        The first group has all hosts that restored instances return to, or they would go elsewhere.
        """
        if not (by_host := self._by_host):
            return []
        first = self._homes(wanted) & by_host.keys()
        hosts = list(dict.fromkeys(sorted(first) + [each[-1] for each in sorted(self._ranked)]))
        size = math.ceil(len(hosts) / math.ceil(len(hosts) / most))
        starts = [0, *range(max(size, len(first)), len(hosts), size)]
        if len(starts) > 1 and len(hosts) - starts[-1] < size // 2:
            starts.pop()  # a few agents by themselves would get more than their share
        ends = [*starts[1:], len(hosts)]
        parts = (hosts[start:end] for start, end in zip(starts, ends, strict=True))
        return [(id_ for host in part for id_ in by_host[host]) for part in parts]

    def _homes(self, wanted: Iterable[Requirement]) -> set[str]:
        if not self._ledger.index.restoring:
            return set()
        pods = (self._ledger.pods.get(each.name) for each in wanted)
        return {pod.home.hostname for pod in pods if pod is not None and pod.home is not None}
