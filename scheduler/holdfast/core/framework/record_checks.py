"""Sums up how far the services have checked their records against Mesos."""

from collections.abc import Iterable
from math import inf

from holdfast.core.records.unrecorded import Unrecorded


class RecordChecks:
    """Keeps only the services that cannot confirm their records, which are usually none."""

    def __init__(self) -> None:
        self._open: dict[str, float] = {}
        """By name when the service wants a step for its check."""

    def begin(self, names: Iterable[str]) -> None:
        """These services confirm nothing before their next step."""
        self._open |= dict.fromkeys(names, inf)

    def note(self, name: str, unrecorded: Unrecorded) -> None:
        """The service has taken in all its events."""
        if unrecorded.confirms:
            self.forget(name)
        else:
            self._open[name] = unrecorded.wakes_at

    def forget(self, name: str) -> None:
        self._open.pop(name, None)

    @property
    def all_confirm(self) -> bool:
        return not self._open

    def wakes_at(self, now: float) -> float:
        """Return the first time after `now` at which a wait for offers ends; `inf` for none."""
        return min((at for at in self._open.values() if at > now), default=inf)
