"""Keeps backup tasks from removing old backups while a restore needs one of them.

A section under `backups` in svc.yml may have the options `keep` and `prune`. Its task then removes
old backups after it has made a new one. The task learns at its launch whether it may do so.
Therefore, while a restore needs a backup of a section, the launcher starts the section's tasks
without both options, and `backups/give_way.py` ends the tasks that were launched earlier.

All backups of the section are protected, because a restore that fails is repeated with another
backup. A test restore, which only proves that a backup works, protects backups too.

The functions read the ledger, which has all records of one service in memory. A `BackupSource`
names the backup that a restore needs. Its field `backup` is the name of the section. Its fields
`service` and `instance` say who has made the backup, and are "" if that is the receiver itself.
"""

from collections.abc import Iterator, Mapping

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.records.backup_turns import mode_of
from holdfast.core.records.backups import BackupFinding, BackupFindingKind, BackupSubject
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import AFTER_REBUILD_MESSAGE, is_held_after_rebuild
from holdfast.core.records.pods import BackupSource, Pod
from holdfast.service.instance_names import service_key, type_of
from holdfast.service.model import BackupSpec, backup_task, trial_plan


def needed_backups(ledger: Ledger) -> Iterator[tuple[str, BackupSource]]:
    """Yield a pair (receiver, backup) for each backup of this service that a restore needs.

    The receiver is the instance that gets the data: `db-0`, or `db-0 of SERVICE` for an instance of
    another service. A restore counts while it runs, and also while its command still waits.
    """
    for receiver, source in ledger.index.restore_sources.items():
        is_backup_of_this_service = not source.service
        if is_backup_of_this_service:
            yield receiver, source
    # Operators' restore commands that have no final reply yet.
    for restore in ledger.observed.restores.waiting.values():
        yield from restore.sources.items()
    yield from ledger.observed.restores.needed_by_other_services.items()


def removes_old_backups(backup: BackupSpec) -> bool:
    """Return whether svc.yml asks the section's task to remove old backups after a new one."""
    return bool(backup.keep or backup.prune)


def why_removal_forbidden(ledger: Ledger, instance: str, backup: BackupSpec) -> str | None:
    """Return why a backup task that the instance starts now must not remove old backups.

    Return None if the task may remove them, or if its section never removes any.
    """
    if not removes_old_backups(backup):
        return None
    # After lost records were rebuilt, nothing is removed until an operator has resumed the work.
    if is_held_after_rebuild(ledger.plan_overrides):
        return AFTER_REBUILD_MESSAGE
    for receiver, source in needed_backups(ledger):
        if source.backup == backup.name:
            return f"the restore of {receiver} needs a backup"
    test_restore_plan = trial_plan(backup.name)
    for tester in _instances_with_test_restore(ledger, test_restore_plan):
        # A task normally removes only its own instance's backups. With the option `member`, one
        # instance backs up for all, and its task removes the backups of all.
        if tester == instance or backup.member:
            return f"the test restore of {tester} needs a backup"
    return None


def suspended_removal_findings(ledger: Ledger, now: float) -> Iterator[BackupFinding]:
    """Yield a finding for each section that removes no old backups because of a restore.

    Operators must know this, because a restore that never ends would let the repository fill.
    """
    receiver_by_section = {source.backup: receiver for receiver, source in needed_backups(ledger)}
    for plan, (pod_spec, backup) in ledger.service.backups.items():
        if backup.name in receiver_by_section and removes_old_backups(backup):
            receiver = receiver_by_section[backup.name]
            text = f"{plan} removes no old backups until the restore of {receiver} ends"
            yield BackupFinding(
                BackupFindingKind.NOT_PRUNED, BackupSubject(plan, pod_spec.type), now, text
            )


def _instances_with_test_restore(ledger: Ledger, plan: str) -> Iterator[str]:
    """Yield the instances that need a backup for `plan`, which is a plan of test restores.

    A run of the plan gives the instances a turn, one after the other. An instance needs a backup
    while it has that turn. It also does while a run for it alone is to test one particular backup.
    """
    for instance, turn_by_plan in ledger.turns.items():
        if plan in turn_by_plan:
            yield instance
    if plan not in ledger.runs:
        return
    for run in ledger.runs[plan].runs:
        if run.backup_id and not run.ended:
            yield run.only  # the single instance that the run covers


def may_remove_backups_of(ledger: Ledger, pod: Pod, section: str, maker: str) -> bool:
    """Return whether `pod` runs a backup task that may remove backups of the instance `maker`.

    `section` is the name of the section in svc.yml. Only the memory of this scheduler process says
    that a task was launched without `keep` and `prune`. So a task that a previous scheduler has
    launched counts as a task that may remove backups.
    """
    task = pod.task(backup_task(section))
    if task is None or task.dead:
        return False
    harmless_task_id = ledger.observed.restores.launches_without_removal.get((pod.name, task.name))
    if task.id == harmless_task_id:
        return False
    task_specs = ledger.spec_of(pod).tasks
    backup = next((spec.backup for spec in task_specs if spec.name == task.name), None)
    if backup is None or not removes_old_backups(backup):
        return False
    if mode_of(pod, task, backup) is not Mode.BACK_UP:  # the same task also restores and checks
        return False
    if pod.name == maker:
        return True
    backs_up_for_all = bool(backup.member)
    return backs_up_for_all and pod.type == type_of(maker)


def instance_that_made(receiver: str, source: BackupSource) -> str:
    """Return the instance that has made the backup, for a pair that `needed_backups` yields."""
    if source.instance:
        return source.instance
    # The maker has the same instance name as the receiver, which is `db-0` or `db-0 of SERVICE`.
    return receiver.partition(" ")[0]


def share_needed_backups(ledgers: Mapping[str, Ledger]) -> None:
    """Record in each ledger which of the service's backups other services are being restored from.

    `ledgers` has the ledgers of all services of the framework, by service name.
    """
    needed_by_service: dict[str, dict[str, BackupSource]] = {}
    for service, ledger in ledgers.items():
        for instance, source in ledger.index.restore_sources.items():
            if source.service:
                needed = needed_by_service.setdefault(service_key(source.service), {})
                needed[f"{instance} of {service}"] = source
    for service, ledger in ledgers.items():
        ledger.observed.restores.needed_by_other_services = needed_by_service.get(
            service_key(service), {}
        )
