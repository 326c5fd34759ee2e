"""The stored expectation for the stamp of a local volume, and any mismatch that was found.

A stamp is a small record that the executor keeps in an extended attribute of the volume's
directory. It names the volume, and has a generation: the number of the last launch, and a counter
that grows with each write of the stamp. With each launch the scheduler sends what it expects. So
the executor notices a directory that belongs to another volume, or that was set back to an older
state, before a task starts on it. The rule is `judge` in the executor's `contract/stamp.py`.

The record is part of the volume's record. An earlier release of Holdfast ignores it, and drops it
with its next write of the instance. The next launch then accepts the stamp as it is.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from holdfast_executor.contract.stamp import Expected, Generation

MOST_LAUNCHES = 8
"""The largest number of launches that a record keeps while no executor reports a stamp."""


@dataclass(frozen=True, slots=True)
class StampMismatch:
    """The finding that a volume's directory is not the one that the records expect."""

    verdict: str
    """How the stamp differs, as a result of `judge`, such as "older" or "other-volume"."""
    since: float
    """When the mismatch was first found, in seconds since the epoch."""
    at: float
    """When the mismatch was last found, in seconds since the epoch."""
    found: Generation | None = None
    """The generation in the directory's stamp; None if the directory has no stamp."""
    other_volume: str = ""
    """The id of the volume that the stamp names, if that is another volume."""
    is_empty: bool = False
    """Whether the directory is empty."""
    while_running: bool = False
    """Whether the stamp went back under a running task. That happens when a virtual machine is
    reverted to a snapshot that includes its memory."""


@dataclass(frozen=True, slots=True)
class StampRecord:
    """The scheduler's knowledge of one volume's stamp."""

    launches: tuple[int, ...] = ()
    """The numbers of the launches that the stamp may name, in ascending order. There can be
    several, because a launch may or may not have written the stamp."""
    reported: Generation | None = None
    """The newest generation that an executor has reported; None if none has."""
    wrong: StampMismatch | None = None
    """The mismatch that an executor has found; None if the directory is not known to be wrong."""

    def expected(self, path: str, volume_id: str) -> Expected:
        """Return the expectation that the volume's stamp is compared with."""
        return Expected(path, volume_id, self.launches, self.reported)

    def with_launch(self, number: int) -> StampRecord:
        """Return the record with one more launch.

        If there are too many launches, one in the middle is forgotten. That is safe. A stamp that
        names a launch which the record lacks is taken to mean that the record is outdated, and the
        directory is right. The scheduler then only skips initialization tasks and hooks on it.
        """
        launches = [*self.launches, number]
        if len(launches) > MOST_LAUNCHES:
            del launches[MOST_LAUNCHES // 2]
        return replace(self, launches=tuple(launches))

    def with_launch_reached(self, launch: int) -> StampRecord:
        """Return the record for a stamp that is known to have reached that launch.

        The earlier launches are dropped, because the stamp can no longer name them.
        """
        later_launches = [number for number in self.launches if number > launch]
        return replace(self, launches=(launch, *later_launches))

    def with_report(self, generation: Generation) -> StampRecord:
        """Return the record after an executor has reported a generation.

        A report can arrive late, so a generation that is not newer changes nothing.
        """
        if self.reported is not None and generation <= self.reported:
            return self
        return replace(self.with_launch_reached(generation.launch), reported=generation)


NO_STAMP = StampRecord()
"""The record of a volume of whose stamp nothing is known. It is not written to ZooKeeper."""


def stamp_to_json(record: StampRecord) -> dict[str, Any]:
    """Return the JSON to store. `stamp_from_json` reads it."""
    data: dict[str, Any] = {
        "launches": list(record.launches),
        "reported": _generation_to_json(record.reported),
    }
    if record.wrong:
        data["wrong"] = _mismatch_to_json(record.wrong)
    return data


def stamp_from_json(data: Mapping[str, Any]) -> StampRecord:
    """Read a stored record. Raises KeyError, TypeError or ValueError if the record is damaged."""
    return StampRecord(
        launches=tuple(data["launches"]),
        reported=_generation_from_json(data["reported"]),
        wrong=_mismatch_from_json(data["wrong"]) if "wrong" in data else None,
    )


def _mismatch_to_json(mismatch: StampMismatch) -> dict[str, Any]:
    return {
        "verdict": mismatch.verdict,
        "since": mismatch.since,
        "at": mismatch.at,
        "found": _generation_to_json(mismatch.found),
        "other_volume": mismatch.other_volume,
        "is_empty": mismatch.is_empty,
        "while_running": mismatch.while_running,
    }


def _mismatch_from_json(data: Mapping[str, Any]) -> StampMismatch:
    return StampMismatch(
        verdict=data["verdict"],
        since=data["since"],
        at=data["at"],
        found=_generation_from_json(data["found"]),
        other_volume=data["other_volume"],
        is_empty=data["is_empty"],
        while_running=data["while_running"],
    )


def _generation_to_json(generation: Generation | None) -> list[int] | None:
    return None if generation is None else list(generation)


def _generation_from_json(numbers: list[int] | None) -> Generation | None:
    return None if numbers is None else Generation(*numbers)
