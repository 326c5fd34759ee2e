"""The JSON of failure drills and of their runs."""

from typing import Annotated, TypedDict

from holdfast.api.answers import Example
from holdfast.core.drills import checker
from holdfast.core.drills.preview import DrillPreview
from holdfast.core.records.drills import DrillCheck, DrillRun, WriteRange
from holdfast.core.view import View
from holdfast.service.drills.scenarios import KEYS_OF
from holdfast.service.drills.schedule import WEEKDAYS
from holdfast.service.model import DrillSpec, Hits

_WORDS = "kill the task server of db-1"


class FiguresBody(TypedDict):
    """An `unanswered` write may exist or not. `lost` counts the acknowledged ones that were not
    read back. The others are seconds: the longest time without an acknowledged write, and from the
    fault until a condition showed it, a receiver accepted a notification, and all was well. Null
    is unknown, or has not happened."""

    acknowledged: Annotated[int, Example(1240)]
    unanswered: Annotated[int, Example(3)]
    lost: Annotated[int | None, Example(0)]
    longest_gap: Annotated[float | None, Example(2.4)]
    noticed: Annotated[float | None, Example(0.3)]
    told: Annotated[float | None, Example(0.6)]
    well: Annotated[float | None, Example(8.1)]


class DrillRunSummaryBody(TypedDict):
    """`phase` is `starting`, `fault`, `undoing`, `recovering`, `reading` or `ended`. `result` is
    `passed`, `failed` or `stopped`, and null before the end. `message` says why it failed or was
    stopped; `cancelled` that an operator stopped it. Times are in seconds since the epoch."""

    id: Annotated[str, Example("5b1f0c6e8a9d")]
    drill: Annotated[str, Example("kill-task")]
    fault: Annotated[str, Example("kill-task")]
    description: Annotated[str, Example(_WORDS)]
    by: Annotated[str, Example("ann")]
    phase: Annotated[str, Example("ended")]
    result: Annotated[str | None, Example("passed")]
    message: Annotated[str, Example("")]
    cancelled: Annotated[bool, Example(False)]
    dismissed: Annotated[bool, Example(False)]
    instances: Annotated[list[str], Example(["db-1"])]
    began: Annotated[float, Example(1800000000.0)]
    ended: Annotated[float | None, Example(1800000021.0)]
    figures: FiguresBody


class WritesBody(TypedDict):
    """The numbers from `first` to `last`, which were acknowledged between `began` and `ended`."""

    first: Annotated[int, Example(1000001)]
    last: Annotated[int, Example(1000040)]
    began: Annotated[float, Example(1800000000.5)]
    ended: Annotated[float, Example(1800000002.5)]


class WriterBody(TypedDict):
    """A process of the probe, beside `instance`. `failure` is its last error."""

    instance: Annotated[str, Example("db-0")]
    host: Annotated[str, Example("10.0.0.7")]
    sent: Annotated[int, Example(41)]
    acknowledged: list[WritesBody]
    failure: Annotated[str, Example("connection refused")]


class DrillCheckBody(TypedDict):
    """`check` is `placement`, `probe`, `fault`, `noticed`, `told`, `gap`, `others`, `undone`,
    `recovery` or `data`."""

    check: Annotated[str, Example("data")]
    passed: Annotated[bool, Example(True)]
    text: Annotated[str, Example("all 1240 acknowledged writes were read back")]
    at: Annotated[float, Example(1800000020.0)]


class MomentBody(TypedDict):
    """`kind` is `began`, `fault`, `noticed`, `told`, `leader`, `scheduler`, `undone`, `well`,
    `failed`, `stopped` or `ended`."""

    at: Annotated[float, Example(1800000003.0)]
    kind: Annotated[str, Example("fault")]
    text: Annotated[str, Example("db-1 was killed")]


class GapBody(TypedDict):
    """A time in which no write was acknowledged."""

    began: Annotated[float, Example(1800000003.0)]
    ended: Annotated[float, Example(1800000005.4)]


