"""Runs the probe of a drill: the test client that writes, reads back, and cleans up.

A *drill* causes a fault on purpose. To show what clients would see, svc.yml defines a *probe* with
three shell commands: `write` writes consecutive numbers, `read` prints the numbers that the service
has, and `clean` removes them. Executors run these commands beside a task of the service. Each
execution is a *job* with a number. A job that writes is a *writer*.

The scheduler sends a job as a framework message, which may be lost. So it repeats the message until
the executor's *report* shows the job. Each job has an end time by the executor's clock. For a
writer this is a lease that the scheduler renews, so writers stop if no scheduler runs. The end time
0 cancels a job.

The writers are stored in the drill's record, `context.run`, each as a `ProbeWriter`. That has the
writer's executor (`place`), the time of its last report (`heard`), and the *ranges* of consecutive
numbers that the service has acknowledged. A read or clean-up is not stored: after a failover the
next scheduler starts a new job.

Messages to executors are rate-limited by *topic*, which is any key for "the same message".
"""

from collections.abc import Hashable, Sequence
from dataclasses import replace
from itertools import pairwise
from posixpath import basename
from typing import NamedTuple

from holdfast.core.drills.checker import acknowledged_writes
from holdfast.core.drills.context import DrillContext
from holdfast.core.drills.targets import running_executor
from holdfast.core.launch.executor_release import release_of
from holdfast.core.records.drills import DrillExecutor, ProbeWriter, WriteRange
from holdfast.core.records.pods import Pod
from holdfast.mesos.messages import TaskState
from holdfast.service.model import ProbeSpec
from holdfast_executor.contract import drill
from holdfast_executor.contract.features import DRILLS

CONCURRENT_WRITERS = 3
"""How many pod instances write at the same time, at most."""
LEASE_SECONDS = 300.0
"""A writer ends this long after the last renewal of its lease."""
RENEW_SECONDS = 60.0
"""The interval at which a writer's lease is renewed."""
WRITER_RESTART_SECONDS = 5.0
"""The pause before an executor gets another writer. It slows down writers that cannot start."""
JOB_SECONDS = 120.0
"""The time limit of a read or a clean-up."""
CONFIRM_SECONDS = 15.0
"""How long an executor may take to report that a read or clean-up has begun, or has timed out."""

SETTLE_SECONDS = 1.0
"""A write that is acknowledged this soon after an event may have been sent before the event."""
MIN_RECENT_SECONDS = 2.0
"""An acknowledgement counts as recent for this long, or for the probe's timeout if it is longer."""

MAX_RANGES_PER_WRITER = 100
"""Above this number of acknowledged ranges, a writer's closest ranges are joined."""
MAX_RANGES = 2000
"""The drill's record is full at this number of acknowledged ranges, of all writers together."""
MAX_WRITERS = 100
"""The drill's record is full at this number of writers, including the writers that have ended."""


class JobResult(NamedTuple):
    """The result of a read or a clean-up."""

    instance: str
    """The pod instance in which the job ran, or "" if no instance could run it."""
    failure: str
    """The error, or "" after a success."""
    numbers: Sequence[tuple[int, int]] = ()
    """The numbers that a read has printed, as pairs of the first and last number of a range."""


class _RunningJob(NamedTuple):
    """A read or clean-up that has no result yet."""

    number: int
    """The job's number within the drill."""
    executor: DrillExecutor
    """The executor that runs the job."""
    began: float
    """When the scheduler created the job."""


