"""Faults that executors cause, and end by their own clocks."""

from holdfast.core.drills import kinds
from holdfast.core.drills.faults.means import PROOF_SECONDS, Means
from holdfast.core.records.drills import Check, Place
from holdfast_executor.contract import drill

BEGIN_SECONDS = 10.0
"""An order that arrives later causes nothing."""
REBOOT_SECONDS = 5.0
"""Frozen tasks that are not dead by then are thawed."""

FIRST, REBOOT = "fault", "reboot"

_PROVEN = {
    drill.KILL: "{names}: killed",
    drill.EXIT: "the executor of {names} is killed",
    drill.FREEZE: "{names}: frozen",
    drill.FILL: "the volume of {names} is filled",
}


class ByExecutor(Means):
    """Orders are repeated until reports show them. A new scheduler only asks what came of them:
    the gate's answer is old by then, and the deadline is by another clock."""

    @property
    def _kind(self) -> str:
        return kinds.BY_EXECUTOR[self.scene.run.spec.fault]

    def is_ready(self) -> bool:
        scene = self.scene
        known = [scene.executors.knows(place, scene.now) for place in scene.run.targets]
        return all(known)

    def begin(self) -> None:
        self.follow()

    def follow(self) -> bool:
        scene, run = self.scene, self.scene.run
        assert run.ordered_at is not None
        for place in run.targets:
            state = scene.executors.fault(place, FIRST)
            if state is not None and state.failure and state.began is None:
                self._not_caused(f"{place.instance}: {state.failure}")
            elif state is None and scene.inherited and scene.tasks_at(place):
                if scene.executors.knows(place, scene.now):
                    self._not_caused("")
            elif state is None and scene.tasks_at(place):
                self._order(place, FIRST, self._kind, run.ordered_at, run.deadline)
        if run.fault_at is None:
            self._look_for_proof()
        if scene.run.fault_at is None:
            if self._is_overdue(run.ordered_at):
                self._not_caused(f"no executor has confirmed it in {PROOF_SECONDS:.0f} s")
            return False
        return all(map(self._is_over, run.targets))

    def _is_overdue(self, since: float) -> bool:
        """No report arrives while the master is away."""
        scene, view = self.scene, self.scene.view
        return view.connected and scene.now - max(since, view.link.changed) > PROOF_SECONDS

    def _not_caused(self, why: str) -> None:
        if self.scene.inherited:
            self.scene.stop("the scheduler changed before the fault began")
        elif not all(map(self.scene.tasks_at, self.scene.run.targets)):
            self.scene.stop("its target has ended for another reason, before the fault began")
        elif self.scene.view.link.changed > (self.scene.run.ordered_at or 0.0):
            self.scene.stop("the master was lost before the fault began")
        else:
            self.scene.judge(Check.FAULT, False, f"the fault was not caused: {why}")

    def _look_for_proof(self) -> None:
        scene, places = self.scene, self.scene.run.targets
        states = [(place, scene.executors.fault(place, FIRST)) for place in places]
        times = [scene.executors.ours(p, s.began) for p, s in states if s and s.began is not None]
        if kinds.lasts(scene.run.spec):
            is_proven = len(times) == len(places)
        else:  # the last report of an executor may be lost; Mesos tells of the end
            is_proven = not any(map(scene.tasks_at, places))
        if is_proven:
            names = ", ".join(scene.run.instances)
            at = min(times, default=scene.run.ordered_at or scene.now)
            self.proven(at, _PROVEN[self._kind].format(names=names))

    def _is_over(self, place: Place) -> bool:
        state = self.scene.executors.fault(place, FIRST)
        if self._kind == drill.FILL:
            pod = self.scene.ledger.pods.get(place.instance)
            is_gone = pod is None or pod.executor_id != place.executor_id
            is_gone = is_gone or (pod is not None and all(task.dead for task in pod.tasks))
        else:
            is_gone = not self.scene.tasks_at(place)
        if state is None or state.ended is None:
            return is_gone
        # What was killed counts as down for the gate only when Mesos has told so.
        return is_gone or state.began is None or kinds.lasts(self.scene.run.spec)

    def undo(self) -> bool:
        scene, run = self.scene, self.scene.run
        left = [place for place in run.targets if not self._is_over(place)]
        if self._reboots():
            alive = [place for place in run.targets if scene.tasks_at(place)]
            for place in alive:
                self._order(place, REBOOT, drill.KILL, run.phase_at, run.phase_at + REBOOT_SECONDS)
            if alive:
                return False
        for place in left:
            order = drill.Fault(run.id, FIRST, self._kind, place.task_ids, 0.0, 0.0)
            scene.executors.tell(place, "undo", order, scene.now)
        if run.fault_at is None:
            self._look_for_proof()
        if not kinds.lasts(run.spec) and not left:
            return True
        if self._may_still_reboot():
            return False
        states = [(place, scene.executors.fault(place, FIRST)) for place in run.targets]
        if failed := [
            f"{p.instance}: {s.failure}" for p, s in states if s and s.began and s.failure
        ]:
            scene.judge(Check.UNDONE, False, f"the fault could not be undone: {failed[0]}")
        elif not left:
            ends = (s and s.ended and scene.executors.ours(p, s.ended) for p, s in states)
            self.undone(max(at or scene.now for at in ends), self._end_in_words())
        elif self._is_overdue(max(run.deadline or 0.0, run.phase_at)):
            names = ", ".join(place.instance for place in left)
            text = (
                f"the executor of {names} has not confirmed the end of the fault. Its time is over"
            )
            scene.judge(Check.UNDONE, False, text)
        return scene.has(Check.UNDONE)

    def conclude(self) -> None:
        """A move, a backup or an operator may have stopped the target, which is no failure."""
        scene, run = self.scene, self.scene.run
        is_unseen = run.expects_failure and run.noticed_at is None and not scene.is_cut_short
        is_early = (run.undone_at or scene.now) < (run.deadline or 0.0) - REBOOT_SECONDS
        if is_unseen and is_early and not any(map(scene.tasks_at, run.targets)):
            scene.stop("its target was stopped for another reason, before the fault could show")

    def _reboots(self) -> bool:
        scene, run = self.scene, self.scene.run
        in_time = scene.now < run.phase_at + REBOOT_SECONDS and run.phase_at < (run.deadline or 0.0)
        return run.spec.fault in kinds.REBOOTS and in_time and not scene.is_cut_short

    def _may_still_reboot(self) -> bool:
        """Return whether an order to kill may be on its way."""
        scene, run = self.scene, self.scene.run
        in_time = scene.now < run.phase_at + REBOOT_SECONDS
        return run.spec.fault in kinds.REBOOTS and in_time and any(map(scene.tasks_at, run.targets))

    def _end_in_words(self) -> str:
        scene, names = self.scene, ", ".join(self.scene.run.instances)
        if scene.run.fault_at is None:
            return "the fault is called off"
        if self._kind == drill.FILL:
            return f"the room on the volume of {names} is free again"
        return f"{names}: {'thawed' if any(map(scene.tasks_at, scene.run.targets)) else 'killed'}"

    def _order(self, place: Place, id_: str, kind: str, at: float, until: float | None) -> None:
        scene, spec = self.scene, self.scene.run.spec
        if not scene.executors.knows(place, scene.now):
            return
        begin_by = min(at + BEGIN_SECONDS, until or at + BEGIN_SECONDS)
        times = (scene.executors.its(place, each) for each in (begin_by, until or begin_by))
        volume = self._volume() if kind == drill.FILL else ""
        order = drill.Fault(
            scene.run.id, id_, kind, place.task_ids, next(times), next(times), volume, spec.percent
        )
        scene.executors.tell(place, id_, order, scene.now)

    def _volume(self) -> str:
        spec = self.scene.run.spec
        pod = self.scene.ledger.service.pod(spec.pod)
        return spec.volume or pod.volume_paths[0]
