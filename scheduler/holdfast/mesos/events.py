"""Parses the master's events into typed messages."""

import logging
from abc import ABC, abstractmethod
from collections.abc import Callable
from functools import partial

from holdfast.mesos.messages import InverseOffer, Json, Offer, OperationStatus, TaskStatus
from holdfast.mesos.parse import (
    parse_inverse_offers,
    parse_offers,
    parse_operation_status,
    parse_task_status,
)

_log = logging.getLogger(__name__)

NO_EXIT_STATUS = -1
"""The status of an executor whose container could not be destroyed, or never ran (slave.cpp)."""


class EventListener(ABC):
    """Receives each kind of event in its own method. The methods must return quickly."""

    @abstractmethod
    def offers(self, offers: tuple[Offer, ...]) -> None: ...

    @abstractmethod
    def rescinded(self, offer_id: str) -> None: ...

    @abstractmethod
    def inverse_offers(self, offers: tuple[InverseOffer, ...]) -> None: ...

    @abstractmethod
    def inverse_rescinded(self, offer_id: str) -> None: ...

    @abstractmethod
    def status(self, status: TaskStatus) -> None: ...

    @abstractmethod
    def operation_status(self, status: OperationStatus) -> None: ...

    @abstractmethod
    def message(self, executor_id: str, data: str) -> None:
        """An executor has sent `data` in base64. Messages can be lost."""

    @abstractmethod
    def agent_failed(self, agent_id: str, executor_id: str | None, destroyed: bool | None) -> None:
        """`destroyed` tells whether the agent has confirmed that the container is gone."""

    def understand(self, event: Json) -> Callable[[], None]:
        """Parse an event; calling the result delivers it. Raises the errors listed in
        SubscriptionListener.
        """
        kind = event["type"]
        if kind == "HEARTBEAT":
            return _nothing
        if kind == "OFFERS":
            return partial(self.offers, parse_offers(event))
        if kind == "UPDATE":
            return partial(self.status, parse_task_status(event["update"]["status"]))
        if kind == "UPDATE_OPERATION_STATUS":
            status = parse_operation_status(event["update_operation_status"]["status"])
            return partial(self.operation_status, status)
        if kind == "RESCIND":
            return partial(self.rescinded, event["rescind"]["offer_id"]["value"])
        if kind == "INVERSE_OFFERS":
            return partial(self.inverse_offers, parse_inverse_offers(event))
        if kind == "RESCIND_INVERSE_OFFER":
            rescinded = event["rescind_inverse_offer"]["inverse_offer_id"]["value"]
            return partial(self.inverse_rescinded, rescinded)
        if kind == "MESSAGE":
            message = event["message"]
            return partial(self.message, message["executor_id"]["value"], message.get("data", ""))
        if kind == "FAILURE":
            failure = event["failure"]
            executor = failure.get("executor_id")
            return partial(
                self.agent_failed,
                failure["agent_id"]["value"],
                executor["value"] if executor else None,
                failure["status"] != NO_EXIT_STATUS if executor and "status" in failure else None,
            )
        _log.debug("ignored an event of type %s", kind)
        return _nothing


def _nothing() -> None:
    """Deliver an event that has no effect."""
