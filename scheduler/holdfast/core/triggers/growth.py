"""Detects that a pod type has got more instances, for plans with the trigger `after-growth`.

An example is a cleanup that must run after a scale-up. The plan's stored `TriggerRecord` has in
`counts` how many instances of each pod type need no further run. When more instances are deployed,
the record gets the time `grown_at`. The plan is then due until a run has covered the new count.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.triggers import TriggerRecord


def deployed_counts(ledger: Ledger, pod_types: Collection[str]) -> dict[str, int]:
    """Return how many instances of these pod types were deployed, and are still in svc.yml.

    A scale-up only counts when the deployment of the entire service is complete.
    """
    last_deployed = ledger.configs.get(ledger.deployed_config_id or "")
    if last_deployed is None:
        return {}
    return {
        spec.type: min(spec.count, ledger.service.pod(spec.type).count)
        for spec in last_deployed.pods
        if spec.type in pod_types
    }


def has_grown(counts: Mapping[str, int], covered: Mapping[str, int]) -> bool:
    """Return whether any pod type has more instances in `counts` than in `covered`."""
    return any(count > covered.get(pod_type, 0) for pod_type, count in counts.items())


def with_counts(record: TriggerRecord, counts: Mapping[str, int], now: float) -> TriggerRecord:
    """Return the record updated with the current `deployed_counts`.

    The first count of a pod type is no growth. A scale-down lowers the covered count. So after a
    change from 5 to 3 instances, a change back to 5 is a growth.
    """
    covered = {}
    for pod_type, count in counts.items():
        covered[pod_type] = min(count, record.counts.get(pod_type, count))

    run = record.run
    if record.open_run is not None:
        # A scale-down also lowers the counts that the run under way will cover.
        run_counts = {
            pod_type: min(count, counts[pod_type])
            for pod_type, count in record.open_run.counts.items()
            if pod_type in counts
        }
        run = replace(record.open_run, counts=run_counts)

    grown_at = 0.0
    if has_grown(counts, covered):
        grown_at = record.grown_at or now
    return replace(record, counts=covered, grown_at=grown_at, run=run)
