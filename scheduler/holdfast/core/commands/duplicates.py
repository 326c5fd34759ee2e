"""Handles the commands that name a duplicate: a reservation on another host than recorded."""

from collections.abc import Callable
from dataclasses import dataclass

from holdfast.core import orders as od
from holdfast.core.effects import Decline
from holdfast.core.offers.duplicates import Duplicates
from holdfast.core.offers.held import HeldOffers
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.outbox import Outbox
from holdfast.core.records.ledger import Ledger
from holdfast.core.volumes.duplicate_orders import destroy_duplicate, use_duplicate


@dataclass(frozen=True, slots=True)
class DuplicateCommands:
    """`volumes destroy` and `volumes restore` for duplicates. `sweep` asks for new offers."""

    ledger: Ledger
    duplicates: Duplicates
    offers: HeldOffers
    unreachable: UnreachableAgents
    out: Outbox
    sweep: Callable[[float], None]

    def carry_out(self, command: od.Command, now: float) -> str | None:
        """Return the answer, or None if the command is about no duplicate. Raises Conflict."""
        duplicate = self.duplicates.known.get(command.target)
        if duplicate is None:
            return None
        if isinstance(command, od.DestroyVolume):
            answer = destroy_duplicate(self.ledger, duplicate, command, now)
        elif isinstance(command, od.RestoreVolume):
            offer, away = self.duplicates.last_offer(duplicate.id), self.unreachable.away
            before = self.ledger.pods.get(duplicate.pod)
            answer = use_duplicate(self.ledger, duplicate, offer, command, away, now)
            if before and before.wrong_volumes and duplicate.is_of(before.reservation):
                assert before.reservation is not None
                self.duplicates.note_wrong_data(before.reservation)
            self.duplicates.follow_records(now)
            self._decline_held_offers()
        else:
            return None
        self.sweep(now)
        return answer

    def _decline_held_offers(self) -> None:
        """These offers were screened for the host that was recorded until now."""
        for event in self.offers.take_all():
            self.out.send(Decline(tuple(offer.id for offer in event.offers), 0.0))
