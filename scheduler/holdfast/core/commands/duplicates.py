"""Carries out `volumes destroy` and `volumes restore` when they name a duplicate.

Suppose the records place a reservation on host A, and host B offers the same reservation. That is a
*duplicate*. B may be a clone of A, or A itself under a new name. Mesos cannot distinguish the two
cases, so the scheduler does not use a duplicate until an operator decides:

- `volumes destroy` removes the duplicate.
- `volumes restore` makes the pod instance use the duplicate, on the new host.

`handler.py` passes each command to this module first, before the usual code of the command.
"""

from collections.abc import Callable
from dataclasses import dataclass

from holdfast.core.effects import Decline
from holdfast.core.offers.duplicates import DuplicateTracker
from holdfast.core.offers.held_offers import HeldOffers
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.operator_commands import Command, DestroyVolume, RestoreVolume
from holdfast.core.outbox import Outbox
from holdfast.core.records.ledger import Ledger
from holdfast.core.volumes.duplicate import Duplicate
from holdfast.core.volumes.duplicate_commands import destroy_duplicate, use_duplicate


@dataclass(frozen=True, slots=True)
class DuplicateCommands:
    """The code of the two commands that can name a duplicate."""

    ledger: Ledger
    """The service's records."""
    duplicates: DuplicateTracker
    """The duplicates that offers have shown."""
    held_offers: HeldOffers
    """The offers that the core has neither accepted nor declined yet."""
    unreachable_agents: UnreachableAgents
    """Knows whether the recorded agent is unreachable."""
    outbox: Outbox
    """Collects the calls of the current step."""
    request_all_offers: Callable[[float], None]
    """Revives offers for a while. It takes the current time."""

    def carry_out(self, command: Command, now: float) -> str | None:
        """Carry out the command, and return the reply. Return None if it is not for a duplicate.

        Raises Conflict.
        """
        duplicate = self.duplicates.by_id.get(command.target)
        if duplicate is None:
            return None
        if isinstance(command, DestroyVolume):
            message = destroy_duplicate(self.ledger, duplicate, command, now)
        elif isinstance(command, RestoreVolume):
            message = self._use(duplicate, command, now)
        else:
            return None
        self.request_all_offers(now)  # both commands need a new offer of the duplicate's host
        return message

    def _use(self, duplicate: Duplicate, command: RestoreVolume, now: float) -> str:
        """Change the instance's record to the duplicate's host, and return the reply."""
        last_offer = self.duplicates.last_offer(duplicate.id)
        unreachable_since = self.unreachable_agents.unreachable_since
        previous_pod = self.ledger.pods.get(duplicate.pod)
        message = use_duplicate(self.ledger, duplicate, last_offer, command, unreachable_since, now)

        # The hosts have swapped roles: the copy on the previous host is the duplicate from now on.
        # `wrong_volumes` are those in which the executor found other or older data than expected.
        # Remember such a finding, so that no advice to the operator calls that copy the original.
        if previous_pod is not None and previous_pod.wrong_volumes:
            previous_reservation = previous_pod.reservation
            if duplicate.duplicates_part_of(previous_reservation):
                assert previous_reservation is not None
                self.duplicates.record_wrong_data(previous_reservation)
        self.duplicates.forget_resolved(now)  # drops this duplicate, which now matches the record
        self._decline_held_offers()
        return message

    def _decline_held_offers(self) -> None:
        """Decline all held offers without a filter, so that Mesos offers the resources again.

        Duplicates are hidden from an offer when it arrives. So these offers hide the reservation on
        the new host, and may still show it on the previous host.
        """
        for event in self.held_offers.take_all():
            offer_ids = tuple(offer.id for offer in event.offers)
            self.outbox.send(Decline(offer_ids, refuse_seconds=0.0))
