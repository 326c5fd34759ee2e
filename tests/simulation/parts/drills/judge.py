"""Judges what drills do and say, by the simulated machines, stores and receivers.

The records of drills are the claims. faults-and-invariants.md has the rules.
"""

import re
from collections import Counter
from dataclasses import dataclass, field

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.conditions.codes import INFO
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.records.drills import (
    DRILL_RUN_CODEC,
    DRILLS_FOLDER,
    DrillCheck,
    DrillPhase,
    DrillResult,
    DrillRun,
)
from holdfast.service.hosted import split_path
from holdfast.service.instance_names import type_of
from holdfast.service.model import Fault
from tests.simulation.broken_guarantees import Machines
from tests.simulation.parts.drills.services import OPEN
from tests.simulation.plan_judge import VOLUNTARY
from tests.simulation.world import Reached

USUAL_SECONDS = 120.0
"""The limit of a fault without `for`."""
UNDO_SECONDS = 3.0
"""So long a keeper's commands take."""
SKEW_SECONDS = 5.0

DELAYS = (0.0, 0.0, 0.3, 1.5, 6.0)
"""A fault that waits for a phase happens after one of these numbers of seconds."""

OF_THE_FRAMEWORK = (Fault.FAIL_OVER_SCHEDULER, Fault.LOSE_MASTER, Fault.LOSE_ZOOKEEPER)
WORK = (Fault.MOVE_INSTANCE, Fault.FAIL_OVER_VOLUME, Fault.RESTORE_BACKUP)
UNTOLD = (Fault.FAIL_OVER_SCHEDULER, Fault.LOSE_ZOOKEEPER, Fault.WATCH, *WORK)
"""Nobody has to be told of these."""
OPEN_ENDED = ("watch", *WORK)


@dataclass
class Truth:
    """What has really happened in one run. `run` is its last record."""

    service: object
    run: DrillRun
    disturbed: bool
    named: frozenset[str]
    must_tell: bool
    ordered: float | None = None
    began: float | None = None
    schedulers: int = 0
    volumes: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """Those of the targets when the fault was ordered."""
    definitions: dict = field(default_factory=dict)
    """Those of the services when the fault was ordered. An update can overtake the order."""
    hit: dict[object, set[str]] = field(default_factory=dict)
    """By service, the instances that its fault has reached."""
    read_at: float | None = None

    @property
    def says_undone(self) -> bool:
        findings = {each.check: each.passed for each in self.run.findings}
        return findings.get(DrillCheck.UNDONE, not self.run.is_running)

    @property
    def gave_up(self) -> bool:
        """Whether the drill leaves its fault to the operator, or went with its service."""
        return self.service.uninstalling or any(
            f.check is DrillCheck.UNDONE for f in self.run.failures
        )


class MachinesAtTheOrder(Machines):
    """The step that orders a failover also takes the instance off its host in the records."""

    def __init__(self, service, targets) -> None:
        super().__init__(service)
        self._targets = targets

    def _instances_on(self, hosts: set[str]) -> set[str]:
        hit = {place.instance for place in self._targets if place.host in hosts}
        return super()._instances_on(hosts) | hit


