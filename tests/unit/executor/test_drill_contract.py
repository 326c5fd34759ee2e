"""The orders and reports of drills on the wire, and the numbers that a read has found."""

import random
import subprocess
import sys
from pathlib import Path

import pytest

from holdfast_executor.contract import drill, framework_message, report
from holdfast_executor.contract.drill import Ask, Fault, FaultState, Job, JobState, Report, Stretch
from holdfast_executor.contract.session_order import SessionOrder
from holdfast_executor.drills.numbers import Numbers, TooMany
from tests.executor_archive import working_pythons
from tests.unit.executor.drilling import Drill

FAULT = Fault("d", "f", drill.FILL, ("t1", "t2"), 10.5, 70.25, "data", 95)
JOB = Job("d", 2, drill.WRITE, "t1", 99.0, "cat", {"probe.py": "é\n"}, {"PROBE_ID": "d"}, 5.0)
REPORT = Report(
    "d",
    12.5,
    {"f": FaultState(1.0, None, ""), "g": FaultState(None, 2.0, "too late")},
    {
        2: JobState(
            True, "no", 2_000_009, (Stretch(2_000_001, 2_000_008, 1.0, 2.0),), ((1, 4),), 9.0
        )
    },
)


@pytest.mark.parametrize("order", [Ask("d"), FAULT, JOB, Job("d", 1, drill.READ, "t1", 0.0)])
def test_an_order_arrives_as_it_was_sent(order):
    assert drill.decode_order(drill.encode_order(order)) == order


def test_other_messages_are_neither_orders_nor_reports():
    session = SessionOrder("t1", "localhost", 1, False, "token").encode()
    for data in ("", "no base64", "e30=", session, report.encode(report.Report())):
        assert (drill.decode_order(data), drill.decode_report(data)) == (None, None)
    assert drill.decode_order(drill.encode_report(REPORT)) is None
    assert drill.decode_report(drill.encode_order(FAULT)) is None


@pytest.mark.parametrize(
    "body",
    [
        {},
        {"melt": {"drill": "d"}},
        {"ask": {}},
        {"ask": {"drill": ["d"]}},
        {"ask": {"drill": "d", "later": 1}},
        {"fault": {**FAULT._asdict(), "until": float("nan")}},
        {"fault": {**FAULT._asdict(), "task_ids": None}},
        {"job": {**JOB._asdict(), "files": ["probe.py"]}},
        {"job": {**JOB._asdict(), "cmd": None}},
        {"job": {**JOB._asdict(), "number": float("inf")}},
    ],
)
def test_a_malformed_order_is_refused(body):
    with pytest.raises(ValueError, match="not an order of a drill"):
        drill.decode_order(framework_message.encode("drill", body, ["drills"]))


def test_a_report_arrives_as_it_was_sent_also_with_later_keys():
    data = drill.encode_report(REPORT)
    assert drill.decode_report(data) == REPORT
    body = framework_message.decode("drill_report", data)
    body["later"] = body["jobs"]["2"]["later"] = body["faults"]["f"]["later"] = 1
    assert drill.decode_report(framework_message.encode("drill_report", body, [])) == REPORT


def test_a_report_beyond_its_limits_is_none():
    for state in (
        JobState(found=((1, 1),) * (drill.MAX_RANGES + 1)),
        JobState(stretches=(Stretch(1, 1, 0.0, 0.0),) * (drill.MAX_STRETCHES + 1)),
        JobState(until=float("inf")),
    ):
        assert drill.decode_report(drill.encode_report(Report("d", 1.0, {}, {1: state}))) is None


def test_numbers_in_any_order_become_ranges():
    ranges = ((0, 0), (2, 511), (513, 1024), (1535, 1536), (10**17, 10**17 + 2000))
    every = [number for first, last in ranges for number in range(first, last + 1)] * 2
    random.Random(1).shuffle(every)
    numbers = Numbers()
    for number in every:
        numbers.add(number)
    assert numbers.ranges(5) == ranges
    with pytest.raises(TooMany):
        numbers.ranges(4)


def test_an_executor_starts_without_the_code_of_drills(archive):
    program = (
        f"import sys; sys.path.insert(0, {str(archive)!r});"
        "import holdfast_executor.supervisor; print(*sys.modules)"
    )
    loaded = subprocess.check_output([sys.executable, "-SE", "-c", program], text=True)
    assert "holdfast_executor.drills" not in loaded


@pytest.mark.parametrize("python", working_pythons()[:1], ids=lambda path: Path(path).name)
def test_drills_run_on_the_oldest_python(agent, start_executor, python):
    executor, ordered = start_executor(python=python), Drill(agent)
    executor.launch("exec sleep 600")
    agent.status("TASK_RUNNING")
    ordered.fault(drill.FREEZE)
    ordered.began()
    ordered.job(drill.READ, "seq 3")
    assert ordered.job_ended().found == ((1, 3),)
