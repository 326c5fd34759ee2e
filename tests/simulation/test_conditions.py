"""The judge of conditions looks at every step of some stories, and finds the bugs planted here."""

from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.core.conditions import (
    availability,
    backups,
    checks,
    cluster,
    crash_loop,
    instances,
    plans,
    summary,
)
from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.records.backups import BackupFindingKind
from holdfast.core.tasks import reports
from tests.sampling import sample
from tests.simulation.condition_judge import ConditionJudge
from tests.simulation.faults import Fault
from tests.simulation.fixed_sets import MANY
from tests.simulation.run import report, run
from tests.simulation.services import DATABASES, SERVICES

SCHEDULED = 25
"""A seed of backups with a run every minute."""

STORIES = {
    "requests": (
        "checked",
        ((90.0, "pod_restart", 1), (100.0, "update", 0)),
    ),
    "crash loop": ("serial", ((60.0, "wears_out", 0), (160.0, "wait", 0))),
    "outage": ("parallel", ((60.0, "cut_long", 996), (160.0, "wait", 0))),
    "forced": ("serial", ((3.0, "plan_force_complete", 0), (60.0, "wait", 0))),
    "helper": ("sidecar", ((60.0, "pod_restart", 0), (90.0, "pod_replace", 0))),
    "warning": ("checked", ((100.0, "warns", 300), (130.0, "kill", 0), (450.0, "wait", 0))),
    "no backups": ("backups", ((40.0, "backup_stop", 1), (330.0, "wait", 0))),
}


def _changing(patch, rules, change):
    right = getattr(summary, rules)
    patch.setattr(summary, rules, lambda *given, **more: map(change, right(*given, **more)))


def believes_a_forced_step(patch):
    patch.setattr(plans, "_of_skipped_steps", lambda view, explained: ())


def overlooks_a_task_that_is_not_essential(patch):
    patch.setattr(instances._InstanceDiagnosis, "_check_other_task_not_ready", lambda self: None)


def overlooks_late_backups(patch):
    for kind in (BackupFindingKind.LATE, BackupFindingKind.SUSPENDED):
        patch.delitem(backups._CODE_AND_COMMAND, kind)


def overlooks_a_warning(patch):
    patch.setattr(checks, "_of_warnings", lambda view, pod: ())


def never_ends_a_warning(patch):
    right = reports.warnings_after_report
    patch.setattr(
        reports, "warnings_after_report", lambda before, *report: right(before, *report) or before
    )


def ends_a_crash_loop_with_each_start(patch):
    patch.setattr(crash_loop, "LOOP_SECONDS", 0.0)


def takes_an_outage_for_planned(patch):
    _changing(patch, "of_instances", lambda found: replace(found, severity=INFO))


def never_hears_the_end_of_a_reconciliation(patch):
    right = cluster._of_unconfirmed_tasks

    def unconfirmed(view):
        return right(replace(view, mesos_link=replace(view.mesos_link, reconciling=True)))

    patch.setattr(cluster, "_of_unconfirmed_tasks", unconfirmed)


def takes_a_restart_for_a_failure(patch):
    _changing(
        patch, "of_instances", lambda c: replace(c, severity=ConditionCode.INSTANCE_DOWN.severity)
    )


def has_a_rule_that_raises(patch):
    patch.setattr(instances, "_restart_phrase", lambda pod: 1 / 0)


def does_not_know_since_when(patch):
    patch.setattr(instances._InstanceDiagnosis, "_down_since", lambda self: 0.0)


def names_a_command_that_does_not_exist(patch):
    patch.setattr(instances, "RECOVER_COMMAND", "holdfast recover --all")


def counts_a_lost_instance_as_serving(patch):
    patch.setattr(availability, "_is_ready", lambda view, spec, pod: True)


def takes_shards_for_replicas(patch):
    patch.setattr(
        availability, "_effect_if_serving", lambda *given: availability.NextFailureEffect.TOLERATED
    )


PLANTED = [
    (believes_a_forced_step, "forced", "HEALTHY"),
    (overlooks_a_task_that_is_not_essential, "helper", "HEALTHY"),
    (overlooks_late_backups, "no backups", "HEALTHY"),
    (overlooks_a_warning, "warning", "HEALTHY"),
    (never_ends_a_warning, "warning", "OVER"),
    (ends_a_crash_loop_with_each_start, "crash loop", "HEALTHY"),
    (takes_an_outage_for_planned, "outage", "LASTS"),
    (never_hears_the_end_of_a_reconciliation, "outage", "OVER"),
    (takes_a_restart_for_a_failure, "requests", "NORMAL"),
    (has_a_rule_that_raises, "requests", "SOUND"),
    (does_not_know_since_when, "outage", "SOUND"),
    (names_a_command_that_does_not_exist, "outage", "SOUND"),
    (counts_a_lost_instance_as_serving, "outage", "SERVED"),
    (takes_shards_for_replicas, "outage", "SERVED"),
]


def told(name, patch):
    service, story = STORIES[name]
    patch.setattr(ConditionJudge, "closely_until", story[-1][0] + 30.0)
    faults = [Fault(*each) for each in story if each[1] != "wait"]
    patience = story[-1][0] - faults[-1].at + 30.0
    return run(SCHEDULED if service == "backups" else 5, faults, patience, service, is_brief=True)


@pytest.mark.parametrize("story", sample(STORIES, "outage", "forced", "no backups"))
def test_a_story_ends_well(story, monkeypatch):
    outcome = told(story, monkeypatch)
    assert not outcome.violations, report(outcome, 40)


@pytest.mark.slow
@pytest.mark.parametrize(("plant", "story", "rule"), PLANTED)
def test_planted_bug_is_found(plant, story, rule, monkeypatch):
    def end_the_run(judge, invariant, text):
        if invariant == rule:
            judge._world.judge.violate(invariant, text)

    monkeypatch.setattr(ConditionJudge, "_violate", end_the_run)
    plant(monkeypatch)
    assert rule in [text.partition(":")[0] for text in told(story, monkeypatch).violations]


@pytest.mark.slow
@pytest.mark.parametrize(
    "service",
    [
        each if each in ("sidecar", "canary") else pytest.param(each, marks=pytest.mark.long)
        for each in (*SERVICES, *DATABASES, MANY)
    ],
)
def test_updates_and_restarts_on_request_need_nobody(service, monkeypatch):
    monkeypatch.setattr(ConditionJudge, "closely_until", 700.0)
    kinds = ("update", "pod_restart") * 3
    faults = [Fault(200.0 + 70.0 * n, kind, 1237 * n) for n, kind in enumerate(kinds)]
    outcome = run(1, faults, 30.0, service, is_brief=True)
    assert not outcome.violations, report(outcome, 40)


def test_the_page_lists_the_bugs():
    page = Path(__file__).with_name("faults-and-invariants.md").read_text()
    rows = [f"| `{plant.__name__}` | {story} | {rule} |" for plant, story, rule in PLANTED]
    assert "\n".join(rows) in page
