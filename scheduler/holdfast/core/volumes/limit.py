"""Refuses an order to grow volumes beyond the service's limit in the operator's policy."""

from holdfast.core.errors import Conflict
from holdfast.core.records.ledger import Ledger
from holdfast.core.volumes.named import Named
from holdfast.core.volumes.taken import taken_disk
from holdfast.service.instance_names import type_of
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.limits import Taken, over_limits


def require_disk(ledger: Ledger, named: Named, size_mb: int) -> None:
    """Raise Conflict if the order makes the service exceed its disk, or exceed it further."""
    if ledger.guardrails.limits.disk_mb is None:
        return
    taken = taken_disk(ledger)

    def ordered(name: str, at: str) -> int:
        is_meant = at == named.path and named.owner in (name, type_of(name))
        return max(taken(name, at), size_mb if is_meant else 0)

    before, after = _breach(ledger, taken), _breach(ledger, ordered)
    if after is not None and (before is None or after.amount > before.amount):
        raise Conflict(f"with that size, {after}. Nothing was changed")


def _breach(ledger: Ledger, taken: Taken) -> Breach | None:
    found = over_limits(ledger.guardrails, ledger.service, taken)
    return next((each for each in found if each.rule is Rule.LIMIT_DISK), None)
