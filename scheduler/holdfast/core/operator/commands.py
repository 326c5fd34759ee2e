"""Carries out operators' commands and answers each."""

from collections.abc import Callable, Container, Sequence

from holdfast.core.backups.order import delete_backup, verify_backup
from holdfast.core.certificate_renewal import rotate
from holdfast.core.disruption.cordon import end_maintenance, start_maintenance
from holdfast.core.disruption.gate import (
    CAN_START,
    FORCE_SKIPS,
    Action,
    Gate,
    Rule,
    StopRequest,
)
from holdfast.core.effects import Effect, Journalled, Log, Reply, RotateAuthority
from holdfast.core.events import Command, Verb
from holdfast.core.offers.unexpected_resources import UnexpectedResources
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.operator.backups import ALL, OWN, restore_all, restore_pod, source_in
from holdfast.core.operator.data_loss import EMPTY, DataLoss, loss_of, put_off, refuse_unnamed
from holdfast.core.operator.exec import admit_command
from holdfast.core.operator.pause import INSIST, carry_out, ordered_change, stopped_by
from holdfast.core.operator.plans import order
from holdfast.core.operator.restore import VolumeRestores
from holdfast.core.operator.state import confirm_records, store_file
from holdfast.core.operator.volumes import (
    FORCE,
    ORDERED,
    OWNER,
    CommandRefused,
    destroy_volume,
    forget_retired,
    refuse_known,
    replace_pod,
    restart_pod,
)
from holdfast.core.operator.writers import STOPPED, confirm_stopped, refuse_unconfirmed
from holdfast.core.plans.coordinator import FORMER, PlanCoordinator
from holdfast.core.plans.derive import RECOVERY, all_plans
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.writers import Writer, unreachable_writers, what_to_do
from holdfast.core.recovery.policy import RecoveryPolicy
from holdfast.core.recovery.proposal import CONTINUE_PLAN, REPLACE_POD, proposal
from holdfast.core.recovery.recover import chosen, recover
from holdfast.core.uninstall import Uninstall
from holdfast.core.volumes.grow import PATH, SIZE, grow_volumes
from holdfast.core.volumes.rule import GrowthRules
from holdfast.core.volumes.shrink import shrink_volumes
from holdfast.service.instance_names import type_of

ACTIONS = {
    Verb.POD_RESTART: Action.RESTART,
    Verb.POD_REPLACE: Action.REPLACE,
    Verb.POD_RESTORE: Action.RESTORE,
}

