"""Recognizes from the stored records whether an operation is under way for a pod instance.

`activity_table.py` lists the operations (backup, move, update and so on), and says which of them
may overlap. Most rows of that table name a function of this module as their *sign*.

A sign takes the records of the service and the record of one instance. If the operation is under
way, the sign returns a sentence for operators; otherwise it returns "". The caller replaces the
placeholder `{it}` in the sentence by the name of the instance or by the word "it".

The functions `any_...` answer for the entire service, without a loop over its instances.

A *one-off* task is a task that ends by itself, such as a backup. Its `plan_run` names the execution
of the plan that has launched it, such as `backup-daily/3`, and is "" for a deployment. To
*decommission* an instance means to remove it for good.
"""

from collections.abc import Container, Mapping, Sequence
from typing import Protocol

from holdfast.core.instances.ownership import is_ours, may_be_given_back
from holdfast.core.instances.pod_plans import DECOMMISSION_PLAN, decommission_steps
from holdfast.core.records.backup_runs import AllResults
from holdfast.core.records.causes import RESIZE_CODES
from holdfast.core.records.leading import Switchover
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import ENDED_MOVE_PHASES, MovePhase
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.task_records import Task
from holdfast.service.instance_names import type_of
from holdfast.service.model import trial_plan


class ActivityRecords(StoredService, Protocol):
    """The data that signs read.

    Both the ledger (the records of a service in memory) and the view (a snapshot) provide it.
    """

    @property
    def target_id(self) -> str:
        """The id of the definition that the service is to run."""

    @property
    def paused(self) -> Container[str]:
        """The names of the instances that an operator has paused."""

    @property
    def cordons(self) -> Container[str]:
        """The hosts that an operator has put into maintenance."""

    @property
    def evacuations(self) -> Container[str]:
        """The hosts from which all instances must move away."""

    @property
    def switchovers(self) -> Sequence[Switchover]:
        """The latest hand-overs of the service's lead to another instance, running or ended."""

    @property
    def results(self) -> AllResults:
        """The results of backup plans, by plan name and instance name."""

    @property
    def announced(self) -> Mapping[str, Mapping[str, str]]:
        """The operations that have no sign: by activity name, a sentence for each instance."""


