"""What an operator types and sees of plans that start by themselves."""

import pytest
import requests

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.records.triggers import RunState, Trigger
from tests.simulation.bad_states.of_instances import READINESS_CHECK
from tests.simulation.bad_states.of_scheduler import with_triggers

GROWS = {"after-growth": ["db"]}
CHANGES = {"after-change": ["job"]}
DAY = 86400.0


def record(stage):
    return stage.scheduler.view.trigger_records["job"]


def ended(stage, number):
    """Wait for the end of that run, and return it."""
    stage.until(lambda: (run := record(stage).run) and run.number >= number and run.ended)
    assert record(stage).run.number == number
    return record(stage).run


def servers(stage):
    return {pod.task("server").id for pod in stage.scheduler.view.pods.values()}


def said(operator, line):
    return " ".join(operator.run(line).output.split())


def test_missed_times_are_made_up_for_once_and_all_views_tell(stage, operator):
    stage.install(**with_triggers({"schedule": "@yearly"}, count=1))
    assert "Plans: job: no complete run yet; next in" in said(operator, "holdfast status")
    assert "job NOT STARTED no complete run yet" in said(operator, "holdfast plan list")
    stage.ahead = 1200 * DAY
    stage.restart()
    assert ended(stage, 1).trigger is Trigger.SCHEDULE
    stage.restart()
    stage.wait(60.0)
    assert (record(stage).run.number, stage.codes()) == (1, {})
    shown = said(operator, "holdfast plan show job")
    assert "job starts by itself at `0 0 1 1 *` (UTC). Last complete run began" in shown
    metrics = requests.get(f"{operator.url}/v1/metrics/prometheus", timeout=30).text
    assert 'holdfast_plan_complete_timestamp_seconds{plan="job",service="sim"}' in metrics

    stage.ahead = 0.0  # the times of that clock would keep it from running for years
    stage.restart()
    assert ended(stage, 2).began < stage.scheduler.view.taken_at


def test_runs_never_overlap(stage):
    stage.install(**with_triggers({"schedule": "* * * * *"}, "run", count=1))
    stage.wait(190.0)
    assert record(stage).open_run.number == 1
    assert "no run is complete after" in stage.conditions()[0].text


def test_only_a_whole_run_is_proof(stage, operator):
    stage.install(**with_triggers({"schedule": "@yearly", "parameters": ["TABLE"]}, count=1))
    assert "does not count" in said(operator, "holdfast plan start job -p TABLE=a")
    assert (ended(stage, 1).state, record(stage).proven) == (RunState.COMPLETE, 0.0)
    assert "has no run whose steps" in said(operator, "holdfast plan force job db")
    stage.type("holdfast plan start job")
    stage.type("holdfast plan force job db")
    assert (ended(stage, 2).state, record(stage).proven) == (RunState.FORCED, 0.0)
    stage.type("holdfast plan start job")
    proven = ended(stage, 3).began
    stage.type("holdfast plan restart job db 'db-0:[job]'")
    assert record(stage).open_run is not None
    assert (ended(stage, 3).whole, record(stage).proven) == (False, proven)


def test_stop_suspends_until_a_start_and_pause_until_resume(stage, operator):
    stage.install(**with_triggers(GROWS, count=1))
    assert "`holdfast plan resume job` or start a run" in said(operator, "holdfast plan stop job")
    stage.type("holdfast plan start job")
    assert ConditionCode.PLAN_SUSPENDED not in stage.codes()
    stage.type("holdfast plan pause job")
    stage.type("holdfast plan start job")
    ended(stage, 1)
    stage.update(**with_triggers(GROWS, count=2))
    stage.until(lambda: record(stage).grown_at)
    stage.wait(30.0)
    assert "due, because `count` has grown; SUSPENDED" in said(operator, "holdfast status")
    stage.type("holdfast plan resume job")
    assert ended(stage, 2).trigger is Trigger.GROWTH
    assert "To run it now" in said(operator, "holdfast plan resume job")


@pytest.mark.slow
def test_growth_counts_once_it_is_deployed(stage):
    def resize(count, triggers=GROWS):
        stage.update(**with_triggers(triggers, count=count, **{"allow-decommission": True}))

    stage.install(**with_triggers({}, count=2))
    before = servers(stage)
    resize(2)
    resize(5)  # there are four machines
    stage.until(lambda: len(stage.scheduler.view.pods) == 4)
    stage.wait(30.0)
    resize(2)
    stage.until(lambda: not stage.codes() and servers(stage) == before)
    assert record(stage).run is None
    resize(1)
    stage.until(lambda: not stage.codes())
    resize(2)
    assert ended(stage, 1).trigger is Trigger.GROWTH
    resize(2, {})
    assert not stage.scheduler.view.trigger_records
    assert not [path for path in stage.world.records.raw if "triggers/" in path]


def test_a_schedule_waits_for_an_instance_but_an_operator_does_not(stage, operator):
    stage.install(**with_triggers({"schedule": "@yearly"}, count=2))
    stage.type("holdfast pod pause db-1")
    stage.ahead = 400 * DAY
    stage.restart()
    stage.wait(60.0)
    assert "waits: db-1 is not ready" in said(operator, "holdfast plan show job")
    assert record(stage).run is None
    stage.type("holdfast plan start job")
    stage.until(lambda: stage.scheduler.view.pods["db-0"].task("job"))


