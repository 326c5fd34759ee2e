"""Notices that a pod has more instances than the last run of a plan has seen."""

from collections.abc import Collection, Mapping
from dataclasses import replace

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.triggers import TriggerRecord


def deployed_counts(ledger: Ledger, pods: Collection[str]) -> dict[str, int]:
    """Return how many instances of these pods were deployed, and are still wanted."""
    deployed = ledger.configs.get(ledger.deployed or "")
    return {
        spec.type: min(spec.count, ledger.service.pod(spec.type).count)
        for spec in (deployed.pods if deployed is not None else ())
        if spec.type in pods
    }


def has_grown(counts: Mapping[str, int], known: Mapping[str, int]) -> bool:
    """Return whether a pod has more instances than `known` says."""
    return any(count > known.get(pod, 0) for pod, count in counts.items())


def with_counts(record: TriggerRecord, counts: Mapping[str, int], now: float) -> TriggerRecord:
    """Return the record once these `deployed_counts` are known.

    The first count of a pod is no growth. After it shrinks, the way back up is.
    """
    known = {pod: min(count, record.counts.get(pod, count)) for pod, count in counts.items()}
    run = record.run
    if run is not None and run is record.open:
        seen = {pod: min(count, counts[pod]) for pod, count in run.counts.items() if pod in counts}
        run = replace(run, counts=seen)
    grown_at = (record.grown_at or now) if has_grown(counts, known) else 0.0
    return replace(record, counts=known, grown_at=grown_at, run=run)
