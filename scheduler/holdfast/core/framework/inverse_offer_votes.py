"""Combines the answers of all services to an inverse offer into one answer for the master.

With an inverse offer, the master asks whether an agent may go down for maintenance. Each service of
the framework decides that for its own tasks. But the master takes only the framework's first
answer, and then forgets the inverse offer. So the framework accepts once all services have
accepted, and declines as soon as one service declines.
"""

from collections.abc import Collection, Iterable, Iterator

from holdfast.core.effects import AcceptInverse, DeclineInverse


class InverseOfferVotes:
    """The open inverse offers, and the services that have yet to answer them."""

    def __init__(self) -> None:
        self._missing_voters: dict[str, set[str]] = {}
        """By the id of an open inverse offer, the names of the services that have not answered."""

    def open(self, offer_ids: Iterable[str], services: Collection[str]) -> None:
        """Wait for an answer of each service to these offers. Earlier answers no longer count."""
        for offer_id in offer_ids:
            self._missing_voters[offer_id] = set(services)

    def on_rescinded(self, offer_id: str) -> None:
        self._missing_voters.pop(offer_id, None)

    def clear(self) -> None:
        """Forget all inverse offers, because their subscription has ended."""
        self._missing_voters.clear()

    def vote(
        self,
        service: str,
        answer: AcceptInverse | DeclineInverse,
        current_services: Collection[str],
    ) -> Iterator[AcceptInverse | DeclineInverse]:
        """Record a service's answer, and yield the call for each inverse offer that it decides.

        Only `current_services` are waited for, so a removed service blocks nothing. An answer to an
        inverse offer that is already decided is ignored.
        """
        for offer_id in answer.offer_ids:
            missing_voters = self._missing_voters.get(offer_id)
            if missing_voters is None:
                continue
            missing_voters.discard(service)
            if isinstance(answer, DeclineInverse) or missing_voters.isdisjoint(current_services):
                del self._missing_voters[offer_id]
                yield type(answer)((offer_id,), answer.refuse_seconds)
