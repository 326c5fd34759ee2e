"""An agent whose servers write data, and whose backup tasks run the real steps."""

import signal
from typing import Any

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core.launch.backup import work_of
from holdfast_executor.process import describe_exit
from tests.simulation.agent import Agent
from tests.simulation.machine import Executor, Task
from tests.simulation.parts.backups.job import Container, Defect, Job
from tests.simulation.parts.moves.data import volumes_of

SERVER = "server"
"""The name of the task that has the data."""

MEMORY_LIMIT = "Memory limit exceeded: Requested: 416MB Maximum Used: 416MB"
"""The words of Mesos (isolators/cgroups/subsystems/memory.cpp)."""


class BackupAgent(Agent):
    """`skew` is the error of its clock, in seconds."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.skew = 0.0
        self._jobs: dict[str, Job] = {}
        self._message = ""

    def _started(self, task: Task) -> None:
        if not self._runs(task):
            return
        executor, work = self.executors[task.executor_id], work_of(task.command)
        if work is None:
            if is_server(task):
                self.world.backups.server_starts(task, executor)
            elif task.info["name"] == f"{task.pod}-init":
                self.world.backups.preparation_starts(task, executor)
            super()._started(task)
            return
        self._update(task, "TASK_RUNNING")
        content = self.world.backups.site.data.on(volumes_of(executor)[0])
        job = Job(self.world.backups.site, work, content, _Container(self, executor, task))
        self._jobs[task.id] = job
        self.world.backups.job_starts(job, task)

    def kill(self, task_id: str) -> None:
        if (job := self._jobs.get(task_id)) is not None:
            job.told_to_end = min(job.told_to_end, self._clock.now)
        super().kill(task_id)

    def _killed(self, task: Task) -> None:
        job = self._jobs.get(task.id)
        if job is not None and job.alive and job.process.frozen:
            job.process.kill_when_it_thaws(lambda: self._killed(task))
            return
        self._message = f"killed on request; {describe_exit(FailureCode.STOPPED)}" if job else ""
        if is_server(task):
            self.world.backups.site.cut_short.discard(task.pod)
            if self.world.backups.site.defect(task.pod) is Defect.OUTLAST_GRACE:
                self.world.backups.site.cut_short.add(task.pod)
                self._message = f"killed on request; {describe_exit(-signal.SIGKILL)}"
        super()._killed(task)
        self._message = ""

    def exited(self, task: Task, code: int, line: str) -> None:
        """The program of a backup's task has ended, and its executor says so."""
        if not self._runs(task):
            return
        self._message = f"{describe_exit(code)}: {line}"
        self.end_task(task, "TASK_FAILED" if code else "TASK_FINISHED")
        self._message = ""
        if not code:
            self._watch.task_at_goal(task)

    def end_jobs(self) -> None:
        """Somebody kills the programs of backups and restores that run here."""
        for id_, job in self._jobs.items():
            if job.alive and not job.process.frozen and id_ in self.tasks:
                self.exited(self.tasks[id_], -signal.SIGKILL, "")

    def exceed_memory(self, executor: Executor) -> None:
        """Mesos ends the whole container, whichever process has taken the memory."""
        if self.executors.get(executor.id) is executor:
            self._message = MEMORY_LIMIT
            self.end_executor(executor, "REASON_CONTAINER_LIMITATION_MEMORY")
            self._message = ""

    def _update(self, task: Task, *arguments: Any, **more: Any) -> None:
        super()._update(task, *arguments, **more)
        if self._message:  # the update arrives in a later event
            task.updates[-1]["message"] = self._message


def is_server(task: Task) -> bool:
    return task.info.get("name") == f"{task.pod}-{SERVER}"


class _Container(Container):
    def __init__(self, agent: BackupAgent, executor: Executor, task: Task) -> None:
        self.installation = agent.world.backups.installation
        self._agent = agent
        self._executor = executor
        self._task = task

    @property
    def skew(self) -> float:
        return self._agent.skew

    def lives(self) -> bool:
        known = self._agent.executors.get(self._executor.id) is self._executor
        return self._task.alive and (known or self._executor in self._agent.orphans)

    def serves(self) -> bool:
        return any(task.alive and is_server(task) for task in self._executor.tasks.values())

    def can_write(self) -> bool:
        return self._agent.world.storage is None or not self._agent.is_fenced(self._executor)

    def exceed_memory(self) -> None:
        self._agent.world.backups.job_ends_container(self._agent._jobs[self._task.id])
        self._agent.exceed_memory(self._executor)

    def ended(self, job: Job, code: int, line: str) -> None:
        self._agent.world.backups.job_ended(job, line)
        self._agent.exited(self._task, code, line)
