"""The result of evaluating a set of offers for the pod instances that wait to start.

`OfferEvaluator` and its helpers fill one `OfferEvaluation`. The core then sends the calls, writes
the log lines, and keeps the refusals for `holdfast explain`.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.core.effects import Call
from holdfast.core.offers.unexpected_resources import UnrecordedResource


@dataclass(slots=True)
class OfferEvaluation:
    """The calls, launches and refusals that result from one set of offers."""

    calls: list[Call] = field(default_factory=list)
    """The ACCEPT and DECLINE calls to send."""
    started: list[str] = field(default_factory=list)
    """The names of the pod instances that the calls launch, such as `db-0`."""
    refusals: dict[str, Mapping[str, str]] = field(default_factory=dict)
    """Why instances did not start: by instance and then by hostname, the first rule that failed.
    Several instances may share one inner mapping, so it must not be changed."""
    tasks_to_reconcile: list[str] = field(default_factory=list)
    """The ids of the tasks that are recorded as running, although their volumes are offered."""
    log_lines: list[str] = field(default_factory=list)
    """The lines for the scheduler's log."""
    unrecorded: Mapping[str, UnrecordedResource] = field(default_factory=dict)
    """By instance, a volume that was made for it and that the records lack. The records are then
    outdated, and the instance must not start."""
    answered_ids: frozenset[str] = frozenset()
    """The ids of the offers that the calls answer. The next evaluation uses the other offers."""
    work: int = 0
    """An estimate of the CPU time of the launches, in the units of `evaluator.MAX_WORK`."""

    def refuse(self, name: str, hostname: str, why: str) -> None:
        """Record why the instance `name` does not start on this host."""
        self.refusals[name] = {**self.refusals.get(name, {}), hostname: why}
