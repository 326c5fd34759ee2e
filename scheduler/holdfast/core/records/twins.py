"""A second copy of an adopted instance that the old scheduler has made. It is never stored."""

from dataclasses import dataclass

from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.survey import OldInstance


@dataclass(frozen=True, slots=True)
class Twin:
    """An instance of the old scheduler, on other volumes than those that Holdfast has adopted."""

    pod: str
    """The adopted instance. It is "" if Marathon has more instances than the service."""
    scheduler: OldScheduler
    old: OldInstance
    host: str
    runs: bool | None
    """None if its agent has not answered."""
    since: float

    @property
    def description(self) -> str:
        what = f"a second {self.pod}" if self.pod else "one more instance"
        if self.old.name != self.pod:
            what += f" ({self.old.name})"
        state = {True: "runs", False: "is stopped", None: "may run"}[self.runs]
        text = f"{self.scheduler} has {what}, which {state} on {self.host}"
        if self.old.volumes:
            text += f" with volume {', '.join(sorted(self.old.volumes))}"
        return text
