"""Schedules the restarts of dependent pod instances after a replacement or a move.

Some servers resolve the addresses of their peers only when they start. A pod type in svc.yml can
therefore have `after-replace` rules, which name the pod types to restart when one of its instances
has come back at another place. This module only marks the records. The restarts happen later, as
`max-unavailable` allows.
"""

from dataclasses import replace

from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod


def mark_dependents_for_restart(
    ledger: Ledger, replaced: Pod, event: str = "was replaced"
) -> list[str]:
    """Mark the launched instances that depend on `replaced` for a restart, and return their names.

    `event` says what happened to `replaced`, for the reason that operators see.

    The ledger (the service's records in memory) stores these marks in the same transaction as the
    end of the replacement, so a crash cannot lose one without the other.
    """
    spec_by_type = {spec.type: spec for spec in ledger.service.pods}
    rules = spec_by_type[replaced.type].after_replace if replaced.type in spec_by_type else ()
    types_to_restart = {rule.restart for rule in rules if rule.concerns(replaced.index)}
    cause = Cause(CauseCode.PEER_REPLACED, f"restarted since {replaced.name} {event}")
    marked_names = []
    for name in ledger.instance_names():
        pod = ledger.pods.get(name)
        if pod is None or pod.type not in types_to_restart:
            continue
        if name != replaced.name and pod.tasks:
            ledger.put_pod(replace(pod, pending_restart=cause))
            marked_names.append(name)
    return marked_names
