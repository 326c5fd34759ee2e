"""Asks the agent of an instance whether a backup or a restore would succeed, before anything stops.

The question is a launch of the backup's task beside the server, in Mode.CHECK_BACKUP or
CHECK_RESTORE. Nothing of it is stored but that launch: a new core ends the task, and asks again.

To hold a command until there is an answer, call this each time that the command is tried:

    answer = checks.answer(name, backup, now, source, seconds)
    if answer.verdict is Verdict.PENDING:
        raise _Deferred          # the core tries the command again in each step
    checks.forget(name)          # a command that is typed again gets a new answer
    if answer.verdict is Verdict.NO:
        raise Conflict(answer.words)

For several instances, ask about all of them before you defer: their checks run at once, and their
answers stay valid equally long. Forget them only when none is pending.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import NamedTuple

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.agent.backup.rules.work import Mode
from holdfast.core.backups.tasks import end_task, forgive, task_of
from holdfast.core.instances.activity import obstacle
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.availability import is_down
from holdfast.core.outbox import Outbox
from holdfast.core.pacing import SLICE, take
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import BackupSource, Pod
from holdfast.core.records.step_status import is_stopped_for_backup
from holdfast.core.records.turns import Turn, check_run, is_check
from holdfast.core.tasks.backup_end import backup_end
from holdfast.service.model import backup_task

LIMIT_SECONDS = 300.0
"""The usual time for an answer."""

VALID_SECONDS = 60.0
"""An answer is forgotten so long after the end of that time."""


class Verdict(Enum):
    PENDING = auto()
    YES = auto()
    NO = auto()


class Answer(NamedTuple):
    """A no has a `trouble`, and `words` for people.

    Trouble.UNDECIDED means that the check did not run, so it says nothing about the backup: the
    agent is unreachable, or the instance has no reservation, is paused, being replaced or busy.
    Trouble.TIMED_OUT means that it ran, and did not end in time.
    """

    verdict: Verdict
    trouble: Trouble | None = None
    words: str = ""


PENDING = Answer(Verdict.PENDING)


class _Question(NamedTuple):
    name: str
    task: str
    source: BackupSource | None


@dataclass(slots=True)
class _Asked:
    """`turn` is None while the task has other work."""

    at: float
    deadline: float
    turn: Turn | None = None
    answer: Answer = PENDING


class BackupChecks:
    """Asks, and remembers the answers for a short time. The core calls `step` before commands."""

    def __init__(self, ledger: Ledger, out: Outbox, new_id: Callable[[], str]) -> None:
        self._ledger = ledger
        self._out = out
        self._new_id = new_id
        self._asked: dict[_Question, _Asked] = {}
        self._changes = ledger.changes.follow() if ledger.service.backups else {}

    def answer(
        self,
        name: str,
        backup: str,
        now: float,
        source: BackupSource | None = None,
        seconds: float = LIMIT_SECONDS,
    ) -> Answer:
        """Return whether the instance can make the `backup` of svc.yml, or with a `source` whether
        it can be restored from that. The first call asks; after `seconds` none is PENDING."""
        question = _Question(name, backup_task(backup), source)
        if question not in self._asked:
            self._asked[question] = _Asked(now, now + seconds)
            self._follow(question, now)
        return self._asked[question].answer

    def refusal(self, pod: Pod, task: str, now: float) -> str | None:
        """Return why the instance must not stop for the backup of that task yet, for the gate."""
        answer = self.answer(pod.name, self._ledger.service.backups[task][1].name, now)
        if answer.verdict is Verdict.YES:
            return None
        return answer.words or "its repository is checked before it stops for its backup"

    def known(self, name: str, backup: str) -> Answer | None:
        """Return the answer on a backup without asking; None if nobody has asked."""
        asked = self._asked.get(_Question(name, backup_task(backup), None))
        return asked.answer if asked is not None else None

    def forget(self, name: str, of_restores: bool = True) -> None:
        """Forget the answers on restores of the instance, or else on its backups. What is pending
        goes on: others may wait for it."""
        for question, asked in list(self._asked.items()):
            meant = question.name == name and (question.source is not None) == of_restores
            if meant and asked.answer is not PENDING:
                del self._asked[question]

    def step(self, now: float) -> None:
        """Take in the ends of checks, start those that wait, and end those of a former core."""
        for question, asked in list(self._asked.items()):
            if asked.answer is PENDING:
                self._follow(question, now)
            elif now > asked.deadline + VALID_SECONDS:
                del self._asked[question]
        for name in take(self._changes, 4 * SLICE):
            pod = self._ledger.pods.get(name)
            for task in pod.tasks if pod is not None else ():
                if is_check(task.run) and not task.dead and task.stopping is None:
                    turn = self._ledger.turn_of(name, task.name)
                    if turn is None or turn.run != task.run:
                        end_task(self._ledger, name, task.name, "nobody waits for the check", now)

    def _follow(self, question: _Question, now: float) -> None:
        ledger, asked, name = self._ledger, self._asked[question], question.name
        task, turn = task_of(ledger, name, question.task), asked.turn
        launched = task is not None and turn is not None and task.run == turn.run
        seconds = f"{asked.deadline - asked.at:.0f} s"
        if task is not None and turn is not None and turn.is_over(task):
            end = backup_end(task)
            trouble = Trouble.UNDECIDED if end.trouble is Trouble.STOPPED else end.trouble
            self._end(question, Answer(Verdict.NO if trouble else Verdict.YES, trouble, end.words))
        elif why := self._obstacle(question):
            self._end(question, Answer(Verdict.NO, Trouble.UNDECIDED, f"{name} {why}"))
        elif now >= asked.deadline and launched:
            words = f"the check of the repository on the agent of {name} took more than {seconds}"
            self._end(question, Answer(Verdict.NO, Trouble.TIMED_OUT, words))
        elif now >= asked.deadline:
            why = "did not start the check" if turn else f"was busy with {question.task}"
            words = f"{name} {why} for {seconds}"
            self._end(question, Answer(Verdict.NO, Trouble.UNDECIDED, words))
        elif turn is None and self._is_free(question):
            mode = Mode.CHECK_RESTORE if question.source else Mode.CHECK_BACKUP
            run = check_run(mode, self._new_id())
            waiting = None if question.source else ledger.turn_of(name, question.task)
            parameters = waiting.parameters if waiting else {}  # they are for `member`
            asked.turn = Turn(question.task, run, asked.deadline, parameters, question.source)
            forgive(ledger, name, question.task)
            ledger.set_turn(name, f"check {question.task}", asked.turn)

    def _obstacle(self, question: _Question) -> str:
        """Return why the check cannot run; "" if it can."""
        ledger, pod = self._ledger, self._ledger.pods.get(question.name)
        if pod is None or pod.reservation is None or not pod.tasks:
            return "has no place on an agent"
        but = [] if question.task in ledger.paused.get(pod.name, ()) else [Activity.PAUSE]
        if why := obstacle(ledger, Activity.REPOSITORY_CHECK, pod.name, but=but, subject=""):
            return why.lstrip()
        if all(spec.name != question.task for spec in ledger.spec_of(pod).tasks):
            return f"does not have {question.task} yet"
        if any(task.uncertain for task in pod.tasks):
            return "is on an unreachable agent"
        if question.source is None and is_down(ledger, pod) and not is_stopped_for_backup(pod):
            return "does not serve"  # the check would start before its server, and hold that up
        return ""

    def _is_free(self, question: _Question) -> bool:
        """Return whether the task has no other work that has begun."""
        pod = self._ledger.pods[question.name]
        task, turn = pod.task(question.task), self._ledger.turn_of(pod.name, question.task)
        if turn is not None and (turn.is_check or is_stopped_for_backup(pod)):
            return False
        # The end of another turn must be noted before the next launch takes its place.
        return task is None or (task.dead and (turn is None or turn.run != task.run))

    def _end(self, question: _Question, answer: Answer) -> None:
        ledger, asked, name = self._ledger, self._asked[question], question.name
        asked.answer = answer
        ledger.changes.look_again(name)
        if answer.verdict is Verdict.NO and answer.trouble is not Trouble.LEFT_TO_ANOTHER:
            what = "restore" if question.source else "backup"
            self._out.log(f"{name}: the check before the {what} failed: {answer.words}")
        if asked.turn is None:
            return
        ledger.set_turn(name, f"check {question.task}", None)
        task = task_of(ledger, name, question.task)
        if task is not None and task.run == asked.turn.run and task.dead and task.failed:
            # A no is an answer, and no failure of the instance.
            answered = replace(task, failures=0, not_before=0.0, failed=None)
            ledger.put_pod(ledger.pods[name].with_task(answered))
