"""Dispatches each operator's command to its code, and makes the reply and the journal entry.

The core calls `CommandHandler.carry_out` for each command, after the other events of the step. The
code of a command changes the *ledger*, the service's records in memory. It ends in one of three
ways:

- It returns the message of the reply.
- It raises `CommandRefused`. The reply then has the exception's message and outcome.
- It raises `CommandDeferred`, because it waits for a response. There is no reply yet, and the core
  tries the command again in its next step.

Each reply also goes into the *journal*, the stored list of past commands. An *instance* is one pod,
such as `db-0`. The *gate* decides whether an instance may be stopped on purpose.

`_table` maps each command to its code. Most of that code is in other modules, and the short methods
below the table only pass it the right arguments.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from holdfast.core import operator_commands as cmd
from holdfast.core.adoption import commands as adoption
from holdfast.core.adoption.runner import AdoptionRunner
from holdfast.core.backups.deletion import approve_backup_deletion
from holdfast.core.backups.give_up import (
    give_up_restore,
    instance_to_give_up,
    restore_that_would_overwrite,
)
from holdfast.core.backups.repositories import change_password
from holdfast.core.backups.restore_checks import RestoreChecker
from holdfast.core.certificate_renewal import check_rotation
from holdfast.core.commands.backups import verify_backup
from holdfast.core.commands.duplicates import DuplicateCommands
from holdfast.core.commands.exec import admit_exec
from holdfast.core.commands.freshness_wait import FreshnessWait
from holdfast.core.commands.instances import InstanceCommands
from holdfast.core.commands.plans import carry_out_plan_command
from holdfast.core.commands.restore import RestoreCommands
from holdfast.core.commands.state import confirm_write_access, store_file
from holdfast.core.commands.stop_checks import StopChecks
from holdfast.core.commands.triggers import carry_out_triggered_plan_command
from holdfast.core.disruption.cordon import start_maintenance
from holdfast.core.disruption.gate import Gate
from holdfast.core.effects import Effect, Log, Reply, RotateAuthority
from holdfast.core.errors import (
    CommandDeferred,
    CommandOutcome,
    CommandRefused,
    Conflict,
    NotYetPossible,
)
from holdfast.core.moves.commands import cancel_move, empty_host, move_pod, open_host
from holdfast.core.offers.unexpected_resources import UnexpectedResources
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.plans.coordinator import PlanCoordinator
from holdfast.core.plans.derive import RECOVERY, deploy_overrides
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.recovery.policy import RecoveryPolicy
from holdfast.core.replicated import commands as replicated
from holdfast.core.uninstall import Uninstall
from holdfast.core.volumes.destroy import destroy_volume, forget_volume
from holdfast.core.volumes.give_back import Keeper, RestoreVolumeHandler
from holdfast.core.volumes.grow import grow_volumes
from holdfast.core.volumes.rule import GrowthRules
from holdfast.core.volumes.shred import shred_volume
from holdfast.core.volumes.shrink import shrink_volumes

ALLOWED_WHILE_UNINSTALLING = (cmd.UninstallService, cmd.ForceCompletePlan, cmd.DeleteBackup)
"""The only commands that reach their code during an uninstall. All others are refused."""

CommandResult = str | tuple[CommandOutcome, str]
"""The outcome and the message of a reply. A message alone has the outcome DONE."""

_TableRow = tuple[type[cmd.Command], Callable[[Any, float], CommandResult]]
"""A command's class, and the function that carries out such a command at a given time."""


def _row[C: cmd.Command](
    command_class: type[C], carry_out: Callable[[C, float], CommandResult]
) -> _TableRow:
    """Return a row of the table. This only makes mypy check that the function fits the class."""
    return command_class, carry_out


