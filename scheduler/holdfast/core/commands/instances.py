"""Carries out `pod restart`, `pod replace`, `pod failover`, `pod pause`, `pod resume`, `recover`.

These commands stop a pod instance, such as `db-0`. Each one first passes the *gate*, which decides
whether an instance may be stopped on purpose; `--force` skips most of its rules. Then the command
changes the instance's record in the *ledger*, and the rest of the core kills and launches tasks.

Three dangers need an explicit confirmation, in which the operator names the instance:

- A *writer* is an unreachable task that may still write to an external (Docker or CSI) volume. A
  second writer could destroy the data. The command's `stopped` confirms that the task has stopped.
- To *replace* an instance means to start it with EMPTY volumes. If the instance is unreachable, it
  may have the only copy of its data. The command's `empty` accepts that loss.
- An executor refuses to start on *wrong data*: a directory that holds another volume, or an older
  copy, as after a disk was restored. The command's `accept` lets the instance start on that data.

Each method returns the message of the reply, or raises CommandRefused. It raises CommandDeferred
while the gate waits for the *disruption check*, a command or URL in svc.yml that approves stops.
"""

from collections.abc import Callable, Collection, Container, Sequence

from holdfast.core.commands.pause import apply_pause_change, requested_pause_change, tasks_to_stop
from holdfast.core.commands.stop_checks import StopChecks
from holdfast.core.commands.writers import confirm_stopped, require_confirmation
from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import FORCE_SKIPS, StopAction, StopRule
from holdfast.core.instances.data_loss import (
    DataLoss,
    loss_by_replacement,
    postpone_replacement,
    refuse_unconfirmed_loss,
)
from holdfast.core.instances.replace import BY_COMMAND, replace_pod, require_pod, restart_pod
from holdfast.core.offers.duplicates import DuplicateTracker
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.operator_commands import (
    FailOverPod,
    PausePod,
    Recover,
    ReplacePod,
    RestartPod,
    ResumePod,
)
from holdfast.core.plans.coordinator import KEEPS_OLD_DEFINITION, PlanCoordinator
from holdfast.core.plans.derive import RECOVERY
from holdfast.core.records.external_writers import PossibleWriter
from holdfast.core.records.ledger import Ledger
from holdfast.core.recovery.policy import RecoveryPolicy
from holdfast.core.recovery.proposal import (
    CONTINUE_PLAN,
    FAIL_OVER,
    REPLACE_POD,
    ProposedCommand,
    propose_commands,
)
from holdfast.core.recovery.recover import agreed_commands, carry_out_proposal
from holdfast.core.replicated import commands as replicated
from holdfast.core.replicated.failover import agent_to_leave, fail_over
from holdfast.core.replicated.near_copy import avoid_agent_for_attaches
from holdfast.core.stamps.mismatches import accept_data, require_wrong_data
from holdfast.core.volumes.rule import GrowthRules
from holdfast.service.instance_names import type_of


