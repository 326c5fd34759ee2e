"""Carries out the next action of the plans for one pod instance.

A *job* is the work that one plan step has for the instance. The runner tries the jobs in the order
of their urgency. The first job that can stop tasks or ask for a launch wins. If no job can act, the
instance waits, and operators see the reason of the first job.

Each stop needs the permission of the *gate*, which applies rules such as `max-unavailable`. A
permitted stop is stored at once. A launch needs an offer, so the runner only returns a requirement.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from holdfast.core.disruption.cordon import rest_reason
from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import Action, StopRequest
from holdfast.core.instances.activity import obstacle
from holdfast.core.instances.activity_table import NEW_DATA, Activity
from holdfast.core.instances.requirement import Reason, Requirement, WorkResult
from holdfast.core.offers.headroom import Headroom
from holdfast.core.plans.actions import KeepWaiting, Move, StartTasks, Stop, next_action
from holdfast.core.plans.claims import Job, jobs_of, why_definition_unconfirmed, why_plan_paused
from holdfast.core.plans.derive import DECOMMISSION
from holdfast.core.plans.due_stops import DueStops
from holdfast.core.plans.progress import Share
from holdfast.core.plans.starting import TaskStarter
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.plans.waiters import Waiters
from holdfast.core.plans.work_queue import LEAVING_RANK, Rank, WorkQueue
from holdfast.core.records.kept_kind import fitted
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import MovePhase
from holdfast.core.records.pods import Pod
from holdfast.core.tasks.readiness import Readiness
from holdfast.service.model import PodSpec

_SKIP_STEP_HINT = (
    ". It is to be removed, and runs its last steps first: `holdfast plan show decommission` names"
    " them, and `holdfast plan force-complete decommission {} STEP` leaves one out"
)
"""The end of the reason while a surplus instance retries a failed task. `{}` is the instance."""


class JobRunner:
    """The part of the coordinator that acts on one instance.

    In all methods, `rank` is the position of the instance in svc.yml. It is `LEAVING_RANK` for the
    surplus instance that is removed next.
    """

    def __init__(
        self,
        ledger: Ledger,
        gate: Gate,
        starter: TaskStarter,
        stopper: TaskStopper,
        headroom: Headroom,
        readiness: Readiness,
        queue: WorkQueue,
        waiters: Waiters,
        due_stops: DueStops,
    ) -> None:
        self._ledger = ledger
        """The records of the service."""
        self._gate = gate
        """Decides whether an instance may be stopped."""
        self._starter = starter
        """Checks a start, and turns it into a requirement."""
        self._stopper = stopper
        """Marks tasks to be killed."""
        self._headroom = headroom
        """Knows whether a launch needs more of the agent than the instance has reserved."""
        self._readiness = readiness
        """Explains why a running instance does not count as available yet."""
        self._queue = queue
        """Has the work budget of the core's current step."""
        self._waiters = waiters
        """Causes a new decision on an instance when the obstacle of its stop may be gone."""
        self._due_stops = due_stops
        """Knows which instances must stop before the leader of their pod type."""

    def run_jobs(
        self, rank: Rank, name: str, pod: Pod | None, shares: Sequence[Share], now: float
    ) -> WorkResult:
        """Carry out the first possible action. Return why the instance waits, and any requirement.

        `shares` has each plan's steps for the instance. `pod` is None if it has no record yet.
        """
        first_reason: Reason | None = None
        jobs = jobs_of(self._ledger, name, shares)
        if shares and rank != LEAVING_RANK:
            why = why_definition_unconfirmed(self._ledger, pod)
            if why is not None:
                first_reason = Reason(why)
                jobs = [job for job in jobs if job.is_online_backup]
        launched_as = None  # The pod as it runs, with the actual kinds and sizes of its volumes.
        if jobs and pod is not None and pod.tasks:
            launched_as = fitted(self._ledger, self._ledger.spec_of(pod), name)

        for number, job in enumerate(jobs):
            action = next_action(job.work, pod, launched_as, now)
            if first_reason is not None and first_reason.needs_room and _is_resize(job, action):
                continue  # An earlier job waits for room on the agent. Only one job may do that.
            if action is not None and job.is_decommission and pod is not None:
                action = self._wait_of_leaving_step(job, pod, action) or action

            if isinstance(action, KeepWaiting):
                hint = _SKIP_STEP_HINT.format(name) if rank == LEAVING_RANK and action.until else ""
                first_reason = first_reason or Reason(action.reason + hint, action.until)
            elif isinstance(action, Stop):
                assert pod is not None
                why_denied = self._stop_for_job(rank, job, pod, action, now)
                if why_denied is None:
                    return WorkResult(Reason(f"it is being stopped: {action.reason}"))
                first_reason = first_reason or why_denied
            elif isinstance(action, StartTasks):
                result = self._starter.request_start(job, name, pod, action, now)
                if result.wanted is None:
                    first_reason = first_reason or result.reason
                elif job is jobs[-1] or pod is None or action.join:
                    return result
                else:
                    later_jobs = jobs[number + 1 :]
                    wanted = self._with_fallback(result.wanted, later_jobs, pod, launched_as, now)
                    return replace(result, wanted=wanted)

        return WorkResult(
            first_reason
            or self._stopper.why_unneeded_tasks_run(name)
            or self._readiness.reason(pod)
            or why_plan_paused(shares)
        )

    def keep_stopped(self, rank: Rank, pod: Pod, now: float) -> WorkResult | None:
        """Keep an instance down while it is moved, or while its host is in maintenance.

        For maintenance, also stop the instance when the gate allows it. Return None if neither case
        applies, so that plans may work on the instance.
        """
        move = self._ledger.moves.get(pod.name)
        if move is not None and move.phase is MovePhase.STOPPED:
            until = "it has moved" if move.reattaches(pod) else "it is copied"
            return WorkResult(Reason(f"it is stopped until {until} to {move.target_host}"))

        reservation = pod.reservation
        if reservation is None or reservation.hostname not in self._ledger.cordons:
            return None
        cause = rest_reason(reservation.hostname)
        live_names = tuple(task.name for task in pod.tasks if task.live)
        if not live_names:
            return WorkResult(Reason(f"{cause} and starts again when that ends"))
        if any(task.live and task.stopping is None for task in pod.tasks):
            request = StopRequest(Action.CORDON, pod, live_names, cause)
            why_denied = self._try_stop(rank, request, now)
            if why_denied is not None:
                return WorkResult(why_denied)
        return WorkResult(Reason(f"it is being stopped: {cause}"))

    def _stop_for_job(
        self, rank: Rank, job: Job, pod: Pod, stop: Stop, now: float
    ) -> Reason | None:
        """Call `_try_stop` for a job. The gate also checks that the launch after it can work."""
        next_launch = job.requirement(pod.name, StartTasks(job.work.tasks))
        request = StopRequest(job.gate_action(stop), pod, stop.tasks, stop.reason, then=next_launch)
        return self._try_stop(rank, request, now)

    def _try_stop(self, rank: Rank, request: StopRequest, now: float) -> Reason | None:
        """Stop the tasks and return None if the gate allows it. Otherwise return why it denies."""
        pod = request.pod
        may_lead = pod.name in self._gate.leaders.known.weights
        if may_lead:
            # A leader stops after the other instances that must stop for the same reason.
            request.ahead = self._due_stops.of(pod.type, request.action)
        denial = self._gate.denial(request, now)
        if denial is not None:
            return self._waiters.on_stop_denied(rank, pod, denial, now)
        self._stopper.stop(pod, Stop(tuple(request.tasks), request.reason))
        # The next decision in the same step must already count this instance as down.
        self._gate.down.note(pod.name, now)
        self._due_stops.changed((pod.name,))
        self._queue.charge_stop()
        return None

    def _wait_of_leaving_step(self, job: Job, pod: Pod, action: Move) -> KeepWaiting | None:
        """Return a wait if another operation blocks the decommission job. Otherwise return None.

        A server that has run before may always start again.
        """
        tasks = action.tasks if isinstance(action, StartTasks) else job.work.defined_tasks
        if all(pod.task(name) and not job.work.spec.ends(name) for name in tasks):
            return None
        # A replacement or restore is no obstacle here. `decommission_share` has put it first.
        why = obstacle(self._ledger, Activity.LAST_STEPS, pod.name, but=NEW_DATA)
        return KeepWaiting(f"plan {DECOMMISSION} waits: {why}") if why else None

    def _with_fallback(
        self,
        requirement: Requirement,
        later_jobs: Iterable[Job],
        pod: Pod,
        launched_as: PodSpec | None,
        now: float,
    ) -> Requirement:
        """Return the requirement with a fallback, if it needs more of the agent than is reserved.

        The fallback is the launch that recovery would make. So if the agent has no room for the new
        definition, the instance starts with its old definition and does not stay down.
        """
        if not self._headroom.grows(pod, requirement.spec):
            return requirement
        for job in later_jobs:
            if not job.work.is_recovery:
                continue
            action = next_action(job.work, pod, launched_as, now)
            if isinstance(action, StartTasks) and not action.join:
                fallback = self._starter.request_start(job, pod.name, pod, action, now).wanted
                return replace(requirement, otherwise=fallback)
        return requirement


def _is_resize(job: Job, action: Move) -> bool:
    """Return whether the action stops the instance in order to resize a volume."""
    return isinstance(action, Stop) and job.gate_action(action) is Action.RESIZE
