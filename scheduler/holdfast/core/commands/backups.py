"""Carries out the command to restore a backup on trial."""

from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.events import VerifyBackup
from holdfast.core.plans.derive import step_name
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.service.model import TRIAL, backup_task, trial_plan


def verify_backup(ledger: Ledger, command: VerifyBackup, now: float) -> str:
    """Have the instance restore one of its backups on trial. Raises CommandRefused."""
    name, backup, snapshot = command.target, command.backup, command.snapshot
    task, plan = backup_task(backup), trial_plan(backup)
    pod = ledger.pods.get(name)
    known = pod.task(task) if pod is not None else None
    if known is not None and known.live:
        raise Conflict(
            f"{name} is making or restoring a backup. Nothing was changed. Repeat the command when"
            " that is complete",
        )
    spec = ledger.service.backups[task][0]
    others = (f"{spec.type}-{index}" for index in range(spec.count))
    orders = ledger.orders.get(plan, PlanOverrides(plan))
    ledger.put_orders(
        replace(
            orders,
            interrupted=False,
            phases=frozenset(),
            run=orders.run + 1,
            started=now,
            parameters={TRIAL: snapshot},
            done=frozenset(),
            forced=frozenset((spec.type, step_name(n, (task,))) for n in others if n != name),
        )
    )
    return (
        f"{name} restores backup {snapshot} on trial, beside its data. `holdfast plan show {plan}`"
        " shows the progress"
    )
