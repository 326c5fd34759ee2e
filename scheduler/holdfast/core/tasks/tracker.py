"""Takes what Mesos says of tasks into their records, and repeats kills and questions."""

import heapq
import math
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial

from holdfast.agent.backup.rules.trouble import Trouble
from holdfast.core.effects import Acknowledge, Kill, ReadFetchError, Reconcile
from holdfast.core.events import FetchErrorRead
from holdfast.core.instances.after_replace import owe_restarts
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.half_restored import restore_again
from holdfast.core.instances.homes import addresses, home_of, restored_words
from holdfast.core.instances.pod_plans import has_taken_over
from holdfast.core.outbox import Outbox
from holdfast.core.pacing import SLICE, take
from holdfast.core.records.contents import doubt_copies, doubt_peers
from holdfast.core.records.failures import FailureKind
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import TRANSFER_PREFIX
from holdfast.core.records.pods import Pod, Task
from holdfast.core.records.preparation import note_outdated
from holdfast.core.records.unrecorded import NOWHERE, runs
from holdfast.core.records.writers import seen_running
from holdfast.core.stamps.mismatches import after_passed_check, note_mismatches
from holdfast.core.stamps.reports import note_status_stamps, pod_with_reported_stamps
from holdfast.core.tasks.cause import ended_unnoticed, fetch_failed
from holdfast.core.tasks.failed_calls import FailedCalls
from holdfast.core.tasks.kills import PendingKills, TaskKiller
from holdfast.core.tasks.missing import not_started
from holdfast.core.tasks.normal_end import normal_end
from holdfast.core.tasks.readiness import Readiness
from holdfast.core.tasks.reconciler import FIRST_DELAY, Reconciler
from holdfast.core.tasks.status import CrashBackoff, pod_after
from holdfast.core.tasks.transfers import (
    live_transfers,
    note_current,
    note_missed_receiver,
    note_missed_switch,
    note_transfer,
)
from holdfast.core.tasks.unsettled import other_unsettled_tasks, unsettled_tasks
from holdfast.core.tasks.volume_faults import note_missing
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.mesos.status_signs import Sign
from holdfast.service.instance_names import executor_id

TOLERANCE_SECONDS = 60.0
"""By how much the clocks of two machines may differ without anybody caring."""

STAGING_SECONDS = 30.0
"""A launch that has not been heard of for so long is asked about, and again after as long."""

MOST_LISTED = 1_000
"""Of so many instances a step lists the tasks for a round of questions."""


