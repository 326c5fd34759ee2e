"""Carries out operators' commands and answers each."""

from collections.abc import Callable, Container, Iterable, Sequence
from math import ceil
from typing import Any, TypeVar

from holdfast.core import orders as od
from holdfast.core.adoption import orders as adoption
from holdfast.core.adoption.runner import AdoptionRunner
from holdfast.core.backups.changed_secrets import secret_notes
from holdfast.core.backups.deletion import delete_backup
from holdfast.core.backups.give_up import give_up, to_give_up
from holdfast.core.backups.repositories import change_password
from holdfast.core.backups.restore import restore_all, restore_pod
from holdfast.core.backups.restore_order import UNCHECKED_TIME, Restore, RestoreOrders, Waits
from holdfast.core.certificate_renewal import rotate
from holdfast.core.commands.backups import verify_backup
from holdfast.core.commands.duplicates import DuplicateCommands
from holdfast.core.commands.exec import admit_command
from holdfast.core.commands.news import NewsWait
from holdfast.core.commands.pause import carry_out, ordered_change, stopped_by
from holdfast.core.commands.plans import command_plan
from holdfast.core.commands.state import confirm_records, store_file
from holdfast.core.commands.triggers import command_triggered
from holdfast.core.commands.writers import confirm_stopped, refuse_unconfirmed
from holdfast.core.disruption.cordon import start_maintenance
from holdfast.core.disruption.gate import CAN_START, FORCE_SKIPS, Action, Gate, Rule, StopRequest
from holdfast.core.effects import Effect, Log, Reply, RotateAuthority
from holdfast.core.errors import CannotRestore, CommandRefused, Conflict, NotYet, Outcome
from holdfast.core.instances.data_loss import DataLoss, loss_of, put_off, refuse_unnamed
from holdfast.core.instances.replace import ORDERED, known_pod, replace_pod, restart_pod
from holdfast.core.moves.orders import cancel_move, empty_host, move_pod, open_host
from holdfast.core.offers.unexpected_resources import UnexpectedResources
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.plans.coordinator import FORMER, PlanCoordinator
from holdfast.core.plans.derive import RECOVERY, deploy_orders
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.writers import Writer, unreachable_writers, what_to_do
from holdfast.core.recovery.policy import RecoveryPolicy
from holdfast.core.recovery.proposal import CONTINUE_PLAN, FAIL_OVER, REPLACE_POD, proposal
from holdfast.core.recovery.recover import chosen, recover
from holdfast.core.replicated import orders as replicated
from holdfast.core.replicated.failover import agent_to_leave, fail_over
from holdfast.core.replicated.near_copy import pass_over
from holdfast.core.stamps.mismatches import accept_data, require_wrong_data
from holdfast.core.tasks.readiness import Readiness
from holdfast.core.uninstall import Uninstall
from holdfast.core.volumes.destroy import destroy_volume, forget_volume
from holdfast.core.volumes.give_back import GiveBack, Keeper
from holdfast.core.volumes.grow import grow_volumes
from holdfast.core.volumes.rule import GrowthRules
from holdfast.core.volumes.shred import shred_volume
from holdfast.core.volumes.shrink import shrink_volumes
from holdfast.service.instance_names import type_of

ACTIONS = {
    od.Verb.POD_RESTART: Action.RESTART,
    od.Verb.POD_REPLACE: Action.REPLACE,
}

NOT_STOPPED = "{name} was not stopped: {why}"
DENIED = {
    **dict.fromkeys(CAN_START, "{name} was not stopped, because it could not start again: {why}"),
    Rule.GUARDRAILS: "{name} was left as it is: {why}. Nothing was changed",
    Rule.ACTIVE: "{name} was not stopped, because it could not start again: {why}. To stop it all"
    " the same, repeat the command with --force",
    Rule.STORAGE: "{name} was left as it is, because it could not start again: {why}. To go on all"
    " the same, repeat the command with --force",
    Rule.SUPPORTED: "{name} was not stopped: {why}. First undo the update with `holdfast update"
    " rollback`. If another agent can run it, repeat the command with --force.",
    Rule.IMAGE: "{name} was not stopped: {why}. To try the image on this instance, repeat the"
    " command with --force",
    Rule.STOPPABLE: "{name} was left as it is: {why}. To go on all the same, repeat the command"
    " with --force",
    Rule.BUDGET: "{why}. Nothing was changed. Wait until it is up{wait}, or repeat the command"
    " with --force",
    Rule.READY: "{why}. Nothing was changed. `holdfast status` tells why. Repair or restart that"
    " instance first, or repeat the command with --force",
    Rule.ACTIVITY: "{name} was not stopped, because {why}. Repeat the command when that has"
    " ended, or now with --force",
    Rule.CHECK: "the disruption check of {name} does not allow stopping it: {why}. Nothing was"
    " changed. Repeat the command later, or now with --force",
}


