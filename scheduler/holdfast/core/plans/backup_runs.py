"""Turns the stored results of a backup run into statuses and messages for operators.

A *run* is one execution of a backup, or of its test restores. The runs of a backup are numbered.
In a run each pod instance gets a *turn*, in which its backup task is launched, and ends with a
`BackupResult`. The API shows these results directly, and `derive_backup.py` shows them as plan
steps.

A backup can be set up so that one instance makes it for all. The other instances then have the
result LEFT ("left to another instance"). A run may also cover only a single instance.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from holdfast.agent.backup.rules.caveats import Caveat, caveats_in
from holdfast.core.records.backup_runs import (
    AllResults,
    BackupResult,
    BackupRun,
    BackupRunLog,
    ResultCode,
)
from holdfast.core.records.backup_turns import RunId
from holdfast.core.records.plan import PlanStatus

_POSTPONED = (ResultCode.BUSY, ResultCode.SUPERSEDED)
"""An instance with one of these results has had no turn. It gets its turn in the next run."""

_RESULT_MESSAGES = {
    ResultCode.VERIFIED: "its test restore has passed",
    ResultCode.LEFT: "it is left to another instance",
    ResultCode.FAILED: "it failed",
    ResultCode.TIMED_OUT: "it timed out",
    ResultCode.RETRYING: "it failed, and is tried again",
    ResultCode.DOWN: "it was skipped",
    ResultCode.BUSY: "it was skipped",
    ResultCode.FORCED: "it was skipped: the step was marked as complete",
    ResultCode.SUPERSEDED: "the next run began before its turn",
    ResultCode.CANCELLED: "it was cancelled",
}
"""The beginning of the message for each result. The message for MADE names the backup instead."""

CAVEAT_MESSAGES = {
    Caveat.OTHER: "something is amiss",
    Caveat.LINKS_LEAD_OUT: "links lead out of the volumes, and their data is NOT in the backup",
    Caveat.KEEP_FAILED: "`keep` cannot remove old backups, so the repository grows",
    Caveat.PRUNE_FAILED: "`prune` failed or did not run, so archived logs grow",
    Caveat.NO_ROOM_FREED: "removed backups still take their room in the repository",
    Caveat.OLDER_DAMAGED: "older backups are or may be damaged or gone, see `holdfast backup list`",
    Caveat.NOTES_DROPPED: "some of its notes are not in the manifest",
    Caveat.ATTRIBUTES_LOST: "files lack extended attributes or ACLs that they had",
    Caveat.LINE_FAILED: "a line of a command failed and the shell went on, so data may be MISSING",
    Caveat.MUCH_SMALLER: "it has far less data than an earlier one, so data may have been LOST",
    Caveat.SERVER_KILLED: "a task was killed or has ended, so files may be HALF WRITTEN",
    Caveat.LEFT_RUNNING: "processes of `restore` were killed, so data may be MISSING",
    Caveat.REPOSITORY_ON_AGENT: "the repository would be LOST together with the agent's data",
    Caveat.MAY_LACK_WRITES: "writes that were committed before it began may be MISSING",
    Caveat.INPUT_LEFT: "`restore` ended before it had read all, so data may be MISSING",
    Caveat.RESTORED_PARTLY: "data is or may be LEFT OUT",
    Caveat.RESTORED_NOTHING: "`restore` has brought NO data back",
    Caveat.OTHER_HOSTNAME: "the host name has changed, so a server such as RabbitMQ starts EMPTY",
}
"""The message for each caveat. A caveat is a warning about a backup or restore that succeeded.

The messages are fixed here, because the last line of the task's output may be cut or masked.
"""


def describe_caveats(caveat_bits: int, details: str) -> str:
    """Return a warning for each caveat in the bit mask, followed by the task's own `details`."""
    sentences = [
        f"WARNING {caveat.code}: {CAVEAT_MESSAGES[caveat]}" for caveat in caveats_in(caveat_bits)
    ]
    last_sentence = details.removesuffix(".")
    if last_sentence:
        sentences.append(last_sentence)
    return ". ".join(sentences)


def describe_backup_result(result: BackupResult) -> str:
    """Return the message for a result. It is "" while the instance waits or its task runs."""
    details = result.message
    summary = _RESULT_MESSAGES.get(result.code, "")
    if result.code is ResultCode.MADE:
        summary = f"backup {result.backup_id}" if result.backup_id else "its backup was made"
    if result.code.is_good:
        if result.caveats:
            return f"{summary}. {describe_caveats(result.caveats, details)}"
        return summary
    if summary and details and result.code is not ResultCode.FORCED:
        return f"{summary}: {details}"
    return summary


