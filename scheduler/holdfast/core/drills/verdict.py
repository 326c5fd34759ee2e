"""The checks of a drill that observe the service during the fault and the recovery.

A *drill* causes a fault on purpose, while the *probe*, a test client, keeps writing. `Verdict`
decides four of the drill's checks:

- NOTICED: a *condition* (a problem that the scheduler shows to operators) has shown the fault.
- TOLD: a notification about the fault was delivered. The scheduler's option `--notify` sets up the
  *routes* to the receivers.
- OTHERS: no pod instance went down but the drill's targets.
- GAP: writes never paused for longer than `max-gap`.

A check fails only if the service is to blame. If something else has spoiled the test, such as a
failover of the scheduler, the drill is *stopped* instead, and gets no verdict. Only the first
outcome of a check counts: `pass_check` and `fail_check` do nothing if the check has an outcome.
A drill of the kind WATCH causes no fault, and has none of these checks.

The drill's record, `context.run`, has the times at which the fault was requested (`ordered_at`),
took effect (`fault_at`), showed in a condition (`noticed_at`), and was notified (`told_at`). Each
is None until then. `expects_failure` is False for a fault that needs no condition, such as a move.
"""

from holdfast.core.conditions.codes import ERROR, INFO
from holdfast.core.conditions.condition import SubjectType
from holdfast.core.drills import kinds
from holdfast.core.drills.checker import gaps_since_fault
from holdfast.core.drills.context import DrillContext
from holdfast.core.drills.open_conditions import is_caused_by_drill
from holdfast.core.drills.probe import Probe
from holdfast.core.records.drills import DrillCheck, DrillPhase, TimelineEntryKind
from holdfast.core.records.failures import FailureKind
from holdfast.core.recovery.failure import FailureCause
from holdfast.service.model import Fault
from holdfast_executor.contract import drill

NOTIFICATION_SECONDS = 45.0
"""How long the drill waits for an accepted notification. A receiver may take 30 s to answer."""
GAP_CONFIRM_SECONDS = 3.0
"""How long a gap must stay too long before the check fails. Late reports may still fill the gap."""
REREGISTER_SECONDS = 15.0
"""For this long after a subscription, unreachable instances are ignored. A new master can report
the tasks of an agent as unknown while that agent registers with it."""

_UNNOTICED_MESSAGE = (
    "nobody would have been told: no condition showed the fault. A `readiness-check` or"
    " `health-check` that asks the server makes it visible; a fault with `for` must outlast them"
)