class DrillRunBody(DrillRunSummaryBody):
    """The fault was in effect from `fault_began` until `fault_ended`, and ends by itself at
    `deadline`; a kill has only the first. Without `expects_failure` nobody needs to be told of it.
    Outside a drill, a notification leaves `notify_after` seconds later; null if no route gets this
    service. `gap` is the longest. `lost_writes` has the first ranges of lost writes, and is null
    until they were read back. A check that does not apply, or was not reached, is left out."""

    service: Annotated[str, Example("postgres")]
    hosts: Annotated[list[str], Example([])]
    zone: Annotated[str, Example("")]
    only_copy: Annotated[bool, Example(False)]
    expects_failure: Annotated[bool, Example(True)]
    max_gap: Annotated[int, Example(60)]
    max_recovery: Annotated[int, Example(600)]
    notify_after: Annotated[float | None, Example(60.0)]
    fault_began: Annotated[float | None, Example(1800000003.0)]
    fault_ended: Annotated[float | None, Example(1800000003.0)]
    deadline: Annotated[float | None, Example(1800000123.0)]
    gap: GapBody | None
    lost_writes: Annotated[list[WritesBody] | None, Example([])]
    writers: list[WriterBody]
    checks: list[DrillCheckBody]
    timeline: list[MomentBody]


class ObstacleBody(TypedDict):
    """`kind` is `impossible` with this service or cluster, `unsafe` if the service would not
    survive it, `only-copy` if the instance must be named for that, or `not-now`."""

    kind: Annotated[str, Example("not-now")]
    text: Annotated[str, Example("the plan deploy is under way")]


class DrillBody(TypedDict):
    """What a drill would do now. It may run if it has no `obstacles`; `notes` forbid nothing. Its
    fault ends by itself after `seconds` at the latest; 0 if it does not last. `takes` says which of
    the parameters `instance` and `for` it has. `last` is its last run that is kept."""

    name: Annotated[str, Example("kill-task")]
    fault: Annotated[str, Example("kill-task")]
    description: Annotated[str, Example(_WORDS)]
    instances: Annotated[list[str], Example(["db-1"])]
    hosts: Annotated[list[str], Example([])]
    zone: Annotated[str, Example("")]
    seconds: Annotated[int, Example(0)]
    max_gap: Annotated[int, Example(60)]
    max_recovery: Annotated[int, Example(600)]
    only_copy: Annotated[bool, Example(False)]
    takes: Annotated[list[str], Example(["instance"])]
    obstacles: list[ObstacleBody]
    notes: Annotated[list[str], Example([])]
    last: DrillRunSummaryBody | None


class DrillScheduleBody(TypedDict):
    """One of `drills` begins at most once in `every` seconds, from the first of `hours` until
    before the second. `waits_for` says why one that is due does not begin."""

    every: Annotated[int, Example(86400)]
    hours: Annotated[list[int], Example([9, 15])]
    weekdays: Annotated[list[str], Example(["mon", "tue", "wed", "thu", "fri"])]
    timezone: Annotated[str, Example("Europe/Berlin")]
    drills: Annotated[list[str], Example(["kill-task"])]
    waits_for: Annotated[str, Example("")]


class DrillStatusBody(TypedDict):
    """`last` is the last run that has ended. Without `enabled`, svc.yml has no `drills`."""

    enabled: Annotated[bool, Example(True)]
    schedule: DrillScheduleBody | None
    running: DrillRunSummaryBody | None
    last: DrillRunSummaryBody | None


def drill_status(view: View) -> DrillStatusBody:
    ended = [each for each in view.drill_runs if not each.is_running]
    return {
        "enabled": view.service.drills is not None,
        "schedule": _schedule(view),
        "running": run_summary(view.running_drill) if view.running_drill else None,
        "last": run_summary(ended[-1]) if ended else None,
    }


def _schedule(view: View) -> DrillScheduleBody | None:
    schedule = view.service.drills.schedule if view.service.drills else None
    if schedule is None:
        return None
    return {
        "every": schedule.every,
        "hours": list(schedule.hours),
        "weekdays": [WEEKDAYS[day][:3] for day in schedule.weekdays],
        "timezone": schedule.timezone,
        "drills": list(schedule.drills),
        "waits_for": view.drill_wait_reason,
    }


