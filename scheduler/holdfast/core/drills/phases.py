"""Takes one drill through its phases. The first failed check, or a stop, leads to the undoing."""

from dataclasses import replace

from holdfast.core.drills import forgiving, kinds, rails
from holdfast.core.drills.checker import acknowledged
from holdfast.core.drills.faults import means_of
from holdfast.core.drills.probe import LEASE_SECONDS, RENEW_SECONDS, Probe
from holdfast.core.drills.reading import Reading
from holdfast.core.drills.scene import Scene
from holdfast.core.drills.targets import leaders, place_of
from holdfast.core.drills.verdict import Verdict
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.data_loss import duration
from holdfast.core.records.drills import Check, Happening, Phase
from holdfast.service.model import DrillsSpec, Fault, ProbeSpec
from holdfast_executor.contract import drill

FIRST_WRITES, FIRST_SECONDS = 10, 5.0
"""The probe is read once so many writes were acknowledged, or any after so long."""
PROBE_SECONDS = 60.0
GATE_SECONDS = 30.0
"""So long a drill whose probe works waits for the gate, or for a condition to end."""
LAST_REPORT_SECONDS = 10.0
SKEW_SECONDS = 5.0

_NO_PROBE = ProbeSpec("", "", "", "", 0)


class Drill:
    """A drill under way. All that it must know after a failover is in the record."""

    def __init__(self, scene: Scene, spec: DrillsSpec | None) -> None:
        self.scene = scene
        self.probe = Probe(scene, spec.probe if spec else _NO_PROBE)
        self.verdict = Verdict(scene, self.probe, spec is None or spec.notification)
        self.means = means_of(scene)
        self._readings = {c: Reading(scene, self.probe, c) for c in (Check.PROBE, Check.DATA)}
        self._seen: float | None = None
        self._hurry = False

    @property
    def holds(self) -> bool:
        """Whether the targets count as down for the gate, whatever their tasks report."""
        run = self.scene.run
        if run.phase is Phase.RECOVERING and self.scene.services and self.means.why_unsettled():
            return True
        return run.phase in (Phase.FAULT, Phase.UNDOING) and run.spec.fault not in kinds.WORK

    @property
    def has_filled(self) -> bool:
        """Whether a volume is free again, but a rule could grow it by its last measurement."""
        run = self.scene.run
        return run.spec.fault is Fault.FILL_VOLUME and run.phase is Phase.RECOVERING

    def stop(self, by: str) -> str:
        """Carry out `drill stop`, and return the answer."""
        scene, run = self.scene, self.scene.run
        if run.spec.fault is Fault.WATCH and run.phase is Phase.FAULT:
            scene.enter(Phase.UNDOING)
            return f"{run.name} ends, and reads back what was written"
        if run.phase is Phase.READING and not run.stopped and scene.has(Check.DATA):
            return f"{run.name} has its verdict, and ends in a moment"
        self._hurry = bool(run.stopped) and run.phase in (Phase.RECOVERING, Phase.READING)
        scene.change(cancelled=True)
        scene.stop(f"on the order of {by or 'an operator'}")
        if self._hurry:
            return f"{run.name} ends now, without reading back what was written"
        return (
            f"{run.name} is being stopped. `holdfast drill report` shows when its fault is undone."
            " It then reads back what was written; to end it without that, repeat the command"
        )

    def step(self) -> None:
        """Go as far as is possible now."""
        scene = self.scene
        if self._seen is None:
            self._seen = scene.now
            self._take_over()
        self._follow_definition()
        if not scene.has(Check.DATA):  # the report counts only what was looked for
            self.probe.collect()
        steps = {
            Phase.STARTING: self._start,
            Phase.FAULT: self._follow,
            Phase.UNDOING: self._undo,
            Phase.RECOVERING: self._recover,
            Phase.READING: self._read,
        }
        while (phase := scene.run.phase) is not Phase.ENDED:
            if phase is not Phase.READING:
                self.probe.keep_writing()
            if phase in (Phase.UNDOING, Phase.RECOVERING):
                self.verdict.look()
            steps[phase]()
            if scene.run.phase is phase or scene.touched:  # then the snapshot is outdated
                return

    def _take_over(self) -> None:
        scene, run = self.scene, self.scene.run
        if not scene.inherited:
            return
        scene.note(Happening.SCHEDULER, "another scheduler goes on with the drill")
        away = scene.now - max(run.observed or 0.0, run.phase_at)
        if run.phase is not Phase.READING and away > LEASE_SECONDS - RENEW_SECONDS:
            scene.stop(f"no scheduler ran for {duration(away)}, so the probe has paused")
        elif away < -SKEW_SECONDS:  # stored times would show gaps that never were, and hide others
            scene.change(phase_at=scene.now, observed=scene.now)
            if run.phase is not Phase.READING:
                scene.stop(
                    f"the clock of this scheduler is {duration(-away)} behind the last one's"
                )

    def _follow_definition(self) -> None:
        scene, run, ledger = self.scene, self.scene.run, self.scene.ledger
        if ledger.service.drills is not None:
            self.probe.spec = ledger.service.drills.probe
        if ledger.uninstalling is not None or self.probe.spec is _NO_PROBE:
            self._hurry = True
            going = ledger.uninstalling is not None
            scene.stop("the service is being uninstalled" if going else "drills were turned off")
        elif run.phase is Phase.READING:
            return
        elif ledger.service.drills is None:
            scene.stop("drills were turned off")
        elif ledger.target_id != run.config_id and run.spec.fault is not Fault.WATCH:
            scene.stop("the service got another definition")
        elif self.probe.is_full:
            scene.stop("the probe was interrupted so often that its record is full")

    def _waited(self) -> float:
        """Return the seconds in this phase, of those in which this scheduler could act."""
        scene = self.scene
        since = max(scene.run.phase_at, self._seen or 0.0, scene.view.link.changed)
        return scene.now - since if scene.view.connected else 0.0

    # -- before the fault ---------------------------------------------------------------------

    def _start(self) -> None:
        scene = self.scene
        if not scene.is_cut_short and self._probe_works() and not scene.is_cut_short:
            proven = next(each.at for each in scene.run.findings if each.check is Check.PROBE)
            if not (why := self._why_not_now()):
                self._order_fault()
                return
            if scene.now - max(proven, self._seen or 0.0) > GATE_SECONDS:
                scene.stop(f"no fault was caused: {why}")
        if scene.is_cut_short:
            self.probe.forget_job()
            scene.enter(Phase.READING)

    def _probe_works(self) -> bool:
        scene = self.scene
        count = sum(each.count for each in acknowledged(scene.run))
        if count >= FIRST_WRITES or (count and self._waited() >= FIRST_SECONDS):
            return self._readings[Check.PROBE].step()
        if self._waited() > PROBE_SECONDS:
            text = f"before any fault, no write was acknowledged in {PROBE_SECONDS:.0f} s"
            scene.judge(Check.PROBE, False, text + self.probe.last_error)
        return False

    def _why_not_now(self) -> str:
        """Apply the rails again, and then the gate of each service that is hit."""
        scene, run, view = self.scene, self.scene.run, self.scene.view
        if run.spec.fault is Fault.WATCH:
            return ""
        views = {name: each.view(scene.now) for name, each in scene.services.items()}
        views[scene.name] = replace(view, drill_site=scene.site)
        if why := rails.of_the_order(views, scene.name, run):
            return why
        hit = rails.bystanders(views, scene.name, run.spec, run.hosts, run.zone)
        for place in run.targets:
            pod = view.pods.get(place.instance)
            now = place_of(view, pod) if pod else None
            if now is None or not set(place.task_ids) <= set(now.task_ids):
                return f"{place.instance} has restarted since the drill began"
        leading = leaders(view, run.spec.pod) or ()
        if run.spec.fault is Fault.KILL_LEADER and set(leading).isdisjoint(run.instances):
            return f"{', '.join(run.instances)} no longer leads"
        if not self.probe.flows(0.0):
            return f"no write is acknowledged{self.probe.last_error}"
        if not self.means.is_ready():
            return "an executor does not answer"
        return self._why_gate_refuses({scene.name: list(run.instances), **hit})

    def _why_gate_refuses(self, hit: dict[str, list[str]]) -> str:
        scene = self.scene
        for name, names in hit.items():
            replaces = scene.run.spec.fault is Fault.LOSE_DISK and name == scene.name
            gate = scene.services[name].core.drills
            why = gate.refusal(names, scene.run.name, replaces, scene.now)
            if gate.has_asked:
                scene.touched.add(name)
            if why:
                return why
        for name, names in hit.items():
            scene.services[name].core.drills.passed(names)
        return ""

    def _order_fault(self) -> None:
        scene = self.scene
        scene.inherited = False  # this scheduler knows all about the fault
        seconds = kinds.seconds_of(scene.run.spec)
        deadline = scene.now + seconds if seconds else None
        scene.change(ordered_at=scene.now, deadline=deadline, before=forgiving.before(scene))
        scene.enter(Phase.FAULT)
        self.means.begin()

    # -- the fault ----------------------------------------------------------------------------

    def _follow(self) -> None:
        scene = self.scene
        is_over = not scene.is_cut_short and self.means.follow()
        self.verdict.look()
        if is_over or scene.is_cut_short or self._is_time():
            scene.enter(Phase.UNDOING)

    def _is_time(self) -> bool:
        scene, run = self.scene, self.scene.run
        if run.deadline is None:
            return False
        ahead = (
            kinds.REBOOT_AHEAD_SECONDS if run.spec.fault in kinds.REBOOTS and run.fault_at else 0.0
        )
        if scene.now >= run.deadline - ahead:
            return True
        if run.spec.seconds or run.spec.fault in (Fault.WATCH, Fault.LOSE_ZOOKEEPER):
            return False
        if run.fault_at is None or not (self.verdict.is_told and self.means.may_end()):
            return False
        # Without a master no report arrives: the gap is judged afterwards.
        unseen = run.only_copy or run.spec.fault is Fault.LOSE_MASTER
        return unseen or self.probe.flows(run.fault_at)

    def _undo(self) -> None:
        scene = self.scene
        if self.means.undo():
            if scene.run.fault_at is None and not scene.is_cut_short:
                scene.stop("the time of the fault was over before it began")
            scene.enter(Phase.RECOVERING)

    # -- afterwards ---------------------------------------------------------------------------

    def _recover(self) -> None:
        scene, run = self.scene, self.scene.run
        forgiving.forgive(scene)
        why = self._why_not_well()
        judged = run.fault_at is not None and not run.stopped and run.spec.fault is not Fault.WATCH
        judged = judged and not run.is_not_undone
        if not why and run.well_at is None:
            scene.change(well_at=scene.now)
            if judged:
                scene.note(Happening.WELL, "no condition is open, and writes are acknowledged")
                scene.judge(Check.RECOVERY, True, "all was well again")
        elif run.well_at is None and self._waited() > run.spec.max_recovery:
            if judged:
                limit = duration(run.spec.max_recovery)
                scene.judge(Check.RECOVERY, False, f"not well again after {limit}: {why}")
        elif run.well_at is None and not (self._hurry or run.is_not_undone):
            return
        if scene.is_cut_short or not self.verdict.awaits_notification:
            self.means.conclude()
            self.verdict.conclude()
            scene.enter(Phase.READING)

    def _why_not_well(self) -> str:
        scene, run, view = self.scene, self.scene.run, self.scene.view
        if run.spec.fault is not Fault.WATCH:
            if down := [name for name in run.instances if name in view.upkeep.down]:
                return next((c.text for c in scene.conditions), f"{', '.join(down)} is down")
            if view.link.reconciling:
                return "Mesos has not reported all tasks yet"
            if scene.conditions and not run.stopped:
                return f"{scene.conditions[0].code}: {scene.conditions[0].text}"
            if why := self.means.why_unsettled():
                return why
            if not run.stopped and (why := rails.under_way(view, Activity.DRILL_END)):
                return why
        if not self.probe.flows(run.phase_at):
            return f"no write is acknowledged{self.probe.last_error}"
        return ""

    def _read(self) -> None:
        scene, run = self.scene, self.scene.run
        has_stopped = self.probe.stop_writing()
        if not self._hurry:
            if not has_stopped and self._waited() < LAST_REPORT_SECONDS:
                return
            if not scene.view.connected:
                return
            if run.ordered_at is not None and not self._readings[Check.DATA].step():
                return
            if self.probe.spec.clean and not scene.run.lacks_writes and not self._has_cleaned():
                return
        self.probe.forget_job()
        scene.change(phase=Phase.ENDED, phase_at=scene.now, ended_at=scene.now, before=())
        scene.note(Happening.ENDED, f"the drill has {_ENDED[str(scene.run.result)]}")

    def _has_cleaned(self) -> bool:
        answer = self.probe.ask(drill.CLEAN)
        if answer is not None and answer.failure:
            text = f"what the probe wrote is still there: `clean` failed: {answer.failure}"
            self.scene.note(Happening.ENDED, text)
        return answer is not None


_ENDED = {"passed": "passed", "failed": "FAILED", "stopped": "ended without a verdict"}
