"""The results of deciding on a pod instance: the tasks to start, or the reason why it waits.

The plans produce a `WorkResult` for each instance that has work. Its `Requirement` is then matched
with Mesos' offers. Its `WaitReason` is shown to operators by `holdfast explain`.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.service.model import PodSpec


@dataclass(frozen=True, slots=True)
class Requirement:
    """The tasks of one pod instance that start as soon as an offer fits."""

    name: str
    """The name of the instance, such as `db-0`."""
    spec: PodSpec
    """The pod type, as the definition `config_id` describes it."""
    index: int
    """The number of the instance within its pod type."""
    config_id: str
    """The id of the definition (the version of svc.yml) to launch."""
    tasks: tuple[str, ...]
    """The names of the tasks to start."""
    joins_executor: bool = False
    """Whether the tasks join the running executor. Otherwise the instance gets a new executor."""
    run: str | None = ""
    """The execution of a custom plan that the tasks belong to; "" for none. With None, as in a
    recovery, each task stays in the execution that it belonged to."""
    parameters: Mapping[str, str] = field(default_factory=dict)
    """The parameters with which that custom plan was started."""
    fallback: Requirement | None = None
    """The same instance with its previous resources. It starts on its agent instead, if that agent
    has no room for the instance to grow."""


@dataclass(frozen=True, slots=True)
class WaitReason:
    """The reason why an instance waits.

    The full sentence is built only when an operator reads it, so the reason stays the same while
    time passes. Times are seconds since the epoch.
    """

    text: str
    """The explanation. It is not used if `max_unavailable` is set."""
    until: float | None = None
    """When the wait ends or the next try is made, if that is known."""
    max_unavailable: int | None = None
    """The limit `max-unavailable`, if the instance waits because too many others are down.

    The names of those instances are not part of the reason. They change often, and each change
    would require a new decision on all waiting instances.
    """
    pod_type: str = ""
    """The pod type to which that limit applies."""
    needs_room: bool = False
    """Whether the instance needs more resources than it has reserved on its agent."""
    since: float | None = None
    """When the wait began, if its length should be shown."""
    lacks_only_offer: bool = False
    """Whether the instance has a reservation, and nothing is known that keeps it from an offer."""

    def describe(self, down: Mapping[str, Mapping[str, str]], name: str, now: float) -> str:
        """Return the sentence that operators read about the instance `name`.

        `down` describes some instances that are down, by pod type and then by instance name.
        """
        if self.max_unavailable is not None:
            down_of_type = down.get(self.pod_type, {})
            others = (text for other, text in down_of_type.items() if other != name)
            example = next(others, "not all others are known to serve")
            return (
                f"at most {self.max_unavailable} may be down at a time (max-unavailable), and"
                f" {example}"
            )
        if self.until:
            return f"{self.text} (in {max(0.0, self.until - now):.0f} s)"
        if self.since:
            return f"{self.text} (for {max(0.0, now - self.since):.0f} s)"
        return self.text


@dataclass(frozen=True, slots=True)
class WorkResult:
    """The outcome of one decision on an instance."""

    reason: WaitReason | None = None
    """Why the instance waits; None if it does not wait."""
    requirement: Requirement | None = None
    """The tasks to start when an offer fits; None if there are none."""


NO_WORK = WorkResult()
"""The result for an instance that neither waits nor has tasks to start."""
