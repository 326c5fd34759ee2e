"""Tells whether an operation that a plan waits for is stalled, or does not concern the plan."""

from collections.abc import Collection

from holdfast.core.instances.availability import fails_to_start
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.triggers.changes import definition_inputs
from holdfast.service.model import PlanSpec

STUCK_SECONDS = 600.0
"""An operation is stuck if for so long no instance has gone down, come up, joined or left."""


def an_instance_fails(ledger: Ledger, down: Collection[str], changed: float, now: float) -> bool:
    """Return whether an instance fails, so that the change at the time `changed` may be its repair.

    An instance that was launched before the change, and is still not ready, counts immediately.
    """
    leaving = ledger.leaving()
    if leaving is not None and any(task.failures > 1 for task in leaving.tasks):
        return True
    pods = (ledger.pods[name] for name in down if name in ledger.pods)
    return any(fails_to_start(ledger, p, now) or _unready_since(ledger, p, changed) for p in pods)


def _unready_since(ledger: Ledger, pod: Pod, time: float) -> bool:
    starting = (t for t in pod.tasks if t.live and not (t.running or t.stopping or t.paused))
    return any(t.launched < time and not ledger.spec_of(pod).ends(t.name) for t in starting)


class Standstill:
    """Measures for how long nothing has changed about the obstacle of one plan."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._state: object = None
        self._since = 0.0

    def is_stuck(self, obstacle: str, down: Collection[str], now: float) -> bool:
        """Return whether the obstacle is stuck. An update that an operator has paused is not."""
        ledger = self._ledger
        orders = ledger.orders.get(DEPLOY)
        is_paused = orders is not None and orders.has_pause
        if self._state != (state := (obstacle, set(down), len(ledger.pods), is_paused)):
            self._state, self._since = state, now
        return not is_paused and now - self._since >= STUCK_SECONDS


def is_the_same_everywhere(ledger: Ledger, plan: PlanSpec) -> bool:
    """Return whether the update under way leaves the tasks of the plan as they are."""
    if ledger.deployed is None:
        return False
    wanted = definition_inputs(ledger.service, plan)
    in_use = {ledger.config_for(pod, may_move=False) for pod in ledger.pods.values()}
    for config_id in (ledger.deployed, *in_use):
        service = ledger.configs.get(config_id)
        former = service and service.triggered.get(plan.name)
        if not service or not former or definition_inputs(service, former) != wanted:
            return False
    return True
