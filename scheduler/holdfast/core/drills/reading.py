"""Reads back the test writes of a drill, and decides whether acknowledged writes are lost.

A *drill* causes a fault on purpose. Meanwhile the service's *probe*, a test client, writes
consecutive numbers. The probe's `read` command prints the numbers that the service has. The drill
reads for two of its checks:

- PROBE, before the fault, shows that the probe itself works.
- DATA, after the recovery, shows that no acknowledged write is lost.

A write counts as missing only if its acknowledgement was known before the read began. It counts as
lost only if several reads in a row lack writes, because a read may be answered from outdated data.
A read that fails proves neither a loss nor the absence of a loss, and is repeated.
"""

from holdfast.core.drills.checker import (
    acknowledged_writes,
    count_writes,
    format_ranges,
    lost_writes,
)
from holdfast.core.drills.context import DrillContext
from holdfast.core.drills.probe import JobResult, Probe
from holdfast.core.records.drills import DrillCheck, WriteRange
from holdfast_executor.contract import drill

READS_TO_CONFIRM_LOSS = 3
"""The check fails when this many reads in a row lack writes."""
MAX_RESTARTS = 3
"""How often the check DATA starts over because more writes were reported during a read."""
PAUSE_SECONDS = 2.0
"""The pause between two reads."""
DATA_RETRY_SECONDS = 60.0
"""For how long failing reads are repeated for the check DATA, each time in another pod instance."""
PROBE_RETRY_SECONDS = 10.0
"""The same limit for the check PROBE."""
MAX_STORED_RANGES = 200
"""How many ranges of lost writes the drill's record names. It counts all lost writes."""


class ReadBack:
    """The series of reads that decides one check, PROBE or DATA."""

    def __init__(self, context: DrillContext, probe: Probe, check: DrillCheck) -> None:
        self._context = context
        """The drill's record (`run`) and the current time."""
        self._probe = probe
        self._check = check
        """The check that this series decides."""
        self._expected: list[WriteRange] | None = None
        """The writes that were acknowledged when the current read began. None between reads."""
        self._completed_reads = 0
        """The number of reads that have returned numbers since the check last started over."""
        self._restarts = 0
        """How often the check has started over."""
        self._failed_reads = 0
        """The number of reads that have ended with an error."""
        self._next_read_at = 0.0
        """The earliest time of the next read."""
        self._failing_since: float | None = None
        """When the current series of errors began. None if the last read did not fail."""

    def step(self) -> bool:
        """Start or poll a read. Return True once the check has passed or failed."""
        context = self._context
        if context.has_finding(self._check):
            return True
        if context.now < self._next_read_at:
            return False
        if self._expected is None:
            self._expected = acknowledged_writes(context.run)

        result = self._probe.poll_job(drill.READ, attempt=self._failed_reads)
        if result is None:
            return False  # The read still runs.
        expected = self._expected
        self._expected = None
        self._next_read_at = context.now + PAUSE_SECONDS
        if result.failure:
            self._on_read_failed(result, expected)
        else:
            self._on_read_completed(result, expected)
        return context.has_finding(self._check)

    def _on_read_failed(self, result: JobResult, expected: list[WriteRange]) -> None:
        """Count the error, and fail the check if reads have failed for too long."""
        context = self._context
        self._failed_reads += 1
        self._failing_since = self._failing_since or context.now
        retry_seconds = (
            DATA_RETRY_SECONDS if self._check is DrillCheck.DATA else PROBE_RETRY_SECONDS
        )
        if context.now - self._failing_since >= retry_seconds:
            instance = result.instance or "any instance"
            context.fail_check(
                self._check,
                f"{count_writes(expected)} acknowledged writes could not be read back in"
                f" {instance}: {result.failure}",
            )

    def _on_read_completed(self, result: JobResult, expected: list[WriteRange]) -> None:
        """Compare the numbers with the expected writes. Decide the check, or await another read."""
        self._completed_reads += 1
        self._failing_since = None
        missing = lost_writes(expected, result.numbers)
        if missing:
            if self._completed_reads >= READS_TO_CONFIRM_LOSS:
                self._fail_for_loss(result, expected, missing)
        elif self._check is DrillCheck.DATA:
            self._conclude_data_check(result, expected)
        else:
            self._conclude_probe_check(result, expected)

    def _fail_for_loss(
        self, result: JobResult, expected: list[WriteRange], missing: list[WriteRange]
    ) -> None:
        expected_count = count_writes(expected)
        missing_count = count_writes(missing)
        numbers = format_ranges(missing)
        if self._check is DrillCheck.DATA:
            stored_ranges = tuple(missing[:MAX_STORED_RANGES])
            self._context.update_run(lost=stored_ranges, lost_count=missing_count)
            text = f"{missing_count} of {expected_count} acknowledged writes are lost: {numbers}"
        else:
            text = (
                f"before any fault, `read` in {result.instance} lacks {missing_count} of"
                f" {expected_count} acknowledged writes: {numbers}"
            )
        self._context.fail_check(self._check, text)

    def _conclude_data_check(self, result: JobResult, expected: list[WriteRange]) -> None:
        """Pass the check DATA after a read that has found all expected writes, or start over.

        More acknowledgements may have been reported during the read. If the read lacks these
        writes, they are not lost yet, but new reads must search for them.
        """
        acknowledged_by_now = acknowledged_writes(self._context.run)
        if not lost_writes(acknowledged_by_now, result.numbers):
            expected = acknowledged_by_now
        elif self._restarts < MAX_RESTARTS:
            self._completed_reads = 0
            self._restarts += 1
            return
        self._context.update_run(lost=(), lost_count=0)
        self._pass(expected)

    def _conclude_probe_check(self, result: JobResult, expected: list[WriteRange]) -> None:
        """Pass the check PROBE, unless the read has printed a number that was never written.

        A probe that prints arbitrary numbers could never find a loss.
        """
        number = self._foreign_number(result)
        if number is None:
            self._pass(expected)
        else:
            text = f"`read` prints {number}, which this drill never wrote"
            self._context.fail_check(self._check, text)

    def _pass(self, expected: list[WriteRange]) -> None:
        caveat = ", but the first read lacked some" if self._completed_reads > 1 else ""
        text = f"all {count_writes(expected)} acknowledged writes were read back{caveat}"
        self._context.pass_check(self._check, text)

    def _foreign_number(self, result: JobResult) -> int | None:
        """Return a number in the result that no writer of this drill can have written, or None.

        Each writer has its own block of numbers: job 3 writes 3000001, 3000002 and so on.
        """
        writer_jobs = {writer.job for writer in self._context.run.writers}
        for first, last in result.numbers:
            job, position_in_block = divmod(first, drill.NUMBERS_OF_A_JOB)
            if job not in writer_jobs or position_in_block == 0:
                return first
            if last // drill.NUMBERS_OF_A_JOB != job:
                return last
        return None