def test_a_run_waits_for_an_instance_that_is_no_longer_ready(stage):
    keys = with_triggers({"schedule": "*/5 * * * *"}, count=2)
    stage.install(**keys, task=READINESS_CHECK)
    stage.agent("db-1").lag(stage.task("db-1"), True)
    stage.until(lambda: stage.scheduler.view.triggered_plan_waits == {"job": "db-1 is not ready"})
    before = record(stage).run
    stage.wait(30.0)
    assert record(stage).run == before
    stage.agent("db-1").lag(stage.task("db-1"), False)
    stage.until(lambda: record(stage).run != before)


def test_a_run_goes_no_further_without_its_triggers(stage):
    stage.install(**with_triggers({"schedule": "* * * * *"}, "run", count=2))
    stage.until(lambda: stage.scheduler.view.pods["db-0"].task("job"))
    stage.update(**with_triggers({}, "run", count=2))
    stage.agent().end_task(stage.task(task="job"), "TASK_FINISHED")
    stage.wait(30.0)
    assert stage.scheduler.view.pods["db-1"].task("job") is None


def test_a_decommission_waits_for_the_task_after_growth_and_says_so(stage, operator):
    def resized(count):
        keys = with_triggers(GROWS, "run", count=count, **{"allow-decommission": True})
        keys["tasks"]["leave"] = {**keys["tasks"]["job"], "cmd": "finish"}
        phase = {"pod": "db", "steps": [{"default": [["leave"]]}]}
        keys["plans"]["decommission"] = {"phases": {"db": phase}}
        return keys

    stage.install(**resized(1))
    stage.update(**resized(2))
    stage.until(lambda: stage.scheduler.view.pods["db-0"].task("job"))
    stage.update(**resized(1))
    stage.wait(60.0)
    assert stage.scheduler.view.pods["db-1"].task("leave") is None
    assert "job of db-0 must end first" in said(operator, "holdfast plan show decommission")
    stage.agent().end_task(stage.task(task="job"), "TASK_FINISHED")
    stage.until(lambda: "db-1" not in stage.scheduler.view.pods)


def with_password(edition="1", **server):
    keys = with_triggers(CHANGES, count=2)
    keys["plans"]["job"]["phases"] = {
        "db": {"pod": "db", "strategy": "parallel", "steps": [{"default": [["job"]]}]}
    }
    keys["tasks"]["job"]["secrets"] = {"ann": {"secret": "ann", "env-key": "ANN"}}
    keys["tasks"]["job"]["env"] = {"EDITION": edition}
    return {**keys, "task": server}


def install_with_password(stage):
    (stage.folder / "ann").write_text("first")
    stage.install(**with_password())
    ended(stage, 1)


def job_of(stage, name):
    return stage.scheduler.view.pods[name].task("job")


def edition_of(stage, name):
    service = stage.scheduler.view.configs[job_of(stage, name).config_id]
    return service.pod("db").task("job").env["EDITION"]


def applies_password(stage, name, value):
    before = job_of(stage, name).id
    (stage.folder / "ann").write_text(value)
    stage.until(lambda: job_of(stage, name).id != before and job_of(stage, name).dead, 60.0)


@pytest.mark.parametrize("command", ["start job", "restart job"])
def test_a_run_by_hand_that_cannot_end_holds_up_no_password(stage, command):
    install_with_password(stage)
    stage.agent("db-1").power_off()
    stage.until(lambda: stage.scheduler.view.pods["db-1"].task("server").uncertain)
    applies_password(stage, "db-0", "the second")
    stage.type(f"holdfast plan {command}")
    stage.wait(30.0)
    applies_password(stage, "db-0", "and the third")


@pytest.mark.slow
def test_a_password_passes_a_stalled_update_with_the_task_that_was_deployed_last(stage):
    install_with_password(stage)
    stage.update(**with_password("2"))
    ended(stage, 2)
    stage.update(**with_password("2", cpus=1000))
    applies_password(stage, "db-1", "the second")
    assert edition_of(stage, "db-1") == "2"


def test_a_changed_task_passes_only_an_update_that_is_stuck_and_runs_again_after_it(stage):
    install_with_password(stage)
    stage.update(**with_password("2", cpus=1000))
    stage.wait(500.0)
    assert record(stage).run.number == 1
    ended(stage, 2)
    assert edition_of(stage, "db-1") == "1"
    stage.update(**with_password("2", cpus=0.2))
    ended(stage, 3)
    assert edition_of(stage, "db-1") == "2"


def test_a_new_secret_of_a_task_holds_up_no_server(stage, operator):
    def with_secrets(*names):
        keys = with_triggers(CHANGES, count=1)
        secrets = {name: {"secret": name, "env-key": name.upper()} for name in names}
        keys["tasks"]["job"]["secrets"] = secrets
        return keys

    (stage.folder / "ann").write_text("the password of ann")
    stage.install(**with_secrets("ann"))
    ended(stage, 1)
    before = servers(stage)
    (stage.folder / "ann").write_text("the password of ann\n")
    stage.wait(20.0)
    stage.restart()
    stage.wait(30.0)
    assert record(stage).run.number == 1

    stage.update(**with_secrets("ann", "bob"))
    stage.until(lambda: ConditionCode.SECRET_MISSING in stage.codes())
    assert "plan job cannot run: it waits for secret bob" in stage.conditions()[0].text
    assert servers(stage) == before
    stage.type("holdfast pod restart db-0")
    stage.until(
        lambda: servers(stage) != before and list(stage.codes()) == [ConditionCode.SECRET_MISSING]
    )
    (stage.folder / "bob").write_text("the password of bob")
    assert ended(stage, 2).trigger is Trigger.CHANGE
    assert not stage.codes()
