"""Stops tasks, for an action or because no plan needs them any more."""

from collections.abc import Callable, Container, Iterable
from dataclasses import replace

from holdfast.core.disruption.gate import Action, Gate, StopRequest
from holdfast.core.instances.copies import noting_peers
from holdfast.core.instances.pod_plans import LEAVE
from holdfast.core.instances.replace import what_is_kept
from holdfast.core.instances.requirement import Reason
from holdfast.core.outbox import Outbox
from holdfast.core.plans.actions import Stop
from holdfast.core.plans.derive import DECOMMISSION, leaving_steps
from holdfast.core.records.causes import Cause, CauseCode, has_code
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import Status
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.step_status import any_plan_tasks
from holdfast.core.volumes.grow import follow_sizes

UNPLANNED = Cause(CauseCode.UNPLANNED, "no plan needs it any more")
LEAVING = Cause(CauseCode.DECOMMISSIONED, "it is being decommissioned")
DECOMMISSIONED = Cause(CauseCode.DECOMMISSIONED, "the instance was decommissioned")


class TaskStopper:
    """Stops tasks of the ledger's pod instances, and gives up the places of those that leave."""

    def __init__(self, ledger: Ledger, out: Outbox, new_id: Callable[[], str], gate: Gate) -> None:
        self._ledger = ledger
        self._out = out
        self._new_id = new_id
        self._gate = gate
        self._held_up: dict[str, Reason] = {}

    def held_up(self, name: str) -> Reason | None:
        """Return why something of the instance still runs that nobody wants any more."""
        return self._held_up.get(name)

    def stop(self, pod: Pod, stop: Stop) -> None:
        """Have those of its tasks killed that run and are not being stopped yet."""
        fresh = [t.name for t in pod.tasks if t.name in stop.tasks and t.live and not t.stopping]
        if fresh:
            what = f"{', '.join(fresh)} of {pod.name}"
            self._out.log(f"stopping {what}: {stop.reason}")
            tasks = tuple(
                replace(t, stopping=stop.reason) if t.name in fresh else t for t in pod.tasks
            )
            self._gate.checks.done(pod.name)
            restart = None if has_code(pod.restart, stop.reason.code) else pod.restart
            self._ledger.put_pod(replace(pod, tasks=tasks, restart=restart))
            if stop.reason.code is CauseCode.PEER_REPLACED:  # a resize may have stood back for it
                follow_sizes(self._ledger, self._ledger.pods[pod.name])

    def end_unplanned(self, names: Iterable[str], leaving: Pod | None, now: float) -> bool:
        """Stop running tasks that no plan has any more, and the instance that leaves next.

        Tasks are looked for in the instances of these names. True when a place was given up.
        """
        ledger = self._ledger
        for name in names:
            self._held_up.pop(name, None)
            pod = ledger.pods.get(name)
            if pod is None or not pod.tasks:
                continue
            if any(task.run == LEAVE for task in pod.tasks):
                pod = self._stays(pod)
            planned = any_plan_tasks(ledger.service, pod.type, pod.index)
            extra = {t.name for t in pod.tasks if t.name not in planned}
            if not extra or not ledger.asks_as_target(pod.type)(pod.launched_with):
                continue
            finished = ledger.configs.finished(pod)
            if any(
                t.name in extra and (t.live or (t.reached and t.name not in finished))
                for t in pod.tasks
            ):
                self._end(pod, extra, now)
        if leaving is None:
            return False
        orders = ledger.orders.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
        if orders.interrupted or leaving.name in orders.phases:
            return False
        steps = leaving_steps(ledger.service, ledger.spec_of, leaving, orders, now)
        if any(step.status is not Status.COMPLETE for step in steps):
            return False
        return self._decommission(leaving, now)

    def _stays(self, pod: Pod) -> Pod:
        """It is wanted again after all: what it ran in order to leave is not done for next time."""
        spec, tasks = self._ledger.spec_of(pod), []
        for task in pod.tasks:
            if task.run == LEAVE and task.dead and spec.ends(task.name):
                task = replace(task, failures=0, failed=None)  # nothing tries it again
            tasks.append(replace(task, run="") if task.run == LEAVE else task)
        stays = replace(pod, tasks=tuple(tasks))
        self._ledger.put_pod(stays)
        return stays

    def _end(self, pod: Pod, names: Container[str], now: float) -> None:
        """Stop tasks for good; should a plan have them again, they are deployed anew.

        Not those that have finished: their work is on the volumes, and would be done over it.
        """
        live = tuple(t.name for t in pod.tasks if t.live and t.name in names)
        stop = Stop(live, UNPLANNED)
        if self._must_stay(pod, Action.UNPLANNED_TASK, stop, now):
            return
        finished = self._ledger.configs.finished(pod)
        tasks = tuple(
            replace(t, reached=None) if t.name in names and t.name not in finished else t
            for t in pod.tasks
        )
        ended = replace(pod, tasks=tasks, deployed=None)
        if self._ledger.configs.is_deployed(ended, self._ledger.target_id):
            ended = replace(ended, deployed=self._ledger.target_id)
        if ended != pod:
            self._ledger.put_pod(ended)
        self.stop(ended, stop)

    def _must_stay(self, pod: Pod, action: Action, stop: Stop, now: float) -> bool:
        """Return whether the gate keeps tasks running that nobody wants any more."""
        fresh = [t.name for t in pod.tasks if t.name in stop.tasks and t.stopping is None]
        if denial := self._gate.denial(StopRequest(action, pod, fresh, stop.reason), now):
            self._held_up[pod.name] = denial.reason
        return denial is not None

    def _decommission(self, pod: Pod, now: float) -> bool:
        """Kill its tasks, then give its place back; its volumes stay until destroyed by name."""
        self._held_up.pop(pod.name, None)
        stop = Stop(tuple(t.name for t in pod.tasks if not t.dead), LEAVING)
        if self._must_stay(pod, Action.DECOMMISSION, stop, now):
            return False
        if pod.has_live_tasks:
            self.stop(pod, stop)
            return False
        self._gate.checks.done(pod.name)
        reason = noting_peers(self._ledger, pod, DECOMMISSIONED)
        if pod.reservation is not None:
            self._ledger.put_retired(Retired(self._new_id(), pod, reason, now))
        kept = what_is_kept(self._ledger, pod, reason)
        self._ledger.drop_pod(pod.name, leaves=reason)
        orders = self._ledger.orders.get(DECOMMISSION, PlanOverrides(DECOMMISSION))
        forced = frozenset(each for each in orders.forced if each[0] != pod.name)
        if forced != orders.forced:
            self._ledger.put_orders(replace(orders, forced=forced))
        text = f"{pod.name} is being decommissioned"
        again = f". {kept}. For that, svc.yml must ask for {pod.name} again" if kept else ""
        self._out.log(text + again)
        return True
