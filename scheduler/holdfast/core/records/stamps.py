"""What the records know of the stamp of a local volume.

The record needs no feature. An earlier release ignores it, and drops it with its next write of the
instance. The next launch then takes the stamp as it is.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from holdfast_executor.contract.stamp import Expected, Generation

MOST_LAUNCHES = 8
"""So many numbers of launches are kept while no executor reports a stamp."""


@dataclass(frozen=True, slots=True)
class WrongData:
    """The folder of a volume is not the one that the records expect."""

    verdict: str
    """How the stamp differs; see `judge` in the executor's contract."""
    since: float
    """When that was first found."""
    at: float
    """When that was last found."""
    found: Generation | None = None
    """The generation in the folder's stamp, if it has a stamp."""
    other_volume: str = ""
    """The volume that the stamp names, if it is another one."""
    is_empty: bool = False
    while_running: bool = False
    """The stamp went back under a running task, as after a snapshot with the machine's memory."""


@dataclass(frozen=True, slots=True)
class StampRecord:
    """The launches that may have written the stamp, and the newest stamp that was reported."""

    launches: tuple[int, ...] = ()
    """Their numbers, in ascending order."""
    reported: Generation | None = None
    wrong: WrongData | None = None

    def expected(self, path: str, volume_id: str) -> Expected:
        return Expected(path, volume_id, self.launches, self.reported)

    def with_launch(self, number: int) -> "StampRecord":
        """Return the record with a later launch.

        If there are too many, one in the middle is forgotten. A stamp of that launch then counts as
        a sign of outdated records, which only keeps first-time work off the volume.
        """
        launches = [*self.launches, number]
        if len(launches) > MOST_LAUNCHES:
            del launches[MOST_LAUNCHES // 2]
        return replace(self, launches=tuple(launches))

    def knowing(self, launch: int) -> "StampRecord":
        """Return the record once the stamp is known to have reached that launch."""
        later = (number for number in self.launches if number > launch)
        return replace(self, launches=(launch, *later))

    def with_report(self, generation: Generation) -> "StampRecord":
        """Return the record after a report. A report can arrive late."""
        if self.reported is not None and generation <= self.reported:
            return self
        return replace(self.knowing(generation.launch), reported=generation)


NO_STAMP = StampRecord()


def stamp_to_json(record: StampRecord) -> dict[str, Any]:
    """Return the record as JSON; `stamp_from_json` is its inverse."""
    return {
        "launches": list(record.launches),
        "reported": _generation_to_json(record.reported),
        **({"wrong": _wrong_to_json(record.wrong)} if record.wrong else {}),
    }


def stamp_from_json(data: Mapping[str, Any]) -> StampRecord:
    """Raises KeyError, TypeError or ValueError when `data` is not such a record."""
    return StampRecord(
        launches=tuple(data["launches"]),
        reported=_generation_from_json(data["reported"]),
        wrong=_wrong_from_json(data["wrong"]) if "wrong" in data else None,
    )


def _wrong_to_json(wrong: WrongData) -> dict[str, Any]:
    return {
        "verdict": wrong.verdict,
        "since": wrong.since,
        "at": wrong.at,
        "found": _generation_to_json(wrong.found),
        "other_volume": wrong.other_volume,
        "is_empty": wrong.is_empty,
        "while_running": wrong.while_running,
    }


def _wrong_from_json(data: Mapping[str, Any]) -> WrongData:
    return WrongData(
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
