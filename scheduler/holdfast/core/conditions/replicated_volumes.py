"""What only replicated volumes add to conditions: images, claims, near copies and failovers."""

import shlex
from collections.abc import Iterator
from datetime import UTC, datetime

from holdfast.agent.ceph.rules.claim import RESTORES
from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import Snapshot
from holdfast.core.conditions.codes import CRITICAL, ERROR, INFO, WARNING, Code, Severity
from holdfast.core.conditions.condition import About, Condition, Subject, condition, instance
from holdfast.core.conditions.crash_loop import crash_loop
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.evidence_age import running_since
from holdfast.core.conditions.storage import LIST, PASSING_SECONDS
from holdfast.core.instances.data_loss import duration
from holdfast.core.plans.derive import RECOVERY, paused_recovery
from holdfast.core.progress import replicated as work
from holdfast.core.records.kept_kind import is_local
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.records.sizes import order_of
from holdfast.core.recovery.decision import Choice, RecoveryDecision
from holdfast.core.replicated.changes import SCHEDULED, spec_of
from holdfast.core.replicated.foreign import choice, latest_first
from holdfast.core.replicated.hanging import hangs_since, is_full
from holdfast.core.replicated.near_copy import Distance, distance, nearness_in_words
from holdfast.core.replicated.runner import INSPECTION_LOST_SECONDS
from holdfast.core.replicated.supply import way_back, why_missing, why_unusable
from holdfast.core.view import View
from holdfast.service.model import NearReplica
from holdfast.service.schedule import next_time

LATE_SECONDS = 600.0
"""A scheduled snapshot is late if it is not there so long after its time."""

FOLLOW_SECONDS = 180.0
"""So long after an order to grow, the executor has grown and measured the file system."""


def of_replicated_volumes(view: View) -> Iterator[Condition]:
    """Yield the conditions that follow from the records and from what the storage has."""
    known = view.replicas
    for _, volume in sorted(known.volumes.items()):
        if volume.is_ignored:
            continue
        if why := why_missing(known, volume):
            yield _missing(view, volume, why)
            continue
        yield from _failing_change(view, volume)
        if volume.left is None and (pod := view.pods.get(volume.pod)) is not None:
            for rule in (_hanging, _unsafe, _other_holder, _not_grown, _late_snapshot, _far):
                yield from rule(view, pod, volume)
    for pod in view.pods.values() if work.storages(view) else ():
        yield from _not_found(view, pod)
        yield from damaged_volumes(view, pod)
    yield from _held_back(view)


def _subject(volume: ReplicatedVolume) -> Subject:
    """A volume that its instance has left is named by its id, and belongs to no instance."""
    if volume.left is None:
        return Subject(About.VOLUME, volume.path, volume.pod)
    return Subject(About.VOLUME, volume.id, f"storage {volume.storage}")


def _answers_since(view: View, storage: str) -> float:
    seen = view.replicas.storages.get(storage)
    return (seen.since if seen else 0.0) or view.begun


def _missing(view: View, volume: ReplicatedVolume, why: str) -> Condition:
    image = view.replicas.image_of(volume)
    is_gone = image is None or image.size_mb is None or bool(image.displaced)
    code = Code.VOLUME_MISSING if is_gone else Code.CLAIM_DAMAGED
    seen = view.replicas.storages[volume.storage]
    since = seen.unusable.get(volume.id) or max(volume.at, _answers_since(view, volume.storage))
    if volume.left is not None:
        text = f"{why}. It was retired. To forget it, type `holdfast volumes forget {volume.id}`"
        return condition(code, _subject(volume), since, text, LIST, WARNING)
    then = "Do not restart it while it runs, and do not delete the image"
    if is_gone:
        pool = seen.pool.pool if seen.pool is not None else "POOL"
        then = (
            f"Look in `rbd trash list {pool}`: `rbd trash restore` brings it back. Check that the"
            " class still names the same cluster and pool. Only if the image is lost, use `holdfast"
            " restore`"
        )
        if image is not None and image.displaced:  # which has the remedy
            then = "Only if its own image is lost, use `holdfast restore`"
        if (pod := view.pods.get(volume.pod)) is not None and running_since(pod) is not None:
            then = f"{pod.name} runs, and may still write to its image: do not stop it. {then}"
    return affecting(view, code, _subject(volume), since, f"{why}. {then}", LIST)


