"""One try of one instance, from its turn to its result."""

from dataclasses import replace

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.core.backups import limits
from holdfast.core.backups.checks import BackupChecks, Verdict
from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.tasks import end_task, forgive, task_of
from holdfast.core.instances.data_loss import duration
from holdfast.core.plans.backup_runs import run_id
from holdfast.core.records.causes import CauseCode, reported
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.pods import Task
from holdfast.core.records.runs import Result, ResultCode, Run
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.records.turns import RunId, Turn
from holdfast.core.tasks.backup_end import after_not_run, backup_end, owing_after
from holdfast.core.tasks.status import lacks_words
from holdfast.mesos.messages import TaskState
from holdfast.service.model import ANY_MEMBER, TRIAL

BLAMED_SECONDS = 15.0
"""The kernel may end the backup first, and Mesos then the server: at most so much later."""

WORDS_SECONDS = 15.0
"""How long a result waits for the id or the cause, if a reconciliation has told of the end."""

_NEVER_RAN = (TaskState.DROPPED, TaskState.GONE)

_AFTER_FAULT = (
    *(CauseCode.ESSENTIAL_FAILED, CauseCode.POLICY_REPLACE),
    *(CauseCode.MARKED_GONE, CauseCode.FAILED_OVER),
)
"""Nobody has asked for a stop or a replacement with one of these causes."""


def begin(book: RunBook, name: str, run: Run, now: float) -> None:
    """Give the instance its turn."""
    known, task = book.known(name), task_of(book.ledger, name, book.task)
    before = run.result(known)
    tries = before.tries + 1
    if task is not None and (last := RunId.of(task))[:2] == (book.plan, run.number):
        tries = max(tries, last.attempt + 1)
    result = Result(
        run.number, ResultCode.RUNNING, tries, now, backup_id=run.backup_id, anyone=before.anyone
    )
    book.put(known, result)
    forgive(book.ledger, name, book.task)
    set_turn(book, name, result)


def set_turn(book: RunBook, name: str, result: Result) -> None:
    """Have the task launched for the try, unless it was."""
    orders = book.orders
    parameters = dict(orders.parameters) if orders.run == result.run else {}
    parameters |= {ANY_MEMBER: "true"} if result.anyone else {}
    parameters |= {TRIAL: result.backup_id} if result.backup_id else {}
    run = run_id(book.plan, result)
    turn = Turn(book.task, run, result.deadline, parameters, seconds=book.timeout)
    book.ledger.set_turn(name, book.plan, turn)


def _launched(book: RunBook, name: str, result: Result) -> Task | None:
    task = task_of(book.ledger, name, book.task)
    return task if task is not None and task.run == run_id(book.plan, result) else None


def follow(book: RunBook, checks: BackupChecks, name: str, at_work: float, now: float) -> None:
    """Note how far the try of the instance is, and end it at its deadline.

    `at_work` is when another instance was last at work, which may be why this one has not begun.
    """
    ledger, result = book.ledger, book.known(name).running
    assert result is not None
    task = _launched(book, name, result)
    stopped = book.stops and is_stopped_for_backup(ledger.pods.get(name))
    if not result.began and (task is not None or stopped):
        began = task.launched if task is not None else now
        result = replace(result, began=began, deadline=began + book.timeout)
        # The check has asked `member`, which may need the server. A task from before asks itself.
        if book.stops and book.backup.member and task is None:
            result = replace(result, anyone=True)
        book.put(book.known(name), result)
        set_turn(book, name, result)
        checks.forget(name, of_restores=False)
    if not result.began:
        _wait(book, checks, name, result, at_work, now)
    elif task and lacks_words(task) and now < min(task.since + WORDS_SECONDS, result.deadline):
        return
    elif task is not None and task.dead:
        # While the server is down anyway, a launch that was dropped is repeated.
        if not (stopped and task.state is TaskState.DROPPED and task.failures < 2):
            _ended(book, name, result, task, now)
        elif now >= result.deadline:
            _time_out(book, name, result, now)
    elif now >= result.deadline:
        _time_out(book, name, result, now)
    elif task is None and not stopped:
        _replaced(book, name, result, now)
    elif task is not None and task.uncertain and now - task.since >= limits.UNREACHABLE_SECONDS:
        end_task(ledger, name, book.task, "its agent was unreachable", now)
        words = "its agent is unreachable"
        if book.backup.after and not book.verifies:
            words += f". {after_not_run(book.backup.name, name)}"
        _fail(book, name, result, Trouble.OTHER, words, now)


