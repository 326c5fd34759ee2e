"""Holds the records of the last good backups against what the repositories have.

An operator may delete a backup, and a storage may lose one. Then the newest that is left counts.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.core.records.backups import BackupOf, BackupRecord, Seen
from holdfast.core.records.catalog import Backup, Found
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.runs import AllResults
from holdfast.service.model import ServiceSpec


def seen_in(
    found: Found, service: ServiceSpec, records: Mapping[str, BackupRecord], results: AllResults
) -> Iterator[tuple[BackupOf, Seen]]:
    """Yield what a listing proves. `records` and `results` must be older than it."""
    unread = {
        (each.repository, each.instance)
        for each in found.unread
        if each.trouble is not Trouble.NO_SUCH_BACKUP
    }
    for plan, (_, backup) in service.backups.items():
        whole: dict[str, list[Backup]] = {}
        for each in found.backups:
            if each.name == backup.name and not each.stored.damaged:
                whole.setdefault(each.instance, []).append(each)
        if plan not in records or (backup.member and _is_ahead(plan, whole, results)):
            continue
        for name, made in records[plan].made.items():
            known, own = results.get((plan, name)), whole.get(name, ())
            run = known.good.run if known and known.good else None
            # The run counts, too, since the clocks may differ.
            having = {each.repository for each in own if each.run == run or each.at >= made}
            if having:
                yield BackupOf(plan, name), Seen(made, made, backup.repository not in having)
            elif not unread & {(backup.repository, ""), (backup.repository, name)}:
                yield BackupOf(plan, name), Seen(made, max((each.at for each in own), default=0.0))


def _is_ahead(plan: str, whole: Mapping[str, list[Backup]], results: AllResults) -> bool:
    """Return whether a task has stored a backup and not ended. Its `keep` may have removed the
    others."""
    for name, own in whole.items():
        running = known.running if (known := results.get((plan, name))) else None
        if running is not None and any(each.run == running.run for each in own):
            return True
    return False


def note_seen(ledger: Ledger, seen: Mapping[BackupOf, Seen]) -> None:
    """Store it, except for instances that have made another backup since."""
    ledger.observed.elsewhere = {of: its.made for of, its in seen.items() if its.elsewhere}
    for plan, record in list(ledger.backups.items()):
        left = dict(record.left)
        for name, made in record.made.items():
            if (its := seen.get(BackupOf(plan, name))) is not None and its.made == made:
                left.pop(name, None)
                if its.newest != made:
                    left[name] = its.newest
        if left != record.left:
            ledger.put_backup(replace(record, left=left))
