"""Conditions of volumes: short of room or inodes, faulty, or not measured."""

from collections.abc import Iterator

from holdfast.core.conditions.codes import ERROR, INFO, WARNING, Code
from holdfast.core.conditions.condition import SERVICE, About, Condition, Subject, condition
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.evidence_age import running_since, silence
from holdfast.core.conditions.storage import LIST
from holdfast.core.conditions.volume_room import Room
from holdfast.core.evidence.volumes import (
    OLD_EXECUTOR_SECONDS,
    SILENT_SECONDS,
    SIZE_USED,
    Fault,
    Measured,
)
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.launch.executor_release import release_of, unmeasured
from holdfast.core.records.pods import Pod
from holdfast.core.replicated.hanging import hangs_since
from holdfast.core.view import View
from holdfast_executor.contract import volume_use
from holdfast_executor.contract.features import EVIDENCE, VOLUME_USE
from holdfast_executor.contract.report import EVERY_SECONDS

MUTE_SECONDS = 2.5 * EVERY_SECONDS
"""Two reports in a row are missing by then."""

NEW_EXECUTOR_SECONDS = 75.0
"""A new executor measures at once, and again after a minute. So long nobody waits for it."""

DESTROY_SECONDS = 24 * 3600.0
"""A machine that is serviced is back by then."""

_FAULTS = {
    volume_use.READ_ONLY: (Code.VOLUME_READ_ONLY, "its file system is read-only"),
    volume_use.DENIED: (Code.VOLUME_READ_ONLY, "its directory refuses writes"),
    volume_use.VANISHED: (Code.VOLUME_VANISHED, "it is no longer there"),
}
_OTHER_FAULT = (Code.VOLUME_IO_ERROR, "its file system gives errors")


def of_volumes(view: View) -> Iterator[Condition]:
    """Yield the conditions of the volumes that pod instances have."""
    proposed = {(each.pod, each.path): each for each in view.growth}
    for (name, path), growth in proposed.items():
        subject, command = Subject(About.VOLUME, path, name), f"holdfast {growth.command}"
        yield affecting(view, Code.GROWTH_PROPOSED, subject, growth.since, str(growth), command)
    silent: list[Condition] = []
    for name, pod in view.pods.items():
        for volume in volumes_of(view, pod):
            known = view.evidence.volumes.get(volume.id)
            if not volume.is_mounted_in(pod):
                continue
            if volume in pod.wrong_volumes:
                continue  # the condition of its instance says what is there
            if (fault := _stored_fault(volume, known)) is not None:
                yield _fault_of_disk(view, pod, volume, fault)
                continue
            if known is None or known.short or known.fault or _is_large(view, volume):
                yield from _troubles(view, pod, volume, (name, volume.path) in proposed)
            if hangs_since(view.evidence, pod, volume.id) is not None:
                continue
            if volume.outlives_agent and (mute := _silent_executor(view, pod, volume, known)):
                yield mute
            elif known is None or not _is_fresh(known, view.at):
                silent += filter(None, [_unmeasured(view, pod, volume, known)])
    yield from (each for each in silent if each.severity is not INFO)
    yield from _as_one([each for each in silent if each.severity is INFO])
    yield from _not_destroyed(view)
    for text in unmeasured(view.service, view.pods):
        since = view.evidence.listening or view.at
        yield condition(Code.GROWTH_INACTIVE, SERVICE, since, text, "holdfast version")


def _is_large(view: View, volume: AnyVolume) -> bool:
    """Return whether it may be short of room although it was not when measured: it has shrunk."""
    use = view.used.get(volume.id)
    return use is not None and use.used >= SIZE_USED.begins * volume.size_mb


def _is_fresh(known: Measured, now: float) -> bool:
    return known.counted is not None and now < min(known.probe_expires, known.count_expires)


def _troubles(view: View, pod: Pod, volume: AnyVolume, grows: bool) -> Iterator[Condition]:
    """Yield its fault, its worst lack of room, and its lack of inodes."""
    use, known = view.used.get(volume.id), view.evidence.volumes.get(volume.id)
    if known is None:
        if use is None:
            return
        known = Measured(disk=use.disk, free=use.free)
    if known.fault is None or known.fault.kind == volume_use.NO_SPACE:
        yield from Room(view, pod, volume, known).conditions(grows)
    elif volume.outlives_agent:
        yield from _fault_of_mount(view, pod, volume, known.fault, known.heard)
    else:
        yield _fault_of_disk(view, pod, volume, known.fault)


def _not_destroyed(view: View) -> Iterator[Condition]:
    """Yield the agents that have not offered volumes whose destruction was ordered long ago."""
    by_host: dict[str, dict[str, float]] = {}
    for left in view.retired.values() if view.intents else ():
        for volume in left.reservation.volumes:
            intent = view.intents.get(volume.id)
            if intent is not None and view.at - intent.at >= DESTROY_SECONDS:
                by_host.setdefault(left.reservation.hostname, {})[volume.id] = intent.at
    for host, ordered in by_host.items():
        first, since = min(ordered.items(), key=lambda each: each[1])
        more = f" and {len(ordered) - 1} more" if len(ordered) > 1 else ""
        text = (
            f"volume {first}{more} on {host} should have been destroyed"
            f" {duration(view.at - since)} ago. Start the agent there. If the machine never comes"
            f" back, type `holdfast volumes forget {first}`"
        )
        subject = Subject(About.AGENT, host)
        yield condition(Code.VOLUME_NOT_DESTROYED, subject, since, text, "holdfast agents")