ALLOWED_WHILE_UNINSTALLING = (od.UninstallService, od.ForceCompletePlan, od.DeleteBackup)

Result = str | tuple[Outcome, str]
"""The answer to the operator, with the outcome if that may be another than DONE."""

Handler = Callable[[Any, float], Result]
C = TypeVar("C", bound=od.Command)


def _on(kind: type[C], handler: Callable[[C, float], Result]) -> tuple[type[od.Command], Handler]:
    """Return a row of the table of handlers, so that its types are checked."""
    return kind, handler


class _Deferred(Exception):
    """Somebody is being asked first."""


class CommandHandler:
    """Turns commands into records."""

    def __init__(
        self,
        ledger: Ledger,
        coordinator: PlanCoordinator,
        recovery: RecoveryPolicy,
        gate: Gate,
        unexpected: UnexpectedResources,
        uninstall: Uninstall,
        keepers: Sequence[Keeper],
        restore_orders: RestoreOrders,
        unreachable: UnreachableAgents,
        new_id: Callable[[], str],
        kill: Callable[[str, str | None, float], bool],
        sweep: Callable[[float], None],
        growth: GrowthRules,
        adopter: AdoptionRunner,
        duplicates: DuplicateCommands,
        errors: tuple[str, ...],
    ) -> None:
        """`kill` has a task killed, `sweep` looks for what is left behind; both at a time."""
        self._ledger = ledger
        self._coordinator = coordinator
        self._recovery = recovery
        self._gate = gate
        self._unexpected = unexpected
        self._uninstall = uninstall
        self._restore_orders = restore_orders
        self._unreachable = unreachable
        self._new_id = new_id
        self._kill = kill
        self._sweep = sweep
        self._growth = growth
        self._adopter = adopter
        self._duplicates = duplicates
        self._give_back = GiveBack(ledger, keepers, new_id, self._pass_gate, self._has_left)
        self._errors = errors
        self._news = NewsWait(gate.news)

    def _table(self) -> Iterable[tuple[type[od.Command], Handler]]:
        """Return the handler of each command. `HostedService` carries out `SetLeader` itself."""
        ledger = self._ledger
        return (
            _on(od.RestartPod, self._disrupt),
            _on(od.ReplacePod, self._disrupt),
            _on(od.MovePod, lambda c, now: move_pod(ledger, c, self._new_id, now)),
            _on(od.CancelMove, lambda c, now: cancel_move(ledger, c.target, now)),
            _on(od.FailOverPod, self._fail_over),
            _on(
                od.SnapshotVolume, lambda c, now: replicated.snapshot(ledger, c.target, c.name, now)
            ),
            _on(od.RestorePod, self._restore_backup),
            _on(od.Recover, self._recover),
            _on(od.PausePod, self._pause),
            _on(od.ResumePod, self._pause),
            _on(od.ExecInPod, lambda c, now: admit_command(ledger, c)),
            _on(od.VerifyBackup, lambda c, now: verify_backup(ledger, c, now)),
            _on(od.AskRestoreTimes, self._restore_times),
            _on(od.DeleteBackup, lambda c, now: delete_backup(ledger, c)),
            _on(od.ChangePassword, lambda c, now: change_password(c)),
            _on(od.DestroyVolume, self._destroy_volume),
            _on(od.ForgetVolume, self._forget_volume),
            _on(od.RestoreVolume, self._restore),
            _on(od.GrowVolume, lambda c, now: grow_volumes(ledger, c.target, c.path, c.size, now)),
            _on(
                od.ShrinkVolume,
                lambda c, now: shrink_volumes(ledger, c.target, c.path, c.size, now),
            ),
            _on(od.KillOrphan, self._kill_orphan),
            _on(od.UninstallService, lambda c, now: self._uninstall.order(c.target, now)),
            _on(od.StartMaintenance, lambda c, now: start_maintenance(ledger, c.target, now)),
            _on(od.EmptyHost, lambda c, now: empty_host(ledger, c, self._new_id, now)),
            _on(od.EndMaintenance, lambda c, now: open_host(ledger, c.target, now)),
            _on(od.StartPlan, self._plan),
            _on(od.StopPlan, self._plan),
            _on(od.ContinuePlan, self._plan),
            _on(od.InterruptPlan, self._plan),
            _on(od.RestartPlan, self._plan),
            _on(od.ForceCompletePlan, self._plan),
            _on(od.SwitchOver, self._switch_over),
            _on(od.StartAdoption, lambda c, now: adoption.start(ledger, c, self._new_id, now)),
            _on(od.UndoAdoption, lambda c, now: adoption.undo(ledger, c, self._adopter.old, now)),
            _on(
                od.FinishAdoption, lambda c, now: adoption.finish(ledger, self._adopter.twins, now)
            ),
            _on(od.RotateCertificates, self._rotate),
            _on(od.StoreFile, lambda c, now: store_file(ledger, c.target, c.content)),
            _on(od.RefreshState, lambda c, now: confirm_records(ledger)),
        )

    def carry_out(self, command: od.Command, now: float) -> list[Effect]:
        """Return what comes of the command, its answer among it.

        Nothing when it must be tried again: nothing of it was done yet, and nobody answered.
        """
        effects: list[Effect] = []
        body: dict[str, str] = {}
        try:
            outcome, body["message"] = self._do(command, now)
        except _Deferred:
            return []
        except CommandRefused as refusal:
            outcome, body["message"] = refusal.outcome, str(refusal)
            if isinstance(refusal, NotYet):
                body["waits_for"] = refusal.waits_for
        else:
            target = command.instance if isinstance(command, od.RestorePod) else command.target
            effects.append(Log(f"operator: {command.verb} {target}"))
            signer = self._gate.shortage.signer
            if isinstance(command, od.RotateCertificates) and signer is not None:
                effects.append(RotateAuthority(signer.id))
            if isinstance(command, od.SwitchOver):
                body["switchover"] = self._gate.leaders.under_way(target)
            elif target in self._ledger.pods:
                body["pod"] = target
        self._news.answered(command)
        reply = Reply(command.id, outcome, body)
        # Stored with the changes of the command.
        return [
            *effects,
            reply,
            self._ledger.journal_command(command.by, command.words(), reply, now),
        ]

    def refuse(self, command: od.Command, why: str) -> Reply:
        """Return the answer to a deferred command that is not tried again."""
        self._news.answered(command)
        return Reply(command.id, Outcome.CONFLICT, {"message": why})

    def _do(self, command: od.Command, now: float) -> tuple[Outcome, str]:
        if self._uninstall.begun and not isinstance(command, ALLOWED_WHILE_UNINSTALLING):
            name = self._ledger.service.name
            raise Conflict(f"{name} is being uninstalled and accepts no other commands")
        if (answer := self._duplicates.carry_out(command, now)) is not None:
            return Outcome.DONE, answer
        adoption.refuse_meanwhile(self._ledger, command, self._adopter.may_be_there)
        if not self._uninstall.begun and self._news.waits(command, now):
            raise _Deferred
        result = dict(self._table())[type(command)](command, now)
        return (Outcome.DONE, result) if isinstance(result, str) else result

    def _plan(self, command: od.PlanCommand, now: float) -> Result:
        if self._uninstall.begun:
            return self._uninstall.force(command, now)
        forced = isinstance(command, od.ForceCompletePlan) and command.target == RECOVERY
        whole_phase = command.phase if forced and command.step is None else None
        if whole_phase and (pod := to_give_up(self._ledger, whole_phase)) is not None:
            return give_up(self._ledger, pod, self._new_id, now) + self._has_left(pod.name, now)
        carry_out = command_triggered if command.target in self._ledger.triggers else command_plan
        return carry_out(self._ledger, self._coordinator.plans(now, self._errors), command, now)

    def _destroy_volume(self, command: od.DestroyVolume, now: float) -> str:
        destroy = shred_volume if command.shred else destroy_volume
        quarantined = self._unexpected.quarantined
        text = destroy(self._ledger, command.target, command.owner, quarantined, now)
        if command.shred or not replicated.is_replicated(self._ledger, command.target):
            self._sweep(now)
        if text is None:
            raise _Deferred
        return text

    def _forget_volume(self, command: od.ForgetVolume, now: float) -> str:
        return forget_volume(self._ledger, command.target, self._unexpected.quarantined, now)

    def _kill_orphan(self, command: od.KillOrphan, now: float) -> str:
        """Kill a task by its id, but only if no record explains it."""
        if (moving := self._ledger.index.transfers.get(command.target)) is not None:
            raise Conflict(
                f"{command.target} copies the data of {moving}; nothing was changed. Use `holdfast"
                f" pod move {moving} --cancel`"
            )
        if (owner := self._ledger.index.owners.get(command.target)) is not None:
            raise Conflict(
                f"{command.target} belongs to {owner}; nothing was changed. Use `holdfast pod"
                " restart` or `holdfast pod replace`"
            )
        self._kill(command.target, command.agent, now)
        return f"task {command.target} is being killed"

    def _switch_over(self, command: od.SwitchOver, now: float) -> Result:
        self._coordinator.renew_orders(now)
        orders = deploy_orders(self._coordinator.situation(now))
        updates = not (orders.has_pause or self._gate.failing)
        return self._gate.leaders.order(command, self._knows_tasks(now), updates, now)

    def _rotate(self, command: od.RotateCertificates, now: float) -> str:
        return rotate(self._ledger, self._gate.shortage.signer, command.force)

    def _disrupt(self, command: od.RestartPod | od.ReplacePod, now: float) -> str:
        """Restart or replace an instance, unless the others or its check forbid that."""
        name = command.target
        writers = self._writers(name)
        accepts = isinstance(command, od.RestartPod) and name in command.accept
        if accepts:
            require_wrong_data(known_pod(self._ledger, name))
        if isinstance(command, od.ReplacePod):
            refuse_unconfirmed(self._ledger, name, writers, _stopped(command))
        confirmed = writers if name in _stopped(command) else []
        if confirmed and not self._has_reservation(name):
            return confirm_stopped(self._ledger, name, confirmed)
        if isinstance(command, od.ReplacePod) and name not in command.empty:
            later = put_off(self._ledger, self._loss(name), now)
            if later is not None:  # its check is asked then
                confirm_stopped(self._ledger, name, confirmed)
                return later
        if isinstance(command, od.ReplacePod) and not command.force:
            self._require_new_volumes(name)
        skip = FORCE_SKIPS if command.force else ()
        self._pass_gate(ACTIONS[command.verb], name, now, skip=skip)
        confirm_stopped(self._ledger, name, confirmed)
        if isinstance(command, od.RestartPod):
            text = restart_pod(self._ledger, name)
            if accepts:
                text += f". {accept_data(self._ledger, name)}"
            if (why := self._coordinator.former_because(name)) is not None:
                text += f". {FORMER[0].upper()}{FORMER[1:]}, because {why}"
        else:
            text = replace_pod(self._ledger, name, self._new_id, now)
            self._sweep(now)
        self._gate.checks.done(name)
        return text + self._waits_for_writers(name)

    def _has_left(self, name: str, now: float) -> str:
        """The instance has left its agent. Return what to add to the answer."""
        self._gate.checks.done(name)
        self._sweep(now)
        return self._waits_for_writers(name)

    def _writers(self, name: str) -> list[Writer]:
        """Return the unreachable tasks that may write to external volumes of the instance."""
        if not name.rpartition("-")[2].isdecimal():
            return []  # there is no such instance, which the command finds out
        return unreachable_writers(self._ledger, name, self._unreachable.away)

    def _waits_for_writers(self, name: str) -> str:
        """Return what to add to an answer if the instance cannot start because of them."""
        writers = self._writers(name)
        return f". {name} waits: {what_to_do(self._ledger, name, writers)}" if writers else ""

    def _has_reservation(self, name: str) -> bool:
        pod = self._ledger.pods.get(name)
        return pod is not None and pod.reservation is not None

    def _restore_backup(self, command: od.RestorePod, now: float) -> str:
        """Restore one instance, or all of a type that the operator has confirmed by its name."""
        ledger = self._ledger
        self._restore_orders.release(command)
        try:
            restore = self._restore_orders.chosen(command, now)
            notes = self._may_restore(command, restore, now)
            if now >= command.until:  # whoever gave it is about to stop waiting
                raise Waits("the scheduler has not decided in time")
        except CannotRestore as refusal:
            raise Conflict(f"Nothing was changed: {refusal}.") from None
        except Waits as waits:
            self._restore_orders.hold(command, restore, now)
            if now < command.until:
                raise _Deferred from None
            text = f"Nothing was changed, and the restore will not begin by itself: {waits}."
            raise NotYet(f"{text} Repeat the command.", str(waits)) from None
        self._restore_orders.accept(command, restore, now)
        if restore.together:
            text = restore_all(ledger, command.all, restore.sources, self._new_id, now)
        else:
            ((name, source),) = restore.sources.items()
            text = restore_pod(ledger, ledger.pods[name], source, self._new_id, now)
            self._gate.checks.done(name)
            text += self._waits_for_writers(name)
        self._sweep(now)
        notes += secret_notes(ledger.service, restore.choice.backups.values(), self._gate.shortage)
        notes += (
            f"{name} is paused, and does not serve until `holdfast pod resume {name}`"
            for name in restore.names
            if name in ledger.paused
        )
        return ". ".join((text, *restore.choice.notes, *notes))

    def _restore_times(self, command: od.AskRestoreTimes, now: float) -> str:
        try:
            return self._restore_orders.times(command, now)
        except Waits as waits:
            if now < command.until:
                raise _Deferred from None
            raise NotYet(f"No answer yet: {waits}. Repeat the command.", str(waits)) from None

    def _may_restore(self, command: od.RestorePod, restore: Restore, now: float) -> list[str]:
        """Return remarks if nothing forbids the restore. Raises CommandRefused or Waits."""
        action = Action.RESTORE_ALL if restore.together else Action.RESTORE
        if not command.force and not self._knows_tasks(now):
            raise Waits("Mesos has not reported the state of all tasks yet")
        # One whose restore is under way serves nobody: it needs nobody's consent to begin anew.
        pods = self._ledger.pods
        anew = all(name in pods and pods[name].source for name in restore.names)
        skip = FORCE_SKIPS if command.force or anew else frozenset()
        for name in restore.names:
            self._pass_gate(action, name, now, skip={*skip, Rule.CHECK})
        if command.force:
            return [UNCHECKED_TIME] if restore.choice.time else []
        notes = self._restore_orders.look(command, restore, now)
        try:
            self._pass_gate(action, restore.names[0], now, skip=skip)
        except _Deferred:
            raise Waits(f"the disruption check of {restore.names[0]} has not answered") from None
        return notes

    def _pause(self, command: od.PausePod | od.ResumePod, now: float) -> str:
        """Pause tasks of an instance, if its check does not forbid that, or resume them."""
        name = command.target
        change = ordered_change(self._ledger, command)
        stopped = stopped_by(self._ledger, change) if change.pause else ()
        if change.changed:
            skip: Container[Rule] = (Rule.STORAGE, Rule.ACTIVITY)  # it does not serve anyway
            if isinstance(command, od.PausePod):
                skip = FORCE_SKIPS if command.force else ()
            self._pass_gate(Action.PAUSE, name, now, skip=skip, tasks=stopped)
        if stopped:
            self._gate.checks.done(name)
        others = self._gate.down.current(type_of(name)).items()
        down = [other for other, serves in others if other != name and not serves]
        return carry_out(self._ledger, change, down)

    def _knows_tasks(self, now: float) -> bool:
        """The plans have not seen the events of this step yet."""
        return self._gate.reconciled and not self._gate.news.is_missing(now)

    def _pass_gate(
        self,
        action: Action,
        name: str,
        now: float,
        skip: Container[Rule] = (),
        tasks: Sequence[str] | None = None,
    ) -> None:
        """Refuse or defer the command unless these `tasks`, by default all, may stop."""
        if (pod := self._ledger.pods.get(name)) is None:
            return
        tasks = [task.name for task in pod.tasks if not task.dead] if tasks is None else tasks
        denial = self._gate.denial(StopRequest(action, pod, tasks, ORDERED, skip), now)
        if denial is None:
            return
        why = denial.reason.text
        if denial.rule is Rule.CHECK:
            if denial.reason.until is None:
                raise _Deferred
            why = self._gate.checks.forget(name, action.value.kind, ORDERED.code)
        wait = self._time_to_wait(pod.type, now) if denial.rule is Rule.BUDGET else ""
        raise Conflict(DENIED.get(denial.rule, NOT_STOPPED).format(name=name, why=why, wait=wait))

    def _time_to_wait(self, pod_type: str, now: float) -> str:
        """Return how long the budget is used up, if only min-ready-secs uses it; "" otherwise."""
        down, readiness = self._gate.down.current(pod_type), Readiness(self._ledger)
        pods = (self._ledger.pods[name] for name in down)
        due = [readiness.due(p, t) for p in pods for t in p.servers if t.proving is not None]
        if not due or not all(down.values()):
            return ""
        return f" for long enough, in about {max(ceil(max(due) - now), 1)} s"

    def _recover(self, command: od.Recover, now: float) -> str:
        self._recovery.assessment.renew(now, whole=True)
        orders = self._ledger.orders.get(RECOVERY)
        proposed = proposal(self._recovery.verdicts.values(), orders, self._growth.proposed)
        actions = chosen(proposed, command.seen)
        resumes = any(action.order == CONTINUE_PLAN for action in actions)
        writers = {a.target: self._writers(a.target) for a in actions if a.order == REPLACE_POD}
        for name, found in writers.items():
            self._pass_gate(Action.RECOVER, name, now, skip=(Rule.RECOVERY,) if resumes else ())
            refuse_unconfirmed(self._ledger, name, found, _stopped(command))
            refuse_unnamed(self._loss(name), command.empty, now)
        for name in (action.target for action in actions if action.order == FAIL_OVER):
            self._pass_gate(Action.FAILOVER, name, now, skip=(Rule.RECOVERY,) if resumes else ())
        told = [confirm_stopped(self._ledger, name, w) for name, w in writers.items() if w]
        # An instance that has left its agent already needs only the confirmation.
        rest = [a for a in actions if a.order != REPLACE_POD or self._has_reservation(a.target)]
        if rest or not told:
            told.append(recover(self._ledger, rest, self._new_id, now))
        self._sweep(now)
        return "; ".join(told)

    def _loss(self, name: str) -> DataLoss | None:
        """Return what replacing the instance would cost now."""
        down = {*self._gate.down.current(type_of(name)), *self._gate.down.going()}
        ledger, away = self._ledger, self._unreachable.away
        duplicates = self._duplicates.duplicates.advice().get(name, "")
        return loss_of(ledger.service, ledger.pods, down, away, name, ledger.replicas, duplicates)

    def _restore(self, command: od.RestoreVolume, now: float) -> str:
        if (answer := self._give_back.order(command, now)) is None:
            raise _Deferred
        return answer

    def _fail_over(self, command: od.FailOverPod, now: float) -> str:
        """Have an instance start on another agent, without a word of its own."""
        ledger, name = self._ledger, command.target
        agent_id = agent_to_leave(ledger, name, self._unreachable.away, command.force)
        self._pass_gate(Action.FAILOVER, name, now, FORCE_SKIPS if command.force else ())
        pass_over(ledger, agent_id, f"{name} has just failed over from it", now)
        return fail_over(ledger, name, ORDERED.text, self._new_id, now) + self._has_left(name, now)

    def _require_new_volumes(self, name: str) -> None:
        """Raise Conflict if a running instance would be replaced by one that gets no volume."""
        pod = self._ledger.pods.get(name)
        if pod is not None and pod.has_live_tasks and self._ledger.rank(name) is not None:
            replicated.require_room(self._ledger, self._ledger.service.pod(pod.type))


def _stopped(command: od.Command) -> tuple[str, ...]:
    """Return the instances whose unreachable tasks have stopped, according to the command.

    To give up the data of an instance by name says that, too: its machine is lost.
    """
    if isinstance(command, od.ReplacePod | od.Recover):
        return command.stopped + command.empty
    return command.stopped if isinstance(command, od.RestartPod) else ()
