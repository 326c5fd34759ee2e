"""Follows one try of a backup or test restore in one pod instance, from its turn to its result.

A *run* is one execution of a backup plan. The plan's runner gives each instance its *turn* with
`begin_try`, and then calls `advance_try` in each step of the core. A try has three stages:

1. It waits. Its turn is in the ledger (the service's records in memory), and asks the core to
   launch the backup's task. With `snapshot: stop`, a check and the server's stop come first.
2. It has *begun*: the task was launched, or the server was stopped. Its time limit runs.
3. It has ended. Its result is stored, and its turn is removed.

In a result, `at` is when the turn was given, and `began` and `ended` are the times of stages 2 and
3, or 0 until then. A run's `rest` is None while the run gives turns, and afterwards the result code
for the instances that got none.

With `member` in svc.yml, one instance backs up for all. An instance in which that shell command
fails leaves the backup to another instance (result LEFT). A try whose result has the flag `anyone`
skips the command. `after` is the shell command that undoes the preparations for a backup, such as a
lock.

`blame_try_for_memory_kill` handles a server that runs out of memory because of a try. In all
functions, `book` gives access to the plan's settings and records, and `name` is the instance.
"""

from dataclasses import replace

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.backups import limits
from holdfast.core.backups.checks import BackupChecks, BackupCheckStatus
from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.tasks import clear_backoff, request_kill, task_of
from holdfast.core.instances.data_loss import duration
from holdfast.core.plans.backup_runs import task_run_of_try
from holdfast.core.records.backup_runs import BackupResult, BackupRun, InstanceResults, ResultCode
from holdfast.core.records.backup_turns import BackupTurn, RunId
from holdfast.core.records.causes import CauseCode, plain_cause
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.backup_end import (
    backup_end,
    backups_with_missed_after,
    missed_after_warning,
)
from holdfast.core.tasks.status import lacks_exit_message
from holdfast.mesos.messages import TaskState
from holdfast.service.model import ANY_MEMBER, TRIAL

BLAMED_SECONDS = 15.0
"""A server that runs out of memory up to this long after a failed try counts as killed by the try.

The kernel may kill the backup first, and Mesos the server a little later.
"""

EXIT_MESSAGE_SECONDS = 15.0
"""How long a try waits for its task's exit message, if only a reconciliation reported the end.

That message has the backup's id or the cause of the failure.
"""

_MAX_DROPPED_LAUNCHES = 2
"""While the server is stopped for a try, the try fails only after this many dropped launches."""

_NEVER_RAN_STATES = (TaskState.DROPPED, TaskState.GONE)
"""The states in which an ended task counts as never having run."""

_INVOLUNTARY_CAUSES = (
    CauseCode.ESSENTIAL_FAILED,
    CauseCode.POLICY_REPLACE,
    CauseCode.MARKED_GONE,
    CauseCode.FAILED_OVER,
)
"""The causes of a stop or a replacement that follow from a failure, and not from a request."""


def begin_try(book: RunBook, name: str, run: BackupRun, now: float) -> None:
    """Give the instance its turn in the run, and store a running result."""
    results = book.results_of(name)
    previous = run.result(results)
    try_number = previous.tries + 1
    task = task_of(book.ledger, name, book.task_name)
    if task is not None:
        # A launch is marked with its plan, run and try number. Never reuse the mark of the task's
        # last launch, or the end of that launch would count as the end of this try.
        last_launch = RunId.of(task)
        if last_launch.plan == book.plan and last_launch.number == run.number:
            try_number = max(try_number, last_launch.attempt + 1)
    result = BackupResult(
        run.number,
        ResultCode.RUNNING,
        tries=try_number,
        at=now,
        backup_id=run.backup_id,
        anyone=previous.anyone,
    )
    book.put_result(results, result)
    clear_backoff(book.ledger, name, book.task_name)
    set_turn(book, name, result)


def set_turn(book: RunBook, name: str, result: BackupResult) -> None:
    """Put the try's turn into the ledger. The core launches the task once for it."""
    overrides = book.overrides
    # The operator's parameters are stored in the plan's overrides, but only for the latest run.
    parameters = dict(overrides.parameters) if overrides.run == result.run else {}
    if result.anyone:
        parameters[ANY_MEMBER] = "true"
    if result.backup_id:
        parameters[TRIAL] = result.backup_id  # the backup that a test restore reads
    task_run = task_run_of_try(book.plan, result)
    turn = BackupTurn(book.task_name, task_run, result.deadline, parameters, seconds=book.timeout)
    book.ledger.set_turn(name, book.plan, turn)