class RunOutcome(NamedTuple):
    """The summary of the results of all instances in one run."""

    results: Mapping[str, BackupResult]
    """The result of each instance, by its name."""
    is_over: bool
    """Whether the outcome is final: the run has succeeded, or no instance can still succeed."""
    successful: bool
    """Whether all instances have succeeded, or one instance whose backup has the data of all."""

    def failed_instances(self) -> Iterator[tuple[str, BackupResult]]:
        """Yield the name and result of each instance that has made the run fail.

        An instance that left the backup to another instance is only named if no other has failed.
        """
        if not self.is_over or self.successful:
            return
        failed = [(name, res) for name, res in self.results.items() if not res.code.is_good]
        failed_itself = [(name, res) for name, res in failed if res.code is not ResultCode.LEFT]
        yield from failed_itself or failed


def summarize_run(results: Mapping[str, BackupResult], for_all: bool) -> RunOutcome:
    """Summarize the results of a run.

    `for_all` means that the backup of one instance has the data of all, so one success is enough.
    """
    successes = [result.code.is_good for result in results.values()]
    successful = any(successes) if for_all else all(successes)
    is_over = successful or not any(result.code.is_open for result in results.values())
    return RunOutcome(results, is_over, successful)


def result_since(
    log: BackupRunLog, results: AllResults, number: int, name: str
) -> BackupResult | None:
    """Return the result of the instance `name` in the run `number`, or in a later run instead.

    A client that waits for a run polls this. A later success counts as a success. If the instance
    had no turn in the run, its next turn counts. Return None if the run omits the instance.

    For example, `db-1` was busy during run 4, and has made a backup in run 5. The result for run 4
    is then that backup.

    A run for a single instance only counts by its own result. And a test restore of one named
    backup never stands in for another run.
    """
    history = results.get((log.plan, name))  # The instance's results in this plan's runs.
    run = log.run(number)  # None if the run is too old to be in the log.
    if run is not None and not run.covers(name):
        return None
    if run is not None and run.only:  # `only` names the single instance that the run covers.
        return run.result(history)

    # A success in this run or in a later run decides.
    result = history.of_run(number) if history is not None else None
    if result is not None and result.code.is_good:
        return result
    last_success = history.good if history is not None else None
    if last_success is not None and last_success.run >= number:
        return last_success
    # Without a result of its own, the instance gets the run's default result.
    if result is None:
        result = (
            run.result(history) if run is not None else BackupResult(number, ResultCode.SUPERSEDED)
        )

    # If the instance had no turn, its next turn counts. For a run that has left the log, take the
    # instance's last finished try. Then go through the later runs of the log.
    if run is None and result.code in _POSTPONED:
        last_try = history.last if history is not None else None
        if last_try is not None and last_try.run > number:
            result = last_try
    for later_run in log.runs:
        if result.code not in _POSTPONED:
            break
        if later_run.number > result.run and later_run.covers(name) and not later_run.backup_id:
            result = later_run.result(history)
    return result


def step_state(
    run: BackupRun, result: BackupResult, summary: RunOutcome
) -> tuple[PlanStatus | None, str]:
    """Return the status and the message of the plan step for one instance's result.

    The status is None if the instance waits for its turn or has its turn. The result alone does not
    determine the status then.
    """
    message = describe_backup_result(result)
    if result.code.is_good or result.code is ResultCode.FORCED or summary.successful:
        return PlanStatus.COMPLETE, message or _RESULT_MESSAGES[ResultCode.LEFT]
    if result.code in (ResultCode.RUNNING, ResultCode.WAITING):
        return None, ""
    # `rest` is the result that the run gives to all instances without a result of their own.
    is_run_cancelled = run.rest is ResultCode.CANCELLED
    if result.code is ResultCode.CANCELLED and is_run_cancelled:
        return PlanStatus.PENDING, message
    if result.code is ResultCode.LEFT and not summary.is_over:
        return PlanStatus.COMPLETE, message
    # A client that watches a plan takes a step in ERROR for the end of the plan. So a failed step
    # is DELAYED until the run is over.
    status = PlanStatus.ERROR if summary.is_over else PlanStatus.DELAYED
    return status, message


def task_run_of_try(plan: str, result: BackupResult) -> str:
    """Return the `Task.plan_run` that marks the task of the result's latest try."""
    return str(RunId(plan, result.run, result.tries))