def parameters_of(drill: DrillSpec) -> list[str]:
    """Return which of the parameters `instance` and `for` have an effect on the drill."""
    keys = KEYS_OF[drill.fault]
    has = {"instance": "target" in keys and drill.hits is not Hits.NOTHING, "for": "for" in keys}
    return [name for name in has if has[name]]


def drill_body(view: View, prospect: DrillPreview) -> DrillBody:
    spec = prospect.spec
    last = next((each for each in reversed(view.drill_runs) if each.name == spec.name), None)
    return {
        "name": spec.name,
        "fault": spec.fault.value,
        "description": prospect.description,
        "instances": [each.instance for each in prospect.targets],
        "hosts": list(prospect.hosts),
        "zone": prospect.zone,
        "seconds": prospect.seconds,
        "max_gap": spec.max_gap,
        "max_recovery": spec.max_recovery,
        "only_copy": prospect.only_copy,
        "takes": parameters_of(spec),
        "obstacles": [{"kind": each.kind.value, "text": each.text} for each in prospect.obstacles],
        "notes": list(prospect.warnings),
        "last": run_summary(last) if last else None,
    }


def run_summary(run: DrillRun) -> DrillRunSummaryBody:
    figures = checker.drill_figures(run)
    return {
        "id": run.id,
        "drill": run.name,
        "fault": run.spec.fault.value,
        "description": run.words,
        "by": run.by,
        "phase": run.phase.value,
        "result": run.result.value if run.result else None,
        "message": "; ".join(each.text for each in run.failures) or run.stopped,
        "cancelled": run.cancelled,
        "dismissed": run.seen,
        "instances": list(run.instances),
        "began": run.began,
        "ended": run.ended_at,
        "figures": {
            "acknowledged": figures.acknowledged,
            "unanswered": figures.unanswered,
            "lost": figures.lost,
            "longest_gap": _rounded(figures.longest_gap),
            "noticed": _rounded(figures.seconds_until_noticed),
            "told": _rounded(figures.seconds_until_notified),
            "well": _rounded(figures.seconds_until_recovered),
        },
    }


def _rounded(seconds: float | None) -> float | None:
    return None if seconds is None else round(seconds, 3)


def run_body(view: View, run: DrillRun) -> DrillRunBody:
    gap = max(checker.gaps_since_fault(run), key=lambda each: each.seconds, default=None)
    site = view.drill_site
    return {
        **run_summary(run),
        "service": view.service.name,
        "hosts": list(run.hosts),
        "zone": run.zone,
        "only_copy": run.only_copy,
        "expects_failure": run.expects_failure,
        "max_gap": run.spec.max_gap,
        "max_recovery": run.spec.max_recovery,
        "notify_after": site.after if view.service.name in site.told else None,
        "fault_began": run.fault_at,
        "fault_ended": run.undone_at,
        "deadline": run.deadline,
        "gap": {"began": gap.began, "ended": gap.ended} if gap else None,
        "lost_writes": None if run.lost is None else [_writes(each) for each in run.lost],
        "writers": [
            {
                "instance": writer.place.instance,
                "host": writer.place.host,
                "sent": writer.sent,
                "acknowledged": [_writes(each) for each in writer.acknowledged],
                "failure": writer.failure,
            }
            for writer in run.writers
        ],
        "checks": [
            {"check": each.check.value, "passed": each.passed, "text": each.text, "at": each.at}
            for each in sorted(run.findings, key=lambda each: list(DrillCheck).index(each.check))
        ],
        "timeline": [
            {"at": each.at, "kind": each.kind.value, "text": each.text}
            for each in sorted(run.timeline, key=lambda each: each.at)
        ],
    }


def _writes(each: WriteRange) -> WritesBody:
    return {"first": each.first, "last": each.last, "began": each.began, "ended": each.ended}
