"""Faults that a command causes on the scheduler's machine: one of svc.yml, or the playground's."""

from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast.core.drills import kinds
from holdfast.core.drills.faults.means import Means
from holdfast.core.drills.rails import only_copies
from holdfast.core.drills.scene import Scene
from holdfast.core.effects import BeginFault, UndoFault
from holdfast.core.errors import Outcome
from holdfast.core.records.drills import Check, Happening
from holdfast.service.instance_names import type_of
from holdfast.service.model import Fault

AGAIN_SECONDS = 10.0
FAILING_SECONDS, UNDO_SECONDS = 60.0, 600.0
"""An operator is called when `undo` has failed for the first of these, or has not ended by then."""
REPLACE_AGAIN_SECONDS = 5.0


class ByCommand(Means):
    """`cmd` is ordered once, and never by a later scheduler. `undo` is repeated."""

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self._asked = 0.0
        self._undoing_since: float | None = None
        self._failure = ""
        self._interrupts = False

    def begin(self) -> None:
        scene, run, spec = self.scene, self.scene.run, self.scene.run.spec
        seconds = kinds.seconds_of(spec)
        scene.out.append(
            BeginFault(run.id, scene.name, spec.fault, spec.cmd, spec.undo, self._names(), seconds)
        )

    def follow(self) -> bool:
        run = self.scene.run
        is_unknown = self.scene.inherited and run.fault_at is None
        return is_unknown or run.undone_at is not None

    def undo(self) -> bool:
        scene, run = self.scene, self.scene.run
        if run.undone_at is not None:
            if run.fault_at is None and not scene.is_cut_short:
                scene.stop("the scheduler changed, and does not know whether the fault began")
            return True
        self._undoing_since = self._undoing_since or scene.now
        if scene.now - self._undoing_since > (FAILING_SECONDS if self._failure else UNDO_SECONDS):
            why = f"`undo` fails: {self._failure}" if self._failure else "`undo` has not ended"
            where = f" on {', '.join(run.hosts)}" if run.hosts else ""
            scene.judge(
                Check.UNDONE, False, f"the fault{where} is NOT undone: {why}. Undo it by hand"
            )
            return True
        interrupts = scene.is_cut_short and run.spec.fault is Fault.COMMAND
        if scene.now - self._asked >= AGAIN_SECONDS or interrupts != self._interrupts:
            self._asked, self._interrupts, spec = scene.now, interrupts, run.spec
            scene.out.append(
                UndoFault(run.id, scene.name, spec.fault, spec.undo, self._names(), interrupts)
            )
        return False

    def why_unsettled(self) -> str:
        """Mesos may not have missed a machine that lost its power."""
        run = self.scene.run
        if run.spec.fault not in (Fault.POWER_CUT, Fault.LOSE_DISK) or run.fault_at is None:
            return ""
        unseen = [each.instance for each in run.targets if self.scene.tasks_at(each)]
        return f"{', '.join(unseen)} has not started again" if unseen else ""

    def command_ended(self, event: ev.FaultCommandEnded) -> None:
        scene, at = self.scene, self.scene.now - event.ago
        own = scene.run.spec.fault is Fault.COMMAND
        if event.undo and event.failure:
            if not self._failure:
                scene.note(Happening.FAULT, f"`undo` is tried again: {event.failure}", at)
            self._failure = event.failure
        elif event.undo:
            self.undone(at, "`undo` has succeeded" if own else "the playground has ended the fault")
        elif event.failure and scene.is_cut_short:
            scene.note(Happening.FAULT, f"`cmd` may have done a part: {event.failure}", at)
        elif event.failure:
            scene.judge(Check.FAULT, False, f"the fault was not caused: {event.failure}")
        else:
            self.proven(at, "`cmd` has succeeded" if own else "the playground has caused the fault")

    def _names(self) -> dict[str, str]:
        run = self.scene.run
        return {
            "DRILL_ID": run.id,
            "DRILL_NAME": run.name,
            "DRILL_SERVICE": self.scene.name,
            "DRILL_INSTANCES": ",".join(run.instances),
            "DRILL_HOSTS": ",".join(run.hosts),
            "DRILL_AGENT_IDS": ",".join(dict.fromkeys(each.agent_id for each in run.targets)),
            "DRILL_ZONE": run.zone,
            "DRILL_SECONDS": str(kinds.seconds_of(run.spec)),
        }


class LostDisk(ByCommand):
    """While the machine is off, its instances are replaced as an operator would do it."""

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self._next = 0.0
        self._refusal = "Mesos did not miss the agent in time"

    def follow(self) -> bool:
        scene, run = self.scene, self.scene.run
        is_due = run.noticed_at is not None and scene.now >= max(run.noticed_at + 1, self._next)
        if is_due and run.undone_at is None and not scene.is_cut_short and (left := self._left()):
            self._replace(left[0])
        return super().follow()

    def may_end(self) -> bool:
        return not self._left()

    def undo(self) -> bool:
        scene = self.scene
        if not super().undo():
            return False
        if (left := self._left()) and not scene.is_cut_short:
            scene.stop(f"{', '.join(left)} was not replaced: {self._refusal}")
        return True

    def _with_data(self) -> list[str]:
        service = self.scene.ledger.service
        local = {pod.type for pod in service.pods if pod.may_lose_data_with_agent}
        return [name for name in self.scene.run.instances if type_of(name) in local]

    def _left(self) -> list[str]:
        """Return the instances that still have the volumes that they had."""
        ledger, since = self.scene.ledger, self.scene.run.ordered_at or 0.0
        replaced = {each.pod for each in ledger.retired.values() if each.at >= since}
        return [name for name in self._with_data() if name in ledger.pods and name not in replaced]

    def _replace(self, name: str) -> None:
        scene, view = self.scene, self.scene.view
        if scene.ledger.pods[name].has_live_tasks:
            return
        doubted = {*view.upkeep.down, *view.upkeep.unready, *view.upkeep.overdue}
        absent = [n for n in doubted if type_of(n) == type_of(name)]
        if why := only_copies(view, sorted({name, *absent}), data=True).get(name):
            self._refusal = why
        elif (reply := scene.order(od.ReplacePod(name))) is not None:
            self._next, self._refusal = scene.now + REPLACE_AGAIN_SECONDS, reply.body["message"]
            if reply.outcome is Outcome.DONE:
                self._next = 0.0
                scene.note(Happening.FAULT, reply.body["message"])