class Verdict:
    """The observer that decides the checks NOTICED, TOLD, OTHERS and GAP of one drill."""

    def __init__(self, context: DrillContext, probe: Probe, requires_notification: bool) -> None:
        self._context = context
        """The drill's record (`run`), the snapshot of its service (`view`), and the time."""
        self._probe = probe
        self._requires_notification = requires_notification
        """False if svc.yml says `notification: optional`. The check TOLD then cannot fail."""
        self._gap_too_long_since: float | None = None
        """Since when the longest gap has exceeded `max-gap`. None while it does not."""
        self._observing_since: float | None = None
        """The time of this scheduler's first call of `observe`."""
        self._leader_by_endpoint: dict[str, str] = {}
        """The instance that was last seen to lead each endpoint of the service."""

    def observe(self) -> None:
        """Apply the checks. The drill calls this in each step from the fault to the recovery."""
        self._observing_since = self._observing_since or self._context.now
        self._record_leader_changes()
        if self._context.run.spec.fault is Fault.WATCH:
            return
        self._check_noticed()
        self._check_notification()
        self._check_other_instances()
        self._check_gaps()

    def conclude(self) -> None:
        """Decide the checks that are still open at the end of the recovery."""
        context = self._context
        run = context.run  # The record as it is before the decisions below.
        if run.fault_at is None or run.spec.fault is Fault.WATCH:
            return
        context.pass_check(DrillCheck.FAULT, "the fault took effect")

        if run.expects_failure and run.noticed_at is None and not context.is_cut_short:
            # `inherited` means that another scheduler has requested the fault. This scheduler may
            # then have missed the condition, so the service is not blamed, except for LOSE_MASTER.
            if context.inherited and run.spec.fault is not Fault.LOSE_MASTER:
                context.stop_drill("the scheduler changed, and the next one has not seen the fault")
            else:
                context.fail_check(DrillCheck.NOTICED, _UNNOTICED_MESSAGE)
        if run.stopped:
            return

        longest_gap = self._longest_gap()
        if longest_gap > run.spec.max_gap:
            self._fail_gap_check(longest_gap)
        else:
            text = f"writes {self._gap_verb()} for at most {longest_gap:.1f} s"
            context.pass_check(DrillCheck.GAP, text)
        context.pass_check(DrillCheck.OTHERS, "no other instance went down")

    def _record_leader_changes(self) -> None:
        """Add an entry to the drill's timeline when an endpoint gets another leader."""
        for endpoint, role in self._context.view.endpoint_roles.items():
            if not role.leader:
                continue
            previous_leader = self._leader_by_endpoint.get(endpoint)
            self._leader_by_endpoint[endpoint] = role.leader
            if previous_leader is not None and previous_leader != role.leader:
                suffix = "" if endpoint == "leader" else f" {endpoint}"
                self._context.add_to_timeline(
                    TimelineEntryKind.LEADER, f"{role.leader} leads{suffix}"
                )

    # -- NOTICED ------------------------------------------------------------------------------

    def _check_noticed(self) -> None:
        """Pass the check as soon as a warning or an error shows the drill's fault."""
        context = self._context
        run = context.run
        if run.noticed_at is not None or not run.expects_failure:
            return
        caused_by_drill = (
            condition
            for condition in context.conditions
            if condition.severity > INFO and is_caused_by_drill(condition, run)
        )
        condition = next(caused_by_drill, None)
        if condition is None:
            return
        if reason := self._why_freeze_untested():
            context.stop_drill(f"{reason}, so the freeze was not tested")
            return
        context.update_run(noticed_at=context.now)
        context.add_to_timeline(TimelineEntryKind.NOTICED, f"{condition.code}: {condition.text}")
        context.pass_check(DrillCheck.NOTICED, f"the condition {condition.code} showed it")

    def _why_freeze_untested(self) -> str | None:
        """Return how a frozen task has ended for an unrelated reason, or None if no task has.

        A condition then shows the task's end, and does not prove that a hanging task is noticed.
        Two ends are expected, and do not count: a kill by the task's health check, and the kill
        with which a simulated reboot ends its freeze.
        """
        context = self._context
        run = context.run
        if kinds.BY_EXECUTOR.get(run.spec.fault) != drill.FREEZE or run.deadline is None:
            return None
        fault_requested_at = run.ordered_at or 0.0
        has_reboot = run.spec.fault in kinds.SIMULATED_REBOOTS
        reboot_at = run.deadline - kinds.REBOOT_LEAD_SECONDS
        for name in run.instances:
            pod = context.ledger.pods.get(name)
            if pod is None:
                continue
            for task in pod.tasks:
                failure = task.last_failure
                if failure is None or failure.at < fault_requested_at:
                    continue
                killed_by_drill = has_reboot and failure.at >= reboot_at
                if not killed_by_drill and failure.kind is not FailureKind.HEALTH_CHECK:
                    return f"{task.name} of {name} has ended for another reason ({failure.kind})"
        return None

    # -- TOLD ---------------------------------------------------------------------------------

    @property
    def is_notification_settled(self) -> bool:
        """Whether the drill need not wait any longer for a condition or a notification."""
        context = self._context
        if not context.run.expects_failure or context.has_finding(DrillCheck.TOLD):
            return True
        if context.run.noticed_at is None or self._requires_notification:
            return False
        # The notification is optional. The drill waits for it only while it can be expected.
        return not self._has_notify_route() or self._is_notification_overdue()

    @property
    def awaits_notification(self) -> bool:
        """Whether a condition has shown the fault, and the drill waits for the notification."""
        return self._context.run.noticed_at is not None and not self.is_notification_settled

    def on_notification_accepted(self, route: str) -> None:
        """Pass the check TOLD, if the drill has requested its fault."""
        context = self._context
        if context.run.told_at is None and context.run.ordered_at is not None:
            context.update_run(told_at=context.now)
            text = f"the route {route} has accepted a notification"
            context.add_to_timeline(TimelineEntryKind.TOLD, text)
            context.pass_check(DrillCheck.TOLD, f"the route {route} was told")

    def _check_notification(self) -> None:
        """Fail the check TOLD if a required notification has no route, or is overdue."""
        context = self._context
        if context.run.noticed_at is None or not self._requires_notification or context.run.stopped:
            return
        if not self._has_notify_route():
            context.fail_check(
                DrillCheck.TOLD,
                "nobody would have been told: no route of --notify gets failures of"
                f" {context.service_name}",
            )
            return
        if not self._is_notification_overdue() or context.has_finding(DrillCheck.TOLD):
            return
        if context.inherited:
            context.stop_drill("the scheduler changed, and does not know whether anybody was told")
            return
        context.fail_check(
            DrillCheck.TOLD,
            "nobody was told: no receiver accepted a notification in"
            f" {NOTIFICATION_SECONDS:.0f} s. `holdfast notify test` tries the routes",
        )

    def _has_notify_route(self) -> bool:
        """Return whether a route of `--notify` gets the failures of the drill's service."""
        return self._context.service_name in self._context.site.told

    def _is_notification_overdue(self) -> bool:
        """Return whether the wait is over. After a failover of the scheduler it starts again."""
        waiting_since = max(self._context.run.noticed_at or 0.0, self._observing_since or 0.0)
        return self._context.now - waiting_since > NOTIFICATION_SECONDS

    # -- OTHERS -------------------------------------------------------------------------------

    def _check_other_instances(self) -> None:
        """Fail the check if another instance is down, and an error condition says that it failed.

        If it is down without such a condition, somebody has stopped it. That spoils the test, so
        the drill is stopped.
        """
        context = self._context
        run = context.run
        down_names = self._other_instances_down()
        if not down_names or run.stopped:
            return
        for condition in context.conditions:
            subject = condition.subject
            is_about_down_instance = (
                subject.about is SubjectType.INSTANCE and subject.name in down_names
            )
            if is_about_down_instance and condition.severity >= ERROR:
                context.fail_check(
                    DrillCheck.OTHERS, f"another instance went down: {condition.text}"
                )
                return
        # A move or a replacement may restart other instances as a part of its normal work.
        may_restart_peers = run.spec.fault in (*kinds.SCHEDULER_OPERATIONS, Fault.LOSE_DISK)
        if run.phase is DrillPhase.FAULT and not may_restart_peers:
            context.stop_drill(f"{', '.join(sorted(down_names))} was stopped for another reason")

    def _other_instances_down(self) -> list[str]:
        """Return the instances that do not serve, and are no targets of the drill."""
        context = self._context
        view = context.view
        down_names = [
            name
            for name, serves_again in view.maintenance.down.items()
            if not serves_again and name not in context.run.instances
        ]
        if context.now - view.mesos_link.changed_at >= REREGISTER_SECONDS:
            return down_names
        unreachable_names = {
            name
            for name, decision in view.recovery_decisions.items()
            if decision.cause is FailureCause.UNREACHABLE
        }
        return [name for name in down_names if name not in unreachable_names]

    # -- GAP ----------------------------------------------------------------------------------

    def _check_gaps(self) -> None:
        """Fail the check once a gap in the writes has exceeded `max-gap` for some seconds."""
        context = self._context
        longest_gap = self._longest_gap()
        if context.run.stopped or longest_gap <= context.run.spec.max_gap:
            self._gap_too_long_since = None
            return
        self._gap_too_long_since = self._gap_too_long_since or context.now
        if context.now - self._gap_too_long_since >= GAP_CONFIRM_SECONDS:
            self._fail_gap_check(longest_gap)

    def _longest_gap(self) -> float:
        """Return the longest time without an acknowledged write, in seconds.

        If no instance can stand in for the target (`only_copy`), writes must pause during the
        fault. Then only the time after the end of the fault counts.
        """
        run = self._context.run
        counts_from = 0.0
        if run.only_copy:
            if run.phase in (DrillPhase.FAULT, DrillPhase.UNDOING):
                return 0.0
            counts_from = run.undone_at or 0.0
        return max(
            (gap.ended - max(gap.began, counts_from) for gap in gaps_since_fault(run)), default=0.0
        )

    def _fail_gap_check(self, gap_seconds: float) -> None:
        limit = self._context.run.spec.max_gap
        text = f"writes {self._gap_verb()} for {gap_seconds:.1f} s, and max-gap is {limit} s"
        self._context.fail_check(DrillCheck.GAP, text + self._probe.error_suffix)

    def _gap_verb(self) -> str:
        """Return the wording for a message, which says what `_longest_gap` has measured."""
        run = self._context.run
        return "stayed away after the fault" if run.only_copy and run.undone_at else "paused"
