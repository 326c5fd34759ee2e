"""Applies the `grow` rules of svc.yml, which enlarge a volume when it is nearly full.

Example: with `above: 80` and `by: 50`, a volume of 1000 MB that uses 850 MB grows to 1500 MB.
Executors measure the use of their volumes once a minute. With `approve: true` the rule only
proposes the new size to the operator.

A rule stores a *requested size*, as `holdfast volumes grow` does. A replicated volume (an image in
Ceph) then grows in use. For a local volume, a restart of its instance is scheduled.

The same periodic check has a second job during an update of svc.yml that enlarges volumes. If an
instance keeps failing and the update cannot reach it, it gets its new sizes early.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from math import ceil
from typing import NamedTuple

from holdfast.agent.ceph.rules.state import OVERHEAD, OVERHEAD_MB
from holdfast.core.disruption.disruption_budget import DownInstances
from holdfast.core.instances.activity import why_blocked
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.availability import fails_to_start
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.outbox import Outbox
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import SizeRequest, size_key, size_request_for
from holdfast.core.tasks.cause import instance_cause
from holdfast.core.volumes.ahead_of_update import grow_ahead_of_update
from holdfast.core.volumes.grow import restart_to_grow
from holdfast.core.volumes.proposed import ProposedGrowth
from holdfast.service.instance_names import type_of
from holdfast.service.model import GrowthRule
from holdfast_executor.contract.volume_use import VolumeUse

CHECK_SECONDS = 5.0
"""How often the rules are evaluated."""

FILE_SYSTEM_LAG_SECONDS = 180.0
"""For this long after a request to grow, a measurement may still show the smaller file system."""

RETRY_SECONDS = 300.0
"""The least time before a rule acts again on a volume whose last request was not carried out."""


class _DueGrowth(NamedTuple):
    """A volume that its rule would enlarge now."""

    volume: AnyVolume
    rule: GrowthRule
    growth: ProposedGrowth


class GrowthRules:
    """The `grow` rules of one service. The core calls `step` in each of its steps."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        down: DownInstances,
        update_waits: Callable[[str], bool],
    ) -> None:
        self._ledger = ledger
        """The service's records."""
        self._outbox = outbox
        self._down = down
        """The instances that do not serve."""
        self._update_waits = update_waits
        """Takes an instance's name, and returns whether others keep an update from reaching it."""
        self._rules = {
            (spec.type, volume.path): volume.grow
            for spec in ledger.service.pods
            for volume in spec.all_volumes
            if volume.grow is not None
        }
        """The rules by pod type and volume path."""
        self._next_check = 0.0
        self.proposed: tuple[ProposedGrowth, ...] = ()
        """The proposals that wait for an operator's approval."""

    def step(self, now: float) -> None:
        """Apply the rules. During an update, also give failing instances its larger sizes early."""
        ledger = self._ledger
        is_updating = ledger.deployed_config_id not in (None, ledger.target_id)
        if not (self._rules or is_updating) or now < self._next_check:
            return
        self._next_check = now + CHECK_SECONDS
        if is_updating:
            for line in grow_ahead_of_update(ledger, self._down.names, self._update_waits, now):
                self._outbox.log(line)
        if self._rules:
            self._apply_rules(now)

    def _apply_rules(self, now: float) -> None:
        """Grow each volume that is due, or propose that. A new proposal is logged as a warning."""
        proposals = []
        first_proposed = {(old.pod, old.path): old.since for old in self.proposed}
        for volume, rule, growth in self._due_volumes(now):
            if rule.approve:
                since = first_proposed.get((growth.pod, growth.path), now)
                proposals.append(replace(growth, since=since))
            else:
                self._grow(volume, growth, now)
        for proposal in proposals:
            if proposal not in self.proposed:
                self._outbox.log(str(proposal), warning=True)
        self.proposed = tuple(proposals)

    def _grow(self, volume: AnyVolume, growth: ProposedGrowth, now: float) -> None:
        """Store the requested size, and schedule a restart if the volume cannot grow in use."""
        pod = self._ledger.pods[growth.pod]
        self._ledger.put_sizes(
            {size_key(growth.pod, growth.path): SizeRequest(growth.size_mb, now)}
        )
        if not volume.grows_in_use:
            restart_to_grow(self._ledger, pod)
        self._outbox.log(f"{growth.why}. It grows to {growth.size_mb} MB, by the rule in svc.yml")

    def _due_volumes(self, now: float) -> Iterator[_DueGrowth]:
        """Yield the volumes that are fuller than their rule allows, and may grow now."""
        for name in self._ledger.instance_names():
            pod = self._ledger.pods.get(name)
            if pod is None:
                continue
            for volume in volumes_of(self._ledger, pod):
                rule = self._rules.get((type_of(name), volume.path))
                if rule is None or not volume.can_grow:
                    continue
                is_stalled = fails_to_start(self._ledger, pod, now)
                if why_blocked(self._ledger, Activity.GROWTH_RULE, name, instance_fails=is_stalled):
                    continue  # another operation, such as a move, is working on the instance
                used = self._used_mb(pod, volume, now)
                size = next_size(rule, volume.size_mb, used)
                if size is not None and self._has_waited_enough(pod, volume, rule, now):
                    why = f"volume {volume.path} of {name} uses {used:.0f} of {volume.size_mb:g} MB"
                    yield _DueGrowth(volume, rule, ProposedGrowth(name, volume.path, size, why))

    def _used_mb(self, pod: Pod, volume: AnyVolume, now: float) -> float:
        """Return how much of the volume is in use.

        Without a measurement, a volume counts as full if a task has failed because it was full.
        """
        measurement = self._ledger.observed.volume_use.get(volume.id)
        if measurement is None:
            return volume.size_mb if _has_failed_for_full_volume(pod, volume) else 0.0
        if volume.has_own_file_system:
            return max(measurement.used, self._not_free_mb(pod, volume, measurement, now))
        return measurement.used

    def _not_free_mb(
        self, pod: Pod, volume: AnyVolume, measurement: VolumeUse, now: float
    ) -> float:
        """Return how much of a volume with its own file system is not free, or 0 if unknown.

        This includes the space that the file system needs for itself. `measurement.disk` is the
        size of the file system, which is smaller than the volume by its metadata. That difference
        counts as used, but only up to the usual overhead: a file system may not have grown yet.
        """
        last_request = size_request_for(self._ledger.sizes, pod.name, volume.path)
        may_be_outdated = last_request and now - last_request.at < FILE_SYSTEM_LAG_SECONDS
        if not measurement.disk or may_be_outdated:
            return 0.0
        beyond_file_system = max(0.0, volume.size_mb - measurement.disk)
        overhead = min(beyond_file_system, OVERHEAD_MB + OVERHEAD * volume.size_mb)
        return measurement.disk - measurement.free + overhead

    def _has_waited_enough(self, pod: Pod, volume: AnyVolume, rule: GrowthRule, now: float) -> bool:
        """Return whether the rule's `wait` since the last request for this volume is over.

        A failing instance need not wait, because free space may be all that it lacks.
        """
        last_request = size_request_for(self._ledger.sizes, pod.name, volume.path)
        if last_request is None:
            return True
        if last_request.size_mb > volume.size_mb:  # it has yet to grow, or its agent had no space
            return now >= last_request.at + max(rule.wait, RETRY_SECONDS)
        return now >= last_request.at + rule.wait or self._down.is_not_serving(pod.name)


def next_size(rule: GrowthRule, size_mb: float, used_mb: float) -> int | None:
    """Return the volume's new size, or None if it has enough space or has reached `up_to_mb`.

    The size grows by `rule.by` percent, repeatedly, until at most `rule.above` percent are used.
    """
    size: float = size_mb
    while used_mb > size * rule.above / 100 and size < rule.up_to_mb:
        size = min(rule.up_to_mb, ceil(size * (100 + rule.by) / 100))
    return int(size) if size > size_mb else None


def _has_failed_for_full_volume(pod: Pod, volume: AnyVolume) -> bool:
    """Return whether the instance has a present failure whose cause is that this volume is full."""
    # `cause` is the instance's latest failure. It is `over` if the task has recovered since.
    cause = instance_cause(pod)
    return (
        cause is not None
        and not cause.over
        and cause.failed.kind is FailureKind.DISK_FULL
        and volume.path in cause.failed.full_volumes
    )
