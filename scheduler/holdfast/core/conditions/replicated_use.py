"""Conditions of the file system on a replicated volume. It has no other volume, so growth is the
remedy for each lack of room, and needs no restart."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.conditions import growth_advice as advice
from holdfast.core.conditions.codes import INFO, Code
from holdfast.core.conditions.condition import About, Condition, Subject, condition
from holdfast.core.conditions.evidence_age import running_since, silence
from holdfast.core.evidence.volumes import Fault, Measured, Short, shortages
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.view import View
from holdfast_executor.contract import volume_use
from holdfast_executor.contract.report import EVERY_SECONDS

MUTE_SECONDS = 2.5 * EVERY_SECONDS
"""Two reports in a row are missing by then."""

_FAULTS = {
    volume_use.READ_ONLY: (Code.VOLUME_READ_ONLY, "its file system is read-only"),
    volume_use.DENIED: (Code.VOLUME_READ_ONLY, "its folder refuses writes"),
    volume_use.VANISHED: (Code.VOLUME_IO_ERROR, "it is no longer mounted"),
}
_OTHER_FAULT = (Code.VOLUME_IO_ERROR, "its file system gives errors")
_SYNCED = "Writes fail. What was synced before is in the storage."


def of_its_use(view: View, pod: Pod, volume: ReplicatedVolume, grows: bool) -> Iterator[Condition]:
    """Yield its fault, its worst lack of room, and its lack of inodes. `grows`: a growth is
    proposed, which has a condition of its own."""
    known, use = view.evidence.volumes.get(volume.id), view.used.get(volume.id)
    if known is None:
        return
    subject = Subject(About.VOLUME, volume.path, pod.name)
    if known.fault is not None and known.fault.kind != volume_use.NO_SPACE:
        yield from _fault(pod, volume, subject, known, known.fault)
        return
    used, size = use.used if use else 0.0, volume.size_mb
    short = {*shortages(known, size, used)}
    command = advice.grow_command(view, pod, volume.path, advice.larger_size(size, used))

    def told(code: Code, kind: Short, text: str) -> Condition:
        since = known.short.get(kind, known.heard or view.at)
        text = f"{subject}: {text}. It can grow without a restart"
        return condition(code, subject, since, text, command)

    room = f"{known.free:.0f} of {known.disk:.0f} MB left"
    files = f"{known.inodes_free} of {known.inodes} inodes left"
    if Short.FULL in short:
        lacks = f"{room}, and {files}" if Short.INODES in short else room
        yield told(Code.VOLUME_FULL, Short.FULL, f"it is full: {lacks}")
        return
    if Short.INODES in short:
        yield told(Code.INODES_LOW, Short.INODES, f"it has {files}; each file needs one")
    kind = next((each for each in (Short.SIZE, Short.DISK) if each in short), None)
    trend = next((each for each in (Short.DISK_SOON, Short.SIZE_SOON) if each in known.rates), None)
    if grows:
        return
    if kind is not None:
        yield told(Code.VOLUME_FILLING, kind, f"it has {room}")
    elif trend is not None and not advice.grows_by_itself(view, pod, volume.path, size):
        text = f"{advice.full_in(known.free, known.rates[trend])}; it has {room}"
        yield told(Code.VOLUME_FULL_SOON, trend, text)


def of_a_silent_executor(view: View, pod: Pod, volume: ReplicatedVolume) -> Condition | None:
    """Mesos never reports the end of a container whose last process waits for a write."""
    running, known = running_since(pod), view.evidence.volumes.get(volume.id)
    if running is None or silence(view, running, MUTE_SECONDS) is INFO:
        return None
    since = max(running, known.heard if known else view.evidence.listening or 0.0)
    if view.at < since + MUTE_SECONDS:
        return None
    subject = Subject(About.VOLUME, volume.path, pod.name)
    text = (
        f"{subject} was not measured for {duration(view.at - since)}, because its executor is"
        f" silent. {pod.name} may have died during a write that hangs, which Mesos does not notice."
        f" If its server does not answer, type `holdfast pod failover {pod.name} --force`"
    )
    found = condition(Code.VOLUME_UNMEASURED, subject, since, text, f"holdfast logs {pod.name}")
    return replace(found, other_data="What was synced is in the storage.")


def _fault(
    pod: Pod, volume: ReplicatedVolume, subject: Subject, known: Measured, fault: Fault
) -> Iterator[Condition]:
    """A fault is that of one mount: the next executor mounts the volume anew."""
    launched = min((task.launched for task in pod.tasks if task.live), default=None)
    if pod.reservation is None or launched is None or known.heard < launched:
        return
    code, what = _FAULTS.get(fault.kind, _OTHER_FAULT)
    then = (
        f"Look at storage {volume.storage} and at the kernel log of {pod.reservation.hostname}. A"
        " restart attaches it again"
    )
    command = f"holdfast pod restart {pod.name}"
    if fault.kind == volume_use.DENIED:
        then, command = "Set back its owner, mode or attributes", "holdfast volumes list"
    text = f"{subject}: {what}{f' ({fault.error})' if fault.error else ''}. {then}"
    yield replace(condition(code, subject, fault.since, text, command), other_data=_SYNCED)
