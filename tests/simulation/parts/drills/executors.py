"""What executors do for drills, by contract/drill.py. Each has a clock of its own."""

from dataclasses import dataclass, field

from holdfast_executor.contract import drill
from holdfast_executor.contract.volume_use import VolumeUse
from holdfast_executor.drills.numbers import Numbers
from tests.simulation.machine import Task
from tests.simulation.parts.moves.data import volumes_of

WRITES_AT_ONCE = 4
"""A writer makes so many each second, and reports then."""
UNREADY_SECONDS = 10.0
"""So long after a freeze the readiness check has failed."""


@dataclass
class Caused:
    order: drill.Fault
    tasks: list[Task]
    until: float
    state: drill.FaultState


@dataclass
class Job:
    order: drill.Job
    state: drill.JobState
    wrote: bool = False


@dataclass
class Work:
    faults: dict[str, Caused] = field(default_factory=dict)
    jobs: dict[int, Job] = field(default_factory=dict)


class DrillExecutor:
    """The side of one executor that drills talk to."""

    def __init__(self, site, agent, executor) -> None:
        self._site, self._clock = site, site.clock
        self.agent, self.executor = agent, executor
        self._service = site.world.service_of(executor.id)
        self._offset = self._clock.between(1.0, 1e6)
        self._drills: dict[str, Work] = {}
        self._unready: list[Task] = []

    @property
    def lives(self) -> bool:
        here = self.agent.executors.get(self.executor.id) is self.executor
        return here or any(each is self.executor for each in self.agent.orphans)

    @property
    def _now(self) -> float:
        return self._clock.now + self._offset

    def in_effect(self) -> list[Caused]:
        faults = (each for work in self._drills.values() for each in work.faults.values())
        lasting = (each for each in faults if each.state.ended is None)
        return [each for each in lasting if self.lives and all(t.alive for t in each.tasks)]

    def on_order(self, order: drill.Order) -> None:
        work = self._drills.setdefault(order.drill, Work())
        if isinstance(order, drill.Fault):
            self._on_fault(work, order)
        elif isinstance(order, drill.Job):
            self._on_job(work, order)
        if self.lives:
            self._report(order.drill)

    def tick(self) -> None:
        for id_, work in self._drills.items():
            faults = [each for each in work.faults.values() if each.state.ended is None]
            jobs = [each for each in work.jobs.values() if not each.state.ended]
            for fault in faults:
                self._follow(fault)
            for job in jobs:
                self._work(job)
            if faults or jobs:
                self._report(id_)

    def _report(self, id_: str) -> None:
        work = self._drills[id_]
        faults = {name: each.state for name, each in work.faults.items()}
        jobs = {number: each.state for number, each in work.jobs.items()}
        if self.executor.id in self.agent.executors:
            self._site.report(self, drill.Report(id_, self._now, faults, jobs))

    def _running(self, ids) -> list[Task]:
        return [task for task in self.executor.tasks.values() if task.id in ids and task.alive]

    # -- faults -----------------------------------------------------------------------------------

    def _on_fault(self, work: Work, order: drill.Fault) -> None:
        if (known := work.faults.get(order.id)) is not None:
            known.until = min(known.until, order.until)
            self._follow(known)
            return
        lasts, tasks = order.kind in (drill.FREEZE, drill.FILL), self._running(order.task_ids)
        fault = work.faults[order.id] = Caused(order, tasks, order.until, drill.FaultState())
        if order.until <= 0:
            fault.state = drill.FaultState(ended=self._now)
        elif self._now > order.begin_by or (lasts and self._now >= order.until):
            fault.state = drill.FaultState(None, self._now, "the order came too late")
        elif not tasks:
            fault.state = drill.FaultState(None, self._now, "its tasks do not run")
        else:
            fault.state = drill.FaultState(self._now)
            self._service.log(f"{self.executor.pod}: the fault {order.kind} begins")
            self._site.judge.begins(order.drill, [self.executor])
            if lasts:
                self._clock.after(order.until - self._now + 1e-6, lambda: self._on_time(fault))
            self._cause(fault)

    def _cause(self, fault: Caused) -> None:
        order = fault.order
        if order.kind == drill.EXIT:
            self._report(order.drill)
            self.agent.end_executor(self.executor)
        elif order.kind == drill.KILL:
            fault.state = fault.state._replace(ended=self._now)
            for task in fault.tasks:
                task.alive = False
            self.tick()  # the last report leaves before the status
            for task in fault.tasks:
                self.agent.end_task(task, "TASK_FAILED")
        elif order.kind == drill.FILL:
            self._measure(float(order.percent))

    def _on_time(self, fault: Caused) -> None:
        if self.lives and fault.state.ended is None:
            self._follow(fault)
            self._report(fault.order.drill)

    def _follow(self, fault: Caused) -> None:
        if fault.state.ended is not None:
            return
        is_known = self.executor.id in self.agent.executors
        is_long = self._now >= fault.state.began + UNREADY_SECONDS
        if self._now >= fault.until or not all(task.alive for task in fault.tasks):
            fault.state = fault.state._replace(ended=self._now)
            self._service.log(f"{self.executor.pod}: the fault {fault.order.kind} ends")
            if fault.order.kind == drill.FILL:
                self._measure(0.0)
            for task in self._unready:
                self._service.judge.plans.lagging.discard(task.id)
                if task.alive and is_known:
                    self.agent.lag(task, False)
            self._unready = []
        elif fault.order.kind == drill.FREEZE and is_known and is_long and not self._unready:
            self._unready = [task for task in fault.tasks if task.ready]
            for task in self._unready:
                self._service.judge.plans.lagging.add(task.id)
                self.agent.lag(task, True)

    def _measure(self, percent: float) -> None:
        held = self._service.judge.plans.pods.get(self.executor.pod)
        sizes = (
            {v.id: v.size_mb for v in held.reservation.volumes} if held and held.reservation else {}
        )
        for volume in held.replicated_volume_ids if held else ():
            sizes[volume] = self._service.newest.ledger.replicated.volumes[volume].size_mb
        volume = volumes_of(self.executor)[0]
        use = VolumeUse(sizes.get(volume, 100) * percent / 100, 9000.0, 5000.0)
        self.agent.reports.use[volume] = use
        self.agent._report(self.executor)

    def ended(self) -> None:
        """Its process is gone, and with it what filled its volume."""
        faults = (each for work in self._drills.values() for each in work.faults.values())
        if any(f.order.kind == drill.FILL and f.state.ended is None for f in faults):
            self.agent.reports.use.pop(volumes_of(self.executor)[0], None)

    # -- jobs -------------------------------------------------------------------------------------

    def _on_job(self, work: Work, order: drill.Job) -> None:
        if (job := work.jobs.get(order.number)) is None:
            job = work.jobs[order.number] = Job(order, drill.JobState(until=order.until))
            if order.until > 0 and not order.cmd:
                self._end(job, "the order has no command")
        elif job.state.until > 0:
            job.state = job.state._replace(until=order.until)
        self._end_if_over(job)

    def _end(self, job: Job, failure: str = "", **more) -> None:
        job.state = job.state._replace(ended=True, failure=failure or job.state.failure, **more)

    def _end_if_over(self, job: Job) -> bool:
        if job.state.ended:
            return True
        if not self._running([job.order.task_id]):
            self._end(job, "its task has ended")
        elif self._now >= job.state.until:
            self._end(job, "" if job.order.action == drill.WRITE else "its time is over")
        return job.state.ended

    def _work(self, job: Job) -> None:
        if self._end_if_over(job):
            return
        store, id_, is_cut = self._service.drills.store, job.order.drill, self.agent.cut
        if job.order.action == drill.WRITE:
            self._write(job)
        elif job.order.action == drill.CLEAN:
            self._end(job, "" if not is_cut and store.clean() else "no leader")
        elif is_cut or (found := store.read(id_)) is None:
            self._end(job, "no leader")
        else:
            self._site.judge.reads(id_)
            self._end(job, found=as_ranges(found))

    def _write(self, job: Job) -> None:
        state, now = job.state, self._now
        first = (state.attempted or job.order.number * drill.NUMBERS_OF_A_JOB) + 1
        last, stretches = first + WRITES_AT_ONCE - 1, state.stretches
        entries = [(job.order.drill, number) for number in range(first, last + 1)]
        if self.agent.cut or not self._service.drills.store.write(entries):
            job.state, job.wrote = state._replace(attempted=first, failure="no leader"), False
            return
        if job.wrote:
            stretches = (*stretches[:-1], stretches[-1]._replace(last=last, ended=now))
        else:
            stretches = (*stretches, drill.Stretch(first, last, now, now))
        job.state, job.wrote = state._replace(attempted=last, stretches=stretches), True


def as_ranges(numbers):
    """Return the numbers as ascending ranges, as an executor reports them."""
    found = Numbers()
    for number in numbers:
        found.add(number)
    return found.ranges(len(numbers))
