"""Exchanges messages with the executors that take part in a drill.

A *drill* causes a fault on purpose. Executors cause many of the faults, and run the *jobs* of the
test client that writes and reads meanwhile. The scheduler sends them instructions as Mesos
framework messages. An executor answers with a *report* of everything that it knows about the drill.

Framework messages may be lost, repeated or late. So callers send an instruction in every step until
a report shows its effect, and this module limits the rate.

All times in instructions and reports are by the executor's own monotonic clock. This module
estimates each executor's clock from the reports, and converts times in both directions.
"""

from collections.abc import Callable, Hashable

from holdfast.core.effects import Effect, TellExecutor
from holdfast.core.records.drills import DrillExecutor
from holdfast_executor.contract.drill import Ask, FaultState, JobState, Order, Report

RESEND_SECONDS = 1.0
"""The shortest interval between two instructions with the same topic to the same executor."""


class ExecutorChannel:
    """The scheduler's side of the communication with the executors, for one drill.

    Nothing is stored in ZooKeeper. After a failover the next scheduler asks for new reports.
    """

    def __init__(self, drill_id: str, send_effect: Callable[[Effect], None]) -> None:
        self._drill_id = drill_id
        self._send_effect = send_effect
        """Hands a message to the scheduler's engine, which sends it after this step."""
        self._reports: dict[str, Report] = {}
        """The newest report of each executor, by executor id."""
        self._clock_offsets: dict[str, float] = {}
        """The scheduler's time minus the executor's time, in seconds, by executor id."""
        self._last_sent_at: dict[Hashable, float] = {}
        """When an instruction was last sent, by the pair of executor id and topic."""

    def on_report(self, executor_id: str, report: Report, now: float) -> None:
        """Keep the report unless a newer report has arrived, and update the clock's offset."""
        # A measured offset includes the report's travel time, so the smallest is the most exact.
        offset = now - report.clock
        previous_offset = self._clock_offsets.get(executor_id, offset)
        self._clock_offsets[executor_id] = min(offset, previous_offset)

        previous_report = self._reports.get(executor_id)
        if previous_report is None or report.clock >= previous_report.clock:
            self._reports[executor_id] = report

    def last_report_time(self, executor: DrillExecutor) -> float | None:
        """Return when the newest report was made, in scheduler time. None if there is no report."""
        report = self._reports.get(executor.executor_id)
        if report is None:
            return None
        return self.to_scheduler_time(executor, report.clock)

    def to_scheduler_time(self, executor: DrillExecutor, executor_time: float) -> float:
        """Convert a time from the executor's clock. The executor must have reported."""
        return round(executor_time + self._clock_offsets[executor.executor_id], 3)

    def to_executor_time(self, executor: DrillExecutor, scheduler_time: float) -> float:
        """Convert a time to the executor's clock. The executor must have reported.

        The offset includes the travel time of a report, so the result is slightly too early. That
        is the safe side: no fault outlasts its deadline.
        """
        return scheduler_time - self._clock_offsets[executor.executor_id]

    def fault_state(self, executor: DrillExecutor, fault_id: str) -> FaultState | None:
        """Return the reported state of a fault, or None if the executor has not reported it."""
        report = self._reports.get(executor.executor_id)
        return report.faults.get(fault_id) if report else None

    def job_state(self, executor: DrillExecutor, job_number: int) -> JobState | None:
        """Return the reported state of a job, or None if the executor has not reported it."""
        report = self._reports.get(executor.executor_id)
        return report.jobs.get(job_number) if report else None

    def ensure_clock_known(self, executor: DrillExecutor, now: float) -> bool:
        """Return whether the executor's clock is known. If it is not, ask for a report."""
        if executor.executor_id in self._clock_offsets:
            return True
        self.send(executor, "ask", Ask(self._drill_id), now)
        return False

    def send(
        self, executor: DrillExecutor, topic: Hashable, instruction: Order, now: float
    ) -> None:
        """Send an instruction, unless the executor has just been sent one with the same topic.

        `topic` is any key that the caller chooses. It only serves this rate limit.
        """
        key = (executor.executor_id, topic)
        last_sent_at = self._last_sent_at.get(key, now - RESEND_SECONDS)
        if now - last_sent_at >= RESEND_SECONDS:
            self._last_sent_at[key] = now
            self._send_effect(TellExecutor(executor.agent_id, executor.executor_id, instruction))
