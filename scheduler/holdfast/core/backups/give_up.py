"""Lets an operator give up a restore that fails, and start the instance without the backup.

The server of a pod instance does not start until its restore has succeeded. If a restore keeps
failing, the instance can usually return to its previous volumes, or restore another backup. But it
may have no volumes, or they may be lost together with its only backup. So the operator may force
the restore's phase of the plan `recovery`: `holdfast plan force recovery "restore db-0"`.
"""

from collections.abc import Callable
from dataclasses import replace

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.instances.pod_plans import tasks_skipped_by_replace
from holdfast.core.instances.replace import REPLACE_HOOK, replace_pod
from holdfast.core.plans.derive import RECOVERY, RESTORE, describe_plan_pause, find_recovery_pause
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.tasks.backup_end import failure_code_of
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

PERMANENT_FAILURES = frozenset(
    {FailureCode.DAMAGED, FailureCode.NO_SUCH_BACKUP, FailureCode.UNSUPPORTED}
)
"""The failure codes after which no further try can succeed."""


def unrestorable_backup_id(pod: Pod) -> str | None:
    """Return the id of the backup whose restore has failed for good in this record, if any."""
    task = pod.task(pod.restore_task) if pod.restore_task else None
    if pod.restore_source is None or task is None or task.last_failure is None:
        return None
    is_permanent = failure_code_of(task.last_failure.backup_failure_code) in PERMANENT_FAILURES
    return pod.restore_source.snapshot if is_permanent else None


def can_give_up_restore(spec: PodSpec, pod: Pod) -> bool:
    """Return whether the instance has an unfinished restore, and may start without its backup."""
    # *Half restored* means that the task which restores the backup has not finished.
    if not is_half_restored(pod):
        return False
    if spec.external_volumes or spec.host_volumes:
        return False  # these cannot be replaced, so the server would start on a part of the data
    if (spec.keeps_data or restores_for_all(spec, pod)) and not unrestorable_backup_id(pod):
        return False  # the backup may still bring the data back
    # An instance that was never deployed belongs to a new service, which can be installed again.
    return pod.deployed_config_id is not None


def restores_for_all(spec: PodSpec, pod: Pod) -> bool:
    """Return whether the other instances of the pod type wait to copy what this one restores."""
    if pod.restore_source is None or spec.min_serving_copies is None:
        return False
    return pod.restore_source.fills_others(spec)


def describe_start_without_backup(spec: PodSpec, pod: Pod) -> str:
    """Return how the instance starts if its restore is given up, as the end of a sentence."""
    if not spec.keeps_data:
        return "without the backup"
    if not restores_for_all(spec, pod):
        return "with EMPTY volumes"
    return (
        "with EMPTY volumes, like each other instance that has no data. If none has data, the"
        " service may have to be installed again, because replacements can only join others"
    )


def give_up_arguments(name: str) -> tuple[str, ...]:
    """Return the arguments of the `holdfast` command that gives up the instance's restore."""
    return ("plan", "force", RECOVERY, f"{RESTORE} {name}")


def instance_to_give_up(ledger: Ledger, phase: str) -> Pod | None:
    """Return the instance of a phase such as "restore db-0", if its restore can be given up."""
    phase_kind, _, name = phase.partition(" ")
    pod = ledger.pods.get(name)
    # `position_if_wanted` is None if svc.yml no longer has the instance.
    if phase_kind != RESTORE or pod is None or ledger.position_if_wanted(name) is None:
        return None
    return pod if can_give_up_restore(ledger.service.pod(pod.type), pod) else None


def restore_that_would_overwrite(ledger: Ledger, name: str) -> Pod | None:
    """Return the first instance, if its failed restore is meant to fill the instance `name`.

    An operator who returns `name` to former data wants to go on from that copy. The restore must
    end with that command: if it succeeded after all, the older backup would replace the copy.
    """
    first = instance_to_give_up(ledger, f"{RESTORE} {type_of(name)}-0")
    if first is None or first.name == name:
        return None
    return first if restores_for_all(ledger.service.pod(first.type), first) else None


def give_up_restore(ledger: Ledger, pod: Pod, new_id: Callable[[], str], now: float) -> str:
    """Turn the restore into a plain replacement, and return the reply to the operator.

    The new instance starts when the task of the restore has stopped.
    """
    spec = ledger.service.pod(pod.type)
    restoring = [pod]
    if restores_for_all(spec, pod):
        # The other instances have left their volumes for this restore, and wait for its data.
        others = (other for other in ledger.pods.values() if other.type == pod.type)
        restoring += [
            other for other in others if other.name != pod.name and other.address_before_restore
        ]
    if pod.holds_anything:
        # This comes first, so that the retired volumes are known as half restored.
        replace_pod(ledger, pod.name, new_id, now)
    for instance in restoring:
        _turn_into_replacement(ledger, instance)

    reply = f"the restore of {pod.name} was given up, and {pod.name} starts "
    if pod.volume_ids:
        how = describe_start_without_backup(spec, pod)
        reply += f"{how}. Its backups and its former volumes are kept"
    else:
        reply += "without it. What `restore` has written is NOT undone, and may not be complete"
    if any(task.uncertain for task in pod.tasks):
        reply += ". Its agent is unreachable, so `restore` may still run there"
    if pause := find_recovery_pause(ledger.plan_overrides.get(RECOVERY), pod.name):
        reply += f". It may have to wait: {describe_plan_pause(pause)}"
    return reply


def _turn_into_replacement(ledger: Ledger, pod: Pod) -> None:
    """Store that the instance, whose record during the restore was `pod`, is only replaced."""
    # A restore is a replacement whose `predecessor` names a backup (`source`), and the address
    # from before the restore (`home`). Without these two it is a plain replacement.
    assert pod.predecessor is not None
    without_backup = replace(pod.predecessor, source=None, home=None)
    # A restore counts the one-time tasks that prepare a new instance as done. Without the backup,
    # the `replace` hook and the tasks of the plan `replace` must run after all. Only the other
    # tasks still count as done.
    skipped_tasks = tasks_skipped_by_replace(ledger.service, pod, pod.tasks_counted_as_done)
    ledger.put_pod(
        replace(
            ledger.pods[pod.name],
            predecessor=without_backup,
            pending_hook=REPLACE_HOOK,
            tasks_counted_as_done=skipped_tasks,
        )
    )
