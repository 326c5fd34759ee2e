"""Decides when to send REVIVE and SUPPRESS, so that a service gets offers only while it needs them.

A *need* is one reason to want offers. It has a name and a key. For a pod instance that waits to
start, the name is the instance's name, and the key describes what it waits for. Without any need,
the scheduler sends SUPPRESS. A new need, or a new key, causes a REVIVE even if offers are not
suppressed: earlier declines have left filters, and the need may require one of those agents.

A need is *covered* once a REVIVE was sent for its present key. Example: `db-0` begins to wait,
which causes one REVIVE. It causes no second one until its key changes.

A *sweep* is a need that lasts a few seconds and makes all agents offer once. The offers show
reservations and volumes that must be cleaned up.

REVIVE is expensive for Mesos' allocator, so token buckets limit its rate.
"""

from collections.abc import Mapping

from holdfast.core.effects import Revive, Suppress
from holdfast.core.outbox import Outbox
from holdfast.core.placement.owner import required_roles, role_for
from holdfast.core.records.stored_service import StoredService

BUCKET_TOKENS = 5
"""The size of a token bucket: how many REVIVE calls it allows without a pause."""

REFILL_SECONDS = 5.0
"""The time in which the ordinary bucket gains one token."""

URGENT_REFILL_SECONDS = 1.0
"""The same for a second bucket, which only urgent needs may use. An instance with replicated (Ceph)
volumes can start on another agent within a second or two, but needs several REVIVE calls for that.
Sweeps may have emptied the ordinary bucket, and must not delay it."""

REPEAT_SUPPRESS_SECONDS = 10.0
"""SUPPRESS is repeated after this time if offers have arrived in spite of it. They may have been on
their way already, or a late REVIVE may have undone the SUPPRESS."""

REPEAT_REVIVE_SECONDS = 60.0
"""REVIVE is repeated after this time without an offer, because a SUPPRESS that seemed lost may have
arrived after it. The time doubles with each repetition."""

MAX_REPEAT_REVIVE_SECONDS = 900.0
"""The limit of that doubling."""

SWEEP_SECONDS = 10.0
"""How long a sweep lasts."""

SWEEP_PERIOD = 900.0
"""The seconds between sweeps, while the service has reservations or volumes left to clean up."""


class _TokenBucket:
    """A rate limit that allows a burst of calls, and then one call per refill time."""

    def __init__(self, refill_seconds: float) -> None:
        self._refill_seconds = refill_seconds
        """The time in which the bucket gains one token."""
        self._tokens = float(BUCKET_TOKENS)
        """The number of tokens at the time `_updated_at`."""
        self._updated_at = 0.0
        """When `_tokens` was computed."""

    def has_token(self, now: float) -> bool:
        return self._tokens_at(now) >= 1.0

    def take(self, now: float) -> bool:
        """Take a token, and return True. Return False if there is none."""
        self._tokens = self._tokens_at(now)
        self._updated_at = now
        if self._tokens < 1.0:
            return False
        self._tokens -= 1.0
        return True

    def _tokens_at(self, now: float) -> float:
        gained = max(0.0, now - self._updated_at) / self._refill_seconds
        return min(float(BUCKET_TOKENS), self._tokens + gained)