class TaskTracker:
    """Follows the tasks of one ledger."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        reconciler: Reconciler,
        readiness: Readiness,
        failed_calls: FailedCalls,
        backoff: CrashBackoff,
    ) -> None:
        self._ledger = ledger
        self._out = out
        self._reconciler = reconciler
        self._readiness = readiness
        self._failed_calls = failed_calls
        self._backoff = backoff
        self._killer = TaskKiller()
        self._pending = PendingKills(ledger, self._killer)
        self._silent = SilentTasks(ledger, readiness)
        self._unlisted: dict[str, None] = {}
        self._listed: list[str] = []
        """The instances and the tasks of the round that is about to begin."""
        self._connected = False

    def subscribed(self, now: float) -> None:
        """Begin to ask for all tasks."""
        self._connected = True
        self._reconciler.subscribed()
        self._begin_round(now)
        self._ledger.observed.unrecorded.subscribed(now)

    def _correct_times(self, names: Iterable[str], now: float) -> None:
        for pod in filter(None, map(self._ledger.pods.get, names)):
            mended = not_from_the_future(pod, now, self._backoff.most)
            if mended is not pod:
                self._ledger.put_pod(mended)
                self._out.log(
                    f"{pod.name}: corrected a record with a time in the future, since a clock was"
                    " ahead"
                )

    def disconnected(self) -> None:
        self._connected = False

    def step(self, now: float) -> None:
        """Take back what failed calls were about, and ask for the tasks they may have launched."""
        if self._connected:
            declines, settled = self._failed_calls.step(now)
            for decline in declines:
                self._out.send(decline)
            self.ask(settled, now)

    def ask(self, task_ids: Iterable[str], now: float) -> None:
        """Have Mesos asked how these tasks are."""
        for task_id in task_ids:
            self._reconciler.ask(task_id, now)

    def heard(self, status: TaskStatus, now: float) -> bool:
        """Take a status in; False for one that is not to be believed yet."""
        self._out.count(f"task_status.{status.state.lower()}")
        if (
            status.state is TaskState.GONE
            and status.uuid is None
            and self._failed_calls.doubts(status.task_id)
        ):
            return False  # the master does not know it yet; its launch may still arrive
        self._reconciler.answered(status.task_id)
        if status.uuid and status.agent_id:
            self._out.send(Acknowledge(status.task_id, status.agent_id, status.uuid))
        owner = self._ledger.owner_of(status.task_id)
        if self._ledger.observed.doubted:
            note_current(self._ledger, status)
        if status.task_id in self._ledger.index.transfers:
            self._of_transfer(status, now)
        elif owner is None:
            self._unowned(status, now)
        elif owner in self._ledger.pods:
            self._of_pod(self._ledger.pods[owner], status, now)
            self._out.send(*note_mismatches(self._ledger, owner, status, now))
        else:
            old = self._ledger.retired[owner]
            former = pod_after(old.former, status, self._ledger.spec_of, now, self._backoff)
            if runs(status):
                former = seen_running(self._ledger, former, status.task_id)
            elif status.state is TaskState.KILLED:
                former = _without_failure(old.former, former, status.task_id)
            former = self._with_stamps(old.former, former, status)
            if former != old.former:
                self._ledger.put_retired(replace(old, former=former))
            if runs(status):
                self.kill(status.task_id, status.agent_id, now)
        return True

    def kill(self, task_id: str, agent_id: str | None, now: float) -> bool:
        """Have the task killed; False when it is too early to repeat that."""
        if not self._connected or not self._killer.begin(task_id, now):
            return False
        self._out.send(Kill(task_id, agent_id))
        return True

    def follow_up(self, now: float) -> bool:
        """Repeat what was not answered: kills and questions. Return whether some are left."""
        for task_id, agent_id in self._pending.due(now):
            self.kill(task_id, agent_id, now)
        self.ask(self._silent.overdue(now), now)
        if self._unlisted:
            self._list_tasks(now)
        elif self._reconciler.round_due(now):
            self._begin_round(now)
        if due := self._reconciler.due(now):
            self._out.send(Reconcile(tuple((id_, self._agent_of(id_)) for id_ in due)))
        return self._pending.has_more or self._reconciler.unfinished or self._silent.has_more

    def _begin_round(self, now: float) -> None:
        self._unlisted, self._listed = self._ledger.changes.pod_names(), []
        self._reconciler.prepare()
        if len(self._unlisted) <= MOST_LISTED:
            self._list_tasks(now)

    def _list_tasks(self, now: float) -> None:
        names = take(self._unlisted, MOST_LISTED)
        if not self._ledger.observed.has_own_times:
            self._correct_times(names, now)
        self._listed += unsettled_tasks(self._ledger, names)
        if not self._unlisted:
            listed, self._listed, self._ledger.observed.has_own_times = self._listed, [], True
            self._ask_for_all(listed, now)

    def _ask_for_all(self, listed: Iterable[str], now: float) -> None:
        """Ask for all tasks that the master knows, then for each that is in doubt.

        Many get the time to answer the first question, or the master would tell of each twice.
        """
        unrecorded = self._ledger.observed.unrecorded
        last = (self._ledger.roll_call,) if unrecorded.asks else ()
        tasks = (*listed, *other_unsettled_tasks(self._ledger), *unrecorded.tasks, *last)
        are_many = len(tasks) > SLICE
        self._reconciler.start(tasks, now, after=FIRST_DELAY if are_many else 0.0)
        self._out.send(Reconcile(()))
        if are_many and unrecorded.asks:
            self._out.send(Reconcile(((self._ledger.roll_call, NOWHERE),)))

    def _agent_of(self, task_id: str) -> str | None:
        if task_id == self._ledger.roll_call:
            return NOWHERE
        return self._ledger.agent_of(task_id) or self._ledger.observed.unrecorded.tasks.get(task_id)

    def fetch_failed(self, event: FetchErrorRead) -> None:
        """Take in why a launch failed before its task began; it may have another id by now."""
        pod = self._ledger.pods.get(event.pod)
        name = event.task_id.rpartition("__")[0]
        for task in pod.tasks if pod is not None and event.text else ():
            before = task.failed
            if before is None or task.id.rpartition("__")[0] != name:
                continue
            text, is_meant = event.text, before.kind is FailureKind.FETCH
            if event.ended_at is not None:
                held = self._ledger.pods[event.pod].reservation
                text = not_started(held.hostname if held else "", event.text)
                is_meant = before.at == event.ended_at
            if is_meant and before.text != text:
                told = replace(task, failed=fetch_failed(before, text))
                self._ledger.put_pod(self._ledger.pods[event.pod].with_task(told))
                self._out.log(f"{event.pod}: {text}")

    def _read_fetch_error(self, pod: Pod, task_id: str, ended_at: float | None = None) -> None:
        ledger = self._ledger
        agent_id, framework_id = ledger.agent_of(task_id), ledger.framework_id
        if agent_id and framework_id:
            launches = executor_id(ledger.service.name, pod.name, "")
            self._out.send(
                ReadFetchError(
                    pod.name, task_id, agent_id, framework_id, launches, pod.executor_id, ended_at
                )
            )

    def _of_transfer(self, status: TaskStatus, now: float) -> None:
        self._out.send(*note_transfer(self._ledger, status, now))
        if runs(status) and status.task_id not in live_transfers(self._ledger):
            self.kill(status.task_id, status.agent_id, now)

    def _unowned(self, status: TaskStatus, now: float) -> None:
        """A task that no record knows: killed if it was given up, as another may have its place."""
        ledger = self._ledger
        given_up = status.task_id in ledger.given_up or ledger.uninstalling is not None
        if not given_up or not runs(status):
            self._out.send(*ledger.observed.unrecorded.heard(status, now))
            if runs(status) and status.source == "SOURCE_MASTER":  # agents may repeat old news
                self._missed_launch(status.task_id)
                note_missed_receiver(ledger, status)
                note_missed_switch(ledger, status)
        elif self.kill(status.task_id, status.agent_id, now):
            # The write makes sure that no newer scheduler's record knows it either: a scheduler
            # that was fenced without noticing is stopped here, before its kill is sent.
            ledger.touch()
            self._out.log(f"killing {status.task_id}: it was replaced or removed")

    def _missed_launch(self, task_id: str) -> None:
        """The records are older than this task. Its id begins with the name of its instance."""
        own = task_id.removeprefix(self._ledger.task_prefix)
        parts = own.removeprefix(TRANSFER_PREFIX).split("-")
        for length in range(2, len(parts)):
            name = "-".join(parts[:length])
            doubt_copies(self._ledger, name)  # the task may run on the source of a move
            pod = self._ledger.pods.get(name)
            # Without a place, its volumes may be newer than the task. Their claims tell of a use.
            if pod and pod.reservation and (told := note_outdated(self._ledger, pod.name)):
                self._out.log(told, warning=True)

    def _of_pod(self, old: Pod, status: TaskStatus, now: float) -> None:
        ledger, log = self._ledger, self._out.log
        available_at = partial(self._readiness.available_at, status)
        new = pod_after(old, status, ledger.spec_of, now, self._backoff, available_at)
        if runs(status):
            new = seen_running(ledger, new, status.task_id)
        task = next(task for task in new.tasks if task.id == status.task_id)
        # Its place may be taken by now: it must not live beside its successor.
        if task.dead and runs(status) and self.kill(task.id, status.agent_id, now):
            log(f"killing {task.id}: it runs, but was considered dead")
        new = self._with_stamps(old, after_passed_check(new, task, status), status)
        if new is old or new == old:
            return
        if ended_unnoticed(status):
            doubt_copies(ledger, old.name)
            doubt_peers(ledger, old.type)
        reached = task.reached
        if reached and new.deployed != reached and ledger.configs.is_deployed(new, reached):
            new = replace(new, deployed=reached)
        # One replaced before it was ever deployed is made anew by the deploy plan, and by no other.
        taken_over = new.replaced is not None and has_taken_over(
            ledger.service, replace(new, deployed=old.deployed)
        )
        if taken_over:
            new = replace(new, replaced=None)
        arrived = new.moved is not None and task.running and not is_down(ledger, new)
        ledger.put_pod(replace(new, moved=None) if arrived else new)
        for name in owe_restarts(ledger, new, "has moved") if arrived else ():
            log(f"{name} will be restarted, because {new.name} has moved")
        if taken_over and old.home is not None and (here := home_of(new)) is not None:
            moved = addresses(old.home) != addresses(here)
            result = ledger.observed.restores.results.get(new.name)
            if moved or not (result and result.caveats):  # else the warning is the last word
                log(restored_words(new.name, old.home, here), warning=moved)
        if taken_over:
            for name in owe_restarts(ledger, new):
                log(f"{name} will be restarted, because {new.name} was replaced")
        before = next(task for task in old.tasks if task.id == status.task_id)
        if task.state is not before.state:
            log(f"{new.name}: task {task.name} {self._new_state(new, task, status)}")
        is_answer = task.failed is not None and task.failed.trouble == Trouble.LEFT_TO_ANOTHER
        if task.failed is not None and task.failed is not before.failed and not is_answer:
            self._out.count(f"task_failures.{task.failed.kind}")
            if task.failed.kind is FailureKind.FETCH and status.source != "SOURCE_EXECUTOR":
                self._read_fetch_error(new, task.id)
            elif before.state is TaskState.STAGING and Sign.EXECUTOR_TERMINATED in status.signs:
                self._read_fetch_error(new, task.id, task.failed.at)
        if task.failures > before.failures and task.not_before > now and not is_answer:
            wait = task.not_before - now
            log(f"{new.name}: failed {task.failures} times; next try in {wait:.0f} s")
        if task.dead and not before.dead and status.signs.missing_volume:
            note_missing(ledger, new.name, status.signs.missing_volume, now)
        refused = task.dead and not before.dead and Sign.HALF_RESTORED in status.signs
        if refused and (told := restore_again(ledger, new.name, status.signs.restore_mark, now)):
            log(told, warning=True)

    def _with_stamps(self, old: Pod, new: Pod, status: TaskStatus) -> Pod:
        """Return the new record with the newest stamps, if it is written anyway or a task ends."""
        note_status_stamps(self._ledger, new.reservation, status)
        is_last_status = bool(status.signs.stamps) and not runs(status)
        if is_last_status or (new is not old and new != old):
            return pod_with_reported_stamps(self._ledger, new)
        return new

    def _new_state(self, pod: Pod, task: Task, status: TaskStatus) -> str:
        """Return the state that the task has entered, for the log."""
        why = normal_end(task)
        if why is None:
            detail = f" ({task.message})" if task.message.text and not task.live else ""
            return f"is {task.state}{detail}"
        patient = {each.name for each in self._ledger.spec_of(pod).tasks if each.kill_grace_period}
        if task.name in patient and Sign.CUT_SHORT in status.signs:
            return f"was killed at the end of its kill-grace-period: {why}"
        return f"has stopped: {why}"


class SilentTasks:
    """The tasks of the ledger that are to be asked about, by when."""

    def __init__(self, ledger: Ledger, readiness: Readiness) -> None:
        self._ledger = ledger
        self._readiness = readiness
        self._changes = ledger.changes.follow()
        self._heap: list[tuple[float, str]] = []
        self._set: dict[str, float] = {}

    @property
    def has_more(self) -> bool:
        """Whether `overdue` has left changes for the next step."""
        return bool(self._changes)

    def overdue(self, now: float) -> Iterator[str]:
        """Yield the tasks that are to be asked about now."""
        for name in take(self._changes, 8 * SLICE):
            pod = self._ledger.pods.get(name)
            if pod is not None:
                for task in pod.tasks:
                    self._note(task.id, self._when(pod, task))
        while self._heap and self._heap[0][0] <= now:
            at, task_id = heapq.heappop(self._heap)
            if self._set.get(task_id) != at:
                continue  # it was noted for an earlier time since
            del self._set[task_id]
            pod = self._ledger.pods.get(self._ledger.owner_of(task_id) or "")
            found = [task for task in pod.tasks if task.id == task_id] if pod else []
            when = self._when(pod, found[0]) if pod and found else None
            if when is not None and when <= now:
                yield task_id
                when = now + STAGING_SECONDS
            self._note(task_id, when)

    def _note(self, task_id: str, when: float | None) -> None:
        if when is not None and when < self._set.get(task_id, math.inf):
            self._set[task_id] = when
            heapq.heappush(self._heap, (when, task_id))

    def _when(self, pod: Pod, task: Task) -> float | None:
        """When the task is to be asked about, if at all."""
        if task.state is TaskState.STAGING:
            return task.since + STAGING_SECONDS
        if task.running and task.proving is not None:
            return self._readiness.due(pod, task)
        return None


def not_from_the_future(pod: Pod, now: float, longest_pause: float) -> Pod:
    """Return the record with nothing in it later than it can be at `now`; often the record itself.

    A pause after failures ends within `longest_pause` seconds. Otherwise what waits for a time that
    is hours away would wait for hours.
    """
    latest = now + TOLERANCE_SECONDS
    for task in pod.tasks:
        if (
            task.since > latest
            or task.launched > latest
            or (task.proving or 0.0) > latest
            or task.not_before > latest + longest_pause
        ):
            return replace(pod, tasks=tuple(_corrected(t, now, longest_pause) for t in pod.tasks))
    return pod


def _corrected(task: Task, now: float, longest_pause: float) -> Task:
    latest = now + TOLERANCE_SECONDS
    return replace(
        task,
        since=now if task.since > latest else task.since,
        launched=now if task.launched > latest else task.launched,
        proving=now if (task.proving or 0.0) > latest else task.proving,
        not_before=(
            now + longest_pause if task.not_before > latest + longest_pause else task.not_before
        ),
    )


def _without_failure(before: Pod, after: Pod, task_id: str) -> Pod:
    """The scheduler itself kills what runs on a retired volume, so that end is no failure."""
    for task in before.tasks:
        if task.id == task_id and (ended := after.task(task.name)) is not None:
            counts = replace(ended, failures=task.failures, not_before=task.not_before)
            return after.with_task(replace(counts, failed=task.failed))
    return after