def _launched_task(book: RunBook, name: str, result: BackupResult) -> Task | None:
    """Return the backup's task if its last launch was for this try; otherwise None."""
    task = task_of(book.ledger, name, book.task_name)
    return (
        task if task is not None and task.plan_run == task_run_of_try(book.plan, result) else None
    )


def advance_try(
    book: RunBook, checks: BackupChecks, name: str, last_active_at: float, now: float
) -> None:
    """Record the progress of the instance's running try, and end the try if it is over.

    `last_active_at` is when any try of the plan was last at work. A try that has not begun may be
    held up by another one, for example because only one server may be down. So its time limit for
    beginning counts from `last_active_at`.
    """
    result = book.results_of(name).running
    assert result is not None
    task = _launched_task(book, name, result)
    is_server_stopped = book.stops_server and is_stopped_for_backup(book.ledger.pods.get(name))
    if not result.began and (task is not None or is_server_stopped):
        result = _mark_as_begun(book, name, result, task, now)
        checks.forget(name, of_restores=False)
    if result.began:
        _advance_begun_try(book, name, result, task, is_server_stopped, now)
    else:
        _advance_waiting_try(book, checks, name, result, last_active_at, now)


def _mark_as_begun(
    book: RunBook, name: str, result: BackupResult, task: Task | None, now: float
) -> BackupResult:
    """Store and return the result with its start and its deadline."""
    began = task.launched_at if task is not None else now
    result = replace(result, began=began, deadline=began + book.timeout)
    if book.stops_server and book.backup.member and task is None:
        # The check before the stop has run `member`, which may need the server. So the task must
        # skip that command. A task that is launched already runs the command itself.
        result = replace(result, anyone=True)
    book.put_result(book.results_of(name), result)
    set_turn(book, name, result)
    return result


def _advance_begun_try(
    book: RunBook,
    name: str,
    result: BackupResult,
    task: Task | None,
    is_server_stopped: bool,
    now: float,
) -> None:
    """End the try if its task has ended, has vanished or is unreachable, or if its time is up.

    `task` is None if the task was not launched for this try. That is normal while the server stops.
    Otherwise the task has vanished, because the instance got a new record.
    """
    # Only a reconciliation has reported the end. Wait for the update that has the result.
    if task is not None and lacks_exit_message(task):
        wait_until = min(task.since + EXIT_MESSAGE_SECONDS, result.deadline)
        if now < wait_until:
            return
    if task is not None and task.dead:
        # While the server is down anyway, the core repeats a launch that Mesos has dropped.
        may_relaunch = (
            task.state is TaskState.DROPPED and task.failure_count < _MAX_DROPPED_LAUNCHES
        )
        if not (is_server_stopped and may_relaunch):
            _on_task_ended(book, name, result, task, now)
        elif now >= result.deadline:
            _time_out(book, name, result, now)
    elif now >= result.deadline:
        _time_out(book, name, result, now)
    elif task is None and not is_server_stopped:
        _on_task_vanished(book, name, result, now)
    elif task is not None and task.uncertain and now - task.since >= limits.UNREACHABLE_SECONDS:
        _give_up_unreachable(book, name, result, now)


