"""Carries out `holdfast restore`, and `holdfast backup times`.

A restore stops a pod instance, such as `db-0`, and starts it with the data of a backup. Instances
that have copies of each other's data are restored together.

Nothing stops until the restore is likely to work: the backup is first checked on an agent, and the
*gate*, which decides whether an instance may be stopped on purpose, must agree. These checks take
time. So the command is deferred, and runs again from its start in each step of the core. It is
refused at its deadline `until`, because a restore must not begin after the operator has left.

A check that has no result yet raises `RestoreCheckPending`. Before the deadline that becomes
`CommandDeferred`, and afterwards the refusal `NotYetPossible`. `CannotRestore` is a final refusal.
"""

from collections.abc import Callable

from holdfast.core.backups.changed_secrets import changed_secret_warnings
from holdfast.core.backups.restore import restore_all, restore_pod
from holdfast.core.backups.restore_checks import (
    UNCHECKED_TIME_WARNING,
    PlannedRestore,
    RestoreChecker,
    RestoreCheckPending,
)
from holdfast.core.commands.stop_checks import StopChecks
from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import FORCE_SKIPS, StopAction, StopRule
from holdfast.core.errors import CannotRestore, CommandDeferred, Conflict, NotYetPossible
from holdfast.core.operator_commands import AskRestoreTimes, RestorePod
from holdfast.core.records.ledger import Ledger


class RestoreCommands:
    """The code of the commands that restore a backup, or ask about a restore."""

    def __init__(
        self,
        ledger: Ledger,
        restore_checks: RestoreChecker,
        stop_checks: StopChecks,
        gate: Gate,
        new_id: Callable[[], str],
        request_all_offers: Callable[[float], None],
    ) -> None:
        self._ledger = ledger
        """The service's records."""
        self._restore_checks = restore_checks
        """Chooses the backups for a command, and checks that they can be restored."""
        self._stop_checks = stop_checks
        """Asks the gate whether an instance may stop."""
        self._gate = gate
        self._new_id = new_id
        self._request_all_offers = request_all_offers
        """Revives offers for a while, so that the core sees the resources that it must release."""

    def restore_backup(self, command: RestorePod, now: float) -> str:
        """Restore one instance, or all instances of a pod type, and return the reply.

        Raises CommandRefused, or CommandDeferred while a check is still running.
        """
        # A waiting restore protects its backups from deletion. Each attempt first lifts that
        # protection, so that it does not outlast a refusal, and sets it again if it must wait.
        self._restore_checks.unprotect_backups(command)
        try:
            restore = self._restore_checks.choose_backups(command, now)
            remarks = self._check_restore(command, restore, now)
            if now >= command.until:
                raise RestoreCheckPending("the scheduler has not decided in time")
        except CannotRestore as refusal:
            raise Conflict(f"Nothing was changed: {refusal}.") from None
        except RestoreCheckPending as pending:
            # Protect the backups until the next attempt, or until the operator repeats the command.
            self._restore_checks.protect_backups(command, restore, now)
            if now < command.until:
                raise CommandDeferred from None
            text = f"Nothing was changed, and the restore will not begin by itself: {pending}."
            raise NotYetPossible(f"{text} Repeat the command.", str(pending)) from None

        message = self._begin_restore(command, restore, now)
        return ". ".join((message, *restore.choice.warnings, *remarks, *self._warnings(restore)))

    def restore_times(self, command: AskRestoreTimes, now: float) -> str:
        """Return to which points in time the backup can be restored.

        Raises CommandRefused, or CommandDeferred while the check on the agent is still running.
        """
        try:
            return self._restore_checks.describe_restore_times(command, now)
        except RestoreCheckPending as pending:
            if now < command.until:
                raise CommandDeferred from None
            raise NotYetPossible(
                f"No answer yet: {pending}. Repeat the command.", str(pending)
            ) from None

    def _check_restore(self, command: RestorePod, restore: PlannedRestore, now: float) -> list[str]:
        """Check that the restore may begin, and return remarks for the reply.

        1. The recorded task states must be current.
        2. The gate must let each instance stop, by all rules except the disruption check.
        3. The check of the backup on an agent must succeed.
        4. The *disruption check*, a command or URL in svc.yml, must approve the stop.

        With `--force`, only a few rules of step 2 remain. Raises CommandRefused, or
        RestoreCheckPending for a check that has no result yet.
        """
        action = StopAction.RESTORE_ALL if restore.together else StopAction.RESTORE
        if not command.force and not self._stop_checks.are_task_states_current(now):
            raise RestoreCheckPending("Mesos has not reported the state of all tasks yet")

        # An instance with a `restore_source` is in the middle of an earlier restore. It serves no
        # clients, so stopping it is harmless, and the gate treats that like `--force`.
        pods = self._ledger.pods
        repeats_a_restore = all(
            name in pods and pods[name].restore_source for name in restore.names
        )
        skipped_rules = FORCE_SKIPS if command.force or repeats_a_restore else frozenset()

        # Step 2. The disruption check (CHECK) is left for step 4, after the slow step 3.
        for name in restore.names:
            self._stop_checks.require_stop_allowed(
                action, name, now, {*skipped_rules, StopRule.CHECK}
            )
        if command.force:
            # For a restore to a point in time, warn that nothing has checked that time.
            return [UNCHECKED_TIME_WARNING] if restore.choice.time else []
        # Steps 3 and 4.
        remarks = self._restore_checks.check_feasible(command, restore, now)
        first_name = restore.names[0]
        try:
            self._stop_checks.require_stop_allowed(action, first_name, now, skipped_rules)
        except CommandDeferred:
            raise RestoreCheckPending(
                f"the disruption check of {first_name} has not answered"
            ) from None
        return remarks

    def _begin_restore(self, command: RestorePod, restore: PlannedRestore, now: float) -> str:
        """Change the records so that the instances restart from their backups. Return a message."""
        ledger = self._ledger
        self._restore_checks.on_accepted(command, restore, now)  # ends conflicting backup runs
        if restore.together:
            message = restore_all(ledger, command.all, restore.sources, self._new_id, now)
        else:
            ((name, backup_source),) = restore.sources.items()
            message = restore_pod(ledger, ledger.pods[name], backup_source, self._new_id, now)
            # Earlier answers of the disruption check must not count for the next stop.
            self._gate.disruption_checks.on_stop(name)
            # Say if the start waits for an unreachable task that may write to an external volume.
            message += self._stop_checks.remark_on_writers(name)
        self._request_all_offers(now)
        return message

    def _warnings(self, restore: PlannedRestore) -> list[str]:
        """Return sentences on secrets that changed since the backups, and on paused instances."""
        ledger = self._ledger
        backups = restore.choice.backups.values()
        warnings = list(changed_secret_warnings(ledger.service, backups, self._gate.shortage))
        for name in restore.names:
            if name in ledger.paused:
                warnings.append(
                    f"{name} is paused, and does not serve until `holdfast pod resume {name}`"
                )
        return warnings
