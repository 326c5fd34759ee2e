"""What an operator decides where Mesos has no evidence, and the refusals that ask for it."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace

RIGHT_FILE = "Give the svc.yml that was deployed last, with its variables"

NOT_CONVERTED = "As long as an instance has a replicated volume, it must say `type: REPLICATED`"


class CannotRebuild(Exception):
    """Something cannot be told for sure. The text says what, and has the remedy."""


class Undecided(CannotRebuild):
    """Mesos does not tell which data an instance has. An operator can say it."""


@dataclass(frozen=True, slots=True)
class Choices:
    """The options of the operator.

    Frameworks whose ids are `ignored` are somebody else's, though they have the same name. The
    instances in `lost` begin anew. `used` are the ids of volumes, or reservations, that their
    instances continue with. `prefix` is what the operator types before the name of an instance.
    With `adopts`, instances of which Mesos shows nothing may still belong to an old scheduler.
    """

    ignored: Collection[str] = ()
    lost: Collection[str] = ()
    used: Collection[str] = ()
    prefix: str = ""
    adopts: bool = False

    def of_service(self, service: str) -> Choices:
        """Return those for one of many services, whose instances are named SERVICE/POD."""
        parts = (name.rpartition("/") for name in self.lost)
        lost = [pod for owner, _, pod in parts if owner.strip("/") == service.strip("/")]
        return replace(self, lost=lost, prefix=f"{service}/")

    def to_lose(self, names: Iterable[str]) -> str:
        """Return the options that let these instances begin anew."""
        return " ".join(f"--rebuild-lost {self.prefix}{name}" for name in names)


NO_CHOICES = Choices()
