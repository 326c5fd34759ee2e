"""The orders and reports of failure drills: faults, and the jobs of a service's probe.

Messages may be lost, repeated or late. So an order says what is to be, each report has all that the
executor knows of the drill, and the times of both are in seconds of the executor's own monotonic
clock. The scheduler learns that clock from reports.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, NamedTuple, Union

from holdfast_executor.contract import features, framework_message

KILL, FREEZE, EXIT, FILL = "kill", "freeze", "exit", "fill"
"""The kinds of faults: SIGKILL and SIGSTOP for tasks, SIGKILL for the executor, a full volume."""

WRITE, READ, CLEAN = "write", "read", "clean"
"""The actions of a probe."""

NUMBERS_OF_A_JOB = 1_000_000
"""The job `n` writes the numbers from n * NUMBERS_OF_A_JOB + 1 on, and none twice."""

WRITES_PER_SECOND = 20
REPORT_SECONDS = 0.2
"""A writer's news is reported so often. Without news, any drill with work reports each second."""

READ_SECONDS = 120.0
"""A read fails after so long, or at its `until` if that is sooner."""

PAUSE_SECONDS = 0.5
"""A longer time between two acknowledgements begins a new stretch."""

MAX_STRETCHES = 400
"""A writer that has so many ends, so that its report stays small."""
MAX_RANGES = 5000
"""A read that finds more separate ranges fails."""
MAX_TEXT = 300

_ORDER, _REPORT = "drill", "drill_report"
_TEXTS = ("drill", "id", "kind", "volume", "action", "task_id", "cmd")


class Ask(NamedTuple):
    """Only asks for a report, as every order does."""

    drill: str


class Fault(NamedTuple):
    """Cause a fault, once for each `id`, unless it is later than `begin_by`. It ends at `until`.

    The same `id` again can only end it sooner; if it has not begun, an `until` of 0 keeps it from
    ever beginning. It hits those of the tasks that run, and ends when one of them ends or is asked
    to. FILL takes `volume`, a path as the tasks see it, to `percent` of its size.
    """

    drill: str
    id: str
    kind: str
    task_ids: tuple[str, ...]
    begin_by: float
    until: float
    volume: str = ""
    percent: int = 0


class Job(NamedTuple):
    """Run the shell command `cmd` of a probe beside a task, once for each `number`, until `until`.

    `files` are texts by name, for the folder $PROBE_FILES. One write may take `timeout` seconds.
    The same `number` again has another `until`, and `variables` for the next start of the command.
    At `until` the job ends for good, once the write under way has its answer. After an `until` of
    0 no other order counts.
    """

    drill: str
    number: int
    action: str
    task_id: str
    until: float
    cmd: str = ""
    files: Mapping[str, str] = MappingProxyType({})
    variables: Mapping[str, str] = MappingProxyType({})
    timeout: float = 0.0


Order = Union[Ask, Fault, Job]
_ORDERS: Mapping[str, Any] = {"ask": Ask, "fault": Fault, "job": Job}


class FaultState(NamedTuple):
    """When a fault was proven to be in effect, and to be over; None while it is not.

    `failure` says why it could not be caused or undone. One that never began has only `ended`.
    """

    began: float | None = None
    ended: float | None = None
    failure: str = ""


class Stretch(NamedTuple):
    """The numbers from `first` to `last` were acknowledged between `began` and `ended`."""

    first: int
    last: int
    began: float
    ended: float


class JobState(NamedTuple):
    """`attempted` is the last number that a writer has sent, and `failure` its last error.

    A read or a clean-up that has `ended` without `failure` has succeeded; `found` has the numbers
    that a read has printed, as ranges from first to last. `until` is that of the last order.
    """

    ended: bool = False
    failure: str = ""
    attempted: int = 0
    stretches: tuple[Stretch, ...] = ()
    found: tuple[tuple[int, int], ...] = ()
    until: float = 0.0


class Report(NamedTuple):
    """All that an executor knows of a drill when its clock shows `clock`."""

    drill: str
    clock: float
    faults: Mapping[str, FaultState] = MappingProxyType({})
    jobs: Mapping[int, JobState] = MappingProxyType({})


def encode_order(order: Order) -> str:
    """Return the data of a message to the executor."""
    body = {k: dict(v) if isinstance(v, Mapping) else v for k, v in order._asdict().items()}
    kind = type(order).__name__.lower()
    return framework_message.encode(_ORDER, {kind: body}, [features.DRILLS])


def decode_order(data: str) -> Order | None:
    """Return None for another kind of message. Raises ValueError for a malformed order."""
    try:
        found = framework_message.decode(_ORDER, data)
    except ValueError:
        return None
    try:
        ((kind, body),) = found.items()
        order: Order = _ORDERS[kind](**body)
        if not all(isinstance(body.get(key, ""), str) for key in _TEXTS):
            raise TypeError(f"{', '.join(_TEXTS)} must be texts")
        if isinstance(order, Fault):
            return order._replace(
                task_ids=tuple(map(str, order.task_ids)),
                begin_by=_time(order.begin_by),
                until=_time(order.until),
                percent=int(order.percent),
            )
        if isinstance(order, Job):
            return order._replace(
                number=int(order.number),
                until=_time(order.until),
                files={str(name): str(text) for name, text in order.files.items()},
                variables={str(name): str(text) for name, text in order.variables.items()},
                timeout=_time(order.timeout),
            )
        return order
    except (AttributeError, KeyError, OverflowError, TypeError, ValueError) as error:
        raise ValueError(f"not an order of a drill: {error!r}") from None


def encode_report(report: Report) -> str:
    """Return the data of a message to the scheduler."""
    body = {
        "drill": report.drill,
        "clock": report.clock,
        "faults": {id_: state._asdict() for id_, state in report.faults.items()},
        "jobs": {str(number): state._asdict() for number, state in report.jobs.items()},
    }
    return framework_message.encode(_REPORT, body, [])


def decode_report(data: str) -> Report | None:
    """Return what `encode_report` was given; None for any other message. Later keys are ignored."""
    try:
        found = framework_message.decode(_REPORT, data)
        faults = {str(id_): _fault_state(each) for id_, each in found["faults"].items()}
        jobs = {int(number): _job_state(each) for number, each in found["jobs"].items()}
        return Report(str(found["drill"]), _time(found["clock"]), faults, jobs)
    except (AttributeError, KeyError, OverflowError, TypeError, ValueError):
        return None


def _fault_state(told: Mapping[str, Any]) -> FaultState:
    began, ended = (None if told[key] is None else _time(told[key]) for key in ("began", "ended"))
    return FaultState(began, ended, str(told["failure"])[:MAX_TEXT])


def _job_state(told: Mapping[str, Any]) -> JobState:
    if len(told["stretches"]) > MAX_STRETCHES or len(told["found"]) > MAX_RANGES:
        raise ValueError("too long")
    return JobState(
        bool(told["ended"]),
        str(told["failure"])[:MAX_TEXT],
        int(told["attempted"]),
        tuple(Stretch(int(a), int(b), _time(c), _time(d)) for a, b, c, d in told["stretches"]),
        tuple((int(first), int(last)) for first, last in told["found"]),
        _time(told["until"]),
    )


def _time(value: Any) -> float:
    if not math.isfinite(float(value)):
        raise ValueError(f"{value} is no time")
    return float(value)
