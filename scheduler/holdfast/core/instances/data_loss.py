"""Describes the data that `pod replace` would give up, and guards the only copy of that data.

To *replace* a pod instance means to start it with empty volumes. The old volumes are kept, but the
service runs without their data. A volume is *local* (a persistent volume on one agent) or
*replicated* (an image in a storage such as Ceph, which any agent can attach).

The operator must confirm the loss, with `--confirm POD:empty`, in two cases:

- The volumes are replicated. A move or a failover would keep the data.
- The agent is unreachable, and its volumes may be the only copy. The agent may just be rebooting.

Clients of dcos-commons cannot send the confirmation. So in the second case, an unconfirmed command
is postponed until the agent has been unreachable for `AGENT_RETURN_SECONDS`.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from immutables import Map

from holdfast.core.errors import Conflict
from holdfast.core.instances.availability import agent_away_since, never_started
from holdfast.core.instances.copies import count_serving_peers, why_may_be_only_copy
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import NO_REPLICAS, Replicas
from holdfast.core.records.retired_contents import has_only_partial_restore
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec

AGENT_RETURN_SECONDS = 600.0
"""How long an agent must be unreachable before an unconfirmed command replaces the only copy on it.

A reboot is over by then.
"""

_SECONDS_PER_DAY = 86400


@dataclass(frozen=True, slots=True)
class DataLoss:
    """The data that an instance does without after a replacement."""

    pod: str
    """The name of the instance."""
    hostname: str
    """The host of its agent; "" for an instance with replicated volumes and no reservation."""
    volumes: tuple[str, ...]
    """The ids of the volumes that have the data."""
    away_since: float | None
    """When the agent became unreachable; None while it is reachable."""
    why_only_copy: str | None
    """Why the volumes may be the only copy; None if enough other instances have the data."""
    replicated: bool = False
    """Whether the volumes are replicated."""
    missing: tuple[str, ...] = ()
    """The ids of the replicated volumes that their storage does not have."""
    duplicates: str = ""
    """If another host offers the same volumes, how to use the volumes there; otherwise ""."""

    @property
    def needs_confirmation(self) -> bool:
        """Whether the command must confirm the loss by the name of the instance."""
        return self.replicated or (self.away_since is not None and self.why_only_copy is not None)

    def describe(self, now: float) -> str:
        """Return the sentences that an operator should read before agreeing to the replacement."""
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
        if self.why_only_copy is None:
            return f"{text}. Enough other running instances have copies of this data."
        return f"{text}. It may be the only copy: {self.why_only_copy}."


def loss_by_replacement(
    service: ServiceSpec,
    pods: Mapping[str, Pod],
    down: Collection[str],
    unreachable_agents: Map[str, float],
    name: str,
    replicas: Replicas = NO_REPLICAS,
    duplicates: str = "",
) -> DataLoss | None:
    """Return the data that a replacement of the instance `name` gives up; None if there is none.

    `down` are the instances that do not serve. `unreachable_agents` has the time at which each
    agent became unreachable, by agent id. `replicas` is the state of the replicated volumes.
    `duplicates` is the advice for volumes that another host offers too.
    """
    pod = pods.get(name)
    if pod is None:
        return None
    reservation = pod.reservation
    if pod.replicated_volume_ids and not has_only_partial_restore(pod):
        return DataLoss(
            pod=name,
            hostname=reservation.hostname if reservation else "",
            volumes=pod.replicated_volume_ids,
            away_since=agent_away_since(pod, unreachable_agents),
            why_only_copy="its volume is replicated",
            replicated=True,
            missing=tuple(replicas.with_missing_image(pod.replicated_volume_ids)),
        )
    if reservation is None or not reservation.volumes:
        return None
    # `confirmed` means that the volumes are known to exist on the agent.
    if not reservation.confirmed and never_started(pod):
        return None  # no task has written to the volumes
    if has_only_partial_restore(pod):
        return None  # the volumes have nothing but a part of a backup
    spec = next((spec for spec in service.pods if spec.type == type_of(name)), None)
    if spec is None:
        return None  # svc.yml no longer has the pod type, so no empty instance starts
    return DataLoss(
        pod=name,
        hostname=reservation.hostname,
        volumes=tuple(volume.id for volume in reservation.volumes),
        away_since=agent_away_since(pod, unreachable_agents),
        why_only_copy=why_may_be_only_copy(spec, count_serving_peers(spec, pods, down, name)),
        duplicates=duplicates,
    )


def postpone_replacement(ledger: Ledger, loss: DataLoss | None, now: float) -> str | None:
    """Postpone an unconfirmed replacement while the agent with the only copy may still return.

    The time of the replacement goes into the instance's record in the ledger. Return the message
    for the operator, or None if the replacement need not wait.

    Raise Conflict if waiting cannot make up for the confirmation: for replicated volumes, and for
    an only copy on an unreachable agent while another host (such as a clone of the machine) offers
    the same volumes.
    """
    if loss is None:
        return None
    if loss.replicated or loss.duplicates:
        refuse_unconfirmed_loss(loss, (), now)  # raises if the loss needs a confirmation
    if loss.away_since is None or not loss.needs_confirmation:
        return None
    replace_at = loss.away_since + AGENT_RETURN_SECONDS
    if now >= replace_at:
        return None
    ledger.put_pod(replace(ledger.pods[loss.pod], replace_at=replace_at))
    return (
        f"{loss.pod} will be replaced in {duration(replace_at - now)} if its agent is not back by"
        f" then. {loss.describe(now)} {_how_to_confirm(loss.pod)}. To cancel, type `holdfast pod"
        f" restart {loss.pod}`"
    )


def refuse_unconfirmed_loss(
    loss: DataLoss | None, confirmed_names: Collection[str], now: float
) -> None:
    """Raise Conflict if the loss needs a confirmation, and the operator has not given one."""
    if loss is None or not loss.needs_confirmation or loss.pod in confirmed_names:
        return
    advice = "" if loss.replicated or loss.duplicates else " Wait for the agent."
    raise Conflict(f"{loss.describe(now)} Nothing was changed.{advice} {_how_to_confirm(loss.pod)}")


def _how_to_confirm(name: str) -> str:
    return (
        f"To replace it now and lose that data, type `holdfast pod replace {name}"
        f" --confirm {name}:empty` (over HTTP: ?empty={name})"
    )


def duration(seconds: float) -> str:
    """Return a length of time for a message, such as `40 s`, `12 min`, `2 h 5 min` or `3 d`."""
    if seconds >= _SECONDS_PER_DAY:
        return f"{seconds / _SECONDS_PER_DAY:.0f} d"
    if seconds < 60:
        shown_seconds = max(seconds, 1) if seconds > 0 else 0  # a fraction is not shown as 0
        return f"{shown_seconds:.0f} s"
    hours, minutes = divmod(round(seconds / 60), 60)
    amounts = ((hours, "h"), (minutes, "min"))
    return " ".join(f"{amount} {unit}" for amount, unit in amounts if amount)
