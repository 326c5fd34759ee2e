"""Carries out the next action of the plans for one pod instance.

A *job* is the work that one plan step has for the instance. The runner tries the jobs in the order
of their urgency. The first job that can stop tasks or ask for a launch wins. If no job can act, the
instance waits, and operators see the reason of the first job.

Each stop needs the permission of the *gate*, which applies rules such as `max-unavailable`. A
permitted stop is stored at once. A launch needs an offer, so the runner only returns a requirement.

Before any job, `keep_stopped` checks whether the instance must stay down because it is being moved
to another agent, or because its host is in maintenance. A *surplus* instance, which svc.yml no
longer asks for, only has the jobs of the plan `decommission`.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from holdfast.core.disruption.cordon import maintenance_stop_cause
from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import StopAction, StopRequest
from holdfast.core.instances.activity import why_blocked
from holdfast.core.instances.activity_table import NEW_DATA_ACTIVITIES, Activity
from holdfast.core.instances.requirement import Requirement, WaitReason, WorkResult
from holdfast.core.offers.headroom import Headroom
from holdfast.core.plans.actions import KeepWaiting, NextAction, StartTasks, StopTasks, next_action
from holdfast.core.plans.derive import DECOMMISSION
from holdfast.core.plans.due_stops import DueStops
from holdfast.core.plans.jobs import PlanJob, jobs_of, why_definition_unconfirmed, why_plan_paused
from holdfast.core.plans.progress import PlanShare
from holdfast.core.plans.starting import TaskStarter
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.plans.waiters import Waiters
from holdfast.core.plans.work_queue import LEAVING_RANK, Rank, WorkQueue
from holdfast.core.records.kept_volume_kind import spec_for_instance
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
        self, rank: Rank, name: str, pod: Pod | None, shares: Sequence[PlanShare], now: float
    ) -> WorkResult:
        """Carry out the first possible action. Return why the instance waits, and any requirement.

        `shares` has each plan's steps for the instance. `pod` is None if it has no record yet.

        Each job has a next action:

        - A wait, or a stop or start that is denied, gives a reason. The next job is then tried.
        - A permitted stop ends the search.
        - A permitted start ends it too. A later job may supply a fallback (see `_with_fallback`).
        """
        first_reason: WaitReason | None = None
        jobs = jobs_of(self._ledger, name, shares)
        if shares and rank != LEAVING_RANK:
            # After lost records were rebuilt, no server may start or stop until an operator has
            # confirmed svc.yml. Only backups that leave the servers running may go on.
            why = why_definition_unconfirmed(self._ledger, pod)
            if why is not None:
                first_reason = WaitReason(why)
                jobs = [job for job in jobs if job.is_online_backup]
        launched_as = None  # The pod as it runs, with the actual kinds and sizes of its volumes.
        if jobs and pod is not None and pod.tasks:
            launched_as = spec_for_instance(self._ledger, self._ledger.spec_of(pod), name)

        for number, job in enumerate(jobs):
            action = next_action(job.work, pod, launched_as, now)
            if first_reason is not None and first_reason.needs_room and _is_resize(job, action):
                continue  # An earlier job waits for room on the agent. Only one job may do that.
            if action is not None and job.is_decommission and pod is not None:
                action = self._wait_of_leaving_step(job, pod, action) or action

            if isinstance(action, KeepWaiting):
                # A wait with a known end (`until`) is the backoff of a failed task.
                hint = _SKIP_STEP_HINT.format(name) if rank == LEAVING_RANK and action.until else ""
                first_reason = first_reason or WaitReason(action.reason + hint, action.until)
            elif isinstance(action, StopTasks):
                assert pod is not None
                why_denied = self._stop_for_job(rank, job, pod, action, now)
                if why_denied is None:
                    return WorkResult(WaitReason(f"it is being stopped: {action.reason}"))
                first_reason = first_reason or why_denied
            elif isinstance(action, StartTasks):
                result = self._starter.request_start(job, name, pod, action, now)
                if result.requirement is None:
                    first_reason = first_reason or result.reason
                # No fallback applies without a later job, to a new instance, or to tasks that join
                # a running executor.
                elif job is jobs[-1] or pod is None or action.join:
                    return result
                else:
                    later_jobs = jobs[number + 1 :]
                    wanted = self._with_fallback(
                        result.requirement, later_jobs, pod, launched_as, now
                    )
                    return replace(result, requirement=wanted)

        # No job has acted. Show the first reason that there is, if any.
        return WorkResult(
            first_reason
            or self._stopper.why_unneeded_tasks_run(name)
            or self._readiness.wait_reason(pod)
            or why_plan_paused(shares)
        )

    def keep_stopped(self, rank: Rank, pod: Pod, now: float) -> WorkResult | None:
        """Keep an instance down while it is moved, or while its host is in maintenance.

        For maintenance, also stop the instance when the gate allows it. Return None if neither case
        applies, so that plans may work on the instance.
        """
        move = self._ledger.moves.get(pod.name)
        if move is not None and move.phase is MovePhase.STOPPED:
            # A move copies nothing if the new agent can attach the same replicated volumes.
            until = "it has moved" if move.only_reattaches(pod) else "it is copied"
            return WorkResult(WaitReason(f"it is stopped until {until} to {move.target_host}"))

        # `cordons` has the hosts that an operator has put into maintenance.
        reservation = pod.reservation
        if reservation is None or reservation.hostname not in self._ledger.cordons:
            return None
        cause = maintenance_stop_cause(reservation.hostname)
        live_names = tuple(task.name for task in pod.tasks if task.live)
        if not live_names:
            return WorkResult(WaitReason(f"{cause} and starts again when that ends"))
        if any(task.live and task.stop_cause is None for task in pod.tasks):
            request = StopRequest(StopAction.CORDON, pod, live_names, cause)
            why_denied = self._try_stop(rank, request, now)
            if why_denied is not None:
                return WorkResult(why_denied)
        return WorkResult(WaitReason(f"it is being stopped: {cause}"))

    def _stop_for_job(
        self, rank: Rank, job: PlanJob, pod: Pod, stop: StopTasks, now: float
    ) -> WaitReason | None:
        """Call `_try_stop` for a job. The gate also checks that the launch after it can work."""
        next_launch = job.requirement(pod.name, StartTasks(job.work.tasks))
        request = StopRequest(
            job.gate_action(stop), pod, stop.tasks, stop.reason, next_launch=next_launch
        )
        return self._try_stop(rank, request, now)

    def _try_stop(self, rank: Rank, request: StopRequest, now: float) -> WaitReason | None:
        """Stop the tasks and return None if the gate allows it. Otherwise return why it denies."""
        pod = request.pod
        may_lead = pod.name in self._gate.leaders.current_roles.stop_weights
        if may_lead:
            # The leader accepts the service's writes. So that the lead changes only once, it stops
            # after the other instances that must stop for the same reason.
            request.due_to_stop = self._due_stops.instances_due(pod.type, request.action)
        denial = self._gate.check_stop(request, now)
        if denial is not None:
            return self._waiters.on_stop_denied(rank, pod, denial, now)
        self._stopper.stop(pod, StopTasks(tuple(request.tasks), request.reason))
        # The next decision in the same step must already count this instance as down.
        self._gate.down.update(pod.name, now)
        self._due_stops.mark_changed((pod.name,))
        self._queue.charge_stop()
        return None

    def _wait_of_leaving_step(
        self, job: PlanJob, pod: Pod, action: NextAction
    ) -> KeepWaiting | None:
        """Return a wait if another operation blocks the decommission job. Otherwise return None.

        The job's one-off tasks may hand the instance's data over, which must not overlap with some
        other operations. A job that only restarts servers which have run before never waits.
        """
        tasks = action.tasks if isinstance(action, StartTasks) else job.work.defined_tasks
        if all(pod.task(name) and not job.work.spec.ends(name) for name in tasks):
            return None
        # A replacement or restore of this instance is no obstacle. While one is under way,
        # `decommission_share` gives the instance the jobs of recovery instead of this one.
        why = why_blocked(self._ledger, Activity.LAST_STEPS, pod.name, ignored=NEW_DATA_ACTIVITIES)
        return KeepWaiting(f"plan {DECOMMISSION} waits: {why}") if why else None

    def _with_fallback(
        self,
        requirement: Requirement,
        later_jobs: Iterable[PlanJob],
        pod: Pod,
        launched_as: PodSpec | None,
        now: float,
    ) -> Requirement:
        """Return the requirement with a fallback, if it needs more of the agent than is reserved.

        The fallback is the launch that recovery would make. So if the agent has no room for the new
        definition, the instance starts with its old definition and does not stay down.
        """
        if not self._headroom.must_grow(pod, requirement.spec):
            return requirement
        for job in later_jobs:
            if not job.work.is_recovery:
                continue
            action = next_action(job.work, pod, launched_as, now)
            if isinstance(action, StartTasks) and not action.join:
                fallback = self._starter.request_start(job, pod.name, pod, action, now).requirement
                return replace(requirement, fallback=fallback)
        return requirement


def _is_resize(job: PlanJob, action: NextAction) -> bool:
    """Return whether the action stops the instance in order to resize a volume."""
    return isinstance(action, StopTasks) and job.gate_action(action) is StopAction.RESIZE
