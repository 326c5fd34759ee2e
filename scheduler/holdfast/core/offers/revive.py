"""Decides when to send SUPPRESS and REVIVE: idle services get no offers."""

from collections.abc import Mapping

from holdfast.core.effects import Revive, Suppress
from holdfast.core.outbox import Outbox
from holdfast.core.placement.owner import role_for, roles
from holdfast.core.records.stored_service import StoredService

TOKENS = 5
REFILL_SECONDS = 5.0
"""A burst of revives is free; then one every five seconds, to spare the allocator."""

URGENT_REFILL_SECONDS = 1.0
"""A failover or a move of replicated volumes takes a second or two, and several revives. They come
from a second supply, so that neither sweeps nor the former failover hold it up."""

UNHEARD_SECONDS = 10.0
"""SUPPRESS is repeated after that time when offers came in spite of it: they may have been on
their way, or a late REVIVE may have undone it."""

AGAIN_SECONDS = 60.0
MOST_AGAIN_SECONDS = 900.0
"""A REVIVE after which no offer came is repeated: at first after, at most after that time. Of two
calls the one that seemed lost may have arrived last."""


SWEEP_SECONDS = 10.0
SWEEP_PERIOD = 900.0
"""How long, and how often, offers are let in to look for what is left behind."""


class _Tokens:
    """Allows a burst of revives, and then one every `seconds`."""

    def __init__(self, seconds: float) -> None:
        self._seconds, self._left, self._filled = seconds, float(TOKENS), 0.0

    def has_one(self, now: float) -> bool:
        return self._left_at(now) >= 1.0

    def _left_at(self, now: float) -> float:
        return min(float(TOKENS), self._left + max(0.0, now - self._filled) / self._seconds)

    def take(self, now: float) -> bool:
        self._left = self._left_at(now)
        self._filled = now
        if self._left < 1.0:
            return False
        self._left -= 1.0
        return True


class Demand:
    """Remembers what offers were last asked for."""

    def __init__(self, out: Outbox, suppresses: bool = True) -> None:
        """Without `suppresses` the master is never told to send no offers."""
        self._out = out
        self._suppresses = suppresses
        self.suppressed = False
        self._needs: dict[str, str] = {}
        self._known: dict[str, str] = {}
        self._changed: dict[str, None] = {}
        self._fresh: set[str] = set()
        self._others: set[str] = set()
        self._urgent: set[str] = set()
        self._tokens = _Tokens(REFILL_SECONDS)
        self._urgent_tokens = _Tokens(URGENT_REFILL_SECONDS)
        self._told = 0.0
        self._offered = 0.0
        self._patience = AGAIN_SECONDS
        self._sweep_until = 0.0
        self._next_sweep = 0.0

    def subscribed(self, suppressed: bool) -> None:
        """Offers come unless the subscription asked for none; what is needed is asked for anew.

        The filters of the subscription before may hold still: Mesos keeps them when a scheduler
        takes over from one that it believes to be there.
        """
        self.suppressed = suppressed
        self._known = {}
        self._fresh = set(self._needs)
        self._changed = dict.fromkeys(self._needs)

    def offered(self, now: float) -> None:
        """Offers came in."""
        self._offered = now

    def sweep(self, now: float) -> None:
        """Let offers in for a while, to look for what is left behind."""
        self._sweep_until = now + SWEEP_SECONDS
        self._next_sweep = now + SWEEP_PERIOD

    @property
    def instances_wait(self) -> bool:
        """Whether a pod instance waits for an offer."""
        return len(self._needs) > len(self._others)

    def need(self, who: str, key: str | None, urgent: bool = False) -> None:
        """What `who` waits for an offer for; None when it does not, or no more.

        It is `urgent` for a failover or a move of replicated volumes.
        """
        if urgent and key is not None:
            self._urgent.add(who)
        else:
            self._urgent.discard(who)
        if self._needs.get(who) == key:
            return
        if key is None:
            del self._needs[who]
        else:
            self._needs[who] = key
        self._changed[who] = None
        if key is not None and self._known.get(who) != key:
            self._fresh.add(who)
        else:
            self._fresh.discard(who)

    def update(
        self, others: Mapping[str, bool], left: bool, now: float, expects_more: bool = False
    ) -> None:
        """Tell the master whether offers are wanted, if it does not know.

        `others` are the keys of everything besides pod instances that needs an offer, each with
        whether that is urgent. `left` is whether anything was left behind. A new key revives even
        when not suppressed: offers declined earlier are filtered, and it may need one of them.
        It `expects_more` if instances may need offers in a moment, as between the batches of an
        update.
        """
        if left and now >= self._next_sweep:
            self.sweep(now)
        wanted = {*others, *((f"sweep {self._sweep_until}",) if now < self._sweep_until else ())}
        for key in self._others - wanted:
            self.need(key, None)
        for key in wanted:
            self.need(key, key, others.get(key, False))
        self._others = wanted
        if not self._needs:
            self._accept()
            if expects_more and not self._tokens.has_one(now):
                return  # they would stay down until the next REVIVE is allowed
            unheard = self._offered > self._told and now - self._told > UNHEARD_SECONDS
            if self._suppresses and (unheard or not self.suppressed):
                self.suppressed = True
                self._told = now
                self._out.send(Suppress())
            return
        fresh = bool(self._fresh)
        silent = now - max(self._told, self._offered) > self._patience
        if not fresh and not self.suppressed and not silent:
            self._accept()
        elif not self._take(now):
            self._out.count("revives.throttles")
        else:
            again = min(MOST_AGAIN_SECONDS, self._patience * 2)
            self._patience = AGAIN_SECONDS if fresh else again
            self.suppressed = False
            self._told = now
            self._accept()
            self._out.send(Revive())

    def _accept(self) -> None:
        """All needs there are now are known from here on."""
        for who in self._changed:
            if who in self._needs:
                self._known[who] = self._needs[who]
            else:
                self._known.pop(who, None)
        self._changed.clear()
        self._fresh.clear()

    def _take(self, now: float) -> bool:
        return (bool(self._urgent) and self._urgent_tokens.take(now)) or self._tokens.take(now)


def subscribed_roles(known: StoredService) -> tuple[str, ...]:
    """Return the roles of what the service asks for, and of what it left behind."""
    left = (one.reservation.pre_reserved_role for one in known.retired.values())
    return tuple(sorted({*roles(known.service), *(role_for(known.service, r) for r in left)}))
