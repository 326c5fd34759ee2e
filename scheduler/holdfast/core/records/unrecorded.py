"""Searches Mesos for tasks and volumes that the records lack, before a new leader starts instances.

The scheduler stores each task and reservation before it creates them, and it remembers the ids that
it has dropped on purpose. So any other task or volume of the framework shows that the records are
outdated, for example because ZooKeeper was restored from a backup. The scheduler leaves such a task
or volume alone, and starts no second instance of the same name beside it.

A new leading scheduler searches once. Reconciliation shows the tasks, and the first offers show the
volumes. To find the end of the reconciliation, the scheduler also asks for a *sentinel*, which is a
made-up task. The master answers in order, so its answer about the sentinel comes last.

Skipping the wait for offers
----------------------------
A new leader waits one second for offers before it starts an instance. A standby that takes over
skips this wait if it has *proof* that its records are current. For that, the previous leader
*confirms* its records: it stores their digest in ZooKeeper with each transaction.

The proof needs all the following conditions. `can_confirm_records` checks 1 and 2 in the previous
leader. In the standby, `handover.py` checks 3 to 5, and this module checks 6.

1. The previous leader, of release 0.16.0 or later, was subscribed and had finished this search.
   This rules out records that no scheduler has checked.
2. The previous leader has never seen a running task or a reservation that its records lack.
   Such a finding is not stored, so the standby would have to find it again.
3. The records have the digest that the previous leader stored with its last transaction, in a node
   that has not been rewritten since. This rules out a copy, and a change by hand.
4. That transaction came after the standby last connected to ZooKeeper. This rules out a start of
   ZooKeeper from a snapshot, even one that keeps the sessions.
5. The standby has seen no later transaction. This rules out the command `restore` of ZooKeeper 3.9,
   which keeps the connections.
6. The standby subscribes within 10 seconds. This rules out that a scheduler with other records has
   run in the meantime.

The standby then knows as much as the previous leader did. Like that leader, it finds a volume on an
agent that was away only when the agent offers the volume. The leader confirms its records again
whenever a standby connects.
"""

from collections.abc import Iterable, Iterator
from math import inf
from typing import NamedTuple

from holdfast.core.effects import Log
from holdfast.core.records.task_records import DEAD_STATES, UNCERTAIN_STATES
from holdfast.mesos.messages import TaskStatus

SENTINEL_SUFFIX = "roll-call"
"""The end of the sentinel's task id. The id begins with the service's prefix and `__`."""

MADE_UP_AGENT_ID = "nowhere"
"""The made-up agent id that the scheduler gives when it asks for a made-up task."""

OFFERS_SECONDS = 1.0
"""How long the scheduler waits after a subscription for the agents' first offers."""

PROOF_SECONDS = 10.0
"""A proof that the records are current only counts for a subscription within this time."""

RELEASE_SECONDS = 15.0
"""How long an agent may take, after the end of a task, to offer the volumes that the task used."""

MOST_REMEMBERED_IDS = 2000
"""The largest number of ids that `latest_ids` keeps."""

OUTDATED_RECORDS_ADVICE = (
    "restore newer records, or rebuild them from Mesos: start the scheduler with `--rebuild"
    " SERVICE` and an unused path in `--zookeeper`"
)
"""The advice in messages on how to get back the tasks and volumes that outdated records lack."""


class _EndedTask(NamedTuple):
    """An unrecorded task that has ended."""

    agent_id: str
    received_at: float
    """When the scheduler received the terminal status."""


