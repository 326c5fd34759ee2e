"""Conditions of volumes: short of room or inodes, faulty, or not measured."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.conditions.codes import ERROR, INFO, WARNING, Code
from holdfast.core.conditions.condition import SERVICE, About, Condition, Subject, condition
from holdfast.core.conditions.evidence_age import running_since, silence
from holdfast.core.conditions.growth_advice import (
    full_in,
    grow_command,
    grows_by_itself,
    growth_rules,
    larger_size,
)
from holdfast.core.conditions.replicated_use import of_a_silent_executor, of_its_use
from holdfast.core.disruption.advice import has_check, replace_command
from holdfast.core.evidence.volumes import (
    ENOUGH_MB,
    OLD_EXECUTOR_SECONDS,
    SILENT_SECONDS,
    SIZE_USED,
    Fault,
    Measured,
    Short,
    shortages,
)
from holdfast.core.instances.data_loss import duration
from holdfast.core.launch.executor_release import release_of, unmeasured
from holdfast.core.progress.replicated import replicated_of
from holdfast.core.records.pods import Pod, Volume
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.replicated.hanging import hangs_since
from holdfast.core.view import View
from holdfast.service.model import VolumeKind
from holdfast_executor.contract import volume_use
from holdfast_executor.contract.features import EVIDENCE, VOLUME_USE

LIST = "holdfast volumes list"

NEW_EXECUTOR_SECONDS = 75.0
"""A new executor measures at once, and again after a minute. So long nobody waits for it."""

DESTROY_SECONDS = 24 * 3600.0
"""A machine that is serviced is back by then."""

_FAULTS = {
    volume_use.READ_ONLY: (Code.VOLUME_READ_ONLY, "its file system is read-only"),
    volume_use.VANISHED: (Code.VOLUME_VANISHED, "it is no longer there"),
}
_OTHER_FAULT = (Code.VOLUME_IO_ERROR, "its file system gives errors")

_OF_INSTANCES = (About.INSTANCE, About.POD, About.PLAN)
_NOT_KEPT = "The data of a vanished volume is out of reach or lost. A replacement starts EMPTY."


def of_volumes(view: View) -> Iterator[Condition]:
    """Yield the conditions of the volumes that pod instances have."""
    proposed = {(each.pod, each.path): each for each in view.growth}
    for (name, path), growth in proposed.items():
        subject, command = Subject(About.VOLUME, path, name), f"holdfast {growth.command}"
        yield condition(Code.GROWTH_PROPOSED, subject, growth.since, str(growth), command)
    silent: list[Condition] = []
    for name, pod in view.pods.items():
        for replicated in replicated_of(view, pod) if pod.replicated else ():
            if replicated.id not in pod.mounted:
                continue
            yield from of_its_use(view, pod, replicated, (name, replicated.path) in proposed)
            known = view.evidence.volumes.get(replicated.id)
            hangs = hangs_since(view.evidence, pod, replicated.id) is not None
            if not hangs and (mute := of_a_silent_executor(view, pod, replicated)):
                yield mute
            elif not (hangs or (known and _is_fresh(known, view.at))):
                silent += filter(None, [_unmeasured(view, pod, replicated, known)])
        for volume in pod.reservation.volumes if pod.reservation else ():
            known = view.evidence.volumes.get(volume.id)
            if volume.vanished is not None:
                yield _vanished(view, pod, volume, volume.vanished, known)
                continue
            if known is None and volume.fault is not None:
                yield _stored_fault(pod, volume.path, *volume.fault)
                continue
            if known is None or known.short or known.fault or _is_large(view, volume):
                yield from _troubles(view, pod, volume, (name, volume.path) in proposed)
            if known is not None and _is_fresh(known, view.at):
                continue
            if old := _unmeasured(view, pod, volume, known):
                silent.append(old)
    yield from (each for each in silent if each.severity is not INFO)
    yield from _as_one([each for each in silent if each.severity is INFO])
    yield from _not_destroyed(view)
    for text in unmeasured(view.service, view.pods):
        since = view.evidence.listening or view.at
        yield condition(Code.GROWTH_INACTIVE, SERVICE, since, text, "holdfast version")


def _is_large(view: View, volume: Volume) -> bool:
    """Return whether it may be short of room although it was not when measured: it has shrunk."""
    use = view.used.get(volume.id)
    return use is not None and use.used >= SIZE_USED.begins * volume.size_mb


def _is_fresh(known: Measured, now: float) -> bool:
    return known.counted is not None and now < min(known.probe_expires, known.count_expires)


def _troubles(view: View, pod: Pod, volume: Volume, grows: bool) -> Iterator[Condition]:
    """Yield its fault, its worst lack of room, and its lack of inodes."""
    use, known = view.used.get(volume.id), view.evidence.volumes.get(volume.id)
    if known is None:
        if use is None:
            return
        known = Measured(disk=use.disk, free=use.free)
    subject = Subject(About.VOLUME, volume.path, pod.name)
    host = pod.reservation.hostname if pod.reservation else ""
    if known.fault is not None and known.fault.kind != volume_use.NO_SPACE:
        yield _fault(subject, host, known.fault)
        return
    used, size = use.used if use else 0.0, volume.size_mb
    short = {*shortages(known, size, used)}

    def told(code: Code, kind: Short, text: str, command: str = LIST) -> Condition:
        since = known.short.get(kind, known.heard or view.at)
        if kind is not Short.INODES and known.deleted >= max(1.0, used / 20):
            text += f". {known.deleted:.0f} MB are in deleted files that a process still holds open"
        return condition(code, subject, since, f"{subject}: {text}", command)

    room = f"{known.free:.0f} of {known.disk:.0f} MB left"
    files = f"{known.inodes_free} of {known.inodes} inodes left"
    if Short.FULL in short:
        lacks = [room] if Short.DISK in short or Short.INODES not in short else []
        lacks += [f"{files}, so it takes no more files"] if Short.INODES in short else []
        text = f"its disk on {host} is full: {'; '.join(lacks)}"
        if short.isdisjoint((Short.DISK, Short.INODES)) and known.free >= ENOUGH_MB:
            text = (
                f"its disk on {host} has {room}, but refused a write for lack of room. If you have"
                " made room since, this ends within 2 min. If not, look at its quota"
            )
        yield told(Code.VOLUME_FULL, Short.FULL, text)
        return
    if Short.INODES in short:
        text = f"its file system on {host} has {files}; each file needs one"
        yield told(Code.INODES_LOW, Short.INODES, text)
    if Short.SIZE in short and not grows:
        text = f"{used:.0f} of {size:g} MB are used"
        yield told(Code.VOLUME_FILLING, Short.SIZE, text, _grow(view, pod, volume, used, known))
    elif Short.DISK in short:
        yield told(Code.DISK_FILLING, Short.DISK, f"its file system on {host} has {room}")
    elif (rate := known.rates.get(Short.SIZE_SOON)) and not (
        grows or grows_by_itself(view, pod, volume.path, size)
    ):
        text = f"{full_in(size - used, rate)}; {used:.0f} of {size:g} MB are used"
        yield told(
            Code.VOLUME_FULL_SOON, Short.SIZE_SOON, text, _grow(view, pod, volume, used, known)
        )
    elif rate := known.rates.get(Short.DISK_SOON):
        text = f"its file system on {host} is {full_in(known.free, rate)}; it has {room}"
        yield told(Code.VOLUME_FULL_SOON, Short.DISK_SOON, text)


def _grow(view: View, pod: Pod, volume: Volume, used: float, known: Measured) -> str:
    """Return the command that makes the volume larger, if it can grow and its disk has room."""
    size, paths = larger_size(volume.size_mb, used), growth_rules(view, pod)
    if volume.kind is VolumeKind.MOUNT or volume.path not in paths or known.free < size - used:
        return LIST
    return grow_command(view, pod, volume.path, size)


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


def _fault(subject: Subject, host: str, fault: Fault) -> Condition:
    if fault.kind == volume_use.DENIED:
        text = (
            f"{subject}: its folder refuses writes ({fault.error}). Set back its owner, mode or"
            f" attributes on {host}"
        )
        return condition(Code.VOLUME_READ_ONLY, subject, fault.since, text, LIST)
    code, what = _FAULTS.get(fault.kind, _OTHER_FAULT)
    error = "" if code is Code.VOLUME_READ_ONLY else f" ({fault.error})"
    text = f"{subject}: {what}{error}. Look at the disks and the kernel log of {host}"
    return condition(code, subject, fault.since, text, LIST)


def _stored_fault(pod: Pod, path: str, kind: str, since: float) -> Condition:
    """Return a fault that an earlier scheduler has heard of."""
    host = pod.reservation.hostname if pod.reservation else ""
    fault = Fault(kind, since, "when it was last measured")
    return _fault(Subject(About.VOLUME, path, pod.name), host, fault)


def _vanished(
    view: View, pod: Pod, volume: Volume, since: float, known: Measured | None
) -> Condition:
    error = "its folder is missing or empty"
    if known is not None and known.fault is not None and known.fault.kind == volume_use.VANISHED:
        error = known.fault.error
    host = pod.reservation.hostname if pod.reservation else ""
    subject = Subject(About.VOLUME, volume.path, pod.name)
    found = _fault(subject, host, Fault(volume_use.VANISHED, since, error))
    ways_out = (
        "Mount the disk or put the folder back. If the data is lost, use `holdfast restore` or"
        f" {replace_command(pod.name, has_check(view.service, pod.type))}"
    )
    return replace(found, text=f"{found.text}. {ways_out}")


def beside_vanished(found: list[Condition]) -> list[Condition]:
    """Return the conditions; those of an instance whose volume has vanished promise no data."""
    lost = {e.instance for e in found if e.code in (Code.VOLUME_VANISHED, Code.VOLUME_MISSING)}
    return [
        replace(each, other_data=_NOT_KEPT)
        if each.subject.about in _OF_INSTANCES and not lost.isdisjoint(each.instances)
        else each
        for each in found
    ]


def _unmeasured(
    view: View, pod: Pod, volume: Volume | ReplicatedVolume, known: Measured | None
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
            why = f"its {'disk' if isinstance(volume, Volume) else 'storage'} does not answer"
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
    return condition(Code.VOLUME_UNMEASURED, subject, since, text, command, severity)


def _as_one(awaited: list[Condition]) -> Iterator[Condition]:
    """Yield one condition for the volumes that wait: all do after the start of a scheduler."""
    if awaited:
        since = min(each.since for each in awaited)
        text = f"{len(awaited)} volumes wait to be measured" if awaited[1:] else awaited[0].text
        yield condition(Code.VOLUME_UNMEASURED, SERVICE, since, text, "", INFO)
