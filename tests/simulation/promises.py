"""I9: what operators were told about plans survives the scheduler."""

from collections.abc import Container, Iterator, Mapping
from concurrent.futures import Future

from holdfast.core import effects as ef
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.plans.derive import BUILT_IN, RECOVERY
from holdfast.core.records.overrides import PlanOverrides
from holdfast.service.model import backup_task, trial_plan


def has_runs(plan: str) -> bool:
    """Whether it is the plan of a backup, or of its test restores."""
    return plan.startswith((backup_task(""), trial_plan("")))


class Promises:
    """What operators were told about plans: an answer is given only once it is stored."""

    def __init__(self, triggered: Container[str] = ()) -> None:
        """The `triggered` plans start and end by themselves; triggers/judge.py has their rules."""
        self._triggered = triggered
        self._open: list[tuple[od.Command, Future[ef.Reply]]] = []
        self._interrupted: dict[str, bool | None] = {}

    def given(self, command: od.Command, answer: Future[ef.Reply]) -> None:
        self._open.append((command, answer))

    def unanswered(self) -> list[str]:
        """The orders that the scheduler may still carry out, as after a disruption check."""
        return [f"{each.verb} {each.target}" for each, answer in self._open if not answer.done()]

    def broken(self, orders: Mapping[str, PlanOverrides]) -> Iterator[str]:
        """What the records of a new scheduler know nothing of."""
        for command, answer in self._open:
            self._keep(command, answer.result().outcome if answer.done() else None)
        self._open.clear()
        for plan, interrupted in self._interrupted.items():
            known = orders.get(plan)
            if known is None and interrupted and plan not in BUILT_IN:
                continue  # it was never started, so its stop has changed nothing
            if interrupted is not None and (known is None or known.interrupted != interrupted):
                yield f"{plan} was interrupted: {interrupted}, and that is forgotten"

    def _keep(self, command: od.Command, outcome: CommandOutcome | None) -> None:
        if command.target in self._triggered:
            return
        if command.verb is od.CommandVerb.RECOVER:
            self._interrupted[RECOVERY] = None  # to have it go on may be among what is agreed to
        if command.verb is od.CommandVerb.BACKUP_VERIFY:  # it starts its plan
            self._interrupted[trial_plan(command.backup)] = None
        effect = {
            od.CommandVerb.PLAN_START: False,
            od.CommandVerb.PLAN_STOP: True,
            od.CommandVerb.PLAN_INTERRUPT: True,
            od.CommandVerb.PLAN_CONTINUE: False,
            od.CommandVerb.PLAN_RESTART: False,
        }.get(command.verb)
        if effect is None or (command.phase is not None and outcome is not None):
            # A restarted phase may go on, too. The only phase of a backup stands for its plan.
            of_backup = effect is not None and has_runs(command.target)
            if command.verb is od.CommandVerb.PLAN_RESTART or of_backup:
                self._interrupted[command.target] = None
        elif outcome is None:  # nobody knows whether it was stored
            self._interrupted[command.target] = None
        elif outcome is CommandOutcome.DONE:
            self._interrupted[command.target] = effect
