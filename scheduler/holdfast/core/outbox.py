"""Collects the effects, log lines and counters of one step of the core."""

from collections.abc import Iterable, Iterator

from holdfast.core.effects import Accept, Decline, Effect, Kill, Log, Reconcile, Revive, Suppress

SHORT_SECONDS = 60.0
"""A decline for longer says that nothing is wanted; a shorter one, that something else is."""


class Outbox:
    """Collects the effects of a step; `counters` go on over all steps."""

    def __init__(self) -> None:
        self.counters: dict[str, int] = {}
        self._effects: list[Effect] = []

    def send(self, *effects: Effect) -> None:
        """Have these carried out after the records of the step are stored."""
        self._effects += effects

    def log(self, text: str, warning: bool = False) -> None:
        """Tell the log what was decided; a `warning` waits for an operator."""
        self._effects.append(Log(text, warning=warning))

    def count(self, name: str, number: int = 1) -> None:
        """Add to a counter, under the name that dcos-commons has for it (its Metrics)."""
        self.counters[name] = self.counters.get(name, 0) + number

    def take(self) -> list[Effect]:
        """Return what was collected since the last call."""
        effects, self._effects = self._effects, []
        for name, number in tally(effects):
            self.count(name, number)
        return effects


def tally(effects: Iterable[Effect]) -> Iterator[tuple[str, int]]:
    """Names of the counters of what is sent to the master, and what to add to each."""
    for effect in effects:
        match effect:
            case Accept(_, operations, _):
                for operation in operations:
                    yield f"operation.{operation['type'].lower()}", 1
                    if operation["type"] == "LAUNCH":
                        yield "launches", 1
            case Decline(offer_ids, refuse_seconds):
                length = "short" if refuse_seconds <= SHORT_SECONDS else "long"
                yield f"declines.{length}", len(offer_ids)
                yield "declines", len(offer_ids)
            case Revive():
                yield "revives", 1
            case Suppress():
                yield "suppresses", 1
            case Kill():
                yield "kills", 1
            case Reconcile(tasks) if tasks:
                yield "reconciles", 1
            case _:
                pass
