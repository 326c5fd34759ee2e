"""Finds what data a replacement would lose, and requires a confirmation by name."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from immutables import Map

from holdfast.core.errors import Conflict
from holdfast.core.instances.availability import away_since, never_started
from holdfast.core.instances.copies import only_copy, others_serving
from holdfast.core.records.contents import has_only_a_part
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import NO_REPLICAS, Replicas
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec

PATIENCE_SECONDS = 600.0
"""For so long its agent must have been out of reach before an instance is replaced by an order that
does not name it so, as those of dcos-commons' clients: a reboot is over by then."""


@dataclass(frozen=True, slots=True)
class DataLoss:
    """The data on `hostname` that `pod` does without once it is replaced.

    `away_since` is when its agent got out of reach, None while it is there; `only_copy` why nobody
    else may have the data, None when enough others do. `missing` are the replicated volumes that
    their storage does not have. `duplicates` says how to use the volumes on another host that
    offers them.
    """

    pod: str
    hostname: str
    volumes: tuple[str, ...]
    away_since: float | None
    only_copy: str | None
    replicated: bool = False
    missing: tuple[str, ...] = ()
    duplicates: str = ""

    @property
    def must_be_named(self) -> bool:
        """Whether the order must say that it means this instance's data."""
        return self.replicated or (self.away_since is not None and self.only_copy is not None)

    def words(self, now: float) -> str:
        """All that an operator should know before he agrees."""
        if self.missing:
            return (
                f"{self.pod} starts with an EMPTY volume. Its storage does not have its volume"
                f" {', '.join(self.missing)}: `holdfast conditions` tells what may bring that back."
            )
        if self.replicated:
            verb = "move" if self.away_since is None else "failover"
            return (
                f"{self.pod} starts with an EMPTY volume. Its data, {', '.join(self.volumes)},"
                " stays in its storage. To start it elsewhere WITH that data, type `holdfast pod"
                f" {verb} {self.pod}` instead."
            )
        kept = f"Its data, {', '.join(self.volumes)}, stays on agent {self.hostname}"
        text = f"{self.pod} starts with an EMPTY volume. {kept}"
        if self.duplicates:
            text = f"{self.duplicates}. After a replacement, {text}"
        if self.away_since is not None:
            text += (
                f", which has been unreachable for {duration(now - self.away_since)} and may come"
                " back with it"
            )
        if self.only_copy is None:
            return f"{text}. Enough other running instances have copies of this data."
        return f"{text}. It may be the only copy: {self.only_copy}."


def loss_of(
    service: ServiceSpec,
    pods: Mapping[str, Pod],
    down: Collection[str],
    away: Map[str, float],
    name: str,
    known: Replicas = NO_REPLICAS,
    duplicates: str = "",
) -> DataLoss | None:
    """Return what replacing the instance costs; None when it has no data.

    `down` are the instances that do not serve, `away` the agents out of reach and since when.
    """
    pod = pods.get(name)
    held = pod.reservation if pod is not None else None
    if pod is not None and pod.replicated and not has_only_a_part(pod):
        host, since = held.hostname if held else "", away_since(pod, away)
        missing = tuple(known.lacking(pod.replicated))
        why = "its volume is replicated"
        return DataLoss(name, host, pod.replicated, since, why, True, missing)
    if pod is None or held is None or not held.volumes:
        return None
    if (not held.confirmed and never_started(pod)) or has_only_a_part(pod):
        return None
    spec = next((each for each in service.pods if each.type == type_of(name)), None)
    if spec is None:
        return None  # nobody asks for it, so nothing takes its place
    return DataLoss(
        pod=name,
        hostname=held.hostname,
        volumes=tuple(volume.id for volume in held.volumes),
        away_since=away_since(pod, away),
        only_copy=only_copy(spec, others_serving(spec, pods, down, name)),
        duplicates=duplicates,
    )


def put_off(ledger: Ledger, loss: DataLoss | None, now: float) -> str | None:
    """Have the instance replaced later, as its agent may be back in a moment; what that means.

    None when it may be replaced now.
    """
    if loss is not None and (loss.replicated or loss.duplicates):
        refuse_unnamed(loss, (), now)
    if loss is None or loss.away_since is None or not loss.must_be_named:
        return None
    at = loss.away_since + PATIENCE_SECONDS
    if now >= at:
        return None
    ledger.put_pod(replace(ledger.pods[loss.pod], replace_at=at))
    return (
        f"{loss.pod} will be replaced in {duration(at - now)} if its agent is not back by then."
        f" {loss.words(now)} {_at_once(loss.pod)}. To cancel, type `holdfast pod restart"
        f" {loss.pod}`"
    )


def _at_once(pod: str) -> str:
    return (
        f"To replace it now and lose that data, type `holdfast pod replace {pod}"
        f" --confirm {pod}:empty` (over HTTP: ?empty={pod})"
    )


def refuse_unnamed(loss: DataLoss | None, named: Collection[str], now: float) -> None:
    """Refuse to give up what may be the only copy, and is out of reach, unless it is named."""
    if loss is None or not loss.must_be_named or loss.pod in named:
        return
    wait = "" if loss.replicated or loss.duplicates else " Wait for the agent."
    raise Conflict(f"{loss.words(now)} Nothing was changed.{wait} {_at_once(loss.pod)}")


def duration(seconds: float) -> str:
    """Return `40 s`, `12 min`, `2 h 5 min` or `3 d`."""
    if seconds >= 86400:
        return f"{seconds / 86400:.0f} d"
    if seconds < 60:
        return f"{max(seconds, 1) if seconds > 0 else 0:.0f} s"
    hours, minutes = divmod(round(seconds / 60), 60)
    return " ".join(f"{n} {unit}" for n, unit in ((hours, "h"), (minutes, "min")) if n)
