"""The edges of the rules: their thresholds, `since`, each operator of placement, and bugs.

Each test takes the view of a real core, and looks at it at other times or with one thing changed.
"""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from holdfast.api.routes.health import health
from holdfast.core.conditions import (
    certificates,
    cluster,
    crash_loop,
    endpoints,
    instances,
    scheduler,
    summary,
)
from holdfast.core.conditions.backups import REPOSITORY_UNCHECKED_SECONDS
from holdfast.core.conditions.certificates import DAY
from holdfast.core.conditions.codes import CRITICAL, ERROR, INFO, WARNING, ConditionCode
from holdfast.core.conditions.plans import STUCK_SECONDS
from holdfast.core.conditions.summary import ServiceHealth, all_conditions, service_health
from holdfast.core.conditions.vitals import (
    NO_VITALS,
    BackgroundFailure,
    FailingLogin,
    RecordsCopy,
    TooFewStandbys,
    Vitals,
)
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.view import STALLED_SECONDS
from holdfast.service.model import Constraint, Operator
from holdfast_executor.contract.volume_use import VolumeUse
from tests.simulation.bad_states import of_data, of_instances, of_scheduler
from tests.simulation.bad_states.stage import NAME, definition


@pytest.fixture(scope="module")
def healthy(operator, tmp_path_factory):
    with operator.stage(tmp_path_factory.mktemp("healthy")) as stage:
        stage.install(**of_instances.WITH_ROLE)
        return stage.scheduler.view


def one(view, code, vitals=NO_VITALS):
    return next((each for each in all_conditions(view, vitals) if each.code is code), None)


def around(view, code, moment, vitals=NO_VITALS):
    """Return the severity of the code just before the moment, and just after it."""
    found = (one(replace(view, taken_at=moment + step), code, vitals) for step in (-0.01, 0.01))
    return tuple(each and each.severity for each in found)


def test_a_master_that_owes_an_answer_for_long_counts_as_disconnected(healthy):
    assert (
        all_conditions(healthy, Vitals(master_silence=scheduler.MASTER_SILENCE_SECONDS - 1)) == []
    )
    assert one(
        healthy,
        ConditionCode.MESOS_DISCONNECTED,
        Vitals(master_silence=scheduler.MASTER_SILENCE_SECONDS),
    )


def test_the_verdict_is_that_of_the_worst_condition(healthy):
    assert all_conditions(healthy) == []
    some = one(replace(healthy, connected=False), ConditionCode.MESOS_DISCONNECTED)
    found = [replace(some, severity=each) for each in (INFO, WARNING, ERROR, CRITICAL)]
    assert [service_health(found[:number]) for number in range(5)] == list(ServiceHealth)[:5]


@pytest.mark.parametrize(
    ("code", "seconds", "vitals", "before", "after"),
    [
        (ConditionCode.SCHEDULER_STALLED, 30, lambda t: {}, None, ERROR),
        (
            ConditionCode.NOTIFICATIONS_FAIL,
            120,
            lambda t: {"failing_routes": {"r": BackgroundFailure(t, "x")}},
            None,
            WARNING,
        ),
        (
            ConditionCode.STANDBY_MISSING,
            120,
            lambda t: {"standbys": TooFewStandbys(t, 1, ())},
            None,
            WARNING,
        ),
        (
            ConditionCode.RECORDS_NOT_COPIED,
            3600,
            lambda t: {"records_copy": RecordsCopy(t)},
            None,
            WARNING,
        ),
        (
            ConditionCode.API_CERTIFICATE_EXPIRING,
            -30 * DAY,
            lambda t: {"api_certificate_ends": t},
            None,
            WARNING,
        ),
        (
            ConditionCode.API_CERTIFICATE_EXPIRING,
            -3 * DAY,
            lambda t: {"api_certificate_ends": t},
            WARNING,
            ERROR,
        ),
    ],
)
def test_thresholds_of_the_scheduler(healthy, code, seconds, vitals, before, after):
    nows = [healthy.taken_at + seconds + step for step in (-0.01, 0.01)]
    found = [one(healthy, code, Vitals(now, **vitals(healthy.taken_at))) for now in nows]
    assert [each and each.severity for each in found] == [before, after]
    assert 0 < found[1].since <= nows[1]