NOT_STOPPED = "{name} was not stopped: {why}"
DENIED = {
    **dict.fromkeys(CAN_START, "{name} was not stopped, because it could not start again: {why}"),
    Rule.BUDGET: "{why}. Nothing was changed. Wait until it is up, or repeat the command with"
    " --force",
    Rule.CHECK: "the disruption check of {name} does not allow stopping it: {why}. Nothing was"
    " changed. Repeat the command later, or now with --force",
}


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
        restores: VolumeRestores,
        unreachable: UnreachableAgents,
        new_id: Callable[[], str],
        kill: Callable[[str, str | None, float], bool],
        sweep: Callable[[float], None],
        growth: GrowthRules,
        errors: tuple[str, ...],
    ) -> None:
        """`kill` has a task killed, `sweep` looks for what is left behind; both at a time."""
        self._ledger = ledger
        self._coordinator = coordinator
        self._recovery = recovery
        self._gate = gate
        self._unexpected = unexpected
        self._uninstall = uninstall
        self._restores = restores
        self._unreachable = unreachable
        self._new_id = new_id
        self._kill = kill
        self._sweep = sweep
        self._growth = growth
        self._errors = errors

    def carry_out(self, command: Command, now: float) -> list[Effect]:
        """Return what comes of the command, its answer among it.

        Nothing when it must be tried again: nothing of it was done yet, and nobody answered.
        """
        effects: list[Effect] = []
        body: dict[str, str] = {}
        try:
            status, body["message"] = self._do(command, now)
        except _Deferred:
            return []
        except CommandRefused as refusal:
            status, body["message"] = refusal.status, str(refusal)
        else:
            effects.append(Log(f"operator: {command.verb} {command.target}"))
            signer = self._gate.shortage.signer
            if command.verb is Verb.AUTHORITY_ROTATE and signer is not None:
                effects.append(RotateAuthority(signer.id))
            if command.target in self._ledger.pods:
                body["pod"] = command.target
        reply = Reply(command.id, status, body)
        # Stored with the changes of the command.
        entry = self._ledger.journal_command(command, reply, now)
        journalled = Journalled(now, entry.by, entry.what, entry.status, entry.text)
        return [*effects, reply, journalled]

    def _do(self, command: Command, now: float) -> tuple[int, str]:
        ledger, target = self._ledger, command.target
        match command.verb:
            case Verb.UNINSTALL:
                return 200, self._uninstall.order(target, now)
            case Verb.PLAN_FORCE_COMPLETE if self._uninstall.begun:
                return 200, self._uninstall.force(command, now)
            case Verb.BACKUP_DELETE:
                text = delete_backup(target, command.parameters)
            case _ if self._uninstall.begun:
                name = ledger.service.name
                raise CommandRefused(
                    409, f"{name} is being uninstalled and accepts no other commands"
                )
            case Verb.POD_RESTORE if ALL in command.parameters:
                text = self._restore_all(command, now)
            case Verb.POD_RESTART | Verb.POD_REPLACE | Verb.POD_RESTORE:
                text = self._disrupt(command, now)
            case Verb.BACKUP_VERIFY:
                text = verify_backup(ledger, target, command.parameters, now)
            case Verb.RECOVER:
                text = self._recover(command, now)
                self._sweep(now)
            case Verb.POD_PAUSE | Verb.POD_RESUME:
                text = self._pause(command, now)
            case Verb.POD_EXEC:
                text = admit_command(ledger, target, command.parameters)
            case Verb.VOLUMES_DESTROY:
                owner = command.parameters.get(OWNER)
                text = destroy_volume(ledger, target, owner, self._unexpected.quarantined, now)
                self._sweep(now)
            case Verb.VOLUMES_RESTORE:
                text = self._restore(command, now)
            case Verb.VOLUMES_GROW | Verb.VOLUMES_SHRINK:
                resize = grow_volumes if command.verb is Verb.VOLUMES_GROW else shrink_volumes
                wanted = command.parameters
                text = resize(ledger, target, wanted.get(PATH, ""), int(wanted[SIZE]), now)
            case Verb.ORPHANS_KILL:
                refuse_known(ledger, target)
                self._kill(target, command.parameters.get("agent"), now)
                text = f"task {target} is being killed"
            case Verb.MAINTENANCE_START:
                text = start_maintenance(ledger, target, now)
            case Verb.MAINTENANCE_END:
                text = end_maintenance(ledger, target)
            case Verb.STATE_STORE_FILE:
                text = store_file(ledger, target, command.parameters)
            case Verb.AUTHORITY_ROTATE:
                force = command.parameters.get(FORCE) == "true"
                text = rotate(ledger, self._gate.shortage.signer, force)
            case Verb.STATE_REFRESH:
                text = confirm_records(ledger)
            case Verb.VOLUMES_FORGET:
                text = forget_retired(ledger, target, self._unexpected.quarantined)
            case _:
                self._coordinator.renew_orders(now)
                plans = all_plans(self._coordinator.situation(now, errors=self._errors))
                return order(ledger, plans, command, now)
        return 200, text

    def _disrupt(self, command: Command, now: float) -> str:
        """Restart, replace or restore an instance, unless the others or its check forbid that."""
        name = command.target
        writers = self._writers(name)
        if command.verb is Verb.POD_REPLACE:
            refuse_unconfirmed(self._ledger, name, writers, _stopped(command))
        confirmed = writers if name in _stopped(command) else []
        if confirmed and not self._has_reservation(name):
            return confirm_stopped(self._ledger, name, confirmed)
        if command.verb is Verb.POD_REPLACE and name not in _named(command):
            later = put_off(self._ledger, self._loss(name), now)
            if later is not None:  # its check is asked then
                confirm_stopped(self._ledger, name, confirmed)
                return later
        skip = FORCE_SKIPS if command.parameters.get(FORCE) == "true" else ()
        self._pass_gate(ACTIONS[command.verb], name, now, skip=skip)
        confirm_stopped(self._ledger, name, confirmed)
        if command.verb is Verb.POD_RESTART:
            text = restart_pod(self._ledger, name)
            if (why := self._coordinator.former_because(name)) is not None:
                text += f". {FORMER[0].upper()}{FORMER[1:]}, because {why}"
        elif command.verb is Verb.POD_RESTORE:
            source = source_in(command.parameters)
            text = restore_pod(self._ledger, name, source, self._new_id, now)
            self._sweep(now)
        else:
            text = replace_pod(self._ledger, name, self._new_id, now)
            self._sweep(now)
        self._gate.checks.done(name)
        return text + self._waits_for_writers(name)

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

    def _restore_all(self, command: Command, now: float) -> str:
        """Restore all instances of a type, as an operator has confirmed by its name."""
        pod_type = command.parameters[ALL]
        for index in range(self._ledger.service.pod(pod_type).count):
            self._pass_gate(Action.RESTORE_ALL, f"{pod_type}-{index}", now)
        source = source_in(command.parameters)
        own = dict(line.split() for line in command.parameters.get(OWN, "").splitlines())
        text = restore_all(self._ledger, pod_type, source, own, self._new_id, now)
        self._sweep(now)
        return text

    def _pause(self, command: Command, now: float) -> str:
        """Pause tasks of an instance, if its check does not forbid that, or resume them."""
        name = command.target
        change = ordered_change(self._ledger, command)
        stopped = stopped_by(self._ledger, change) if change.pause else ()
        if change.changed:
            skip = FORCE_SKIPS if command.parameters.get(INSIST) == "true" else ()
            self._pass_gate(Action.PAUSE, name, now, skip=skip, tasks=stopped)
        if stopped:
            self._gate.checks.done(name)
        others = self._gate.down.current(type_of(name)).items()
        down = [other for other, serves in others if other != name and not serves]
        return carry_out(self._ledger, change, down)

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
        raise CommandRefused(409, DENIED.get(denial.rule, NOT_STOPPED).format(name=name, why=why))

    def _recover(self, command: Command, now: float) -> str:
        self._recovery.renew(now)
        orders = self._ledger.orders.get(RECOVERY)
        proposed = proposal(self._recovery.verdicts.values(), orders, self._growth.proposed)
        actions = chosen(proposed, command.parameters["seen"].splitlines())
        resumes = any(action.order == CONTINUE_PLAN for action in actions)
        writers = {a.target: self._writers(a.target) for a in actions if a.order == REPLACE_POD}
        for name, found in writers.items():
            self._pass_gate(Action.RECOVER, name, now, skip=(Rule.RECOVERY,) if resumes else ())
            refuse_unconfirmed(self._ledger, name, found, _stopped(command))
            refuse_unnamed(self._loss(name), _named(command), now)
        told = [confirm_stopped(self._ledger, name, w) for name, w in writers.items() if w]
        # An instance that has left its agent already needs only the confirmation.
        rest = [a for a in actions if a.order != REPLACE_POD or self._has_reservation(a.target)]
        if rest or not told:
            told.append(recover(self._ledger, rest, self._new_id, now))
        return "; ".join(told)

    def _loss(self, name: str) -> DataLoss | None:
        """Return what replacing the instance would cost now."""
        down = {*self._gate.down.current(type_of(name)), *self._gate.down.going()}
        return loss_of(self._ledger.service, self._ledger.pods, down, self._unreachable.away, name)

    def _restore(self, command: Command, now: float) -> str:
        """Give a retired volume back, if neither the others nor its check forbid that.

        What runs on another volume is stopped only once this one has been offered. Instances that
        return together all stop: neither budget nor checks apply, as when a backup was restored.
        """
        insists = command.parameters.get(FORCE) == "true"
        returning = self._restores.find(command.target, alone=insists)
        action = Action.RESTORE if len(returning) == 1 else Action.RESTORE_ALL
        pod = self._ledger.pods.get(returning[0].pod)
        runs = pod is not None and not all(task.dead for task in pod.tasks)
        skip = FORCE_SKIPS if insists or not runs else ()
        for left in returning:
            self._pass_gate(action, left.pod, now, skip={*skip, Rule.CHECK})
        try:
            if not self._restores.are_there(returning, now):
                self._sweep(now)
                raise _Deferred
            self._pass_gate(action, returning[0].pod, now, skip=skip)
        except CommandRefused:
            self._restores.forget(returning)
            raise
        text = self._restores.give_back(returning, now)
        for left in returning:
            self._gate.checks.done(left.pod)
            text += self._waits_for_writers(left.pod)
        self._sweep(now)
        return text


def _named(command: Command) -> list[str]:
    """Return the instances that the order lets begin with an EMPTY volume."""
    return command.parameters.get(EMPTY, "").splitlines()


def _stopped(command: Command) -> list[str]:
    """Return the instances of which the order says that their unreachable tasks have stopped.

    To give up the data of an instance by name says that, too: its machine is lost.
    """
    return command.parameters.get(STOPPED, "").splitlines() + _named(command)
