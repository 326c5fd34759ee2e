"""Collects the effects of one step of the core, and counts the calls to Mesos.

The core does no input or output. Its components put *effects* into the outbox instead: calls to the
master, replies to operators, log lines. At the end of the step the core takes them out. The engine
carries them out after it has stored the records of that step.
"""

from collections.abc import Iterable, Iterator

from holdfast.core.effects import Accept, Decline, Effect, Kill, Log, Reconcile, Revive, Suppress

SHORT_DECLINE_SECONDS = 60.0
"""A DECLINE with at most this `refuse_seconds` counts as short. A short decline means that the
service needs other resources. A long decline means that it needs none."""


class Outbox:
    """The effects of the current step, and the counters of all steps."""

    def __init__(self) -> None:
        self.counters: dict[str, int] = {}
        """The metrics, by name. They are never reset."""
        self._effects: list[Effect] = []
        """The effects since the last `take`, in the order of their arrival."""

    def send(self, *effects: Effect) -> None:
        """Add effects. The engine carries them out after it has stored the step's records."""
        self._effects += effects

    def log(self, text: str, warning: bool = False) -> None:
        """Add a log line. A `warning` is about something that needs an operator."""
        self._effects.append(Log(text, warning=warning))

    def count(self, name: str, number: int = 1) -> None:
        """Add `number` to a counter. Counters have the names of dcos-commons' metrics."""
        self.counters[name] = self.counters.get(name, 0) + number

    def take(self) -> list[Effect]:
        """Remove all effects, count the calls among them, and return the effects."""
        effects = self._effects
        self._effects = []
        for name, increment in counter_increments(effects):
            self.count(name, increment)
        return effects


def counter_increments(effects: Iterable[Effect]) -> Iterator[tuple[str, int]]:
    """Yield a counter's name and its increment for the calls to the master among the effects."""
    for effect in effects:
        match effect:
            case Accept(_, operations, _):
                for operation in operations:
                    yield f"operation.{operation['type'].lower()}", 1
                    if operation["type"] == "LAUNCH":
                        yield "launches", 1
            case Decline(offer_ids, refuse_seconds):
                length = "short" if refuse_seconds <= SHORT_DECLINE_SECONDS else "long"
                yield f"declines.{length}", len(offer_ids)
                yield "declines", len(offer_ids)
            case Revive():
                yield "revives", 1
            case Suppress():
                yield "suppresses", 1
            case Kill():
                yield "kills", 1
            case Reconcile(tasks) if tasks:  # an implicit reconciliation is not counted
                yield "reconciles", 1
            case _:
                pass
