"""Grows volumes by the rules of svc.yml, or proposes it where an operator must agree."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from math import ceil

from holdfast.agent.ceph.rules.state import OVERHEAD, OVERHEAD_MB
from holdfast.core.disruption.disruption_budget import DownInstances
from holdfast.core.instances.activity import obstacle
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.availability import fails_to_start
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.outbox import Outbox
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import OrderedSize, order_of, size_key
from holdfast.core.tasks.cause import instance_cause
from holdfast.core.volumes.ahead_of_update import grow_ahead_of_update
from holdfast.core.volumes.grow import have_grown
from holdfast.core.volumes.proposed import ProposedGrowth
from holdfast.service.instance_names import type_of
from holdfast.service.model import GrowthRule
from holdfast_executor.contract.volume_use import VolumeUse

FOLLOWS_SECONDS = 180.0
"""So long after an order to grow, a measurement may still be of the smaller file system."""

LOOK_SECONDS = 5.0
"""How often it is looked for what is due."""

AGAIN_SECONDS = 300.0
"""After so long a volume is to grow again that did not, as its agent had no room after all."""


class GrowthRules:
    """Looks now and then for volumes that are due; `proposed` wait for an operator."""

    def __init__(
        self, ledger: Ledger, out: Outbox, down: DownInstances, update_waits: Callable[[str], bool]
    ) -> None:
        """`update_waits` tells whether an update is kept from an instance by other instances."""
        self._ledger = ledger
        self._out = out
        self._down = down
        self._update_waits = update_waits
        self._rules = {
            (spec.type, volume.path): volume.grow
            for spec in ledger.service.pods
            for volume in spec.all_volumes
            if volume.grow is not None
        }
        self._next = 0.0
        self.proposed: tuple[ProposedGrowth, ...] = ()

    def step(self, now: float) -> None:
        """Have those volumes grow that are due."""
        ledger = self._ledger
        updates = ledger.deployed not in (None, ledger.target_id)
        if not (self._rules or updates) or now < self._next:
            return
        self._next = now + LOOK_SECONDS
        if updates:
            for text in grow_ahead_of_update(ledger, self._down.names, self._update_waits, now):
                self._out.log(text)
        if self._rules:
            self._follow_rules(now)

    def _follow_rules(self, now: float) -> None:
        proposed = []
        began = {(each.pod, each.path): each.since for each in self.proposed}
        for volume, rule, growth in self._due(now):
            if rule.approve:
                proposed.append(replace(growth, since=began.get((growth.pod, growth.path), now)))
                continue
            pod = self._ledger.pods[growth.pod]
            size = OrderedSize(growth.size_mb, now)
            self._ledger.put_sizes({size_key(growth.pod, growth.path): size})
            if not volume.grows_in_use:
                have_grown(self._ledger, pod)
            self._out.log(f"{growth.why}. It grows to {growth.size_mb} MB, by the rule in svc.yml")
        for growth in proposed:
            if growth not in self.proposed:
                self._out.log(str(growth), warning=True)
        self.proposed = tuple(proposed)

    def _due(self, now: float) -> Iterator[tuple[AnyVolume, GrowthRule, ProposedGrowth]]:
        for name in self._ledger.instance_names():
            pod = self._ledger.pods.get(name)
            for volume in (each for each in volumes_of(self._ledger, pod) if each.can_grow):
                rule = self._rules.get((type_of(name), volume.path))
                if not pod or not rule:
                    continue
                stalled = fails_to_start(self._ledger, pod, now)
                if obstacle(self._ledger, Activity.GROWTH_RULE, name, stalled=stalled):
                    continue
                use = self._ledger.observed.used.get(volume.id)
                used = use.used if use else _told_full(pod, volume)
                if use is not None and volume.has_own_file_system:
                    used = max(used, self._taken(name, volume, use, now))
                size = next_size(rule, volume.size_mb, used)
                if size is not None and self._may_grow(pod, volume, rule, now):
                    why = f"volume {volume.path} of {name} uses {used:.0f} of {volume.size_mb:g} MB"
                    yield volume, rule, ProposedGrowth(name, volume.path, size, why)

    def _taken(self, name: str, volume: AnyVolume, use: VolumeUse, now: float) -> float:
        """Return the MB of an image that are not free, also those that its file system needs."""
        last = order_of(self._ledger.sizes, name, volume.path)
        if not use.disk or (last is not None and now - last.at < FOLLOWS_SECONDS):
            return 0.0
        own = min(max(0.0, volume.size_mb - use.disk), OVERHEAD_MB + OVERHEAD * volume.size_mb)
        return use.disk - use.free + own

    def _may_grow(self, pod: Pod, volume: AnyVolume, rule: GrowthRule, now: float) -> bool:
        """Return whether the last order is long enough ago. One that is down does not wait for
        that: more room may be all that it lacks.
        """
        last = order_of(self._ledger.sizes, pod.name, volume.path)
        if last is None:
            return True
        if last.size_mb > volume.size_mb:  # it has yet to grow, or could not
            return now >= last.at + max(rule.wait, AGAIN_SECONDS)
        return now >= last.at + rule.wait or self._down.fails(pod.name)


def next_size(rule: GrowthRule, size_mb: float, used_mb: float) -> int | None:
    """Return the size that a volume gets; None while it has room, or is as large as it may be."""
    size: float = size_mb
    while used_mb > size * rule.above / 100 and size < rule.up_to_mb:
        size = min(rule.up_to_mb, ceil(size * (100 + rule.by) / 100))
    return int(size) if size > size_mb else None


def _told_full(pod: Pod, volume: AnyVolume) -> float:
    """Return the use of a volume that was not measured: all of it if its server failed for that."""
    cause = instance_cause(pod)
    full = (
        cause is not None
        and not cause.over
        and cause.failed.kind is FailureKind.DISK_FULL
        and volume.path in cause.failed.full_volumes
    )
    return volume.size_mb if full else 0.0
