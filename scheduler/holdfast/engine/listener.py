"""Passes the master's events to the engine."""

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
    """Converts the master's events to events of the engine."""

    def __init__(
        self,
        post: Callable[[ev.Event], None],
        reported: Callable[[Report], None],
        end: Callable[[Fatal], None],
        deregisters: Callable[[], bool],
    ) -> None:
        """`reported` takes the reports of executors, `deregisters` tells whether we are tearing
        down the framework.
        """
        self._post = post
        self._reported = reported
        self._end = end
        self._deregisters = deregisters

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
        try:
            report = decode(data)  # first, because every executor sends one each minute
        except ValueError as error:
            if reported := progress.decode(data):
                self._post(ev.ProgressReported(*reported))
            elif of_drill := drill.decode_report(data):
                self._post(ev.DrillReported(executor_id, of_drill))
            else:
                why = str(error)
                log.warning("ignored the message of an executor", executor=executor_id, why=why)
        else:
            self._reported(report)

    def agent_failed(self, agent_id: str, executor_id: str | None, destroyed: bool | None) -> None:
        self._post(ev.AgentFailed(agent_id, executor_id, destroyed))

    def failed_over(self, message: str) -> None:
        self._end(Fatal(message, EXIT_LEADERSHIP_LOST))

    def removed(self, message: str) -> None:
        if self._deregisters():
            self._post(ev.FrameworkRemoved())
        else:
            self.fatal(message)

    def fatal(self, message: str) -> None:
        self._end(Fatal(message, EXIT_REFUSED_BY_MASTER))