def _wait(
    book: RunBook, checks: BackupChecks, name: str, result: Result, at_work: float, now: float
) -> None:
    """It has its turn, but has neither been stopped nor has the task been launched."""
    run, latest = book.log.run(result.run), book.log.latest
    assert run is not None
    answer = checks.known(name, book.backup.name) if book.stops else None
    why = book.why_down(name)
    if why and answer is not None and answer.trouble is Trouble.UNDECIDED:
        answer = None  # it is checked again when it serves
    if answer is not None and answer.trouble is Trouble.LEFT_TO_ANOTHER:
        checks.forget(name, of_restores=False)
        _finish(book, name, replace(result, code=ResultCode.LEFT, ended=now))
    elif answer is not None and answer.verdict is Verdict.NO and answer.trouble is not None:
        checks.forget(name, of_restores=False)
        _fail(book, name, result, answer.trouble, f"it was not stopped: {answer.words}", now)
    elif (why or book.is_paused) and run is latest and run.rest is None:
        _put(book, name, replace(result, code=ResultCode.WAITING, tries=result.tries - 1))
    elif why or book.is_paused or run.rest is ResultCode.LEFT:
        code = ResultCode.DOWN if why else ResultCode.CANCELLED
        code = ResultCode.LEFT if run.rest is ResultCode.LEFT else code
        _put(book, name, replace(result, code=code, ended=now, words=why))
    elif now - max(result.at, at_work) >= limits.wait_for_start(run):
        what = "it was not allowed to stop" if book.stops else "its task was not launched"
        words = f"{what} for {duration(limits.wait_for_start(run))}"
        _fail(book, name, result, Trouble.TIMED_OUT, words, now)


def _time_out(book: RunBook, name: str, result: Result, now: float) -> None:
    words = f"it was not complete after {duration(result.deadline - result.began)} (`timeout`)"
    if _launched(book, name, result) is not None:
        end_task(book.ledger, name, book.task, words, now)
        if book.backup.after and not book.verifies:  # or the task would have ended by itself
            words += f". `after` has NOT ended, so {name} may still be locked or paused"
    _fail(book, name, result, Trouble.TIMED_OUT, words, now)


def cancel(book: RunBook, name: str, code: ResultCode, why: str, now: float) -> None:
    """End the try of the instance because an operator or the policy wants that."""
    result = book.known(name).running
    assert result is not None
    if _launched(book, name, result) is not None:
        end_task(book.ledger, name, book.task, why, now)
    _put(book, name, replace(result, code=code, ended=now, words=why))


def _replaced(book: RunBook, name: str, result: Result, now: float) -> None:
    """The instance no longer has the task of the try."""
    words = "the instance was restarted or replaced"
    left = (each for each in book.ledger.retired.values() if each.pod == name)
    left = (each for each in left if each.reason.code is not CauseCode.HALF_COPY)
    if any(each.at >= result.began and each.reason.code not in _AFTER_FAULT for each in left):
        _break_off(book, name, result, words, now)
    else:
        _fail(book, name, result, Trouble.STOPPED, words, now)


def _was_asked_to_stop(task: Task) -> bool:
    has_failed = task.failed is not None and task.failed.at == task.since
    return task.stopping is not None and task.stopping.code not in _AFTER_FAULT and not has_failed


def _break_off(book: RunBook, name: str, result: Result, words: str, now: float) -> None:
    """End a try that was stopped on request, which is no failure. The instance waits for another
    turn, unless its server would be stopped a second time."""
    run = book.log.run(result.run)
    assert run is not None
    if result.trouble:  # its server has run out of memory before
        _fail(book, name, result, Trouble.STOPPED, words, now)
    elif run.rest is None and not book.stops:
        waiting = Result(result.run, ResultCode.WAITING, result.tries, anyone=result.anyone)
        _put(book, name, waiting)
    else:
        code = run.rest or ResultCode.CANCELLED
        _put(book, name, replace(result, code=code, ended=now, words=words))


def _ended(book: RunBook, name: str, result: Result, task: Task, now: float) -> None:
    end = backup_end(task)
    if end.caveats:
        result = replace(result, caveats=end.caveats, words=end.words)
    if end.trouble is not None and _was_asked_to_stop(task) and not _after_owed(book, name):
        _break_off(book, name, result, end.words, now)
    elif end.trouble is not None:
        words = _took_memory(book) if end.took_server else end.words
        _fail(book, name, result, end.trouble, words, now, task.state in _NEVER_RAN)
    elif book.verifies:
        _finish(book, name, replace(result, code=ResultCode.VERIFIED, ended=now))
    elif end.made or result.anyone or not book.backup.member:
        _finish(book, name, replace(result, code=ResultCode.MADE, ended=now, backup_id=end.id))
    else:
        _finish(book, name, replace(result, code=ResultCode.LEFT, ended=now))