def test_a_lost_zookeeper_explains_a_stalled_scheduler(healthy):
    vitals = Vitals(
        healthy.taken_at + scheduler.STALLED_SECONDS, zookeeper_lost_since=healthy.taken_at
    )
    assert [(e.code, e.since) for e in all_conditions(healthy, vitals)] == [
        (ConditionCode.ZOOKEEPER_LOST, healthy.taken_at)
    ]


def test_an_expired_certificate_says_so(healthy):
    (found,) = certificates.of_api_certificate(healthy.taken_at - DAY, 1.0, healthy.taken_at)
    assert (found.severity, found.since) == (ERROR, healthy.taken_at - 31 * DAY)
    assert "expired" in found.text


def test_the_first_election_gets_half_a_minute_from_the_start_of_the_last_instance(healthy):
    last = healthy.pods["db-1"]
    last = replace(last, tasks=tuple(replace(task, since=healthy.taken_at) for task in last.tasks))
    role = replace(
        healthy.endpoint_roles["primary"], leader=None, elected=None, since=healthy.core_started_at
    )
    view = replace(healthy, endpoint_roles={"primary": role}, pods={**healthy.pods, "db-1": last})
    moment = healthy.taken_at + endpoints.PATIENCE_SECONDS
    assert around(view, ConditionCode.LEADER_MISSING, moment) == (INFO, ERROR)


def test_endpoints_get_half_a_minute(healthy):
    at, role = healthy.taken_at, healthy.endpoint_roles["primary"]
    moment = at + endpoints.PATIENCE_SECONDS

    def with_role(**changes):
        return replace(healthy, endpoint_roles={"primary": replace(role, **changes)})

    assert around(with_role(leader=None, since=at), ConditionCode.LEADER_MISSING, moment) == (
        INFO,
        ERROR,
    )
    assert around(with_role(silent={"db-1": at}), ConditionCode.ROLE_UNANSWERED, moment) == (
        None,
        WARNING,
    )
    unasked = replace(healthy, endpoint_roles={}, core_started_at=at)
    assert around(unasked, ConditionCode.LEADER_UNKNOWN, moment) == (INFO, WARNING)
    vitals = Vitals(failing_announcements={(NAME, "primary"): BackgroundFailure(at, "exit code 1")})
    assert around(healthy, ConditionCode.ON_CHANGE_FAILS, moment, vitals) == (None, WARNING)


def test_a_role_may_be_unanswered_during_the_update_that_adds_it(healthy):
    def severity(elected, deployed):
        role = replace(
            healthy.endpoint_roles["primary"], leader=None, elected=elected, since=healthy.taken_at
        )
        view = replace(
            healthy,
            endpoint_roles={"primary": role},
            deployed_config_id=deployed,
            taken_at=healthy.taken_at + 60,
        )
        return next(endpoints.of_endpoints(view, NO_VITALS, ())).severity

    assert severity(None, "former") is INFO
    assert severity("db-0", "former") is ERROR
    assert severity(None, healthy.target_id) is ERROR


def test_a_restore_that_begins_with_a_former_leader_is_no_dispute(healthy):
    def severity(last, planned=("db-1",), leader=None, withheld=("db-0",)):
        role = replace(
            healthy.endpoint_roles["primary"], leader=leader, withheld=withheld, elected="db-1"
        )
        view = replace(
            healthy, endpoint_roles={"primary": role}, pods={**healthy.pods, "db-1": last}
        )
        return next(endpoints.of_endpoints(view, NO_VITALS, planned)).severity

    restored = SimpleNamespace(name="db-1", restore_source=None, address_before_restore="its agent")
    assert severity(restored) is INFO
    assert severity(healthy.pods["db-1"]) is CRITICAL, "it only restarts"
    assert severity(restored, planned=()) is CRITICAL, "its restore fails"
    assert severity(restored, leader="db-1") is CRITICAL
    assert severity(restored, withheld=("db-0", "db-2")) is CRITICAL


