"""Lets an update begin with the pod instances that fail, whatever the order of the plan.

An instance that is down counts against `max-unavailable`, so the update may be unable to stop the
instances before it. And the new definition may be the fix that the instance needs.

So an update begins with instances in a crash loop: those that crashed twice in a row, or have not
become ready for five minutes. It also begins with a leader that runs but is not ready. It does not
begin with a failing instance in these cases:

- The new definition has made another instance fail.
- The plan is paused.
- The instance is a canary, which is a first step of its phase that an operator must release.
- The phase of the instance comes later.

Then the instance restarts with its old definition, and `holdfast explain` says why. `pod restart`
also applies the new definition. If it cannot, its reply says so.
"""

import shlex

from holdfast.core.disruption.gate import Gate
from holdfast.core.instances.availability import has_never_come_up, is_old_definition_failing
from holdfast.core.plans.jobs import is_filling_new_volumes, why_plan_paused
from holdfast.core.plans.progress import ProgressTracker
from holdfast.core.plans.waiters import Waiters
from holdfast.core.plans.work_queue import wanted_pod
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import Pod
from holdfast.service.instance_names import type_of


class FailingFirst:
    """The rule that failing instances are updated first, and the explanation of its exceptions."""

    def __init__(
        self, ledger: Ledger, gate: Gate, progress: ProgressTracker, waiters: Waiters
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._gate = gate
        """Knows which instances are down or unready, and which fail with the new definition."""
        self._progress = progress
        """The cached steps of the plans."""
        self._waiters = waiters
        """Causes a new decision on an instance when the state of the other instances changes."""

    def comes_first(self, pod: Pod, now: float) -> bool:
        """Return whether the deploy plan may take the instance before its turn.

        The deploy plan itself then checks pauses, canaries and the order of its phases.
        """
        if not self._gate.down.is_not_serving(pod.name):
            # The instance runs. If it is the leader, which accepts the service's writes, it is
            # usually updated last. But an unready leader counts as down, so the others would wait
            # for it.
            is_updated_last = pod.name in self._ledger.updated_last
            return is_updated_last and self._is_unready_among_ready(pod, now)
        if has_never_come_up(self._ledger, pod):
            return True  # The instance never came up with its definition, so recovery cannot help.
        is_in_crash_loop = is_old_definition_failing(self._ledger, pod, now)
        if not is_in_crash_loop:
            return False
        # The instance has run well before. It keeps its definition while the new definition makes
        # another instance fail. That can change, so ask for a new decision when it does.
        self._waiters.for_other_instances.add(pod.name)
        return self._gate.update_failure_of_other(pod.name) is None

    def _is_unready_among_ready(self, pod: Pod, now: float) -> bool:
        """Return whether the instance fails its readiness check, but not all of its type do."""
        unready = {name for name in self._gate.unready_instances(now) if type_of(name) == pod.type}
        return pod.name in unready and len(unready) < self._ledger.service.pod(pod.type).count

    def why_keeps_old_definition(self, name: str) -> str | None:
        """Return why the instance would restart with its old definition during an update.

        Return None if it would get the new definition, if the update does not change the instance,
        or if the scheduler has just started and has no plans yet.
        """
        if not self._progress.has_plans:
            return None
        pod = wanted_pod(self._ledger, name)
        if pod is None or not pod.tasks or is_filling_new_volumes(self._ledger, name):
            return None
        runs_target = self._ledger.comparison_with_target(pod.type)(pod.launched_with)
        if runs_target:
            return None

        # The deploy plan with only this instance's steps, and the steps that may be worked on now.
        plan, candidates = self._progress.shares(pod.type, pod.index, out_of_turn=True)[0]
        open_phases = [phase for phase in plan.phases if phase.status is not PlanStatus.COMPLETE]
        if not open_phases:
            return None
        if candidates:
            return self._gate.update_failure_of_other(name)
        pause = why_plan_paused([(plan, candidates)])
        if pause is not None:
            return pause.text
        phase = open_phases[0]
        if any(step.held for step in phase.steps):  # A held step is a canary that waits.
            resume = shlex.join(("holdfast", "plan", "resume", plan.name, phase.name))
            return f"it waits as a canary until you type `{resume}`"
        return f"phase {phase.name} of the update comes later"
