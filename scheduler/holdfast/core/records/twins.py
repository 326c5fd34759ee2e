"""Describes a twin: a second copy of an adopted instance, which the old scheduler has started.

In an adoption, Holdfast takes instances over from dcos-commons or Marathon. To the old scheduler an
adopted instance appears to have failed. If an operator replaces it there, the old scheduler starts
a second copy on empty volumes. `core/adoption/twins.py` finds such copies, and operators are warned
of them. A twin is never stored.
"""

from dataclasses import dataclass

from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.survey import OldInstance

_STATE_PHRASES = {True: "runs", False: "is stopped", None: "may run"}
"""The phrase in a message for each value of `Twin.runs`."""


@dataclass(frozen=True, slots=True)
class Twin:
    """An instance of the old scheduler, on other volumes than those that Holdfast has adopted."""

    pod: str
    """The name of the adopted instance that the twin duplicates. It is "" if Marathon simply has
    more instances than the service."""
    scheduler: OldScheduler
    """The scheduler that has made the twin."""
    old: OldInstance
    """The twin as that scheduler knows it."""
    host: str
    """The twin's agent, as messages name it."""
    runs: bool | None
    """Whether the twin has a running task; None if its agent has not responded."""
    since: float
    """When the twin was first found, in seconds since the epoch."""

    @property
    def description(self) -> str:
        """A message like "dcos-commons has a second db-0, which runs on host1 with volume ID"."""
        subject = f"a second {self.pod}" if self.pod else "one more instance"
        if self.old.name != self.pod:
            subject += f" ({self.old.name})"
        text = f"{self.scheduler} has {subject}, which {_STATE_PHRASES[self.runs]} on {self.host}"
        if self.old.volumes:
            text += f" with volume {', '.join(sorted(self.old.volumes))}"
        return text