def test_a_last_leader_that_has_just_become_ready_is_asked_before_a_dispute(healthy):
    def severity(last, starting):
        role = replace(
            healthy.endpoint_roles["primary"], leader=None, withheld=("db-0",), elected="db-1"
        )
        roles = {"primary": replace(role, starting=frozenset(starting))}
        view = replace(healthy, endpoint_roles=roles, pods={**healthy.pods, "db-1": last})
        return next(endpoints.of_endpoints(view, NO_VITALS, ())).severity

    ready = healthy.pods["db-1"]
    unready = replace(ready, tasks=tuple(replace(task, ready=False) for task in ready.tasks))
    assert severity(ready, ["db-1"]) is INFO
    assert severity(ready, []) is CRITICAL, "it is silent, or its answer has settled nothing"
    assert severity(unready, ["db-1"]) is CRITICAL


def test_a_pause_is_planned_for_a_day(stage):
    stage.install(pod={"count": 1})
    stage.type("holdfast pod pause db-0")
    stage.wait(20.0)
    view = stage.scheduler.view
    moment = one(view, ConditionCode.INSTANCE_STOPPED).since + instances.LONG_STOP_SECONDS
    assert around(view, ConditionCode.INSTANCE_STOPPED, moment) == (INFO, WARNING)


def test_a_restart_may_take_two_minutes_and_the_grace_period(stage):
    stage.install(pod={"count": 1}, task={"kill-grace-period": 50})
    stage.patch.setattr(stage.agent(), "kill", lambda task_id: None)
    stage.type("holdfast pod restart db-0")
    view = stage.scheduler.view
    moment = one(view, ConditionCode.INSTANCE_RESTARTING).since + STALLED_SECONDS + 50
    assert around(view, ConditionCode.INSTANCE_RESTARTING, moment) == (INFO, None)
    assert around(view, ConditionCode.INSTANCE_DOWN, moment) == (None, ERROR)


def test_an_instance_that_fits_no_agent_is_stalled_after_half_a_minute(stage):
    stage.begin(definition({"count": 1}, {"cpus": 99}))
    stage.wait(20.0)
    view = stage.scheduler.view
    moment = view.starting_since["db-0"] + instances.ALL_OFFERS_SEEN_SECONDS
    assert around(view, ConditionCode.INSTANCE_STALLED, moment) == (None, ERROR)


def test_a_crash_loop_is_over_when_the_server_has_run_for_a_while(stage):
    stage.install(pod={"count": 1})
    for _ in range(2):
        stage.agent().end_task(stage.task(), "TASK_FAILED")
        stage.wait(20.0)
    view = stage.scheduler.view
    task = view.pods["db-0"].task("server")
    assert one(view, ConditionCode.INSTANCE_CRASHING).since == task.last_failure.first
    moment = task.since + crash_loop.LOOP_SECONDS
    assert around(view, ConditionCode.INSTANCE_CRASHING, moment) == (ERROR, None)


def test_a_server_is_unstable_until_it_has_run_for_a_quarter_of_an_hour(stage):
    of_instances.a_server_crashes_every_few_minutes(stage, pause=250.0)
    view = stage.scheduler.view
    failed = view.pods["db-0"].task("server").last_failure
    assert one(view, ConditionCode.INSTANCE_UNSTABLE).since == failed.first
    moment = failed.at + instances.UNSTABLE_SECONDS
    assert around(view, ConditionCode.INSTANCE_UNSTABLE, moment) == (WARNING, None)