class Probe:
    """The scheduler's control of the probe's jobs, for one drill."""

    def __init__(self, context: DrillContext, spec: ProbeSpec) -> None:
        self._context = context
        self.spec = spec
        """The probe's commands, from the latest definition of the service that had a probe."""
        self._job: _RunningJob | None = None
        """The current read or clean-up. At most one runs at a time."""
        self._sent_variables: dict[int, dict[str, str]] = {}
        """The environment variables that each writer was last sent, by job number."""

    # -- Writers ------------------------------------------------------------------------------

    def collect_reports(self) -> None:
        """Copy the progress of the writers from the executors' reports into the drill's record."""
        context = self._context
        writers = tuple(self._updated_writer(writer) for writer in context.run.writers)
        if writers != context.run.writers:
            context.update_run(writers=writers)

    def _updated_writer(self, writer: ProbeWriter) -> ProbeWriter:
        """Return the writer's record with the content of its executor's newest report."""
        channel = self._context.executors
        executor = writer.place
        has_ended = writer.ended or not self._context.remaining_tasks(executor)
        reported_at = channel.last_report_time(executor)
        state = channel.job_state(executor, writer.job)
        # Without a new report on the job, the only possible change is that its task has ended.
        if state is None or (reported_at == writer.heard and not state.ended):
            return replace(writer, ended=True) if has_ended != writer.ended else writer

        if writer.ended and state.ended and writer.heard:
            # The executor still reports on other jobs. Keep the time at which this writer ended.
            reported_at = writer.heard
        # The report's `stretches` are the acknowledged ranges, with times by the executor's clock.
        ranges = [
            WriteRange(
                first,
                last,
                channel.to_scheduler_time(executor, began),
                channel.to_scheduler_time(executor, ended),
            )
            for first, last, began, ended in state.stretches
        ]
        return replace(
            writer,
            acknowledged=_join_closest_ranges(ranges),
            # Job 3 writes 3000001, 3000002 and so on, so the remainder counts its writes.
            sent=state.attempted % drill.NUMBERS_OF_A_JOB,
            heard=reported_at,
            ended=has_ended or state.ended,
            failure=state.failure,
        )

    def _active_writers(self) -> list[ProbeWriter]:
        """Return the writers that have not ended, and whose task is reachable."""
        writers = self._context.run.writers
        return [writer for writer in writers if not writer.ended and self._is_live(writer.place)]

    def _is_live(self, executor: DrillExecutor) -> bool:
        """Return whether the task beside which the probe runs is neither over nor unreachable."""
        return any(task.live for task in self._context.remaining_tasks(executor))

    def keep_writing(self) -> None:
        """Start missing writers, renew their leases, and record up to when the writes are known."""
        context = self._context
        active_writers = self._active_writers()
        # Without an active writer it is certain that nothing was written until now.
        known_until = max((writer.heard or 0.0 for writer in active_writers), default=context.now)
        context.update_run(observed=max(known_until, context.run.observed or 0.0))
        if not context.view.connected:
            return  # Messages to executors go through the Mesos master.

        self._add_writers(active_writers)
        variables = self._environment()
        for writer in self._active_writers():
            self._start_or_renew(writer, variables)

    def _add_writers(self, active_writers: list[ProbeWriter]) -> None:
        """Add writers to the record, each in another instance, up to `CONCURRENT_WRITERS`."""
        context = self._context
        busy_instances = {writer.place.instance for writer in active_writers}
        free_executors = [
            executor
            for executor in self._usable_executors()
            if executor.instance not in busy_instances and self._is_restart_pause_over(executor)
        ]
        missing_count = max(CONCURRENT_WRITERS - len(active_writers), 0)
        for executor in free_executors[:missing_count]:
            if self.is_record_full:
                return
            if context.executors.ensure_clock_known(executor, context.now):
                writer = ProbeWriter(self._next_job_number(), executor)
                context.update_run(writers=(*context.run.writers, writer))

    def _is_restart_pause_over(self, executor: DrillExecutor) -> bool:
        writers = self._context.run.writers
        report_times = (writer.heard or 0.0 for writer in writers if writer.place == executor)
        return self._context.now - max(report_times, default=0.0) >= WRITER_RESTART_SECONDS

    def _start_or_renew(self, writer: ProbeWriter, variables: dict[str, str]) -> None:
        """Send the writer's job if it is unconfirmed, its lease is old, or a variable changed."""
        context = self._context
        executor = writer.place
        if not context.executors.ensure_clock_known(executor, context.now):
            return
        state = context.executors.job_state(executor, writer.job)
        lease_end = context.executors.to_executor_time(executor, context.now + LEASE_SECONDS)
        # `state.until` is the end of the lease that the executor has.
        if state is None or lease_end - state.until >= RENEW_SECONDS:
            self._send_job(writer.job, executor, drill.WRITE, lease_end, topic="write")
        elif self._sent_variables.get(writer.job) != variables:
            # New values are a new topic, so the rate limit does not hold the message back.
            topic = tuple(variables.values())
            self._send_job(writer.job, executor, drill.WRITE, lease_end, topic)
        self._sent_variables[writer.job] = variables

    def stop_writing(self) -> bool:
        """Cancel all writers. Return whether every reachable writer has sent its final report."""
        for writer in self._context.run.writers:
            if not writer.ended:
                self._send_cancel(writer.job, writer.place, drill.WRITE)
        return not self._active_writers()

    def writes_succeed(self, since: float) -> bool:
        """Return whether a write was acknowledged recently, and was sent after the time `since`."""
        acknowledged = acknowledged_writes(self._context.run)
        last_write_at = max((writes.ended for writes in acknowledged), default=0.0)
        if last_write_at <= since + SETTLE_SECONDS:
            return False
        return self._context.now - last_write_at <= max(MIN_RECENT_SECONDS, self.spec.timeout)

    @property
    def error_suffix(self) -> str:
        """The writers' latest error, to append to a message about missing writes; or ""."""
        failed_writers = [writer for writer in self._context.run.writers if writer.failure]
        if not failed_writers:
            return ""
        latest = max(failed_writers, key=lambda writer: writer.heard or 0.0)
        return f". The probe in {latest.place.instance} said: {latest.failure}"

    @property
    def is_record_full(self) -> bool:
        """Whether the drill's record has no room for more writers or ranges."""
        writers = self._context.run.writers
        range_count = sum(len(writer.acknowledged) for writer in writers)
        return len(writers) >= MAX_WRITERS or range_count >= MAX_RANGES

    # -- Reads and clean-ups ------------------------------------------------------------------

    def poll_job(self, action: str, attempt: int = 0) -> JobResult | None:
        """Start a read or a clean-up, or poll the running job. Return None until it has ended.

        `action` is READ or CLEAN. `attempt` selects the instance, so a retry runs in another one.
        """
        if self._job is None:
            executors = self._usable_executors()
            if not executors:
                return JobResult("", f"no instance of {self.spec.pod} runs")
            executor = executors[attempt % len(executors)]
            self._job = _RunningJob(self._next_job_number(), executor, self._context.now)

        job = self._job
        state = self._context.executors.job_state(job.executor, job.number)
        result = self._result_of(job, state)
        if result is None:
            self._send_or_ask(job, action, is_confirmed=state is not None)
        else:
            self.cancel_job()
        return result

    def _result_of(self, job: _RunningJob, state: drill.JobState | None) -> JobResult | None:
        """Return the job's result, or None while it may still come. `state` is as last reported."""
        instance = job.executor.instance
        if state is not None and state.ended:
            return JobResult(instance, state.failure, state.found)
        if not self._is_live(job.executor):
            return JobResult(instance, "its task has ended, or is out of reach")
        time_limit = CONFIRM_SECONDS if state is None else CONFIRM_SECONDS + JOB_SECONDS
        if self._context.now - job.began > time_limit:
            return JobResult(instance, "its executor does not answer")
        return None

    def _send_or_ask(self, job: _RunningJob, action: str, is_confirmed: bool) -> None:
        """Send the job until its executor confirms it. After that, ask for reports."""
        context = self._context
        channel = context.executors
        if not channel.ensure_clock_known(job.executor, context.now):
            return
        if is_confirmed:
            # The report of the job's end may have been lost.
            channel.send(job.executor, (job.number, action), drill.Ask(context.run.id), context.now)
        else:
            end_time = channel.to_executor_time(job.executor, job.began + JOB_SECONDS)
            self._send_job(job.number, job.executor, action, end_time, topic=action)

    def cancel_job(self) -> None:
        """Forget the current read or clean-up, and cancel it unless it has ended.

        A clean-up that ran late would remove the writes of the next drill.
        """
        job = self._job
        self._job = None
        if job is None:
            return
        state = self._context.executors.job_state(job.executor, job.number)
        if state is None or not state.ended:
            self._send_cancel(job.number, job.executor, drill.READ)

    # -- Messages to executors ----------------------------------------------------------------

    def _next_job_number(self) -> int:
        """Allocate a job number. The counter is stored, so numbers stay unique after a failover."""
        self._context.update_run(jobs=self._context.run.jobs + 1)
        return self._context.run.jobs

    def _send_job(
        self, number: int, executor: DrillExecutor, action: str, end_time: float, topic: Hashable
    ) -> None:
        """Send a job. `end_time` is by the executor's clock. The rate limit is per `topic`."""
        context = self._context
        spec = self.spec
        shell_commands = {drill.WRITE: spec.write, drill.READ: spec.read, drill.CLEAN: spec.clean}
        job = drill.Job(
            context.run.id,
            number,
            action,
            executor.task_ids[0],
            end_time,
            cmd=shell_commands[action],
            files={basename(file.path): file.content for file in spec.files},
            variables=self._environment(),
            timeout=spec.timeout,
        )
        context.executors.send(executor, (number, topic), job, context.now)

    def _send_cancel(self, number: int, executor: DrillExecutor, action: str) -> None:
        context = self._context
        job = drill.Job(context.run.id, number, action, executor.task_ids[0], until=0.0)
        context.executors.send(executor, (number, "end"), job, context.now)

    def _environment(self) -> dict[str, str]:
        """Return the environment variables from which the probe learns the instances' addresses."""
        ledger = self._context.ledger
        named_addresses = []
        probe_pod_addresses = []
        for name in ledger.instance_names():
            pod = ledger.pods.get(name)
            if pod is None:
                continue
            address = ledger.address_of(pod)
            if not address:
                continue
            named_addresses.append(f"{pod.name}={address}")
            if pod.type == self.spec.pod:
                probe_pod_addresses.append(address)
        return {
            "PROBE_ID": self._context.run.id,
            "PROBE_INSTANCES": ",".join(named_addresses),
            "PROBE_ADDRESSES": ",".join(probe_pod_addresses),
        }

    def _usable_executors(self) -> list[DrillExecutor]:
        """Return the executors that can run the probe, with the best choice first.

        Two executors that the fault spares come first, then the executors that it hits, then the
        rest. So the third of the three writers runs on a target of the fault. If that target is a
        leader which is cut off from its peers, this writer finds the writes that only the cut-off
        leader has acknowledged.
        """
        context = self._context
        view = context.view
        pods = [pod for pod in view.pods.values() if self._can_host_probe(pod)]
        # The instances that are down come last.
        pods.sort(key=lambda pod: (pod.name in view.maintenance.down, pod.index))

        spared = []
        hit = []
        for pod in pods:
            executor = running_executor(view, pod, self.spec.task)
            if executor is None:
                continue
            tasks = context.remaining_tasks(executor)
            if not all(task.state is TaskState.RUNNING for task in tasks):
                continue
            if executor.instance in context.run.instances:
                hit.append(executor)
            else:
                spared.append(executor)
        spared_first = CONCURRENT_WRITERS - 1
        return [*spared[:spared_first], *hit, *spared[spared_first:]]

    def _can_host_probe(self, pod: Pod) -> bool:
        """Return whether the instance has the probe's pod type, supports drills, and stays up."""
        if pod.type != self.spec.pod or release_of(pod.executor).lacks([DRILLS]):
            return False
        if pod.stopping:
            return False
        # An instance has no position if it was removed from the service's definition.
        return self._context.ledger.position_if_wanted(pod.name) is not None


def _join_closest_ranges(ranges: Sequence[WriteRange]) -> tuple[WriteRange, ...]:
    """Reduce a writer's ranges to `MAX_RANGES_PER_WRITER` by forgetting its shortest pauses.

    Two ranges are joined only if their numbers are consecutive, such as 1-5 and 6-9. So the set of
    acknowledged numbers stays exact, and the result may exceed the limit.
    """
    pauses = []  # Pairs of the length of a pause and the index of the range after the pause.
    for index, (previous, following) in enumerate(pairwise(ranges), start=1):
        if following.first == previous.last + 1:
            pauses.append((following.began - previous.ended, index))
    excess = max(len(ranges) - MAX_RANGES_PER_WRITER, 0)
    indexes_to_join = {index for _, index in sorted(pauses)[:excess]}

    joined: list[WriteRange] = []
    for index, writes in enumerate(ranges):
        if index in indexes_to_join:
            joined[-1] = replace(joined[-1], last=writes.last, ended=writes.ended)
        else:
            joined.append(writes)
    return tuple(joined)
