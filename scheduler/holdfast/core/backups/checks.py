"""Checks on an instance's agent whether a backup or a restore would succeed, before anything stops.

A restore stops the server of a pod instance, and so does a backup with `snapshot: stop`. The server
should not go down for a repository that the agent cannot even reach. So the backup's task is first
launched beside the running server, in the mode CHECK_BACKUP or CHECK_RESTORE.

This module asks for the launch by putting a *turn* into the ledger (the service's records in
memory). A turn says what the task is to be launched for. Its `run` is copied to the task's
`plan_run`, which links a launch to its turn. The same task also makes the real backups, so a check
may have to wait for it. Only the launch is stored, not what was asked or answered. So after a
takeover or a change of svc.yml, the new core kills the task of a check, and the caller asks again.

To hold a command until there is an answer, do this each time that the command is tried:

    answer = checks.ask(name, section, now, source, seconds)
    if answer.status is BackupCheckStatus.PENDING:
        raise CommandDeferred    # the core tries the command again in each step
    checks.forget(name)          # a command that is typed again gets a new answer
    if answer.status is BackupCheckStatus.NO:
        raise Conflict(answer.message)

For several instances, ask about all of them before you defer. Their checks then run at the same
time, and their answers stay valid equally long. Forget the answers only when none is pending.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import NamedTuple

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.agent.backup.rules.work import Mode
from holdfast.core.backups.tasks import clear_backoff, request_kill, task_of
from holdfast.core.instances.activity import why_blocked
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.availability import is_down
from holdfast.core.outbox import Outbox
from holdfast.core.pacing import SLICE, take_first
from holdfast.core.records.backup_turns import BackupTurn, is_check, run_of_check
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import BackupSource, Pod
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.backup_end import backup_end
from holdfast.service.model import backup_task

LIMIT_SECONDS = 300.0
"""The default time limit of a check."""

VALID_SECONDS = 60.0
"""An answer is forgotten this long after the deadline of its check."""

MAX_SCANNED_PER_STEP = 4 * SLICE
"""How many changed instances one step searches for checks that no caller waits for."""


class BackupCheckStatus(Enum):
    """The state of a check."""

    PENDING = auto()
    """The check waits for its launch, or runs."""
    YES = auto()
    """The check has passed."""
    NO = auto()
    """The check has failed, or could not run."""


class BackupCheckAnswer(NamedTuple):
    """The answer of a check."""

    status: BackupCheckStatus
    failure_code: FailureCode | None = None
    """The failure code of a NO; otherwise None.

    UNDECIDED means that the check did not run, so the answer says nothing about the backup: the
    agent is unreachable, or the instance has no reservation, is paused, is being replaced or is
    busy. TIMED_OUT means that the check ran, and did not end in time.
    """
    message: str = ""
    """The reason for a NO, or the task's last message after a YES."""


PENDING = BackupCheckAnswer(BackupCheckStatus.PENDING)
"""The answer of every check that has not ended."""


class _Question(NamedTuple):
    """The subject of a check. Callers with an equal question share one check."""

    instance: str
    task: str
    """The name of the backup's task."""
    source: BackupSource | None
    """The backup to restore. None asks whether a backup can be made."""


@dataclass(slots=True)
class _CheckProgress:
    """How far the check for one question is."""

    asked_at: float
    deadline: float
    turn: BackupTurn | None = None
    """The request to launch the task for this check. None while the task has other work."""
    answer: BackupCheckAnswer = PENDING


