"""Reads from the records whether an operation is under way for an instance.

Each sign returns a sentence, in which `{it}` stands for the instance, or "" if it does not apply.
The functions `any_...` answer for the whole service, without a loop over its instances.
"""

from collections.abc import Container, Mapping, Sequence
from typing import Protocol

from holdfast.core.instances.ownership import is_ours, may_be_given_back
from holdfast.core.instances.pod_plans import LEAVE, leave_steps
from holdfast.core.records.causes import RESIZES
from holdfast.core.records.leading import Switchover
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import ENDED, MovePhase
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.runs import AllResults
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.records.stored_service import StoredService
from holdfast.service.instance_names import type_of
from holdfast.service.model import trial_plan


class Records(StoredService, Protocol):
    """What signs read. Both the ledger and the view have it."""

    @property
    def target_id(self) -> str: ...
    @property
    def paused(self) -> Container[str]: ...
    @property
    def cordons(self) -> Container[str]: ...
    @property
    def evacuations(self) -> Container[str]: ...
    @property
    def switchovers(self) -> Sequence[Switchover]: ...
    @property
    def results(self) -> AllResults: ...
    @property
    def announced(self) -> Mapping[str, Mapping[str, str]]: ...


def decommission(records: Records, pod: Pod) -> str:
    stays = any(spec.type == pod.type and pod.index < spec.count for spec in records.service.pods)
    return "" if stays else "{it} is being decommissioned"


def last_steps(records: Records, pod: Pod) -> str:
    for task in _jobs(records, pod):
        # Its `run` is cleared once the instance is wanted again.
        steps = leave_steps(records.service, pod) if task.run in (LEAVE, "") else ()
        if any(task.name in step for step in steps):
            which = "its" if decommission(records, pod) else "a cancelled"
            return (
                f"{task.name} of {pod.name} must end first, which {which} decommission has started"
            )
    return ""


def restore(records: Records, pod: Pod) -> str:
    return "{it} is being restored" if pod.source else ""


def replace(records: Records, pod: Pod) -> str:
    return "{it} is being replaced" if pod.replaced and not pod.source else ""


def backup(records: Records, pod: Pod) -> str:
    for task, (_, spec) in records.service.backups.items():
        for plan in (task, trial_plan(spec.name)):
            if (results := records.results.get((plan, pod.name))) and results.running:
                return f"{plan} of {pod.name} is under way"
    return ""


def backup_stop(records: Records, pod: Pod) -> str:
    return "{it} is stopped for a backup" if is_stopped_for_backup(pod) else ""


def stop(records: Records, pod: Pod) -> str:
    return f"{{it}} is being stopped: {pod.stopping}" if pod.stopping else ""


def job(records: Records, pod: Pod) -> str:
    names = [task.name for task in _jobs(records, pod) if not task.paused]
    return f"the task {names[0]} of {pod.name} must finish first" if names else ""


def preparation(records: Records, pod: Pod) -> str:
    names = [task.name for task in _jobs(records, pod) if not (task.run or task.paused)]
    prepares = names and not last_steps(records, pod)
    return f"{names[0]} of {pod.name} is preparing data and must finish first" if prepares else ""


def manual_job(records: Records, pod: Pod) -> str:
    """Unlike a backup or an automatic plan, such a task need not survive an interruption."""
    for task in _jobs(records, pod):
        plan = task.run.rpartition("/")[0]
        is_backup = records.configs[pod.launched_with].pod(pod.type).task(task.name).backup
        if plan and plan not in records.service.triggered and not (is_backup or task.paused):
            return f"{task.name} of {pod.name} must finish first, which plan {plan} has started"
    return ""


def pause(records: Records, pod: Pod) -> str:
    return "{it} is paused" if pod.name in records.paused else ""


def maintenance(records: Records, pod: Pod) -> str:
    host = _host(pod)
    return f"{{it}} is on {host}, which is in maintenance" if host in records.cordons else ""


def owed_restart(records: Records, pod: Pod) -> str:
    is_owed = pod.restart and pod.restart.code not in RESIZES
    return f"{{it}} is about to be restarted: {pod.restart}" if is_owed else ""


def resize(records: Records, pod: Pod) -> str:
    is_due = pod.restart and pod.restart.code in RESIZES
    return f"{{it}} is about to be restarted: {pod.restart}" if is_due else ""


def move(records: Records, pod: Pod) -> str:
    known = records.moves.get(pod.name)
    moves = (known and known.phase not in ENDED) or _host(pod) in records.evacuations
    return "{it} is about to stop for its move" if moves else ""


def move_stop(records: Records, pod: Pod) -> str:
    known = records.moves.get(pod.name)
    if known is None or known.phase is not MovePhase.STOPPED or known.offline:
        return ""
    step = "" if pod.data_outlives_agent else "the last pass of "
    return f"{{it}} is stopped for {step}its move to {known.target_host}"


def update(records: Records, pod: Pod) -> str:
    what = "update" if records.deployed else "deployment"
    return f"the {what} is not complete" if records.deployed != records.target_id else ""


def switchover(records: Records, pod: Pod) -> str:
    for each in records.switchovers:
        if each.is_running and type_of(each.former) == pod.type:
            return f"a switchover is under way: {each.words}"
    return ""


def adoption(records: Records, pod: Pod) -> str:
    return "the adoption of {it} is not finished" if may_be_given_back(pod) else ""


def old_scheduler(records: Records, pod: Pod) -> str:
    return "" if is_ours(pod) else "{it} is not adopted yet"


def any_decommission(ledger: Ledger) -> bool:
    return ledger.leaving() is not None


def any_backup_turn(ledger: Ledger) -> bool:
    """Return whether an instance has its turn for a backup, a test restore or a check."""
    return bool(ledger.turns)


def any_move(ledger: Ledger) -> bool:
    """Return whether a move has a record, even if that move has ended."""
    return bool(ledger.moves)


def any_update(ledger: Ledger) -> bool:
    return ledger.deployed != ledger.target_id


def _host(pod: Pod) -> str:
    return pod.reservation.hostname if pod.reservation else ""


def _jobs(records: Records, pod: Pod) -> list[Task]:
    """Return the live tasks that end by themselves."""
    live = (task for task in pod.tasks if task.live)
    return [t for t in live if records.configs[pod.launched_with].pod(pod.type).ends(t.name)]
