"""Requirement: the tasks to start when an offer fits."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.service.model import PodSpec


@dataclass(frozen=True, slots=True)
class Requirement:
    """Tasks of a pod instance to start: `spec` is it under the configuration `config_id`.

    `join` them to the executor that runs; otherwise the instance starts with a new one. `run` and
    `parameters` are those of a custom plan; what is recovered (`run` is None) stays of the run it
    was. `otherwise` is the instance as it was, to be started where it is if it cannot grow.
    """

    name: str
    spec: PodSpec
    index: int
    config_id: str
    tasks: tuple[str, ...]
    join: bool = False
    run: str | None = ""
    parameters: Mapping[str, str] = field(default_factory=dict)
    otherwise: "Requirement | None" = None


@dataclass(frozen=True, slots=True)
class Reason:
    """Why an instance waits, put into words only when somebody reads it.

    `until` and `since` are times in seconds since the epoch, `needs_room` whether it needs more
    than it holds on its agent. `most` is set when it is held back because so many instances of
    `pod_type` are down already (max-unavailable): which they are changes, and would have all that
    wait looked at again.
    """

    text: str
    until: float | None = None
    most: int | None = None
    pod_type: str = ""
    needs_room: bool = False
    since: float | None = None

    def words(self, down: Mapping[str, Mapping[str, str]], name: str, now: float) -> str:
        """As people read it of the instance `name`; `down` says by pod type how some are down."""
        if self.most is not None:
            others = (how for each, how in down.get(self.pod_type, {}).items() if each != name)
            first = next(others, "not all others are known to serve")
            return f"at most {self.most} may be down at a time (max-unavailable), and {first}"
        if self.until:
            return f"{self.text} (in {max(0.0, self.until - now):.0f} s)"
        return self.text + (f" (for {max(0.0, now - self.since):.0f} s)" if self.since else "")


@dataclass(frozen=True, slots=True)
class WorkResult:
    """Why the instance waits, if it does, and the tasks of it to start once an offer fits."""

    reason: Reason | None = None
    wanted: Requirement | None = None


NOTHING = WorkResult()
