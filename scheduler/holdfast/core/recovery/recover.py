"""Carries out `holdfast recover`: the commands that were proposed."""

from collections.abc import Callable, Collection
from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.instances.replace import ORDERED, replace_pod
from holdfast.core.plans.derive import RECOVERY
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.recovery.proposal import CONTINUE_PLAN, FAIL_OVER, ProposedCommand
from holdfast.core.replicated.failover import fail_over
from holdfast.core.volumes.grow import grow
from holdfast.core.volumes.named import find_volumes


def chosen(actions: Collection[ProposedCommand], names: Collection[str]) -> list[ProposedCommand]:
    """Those of the proposed actions that the operator agreed to, in their order.

    Raises CommandRefused when one of `names` is not proposed any more: what it is about may be
    well again.
    """
    known = {action.name for action in actions}
    if not known.issuperset(names) or (known and not names):
        found = ", ".join(action.name for action in actions) or "nothing"
        raise Conflict(
            f"the situation has changed, so nothing was done. What is needed now: {found}. Check"
            " it, then repeat the command",
        )
    return [action for action in actions if action.name in names]


def recover(
    ledger: Ledger,
    actions: Collection[ProposedCommand],
    new_id: Callable[[], str],
    now: float,
) -> str:
    """Carry out all of `actions`."""
    texts = []
    for action in actions:
        if action.order == CONTINUE_PLAN:
            orders = ledger.orders.get(RECOVERY, PlanOverrides(RECOVERY))
            ledger.put_orders(replace(orders, interrupted=False, phases=frozenset()))
            texts.append(f"{RECOVERY} was resumed")
        elif action.order == FAIL_OVER:
            texts.append(fail_over(ledger, action.target, ORDERED.text, new_id, now))
        elif action.growth is not None:
            growth = action.growth
            named = find_volumes(ledger, growth.pod, growth.path)
            texts.append(grow(ledger, named, growth.size_mb, now))
        else:
            texts.append(replace_pod(ledger, action.target, new_id, now))
    return "; ".join(texts) or "nothing needed to be done"
