"""The verdict on the data rests on reads that began after the acknowledgements."""

from types import SimpleNamespace

from holdfast.core.drills.context import DrillContext
from holdfast.core.drills.probe import JobResult
from holdfast.core.drills.reading import ReadBack
from holdfast.core.records.drills import DrillCheck, DrillExecutor, ProbeWriter, WriteRange
from tests.unit.core.drills.made_up import ran

BASE = 1_000_000
PLACE = DrillExecutor("db-0", "host", "agent", "executor", ("task",))


def writers(last):
    return (ProbeWriter(1, PLACE, (WriteRange(BASE + 1, BASE + last, 0.0, 1.0),)),)


def judged(reads, check=DrillCheck.DATA, late=0):
    """Ten writes are acknowledged, and `late` more during the first read. Each of the `reads` finds
    so many, or fails with that text; the last one repeats."""
    context = DrillContext("db", ran(1, result="running", writers=writers(10)), inherited=False)

    def poll_job(action, attempt):
        context.update_run(writers=writers(10 + late))
        told = reads.pop(0) if reads[1:] else reads[0]
        if isinstance(told, str):
            return JobResult("db-0", told)
        return JobResult("db-0", "", [(BASE + 1, BASE + told)])

    reading = ReadBack(context, SimpleNamespace(poll_job=poll_job), check)
    while not reading.step():
        context.now += 1.0
        assert context.now < 100
    (finding,) = context.run.findings
    return finding.passed, finding.text, context.run.lost


def test_a_write_is_lost_when_three_reads_lack_it():
    assert judged([8, 8, 8, 10])[:2] == (
        False,
        "2 of 10 acknowledged writes are lost: 1000009-1000010",
    )
    text = "all 10 acknowledged writes were read back, but the first read lacked some"
    assert judged([8, 8, 10]) == (True, text, ())


def test_writes_that_are_reported_during_a_read_are_looked_for_too():
    assert judged([10], late=1)[:2] == (False, "1 of 11 acknowledged writes are lost: 1000011")
    assert judged([10, 11], late=1) == (True, "all 11 acknowledged writes were read back", ())


def test_reads_that_fail_prove_neither_a_loss_nor_its_absence():
    text = "10 acknowledged writes could not be read back in db-0: no leader"
    assert judged(["no leader"]) == (False, text, None)
    assert judged(["no leader", "no leader", 10])[0]


def test_a_probe_that_prints_any_number_is_refused():
    passed, text, _ = judged([5 * BASE], DrillCheck.PROBE)
    assert (passed, text) == (False, "`read` prints 6000000, which this drill never wrote")