class OfferDemand:
    """The needs of one service for offers, and what the master was last asked for."""

    def __init__(self, outbox: Outbox, suppresses: bool = True) -> None:
        self._outbox = outbox
        """Collects the calls, which are sent later."""
        self._may_suppress = suppresses
        """False if the scheduler is configured never to send SUPPRESS."""
        self.suppressed = False
        """Whether offers are suppressed, as far as the scheduler knows."""
        self._needs: dict[str, str] = {}
        """The key of each current need, by its name."""
        self._covered: dict[str, str] = {}
        """The keys that earlier REVIVE calls have covered, by the name of the need."""
        self._changed: dict[str, None] = {}
        """An ordered set of the names whose entry in `_covered` may be outdated."""
        self._uncovered: set[str] = set()
        """The names of the needs whose key no REVIVE has covered yet."""
        self._other_needs: set[str] = set()
        """The names of the needs that are not pod instances."""
        self._urgent_needs: set[str] = set()
        """The names of the urgent needs."""
        self._bucket = _TokenBucket(REFILL_SECONDS)
        """The rate limit for all needs."""
        self._urgent_bucket = _TokenBucket(URGENT_REFILL_SECONDS)
        """Additional tokens, which are used first while an urgent need exists."""
        self._last_call_at = 0.0
        """When the last REVIVE or SUPPRESS was sent."""
        self._last_offer_at = 0.0
        """When offers were last evaluated."""
        self._repeat_revive_seconds = REPEAT_REVIVE_SECONDS
        """The current time without offers after which REVIVE is repeated."""
        self._sweep_until = 0.0
        """When the latest sweep ends."""
        self._next_sweep_at = 0.0
        """The earliest time of the next periodic sweep."""

    def on_subscribed(self, suppressed: bool) -> None:
        """Treat all needs as new, after a subscription or after a failed REVIVE or SUPPRESS.

        `suppressed` says whether the subscription asked for no offers. A REVIVE is needed either
        way, because Mesos keeps the filters if a scheduler replaces one that still seems connected.
        """
        self.suppressed = suppressed
        self._covered = {}
        self._uncovered = set(self._needs)
        self._changed = dict.fromkeys(self._needs)

    def on_offers(self, now: float) -> None:
        """Record that offers have arrived."""
        self._last_offer_at = now

    def request_all_offers(self, now: float) -> None:
        """Begin a sweep, so that all agents make an offer."""
        self._sweep_until = now + SWEEP_SECONDS
        self._next_sweep_at = now + SWEEP_PERIOD

    @property
    def has_waiting_instances(self) -> bool:
        """Whether a pod instance waits for an offer."""
        return len(self._needs) > len(self._other_needs)

    def set_need(self, name: str, key: str | None, urgent: bool = False) -> None:
        """Set the key of a need. A key of None removes the need."""
        if urgent and key is not None:
            self._urgent_needs.add(name)
        else:
            self._urgent_needs.discard(name)
        if self._needs.get(name) == key:
            return
        if key is None:
            del self._needs[name]
        else:
            self._needs[name] = key
        self._changed[name] = None
        if key is not None and self._covered.get(name) != key:
            self._uncovered.add(name)
        else:
            self._uncovered.discard(name)

    def revive_or_suppress(
        self,
        other_needs: Mapping[str, bool],
        has_leftovers: bool,
        now: float,
        expects_more: bool = False,
    ) -> None:
        """Send REVIVE or SUPPRESS if the needs require a call.

        `other_needs` has the keys of all needs that are not pod instances, each with whether it is
        urgent. `has_leftovers` says that reservations or volumes remain to be cleaned up.
        `expects_more` says that instances may need offers in a moment, as during a rolling update.
        """
        if has_leftovers and now >= self._next_sweep_at:
            self.request_all_offers(now)
        self._replace_other_needs(other_needs, now)
        if self._needs:
            self._revive_if_due(now)
        else:
            self._mark_covered()
            self._suppress_if_due(now, expects_more)

    def _replace_other_needs(self, urgency_by_key: Mapping[str, bool], now: float) -> None:
        """Replace the needs that are not pod instances. The key of such a need is also its name."""
        keys = set(urgency_by_key)
        if now < self._sweep_until:
            keys.add(f"sweep {self._sweep_until}")  # each sweep has a new key
        for key in self._other_needs - keys:
            self.set_need(key, None)
        for key in keys:
            self.set_need(key, key, urgency_by_key.get(key, False))
        self._other_needs = keys

    def _suppress_if_due(self, now: float, expects_more: bool) -> None:
        if expects_more and not self._bucket.has_token(now):
            # The next instances would need a REVIVE, and would stay down until there is a token.
            return
        offers_continue = self._last_offer_at > self._last_call_at
        must_repeat = offers_continue and now - self._last_call_at > REPEAT_SUPPRESS_SECONDS
        if self._may_suppress and (must_repeat or not self.suppressed):
            self.suppressed = True
            self._last_call_at = now
            self._outbox.send(Suppress())

    def _revive_if_due(self, now: float) -> None:
        has_new_need = bool(self._uncovered)
        quiet_seconds = now - max(self._last_call_at, self._last_offer_at)
        must_repeat = quiet_seconds > self._repeat_revive_seconds
        if not (has_new_need or self.suppressed or must_repeat):
            self._mark_covered()
            return
        if not self._take_token(now):
            self._outbox.count("revives.throttles")
            return
        if has_new_need:
            self._repeat_revive_seconds = REPEAT_REVIVE_SECONDS
        else:
            doubled = self._repeat_revive_seconds * 2
            self._repeat_revive_seconds = min(MAX_REPEAT_REVIVE_SECONDS, doubled)
        self.suppressed = False
        self._last_call_at = now
        self._mark_covered()
        self._outbox.send(Revive())

    def _mark_covered(self) -> None:
        """Make `_covered` equal to the current needs, so that these cause no further REVIVE."""
        for name in self._changed:
            if name in self._needs:
                self._covered[name] = self._needs[name]
            else:
                self._covered.pop(name, None)
        self._changed.clear()
        self._uncovered.clear()

    def _take_token(self, now: float) -> bool:
        if self._urgent_needs and self._urgent_bucket.take(now):
            return True
        return self._bucket.take(now)


def subscribed_roles(stored: StoredService) -> tuple[str, ...]:
    """Return the roles whose offers the service needs, sorted.

    These are the roles of its pods, and the roles of the *retired* reservations that its instances
    have left. A retired reservation can only be cleaned up if it is offered.
    """
    result = set(required_roles(stored.service))
    for retired in stored.retired.values():
        result.add(role_for(stored.service, retired.reservation.pre_reserved_role))
    return tuple(sorted(result))
