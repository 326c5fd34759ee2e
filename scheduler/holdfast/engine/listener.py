"""Converts the events of the Mesos master's stream into events for the scheduler's core.

The connection to the master calls one method of `Listener` for each event, in the thread that reads
the stream. Most methods only queue the event for the main loop. Events after which this scheduler
must not go on, such as the takeover by another scheduler, shut down the process instead.
"""

from collections.abc import Callable

import structlog

from holdfast.core import events as ev
from holdfast.core.offers.batch import OffersByRole
from holdfast.engine.exit import EXIT_LEADERSHIP_LOST, EXIT_REFUSED_BY_MASTER, Fatal
from holdfast.mesos.events import EventListener
from holdfast.mesos.messages import InverseOffer, MasterInfo, Offer, OperationStatus, TaskStatus
from holdfast_executor.contract import drill, progress
from holdfast_executor.contract.report import Report, decode

log = structlog.get_logger("holdfast")


class Listener(EventListener):
    """Passes the master's events to the main loop."""

    def __init__(
        self,
        post: Callable[[ev.Event], None],
        reported: Callable[[Report], None],
        end: Callable[[Fatal], None],
        deregisters: Callable[[], bool],
    ) -> None:
        self._post = post
        """Queues an event for the core."""
        self._post_report = reported
        """Queues an executor's periodic report about its volumes and checks."""
        self._shut_down = end
        """Ends the process with an error."""
        self._is_tearing_down = deregisters
        """Returns whether this scheduler is removing its framework, at the end of an uninstall."""

    def subscribed(self, framework_id: str, master: MasterInfo) -> None:
        self._post(ev.Subscribed(framework_id, master))

    def disconnected(self, reason: str) -> None:
        self._post(ev.Disconnected(reason))

    def waiting(self, reason: str) -> None:
        log.warning("not subscribed to the Mesos master yet; trying again", reason=reason)

    def offers(self, offers: tuple[Offer, ...]) -> None:
        self._post(ev.OffersReceived(OffersByRole(offers)))

    def rescinded(self, offer_id: str) -> None:
        self._post(ev.OfferRescinded(offer_id))

    def inverse_offers(self, offers: tuple[InverseOffer, ...]) -> None:
        self._post(ev.InverseOffersReceived(offers))

    def inverse_rescinded(self, offer_id: str) -> None:
        self._post(ev.InverseOfferRescinded(offer_id))

    def status(self, status: TaskStatus) -> None:
        self._post(ev.StatusReceived(status))

    def operation_status(self, status: OperationStatus) -> None:
        self._post(ev.OperationStatusReceived(status))

    def message(self, executor_id: str, data: str) -> None:
        """Decode an executor's message, and queue it. Log a message of an unknown kind.

        A message is a periodic report, the progress of a long task such as a copy, or a report
        about a drill, which is a deliberate test of a failure.
        """
        try:
            report = decode(data)  # first, because every executor sends a report each minute
        except ValueError as error:
            if task_progress := progress.decode(data):
                self._post(ev.ProgressReported(*task_progress))
            elif drill_report := drill.decode_report(data):
                self._post(ev.DrillReported(executor_id, drill_report))
            else:
                why = str(error)
                log.warning("ignored the message of an executor", executor=executor_id, why=why)
        else:
            self._post_report(report)

    def agent_failed(self, agent_id: str, executor_id: str | None, destroyed: bool | None) -> None:
        """Queue a FAILURE event: the loss of an agent, or the end of the given executor."""
        self._post(ev.AgentFailed(agent_id, executor_id, destroyed))

    def failed_over(self, message: str) -> None:
        """Shut down, because another scheduler has subscribed as this framework."""
        self._shut_down(Fatal(message, EXIT_LEADERSHIP_LOST))

    def removed(self, message: str) -> None:
        """Handle the removal of the framework. It is fatal unless this scheduler asked for it."""
        if self._is_tearing_down():
            self._post(ev.FrameworkRemoved())
        else:
            self.fatal(message)

    def fatal(self, message: str) -> None:
        """Shut down, because the master refuses the framework."""
        self._shut_down(Fatal(message, EXIT_REFUSED_BY_MASTER))
