"""Decides when a plan with the trigger `after-change` may stop waiting for another operation.

An automatic run usually waits for operations such as an update or a decommission. But the run may
be what that operation needs. For example, a task sets a changed password in a database, and the
updated instances cannot become ready before it has run. `runner.py` lets such a plan go ahead in
three cases, which this module detects:

- An instance fails, and the change may be its repair.
- The operation has made no progress for ten minutes.
- The operation is an update that does not change the tasks of the plan.
"""

from collections.abc import Collection
from typing import NamedTuple

from holdfast.core.instances.availability import fails_to_start
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.triggers.changes import definition_fingerprints
from holdfast.service.model import PlanSpec

STUCK_SECONDS = 600.0
"""An operation is stuck if for this long no instance has gone down, come up, joined or left."""


def has_failing_instance(
    ledger: Ledger, down: Collection[str], changed_at: float, now: float
) -> bool:
    """Return whether an instance fails, so that the change at `changed_at` may be its repair.

    `down` has the names of the instances that are down. Such an instance fails if it is in a crash
    loop. It also fails if it was launched before the change and is still not ready. An instance
    that is being removed fails if one of its tasks has failed twice in a row.
    """
    leaving = ledger.next_to_decommission()
    if leaving is not None and any(task.failure_count > 1 for task in leaving.tasks):
        return True
    for name in down:
        pod = ledger.pods.get(name)
        if pod is None:
            continue
        if fails_to_start(ledger, pod, now) or _is_starting_since_before(ledger, pod, changed_at):
            return True
    return False


def _is_starting_since_before(ledger: Ledger, pod: Pod, time: float) -> bool:
    """Return whether a long-running task was launched before `time`, and is not ready yet."""
    for task in pod.tasks:
        is_starting = task.live and not (task.running or task.stop_cause or task.paused)
        if is_starting and task.launched_at < time and not ledger.spec_of(pod).ends(task.name):
            return True
    return False


class _ProgressSigns(NamedTuple):
    """The facts whose change counts as progress of the operation that a plan waits for."""

    obstacle: str | None
    """The message about that operation."""
    down: set[str]
    """The names of the instances that are down."""
    instance_count: int
    """How many instances have a record."""
    is_update_paused: bool
    """Whether the deploy plan waits for an operator."""


class StallTimer:
    """A timer for how long the operation that one plan waits for has made no progress."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._signs: _ProgressSigns | None = None
        """The facts at the last call of `is_stuck`."""
        self._unchanged_since = 0.0
        """When those facts last changed, in seconds since the epoch."""

    def is_stuck(self, obstacle: str | None, down: Collection[str], now: float) -> bool:
        """Update the timer, and return whether nothing has changed for `STUCK_SECONDS`.

        Nothing is stuck while an operator has paused the update, or has a canary to release.
        """
        # Earlier in each step, the coordinator has dropped the canaries of a previous definition.
        overrides = self._ledger.plan_overrides.get(DEPLOY)
        is_paused = overrides is not None and overrides.has_pause
        signs = _ProgressSigns(obstacle, set(down), len(self._ledger.pods), is_paused)
        if signs != self._signs:
            self._signs = signs
            self._unchanged_since = now
        return not is_paused and now - self._unchanged_since >= STUCK_SECONDS


def is_unchanged_by_update(ledger: Ledger, plan: PlanSpec) -> bool:
    """Return whether the plan's `after-change` tasks are the same in all definitions in use.

    Those are the new definition, the last deployed one, and the definition of each instance.
    """
    if ledger.deployed_config_id is None:
        return False
    new_fingerprints = definition_fingerprints(ledger.service, plan)
    ids_in_use = {ledger.config_for(pod, may_update=False) for pod in ledger.pods.values()}
    for config_id in (ledger.deployed_config_id, *ids_in_use):
        old_service = ledger.configs.get(config_id)
        if old_service is None or plan.name not in old_service.triggered:
            return False
        old_plan = old_service.triggered[plan.name]
        if definition_fingerprints(old_service, old_plan) != new_fingerprints:
            return False
    return True
