"""A service with drills and runs of them, built by hand, and a scheduler that plays them."""

from concurrent.futures import Future
from dataclasses import replace

from holdfast.api.routes.drill_bodies import run_body
from holdfast.core import operator_commands as od
from holdfast.core.drills.preview import preview_drill
from holdfast.core.records.drill_site import DrillSite
from holdfast.core.records.drills import (
    KEPT_RUNS,
    DrillCheck,
    DrillExecutor,
    DrillFinding,
    DrillPhase,
    DrillRun,
    ProbeWriter,
    TimelineEntry,
    TimelineEntryKind,
    WriteRange,
)
from holdfast.service.model import DrillSpec, DrillsSpec, Fault, ProbeSpec
from tests.commands import reply_with
from tests.unit.api.pictures import NOW, SERVICE, Source, all_well

NAMES = ("kill-task", "freeze-task", "power-cut", "watch")
DRILLS = DrillsSpec(
    ProbeSpec("etcd", "member", "put", "get", 5),
    tuple(DrillSpec(name, Fault(name), "etcd", 60, 600) for name in NAMES),
)
EVIL = "<script>alert(1)</script> \"'&]]> \x1b[2J\x00"


def with_drills(*runs, drills=DRILLS):
    view = all_well()
    view = replace(view, deployed_config_id=view.target_id)
    service = replace(
        SERVICE, drills=drills, pods=(replace(SERVICE.pods[0], min_serving_copies=2),)
    )
    site = DrillSite(told=frozenset({service.name}), after=60.0)
    configs = dict.fromkeys(view.configs, service)
    return replace(view, service=service, configs=configs, drill_runs=runs, drill_site=site)


def _writer(job, at):
    first = job * 1_000_000
    stretches = (
        WriteRange(first + 1, first + 60, at + 0.5, at + 3.5),
        WriteRange(first + 62, first + 261, at + 10 + job / 10, at + 20),
    )
    place = DrillExecutor(f"etcd-{job - 1}", f"host-{job}", "agent", "executor", ("task",))
    return ProbeWriter(job, place, stretches, 261, at + 20, True, "connection refused")


def passed(name="freeze-task", number=1):
    at = NOW + 30 * number
    moments = (
        (0, TimelineEntryKind.BEGAN, "it begins"),
        (3.5, TimelineEntryKind.FAULT, "etcd-0 is frozen"),
        (6.5, TimelineEntryKind.NOTICED, "instance-not-ready: etcd-0 is not ready"),
        (6.8, TimelineEntryKind.TOLD, "pager has accepted a notification"),
        (9.9, TimelineEntryKind.LEADER, "etcd-1 leads client"),
        (12, TimelineEntryKind.UNDONE, "etcd-0 is thawed"),
        (19.5, TimelineEntryKind.WELL, "no condition is open"),
        (21, TimelineEntryKind.ENDED, "the drill has ended"),
    )
    return DrillRun(
        id=f"{number:012x}",
        number=number,
        spec=DRILLS.scenario(name),
        by="ann",
        words="freeze the tasks of etcd-0",
        began=at,
        config_id="config-1",
        targets=(_writer(1, at).place,),
        phase=DrillPhase.ENDED,
        ordered_at=at + 3.4,
        fault_at=at + 3.5,
        noticed_at=at + 6.5,
        told_at=at + 6.8,
        undone_at=at + 12,
        well_at=at + 19.5,
        ended_at=at + 21,
        writers=tuple(_writer(job, at) for job in (1, 2, 3)),
        lost=(),
        findings=(
            DrillFinding(DrillCheck.RECOVERY, True, "all was well again", at),
            DrillFinding(DrillCheck.DATA, True, "all 780 acknowledged writes were read back", at),
        ),
        timeline=tuple(TimelineEntry(at + later, kind, text) for later, kind, text in moments),
    )


def failed(name="freeze-task", number=1, text="21 of 780 acknowledged writes are lost"):
    run = passed(name, number)
    lost = WriteRange(1_000_040, 1_000_060, run.began + 2.5, run.began + 3.5)
    return replace(
        run,
        lost=(lost,),
        lost_count=21,
        findings=(run.findings[0], DrillFinding(DrillCheck.DATA, False, text, run.began + 21)),
        timeline=(*run.timeline, TimelineEntry(run.began + 21, TimelineEntryKind.FAILED, text)),
    )


def stopped(name="freeze-task", number=1, why="no fault was caused: no agent is free"):
    run = passed(name, number)
    never = dict.fromkeys(("ordered_at", "fault_at", "noticed_at", "told_at", "undone_at"))
    run = replace(run, stopped=why, cancelled="on the order" in why)
    return replace(run, **never, lost=None, findings=(), timeline=run.timeline[:1])


def running(name="freeze-task", number=1):
    run = passed(name, number)
    return replace(
        run,
        **dict.fromkeys(("noticed_at", "told_at", "undone_at", "well_at", "ended_at", "lost")),
        phase=DrillPhase.FAULT,
        findings=(),
        timeline=run.timeline[:2],
    )


def body(run):
    return run_body(with_drills(), run)


class Playing(Source):
    """Ends each drill as the next of `endings` does, and as `passed` when there are no more."""

    def __init__(self, *endings):
        super().__init__(with_drills(), self._reply)
        self.endings = list(endings)
        self.count = 0
        self.loses_answers = 0

    @property
    def begun(self):
        return [each.target for each in self.commands if isinstance(each, od.RunDrill)]

    def _reply(self, command):
        future, runs = Future(), self.view.drill_runs
        if isinstance(command, od.RunDrill):
            if obstacles := preview_drill({"": self.view}, "", command).obstacles:
                refusal = {"message": obstacles[0].text, "obstacle": obstacles[0].kind}
                future.set_result(reply_with(409, refusal))
                return future
            self.count += 1
            make = self.endings.pop(0) if self.endings else passed
            runs = (*runs, make(command.target, self.count))[-KEPT_RUNS:]
        elif isinstance(command, od.StopDrill):
            runs = (*runs[:-1], stopped(runs[-1].name, self.count, "on the order of ann"))
        self.view = replace(self.view, drill_runs=runs)
        if self.loses_answers:
            self.loses_answers -= 1
            future.cancel()
        else:
            future.set_result(reply_with(200, {"message": "stored", "drill": runs[-1].id}))
        return future
