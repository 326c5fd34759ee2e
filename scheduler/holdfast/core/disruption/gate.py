"""The gate: the one place that decides whether a pod instance may be stopped on purpose.

Updates, commands, backups, moves, maintenance and policies all pass a `StopRequest` to
`Gate.check_stop` before they kill a task. The request's `StopAction` has a list of rules, which
`stop_rules.py` defines and explains. This module implements the rules. They ensure three things:

- The stop loses no data, and the instance would be able to start again.
- Enough other instances keep serving. `max-unavailable` (the *budget*) limits how many may be down.
  The service's *disruption check*, a URL or shell command in svc.yml, must also approve the stop.
- The *leader*, the instance that accepts the service's writes, stops last, and first hands the lead
  to another instance (a *switchover*).

Many rules do not apply to an instance that is down already, because its stop costs nothing.

An instance that runs is *unreliable* if it is *unready* (it no longer passes its readiness check)
or *overdue* (its executor has missed its regular report). It then counts against the budget, too.

The *ledger* has the records of the service in memory. A *drill* is a failure that an operator
causes on purpose, as a test. A *replicated* volume is an image in a storage such as Ceph.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from holdfast.core.disruption.cordon import why_agent_deactivated
from holdfast.core.disruption.disruption_budget import (
    DownInstances,
    exceeds_limit,
    find_budget_excess,
)
from holdfast.core.disruption.disruption_check import DisruptionAction, DisruptionChecks
from holdfast.core.disruption.leaders.rules import LeaderRules
from holdfast.core.disruption.leaders.successors import Successors
from holdfast.core.disruption.leaders.switchovers import Switchovers
from holdfast.core.disruption.overdue import OverdueReports
from holdfast.core.disruption.stop_rules import (
    ACTIVITY_BY_ACTION,
    StopAction,
    StopDenial,
    StopRequest,
    StopRule,
)
from holdfast.core.disruption.unready import UnreadyInstances
from holdfast.core.disruption.unreliable import UnreliableInstances
from holdfast.core.instances.activity import activities, why_blocked
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.availability import fails_to_start
from holdfast.core.instances.encryption import why_launch_waits_for_key, why_locked_out
from holdfast.core.instances.outside_volumes import why_stop_erases
from holdfast.core.instances.ownership import may_be_given_back
from holdfast.core.instances.requirement import WaitReason
from holdfast.core.instances.unchecked_images import types_with_proven_image, why_image_may_fail
from holdfast.core.placement.guardrails import breach_on_every_agent
from holdfast.core.records.external_writers import (
    PossibleWriter,
    blocked_start_message,
    possible_writers,
    unreachable_writers,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import is_instance_serving
from holdfast.core.replicated.guardrails import pod_volumes_breach
from holdfast.core.replicated.hanging_writes import why_stop_would_hang
from holdfast.core.replicated.supply import why_volumes_unusable
from holdfast.core.shortage import Shortage
from holdfast.core.tasks.echo import NO_ECHO
from holdfast.core.tasks.freshness import StatusFreshness
from holdfast.service.model import PodSpec


class _CachedObstacle(NamedTuple):
    """The reason why `max-unavailable` keeps any serving instance of a pod type from stopping."""

    inputs: tuple[object, ...]
    """The state from which the text was computed. The text is valid while that state is equal."""
    text: str
    """The limit and the instances that are down; "" if an instance may stop."""


class Gate:
    """The gate of one service. The plans keep its public attributes up to date."""

    def __init__(
        self,
        ledger: Ledger,
        checks: DisruptionChecks,
        why_no_room: Callable[[Pod, PodSpec, float], WaitReason | None],
        why_recovery_is_paused: Callable[[str], str | None],
        why_repository_unproven: Callable[[Pod, str, float], str | None],
        switchovers: Switchovers,
        freshness: StatusFreshness,
        overdue: OverdueReports,
        why_unsupported: Callable[[str], str | None],
    ) -> None:
        self._ledger = ledger
        self._why_no_room = why_no_room
        """Returns why the agent of an instance lacks the resources for a launch of that spec."""
        self._why_recovery_is_paused = why_recovery_is_paused
        """Returns why recovery would not start the named instance again."""
        self._why_repository_unproven = why_repository_unproven
        """Returns why the named backup task of an instance may not reach its repository."""
        self._why_unsupported = why_unsupported
        """Returns why an agent cannot run the current definition of the named pod type."""
        self.disruption_checks = checks
        """Asks the `disruption-check` of svc.yml, and remembers its answers."""
        self.freshness = freshness
        """Knows whether the scheduler has received all status updates of Mesos."""
        self.down = DownInstances(ledger)
        """The instances that count as down for `max-unavailable`."""
        self.overdue_reports = overdue
        """Finds the instances whose executor has missed its regular report."""
        self._unready = UnreadyInstances(ledger)
        """Finds the instances that run, but no longer pass their readiness check."""
        self._unreliable = UnreliableInstances(ledger, frozenset(), {})
        """The last result of `unreliable_instances`."""
        self._obstacle_cache: dict[tuple[str, int], _CachedObstacle] = {}
        """The cache of `_shared_obstacle`. The key is the pod type, and how many of the two sets of
        unready and overdue instances count as down: 0, 1 or 2."""
        successors = Successors(ledger, self.down, self._unready_and_overdue)
        self.leaders = LeaderRules(ledger, switchovers, successors)
        """The rules on leaders, and the operator's command for a switchover."""
        self.update_failures: dict[str, str] = {}
        """A description of each failure that the current update has caused, by instance name."""
        self.is_reconciled = False
        """Whether Mesos had reported all tasks when the plans last processed changed records."""
        self.shortage = Shortage()
        """The secrets, certificates and other inputs of a launch that are unavailable."""
        self.deactivated_agents: Mapping[str, float] = {}
        """The agents that are deactivated in Mesos. The keys are agent ids."""

    def check_stop(self, request: StopRequest, now: float) -> StopDenial | None:
        """Return the first rule that forbids the stop; None if the instance may stop.

        This may send a request to the disruption check, or begin a switchover. After None, the
        caller must stop the instance immediately, and call `disruption_checks.on_stop`.
        """
        for rule in request.action.value.rules:
            if rule in request.skipped_rules:
                continue
            why = self._apply(rule, request, now)
            if why:
                return StopDenial(rule, WaitReason(why) if isinstance(why, str) else why)
        return None

    # -- Queries for the plans and the API --------------------------------------------------------

    def unready_instances(self, now: float) -> frozenset[str]:
        """Return the instances that run, but no longer pass their readiness check."""
        return self._unready.instances(now)

    def unreliable_instances(self, now: float) -> UnreliableInstances:
        """Return the instances that run, but are unready or have missed their report.

        The result is the same object as long as these instances do not change.
        """
        unready = self.unready_instances(now)
        overdue = self.overdue_reports.instances(now)
        if not self._unreliable.is_built_from(unready, overdue):
            self._unreliable = UnreliableInstances(self._ledger, unready, overdue)
        return self._unreliable

    def types_with_proven_image(self) -> frozenset[str]:
        """Return the pod types that pass the rule IMAGE because they have run with their image."""
        return types_with_proven_image(self._ledger, self._ledger.service)

    def is_budget_used_up(self, pod_type: str, now: float) -> bool:
        """Return whether the rule READY lets no healthy instance of the pod type stop."""
        limit = self._ledger.service.pod(pod_type).max_unavailable
        unreliable = self.unreliable_instances(now)
        if pod_type not in unreliable.by_type:
            return False
        return unreliable.is_limit_reached(limit, pod_type, self.down.by_type.get(pod_type, ()))

    def queue_reason(self, pod_type: str) -> WaitReason:
        """Return the reason of an instance that waits in the queue for `max-unavailable`."""
        return _queue_reason(pod_type, self._ledger.service.pod(pod_type).max_unavailable)

    def update_failure_of_other(self, name: str) -> str | None:
        """Return how the update has made an instance other than `name` fail; None if it has not."""
        descriptions = (text for other, text in self.update_failures.items() if other != name)
        return min(descriptions, default=None)

    def _unready_and_overdue(self, now: float) -> tuple[frozenset[str], frozenset[str]]:
        unreliable = self.unreliable_instances(now)
        return unreliable.unready, unreliable.overdue

    # -- The rules. Each function returns why the stop is forbidden, or else None or "". -----------

    def _apply(self, rule: StopRule, request: StopRequest, now: float) -> WaitReason | str | None:
        """Apply one rule. The comment in each case says what the rule demands."""
        ledger = self._ledger
        pod = request.pod
        next_launch = request.next_launch
        # The version of svc.yml with which the instance starts after the stop.
        next_config_id = next_launch.config_id if next_launch else ledger.target_id
        # The order of the cases only affects speed. The rules of an update come first, because an
        # update may ask about thousands of instances.
        match rule:
            case StopRule.FILES:  # the stop erases no files that are outside all volumes
                return why_stop_erases(ledger, pod, request.tasks)
            case StopRule.IMAGE:  # the container image of the next launch is known to exist
                why = why_image_may_fail(ledger, pod, next_config_id)
                return why if why and not self.down.is_not_serving(pod.name) else None
            case StopRule.LAST | StopRule.ROLE | StopRule.HAND_OVER:
                return self._apply_leader_rule(rule, request, now)
            case StopRule.SECRETS:  # the next launch has its secrets, certificates and keys
                return self._why_secrets_missing(request)
            case StopRule.STORAGE:  # the replicated volumes work, and can be attached again
                return self._why_storage_unfit(request)
            case StopRule.ACTIVE:  # Mesos has not deactivated the agent
                return (
                    why_agent_deactivated(pod, self.deactivated_agents)
                    if self._starts_again(pod)
                    else None
                )
            case StopRule.QUEUE:  # the budget holds, by the cached count
                return self._why_queued(request)
            case StopRule.READY:  # the budget holds, if unreliable instances count as down
                unreliable = self.unreliable_instances(now)
                if pod.type not in unreliable.by_type:
                    return None
                return self._why_budget_exceeded(request, unreliable)
            case StopRule.RECONCILED:  # no failure is unknown for lack of a reconciliation
                if self.is_reconciled or self.down.is_not_serving(pod.name):
                    return None
                return "Mesos has not reported the state of the other instances yet"
            case StopRule.WRITERS:  # no other task may write to its Docker or CSI volumes
                writers = possible_writers(ledger, pod.name, next_config_id)
                return reason_to_wait_for_writers(ledger, pod.name, writers)
            case StopRule.UPDATE:  # the update has made no other instance fail
                failure = (
                    None
                    if self.down.is_not_serving(pod.name)
                    else self.update_failure_of_other(pod.name)
                )
                return f"the update is paused: {failure}" if failure else None
            case StopRule.ROOM:  # the agent has the additional resources for the next launch
                if next_launch and request.action is StopAction.RESIZE:
                    return self._why_no_room(pod, next_launch.spec, now)
                # Other stops use the sizes of svc.yml, without a requested resize of a volume. So a
                # resize for which the agent has no room does not block them.
                return self._why_no_room(pod, ledger.configs[next_config_id].pod(pod.type), now)
            case StopRule.ACTIVITY:  # no conflicting operation, such as a move, is under way
                return self._why_activity_blocks(request, fails_to_start(ledger, pod, now))
            case StopRule.CHECK:  # the disruption check approves
                action = request.action.value
                return self.disruption_checks.request_approval(
                    pod, action.kind, request.tasks, request.reason, now, in_turn=not action.urgent
                )
            case StopRule.ECHO:  # the master has just confirmed that no status update is missing
                return None if self.freshness.is_confirmed_by_echo(now) else NO_ECHO
            case StopRule.BUDGET:  # the budget holds, by the current records
                return self._why_drill_blocks(request) or self._why_budget_exceeded(request)
            case StopRule.RECOVERY:  # recovery is not paused, and would start the instance again
                return self._why_recovery_is_paused(pod.name) if self._starts_again(pod) else None
            case StopRule.STOPPABLE:  # no hanging write to a replicated volume blocks the stop
                if not pod.has_live_tasks:
                    return None
                return why_stop_would_hang(ledger.replicas, ledger.observed.evidence, pod)
            case StopRule.SUPPORTED:  # no update waits because an agent lacks a feature
                return (
                    None if self.down.is_not_serving(pod.name) else self._why_unsupported(pod.type)
                )
            case StopRule.WAY_BACK:  # dcos-commons or Marathon cannot get the instance back
                return "its adoption is not finished" if may_be_given_back(pod) else None
            case StopRule.UNLOCKED:  # the instance is not down merely for lack of an encryption key
                return why_locked_out(ledger.keys, pod)
            case StopRule.REACHABLE:  # no unreachable task may write to its Docker or CSI volumes
                writers = unreachable_writers(ledger, pod.name)
                return blocked_start_message(ledger, pod.name, writers) if writers else None
            case StopRule.GUARDRAILS:  # the site's policy allows a new agent and new volumes
                return self._why_policy_forbids(request)
            case StopRule.REPOSITORY:  # the agent reaches the repository for the next backup task
                if next_launch is None:
                    return None
                return self._why_repository_unproven(pod, next_launch.tasks[0], now)

    def _starts_again(self, pod: Pod) -> bool:
        """Return whether the stop would make a new launch necessary.

        That is so if svc.yml still asks for the instance, and one of its tasks may still run.
        """
        is_wanted = self._ledger.position_if_wanted(pod.name) is not None
        return is_wanted and not all(task.dead for task in pod.servers)

    def _why_secrets_missing(self, request: StopRequest) -> str | None:
        """Return which secret, certificate or encryption key the next launch would lack."""
        ledger = self._ledger
        pod = request.pod
        next_launch = request.next_launch
        if next_launch:
            why = self.shortage.why_tasks_wait(next_launch.spec, next_launch.tasks)
            return why or why_launch_waits_for_key(ledger, pod, next_launch.spec)
        if not self._starts_again(pod):
            return None
        if request.action.value.kind is DisruptionAction.REPLACE:
            # A replacement launches all tasks of the current svc.yml, with new volumes.
            spec = ledger.service.pod(pod.type)
            why = self.shortage.why_tasks_wait(spec, (task.name for task in spec.tasks))
            return why or why_launch_waits_for_key(ledger, None, spec)
        # A restart launches the same tasks again, as they were defined at their launch.
        spec = ledger.spec_of(pod)
        why = self.shortage.why_tasks_wait(spec, (task.name for task in pod.tasks))
        return why or why_launch_waits_for_key(ledger, pod, spec)

    def _why_storage_unfit(self, request: StopRequest) -> str | None:
        """Return why the replicated volumes could not be attached again, or accept no writes."""
        ledger = self._ledger
        pod = request.pod
        if request.action is StopAction.FAILOVER:  # the instance is down, so only attaching matters
            return why_volumes_unusable(ledger.replicas, pod)
        if not self._starts_again(pod):
            return None
        replicas = ledger.replicas
        why = why_volumes_unusable(replicas, pod)
        return why or why_stop_would_hang(replicas, ledger.observed.evidence, pod)

    def _why_policy_forbids(self, request: StopRequest) -> str | None:
        """Return why the operator's policy denies the instance another agent, or new volumes."""
        ledger = self._ledger
        if ledger.position_if_wanted(request.pod.name) is None:
            return None  # svc.yml no longer asks for the instance
        spec = ledger.service.pod(request.pod.type)
        # A *breach* is a violation of the policy. A failover keeps its volumes, and only needs a
        # new agent.
        if request.action is StopAction.FAILOVER:
            return str(breach_on_every_agent(ledger.guardrails, spec) or "")
        return str(pod_volumes_breach(ledger, spec) or "")

    # -- Other operations and leaders -------------------------------------------------------------

    def _why_activity_blocks(self, request: StopRequest, instance_fails: bool = False) -> str:
        """Return the operation under way that conflicts with the stop; "" if there is none.

        `instance_fails` means that the instance keeps crashing. A stop that repairs it then need
        not wait for operations that could never end without the repair.
        """
        pod = request.pod
        ignored = []
        if not self._must_serve_during_drill(pod):
            ignored.append(Activity.DRILL)
        # A stop disturbs a switchover only if the service has a leader, and if the instance serves
        # and loses tasks.
        if (
            not request.tasks
            or not self.leaders.current_roles.by_endpoint
            or self.down.is_not_serving(pod.name)
        ):
            ignored.append(Activity.SWITCHOVER)
        asker = request.activity or ACTIVITY_BY_ACTION[request.action]
        return why_blocked(
            self._ledger, asker, pod.name, ignored=ignored, instance_fails=instance_fails
        )

    def _must_serve_during_drill(self, pod: Pod) -> bool:
        """Return whether the instance serves, and must stay because a drill disturbs another."""
        # A running drill registers itself in `ledger.announced`, which is usually empty.
        if not self._ledger.announced:
            return False
        has_drill = bool(activities(self._ledger, pod.name, [Activity.DRILL]))
        return has_drill and not self.down.is_not_serving(pod.name)

    def _why_drill_blocks(self, request: StopRequest) -> str:
        """During a drill, return the operation that blocks the stop; otherwise "".

        The rules for the budget call this first. A drill takes an instance down, and the drill is
        then a better explanation for operators than the exhausted budget.
        """
        if not self._must_serve_during_drill(request.pod):
            return ""
        return self._why_activity_blocks(request)

    def _apply_leader_rule(
        self, rule: StopRule, request: StopRequest, now: float
    ) -> WaitReason | str | None:
        """Apply one of the three rules on leaders.

        - LAST: the leader stops after the followers that stop for the same reason.
        - ROLE: while the leader is unknown, the stop waits for a limited time.
        - HAND_OVER: the leader first tries a switchover.
        """
        leaders = self.leaders
        pod = request.pod
        if not leaders.current_roles.by_endpoint or self.down.is_not_serving(pod.name):
            return None
        if rule is StopRule.LAST:
            # An unready leader must not wait for its followers, because it counts as down and so
            # keeps them from stopping.
            if pod.name in self.unready_instances(now):
                return None
            return leaders.why_leader_stops_last(pod, request.due_to_stop)
        if rule is StopRule.ROLE:
            return leaders.wait_for_known_leader(pod, request.tasks, now)
        why = leaders.hand_over_before_stop(
            pod, request.tasks, request.reason, request.stopping_together, now
        )
        if activities(self._ledger, pod.name, [Activity.SWITCHOVER]):
            # The disruption check has approved the stop of a leader. After the switchover, the
            # situation is different, so the check must be asked again.
            self.disruption_checks.on_stop(pod.name)
        return why

    # -- max-unavailable --------------------------------------------------------------------------

    def _why_queued(self, request: StopRequest) -> WaitReason | str | None:
        """Apply `max-unavailable` by the cached count of the instances that are down."""
        pod = request.pod
        if self.down.is_not_serving(pod.name):
            return None
        if why := self._why_drill_blocks(request):
            return why
        spec = (
            request.next_launch.spec if request.next_launch else self._ledger.service.pod(pod.type)
        )
        limit = spec.max_unavailable
        if exceeds_limit(limit, self.down.by_type.get(pod.type, ()), (pod.name,)):
            return _queue_reason(pod.type, limit)
        return None

    def _why_budget_exceeded(
        self, request: StopRequest, unreliable: UnreliableInstances | None = None
    ) -> str:
        """Apply `max-unavailable` by the current records, and perhaps count `unreliable` as down.

        An update asks this for thousands of instances. So for the stop of a single instance, there
        are three shortcuts that give the same result as the full computation:

        1. So few instances can be down that one more is certainly allowed.
        2. The instance does not serve, so its stop costs nothing.
        3. The instance is healthy. The answer is then the same for all healthy instances of its
           type, and is cached.
        """
        ledger = self._ledger
        down = self.down
        pod = request.pod
        # Unless the request says otherwise, the instances on agents in maintenance count as down.
        also_down = down.on_serviced_agents() if request.also_down is None else request.also_down
        stopping = request.stopping_together or (pod.name,)
        # *Wanted* means that svc.yml still asks for the instance.
        is_single_and_wanted = (
            not request.stopping_together and ledger.position_if_wanted(pod.name) is not None
        )

        # The unready instances, and then the overdue ones. A set counts as down only against the
        # stop of a healthier instance. Otherwise two unready instances would block each other.
        unreliable_sets: tuple[frozenset[str], ...] = ()
        if unreliable and is_single_and_wanted:
            unreliable_sets = unreliable.sets_counting_against(pod.name)
        elif unreliable:
            unreliable_sets = (unreliable.unready, unreliable.overdue)

        if is_single_and_wanted:
            counted_sets = (down.names, also_down, *unreliable_sets)
            # 1. Each changed record that `down` has not processed may be one more instance down.
            most_that_may_be_down = sum(map(len, counted_sets)) + down.pending_count
            if most_that_may_be_down < ledger.service.pod(pod.type).max_unavailable:
                return ""
            # 2. and 3. need `down` to be up to date.
            is_cache_current = not down.pending_count
            if is_cache_current and down.is_not_serving(pod.name):
                return ""
            if is_cache_current and not any(pod.name in names for names in counted_sets):
                text = self._shared_obstacle(pod, also_down, unreliable, unreliable_sets)
                return f"{text}, and {pod.name} would go down" if text else ""

        excess = find_budget_excess(
            ledger.service,
            down.current_of_type,
            stopping,
            also_down,
            *unreliable_sets,
            serving_surplus=[name for name in stopping if self._is_serving_surplus(name)],
        )
        return str(excess) if excess else ""

    def _is_serving_surplus(self, name: str) -> bool:
        """Return whether svc.yml no longer asks for the instance, but its servers still run."""
        ledger = self._ledger
        pod = ledger.pods.get(name)
        if pod is None or ledger.position_if_wanted(name) is not None:
            return False
        task_names = {task.name for task in pod.tasks}
        has_running_task = any(task.running for task in pod.tasks)
        return has_running_task and is_instance_serving(ledger.spec_of(pod), pod, task_names)

    def _shared_obstacle(
        self,
        pod: Pod,
        also_down: Collection[str],
        unreliable: UnreliableInstances | None,
        unreliable_sets: tuple[frozenset[str], ...],
    ) -> str:
        """Return the cached reason that holds for each healthy instance of the type; "" if none."""
        key = (pod.type, len(unreliable_sets))
        inputs = (self.down.names, unreliable, tuple(also_down))
        cached = self._obstacle_cache.get(key)
        if cached is None or cached.inputs != inputs:
            excess = find_budget_excess(
                self._ledger.service,
                self.down.current_of_type,
                (pod.name,),
                also_down,
                *unreliable_sets,
            )
            cached = _CachedObstacle(inputs, excess.obstacle if excess else "")
            self._obstacle_cache[key] = cached
        return cached.text


@lru_cache(maxsize=256)
def _queue_reason(pod_type: str, limit: int) -> WaitReason:
    """Return the reason of an instance in the queue. In an update, thousands share one object."""
    return WaitReason("", max_unavailable=limit, pod_type=pod_type)


def reason_to_wait_for_writers(
    ledger: Ledger, name: str, writers: Sequence[PossibleWriter]
) -> WaitReason | None:
    """Return why the instance must wait for tasks that may still write to its external volumes.

    Return None if all `writers` are current tasks of the instance itself. An offer of the
    instance's own agent may then prove that those tasks have ended, so there is no need to wait
    here.
    """
    if all(writer.is_current(name) for writer in writers):
        return None
    since = min((writer.since for writer in writers if writer.unreachable), default=None)
    return WaitReason(blocked_start_message(ledger, name, writers), since=since)
