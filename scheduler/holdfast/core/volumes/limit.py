"""Refuses to grow volumes beyond the disk limit that the site's policy sets for a service."""

from holdfast.core.errors import Conflict
from holdfast.core.records.ledger import Ledger
from holdfast.core.volumes.named import NamedVolumes
from holdfast.core.volumes.taken import taken_disk
from holdfast.service.instance_names import type_of
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.limits import Taken, over_limits


def require_within_disk_limit(ledger: Ledger, named: NamedVolumes, size_mb: int) -> None:
    """Raise Conflict if growing the `named` volumes to that size would break the disk limit.

    A service that is over its limit already may still make a change that adds nothing.
    """
    if ledger.guardrails.limits.disk_mb is None:
        return
    # A function that gives a volume's present or requested size, by instance name and path.
    present_mb = taken_disk(ledger)

    def grown_mb(name: str, path: str) -> int:
        is_named = path == named.path and named.owner in (name, type_of(name))
        return max(present_mb(name, path), size_mb if is_named else 0)

    before, after = _disk_breach(ledger, present_mb), _disk_breach(ledger, grown_mb)
    if after is not None and (before is None or after.amount > before.amount):
        raise Conflict(f"with that size, {after}. Nothing was changed")


def _disk_breach(ledger: Ledger, volume_mb: Taken) -> Breach | None:
    """Return how the service breaks its disk limit with these sizes, or None if it does not."""
    for breach in over_limits(ledger.guardrails, ledger.service, volume_mb):
        if breach.rule is Rule.LIMIT_DISK:
            return breach
    return None
