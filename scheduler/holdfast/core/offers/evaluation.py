"""The result of matching a set of offers."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.core.effects import Call
from holdfast.core.offers.unexpected_resources import UnknownResource


@dataclass(slots=True)
class Evaluation:
    """What became of a set of offers.

    `refusals` holds for every pod instance not started the first failing rule per hostname, `ask`
    the tasks that cannot be running although the records say so. `unrecorded` is what keeps pod
    instances from being started, as the records may be older than that. `answered` are the offers,
    by id, that are accepted or declined; the others are to be used in the next step.
    """

    calls: list[Call] = field(default_factory=list)
    started: list[str] = field(default_factory=list)
    refusals: dict[str, Mapping[str, str]] = field(default_factory=dict)
    ask: list[str] = field(default_factory=list)
    decisions: list[str] = field(default_factory=list)
    unrecorded: Mapping[str, UnknownResource] = field(default_factory=dict)
    answered: frozenset[str] = frozenset()
    work: int = 0
    """That of the launches, in the units of the evaluator's MOST_WORK."""

    def refuse(self, name: str, hostname: str, why: str) -> None:
        """Note why that one agent does not start the instance."""
        self.refusals[name] = {**self.refusals.get(name, {}), hostname: why}