class InstanceCommands:
    """The code of the commands that stop and start single instances."""

    def __init__(
        self,
        ledger: Ledger,
        *,
        stop_checks: StopChecks,
        gate: Gate,
        coordinator: PlanCoordinator,
        recovery: RecoveryPolicy,
        volume_growth: GrowthRules,
        unreachable_agents: UnreachableAgents,
        duplicates: DuplicateTracker,
        new_id: Callable[[], str],
        request_all_offers: Callable[[float], None],
    ) -> None:
        """Connect the commands to the core's components, which `core/parts.py` explains."""
        self._ledger = ledger
        self._stop_checks = stop_checks
        self._gate = gate
        self._coordinator = coordinator
        self._recovery = recovery
        self._volume_growth = volume_growth
        self._unreachable_agents = unreachable_agents
        self._duplicates = duplicates
        """Knows the recorded reservations that another host offers, such as a cloned machine."""
        self._new_id = new_id
        self._request_all_offers = request_all_offers
        """Revives offers for a while, so that the core sees the resources that it must release."""

    def restart(self, command: RestartPod, now: float) -> str:
        """Restart the instance on its present volumes."""
        ledger = self._ledger
        name = command.target
        writers = self._stop_checks.writers(name)
        # The operator can only accept wrong data that an executor has already found.
        accepts_wrong_data = name in command.accept
        if accepts_wrong_data:
            require_wrong_data(require_pod(ledger, name))
        confirmed_writers = writers if name in command.stopped else []
        if confirmed_writers and not self._has_reservation(name):
            # The instance has left its agent already, and waits only for this confirmation.
            return confirm_stopped(ledger, name, confirmed_writers)

        self._stop_checks.require_stop_allowed(
            StopAction.RESTART, name, now, _skipped_rules(command)
        )
        confirm_stopped(ledger, name, confirmed_writers)
        message = restart_pod(ledger, name)
        if accepts_wrong_data:
            message += f". {accept_data(ledger, name)}"
        # During an update a restart usually applies the new definition. Say if it does not.
        why_not_updated = self._coordinator.why_keeps_old_definition(name)
        if why_not_updated is not None:
            message += (
                f". {KEEPS_OLD_DEFINITION[0].upper()}{KEEPS_OLD_DEFINITION[1:]}, because"
                f" {why_not_updated}"
            )
        # Earlier answers of the disruption check must not count for the next stop.
        self._gate.disruption_checks.on_stop(name)
        return message + self._stop_checks.remark_on_writers(name)

    def replace(self, command: ReplacePod, now: float) -> str:
        """Give up the instance's reservation, and start the instance anew with EMPTY volumes.

        1. Refuse if there are writers, unless the operator confirms that they have stopped.
        2. Postpone if the only copy of the data may return, unless the operator gives it up.
        3. Check that Ceph has space for new volumes, and ask the gate.
        4. Replace the instance.
        """
        ledger = self._ledger
        name = command.target
        writers = self._stop_checks.writers(name)
        require_confirmation(ledger, name, writers, _confirmed_as_stopped(command))
        # From here on, the operator has confirmed that all writers have stopped.
        if writers and not self._has_reservation(name):
            # The instance has left its agent already, and waits only for this confirmation.
            return confirm_stopped(ledger, name, writers)

        if name not in command.empty:
            # If the only copy of the data has just become unreachable, its agent gets some time
            # to return. `postponement` is then the reply, and the gate is asked after that time.
            postponement = postpone_replacement(ledger, self._data_loss(name), now)
            if postponement is not None:
                confirm_stopped(ledger, name, writers)
                return postponement
        if not command.force:
            self._require_space_for_new_volumes(name)

        self._stop_checks.require_stop_allowed(
            StopAction.REPLACE, name, now, _skipped_rules(command)
        )
        confirm_stopped(ledger, name, writers)
        message = replace_pod(ledger, name, self._new_id, now)
        return message + self._stop_checks.after_leaving_agent(name, now)

    def fail_over(self, command: FailOverPod, now: float) -> str:
        """Start the instance on another agent with its volumes in Ceph, without a clean stop."""
        ledger = self._ledger
        name = command.target
        agent_id = agent_to_leave(
            ledger, name, self._unreachable_agents.unreachable_since, command.force
        )
        self._stop_checks.require_stop_allowed(
            StopAction.FAILOVER, name, now, _skipped_rules(command)
        )
        # Avoid that agent for a while, so that the instance does not start there again.
        avoid_agent_for_attaches(ledger, agent_id, f"{name} has just failed over from it", now)
        message = fail_over(ledger, name, BY_COMMAND.text, self._new_id, now)
        return message + self._stop_checks.after_leaving_agent(name, now)

    def pause_or_resume(self, command: PausePod | ResumePod, now: float) -> str:
        """Restart tasks of the instance, with a command that only sleeps or with their own."""
        name = command.target
        change = requested_pause_change(self._ledger, command)
        stopping_tasks = tasks_to_stop(self._ledger, change) if change.is_pause else ()
        if change.changed_tasks:
            if isinstance(command, PausePod):
                skipped_rules = _skipped_rules(command)
            else:
                # A paused task serves no clients. So a resume skips the rules that wait for healthy
                # volumes in Ceph, and for other operations to end.
                skipped_rules = (StopRule.STORAGE, StopRule.ACTIVITY)
            self._stop_checks.require_stop_allowed(
                StopAction.PAUSE, name, now, skipped_rules, stopping_tasks
            )
        if stopping_tasks:
            # Earlier answers of the disruption check must not count for the next stop.
            self._gate.disruption_checks.on_stop(name)

        # The reply warns of other instances that are down. An instance that serves again still
        # counts as down for `min-ready-secs`, but needs no warning.
        down_peers = [
            peer
            for peer, is_serving in self._gate.down.current_of_type(type_of(name)).items()
            if peer != name and not is_serving
        ]
        return apply_pause_change(self._ledger, change, down_peers)

    def recover(self, command: Recover, now: float) -> str:
        """Carry out the proposed repairs that the operator has agreed to: all of them, or none.

        `holdfast recover` first shows the operator a list of *actions*, such as "replace db-0". The
        command then names the actions that the operator has seen.
        """
        ledger = self._ledger
        actions = self._agreed_actions(command, now)
        writers_by_name = {
            action.target: self._stop_checks.writers(action.target)
            for action in actions
            if action.verb == REPLACE_POD
        }
        self._require_actions_allowed(command, actions, writers_by_name, now)

        messages = [
            confirm_stopped(ledger, name, writers)
            for name, writers in writers_by_name.items()
            if writers
        ]
        # An instance that has left its agent already needs only that confirmation.
        remaining_actions = [
            action
            for action in actions
            if action.verb != REPLACE_POD or self._has_reservation(action.target)
        ]
        # Without any action or confirmation, this call still supplies the reply's message.
        if remaining_actions or not messages:
            messages.append(carry_out_proposal(ledger, remaining_actions, self._new_id, now))
        self._request_all_offers(now)
        return "; ".join(messages)

    def _agreed_actions(self, command: Recover, now: float) -> list[ProposedCommand]:
        """Return the actions that the command names. Raise Conflict if one is no longer needed."""
        # Make the proposal anew, from fresh decisions on all failed instances. It also depends on
        # whether the plan `recovery` is paused, and on the volumes that should grow.
        self._recovery.assessment.update(now, decide_all=True)
        recovery_overrides = self._ledger.plan_overrides.get(RECOVERY)
        decisions = self._recovery.decisions.values()
        proposed = propose_commands(decisions, recovery_overrides, self._volume_growth.proposed)
        return agreed_commands(proposed, command.seen)

    def _require_actions_allowed(
        self,
        command: Recover,
        actions: Sequence[ProposedCommand],
        writers_by_name: dict[str, list[PossibleWriter]],
        now: float,
    ) -> None:
        """Raise Conflict if any replacement or failover among the actions is not allowed.

        `writers_by_name` has an entry for each instance that is to be replaced.
        """
        # The gate refuses a stop while recovery is paused, but this command may resume recovery.
        resumes_recovery = any(action.verb == CONTINUE_PLAN for action in actions)
        skipped_rules = (StopRule.RECOVERY,) if resumes_recovery else ()
        require_stop_allowed = self._stop_checks.require_stop_allowed
        for name, writers in writers_by_name.items():
            require_stop_allowed(StopAction.RECOVER, name, now, skipped_rules)
            require_confirmation(self._ledger, name, writers, _confirmed_as_stopped(command))
            refuse_unconfirmed_loss(self._data_loss(name), command.empty, now)
        for action in actions:
            if action.verb == FAIL_OVER:
                require_stop_allowed(StopAction.FAILOVER, action.target, now, skipped_rules)

    def _data_loss(self, name: str) -> DataLoss | None:
        """Return which data a replacement of the instance would give up now. None for no data."""
        ledger = self._ledger
        # Other instances may have a copy of the data. But an instance does not count as a copy if
        # it is down, or if its agent is *serviced*: in maintenance, or without any status in Mesos.
        unreliable = {
            *self._gate.down.current_of_type(type_of(name)),
            *self._gate.down.on_serviced_agents(),
        }
        unreachable_since = self._unreachable_agents.unreachable_since
        advice_on_duplicates = self._duplicates.advice_by_instance().get(name, "")
        return loss_by_replacement(
            ledger.service,
            ledger.pods,
            unreliable,
            unreachable_since,
            name,
            ledger.replicas,
            advice_on_duplicates,
        )

    def _has_reservation(self, name: str) -> bool:
        pod = self._ledger.pods.get(name)
        return pod is not None and pod.reservation is not None

    def _require_space_for_new_volumes(self, name: str) -> None:
        """Raise Conflict if the instance runs, and its replacement would get no volume in Ceph."""
        pod = self._ledger.pods.get(name)
        if pod is None or not pod.has_live_tasks:
            return
        is_in_definition = self._ledger.position_if_wanted(name) is not None
        if is_in_definition:
            replicated.require_room(self._ledger, self._ledger.service.pod(pod.type))


def _skipped_rules(
    command: RestartPod | ReplacePod | FailOverPod | PausePod,
) -> Container[StopRule]:
    """Return the gate's rules that do not apply because of `--force`."""
    return FORCE_SKIPS if command.force else ()


def _confirmed_as_stopped(command: ReplacePod | Recover) -> Collection[str]:
    """Return the instances whose unreachable tasks have stopped, as the operator confirms.

    An operator who gives up the data of an instance also confirms that its machine is lost.
    """
    return command.stopped + command.empty