def _stored_fault(volume: AnyVolume, known: Measured | None) -> Fault | None:
    """Return that the volume has vanished, or a fault that an earlier scheduler has heard of."""
    if volume.vanished is not None:
        error = "its directory is missing or empty"
        if known and known.fault and known.fault.kind == volume_use.VANISHED:
            error = known.fault.error
        return Fault(volume_use.VANISHED, volume.vanished, error)
    if known is None and volume.fault is not None:
        return Fault(*volume.fault, "when it was last measured")
    return None


def _fault_of_disk(view: View, pod: Pod, volume: AnyVolume, fault: Fault) -> Condition:
    subject = Subject(About.VOLUME, volume.path, pod.name)
    host = pod.reservation.hostname if pod.reservation else ""
    code, what = _FAULTS.get(fault.kind, _OTHER_FAULT)
    error = "" if fault.kind == volume_use.READ_ONLY else f" ({fault.error})"
    then = f"Look at the disks and the kernel log of {host}"
    if fault.kind == volume_use.DENIED:
        then = f"Set back its owner, mode or attributes on {host}"
    elif volume.vanished is not None:
        then += ". Mount the disk or return the directory"
    return affecting(view, code, subject, fault.since, f"{subject}: {what}{error}. {then}", LIST)


def _fault_of_mount(
    view: View, pod: Pod, volume: AnyVolume, fault: Fault, heard: float
) -> Iterator[Condition]:
    """Yield the fault of an attached volume, unless a later executor has mounted it anew."""
    launched = min((task.launched for task in pod.tasks if task.live), default=None)
    if pod.reservation is None or launched is None or heard < launched:
        return
    subject = Subject(About.VOLUME, volume.path, pod.name)
    command = f"holdfast pod restart {pod.name}"
    code, what = _FAULTS.get(fault.kind, _OTHER_FAULT)
    then = (
        f"Look at storage {volume.storage} and at the kernel log of {pod.reservation.hostname}. A"
        " restart attaches it again"
    )
    if fault.kind == volume_use.DENIED:
        then, command = "Set back its owner, mode or attributes", LIST
    elif fault.kind == volume_use.VANISHED:
        code, what = Code.VOLUME_IO_ERROR, "it is no longer mounted"
    text = f"{subject}: {what}{f' ({fault.error})' if fault.error else ''}. {then}"
    data = "Writes fail. What was synced before is in the storage."
    yield affecting(view, code, subject, fault.since, text, command, data=data)


def _silent_executor(
    view: View, pod: Pod, volume: AnyVolume, known: Measured | None
) -> Condition | None:
    """Mesos never reports the end of a container whose last process waits for a write."""
    running = running_since(pod)
    if running is None or silence(view, running, MUTE_SECONDS) is INFO:
        return None
    since = max(running, known.heard if known else view.evidence.listening or 0.0)
    if view.at < since + MUTE_SECONDS:
        return None
    subject, command = Subject(About.VOLUME, volume.path, pod.name), f"holdfast logs {pod.name}"
    text = (
        f"{subject} was not measured for {duration(view.at - since)}, because its executor is"
        f" silent. {pod.name} may have died during a write that hangs, which Mesos does not notice."
        f" If its server does not respond, type `holdfast pod failover {pod.name} --force`"
    )
    data = "What was synced is in the storage."
    return affecting(view, Code.VOLUME_UNMEASURED, subject, since, text, command, data=data)


def _unmeasured(
    view: View, pod: Pod, volume: AnyVolume, known: Measured | None
) -> Condition | None:
    """Return the condition of a volume without a fresh measurement, if it should have one."""
    running, listening, now = running_since(pod), view.evidence.listening, view.at
    if running is None or (known is None and listening is None):
        return None
    features = release_of(pod.executor).features
    if VOLUME_USE not in features:
        return None
    severity = silence(
        view, running, SILENT_SECONDS if EVIDENCE in features else OLD_EXECUTOR_SECONDS
    )
    why = "its executor hangs, or its agent does not pass messages on"
    if known is None or known.heard < running - NEW_EXECUTOR_SECONDS:
        since = max(listening or 0.0, running)
        if since == running and now < running + NEW_EXECUTOR_SECONDS:
            return None
    elif now >= known.probe_expires:
        since = known.probed
        if now < known.heard + SILENT_SECONDS and known.heard > known.probed + NEW_EXECUTOR_SECONDS:
            severity = ERROR
            why = f"its {'storage' if volume.storage else 'disk'} does not respond"
    elif known.fault is not None:
        return None
    elif now >= known.count_expires:
        since = known.counted or running
        severity, why = WARNING, "`du` fails or hangs when it counts the files"
    elif now >= running + SILENT_SECONDS:
        since, severity = running, INFO  # it is huge, and the first count is under way
    else:
        return None
    subject = Subject(About.VOLUME, volume.path, pod.name)
    text = f"{subject} was not measured for {duration(now - since)}: {why}"
    if severity is INFO:
        text = f"{subject} waits to be measured"
    command = "" if severity is INFO else f"holdfast logs {pod.name}"
    return affecting(view, Code.VOLUME_UNMEASURED, subject, since, text, command, severity)


def _as_one(awaited: list[Condition]) -> Iterator[Condition]:
    """Yield one condition for the volumes that wait: all do after the start of a scheduler."""
    if awaited:
        since = min(each.since for each in awaited)
        text = f"{len(awaited)} volumes wait to be measured" if awaited[1:] else awaited[0].text
        yield condition(Code.VOLUME_UNMEASURED, SERVICE, since, text, "", INFO)