@pytest.mark.parametrize("verb", ["start", "resume"])
def test_a_plan_is_stuck_after_an_hour(stage, verb):
    stage.install(**of_scheduler.with_job("repair", "run", count=1))
    stage.agent().cut_off()
    began = stage.scheduler.view.core_started_at
    stage.type(f"holdfast plan {verb} repair")
    view = replace(stage.scheduler.view, starting_since={})
    assert around(view, ConditionCode.PLAN_STUCK, began + STUCK_SECONDS - 1.0) == (None, None)
    assert around(view, ConditionCode.PLAN_STUCK, view.taken_at + STUCK_SECONDS + 1.0) == (
        WARNING,
        WARNING,
    )


def test_a_look_at_the_repository_is_good_for_an_hour(stage):
    stage.install_with_backups(of_data.BY_HAND)
    view, code = stage.scheduler.view, ConditionCode.REPOSITORY_UNCHECKED
    assert around(view, code, view.repositories_checked_at + REPOSITORY_UNCHECKED_SECONDS) == (
        None,
        WARNING,
    )
    never = replace(view, repositories_checked_at=0.0)
    assert around(never, code, view.core_started_at + REPOSITORY_UNCHECKED_SECONDS) == (
        INFO,
        WARNING,
    )


def test_declined_maintenance_needs_attention_an_hour_before_its_window(stage):
    of_instances.two_machines_are_to_be_serviced_together(stage)
    stage.until(lambda: ConditionCode.MAINTENANCE_DECLINED in stage.codes())
    view, code = stage.scheduler.view, ConditionCode.MAINTENANCE_DECLINED
    window = next(
        each.window for each in view.maintenance.inverse_offer_answers.values() if each.refusal
    )
    assert around(view, code, window.start - cluster.WINDOW_WARNING_SECONDS) == (INFO, WARNING)
    assert one(replace(view, taken_at=window.start + DAY), code) is None


def test_since_survives_a_restart_and_is_never_in_the_future(stage):
    stage.install()
    stage.agent().cut_off()
    stage.until(lambda: ConditionCode.AGENT_UNREACHABLE in stage.codes())
    before = one(stage.scheduler.view, ConditionCode.AGENT_UNREACHABLE).since
    stage.wait(60.0)
    stage.restart()
    assert one(stage.scheduler.view, ConditionCode.AGENT_UNREACHABLE).since == before
    behind = replace(stage.scheduler.view, taken_at=before - 3600.0)
    assert {each.since for each in all_conditions(behind)} == {behind.taken_at}


@pytest.mark.parametrize(
    ("rule", "zones", "named"),
    [
        ("@zone:UNIQUE", "abc", ""),
        ("@zone:UNIQUE", "aba", "db-0, db-2"),
        ("@zone:MAX_PER:2", "aab", ""),
        ("@zone:MAX_PER:2", "aaa", "db-0, db-1, db-2"),
        ("@zone:GROUP_BY:2", "aab", ""),
        ("@zone:GROUP_BY:3", "aab", "db-0, db-1"),
        ("@zone:GROUP_BY:3", "aa-", ""),
        ("@zone:GROUP_BY", "aaa", ""),
        ("@zone:CLUSTER", "aaa", ""),
        ("@zone:CLUSTER", "aab", "db-2"),
        ("@zone:CLUSTER:b", "bbb", ""),
        ("@zone:CLUSTER:b", "aab", "db-0, db-1"),
        ("@zone:IS:a", "aaa", ""),
        ("@zone:IS:a", "aba", "db-1"),
        ("@zone:LIKE:[ab]", "aba", ""),
        ("@zone:LIKE:[ab]", "abc", "db-2"),
        ("@zone:UNLIKE:c", "aba", ""),
        ("@zone:UNLIKE:c", "cbc", "db-0, db-2"),
        ("@zone:IS:a", "bca", "db-0, db-1"),
        ("@zone:UNIQUE", "aabb", "db-0, db-1, db-2 and 1 more"),
    ],
)
def test_each_operator_of_placement(healthy, rule, zones, named):
    """An instance in the zone `-` has no place."""
    pod = healthy.pods["db-0"]
    pods = {
        f"db-{index}": replace(pod, index=index, reservation=replace(pod.reservation, zone=zone))
        for index, zone in enumerate(zones)
        if zone != "-"
    }
    field, operator, *parameter = rule.split(":")
    placement = (Constraint(field, Operator(operator), *parameter),)
    spec = replace(healthy.service.pod("db"), placement=placement, count=len(zones))
    service = replace(healthy.service, pods=(spec,))
    found = list(cluster.of_cluster(replace(healthy, service=service, pods=pods)))
    told = [each.text.partition("does not hold for ")[2].partition(":")[0] for each in found]
    assert told == ([named] if named else [])


