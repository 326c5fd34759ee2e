"""Records when each instance last left its data, for the policy rule `max-backup-age`.

That rule demands a recent backup of an instance's current data. When the instance gets other data,
for example by `pod replace`, its earlier backups no longer count. The record of the old volume has
the time of that *departure*, but only until the volume is destroyed. So `BackupSchedule` has the
time copied into the field `renewed` of each backup's record.
"""

from dataclasses import replace

from holdfast.core.instances.volumes import data_departures
from holdfast.core.records.causes import MOVE_CODES, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.tasks.tracker import CLOCK_TOLERANCE_SECONDS
from holdfast.service.instance_names import type_of

_CAUSES_THAT_KEEP_DATA = (*MOVE_CODES, CauseCode.FAILED_OVER, CauseCode.NEVER_STARTED)
"""The causes for which an instance leaves its volumes without losing any data."""


def record_data_departures(ledger: Ledger, now: float) -> None:
    """Store each instance's latest departure in the records of its pod type's backups."""
    if not ledger.guardrails.rules.max_backup_age:
        return
    new_departures = []
    for departure in data_departures(ledger):
        # `used` says that the instance had run on those volumes, and `code` why it left them.
        has_left_data = departure.used and departure.code not in _CAUSES_THAT_KEEP_DATA
        # A time in the future comes from a scheduler whose clock was ahead.
        if has_left_data and departure.at <= now + CLOCK_TOLERANCE_SECONDS:
            new_departures.append(departure)
    if not new_departures:
        return
    for plan, (pod_spec, _) in ledger.service.backups.items():
        record = ledger.backups.get(plan)
        if record is None:
            continue
        departed_at = dict(record.renewed)
        for departure in new_departures:
            name = departure.pod
            if type_of(name) == pod_spec.type:
                departed_at[name] = max(departure.at, departed_at.get(name, 0.0))
        if departed_at != record.renewed:
            ledger.put_backup(replace(record, renewed=departed_at))