def _not_found(view: View, pod: Pod) -> Iterator[Condition]:
    """Yield the volumes whose records were lost, and that no storage has brought back."""
    code, name = Code.VOLUME_MISSING, pod.name
    for id_ in work.unknown_volumes(view, pod):
        text = f"volume {id_} of {name} has no record, and is not found in the storage"
        yield affecting(view, code, Subject(About.VOLUME, id_, name), view.begun, text, LIST)
    if work.is_without_volume(view, pod):
        text = f"{name} does not start: its records were lost, and its volume is not known"
        yield affecting(view, code, instance(name), view.begun, text, f"holdfast explain {name}")


def _failing_change(view: View, volume: ReplicatedVolume) -> Iterator[Condition]:
    """A storage that is away has a condition of its own, which explains these."""
    trouble = view.replicas.troubles.get(volume.id)
    if trouble is None or view.replicas.why_away(volume.storage):
        return
    what = work.pending_change(view, volume) or "be changed"
    text = f"{_subject(volume)} cannot {what}: {trouble.text}{way_back(view.replicas, volume)}"
    code, subject, since = Code.VOLUME_CHANGE_FAILS, _subject(volume), trouble.since
    is_refused = trouble.fault is Fault.REFUSED and (volume.destroy or bool(volume.drop))
    severity, data = INFO if view.at - since < PASSING_SECONDS and not is_refused else None, ""
    if volume.left is not None:
        yield condition(code, subject, since, text, LIST, severity)
        return
    if severity is None and not volume.created:
        severity, data = ERROR, "The instance cannot start without it."
    yield affecting(view, code, subject, since, text, LIST, severity, data=data)