def _advance_waiting_try(
    book: RunBook,
    checks: BackupChecks,
    name: str,
    result: BackupResult,
    last_active_at: float,
    now: float,
) -> None:
    """End a try that has not begun, if it cannot or should not begin any more.

    Before a server is stopped for its backup, a check on the agent tries the repository and runs
    `member`. `answer` is the result of that check, if there is one. The first case decides:

    1. `member` has declined in the check: the backup is left to another instance.
    2. The check has failed: the try fails, and the server keeps running.
    3. The instance is down or the plan is paused, and the run goes on: the instance waits again.
    4. The same in a closed run, or another instance has made the backup: the turn ends.
    5. The try has waited too long for its stop or its launch: it fails.
    """
    run = book.log.run(result.run)
    assert run is not None
    answer = checks.existing_answer(name, book.backup.name) if book.stops_server else None
    down_reason = book.why_down(name)
    if down_reason and answer is not None and answer.failure_code is FailureCode.UNDECIDED:
        answer = None  # the check could not run, and is repeated when the instance serves
    cannot_begin = bool(down_reason) or book.is_paused
    run_gives_turns = run is book.log.latest and run.rest is None

    if answer is not None and answer.failure_code is FailureCode.LEFT_TO_ANOTHER:
        checks.forget(name, of_restores=False)
        _finish(book, name, replace(result, code=ResultCode.LEFT, ended=now))
    elif (
        answer is not None
        and answer.status is BackupCheckStatus.NO
        and answer.failure_code is not None
    ):
        checks.forget(name, of_restores=False)
        _fail(book, name, result, answer.failure_code, f"it was not stopped: {answer.message}", now)
    elif cannot_begin and run_gives_turns:
        # The instance goes back into the queue, and this try does not count.
        _end_turn(book, name, replace(result, code=ResultCode.WAITING, tries=result.tries - 1))
    elif cannot_begin or run.rest is ResultCode.LEFT:
        if run.rest is ResultCode.LEFT:  # another instance has done the work for all
            code = ResultCode.LEFT
        else:
            code = ResultCode.DOWN if down_reason else ResultCode.CANCELLED
        _end_turn(book, name, replace(result, code=code, ended=now, message=down_reason or ""))
    elif now - max(result.at, last_active_at) >= limits.max_wait_for_start(run):
        problem = "it was not allowed to stop" if book.stops_server else "its task was not launched"
        message = f"{problem} for {duration(limits.max_wait_for_start(run))}"
        _fail(book, name, result, FailureCode.TIMED_OUT, message, now)


def _time_out(book: RunBook, name: str, result: BackupResult, now: float) -> None:
    """Kill the task of a try that has passed its deadline, and fail the try."""
    message = f"it was not complete after {duration(result.deadline - result.began)} (`timeout`)"
    if _launched_task(book, name, result) is not None:
        request_kill(book.ledger, name, book.task_name, message, now)
        # The task knows the deadline too. If `after` had ended, the task would have ended itself.
        if book.backup.after and not book.is_test_restore:
            message += f". `after` has NOT ended, so {name} may still be locked or paused"
    _fail(book, name, result, FailureCode.TIMED_OUT, message, now)


def _give_up_unreachable(book: RunBook, name: str, result: BackupResult, now: float) -> None:
    request_kill(book.ledger, name, book.task_name, "its agent was unreachable", now)
    message = "its agent is unreachable"
    if book.backup.after and not book.is_test_restore:
        message += f". {missed_after_warning(book.backup.name, name)}"
    _fail(book, name, result, FailureCode.OTHER, message, now)


def cancel_try(book: RunBook, name: str, code: ResultCode, reason: str, now: float) -> None:
    """End the instance's running try with `code`, and kill its task. That is no failure."""
    result = book.results_of(name).running
    assert result is not None
    if _launched_task(book, name, result) is not None:
        request_kill(book.ledger, name, book.task_name, reason, now)
    _end_turn(book, name, replace(result, code=code, ended=now, message=reason))


def _on_task_vanished(book: RunBook, name: str, result: BackupResult, now: float) -> None:
    """End a try whose task is no longer in the instance's record."""
    message = "the instance was restarted or replaced"
    if _was_replaced_on_request(book, name, since=result.began):
        _interrupt(book, name, result, message, now)
    else:
        _fail(book, name, result, FailureCode.STOPPED, message, now)


def _was_replaced_on_request(book: RunBook, name: str, since: float) -> bool:
    """Return whether the instance has left a reservation since then, and not after a failure."""
    # A retired reservation is one that its instance has left, at the time `at`.
    for retired in book.ledger.retired.values():
        cause = retired.reason.code
        # HALF_COPY is the abandoned target of a move. The instance never ran there.
        if retired.pod != name or cause is CauseCode.HALF_COPY:
            continue
        if retired.at >= since and cause not in _INVOLUNTARY_CAUSES:
            return True
    return False


