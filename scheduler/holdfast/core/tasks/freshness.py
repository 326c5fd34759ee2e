"""Says whether the recorded task states are current enough to stop a pod instance.

Before a planned stop, the core counts which instances are down and which have a copy of the data.
It counts in its records, and these can be stale:

- Events of the master wait unread in the scheduler's queue (a *backlog*).
- The scheduler is disconnected from the master, for example after an unanswered ping.
- The scheduler has just started or subscribed, and the master has not answered the reconciliation.

In these situations, plans stop nothing. The commands `pod restart`, `pod pause`, `pod replace`,
`pod failover`, `recover`, `volumes restore` and `plan force-complete` wait for up to 5 s, and are
then refused. `--force` skips this check for `restart`, `pause` and `failover`. For `replace` it
also needs `--confirm POD:empty`.

A stuck event stream shows none of these signs. So a stop also needs an *echo*: the master's recent
answer about a made-up task, which proves that all earlier events have arrived. See `echo.py`.
"""

from math import inf

from holdfast.core.records.unrecorded import UnrecordedSearch
from holdfast.core.tasks.echo import Echo
from holdfast.core.tasks.reconciler import Reconciler

BACKLOG_SECONDS = 0.5
"""Once a backlog has lasted longer than this, nothing is stopped until the backlog ends."""


class StatusFreshness:
    """The freshness of one service's task states. Times are seconds since the epoch.

    The core reports its events to this object. Callers use one of three checks, of which each is
    stricter than the previous one: `has_long_backlog`, `is_stale` and `is_fully_reconciled`.

    A change of svc.yml creates a new core for the service, which takes over this object.
    """

    def __init__(
        self, reconciler: Reconciler, unrecorded: UnrecordedSearch, echo: Echo, service: str
    ) -> None:
        self.reconciler = reconciler
        """Knows for which recorded tasks the master has yet to answer."""
        self._unrecorded = unrecorded
        """Searches, after a start of the scheduler, for tasks and volumes that the records lack."""
        self._echo = echo
        """Gets echoes from the master, for all services."""
        self._service = service
        """The name of the service."""
        self._is_subscribed = False
        """Whether the present core has a subscription."""
        self._awaits_reconciliation = False
        """Whether updates may have been missed, and the reconciliation for that is not complete."""
        self._continues_subscription = False
        """Whether the next `on_subscribed` is only for a new core, and no update was missed."""
        self._long_backlog_until = -inf
        """The last time at which there was a backlog of more than BACKLOG_SECONDS."""
        self.backlog_since: float | None = None
        """When the present backlog began, however short it is; None if this step has no backlog."""
        self.awaits_adoption_survey = False
        """Whether another scheduler still runs instances that Holdfast is taking over, and their
        state was not read lately. `core/adoption/` sets this attribute."""

    # -- events -----------------------------------------------------------------------------------

    def on_new_core(self) -> None:
        """Prepare for the core of a changed svc.yml, which gets a subscription event of its own.

        The change itself misses no event of the master, and brings no new state of any task. So
        records that were current stay current, and stale records stay stale.
        """
        self._continues_subscription = self._is_subscribed and not self._awaits_reconciliation
        self.reconciler = self.reconciler.successor(same_master=self._is_subscribed)
        self._is_subscribed = False
        self._long_backlog_until = -inf

    def on_subscribed(self) -> None:
        """Begin to wait for the reconciliation, unless the previous core's subscription goes on."""
        self._is_subscribed = True
        self._awaits_reconciliation = not self._continues_subscription
        self._continues_subscription = False

    def on_disconnected(self) -> None:
        """Treat the records as stale until the reconciliation of the next subscription ends."""
        self._is_subscribed = False
        self._awaits_reconciliation = True

    def begin_step(self) -> None:
        """Forget the backlog. If it lasts, an event of this step reports it again."""
        self.backlog_since = None

    def on_backlog(self, since: float, until: float, now: float) -> None:
        """Record that events waited unread in this period. If `until` is `now`, they still wait."""
        self.reconciler.on_backlog(since, until)
        self.backlog_since = since if until == now else None
        if until - since > BACKLOG_SECONDS:
            self._long_backlog_until = until

    def on_events_processed(self, now: float) -> None:
        """Check for the end of the reconciliation, after the core has processed a step's events."""
        if self.backlog_since is None:
            self._unrecorded.on_backlog_empty(now)  # all offers up to now have been seen
        has_silent_tasks = any(self.reconciler.silent_tasks(now))
        if not has_silent_tasks:
            self.end_wait_if_reconciled(now)

    def end_wait_if_reconciled(self, now: float) -> None:
        """End the wait for the reconciliation if each task has an answer or is *silent*.

        A task is silent if the master has not answered for it for a long time. The caller must
        count the instances of silent tasks as down from now on.
        """
        if self._is_subscribed and self.reconciler.is_settled(now):
            self._awaits_reconciliation = False

    # -- checks -----------------------------------------------------------------------------------

    @property
    def awaits_master(self) -> bool:
        """Whether the master has yet to report what happened while there was no subscription."""
        awaits_unrecorded_tasks = self._unrecorded.awaits_reconciliation
        return self._awaits_reconciliation or awaits_unrecorded_tasks

    def has_long_backlog(self, now: float) -> bool:
        """Return whether an update about a failure may have waited unread for over a moment."""
        return now <= self._long_backlog_until

    def is_stale(self, now: float) -> bool:
        """Return whether the records may lack a failure. Commands must then stop nothing."""
        return self.awaits_master or self.awaits_adoption_survey or self.has_long_backlog(now)

    def is_fully_reconciled(self, now: float) -> bool:
        """Return whether the records are not stale, and no task's reconciliation is open either.

        Plans wait for this before they stop an instance.
        """
        return self._is_subscribed and not self.is_stale(now) and self.reconciler.is_settled(now)

    def is_confirmed_by_echo(self, now: float, since: float = -inf) -> bool:
        """Return whether there is a valid echo, whose question was not sent before `since`.

        If not, an echo is requested, and the service gets another step when the echo arrives.
        """
        return self._echo.has_valid_echo(self._service, now, since)
