"""Carries out the runs of one plan: whose turn it is, and when a run has ended."""

from collections.abc import Iterable
from dataclasses import replace

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.core.backups import limits, tries
from holdfast.core.backups.checks import BackupChecks
from holdfast.core.backups.run_book import RunBook
from holdfast.core.backups.suspects import suspects
from holdfast.core.backups.tasks import end_task, task_of
from holdfast.core.pacing import SLICE, take
from holdfast.core.plans.derive import step_name
from holdfast.core.records.runs import Result, ResultCode, Run, RunLog
from holdfast.core.records.turns import RunId
from holdfast.service.instance_names import type_of

LOOK_SECONDS = 10.0
"""How often instances that cannot take their turn are looked at although nothing has changed."""

MOST_LOOKS = 4 * SLICE
"""For so many instances a step finds out whether they can take their turn."""


class Runner:
    """All that it remembers follows from the records, except since when an instance is down."""

    def __init__(self, book: RunBook, checks: BackupChecks) -> None:
        self.book = book
        self._checks = checks
        self._log: RunLog | None = None
        self._running: dict[str, None] = {}
        """The instances that have a turn, in any run."""
        self._queue: dict[str, None] = {}
        """Those that are next in the latest run."""
        self._parked: dict[str, float] = {}
        """Those that could not take their turn, and since when."""
        self._to_look_at: dict[str, None] = {}
        """Those of them whose obstacle may be over."""
        self._retrying: dict[str, float] = {}
        """Those that have failed, and when they are tried again."""
        self._looked = self._at_work = 0.0

    def observe(self, changed: Iterable[str], now: float) -> None:
        """Take in what has become of the tries. `changed` are the instances with a new record."""
        book = self.book
        self._read()
        for name in changed:
            if type_of(name) == book.pod.type:
                self._changed(name, now)
        if not self._running:
            return
        results = {name: book.known(name).running for name in self._running}
        if any(result is not None and result.began for result in results.values()):
            self._at_work = now
        for name, result in results.items():
            if result is not None and (why := book.why_forbidden(name)):
                tries.cancel(book, name, ResultCode.CANCELLED, why, now)
            else:
                tries.follow(book, self._checks, name, self._at_work, now)
            if result is not None and book.known(name).running is None:
                del self._running[name]
                self._ended(name, result.run, now)

    def step(self, now: float) -> None:
        """Give the next turn, and end the runs that have none left."""
        self._read()
        book, run = self.book, self.book.log.latest
        if run is None or all(each.ended for each in book.log.runs):
            return
        if run.rest is None and not run.ended and not book.is_paused:
            self._wake(run, now)
            self._give_turn(run, now)
            if book.backup.member and not book.verifies and self._let_anyone(run):
                self._give_turn(run, now)
        busy = {r.run for name in self._running if (r := book.known(name).running) is not None}
        busy |= {run.number} if self._queue or self._parked or self._retrying else set()
        for each in book.log.runs:
            if not each.ended and each.number not in busy:
                self._end(each, now)

    def lets_next_start(self, now: float) -> bool:
        """Return whether every instance that could has had its turn in the latest run."""
        run = self.book.log.latest
        return run is None or self.book.is_paused or not (self._queue or self._is_held(run, now))

    def _read(self) -> None:
        """Begin again with the records, if somebody else has changed the runs."""
        book = self.book
        if self._log is book.log:
            return
        before = self._log.latest if self._log else None
        self._log, run = book.log, book.log.latest
        parked = self._parked if before and run and before.number == run.number else {}
        self._running, self._queue, self._parked, self._retrying = {}, {}, {}, {}
        recorded = book.recorded()
        for known in recorded:
            if known.running is not None:
                self._running[known.instance] = None
                tries.set_turn(book, known.instance, known.running)
        if run is not None and not run.ended:
            results = {known.instance: known.of_run(run.number) for known in recorded}
            rest = run.result(None)
            for name in book.names(run):
                self._file(name, results.get(name) or rest)
                if name in parked and self._queue.pop(name, False) is None:
                    self._parked[name] = parked[name]

    def _file(self, name: str, result: Result) -> None:
        if result.code is ResultCode.WAITING:
            self._queue[name] = None
        elif result.code is ResultCode.RETRYING:
            self._retrying[name] = result.deadline

    def _changed(self, name: str, now: float) -> None:
        book = self.book
        tries.blame_for_memory(book, name)
        if name in self._retrying and book.lacks_memory(name):
            self._log = None
            self._read()
        task = task_of(book.ledger, name, book.task)
        stray = task is not None and not task.dead and task.stopping is None
        if stray and task and RunId.of(task).plan == book.plan and name not in self._running:
            end_task(book.ledger, name, book.task, "no run on record has started it", now)
        if name in self._parked and len(self._parked) <= SLICE:
            self._looked = 0.0
        elif name in self._parked:
            self._to_look_at[name] = None

    def _ended(self, name: str, number: int, now: float) -> None:
        """A try has ended. With `member`, one that has succeeded is enough for all, and so is a
        test restore that has shown the backup to be bad: the others would test the same."""
        book, run, latest = self.book, self.book.log.run(number), self.book.log.latest
        if run is None:
            return
        result = run.result(book.known(name))
        is_bad = book.verifies and result.trouble in limits.OF_THE_BACKUP
        if book.backup.member and (result.code.is_good or is_bad) and run.rest is None:
            book.close(run, ResultCode.LEFT, now)
        elif run is latest:
            self._file(name, result)

    def _wake(self, run: Run, now: float) -> None:
        """Queue those whose pause or obstacle is over, and give up on those that stay down."""
        book = self.book
        for name in [name for name, at in self._retrying.items() if at <= now]:
            del self._retrying[name]
            self._queue[name] = None
        if now - self._looked >= LOOK_SECONDS:
            self._looked = now
            self._to_look_at.update(dict.fromkeys(self._parked))
        for name in take(self._to_look_at, MOST_LOOKS):
            if (since := self._parked.get(name)) is None:
                continue
            obstacle = book.obstacle(name, run, now)
            if obstacle is None:
                del self._parked[name]
                self._queue[name] = None
            elif obstacle.ends:
                self._parked[name] = now
            elif now - since >= limits.wait_for_instance(run):
                del self._parked[name]
                before = run.result(book.known(name))
                result = Result(run.number, obstacle.code, ended=now, words=obstacle.words)
                failed = replace(before, code=ResultCode.FAILED, deadline=0.0)
                book.put(book.known(name), failed if before.trouble else result)

    def _is_held(self, run: Run, now: float) -> bool:
        """Return whether the others wait for an instance that has its turn."""
        book = self.book
        for name in self._running:
            known, task = book.known(name), task_of(book.ledger, name, book.task)
            result = known.running
            if result is None or result.run != run.number or (task and task.uncertain):
                continue
            if now < limits.turn_passes(book.backup, book.verifies, known, result.at):
                return True
        return False

    def _give_turn(self, run: Run, now: float) -> None:
        book = self.book
        if not self._queue or self._is_held(run, now):
            return
        for name in self._suspects_last(self._queue)[:MOST_LOOKS]:
            del self._queue[name]
            if why := book.why_forbidden(name):
                result = Result(run.number, ResultCode.CANCELLED, ended=now, words=why)
                book.put(book.known(name), result)
            elif book.lacks_memory(name) and not book.is_asked_for(name, run):
                words = "it is not tried again with the memory that it ran out of"
                trouble = int(Trouble.OUT_OF_MEMORY)
                result = Result(run.number, ResultCode.FAILED, ended=now, trouble=trouble)
                book.put(book.known(name), replace(result, words=words))
            elif book.obstacle(name, run, now) is not None:
                self._parked[name] = now
            else:
                self._checks.forget(name, of_restores=False)
                tries.begin(book, name, run, now)
                self._running[name] = None
                return

    def _let_anyone(self, run: Run) -> bool:
        """Queue an instance that has left the backup to another, once no other one makes it."""
        book = self.book
        running = (book.known(name).running for name in self._running)
        if self._queue or any(each is not None and each.run == run.number for each in running):
            return False
        for name in self._suspects_last(book.names(run)):
            result = run.result(book.known(name))
            if result.code is ResultCode.LEFT and not result.anyone:
                book.put(book.known(name), replace(result, code=ResultCode.WAITING, anyone=True))
                self._queue[name] = None
                return True
        return False

    def _suspects_last(self, names: Iterable[str]) -> list[str]:
        last = suspects(self.book)
        return sorted(names, key=last.__contains__) if last else list(names)

    def _end(self, run: Run, now: float) -> None:
        book = self.book
        book.put_run(replace(run, ended=now))
        if run.number == book.orders.run and run.rest is not ResultCode.CANCELLED:
            # Otherwise release 0.3.0 would carry out the run again.
            steps = ((book.pod.type, step_name(name, (book.task,))) for name in book.names())
            book.ledger.put_orders(replace(book.orders, done=frozenset(steps)))