def _was_stopped_on_request(task: Task) -> bool:
    """Return whether the task ended by a voluntary stop, and not by a failure."""
    if task.stop_cause is None or task.stop_cause.code in _INVOLUNTARY_CAUSES:
        return False
    ended_by_failure = task.last_failure is not None and task.last_failure.at == task.since
    return not ended_by_failure


def _interrupt(book: RunBook, name: str, result: BackupResult, message: str, now: float) -> None:
    """End a try that was stopped on request, for example by `pod restart`. That is no failure.

    The instance waits for another turn, unless its server would have to stop a second time.
    """
    run = book.log.run(result.run)
    assert run is not None
    if result.failure_code:  # the server had already run out of memory during this try
        _fail(book, name, result, FailureCode.STOPPED, message, now)
    elif run.rest is None and not book.stops_server:
        waiting = BackupResult(result.run, ResultCode.WAITING, result.tries, anyone=result.anyone)
        _end_turn(book, name, waiting)
    else:
        code = run.rest or ResultCode.CANCELLED
        _end_turn(book, name, replace(result, code=code, ended=now, message=message))


def _on_task_ended(book: RunBook, name: str, result: BackupResult, task: Task, now: float) -> None:
    """End the try with the outcome that its task has reported.

    1. The task has failed or was stopped: the try fails, or is only interrupted after a request.
    2. A test restore has succeeded: VERIFIED.
    3. The task has made a backup: MADE. Each success has made one, unless `member` was asked.
    4. The task has succeeded without a backup, because `member` declined: LEFT.
    """
    end = backup_end(task)
    if end.caveats:  # warnings, which a success may have too
        result = replace(result, caveats=end.caveats, message=end.description)
    if end.failure_code is not None:
        # A stop that kept `after` from running counts as a failure, so that operators see it.
        if _was_stopped_on_request(task) and not _missed_after_suffix(book, name):
            _interrupt(book, name, result, end.description, now)
        else:
            message = _out_of_memory_message(book) if end.killed_server else end.description
            never_ran = task.state in _NEVER_RAN_STATES
            _fail(book, name, result, end.failure_code, message, now, never_ran)
    elif book.is_test_restore:
        _finish(book, name, replace(result, code=ResultCode.VERIFIED, ended=now))
    elif end.made_backup or result.anyone or not book.backup.member:
        _finish(book, name, replace(result, code=ResultCode.MADE, ended=now, backup_id=end.id))
    else:
        _finish(book, name, replace(result, code=ResultCode.LEFT, ended=now))


def _fail(
    book: RunBook,
    name: str,
    result: BackupResult,
    failure_code: FailureCode,
    message: str,
    now: float,
    never_ran: bool = False,
) -> None:
    """End the try as failed, and plan a retry if the run allows one.

    `never_ran` says that the task was launched, but did not start.
    """
    code = ResultCode.TIMED_OUT if failure_code is FailureCode.TIMED_OUT else ResultCode.FAILED
    failed = replace(result, code=code, ended=now, failure_code=int(failure_code), message=message)
    if result.failure_code == FailureCode.OUT_OF_MEMORY:
        # The server ran out of memory before the task ended. Keep that as the cause.
        failed = replace(failed, failure_code=result.failure_code, message=result.message)
    if result.began and _launched_task(book, name, result) is not None:
        failed = replace(failed, message=failed.message + _missed_after_suffix(book, name))

    # A run stops a server only once. The exception is a first try whose task never ran.
    has_used_its_stop = book.stops_server and result.began and not (never_ran and result.tries == 1)
    run = book.log.latest
    if run is not None and run.number == result.run and run.rest is None and not has_used_its_stop:
        pause = limits.pause_before_retry(
            run, FailureCode(failed.failure_code), result.tries, book.is_test_restore
        )
        if pause is not None:
            # In this state, `deadline` is the time of the next try.
            failed = replace(failed, code=ResultCode.RETRYING, deadline=now + pause)
    _finish(book, name, failed)