def _hanging(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    """A pool that takes no writes has a condition of its own, which explains these."""
    since, pool = hangs_since(view.evidence, pod, volume.id), work.fresh_pool(view, volume.storage)
    if since is None or (pool is not None and (pool.inactive or is_full(pool))):
        return
    host = pod.reservation.hostname if pod.reservation else "its agent"
    command = f"holdfast pod failover {pod.name} --force"
    text = f"writes to {_subject(volume)} hang on {host}"
    if pool is None or view.replicas.why_away(volume.storage):
        text += f". Repair storage {volume.storage} first. If they still hang, type `{command}`"
        command = LIST
    else:
        text += (
            f", although storage {volume.storage} answers the scheduler. Its key may have changed,"
            " or that host does not reach it: `holdfast storage check` there tells. Else a command"
            " may have frozen it (`fsfreeze`). A restart would hang, too"
        )
    yield affecting(view, Code.VOLUME_HANGS, _subject(volume), since, text, command)


def damaged_volumes(view: View, pod: Pod | None) -> Iterator[Condition]:
    """Yield the volumes of the instance that are in their storage, and cannot be mounted."""
    for volume in work.replicated_of(view, pod):
        if not why_missing(view.replicas, volume):
            yield from _damaged(view, volume)


def _damaged(view: View, volume: ReplicatedVolume) -> Iterator[Condition]:
    if (found := work.damage(view, volume)) is None:
        return
    failed, why = found
    repair = "e2fsck" if volume.encryption else "xfs_repair"
    text = f"{_subject(volume)} is damaged, and may need `{repair}`. Its agent says: {why}"
    has_snapshots = bool(_kept_snapshots(view, volume))
    if has_snapshots and last_good_snapshot(view, volume) is None:
        text += ". It has snapshots, but none is known to be from before the damage"
    command = f"holdfast volumes snapshots {volume.pod}" if has_snapshots else LIST
    yield affecting(view, Code.VOLUME_DAMAGED, _subject(volume), failed.first, text, command)


def _kept_snapshots(view: View, volume: ReplicatedVolume) -> list[Snapshot]:
    image = view.replicas.image_of(volume)
    return [each for each in (image.snapshots if image else ()) if each.name not in volume.drop]


def last_good_snapshot(view: View, volume: ReplicatedVolume) -> Snapshot | None:
    """Return the newest snapshot from before the volume was damaged or its server crashed."""
    damage, loop = work.damage(view, volume), crash_loop(view, view.pods.get(volume.pod))
    kept = _kept_snapshots(view, volume)
    good: list[float] = []
    if damage is not None:
        # The schedule takes one only of a volume that works. So did one of which its executor told.
        failed = damage[0]
        good = [e.at for e in kept if e.name.startswith(SCHEDULED) and e.at < failed.at]
        if (known := view.evidence.volumes.get(volume.id)) is not None:
            good.append(min(known.fault.since if known.fault else known.heard, failed.first))
    elif loop is not None:
        good.append(loop.since)
    earlier = (each for each in kept if good and each.at <= max(good))
    return max(earlier, key=lambda each: each.at, default=None)


def _unsafe(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    if (image := view.replicas.image_of(volume)) is not None and image.flaw:
        text = f"{_subject(volume)} is not safe: {image.flaw}"
        yield affecting(
            view,
            Code.VOLUME_UNSAFE,
            _subject(volume),
            _answers_since(view, volume.storage),
            text,
            LIST,
        )


def _other_holder(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    """An answer of the storage may be from before the mount, so an earlier claim counts later."""
    claim, running = work.claim_of(view, volume), running_since(pod)
    if claim is None or running is None:
        return
    epoch = work.mounted_epochs(pod).get(volume.id)
    launch = claim.launch.removeprefix(RESTORES)
    if epoch is None or (claim.epoch, launch) == (epoch, pod.executor_id):
        return
    since = max(running, _answers_since(view, volume.storage))
    if claim.epoch > epoch:
        means = "Its writes fail. Another scheduler may run this service, or its state is stale"
    elif view.replicas.storages[volume.storage].at > running + INSPECTION_LOST_SECONDS:
        means = "A failover would not cut it off. Restart it, so that it enters the claim again"
    else:
        return
    holder = f"{claim.launch} on {claim.host or 'an unknown host'}" if claim.launch else "nobody"
    text = (
        f"{pod.name} runs with epoch {epoch} of its volume {volume.path}, but the claim names"
        f" {holder} with epoch {claim.epoch}. {means}"
    )
    command = "holdfast orphans" if claim.epoch > epoch else f"holdfast pod restart {pod.name}"
    yield affecting(view, Code.CLAIM_MISMATCH, _subject(volume), since, text, command)


def _not_grown(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    subject, order = _subject(volume), order_of(view.sizes, volume.pod, volume.path)
    ordered = max(order.at if order else 0.0, view.begun)
    if volume.created and (size := work.growing_to(view, volume)):
        text = f"{subject} is growing from {volume.size_mb} to {size} MB"
        yield affecting(view, Code.VOLUME_NOT_GROWN, subject, ordered, text, "", INFO)
        return
    running = running_since(pod)
    if running is None or not work.file_system_lags(view, volume):
        return
    known = view.evidence.volumes[volume.id]
    text = f"{subject} has {volume.size_mb} MB, but its file system still has {known.disk:.0f} MB"
    since = max(ordered, running, _answers_since(view, volume.storage))
    if known.probed < since + FOLLOW_SECONDS:
        yield affecting(view, Code.VOLUME_NOT_GROWN, subject, since, text, "", INFO)
    else:
        yield affecting(
            view, Code.VOLUME_NOT_GROWN, subject, since, text, f"holdfast logs {pod.name}"
        )


def _late_snapshot(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    spec = spec_of(view.service, volume)
    if spec is None or spec.snapshots is None or not volume.used:
        return
    due = volume.scheduled
    if not any(name.startswith(SCHEDULED) for name in volume.take):
        last = max(volume.scheduled, volume.at)
        due = max(next_time(spec.snapshots.schedule, last), view.begun, running_since(pod) or 0.0)
    if view.at - due >= LATE_SECONDS:
        trouble = view.replicas.troubles.get(volume.id)
        why = view.replicas.why_away(volume.storage) or (trouble.text if trouble else "")
        if not why and pod.name in view.upkeep.down:
            why = f"none is taken or removed until {pod.name} is ready"
        text = f"the scheduled snapshot of {_subject(volume)} is {duration(view.at - due)} late"
        text, command = (
            ": ".join(filter(None, (text, why))),
            f"holdfast volumes snapshots {pod.name}",
        )
        yield affecting(
            view, Code.SNAPSHOT_LATE, _subject(volume), due + LATE_SECONDS, text, command
        )


def _far(view: View, pod: Pod, volume: ReplicatedVolume) -> Iterator[Condition]:
    """One without a place is stalled, and `explain` has the refusal of each agent."""
    spec, pool = spec_of(view.service, volume), work.fresh_pool(view, volume.storage)
    if spec is None or spec.near_replica is not NearReplica.REQUIRE:
        return
    if pool and pod.reservation and distance(pool, pod.reservation) is Distance.ELSEWHERE:
        where = nearness_in_words(view.replicas, volume.storage, pod.reservation)
        text = f"volume {volume.path} of {pod.name} has `near-replica: require`, but {where}"
        since, command = _answers_since(view, volume.storage), f"holdfast pod move {pod.name}"
        yield affecting(view, Code.NEAR_COPY_MISSING, instance(pod.name), since, text, command)


def _held_back(view: View) -> Iterator[Condition]:
    """Yield the instances that get no volume, because another installation has one for them, or
    has taken theirs."""
    for id_, (storage, image) in sorted(view.replicas.foreign().items()):
        assert image.claim is not None
        name, path = image.claim.owner.pod, image.claim.owner.path
        specs = (spec for spec, index in view.service.instances() if f"{spec.type}-{index}" == name)
        if all(volume.path != path for spec in specs for volume in spec.replicated_volumes):
            continue
        pod = view.pods.get(name)
        if is_local(pod) or any(each.path == path for each in work.replicated_of(view, pod)):
            continue
        other = f"another installation with this name (framework {image.claim.owner.framework_id})"
        ids = latest_first(view.replicas, name, path)
        taken = [each for each in ids if pod is not None and each in pod.replicated]
        if id_ != (taken or ids)[0]:
            continue
        text = f"{name} does not start: {choice(view.replicas, name, path)}"
        if taken:
            text = (
                f"{other} has taken volume {id_} of {name} over. `holdfast volumes restore {id_}`"
                " takes it back, and cuts that one off"
            )
        subject = Subject(About.VOLUME, path, name)
        yield affecting(
            view, Code.VOLUME_FOREIGN, subject, _answers_since(view, storage), text, LIST
        )


def failover_advice(view: View, decision: RecoveryDecision) -> tuple[str, str, Severity]:
    """Return text, command and severity for a lost instance whose volumes any agent can attach."""
    name = decision.pod
    text, severity = f"{name}: {decision.reason}", CRITICAL
    if decision.choice is Choice.FAILOVER:  # the rest of its reason is the time, too
        text, severity = text.partition("; ")[0] + pending_failover(view, name), ERROR
    waits = why_unusable(view.replicas, view.pods.get(name))
    return text, LIST if waits else failover_command(view, name), severity


def failover_command(view: View, name: str) -> str:
    """A paused recovery refuses the failover of an instance that may still run."""
    paused, pod = paused_recovery(view.orders.get(RECOVERY), name), view.pods.get(name)
    if paused and pod and not all(task.dead for task in pod.tasks):
        return shlex.join(("holdfast", "plan", "resume", *paused))
    return f"holdfast pod failover {name}"


def pending_failover(view: View, name: str) -> str:
    """Return the sentence on the automatic failover that is pending; "" without one."""
    decision = view.verdicts.get(name)
    if decision is None or decision.choice is not Choice.FAILOVER:
        return ""
    if why := why_unusable(view.replicas, view.pods.get(name)):
        return f". Its failover has to wait: {why}"
    left = (decision.deadline or 0.0) - view.at
    if left <= 0:
        return ". Its failover is due"
    at = datetime.fromtimestamp(decision.deadline or 0.0, UTC)
    return f". Unless it is back, it fails over in {duration(left)}, at {at:%T} UTC"