class UnrecordedSearch:
    """The state of one service's search, and the unrecorded tasks that were found.

    It is not stored. Unrecorded volumes are not kept here, because each offer shows them again.
    All times are in seconds since the epoch.
    """

    def __init__(self, framework_existed: bool) -> None:
        """Begin the search. The argument says whether the framework existed before this process.

        A new framework can have no unrecorded tasks or volumes, so its launches need not wait.
        """
        self.tasks: dict[str, str] = {}
        """The agent id of each running task that no record has, by task id."""
        self.confirmed_by_master: set[str] = set()
        """The ids of those tasks that the master itself has reported as running."""
        self._ended_tasks: dict[str, _EndedTask] = {}
        """The unrecorded tasks that have ended recently, by task id."""
        self._found_unrecorded = False
        """Whether this process has ever seen a task or a reservation that no record has."""

        self._reconciliation_complete = not framework_existed
        """Whether the master has answered about the sentinel, and so has reported all tasks."""
        self._reconciliation_attempt = 0
        """The number of times that the reconciliation was restarted."""

        # There are two waits for offers. The first one delays launches. Only a subscription before
        # the end of the search's reconciliation begins it, so a later reconnection delays nothing.
        self._first_offers_due = 0.0
        """When the agents have had the time to make their first offers."""
        self._awaiting_first_offers = False
        """Whether that time is still to come, or offers from before it may still be unread."""
        self._proven_until = -inf
        """Until when this process must subscribe for the proof to count; -inf without a proof."""
        self._records_proven_current = False
        """Whether this process has subscribed in time for that proof."""

        # The second wait follows every subscription. It only decides `can_confirm_records`.
        self._subscription_offers_due = inf
        """When the agents have had the time to make offers after the last subscription; inf before
        the first subscription."""
        self._subscription_offers_seen = False
        """Whether the first offers after the last subscription were processed."""

    # -- events -----------------------------------------------------------------------------------

    def on_records_proven_current(self, now: float) -> None:
        """Register that `handover.py` has found the records current at this process's takeover."""
        self._proven_until = now + PROOF_SECONDS

    def on_subscribed(self, now: float) -> None:
        """Begin to wait for the first offers of a new subscription."""
        self._subscription_offers_due = now + OFFERS_SECONDS
        self._subscription_offers_seen = False
        if not self._reconciliation_complete:
            self._first_offers_due = self._subscription_offers_due
            self._awaiting_first_offers = True
            self._records_proven_current = now < self._proven_until

    def renew_sentinel(self) -> None:
        """Choose a new sentinel, because the reconciliation call or its answers may be lost.

        An answer about the previous sentinel then proves nothing.
        """
        self._reconciliation_attempt += 1

    def on_backlog_empty(self, now: float) -> None:
        """Register that no event of the master is unread, so all offers until `now` were seen."""
        if now >= self._first_offers_due:
            self._awaiting_first_offers = False
        if now >= self._subscription_offers_due:
            self._subscription_offers_seen = True

    def on_unrecorded_reservation(self) -> None:
        """Register that an offer has a volume, or another reservation, that no record has."""
        self._found_unrecorded = True

    def on_status_update(self, status: TaskStatus, now: float) -> Iterator[Log]:
        """Process the status of a task that no record has, and yield the lines to log.

        This is a generator, so the state only changes when the caller consumes it. The caller kills
        running tasks that were dropped from the records on purpose, and does not pass them here.
        """
        task_id = status.task_id
        if task_id.endswith(f"__{SENTINEL_SUFFIX}"):
            is_current_sentinel = task_id.endswith(f"__{self.sentinel_name}")
            if is_current_sentinel:
                self._reconciliation_complete = True
        elif is_live_status(status):
            if task_id not in self.tasks:
                text = (
                    f"{task_id} runs on agent {status.agent_id}, but no record knows it: the"
                    " records are older than the task. It keeps running"
                )
                yield Log(text, warning=True)
            self.tasks[task_id] = status.agent_id or ""
            self._found_unrecorded = True
        elif status.state in DEAD_STATES and task_id in self.tasks:
            self._ended_tasks[task_id] = _EndedTask(self.tasks.pop(task_id), now)
            self.confirmed_by_master.discard(task_id)
            yield Log(f"{task_id}, which no record knew, has ended")

    # -- the progress of the search ---------------------------------------------------------------

    @property
    def awaits_reconciliation(self) -> bool:
        """Whether the master has yet to report all tasks."""
        return not self._reconciliation_complete

    @property
    def sentinel_name(self) -> str:
        """The id of the present sentinel, without the service's prefix."""
        if self._reconciliation_attempt:
            return f"{self._reconciliation_attempt}__{SENTINEL_SUFFIX}"
        return SENTINEL_SUFFIX

    def is_search_complete(self, now: float) -> bool:
        """Return whether Mesos has had the chance to show all unrecorded tasks and volumes.

        A standby with proof that its records are current need not wait for the offers, unless it
        has found an unrecorded task or reservation.
        """
        if not self._reconciliation_complete:
            return False
        if now >= self._first_offers_due and not self._awaiting_first_offers:
            return True
        return self._records_proven_current and not self._found_unrecorded

    def may_start(self, joins_executor: Iterable[bool], now: float) -> bool:
        """Return whether all the pending launches may begin.

        `joins_executor` says for each launch whether it only adds tasks to a running executor. Such
        a launch waits for the reconciliation, but not for the first offers.
        """
        if self.is_search_complete(now):
            return True
        return all(joins and self._reconciliation_complete for joins in joins_executor)

    @property
    def wakes_at(self) -> float:
        """When the wait for the first offers ends; `inf` if there is no such wait.

        No event marks that moment, so the caller must schedule a step for it.
        """
        return self._first_offers_due if self._awaiting_first_offers else inf

    @property
    def can_confirm_records(self) -> bool:
        """Whether this process has finished the search itself, and has found nothing unrecorded.

        Only then may it confirm its records to a standby. Findings are not stored, so after a
        finding the next leader must search for itself.
        """
        return (
            self._reconciliation_complete
            and self._subscription_offers_seen
            and not self._found_unrecorded
        )

    # -- findings ---------------------------------------------------------------------------------

    def running_task_of(self, name: str, task_prefix: str) -> str | None:
        """Return the id of a running, unrecorded task of the instance `name`; None if it has none.

        `task_prefix` is the beginning of all task ids of the service.
        """
        instance_prefix = f"{task_prefix}{name}-"
        return next((id_ for id_ in self.tasks if id_.startswith(instance_prefix)), None)

    def agent_of_ended_task(self, name: str, task_prefix: str, now: float) -> str | None:
        """Return the id of an agent on which an unrecorded task of the instance has just ended.

        That agent may yet offer the task's volumes. Return None if there is no such agent. This
        method also forgets tasks that ended longer ago than `RELEASE_SECONDS`.
        """
        for task_id, ended in list(self._ended_tasks.items()):
            if abs(now - ended.received_at) >= RELEASE_SECONDS:  # the clock may have been set back
                del self._ended_tasks[task_id]
            elif task_id.startswith(f"{task_prefix}{name}-"):
                return ended.agent_id
        return None

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warning for operators about running, unrecorded tasks; empty if there are none."""
        return (outdated_records_message(self.tasks),) if self.tasks else ()


def outdated_records_message(task_ids: Iterable[str]) -> str:
    """Return the message for operators that no record has these running tasks."""
    return (
        f"the records are older than these running tasks: {', '.join(sorted(task_ids))}. They"
        " keep running, and `holdfast orphans` lists them. To keep their data,"
        f" {OUTDATED_RECORDS_ADVICE}"
    )


def latest_ids(ids: Iterable[str]) -> dict[str, None]:
    """Return the last `MOST_REMEMBERED_IDS` distinct ids, as a set that keeps their order.

    This limits lists that would otherwise grow forever, such as the ids that were dropped from the
    records on purpose.
    """
    distinct_ids = list(dict.fromkeys(ids))
    return dict.fromkeys(distinct_ids[-MOST_REMEMBERED_IDS:])


def is_live_status(status: TaskStatus) -> bool:
    """Return whether the status says that the task runs, or is about to."""
    return status.state not in DEAD_STATES and status.state not in UNCERTAIN_STATES