def decommission(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance that svc.yml no longer asks for."""
    stays = any(spec.type == pod.type and pod.index < spec.count for spec in records.service.pods)
    return "" if stays else "{it} is being decommissioned"


def decommission_task(records: ActivityRecords, pod: Pod) -> str:
    """Recognize a live one-off task that the plan `decommission` of svc.yml has started."""
    for task in _live_one_off_tasks(records, pod):
        # If svc.yml asks for the instance again, the decommission is cancelled, and `plan_run` is
        # cleared. The task may still run then, so "" counts, too.
        if task.plan_run not in (DECOMMISSION_PLAN, ""):
            continue
        if any(task.name in step for step in decommission_steps(records.service, pod)):
            which = "its" if decommission(records, pod) else "a cancelled"
            return (
                f"{task.name} of {pod.name} must end first, which {which} decommission has started"
            )
    return ""


def restore(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance whose new volumes are being filled from a backup."""
    return "{it} is being restored" if pod.restore_source else ""


def replace(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance that starts anew with empty volumes, and is not complete yet."""
    # An instance has a `predecessor` during a replacement, and also during a restore.
    return "{it} is being replaced" if pod.predecessor and not pod.restore_source else ""


def backup(records: ActivityRecords, pod: Pod) -> str:
    """Recognize a running backup of the instance, or a running test restore."""
    # Each backup in svc.yml has two plans: one that makes the backup, and one for a test restore.
    for backup_plan, (_, backup_spec) in records.service.backups.items():
        for plan in (backup_plan, trial_plan(backup_spec.name)):
            results = records.results.get((plan, pod.name))
            if results and results.running:
                return f"{plan} of {pod.name} is under way"
    return ""


def backup_stop(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance that was stopped so that a backup can read its data."""
    return "{it} is stopped for a backup" if is_stopped_for_backup(pod) else ""


def stop(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance with a live task that is being killed, for whatever reason."""
    return f"{{it}} is being stopped: {pod.stopping}" if pod.stopping else ""


def job(records: ActivityRecords, pod: Pod) -> str:
    """Recognize any live one-off task that is not paused."""
    names = [task.name for task in _live_one_off_tasks(records, pod) if not task.paused]
    return f"the task {names[0]} of {pod.name} must finish first" if names else ""


def preparation(records: ActivityRecords, pod: Pod) -> str:
    """Recognize a live one-off task of a deployment, which belongs to no run of another plan."""
    one_off_tasks = _live_one_off_tasks(records, pod)
    names = [task.name for task in one_off_tasks if not task.plan_run and not task.paused]
    if not names or decommission_task(records, pod):
        return ""
    return f"{names[0]} of {pod.name} is preparing data and must finish first"


def manual_job(records: ActivityRecords, pod: Pod) -> str:
    """Recognize a live one-off task of a plan that only operators start.

    The task of a backup or of an automatic plan must be able to survive an interruption. Nothing
    demands that of this task, so other operations have more reason to wait for it.
    """
    for task in _live_one_off_tasks(records, pod):
        plan = task.plan_run.rpartition("/")[0]
        launched_spec = records.configs[pod.launched_with].pod(pod.type)
        is_backup = launched_spec.task(task.name).backup
        is_manual = plan and plan not in records.service.triggered  # no trigger starts the plan
        if is_manual and not is_backup and not task.paused:
            return f"{task.name} of {pod.name} must finish first, which plan {plan} has started"
    return ""


def pause(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance that an operator has paused."""
    return "{it} is paused" if pod.name in records.paused else ""


def maintenance(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance on a host that an operator has put into maintenance."""
    host = _hostname(pod)
    return f"{{it}} is on {host}, which is in maintenance" if host in records.cordons else ""


def owed_restart(records: ActivityRecords, pod: Pod) -> str:
    """Recognize a pending restart that is not for a resize, such as one for `after-replace`."""
    is_pending = pod.pending_restart and pod.pending_restart.code not in RESIZE_CODES
    return f"{{it}} is about to be restarted: {pod.pending_restart}" if is_pending else ""


def resize(records: ActivityRecords, pod: Pod) -> str:
    """Recognize a pending restart that changes the size of a volume."""
    is_pending = pod.pending_restart and pod.pending_restart.code in RESIZE_CODES
    return f"{{it}} is about to be restarted: {pod.pending_restart}" if is_pending else ""


def move(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance that moves to another agent, or whose host is being evacuated."""
    move_record = records.moves.get(pod.name)
    is_moving = move_record is not None and move_record.phase not in ENDED_MOVE_PHASES
    if is_moving or _hostname(pod) in records.evacuations:
        return "{it} is about to stop for its move"
    return ""


def move_stop(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance that its move has stopped, unless it was down before (`offline`)."""
    move_record = records.moves.get(pod.name)
    if move_record is None or move_record.phase is not MovePhase.STOPPED or move_record.offline:
        return ""
    # Local volumes are copied in several passes. Replicated volumes need no copy.
    stage = "" if pod.data_outlives_agent else "the last pass of "
    return f"{{it}} is stopped for {stage}its move to {move_record.target_host}"


def update(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an incomplete update or first deployment. It counts for each instance."""
    if records.deployed_config_id == records.target_id:
        return ""
    operation = "update" if records.deployed_config_id else "deployment"
    return f"the {operation} is not complete"


def switchover(records: ActivityRecords, pod: Pod) -> str:
    """Recognize a running hand-over of the lead between any instances of this pod type."""
    for record in records.switchovers:
        if record.is_running and type_of(record.former) == pod.type:  # `former` is the old leader
            return f"a switchover is under way: {record.description}"
    return ""


def adoption(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance that dcos-commons or Marathon still runs, or may get back."""
    return "the adoption of {it} is not finished" if may_be_given_back(pod) else ""


def old_scheduler(records: ActivityRecords, pod: Pod) -> str:
    """Recognize an instance that Holdfast has not taken over from its old scheduler yet."""
    return "" if is_ours(pod) else "{it} is not adopted yet"


def any_decommission(ledger: Ledger) -> bool:
    """Return whether an instance has a record although svc.yml no longer asks for it."""
    return ledger.next_to_decommission() is not None


def any_backup_turn(ledger: Ledger) -> bool:
    """Return whether it is an instance's turn in a backup, a test restore or a check."""
    return bool(ledger.turns)


def any_move(ledger: Ledger) -> bool:
    """Return whether a move has a record, even if that move has ended."""
    return bool(ledger.moves)


def any_update(ledger: Ledger) -> bool:
    """Return whether an update or the first deployment is incomplete."""
    return ledger.deployed_config_id != ledger.target_id


def _hostname(pod: Pod) -> str:
    return pod.reservation.hostname if pod.reservation else ""


def _live_one_off_tasks(records: ActivityRecords, pod: Pod) -> list[Task]:
    """Return the live tasks that end by themselves, such as a backup or a formatting task."""
    live_tasks = (task for task in pod.tasks if task.live)
    return [
        task
        for task in live_tasks
        if records.configs[pod.launched_with].pod(pod.type).ends(task.name)
    ]