def _finish(book: RunBook, name: str, result: BackupResult) -> None:
    """Store the outcome of a try, with its consequences for later tries, and end the turn."""
    results = replace(book.results_of(name), last=result)
    # `last` is the last try, and `good` the last success. A test of a backup that an operator has
    # chosen does not become `good`, because that backup may be an old one.
    is_test_of_chosen_backup = book.is_test_restore and result.backup_id
    if result.code.is_good and not is_test_of_chosen_backup:
        results = replace(results, good=result)
    # Remember the amount of memory that was too little. The schedule does not try again with it.
    if result.failure_code == FailureCode.OUT_OF_MEMORY:
        results = replace(results, killed_at_mb=book.memory_mb(name))
    elif result.code.is_good:
        results = replace(results, killed_at_mb=0.0)
    if book.stops_server and result.began:
        results = _with_rest_after_stop(results, result)
    book.put_result(results, result)
    book.ledger.set_turn(name, book.plan, None)
    clear_backoff(book.ledger, name, book.task_name)


def _with_rest_after_stop(results: InstanceResults, result: BackupResult) -> InstanceResults:
    """Return the results with the time until which the schedule does not stop the server again."""
    has_failed = result.failure_code and not result.code.is_good
    # `in_vain` counts the stops in a row that gave no backup.
    failed_stops = results.in_vain + 1 if has_failed else 0
    rest_seconds = limits.rest_after_stop(result.ended - result.began, failed_stops)
    may_get_another_turn = result.code in (ResultCode.RETRYING, ResultCode.LEFT)
    rests_until = 0.0 if may_get_another_turn else result.ended + rest_seconds
    return replace(results, in_vain=failed_stops, rests_until=rests_until)


def _end_turn(book: RunBook, name: str, result: BackupResult) -> None:
    """Store a result that is neither a success nor a failure, and end the turn."""
    book.put_result(book.results_of(name), result)
    book.ledger.set_turn(name, book.plan, None)


def blame_try_for_memory_kill(book: RunBook, name: str) -> None:
    """Name the try as the cause if a server of the instance ran out of memory during the try.

    The server and the backup's task share the memory of one container. Both the server's record and
    the try's result get a message that says which setting to raise.
    """
    results = book.results_of(name)
    pod = book.ledger.pods.get(name)
    result = results.running or results.last
    # A try that has not begun, or for which the server is stopped, cannot have killed the server.
    if pod is None or result is None or not result.began or book.stops_server:
        return
    # A try that has ended without a failure is not blamed.
    if result.ended and not result.failure_code:
        return
    message = _out_of_memory_message(book)
    for task in pod.tasks:
        if not _is_server_killed_during(book, task, result):
            continue
        if task.message == plain_cause(message):
            continue  # an earlier call has handled this failure
        assert task.last_failure is not None
        failure = replace(task.last_failure, text=message)
        pod = pod.with_task(replace(task, last_failure=failure, message=plain_cause(message)))
        book.ledger.put_pod(pod)
        blamed = replace(result, failure_code=int(FailureCode.OUT_OF_MEMORY), message=message)
        if result.ended:  # make the failure final, which cancels a planned retry
            blamed = replace(blamed, message=message + _missed_after_suffix(book, name))
            _finish(book, name, replace(blamed, code=ResultCode.FAILED, deadline=0.0))
        else:
            book.put_result(book.results_of(name), blamed)


def _is_server_killed_during(book: RunBook, task: Task, result: BackupResult) -> bool:
    """Return whether the task is a server that died for lack of memory during the try."""
    failure = task.last_failure
    if (
        task.name == book.task_name
        or failure is None
        or failure.kind is not FailureKind.OUT_OF_MEMORY
    ):
        return False
    if not task.dead or failure.at < result.began:
        return False
    if result.ended and failure.at > result.ended + BLAMED_SECONDS:
        return False
    is_other_backup = any(spec.name == task.name and spec.backup for spec in book.pod_spec.tasks)
    return not is_other_backup


def _missed_after_suffix(book: RunBook, name: str) -> str:
    """Return the sentence to append if the backup's last task could not run `after`; else ""."""
    pod = book.ledger.pods.get(name)
    missed = backups_with_missed_after(pod, book.ledger.spec_of(pod)) if pod is not None else ()
    return "".join(f". {warning}" for task, warning in missed if task.name == book.task_name)


def _out_of_memory_message(book: RunBook) -> str:
    consequence = "" if book.stops_server else ", and its server was killed"
    return (
        f"the instance exceeded its memory limit while {book.plan} ran{consequence}:"
        f" raise `backups.{book.backup.name}.memory` in svc.yml"
    )