RULES = sorted(name for name in vars(summary) if name.startswith("of_") and name != "of_service")


@pytest.mark.parametrize("rules", RULES)
def test_a_bug_in_a_rule_hides_no_other_condition_and_kills_no_scheduler(
    healthy, rules, monkeypatch
):
    place = (scheduler, "_of_routes") if rules == "of_scheduler" else (summary, rules)
    monkeypatch.setattr(*place, lambda *given, **more: 1 / 0)
    view = replace(healthy, name_clashes={"name": "two share it"}, repositories_checked_at=None)
    if rules == "of_uninstall":
        view = replace(view, uninstalling=Uninstalling(at=view.taken_at))
    status, body = health(view)
    assert status < 500
    assert "ZeroDivisionError" in one(view, ConditionCode.INTERNAL_ERROR).text
    assert ("name-clash" in body["counts"]) == (rules not in ("of_endpoints", "of_uninstall"))


def test_what_expires_is_no_older_than_the_scheduler(healthy):
    vitals = Vitals(
        healthy.taken_at,
        api_certificate_ends=healthy.taken_at + DAY,
        token_expiries={"ci": healthy.taken_at},
    )
    for code in (ConditionCode.API_CERTIFICATE_EXPIRING, ConditionCode.TOKEN_EXPIRING):
        assert one(healthy, code, vitals).since == healthy.core_started_at


def test_a_token_is_named_for_a_week_before_and_after_its_end(healthy):
    def named(days):
        vitals = Vitals(healthy.taken_at, token_expiries={"ci": healthy.taken_at + days * DAY})
        return one(healthy, ConditionCode.TOKEN_EXPIRING, vitals) is not None

    assert [named(days) for days in (7.1, 6.9, -6.9, -7.1)] == [False, True, True, False]


def test_a_failing_login_is_an_error_once_the_token_has_expired(healthy):
    logins = (
        FailingLogin(healthy.taken_at, "no answer", healthy.taken_at + left) for left in (1, -1)
    )
    found = (
        one(healthy, ConditionCode.LOGIN_FAILING, Vitals(healthy.taken_at, login=each))
        for each in logins
    )
    assert [each.severity for each in found] == [WARNING, ERROR]


def test_a_missing_secret_is_an_error_if_nothing_serves(stage):
    stage.begin(definition(pod={"secrets": {"p": {"secret": "p", "env-key": "P"}}}))
    stage.until(lambda: ConditionCode.SECRET_MISSING in stage.codes())
    assert stage.codes()[ConditionCode.SECRET_MISSING] is ERROR
    assert health(stage.scheduler.view)[0] < 300


def test_a_volume_is_to_grow_only_if_its_disk_has_room(stage):
    stage.install(pod={"count": 1})
    for free, command in ((500.0, "grow db-0 150"), (40.0, "list")):
        stage.world.reports.use[stage.volume()] = VolumeUse(98.0, 700.0, free)
        stage.wait(130.0)
        found = one(stage.scheduler.view, ConditionCode.VOLUME_FILLING)
        assert found.command == f"holdfast volumes {command}"