class CommandHandler:
    """The entry point for all commands to one service's core."""

    def __init__(
        self,
        ledger: Ledger,
        *,
        coordinator: PlanCoordinator,
        recovery: RecoveryPolicy,
        gate: Gate,
        unexpected_resources: UnexpectedResources,
        uninstall: Uninstall,
        retired_volume_keepers: Sequence[Keeper],
        restore_checks: RestoreChecker,
        unreachable_agents: UnreachableAgents,
        new_id: Callable[[], str],
        kill_task: Callable[[str, str | None, float], bool],
        request_all_offers: Callable[[float], None],
        volume_growth: GrowthRules,
        adoption_runner: AdoptionRunner,
        duplicate_commands: DuplicateCommands,
        definition_errors: tuple[str, ...],
    ) -> None:
        """Connect the handler to the core's components, which `core/parts.py` explains."""
        self._ledger = ledger
        self._coordinator = coordinator
        self._gate = gate
        self._unexpected_resources = unexpected_resources
        """Knows the *quarantined* resources: reserved for the service, but in no record."""
        self._uninstall = uninstall
        self._new_id = new_id
        self._kill_task = kill_task
        """Sends KILL. It takes the task's id, its agent's id and the current time."""
        self._request_all_offers = request_all_offers
        """Revives offers for a while, so that the core sees the resources that it must release."""
        self._adoption_runner = adoption_runner
        self._duplicate_commands = duplicate_commands
        self._definition_errors = definition_errors
        """Why a changed svc.yml was refused. The plan `deploy` shows these errors."""
        self._freshness_wait = FreshnessWait(gate.freshness)
        self._stop_checks = StopChecks(ledger, gate, unreachable_agents, request_all_offers)
        self._instance_commands = InstanceCommands(
            ledger,
            stop_checks=self._stop_checks,
            gate=gate,
            coordinator=coordinator,
            recovery=recovery,
            volume_growth=volume_growth,
            unreachable_agents=unreachable_agents,
            duplicates=duplicate_commands.duplicates,
            new_id=new_id,
            request_all_offers=request_all_offers,
        )
        self._restore_commands = RestoreCommands(
            ledger, restore_checks, self._stop_checks, gate, new_id, request_all_offers
        )
        self._volume_return = RestoreVolumeHandler(
            ledger,
            retired_volume_keepers,
            new_id,
            self._stop_checks.require_stop_allowed,
            self._stop_checks.after_leaving_agent,
            self._end_restore_for,
        )
        """Gives an instance a volume back that it has left, for `volumes restore`."""

    def carry_out(self, command: cmd.Command, now: float) -> list[Effect]:
        """Carry out or refuse the command. Return its effects, which include its reply.

        An empty list means that the command is deferred: the caller must try it again later.
        """
        effects: list[Effect] = []
        try:
            outcome, message = self._dispatch(command, now)
        except CommandDeferred:
            return []
        except CommandRefused as refusal:
            outcome = refusal.outcome
            body = {"message": str(refusal)}
            if isinstance(refusal, NotYetPossible):
                body["waits_for"] = refusal.waits_for
        else:
            effects = self._effects_of_success(command)
            body = self._body_of_success(command, message)
        self._freshness_wait.forget(command)
        reply = Reply(command.id, outcome, body)
        # The entry is stored in the same transaction as the changes of the command.
        journal_entry = self._ledger.journal_command(
            command.by, command.journal_description(), reply, now
        )
        return [*effects, reply, journal_entry]

    def refuse(self, command: cmd.Command, reason: str) -> Reply:
        """Return the reply that refuses a deferred command. The caller does not try it again."""
        self._freshness_wait.forget(command)
        return Reply(command.id, CommandOutcome.CONFLICT, {"message": reason})

    def _dispatch(self, command: cmd.Command, now: float) -> tuple[CommandOutcome, str]:
        """Apply the checks that all commands share, and then run the command's own code."""
        is_uninstalling = self._uninstall.begun
        if is_uninstalling and not isinstance(command, ALLOWED_WHILE_UNINSTALLING):
            name = self._ledger.service.name
            raise Conflict(f"{name} is being uninstalled and accepts no other commands")

        # A volume command may name a duplicate: a copy of a reservation on another host.
        message = self._duplicate_commands.carry_out(command, now)
        if message is not None:
            return CommandOutcome.DONE, message

        # While instances are taken over from dcos-commons or Marathon, some commands are refused.
        adoption.refuse_during_adoption(
            self._ledger, command, self._adoption_runner.may_have_volumes
        )
        # A command that stops instances waits until the recorded task states are surely current.
        if not is_uninstalling and self._freshness_wait.must_wait(command, now):
            raise CommandDeferred

        carry_out = dict(self._table())[type(command)]
        result = carry_out(command, now)
        if isinstance(result, str):
            return CommandOutcome.DONE, result
        return result

    def _effects_of_success(self, command: cmd.Command) -> list[Effect]:
        """Return the log line of an accepted command, and for `authority rotate` its effect."""
        effects: list[Effect] = [Log(f"operator: {command.verb} {_shown_target(command)}")]
        signer = self._gate.shortage.signer  # the certificate authority, if there is one
        if isinstance(command, cmd.RotateCertificates) and signer is not None:
            effects.append(RotateAuthority(signer.id))
        return effects

    def _body_of_success(self, command: cmd.Command, message: str) -> dict[str, str]:
        """Return the reply's body. It names the affected instance, or the change of a leader."""
        body = {"message": message}
        target = _shown_target(command)
        if isinstance(command, cmd.SwitchOver):
            body["switchover"] = self._gate.leaders.running_switchover_id(target)
        elif target in self._ledger.pods:
            body["pod"] = target
        return body

    def _table(self) -> Iterable[_TableRow]:
        """Return the code for each class of command.

        `SetLeader` and the commands on drills are absent, because `framework/` carries them out.
        """
        ledger = self._ledger
        new_id = self._new_id
        instances = self._instance_commands
        return (
            # Instances.
            _row(cmd.RestartPod, instances.restart),
            _row(cmd.ReplacePod, instances.replace),
            _row(cmd.FailOverPod, instances.fail_over),
            _row(cmd.Recover, instances.recover),
            _row(cmd.PausePod, instances.pause_or_resume),
            _row(cmd.ResumePod, instances.pause_or_resume),
            _row(cmd.MovePod, lambda command, now: move_pod(ledger, command, new_id, now)),
            _row(cmd.CancelMove, lambda command, now: cancel_move(ledger, command.target, now)),
            _row(cmd.ExecInPod, lambda command, now: admit_exec(ledger, command)),
            _row(cmd.KillOrphan, self._kill_orphan),
            _row(cmd.SwitchOver, self._switch_over),
            # Backups.
            _row(cmd.RestorePod, self._restore_commands.restore_backup),
            _row(cmd.AskRestoreTimes, self._restore_commands.restore_times),
            _row(cmd.VerifyBackup, lambda command, now: verify_backup(ledger, command, now)),
            _row(cmd.DeleteBackup, lambda command, now: approve_backup_deletion(ledger, command)),
            _row(cmd.ChangePassword, lambda command, now: change_password(command)),
            # Volumes.
            _row(cmd.DestroyVolume, self._destroy_volume),
            _row(cmd.ForgetVolume, self._forget_volume),
            _row(cmd.RestoreVolume, self._restore_volume),
            _row(cmd.GrowVolume, self._grow_volumes),
            _row(cmd.ShrinkVolume, self._shrink_volumes),
            _row(cmd.SnapshotVolume, self._snapshot_volumes),
            # Hosts.
            _row(cmd.StartMaintenance, self._start_maintenance),
            _row(cmd.EmptyHost, lambda command, now: empty_host(ledger, command, new_id, now)),
            _row(cmd.EndMaintenance, lambda command, now: open_host(ledger, command.target, now)),
            # Plans.
            _row(cmd.StartPlan, self._plan_command),
            _row(cmd.StopPlan, self._plan_command),
            _row(cmd.ContinuePlan, self._plan_command),
            _row(cmd.InterruptPlan, self._plan_command),
            _row(cmd.RestartPlan, self._plan_command),
            _row(cmd.ForceCompletePlan, self._plan_command),
            # The takeover from dcos-commons or Marathon.
            _row(cmd.StartAdoption, self._start_adoption),
            _row(cmd.UndoAdoption, self._undo_adoption),
            _row(cmd.FinishAdoption, self._finish_adoption),
            # The service itself.
            _row(cmd.UninstallService, self._begin_uninstall),
            _row(cmd.RotateCertificates, self._check_rotation),
            _row(cmd.StoreFile, self._store_file),
            _row(cmd.RefreshState, lambda command, now: confirm_write_access(ledger)),
        )

    # -- instances and hosts --------------------------------------------------------------------

    def _kill_orphan(self, command: cmd.KillOrphan, now: float) -> str:
        """Kill a task by its id, but only if no record knows the task."""
        task_id = command.target
        moving_instance = self._ledger.index.move_by_transfer_task.get(task_id)
        if moving_instance is not None:
            raise Conflict(
                f"{task_id} copies the data of {moving_instance}; nothing was changed. Use"
                f" `holdfast pod move {moving_instance} --cancel`"
            )
        owner = self._ledger.index.task_owners.get(task_id)
        if owner is not None:
            raise Conflict(
                f"{task_id} belongs to {owner}; nothing was changed. Use `holdfast pod"
                " restart` or `holdfast pod replace`"
            )
        self._kill_task(task_id, command.agent, now)
        return f"task {task_id} is being killed"

    def _switch_over(self, command: cmd.SwitchOver, now: float) -> CommandResult:
        """Begin a *switchover*: a leader, such as a database's primary, hands over to another.

        A running update restarts instances, so the choice of the new leader depends on whether the
        update continues by itself. It does not if it is paused, or has made an instance fail.
        """
        # The *overrides* are the operators' pauses and released canaries. Bring them up to date
        # first: after a change of svc.yml, the canaries wait again, which counts as a pause.
        self._coordinator.renew_overrides(now)
        overrides = deploy_overrides(self._coordinator.plan_inputs(now))
        update_continues = not (overrides.has_pause or self._gate.update_failures)
        states_are_current = self._stop_checks.are_task_states_current(now)
        return self._gate.leaders.on_switchover_command(
            command, states_are_current, update_continues, now
        )

    def _start_maintenance(self, command: cmd.StartMaintenance, now: float) -> CommandResult:
        return start_maintenance(self._ledger, command.target, now)

    # -- volumes --------------------------------------------------------------------------------

    def _destroy_volume(self, command: cmd.DestroyVolume, now: float) -> str:
        """Store the permission to destroy a volume.

        `shred` also destroys the key of an encrypted volume. The message is None until the key is
        known to be gone, and the command waits for that.
        """
        volume_id = command.target
        destroy = shred_volume if command.shred else destroy_volume
        quarantined = self._unexpected_resources.quarantined
        message = destroy(self._ledger, volume_id, command.owner, quarantined, now)
        # A volume on an agent can be destroyed only through an offer. One in Ceph needs no offer.
        if command.shred or not replicated.is_replicated(self._ledger, volume_id):
            self._request_all_offers(now)
        if message is None:
            raise CommandDeferred
        return message

    def _forget_volume(self, command: cmd.ForgetVolume, now: float) -> str:
        quarantined = self._unexpected_resources.quarantined
        return forget_volume(self._ledger, command.target, quarantined, now)

    def _restore_volume(self, command: cmd.RestoreVolume, now: float) -> str:
        """Give a volume back to its instance, once its agent or Ceph has shown that it exists."""
        message = self._volume_return.carry_out(command, now)
        if message is None:  # that proof has not arrived yet
            raise CommandDeferred
        return message

    def _end_restore_for(self, name: str, now: float) -> str:
        """Give up a failed restore that would overwrite the copy to which `name` has returned."""
        first = restore_that_would_overwrite(self._ledger, name)
        return f". With that, {self._give_up_restore(first, now)}" if first else ""

    def _give_up_restore(self, pod: Pod, now: float) -> str:
        message = give_up_restore(self._ledger, pod, self._new_id, now)
        return message + self._stop_checks.after_leaving_agent(pod.name, now)

    def _grow_volumes(self, command: cmd.GrowVolume, now: float) -> CommandResult:
        return grow_volumes(self._ledger, command.target, command.path, command.size, now)

    def _shrink_volumes(self, command: cmd.ShrinkVolume, now: float) -> CommandResult:
        return shrink_volumes(self._ledger, command.target, command.path, command.size, now)

    def _snapshot_volumes(self, command: cmd.SnapshotVolume, now: float) -> CommandResult:
        return replicated.request_snapshot(self._ledger, command.target, command.name, now)

    # -- plans ----------------------------------------------------------------------------------

    def _plan_command(self, command: cmd.PlanCommand, now: float) -> CommandResult:
        """Carry out a command on a plan. The first of these cases that applies handles it:

        1. During an uninstall, only `force-complete` gets here. It gives up a host.
        2. `force-complete` on the restore of a backup gives up that restore.
        3. A plan with `triggers` in svc.yml, such as a schedule, has code of its own.
        4. All other plans share the usual code.
        """
        ledger = self._ledger
        if self._uninstall.begun:
            return self._uninstall.force_complete(command, now)

        pod = self._pod_whose_restore_is_forced(command)
        if pod is not None:
            return self._give_up_restore(pod, now)

        starts_by_itself = command.target in ledger.trigger_records
        plans = self._coordinator.plans(now, self._definition_errors)
        if starts_by_itself:
            return carry_out_triggered_plan_command(ledger, plans, command, now)
        return carry_out_plan_command(ledger, plans, command, now)

    def _pod_whose_restore_is_forced(self, command: cmd.PlanCommand) -> Pod | None:
        """Return the instance whose restore the command gives up, or None for other commands.

        The plan `recovery` has a phase for each restore of a backup. To force-complete that entire
        phase means to start the instance without the backup. That is meant for an instance that has
        no previous data to return to if its restore keeps failing.
        """
        if not isinstance(command, cmd.ForceCompletePlan) or command.target != RECOVERY:
            return None
        if not command.phase or command.step is not None:
            return None
        return instance_to_give_up(self._ledger, command.phase)

    # -- the takeover from dcos-commons or Marathon ---------------------------------------------

    def _start_adoption(self, command: cmd.StartAdoption, now: float) -> CommandResult:
        return adoption.start(self._ledger, command, self._new_id, now)

    def _undo_adoption(self, command: cmd.UndoAdoption, now: float) -> CommandResult:
        return adoption.undo(self._ledger, command, self._adoption_runner.old_service, now)

    def _finish_adoption(self, command: cmd.FinishAdoption, now: float) -> CommandResult:
        # A *twin* is an adopted instance that the old scheduler has created a second time.
        return adoption.finish(self._ledger, self._adoption_runner.twins, now)

    # -- the service itself ---------------------------------------------------------------------

    def _begin_uninstall(self, command: cmd.UninstallService, now: float) -> str:
        return self._uninstall.begin(command.target, now)

    def _check_rotation(self, command: cmd.RotateCertificates, now: float) -> str:
        """Check that the certificate authority may rotate. `_effects_of_success` rotates it."""
        return check_rotation(self._ledger, self._gate.shortage.signer, command.force)

    def _store_file(self, command: cmd.StoreFile, now: float) -> str:
        return store_file(self._ledger, command.target, command.content)


def _shown_target(command: cmd.Command) -> str:
    """Return the command's target for the log and the reply. A restore shows its instance."""
    return command.instance if isinstance(command, cmd.RestorePod) else command.target
