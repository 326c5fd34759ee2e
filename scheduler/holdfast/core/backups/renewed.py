"""Notes when instances leave their data, for the guardrail `max-backup-age`.

The record of a retired volume tells it only until that volume is destroyed.
"""

from dataclasses import replace

from holdfast.core.instances.volumes import departures
from holdfast.core.records.causes import OF_MOVES, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.tasks.tracker import TOLERANCE_SECONDS
from holdfast.service.instance_names import type_of

_KEEP_DATA = (*OF_MOVES, CauseCode.FAILED_OVER, CauseCode.NEVER_STARTED)


def note_renewed(ledger: Ledger, now: float) -> None:
    """Store it with each backup of their pod."""
    if not ledger.guardrails.rules.max_backup_age:
        return
    lost = (each for each in departures(ledger) if each.used and each.code not in _KEEP_DATA)
    left = [(each.pod, each.at) for each in lost if each.at <= now + TOLERANCE_SECONDS]
    for plan, (pod, _) in ledger.service.backups.items() if left else ():
        if (record := ledger.backups.get(plan)) is None:
            continue
        renewed = dict(record.renewed)
        for name, at in left:
            if type_of(name) == pod.type:
                renewed[name] = max(at, renewed.get(name, 0.0))
        if renewed != record.renewed:
            ledger.put_backup(replace(record, renewed=renewed))