def _fail(
    book: RunBook,
    name: str,
    result: Result,
    trouble: Trouble,
    words: str,
    now: float,
    never_ran: bool = False,
) -> None:
    code = ResultCode.TIMED_OUT if trouble is Trouble.TIMED_OUT else ResultCode.FAILED
    failed = replace(result, code=code, ended=now, trouble=int(trouble), words=words)
    if result.trouble == Trouble.OUT_OF_MEMORY:  # the server's end came first
        failed = replace(failed, trouble=result.trouble, words=result.words)
    if result.began and _launched(book, name, result) is not None:
        failed = replace(failed, words=failed.words + _after_owed(book, name))
    run = book.log.latest
    was_stopped = book.stops and result.began and not (never_ran and result.tries == 1)
    if run is not None and run.number == result.run and run.rest is None and not was_stopped:
        pause = limits.pause_before_retry(run, Trouble(failed.trouble), result.tries, book.verifies)
        if pause is not None:
            failed = replace(failed, code=ResultCode.RETRYING, deadline=now + pause)
    _finish(book, name, failed)


def _finish(book: RunBook, name: str, result: Result) -> None:
    """Store the end of a try, and what follows from it for later ones."""
    known = replace(book.known(name), last=result)
    if result.code.is_good and not (book.verifies and result.backup_id):
        known = replace(known, good=result)
    if result.trouble == Trouble.OUT_OF_MEMORY:
        known = replace(known, killed_at_mb=book.memory_mb(name))
    elif result.code.is_good:
        known = replace(known, killed_at_mb=0.0)
    if book.stops and result.began:
        in_vain = known.in_vain + 1 if result.trouble and not result.code.is_good else 0
        rest = limits.rest_after_stop(result.ended - result.began, in_vain)
        again = result.code in (ResultCode.RETRYING, ResultCode.LEFT)
        known = replace(known, in_vain=in_vain, rests_until=0.0 if again else result.ended + rest)
    book.put(known, result)
    book.ledger.set_turn(name, book.plan, None)
    forgive(book.ledger, name, book.task)


def _put(book: RunBook, name: str, result: Result) -> None:
    book.put(book.known(name), result)
    book.ledger.set_turn(name, book.plan, None)


def blame_for_memory(book: RunBook, name: str) -> None:
    """If a server of the instance ran out of memory during its try, name the try as the cause."""
    known, pod = book.known(name), book.ledger.pods.get(name)
    result = known.running or known.last
    if pod is None or result is None or not result.began or book.stops:
        return
    if result.ended and not result.trouble:
        return
    words = _took_memory(book)
    for task in pod.tasks:
        failed = task.failed
        if task.name == book.task or failed is None or failed.kind is not FailureKind.OUT_OF_MEMORY:
            continue
        late = result.ended and failed.at > result.ended + BLAMED_SECONDS
        if not task.dead or failed.at < result.began or late or task.message == reported(words):
            continue
        if any(spec.name == task.name and spec.backup for spec in book.pod.tasks):
            continue
        told = replace(task, failed=replace(failed, text=words), message=reported(words))
        pod = pod.with_task(told)
        book.ledger.put_pod(pod)
        blamed = replace(result, trouble=int(Trouble.OUT_OF_MEMORY), words=words)
        if result.ended:
            blamed = replace(blamed, words=words + _after_owed(book, name))
            _finish(book, name, replace(blamed, code=ResultCode.FAILED, deadline=0.0))
        else:
            book.put(book.known(name), blamed)


def _after_owed(book: RunBook, name: str) -> str:
    """Return the sentence to add if the backup's last task could not run `after`."""
    pod = book.ledger.pods.get(name)
    owing = owing_after(pod, book.ledger.spec_of(pod)) if pod is not None else ()
    return "".join(f". {words}" for task, words in owing if task.name == book.task)


def _took_memory(book: RunBook) -> str:
    killed = "" if book.stops else ", and its server was killed"
    return (
        f"the instance exceeded its memory limit while {book.plan} ran{killed}:"
        f" raise `backups.{book.backup.name}.memory` in svc.yml"
    )