class BackupChecks:
    """Starts checks, and keeps their answers for a short time.

    The core calls `step` in each of its steps, before it carries out commands.
    """

    def __init__(self, ledger: Ledger, outbox: Outbox, new_id: Callable[[], str]) -> None:
        self._ledger = ledger
        self._outbox = outbox
        self._new_id = new_id
        self._checks: dict[_Question, _CheckProgress] = {}
        """The pending checks, and the ended checks whose answer is still valid."""
        self._changes = ledger.changes.follow() if ledger.service.backups else {}
        """The names of the instances that have changed. The ledger adds to this ordered set."""

    def ask(
        self,
        name: str,
        section: str,
        now: float,
        source: BackupSource | None = None,
        seconds: float = LIMIT_SECONDS,
    ) -> BackupCheckAnswer:
        """Return whether the instance can make the backup of that `section` of svc.yml.

        With a `source`, return whether the instance can be restored from that backup. The first
        call starts the check. The answer is PENDING for at most `seconds`.
        """
        question = _Question(name, backup_task(section), source)
        if question not in self._checks:
            self._checks[question] = _CheckProgress(now, now + seconds)
            self._advance(question, now)
        return self._checks[question].answer

    def why_stop_must_wait(self, pod: Pod, task_name: str, now: float) -> str | None:
        """Return why the instance must not stop for its backup yet; None once the check has passed.

        The gate, which decides whether an instance may be stopped on purpose, calls this method.
        """
        _, backup = self._ledger.service.backups[task_name]
        answer = self.ask(pod.name, backup.name, now)
        if answer.status is BackupCheckStatus.YES:
            return None
        return answer.message or "its repository is checked before it stops for its backup"

    def existing_answer(self, name: str, section: str) -> BackupCheckAnswer | None:
        """Return the answer of the check before a backup. Return None if there is no such check."""
        check = self._checks.get(_Question(name, backup_task(section), None))
        return check.answer if check is not None else None

    def forget(self, name: str, of_restores: bool = True) -> None:
        """Forget the instance's answers on restores, or with `of_restores=False` on backups.

        Pending checks go on, because other callers may wait for them.
        """
        for question, check in list(self._checks.items()):
            if question.instance != name or check.answer is PENDING:
                continue
            is_of_restore = question.source is not None
            if is_of_restore == of_restores:
                del self._checks[question]

    def step(self, now: float) -> None:
        """Advance the pending checks, drop expired answers, and kill abandoned checks."""
        for question, check in list(self._checks.items()):
            if check.answer is PENDING:
                self._advance(question, now)
            elif now > check.deadline + VALID_SECONDS:
                del self._checks[question]
        for name in take_first(self._changes, MAX_SCANNED_PER_STEP):
            self._kill_abandoned_checks(name, now)

    def _kill_abandoned_checks(self, name: str, now: float) -> None:
        """Kill the instance's checks that have no turn, such as the checks of a previous core."""
        pod = self._ledger.pods.get(name)
        if pod is None:
            return
        for task in pod.tasks:
            # Skip the tasks that are no checks, have ended, or are being killed already.
            if not is_check(task.plan_run) or task.dead or task.stop_cause is not None:
                continue
            turn = self._ledger.turn_of(name, task.name)
            if turn is None or turn.run != task.plan_run:
                request_kill(self._ledger, name, task.name, "nobody waits for the check", now)

    def _advance(self, question: _Question, now: float) -> None:
        """End a pending check if its answer is known. Otherwise have it launched, if possible.

        The first case that applies decides:

        1. The check's task has ended: its result is the answer.
        2. The check cannot run in this instance: the answer is NO, with UNDECIDED.
        3. The deadline has passed: the answer is NO.
        4. The launch is not requested yet, and the task has no other work: request the launch.
        """
        check = self._checks[question]
        task = task_of(self._ledger, question.instance, question.task)
        if task is not None and check.turn is not None and check.turn.is_over(task):
            self._end(question, _answer_of_ended_task(task))
        elif reason := self._why_cannot_run(question):
            message = f"{question.instance} {reason}"
            self._end(
                question, BackupCheckAnswer(BackupCheckStatus.NO, FailureCode.UNDECIDED, message)
            )
        elif now >= check.deadline:
            self._end(question, _answer_at_deadline(question, check, task))
        elif check.turn is None and self._is_task_free(question):
            self._request_launch(question, check)

    def _request_launch(self, question: _Question, check: _CheckProgress) -> None:
        ledger = self._ledger
        name = question.instance
        mode = Mode.CHECK_RESTORE if question.source else Mode.CHECK_BACKUP
        run = run_of_check(mode, self._new_id())
        # The check before a backup runs `member`, the shell command of svc.yml that says whether
        # this instance should back up for all. That command needs the parameters of the backup.
        backup_turn = None if question.source else ledger.turn_of(name, question.task)
        parameters = backup_turn.parameters if backup_turn else {}
        check.turn = BackupTurn(question.task, run, check.deadline, parameters, question.source)
        clear_backoff(ledger, name, question.task)
        ledger.set_turn(name, f"check {question.task}", check.turn)

    def _why_cannot_run(self, question: _Question) -> str | None:
        """Return why the check cannot run, as a phrase that follows the instance's name."""
        ledger = self._ledger
        pod = ledger.pods.get(question.instance)
        if pod is None or pod.reservation is None or not pod.tasks:
            return "has no place on an agent"
        # A pause matters only if it includes the backup's task.
        is_task_paused = question.task in ledger.paused.get(pod.name, ())
        ignored = [] if is_task_paused else [Activity.PAUSE]
        # Other operations on the instance, such as a replacement, can rule out a check. With an
        # empty `subject`, the text begins with a space and the verb.
        conflict = why_blocked(
            ledger, Activity.REPOSITORY_CHECK, pod.name, ignored=ignored, subject=""
        )
        if conflict:
            return conflict.lstrip()
        if all(spec.name != question.task for spec in ledger.spec_of(pod).tasks):
            return f"does not have {question.task} yet"
        if any(task.uncertain for task in pod.tasks):
            return "is on an unreachable agent"
        # Before a backup the instance must serve, unless it was stopped for that very backup.
        if question.source is None and is_down(ledger, pod) and not is_stopped_for_backup(pod):
            return "does not serve"  # the check would start before the server, and delay its start
        return None

    def _is_task_free(self, question: _Question) -> bool:
        """Return whether the backup's task has no other work that has begun."""
        pod = self._ledger.pods[question.instance]
        task = pod.task(question.task)
        other_turn = self._ledger.turn_of(pod.name, question.task)
        # The other work has begun if it is another check, or if the server was stopped for it.
        if other_turn is not None and (other_turn.is_check or is_stopped_for_backup(pod)):
            return False
        if task is None:
            return True
        # A launch replaces the task's record. So the other turn must first have read its result.
        is_result_unread = other_turn is not None and other_turn.run == task.plan_run
        return task.dead and not is_result_unread

    def _end(self, question: _Question, answer: BackupCheckAnswer) -> None:
        """Keep the answer, log a failure, and remove the check's turn."""
        ledger = self._ledger
        name = question.instance
        check = self._checks[question]
        check.answer = answer
        ledger.changes.mark_changed(name)
        # LEFT_TO_ANOTHER is no failure: `member` says that another instance makes the backup.
        if (
            answer.status is BackupCheckStatus.NO
            and answer.failure_code is not FailureCode.LEFT_TO_ANOTHER
        ):
            operation = "restore" if question.source else "backup"
            self._outbox.log(f"{name}: the check before the {operation} failed: {answer.message}")
        if check.turn is None:
            return
        ledger.set_turn(name, f"check {question.task}", None)
        task = task_of(ledger, name, question.task)
        if task is not None and task.plan_run == check.turn.run and task.dead and task.last_failure:
            # The task says NO by failing. That must not count as a failure of the instance.
            without_failure = replace(task, failure_count=0, backoff_ends_at=0.0, last_failure=None)
            ledger.put_pod(ledger.pods[name].with_task(without_failure))


def _answer_of_ended_task(task: Task) -> BackupCheckAnswer:
    end = backup_end(task)
    failure_code = end.failure_code
    if failure_code is FailureCode.STOPPED:  # a killed check says nothing about the backup
        failure_code = FailureCode.UNDECIDED
    return BackupCheckAnswer(
        BackupCheckStatus.NO if failure_code else BackupCheckStatus.YES,
        failure_code,
        end.description,
    )


def _answer_at_deadline(
    question: _Question, check: _CheckProgress, task: Task | None
) -> BackupCheckAnswer:
    """Return the NO for a check that has not ended in time. `task` is the task's last launch."""
    name = question.instance
    limit = f"{check.deadline - check.asked_at:.0f} s"
    if task is not None and check.turn is not None and task.plan_run == check.turn.run:
        message = f"the check of the repository on the agent of {name} took more than {limit}"
        return BackupCheckAnswer(BackupCheckStatus.NO, FailureCode.TIMED_OUT, message)
    reason = "did not start the check" if check.turn else f"was busy with {question.task}"
    return BackupCheckAnswer(
        BackupCheckStatus.NO, FailureCode.UNDECIDED, f"{name} {reason} for {limit}"
    )
