"""Keeps `keep` and `prune` away from backups that are being restored.

The task of a backup learns at its launch what it may remove. So while a restore needs a backup of
a section, the tasks of that section are launched without both, and those from before are ended.
All backups of the section stay: a restore that fails is repeated with another one.
"""

from collections.abc import Iterator, Mapping

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.records.backups import BackupOf, Finding, FindingKind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import AFTER_REBUILD, awaits_operator
from holdfast.core.records.pods import BackupSource, Pod
from holdfast.core.records.turns import mode_of
from holdfast.service.instance_names import service_key, type_of
from holdfast.service.model import BackupSpec, backup_task, trial_plan


def needed_backups(ledger: Ledger) -> Iterator[tuple[str, BackupSource]]:
    """Yield the backups of this service that are in use, each after who is to get it."""
    yield from ((name, each) for name, each in ledger.index.restoring.items() if not each.service)
    for restore in ledger.observed.restores.waiting.values():
        yield from restore.sources.items()
    yield from ledger.observed.restores.of_others.items()


def removes(backup: BackupSpec) -> bool:
    """Return whether its task removes something after a backup."""
    return bool(backup.keep or backup.prune)


def why_spared(ledger: Ledger, name: str, backup: BackupSpec) -> str:
    """Return why a backup that the instance begins now must remove nothing; "" if it may."""
    if not removes(backup):
        return ""
    if awaits_operator(ledger.orders):
        return AFTER_REBUILD
    for reader, source in needed_backups(ledger):
        if source.backup == backup.name:
            return f"the restore of {reader} needs a backup"
    for tester in _testers(ledger, trial_plan(backup.name)):
        if tester == name or backup.member:
            return f"the test restore of {tester} needs a backup"
    return ""


def suspended(ledger: Ledger, now: float) -> Iterator[Finding]:
    """Yield remarks for operators: a restore that never ends would let the repository fill."""
    readers = {source.backup: reader for reader, source in needed_backups(ledger)}
    for plan, (pod, backup) in ledger.service.backups.items():
        if backup.name in readers and removes(backup):
            text = f"{plan} removes no old backups until the restore of {readers[backup.name]} ends"
            yield Finding(FindingKind.NOT_PRUNED, BackupOf(plan, pod.type), now, text)


def _testers(ledger: Ledger, plan: str) -> Iterator[str]:
    """Yield the instances that have their turn for a test restore, or wait to test a chosen one."""
    yield from (name for name, turns in ledger.turns.items() if plan in turns)
    runs = ledger.runs[plan].runs if plan in ledger.runs else ()
    yield from (run.only for run in runs if run.backup_id and not run.ended)


def may_remove(ledger: Ledger, pod: Pod, section: str, maker: str) -> bool:
    """Return whether the instance is making a backup after which it may remove one of `maker`.

    What a former scheduler has launched may.
    """
    task = pod.task(backup_task(section))
    if (
        task is None
        or task.dead
        or ledger.observed.restores.sparing.get((pod.name, task.name)) == task.id
    ):
        return False
    backup = next((t.backup for t in ledger.spec_of(pod).tasks if t.name == task.name), None)
    if backup is None or not removes(backup) or mode_of(pod, task, backup) is not Mode.BACK_UP:
        return False
    return pod.name == maker or (bool(backup.member) and pod.type == type_of(maker))


def maker_of(reader: str, source: BackupSource) -> str:
    """Return the instance that has made a backup of `Restores.needed`."""
    return source.instance or reader.partition(" ")[0]


def tell_of_copies(ledgers: Mapping[str, Ledger]) -> None:
    """Let each service of a framework know which of its backups the others begin with."""
    needed: dict[str, dict[str, BackupSource]] = {}
    for service, ledger in ledgers.items():
        for name, source in ledger.index.restoring.items():
            if source.service:
                needed.setdefault(service_key(source.service), {})[f"{name} of {service}"] = source
    for service, ledger in ledgers.items():
        ledger.observed.restores.of_others = needed.get(service_key(service), {})
