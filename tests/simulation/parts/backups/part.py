"""Servers write data, and a repository has its backups."""

from collections.abc import Callable, Mapping
from dataclasses import replace

from holdfast.agent.backup.rules.work import Mode
from holdfast.core import operator_commands as od
from holdfast.core.records.encode import retired_from_json
from holdfast.core.records.pods import Pod
from holdfast.service.model import ServiceSpec
from holdfast.state.store import Writes
from tests.simulation.faults import host_of
from tests.simulation.machine import Executor, Task
from tests.simulation.part import Part
from tests.simulation.parts.backups.agent import BackupAgent
from tests.simulation.parts.backups.condition_judge import OF_RUNS, BackupConditionJudge
from tests.simulation.parts.backups.data import Content
from tests.simulation.parts.backups.faults import OF_BACKUPS
from tests.simulation.parts.backups.job import Container, Defect, Job, Site
from tests.simulation.parts.backups.operator import Operator
from tests.simulation.parts.backups.repository import PASSWORD, Storage
from tests.simulation.parts.backups.repository_judge import RepositoryJudge
from tests.simulation.parts.backups.restore_judge import RestoreJudge
from tests.simulation.parts.backups.run_judge import RunJudge
from tests.simulation.parts.backups.services import (
    POD,
    TIMEOUT,
    Kind,
    Settings,
    with_settings,
)
from tests.simulation.parts.backups.stop_judge import RECOVERY_SECONDS, StopJudge, volume_of
from tests.simulation.parts.moves.data import volumes_of
from tests.simulation.parts.replicated.judge import id_of
from tests.simulation.scheduler import Scheduler
from tests.simulation.world import Reached

LOOK_SECONDS = 5.0
KILL_SECONDS = 4.0
"""So long after a restore was typed, the agent has the order to kill a backup."""


class BackupScheduler(Scheduler):
    def _tick_seconds(self) -> float:
        return min(8.0, super()._tick_seconds())


