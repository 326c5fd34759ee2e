"""Conditions of a volume that runs out of room or inodes, with the command that makes it grow."""

import math
import shlex
from collections.abc import Iterator

from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import About, Condition, Subject
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.storage import LIST
from holdfast.core.evidence.volumes import ENOUGH_MB, Measured, Short, shortages
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import AnyVolume
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.service.instance_names import type_of

GROWTH = 1.5
"""The size that is proposed, as a multiple of the present one, or of the use if that is more."""


class Room:
    """Judges one measurement. A volume that grows in use takes its file system along, so growth
    mends each of its shortages. Other volumes may also be short of room on their agent's disk."""

    def __init__(self, view: View, pod: Pod, volume: AnyVolume, known: Measured) -> None:
        self._view, self._name, self._volume, self._known = view, pod.name, volume, known
        self._host = pod.reservation.hostname if pod.reservation else ""
        self._used = view.used[volume.id].used if volume.id in view.used else 0.0
        self._short = {*shortages(known, volume.size_mb, self._used)}
        specs = (spec for spec in view.service.pods if spec.type == pod.type)
        self._rules = {each.path: each.grow for spec in specs for each in spec.all_volumes}
        self._disk = "it" if volume.grows_in_use else f"its file system on {self._host}"
        self._room = f"{known.free:.0f} of {known.disk:.0f} MB left"
        self._files = f"{known.inodes_free} of {known.inodes} inodes left"

    def conditions(self, proposed: bool) -> Iterator[Condition]:
        """Yield its lack of inodes, and its worst lack of room. A growth that is `proposed` has a
        condition of its own."""
        if Short.FULL in self._short:
            yield self._made(Code.VOLUME_FULL, Short.FULL, self._full())
            return
        if Short.INODES in self._short:
            text = f"{self._disk} has {self._files}; each file needs one"
            yield self._made(Code.INODES_LOW, Short.INODES, text)
        if not self._volume.grows_in_use:
            yield from self._of_size_or_disk(proposed)
        elif not proposed:
            yield from self._of_file_system()

    def _full(self) -> str:
        short, room, files = self._short, self._room, self._files
        if self._volume.grows_in_use:
            return f"it is full: {room}" + (f", and {files}" if Short.INODES in short else "")
        if short.isdisjoint((Short.DISK, Short.INODES)) and self._known.free >= ENOUGH_MB:
            return (
                f"its disk on {self._host} has {room}, but refused a write for lack of space. If"
                " you have freed space, this ends within 2 min. If not, look at its quota"
            )
        lacks = [room] if Short.DISK in short or Short.INODES not in short else []
        lacks += [f"{files}, so it takes no more files"] if Short.INODES in short else []
        return f"its disk on {self._host} is full: {'; '.join(lacks)}"

    def _of_size_or_disk(self, proposed: bool) -> Iterator[Condition]:
        rates, size = self._known.rates, self._volume.size_mb
        use = f"{self._used:.0f} of {size:g} MB are used"
        if Short.SIZE in self._short and not proposed:
            yield self._made(Code.VOLUME_FILLING, Short.SIZE, use)
        elif Short.DISK in self._short:
            yield self._made(Code.DISK_FILLING, Short.DISK, f"{self._disk} has {self._room}")
        elif (rate := rates.get(Short.SIZE_SOON)) and not (proposed or self._grows_by_itself()):
            text = f"{_full_in(size - self._used, rate)}; {use}"
            yield self._made(Code.VOLUME_FULL_SOON, Short.SIZE_SOON, text)
        elif rate := rates.get(Short.DISK_SOON):
            text = f"{self._disk} is {_full_in(self._known.free, rate)}; it has {self._room}"
            yield self._made(Code.VOLUME_FULL_SOON, Short.DISK_SOON, text)

    def _of_file_system(self) -> Iterator[Condition]:
        rates = self._known.rates
        kind = next((each for each in (Short.SIZE, Short.DISK) if each in self._short), None)
        trend = next((each for each in (Short.DISK_SOON, Short.SIZE_SOON) if each in rates), None)
        if kind is not None:
            yield self._made(Code.VOLUME_FILLING, kind, f"it has {self._room}")
        elif trend is not None and not self._grows_by_itself():
            text = f"{_full_in(self._known.free, rates[trend])}; it has {self._room}"
            yield self._made(Code.VOLUME_FULL_SOON, trend, text)

    def _grows_by_itself(self) -> bool:
        """Return whether a rule of svc.yml makes the volume larger before it is full."""
        rule = self._rules.get(self._volume.path)
        return rule is not None and not rule.approve and self._volume.size_mb < rule.up_to_mb

    def _made(self, code: Code, kind: Short, text: str) -> Condition:
        view, known = self._view, self._known
        if self._volume.grows_in_use:
            text += ". It can grow without a restart"
        elif kind is not Short.INODES and known.deleted >= max(1.0, self._used / 20):
            text += f". {known.deleted:.0f} MB are in deleted files that a process still holds open"
        subject = Subject(About.VOLUME, self._volume.path, self._name)
        since = known.short.get(kind, known.heard or view.at)
        return affecting(view, code, subject, since, f"{subject}: {text}", self._command(kind))

    def _command(self, kind: Short) -> str:
        """Return the command that makes the volume larger, if that is possible and helps."""
        helps = self._volume.grows_in_use or kind in (Short.SIZE, Short.SIZE_SOON)
        words = growth_command(self._view, self._name, self._volume) if helps else ()
        return shlex.join(("holdfast", *words)) if words else LIST


def growth_command(view: View, name: str, volume: AnyVolume) -> tuple[str, ...]:
    """Return the arguments that make the volume of that instance larger. Return none if the volume
    cannot grow, or if its disk is known to lack the space."""
    use, known = view.used.get(volume.id), view.evidence.volumes.get(volume.id)
    used = use.used if use else 0.0
    wanted = GROWTH * max(volume.size_mb, used)
    step = 10 ** max(int(math.log10(wanted)) - 1, 0)
    size = math.ceil(wanted / step) * step  # rounded up to two digits
    specs = (spec for spec in view.service.pods if spec.type == type_of(name))
    paths = {each.path for spec in specs for each in spec.all_volumes}
    free = known.free if known else use.free if use else math.inf
    fits = volume.can_grow and volume.path in paths and free >= size - used
    if not (volume.grows_in_use or fits):
        return ()
    named = ("--path", volume.path) if len(paths) > 1 else ()
    return ("volumes", "grow", name, str(size), *named)


def _full_in(left_mb: float, rate: float) -> str:
    return f"full in {duration(left_mb / rate)} if it keeps growing by {rate * 3600:.0f} MB an hour"