class DrillJudge:
    """`told` are the drills of which a receiver has got a marked notification. `named` are the
    only copies that operators have named, by drill. `counts` says how runs have ended."""

    def __init__(self, site) -> None:
        self._site, self._world, self._clock = site, site.world, site.clock
        self.runs: dict[str, Truth] = {}
        self.told: set[str] = set()
        self.counts = site.world.judge.counts
        self._named: dict[str, frozenset[str]] = {}
        self._decided: dict[str, tuple[float, list[str]]] = {}
        self._heard: dict[tuple[int, str], dict[int, tuple]] = {}
        self._read_with: dict[str, dict[int, tuple]] = {}
        self._is_calm = True

    def _violate(self, rule: str, truth: Truth, text: str) -> None:
        if self._world.judge.only is None:  # all rules of drills follow the records
            self._world.judge.violate(rule, f"{truth.run.name} ({truth.run.id}) {text}")

    def _running(self) -> list[Truth]:
        running = (each for each in self.runs.values() if each.run.is_running)
        return [each for each in running if not each.service.uninstalling]

    def none_runs(self) -> bool:
        return not self._running()

    def is_calm_drill(self) -> bool:
        return any(not each.disturbed and each.run.name != "watch" for each in self._running())

    def disturb(self, for_good: bool = True) -> None:
        """Something else goes wrong, or an operator stops the drill."""
        self._is_calm &= not for_good
        for each in self._running():
            each.disturbed = True

    # -- what schedulers decide and send ----------------------------------------------------------

    def decided(self, framework, events, effects) -> None:
        """A core has taken a step. Nothing of it is stored yet."""
        orders = {each.id: each for each in events if isinstance(each, od.RunDrill)}
        for event in (each for each in events if isinstance(each, ev.DrillReported)):
            heard = self._heard.setdefault((id(framework), event.report.drill), {})
            for number, job in event.report.jobs.items():
                heard[number] = max(job.stretches, heard.get(number, ()), key=_last_number)
        for effect in effects:
            if isinstance(effect, ef.Reply) and effect.id in orders and "drill" in effect.body:
                self._named[effect.body["drill"]] = frozenset(orders[effect.id].only_copy)
            elif isinstance(effect, ef.Write) and effect.data is not None:
                truth = self.runs.get(split_path(effect.path)[1].removeprefix(DRILLS_FOLDER))
                if truth and framework is self._world.newest.framework:
                    self._to_be_stored(framework, truth, DRILL_RUN_CODEC.from_json(effect.data))

    def _to_be_stored(self, framework, truth: Truth, run: DrillRun) -> None:
        if truth.run.ordered_at is None and run.ordered_at is not None:
            for name in run.instances if run.spec.fault is Fault.FAIL_OVER_VOLUME else ():
                truth.service.judge.failovers.ordered[name] = self._clock.now  # as by an operator
                truth.service.judge.plans.overruled.add(name)
            self._decided[run.id] = self._clock.now, list(self._wrong(framework, truth))
        if truth.run.lost is None and run.lost is not None:
            self._read_with[run.id] = dict(self._heard.get((id(framework), run.id), {}))

    def _wrong(self, framework, truth: Truth):
        """Yield what a scheduler can know to be wrong in the services that the drill concerns."""
        views = framework.view(self._world.newest.engine.now()).services
        of_all = truth.run.spec.fault in OF_THE_FRAMEWORK
        for service in self._site.world.services if truth.run.spec.fault is not Fault.WATCH else ():
            view = views.get(service.spec.name)
            if view is None or not (of_all or service is truth.service):
                continue
            machines = MachinesAtTheOrder(
                service, truth.run.targets if service is truth.service else ()
            )
            yield from (each.text for each in machines.broken(view.service) if not each.seconds)
            found = [each for each in all_conditions(view) if not each.code.startswith("drill-")]
            if truth.run.spec.fault is Fault.FAIL_OVER_VOLUME:  # this very step has taken them down
                own = [("instance-down", (name,)) for name in truth.run.instances]
                found = [each for each in found if (each.code, tuple(each.instances)) not in own]
            yield from (each.text for each in found if each.severity > INFO)

    def ordered(self, id_: str, is_fault: bool) -> None:
        """An order of that drill has left its scheduler."""
        truth = self.runs.get(id_)
        if truth is None or (is_fault and truth.run.ordered_at is None):
            self._world.judge.violate("STORED", f"an order of {id_} is sent before it is stored")
        elif is_fault:  # it may come minutes after the operator's first try
            for part in self._world.parts:
                part.happens(f"run_{truth.run.name}", 0)

    # -- what happens -----------------------------------------------------------------------------

    def _in_effect(self) -> set[str]:
        executors = self._site.executors.values()
        caused = {each.order.drill for executor in executors for each in executor.in_effect()}
        return caused | self._site.keepers.in_effect.keys()

    def begins(self, id_: str, executors) -> None:
        """A fault of the drill takes effect, and hits these executors."""
        if (truth := self.runs.get(id_)) is None:
            return
        truth.began = self._clock.now if truth.began is None else truth.began
        for each in self._world.services:
            each.faultless = False
        if any(map(self._holds, filter(None, map(self.runs.get, self._in_effect() - {id_})))):
            self._violate("ONE", truth, "begins while the fault of another drill holds")
        if truth.says_undone and not truth.gave_up:
            self._violate("UNDONE", truth, "says that it is over, and then a fault begins")
        for executor in executors:
            if any(task.alive for task in executor.tasks.values()):
                service = self._site.world.service_of(executor.id)
                truth.hit.setdefault(service, set()).add(executor.pod)
        for service, names in truth.hit.items():
            self._judge_the_loss(truth, service, names)

    def _judge_the_loss(self, truth: Truth, service, names: set[str]) -> None:
        for pod in truth.definitions.get(service, service.target).pods:
            hit = sorted(name for name in names if type_of(name) == pod.type)
            if len(hit) > pod.max_unavailable:
                self._violate("BUDGET", truth, f"takes {hit} down at once")
            least = pod.min_serving_copies
            is_only = pod.keeps_data and (least is None or pod.count - len(hit) < least)
            if is_only and (
                unnamed := set(hit) - (truth.named if service is truth.service else set())
            ):
                self._violate("ONLY", truth, f"hits {sorted(unnamed)}, which nobody has named")

    def _holds(self, truth: Truth) -> bool:
        """Return whether a fault in effect still counts. An instance that was given up does not."""
        pods = truth.service.judge.plans.pods
        known = {task.id for pod in pods.values() for task in pod.tasks if not task.dead}
        tasks = [
            task.id
            for executor in self._site.executors.values()
            for fault in executor.in_effect()
            if fault.order.drill == truth.run.id
            for task in fault.tasks
        ]
        is_kept = truth.run.id in self._site.keepers.in_effect or not known.isdisjoint(tasks)
        return is_kept and not truth.gave_up

    def look(self) -> None:
        """Each second."""
        keepers = self._site.keepers
        if self._world.judge.only is not None:
            self.runs.clear()  # they were those of other records
        for truth in (each for each in self._running() if not each.disturbed):
            run = truth.run
            most = (run.spec.seconds or USUAL_SECONDS) + UNDO_SECONDS
            is_long = truth.ordered is not None and self._clock.now > truth.ordered + most
            if is_long and run.phase is DrillPhase.FAULT and run.name not in OPEN_ENDED:
                self._violate("ENDS", truth, f"is still at its fault after {most} s")
        for truth in filter(None, map(self.runs.get, sorted(self._in_effect()))):
            seconds = truth.run.spec.seconds or USUAL_SECONDS
            deadline = truth.ordered + seconds
            if truth.run.id in keepers.in_effect:
                deadline = truth.began + seconds + UNDO_SECONDS
            if self._clock.now > deadline + 0.01 and truth.run.id not in keepers.delayed:
                self._violate("DEADLINE", truth, f"has a fault that outlasts its {seconds} s")

    def reads(self, id_: str) -> None:
        if (truth := self.runs.get(id_)) is not None and truth.run.lost is None:
            truth.read_at = self._clock.now

    # -- what is stored ---------------------------------------------------------------------------

    def stored(self, service, writes, pods_before) -> None:
        for path, data in writes:
            if path.startswith(DRILLS_FOLDER) and data is not None:
                self._stored(service, DRILL_RUN_CODEC.from_json(data))
        for truth in filter(None, map(self.runs.get, sorted(self._in_effect()))):
            if service in truth.hit and self._holds(truth):
                self._judge_stops(truth, service, pods_before)

    def _stored(self, service, run: DrillRun) -> None:
        self._world.reached(run.phase, Reached(delay=lambda pick: DELAYS[pick // 1000 % 5]))
        if self._world.judge.only is not None:
            return
        truth = self.runs.get(run.id)
        was_running = truth is None or truth.run.is_running
        truth = truth or self._new(service, run)
        truth.run = run
        if truth.ordered is None and run.ordered_at is not None:
            self._orders_its_fault(truth)
        if was_running and truth.says_undone and self._holds(truth):
            self._violate("UNDONE", truth, "says that its fault is over, which still holds")
        if was_running and not run.is_running:
            self._judge_the_verdict(truth)

    def _new(self, service, run: DrillRun) -> Truth:
        drills, others = service.target.drills, self._running()
        named = {*self._named.get(run.id, ()), *(drills.only_copy if drills else ())}
        must_tell = bool(drills and drills.notification) and run.spec.fault not in UNTOLD
        truth = self.runs[run.id] = Truth(
            service, run, not self._is_calm, frozenset(named), must_tell
        )
        if others:
            self._violate("ONE", truth, f"begins while {others[0].run.name} is under way")
        if run.id not in self._named:
            first, last = OPEN.get(service.drills.shape.hours, (0.0, -1e9))
            scheduler = self._world.newest
            is_open = first - SKEW_SECONDS <= scheduler.decided_at <= last + SKEW_SECONDS
            if not is_open and scheduler.clock_is_right:
                self._violate("HOURS", truth, "begins unasked, outside the schedule's hours")
        return truth

    def _orders_its_fault(self, truth: Truth) -> None:
        service, run = truth.service, truth.run
        truth.ordered, wrong = self._decided[run.id]
        truth.definitions = {each: each.target for each in self._site.world.services}
        truth.schedulers = len(self._world.schedulers)
        truth.volumes = {name: _volumes(service, name) for name in run.instances}
        if wrong:
            self._violate("QUIET", truth, f"orders its fault, although {wrong[0]}")
        if service.target.drills is None:
            self._violate("ENABLED", truth, "orders its fault, although drills are off")
        for name in run.instances if run.spec.fault is Fault.LOSE_DISK else ():
            service.judge.recovery.ordered.add(name)

    def _judge_stops(self, truth: Truth, service, before) -> None:
        plans = service.judge.plans
        for name, pod in plans.pods.items():
            former = before.get(name)
            if former is None or former is pod or name in {*truth.hit[service], *plans.overruled}:
                continue
            calm = {t.id for t in former.tasks if t.running and t.ready and not t.stop_cause}
            stops = [t for t in pod.tasks if t.id in calm and t.stop_cause and t.live and t.ready]
            if any(task.stop_cause.code in VOLUNTARY for task in stops):
                self._violate("STILL", truth, f"has a fault in effect, and {name} is stopped")

    # -- verdicts ---------------------------------------------------------------------------------

    def _judge_the_verdict(self, truth: Truth) -> None:
        run, store = truth.run, truth.service.drills.store
        self.counts[f"{run.name} {run.result}"] += 1
        stretches = [each for of_job in self._read_with.get(run.id, {}).values() for each in of_job]
        stretches += [each for writer in run.writers for each in writer.acknowledged]
        reported = {(run.id, number) for number in _numbers(stretches)}
        read_at = self._clock.now if truth.read_at is None else truth.read_at
        missing = sorted(e[1] for e in reported if store.lost.get(e, read_at + 1) <= read_at)
        has_read = run.result is DrillResult.PASSED or run.lost is not None
        if missing and has_read and not run.lost:
            self._violate("DATA", truth, f"is {run.result} without a loss, and {missing} are lost")
        if run.lost and run.result is not DrillResult.FAILED:
            self._violate("DATA", truth, f"has lost writes, and is {run.result}")
        named = [(run.id, number) for number in _numbers(run.lost or ())]
        if wrong := [entry[1] for entry in named if entry not in store.lost]:
            self._violate("NAMED", truth, f"names {wrong[:5]}: not acknowledged, or not lost")
        if run.result is DrillResult.PASSED:
            self._judge_the_proof(truth)
        elif not truth.disturbed and self._is_sound(truth) and not missing:
            why = run.failures[0].text if run.failures else run.stopped
            self._violate("FAIR", truth, f"of a sound service is {run.result}: {why}")

    def _is_sound(self, truth: Truth) -> bool:
        """Return whether the drill has to pass. A fault of seconds may go unnoticed."""
        shape, run = truth.service.drills.shape, truth.run
        is_refused = shape.check and run.result is DrillResult.STOPPED
        is_short = 0 < run.spec.seconds < 20 and run.spec.fault is not Fault.WATCH
        in_one_zone = run.spec.fault is Fault.TAKE_ZONE_OUT and _is_crowded(truth.service, run)
        # The pod `web` has no check, so nothing can show that its task is frozen.
        is_unchecked = run.spec.fault is Fault.FREEZE_TASK and run.instances == ("web-0",)
        is_unseen = is_unchecked and [each.check for each in run.failures] == ["noticed"]
        return self._site.has_route and not (is_refused or is_short or in_one_zone or is_unseen)

    def _judge_the_proof(self, truth: Truth) -> None:
        run, fault = truth.run, truth.run.spec.fault
        if truth.must_tell and run.id not in self.told:
            self._violate("TOLD", truth, "has passed, and nobody was told")
        if fault in (Fault.MOVE_INSTANCE, Fault.LOSE_DISK):
            left = {r.pod for r in truth.service.newest.ledger.retired.values()}
            kept = [
                n for n, had in truth.volumes.items() if had and _volumes(truth.service, n) == had
            ]
            happened = not set(kept) - (left if truth.disturbed else set())
        elif fault is Fault.RESTORE_BACKUP:
            ended = filter(re.compile(r"  verify of \S+ ends with 0").search, truth.service.trace)
            happened = any(float(line.split()[0]) > truth.ordered for line in ended)
        elif fault is Fault.FAIL_OVER_SCHEDULER:
            happened = len(self._world.schedulers) > truth.schedulers
        elif truth.began is None and fault is not Fault.WATCH:  # its tasks may have died anyway
            targets = run.targets
            if fault is Fault.FAIL_OVER_VOLUME:  # a frozen host keeps the former task, fenced
                targets = [each for each in targets if not _runs_elsewhere(truth.service, each)]
            tasks = (self._world._task(id_) for place in targets for id_ in place.task_ids)
            happened = bool(run.targets) and not any(task and task.alive for task in tasks)
        else:
            happened = True
        if not happened:
            self._violate("PROVEN", truth, "has passed, and its fault has not happened")


def _runs_elsewhere(service, target) -> bool:
    places = Machines(service).running().get(target.instance, ())
    return any(agent.hostname != target.host for agent, _ in places)


def _is_crowded(service, run: DrillRun) -> bool:
    """Return whether the drill's zone has more instances of a pod than may be down."""
    places = Machines(service).running()
    there = Counter(type_of(name) for name, its in places.items() if its[0][0].zone == run.zone)
    return any(there[pod.type] > pod.max_unavailable for pod in service.target.pods)


def _last_number(stretches) -> int:
    return stretches[-1].last if stretches else 0


def _numbers(stretches):
    return (number for each in stretches for number in range(each.first, each.last + 1))


def _volumes(service, name: str) -> tuple[str, ...]:
    pod = service.judge.plans.pods.get(name)
    return tuple(each.id for each in pod.reservation.volumes) if pod and pod.reservation else ()