class Backups(Part):
    """`calm_since` is the end of the last fault of anything but the repository and the commands of
    svc.yml. `define` makes the service with other settings of the present one."""

    name = "backups"
    faults, moments = OF_BACKUPS, tuple(mode.value for mode in Mode)
    agent_layer, scheduler_layer = BackupAgent, BackupScheduler
    conditions_layer, causes = BackupConditionJudge, OF_RUNS
    falls_silent = False

    def __init__(
        self,
        settings: Settings,
        define: Callable[[ServiceSpec, Settings], ServiceSpec] = with_settings,
    ) -> None:
        self._settings, self._define = settings, define

    @property
    def settings(self) -> Settings:
        """Those that the operator wants. Any part may have changed the count."""
        return replace(self._settings, count=self.world.target.pod(POD).count)

    def begin(self) -> None:
        self.site = Site(Storage(self.clock), members={f"{POD}-{self.world.seed // 4 % 3}"})
        self.calm_since = -RECOVERY_SECONDS
        self.operator = Operator(self.world)
        self._planned: list[tuple[int, float, Callable[[], None]]] = []
        self._retired: set[str] = set()
        self._hanging: list[str] = []
        violate, note, now = self.judge.violate, self.seen.add, lambda: self.clock.now
        self.repository = RepositoryJudge(self.site.storage, violate, note)
        self.repository.is_in_use, self.repository.is_whole_run = (
            self._is_in_use,
            self._is_whole_run,
        )
        self.restores = RestoreJudge(self.settings.kind, self.repository.made, violate, note)
        self.stops = StopJudge(self.site.jobs, self._serves, now, violate, note)
        self.runs = RunJudge(self.repository.made, now, violate, note)
        self.clock.after(0.0, self._look)

    @property
    def installation(self) -> str:
        return self.world.master.allocator.framework_id or ""

    @property
    def pods(self) -> Mapping[str, Pod]:
        """The instances as they are stored."""
        return self.judge.plans.pods

    @property
    def is_together(self) -> bool:
        """Whether all instances are restored at once."""
        return self.settings.kind in (Kind.SHARDS, Kind.COPIES)

    def content_of(self, name: str) -> Content | None:
        volume = volume_of(self.pods[name]) if name in self.pods else ""
        return self.site.data.on(volume) if volume else None

    def change(self, **changes: object) -> None:
        """The operator restarts the scheduler with another svc.yml."""
        settings = replace(self.settings, **changes)
        if settings != self.settings:
            self._settings = settings
            self.calm_since = self.clock.now
            self.log(f"operator: svc.yml gets {changes}")
            self.world.update_to(self._define(self.world.target, settings))

    def during_next_job(self, seconds: float, action: Callable[[], None], skip: int) -> None:
        """Do it so long after the begin of the next job, or of a later one."""
        self._planned.append((skip, seconds, action))

    # -- what the judges are told -----------------------------------------------------------------

    def happens(self, kind: str, pick: int) -> None:
        if kind not in OF_BACKUPS:
            self.calm_since = max(self.calm_since, self.clock.now)

    def ordered(self, verb, target, fields, answer) -> None:
        self.operator.ordered(verb, target, answer)
        if verb is od.CommandVerb.PLAN_RESTART and fields["step"]:
            self.restores.restarted_steps.add(fields["step"])

    def storing(self, writes: Writes) -> None:
        self._for_restore = set()
        for path, data in writes:  # a restore takes effect long after its command
            if path.startswith("retired/") and data and data["reason"]["code"] == "from_backup":
                retired = retired_from_json(data)
                self._given_up_for_restore(path, retired.pod)
                self._for_restore.add(volume_of(retired.former_record))

    def stored(self, writes: Writes, before) -> None:
        self.restores.stored(before, self.pods)
        self.stops.stored(before, self.pods, self._for_restore)
        self.runs.stored(writes, self.world.newest.decided_at)

    def _given_up_for_restore(self, path: str, name: str) -> None:
        if path not in self._retired:
            self._retired.add(path)
            self.world._get_other_data("", name)

    def _is_whole_run(self, job: Job) -> bool:
        told = all((name, job.work.run) in self.runs.told_made for name in self.world.pod_names())
        return told and job.installation == self.installation and self.settings.kind is Kind.SHARDS

    def _is_in_use(self, id_: str, by: Job) -> bool:
        """Other faults may keep the command from the scheduler, or the kill from the agent. A kill
        that has arrived in time takes some seconds, which no scheduler can shorten."""
        typed, answer, scheduler = self.operator.restoring.get(id_, (None, None, None))
        if typed is None or not self.calm_since < typed < self.clock.now - KILL_SECONDS:
            return False
        if by.told_to_end <= typed + KILL_SECONDS:
            self.seen.add("a removal while the kill is under way")
            return False
        sources = (pod.restore_source.snapshot for pod in self.pods.values() if pod.restore_source)
        return (not answer.done() and scheduler is self.world.newest) or id_ in sources

    def _serves(self, id_: str) -> bool:
        return any(a.reachable and id_ in a.tasks and a.tasks[id_].alive for a in self.world.agents)

    def _look(self) -> None:
        if not self._is_calm():
            self.calm_since = self.clock.now + LOOK_SECONDS
        volumes = {id_ for agent in self.world.agents for id_ in agent.volumes}
        pods = self.judge.plans.pods.values()
        volumes -= {volume.id for pod in pods for volume in pod.wrong_volumes}
        moves = self.judge.moves.values() if self.world.moves else ()
        held = {move.pod for move in moves if move.witnesses is not None and not move.wants_target}
        volumes -= {volume.id for pod in pods if pod.name in held for volume in pod.local_volumes}
        if self.world.storage:
            volumes.update(map(id_of, self.world.storage.cluster.images.values()))
        given_back = {pod.name for pod in pods if pod.is_unadopted}
        wanted = [name for name in self.world.pod_names() if name not in given_back]
        self.stops.look(self.calm_since, wanted, volumes)
        self.clock.after(LOOK_SECONDS, self._look)

    def _is_calm(self) -> bool:
        now, faults = self.clock.now, self.world.newest.faults
        return (
            (self.world.newest.listens or now < 2 * LOOK_SECONDS)
            and not faults.calls
            and not (self.world.storage and now <= self.judge.troubled_until)
            and not self.world.master.drop_operations
            and now > max(self.world.records.away_until, self.world.records.slow_until)
            and not self.world.master.schedule.drained
            and not self.world.newest.view.maintenance.cordons
            and all(
                (agent.reachable or now < 2 * LOOK_SECONDS)
                and not (agent.fail_launches or agent.updates.lose or agent.orphans)
                and now > agent.repeats_lost_at
                for agent in self.world.agents
            )
        )

    def server_starts(self, task: Task, executor: Executor) -> None:
        content = self.site.data.on(volumes_of(executor)[0])
        self.restores.server_starts(task.pod, content)
        self.stops.server_starts(task.pod, task.id)
        peers = self.pods if self.settings.kind is Kind.COPIES else ()
        self.site.data.start(content, filter(None, map(self.content_of, peers)))

    def preparation_starts(self, task: Task, executor: Executor) -> None:
        self.restores.preparation_starts(task.pod, volumes_of(executor)[0])

    def job_starts(self, job: Job, task: Task) -> None:
        self.log(f"{job.work.instance} begins to {job.work.mode.value} {job.work.backup_id}")
        contents = {name: self.content_of(name) for name in self.world.pod_names()}
        launched = self.judge._configs[task.config_id].pod(POD).count
        self.restores.parts[job] = {
            name
            for name, content in list(contents.items())[:launched]
            if content is not None and content.used
        }
        if self.settings.kind is Kind.SHARDS and self._has_surplus_server(job, task):
            self.restores.beside_leaving.add(job)
        name = job.work.instance
        self.world.reached(job.work.mode.value, Reached(name, host_of(self.world, name)))
        self.runs.job_starts(job, self.calm_since)
        for skip, seconds, action in self._planned:
            if not skip:
                self.clock.after(seconds, lambda action=action: self.world.is_healed or action())
        self._planned = [(skip - 1, *rest) for skip, *rest in self._planned if skip]

    def _has_surplus_server(self, job: Job, task: Task) -> bool:
        """Whether an instance beyond the job's count has served since before its launch."""
        tasks = [(pod, each) for pod in self.pods.values() for each in pod.tasks]
        launched = next((each.launched_at for _, each in tasks if each.id == task.id), 0.0)
        surplus = (each for pod, each in tasks if pod.index >= job.work.count)
        return any(each.launched_at < launched and self._serves(each.id) for each in surplus)

    def job_ended(self, job: Job, line: str) -> None:
        self.log(f"{job.work.mode.value} of {job.work.instance} ends with {job.code}: {line}")
        self.seen.add(f"{job.work.mode.value} ends with {job.code}")
        self.repository.job_ended(job)
        self.restores.job_ended(job)
        self.stops.job_ended(job)

    def job_ends_container(self, job: Job) -> None:
        self.log(f"{job.work.mode.value} of {job.work.instance} exceeds the memory")
        self.seen.add("a container ended by its backup")
        self.runs.job_ends_container(job)

    # -- the end of a run -------------------------------------------------------------------------

    def heal(self) -> None:
        """The commands of an instance that hang go on doing so, until the others are backed up."""
        site = self.site
        site.storage.faults.clear()
        site.wrong_password_until = 0.0
        for folder in site.storage.folders.values():  # the first may have got the wrong one
            folder.password = PASSWORD
        for job in site.jobs:  # or one that was frozen may still make a folder with it
            job.password = PASSWORD
        hanging = [name for name in self.world.pod_names() if site.defect(name) is Defect.HANG]
        site.defects.clear()
        self._hanging = hanging[:1] if len(self.world.pod_names()) > 1 else []

    def prove(self) -> None:
        """Each instance gets a backup, and each backup is restored."""
        for step in (self._back_up_all, self._restore_all):
            if not self.judge.violations and not self.world.gives_up:
                step()

    def _wait(self, seconds: float, done: Callable[[], bool]) -> bool:
        deadline = self.clock.now + seconds
        while not done() and not self.judge.violations and self.clock.now < deadline:
            self.clock.run_until(self.clock.now + 2.0)
        return bool(done() or self.judge.violations)

    def _restore_since(self, time: float) -> bool:
        return any(job.work.mode is Mode.RESTORE and job.began > time for job in self.site.jobs)

    def _back_up_all(self, again: bool = True) -> None:
        """RUN: the schedule, or else an operator, gets a backup of each healthy instance."""
        since, names = self.clock.now, set(self.world.pod_names()) - set(self._hanging)
        for name in self._hanging:
            self.seen.add("a backup beside an instance that hangs")
            self.site.defects[name] = (Defect.HANG, float("inf"))

        def lacking() -> set[str]:
            made = {
                each.job.work.instance
                for each in self.repository.made.values()
                if each.manifest and each.job.began > since and each.job in self.restores.parts
            }
            return set() if made and self.settings.kind is Kind.COPIES else names - made

        seconds = 3 * TIMEOUT * len(self.world.pod_names()) + 120.0
        if self.calm_since > since - RECOVERY_SECONDS:
            seconds += 2 * RECOVERY_SECONDS
        if not self.operator.relies_on_schedule():
            self.operator.back_up_until_answered()
        earlier = [job for job in self.site.jobs if job.alive]
        done = self._wait(seconds, lambda: not lacking())
        self.site.defects.clear()
        # A host was still in maintenance, a call that began in a fault hung, or a restore began.
        was_late = self.calm_since > since or any(job.troubled for job in earlier)
        if not done and any(pod.wrong_volumes for pod in self.pods.values()):
            # A folder was swapped under a running server, which shows only at its next start.
            self.world._become_whole()
            if not self.judge.violations and not self.world.gives_up:
                self._back_up_all(again)
        elif not done and again and (was_late or self._restore_since(since)):
            self.world._become_whole()
            self._back_up_all(again=False)
        elif not done:
            self.judge.violate("RUN", f"{sorted(lacking())} get no backup in {seconds:.0f} s")
        else:
            # A server may still be stopped for its backup. The operator on call would take that for
            # an outage, and could cancel the backup before the scheduler has heard of its end.
            self._wait(TIMEOUT, self.world._whole)

    def _restore_all(self) -> None:
        """COMPLETE: each backup that is listed, and has all its blocks, gives its data back."""
        jobs, made = {}, self.repository.made
        readable = {id_ for id_, each in made.items() if self.repository.can_read(each)}
        for listed in self.operator.listing().backups:
            work = made[listed.id].job.work
            work = work._replace(mode=Mode.RESTORE, backup_id=listed.id, timeout=0.0)
            jobs[listed.id] = Job(self.site, work, Content("spare"), Container())
        self._wait(TIMEOUT, lambda: all(job.code is not None for job in jobs.values()))
        for id_, job in jobs.items():
            restored = job.code == 0 and tuple(job.content.writes) == made[id_].writes
            is_there = self.repository.exists(made[id_]) and self.repository.can_read(made[id_])
            if not restored and is_there and id_ in readable:
                self.judge.violate("COMPLETE", f"{id_} is listed, and cannot be restored")

    def close(self) -> None:
        for process in (*(job.process for job in self.site.jobs), *self.operator.processes):
            process.kill()
