"""`holdfast drill` against the real API, whose drills end as a test says."""

import json
import os
import signal
from dataclasses import replace
from functools import partial

import pytest
import requests
from click.shell_completion import ShellComplete
from fastapi import FastAPI
from pydantic import TypeAdapter

from holdfast.api.answers import as_json
from holdfast.api.routes.drill_bodies import DrillRunBody
from holdfast.api.routes.drills import DrillsBody
from holdfast.core import operator_commands as od
from holdfast.service.model import DrillSchedule, EndpointSpec
from holdfast_cli.client import polling
from holdfast_cli.errors import Unreachable
from holdfast_cli.main import main
from holdfast_cli.operate.drills import client
from tests.unit.api.many import ManySource
from tests.unit.api.pictures import Source, framework
from tests.unit.api.serving import app_of, multi_app, serving
from tests.unit.cli.drills.runs import (
    DRILLS,
    Playing,
    failed,
    passed,
    running,
    stopped,
    with_drills,
)


@pytest.fixture(scope="module")
def served():
    source = Playing()
    with serving(app_of(source)) as url:
        yield source, url


@pytest.fixture
def source(served, monkeypatch):
    monkeypatch.setattr(polling, "EVERY_SECONDS", 0.01)
    served[0].__init__()
    return served[0]


@pytest.fixture
def drill(run):
    return lambda line: run("drill", *line.split())


def test_the_list_says_what_may_run_and_how_it_ended_last(drill, source):
    source.view = with_drills(failed())
    rows = {line.split()[0]: line.split()[1:] for line in drill("list").stdout.splitlines()}
    assert (rows["kill-task"][:2], rows["freeze-task"][:2]) == (["ready", "-"], ["ready", "failed"])
    assert rows["power-cut"][0] == "impossible"
    assert [drill(f"check {name}").exit_code for name in ("kill-task", "power-cut")] == [0, 5]


def test_without_really_nothing_is_ordered(drill, source):
    done = drill("run --all --for 90s --instance etcd-2")
    assert (done.exit_code, source.commands) == (0, [])
    assert "freeze the tasks of etcd-2\n  The fault ends by itself after 90 s" in done.stdout
    assert " --confirm " in done.stdout
    assert "watch" not in done.stdout


def test_a_fault_needs_the_name_of_the_service(drill, source):
    line = f"run freeze-task --confirm {source.view.service.name},etcd-1"
    for wrong in ("other", "etcd-1"):
        assert drill(f"run freeze-task --confirm {wrong}").exit_code == 2
    assert (drill(f"{line} --really --dry-run").exit_code, source.commands) == (0, [])
    assert drill(line).exit_code == 0
    assert source.commands[0].only_copy == ("etcd-1",)


def test_one_drill_is_followed_to_its_verdict(drill, source):
    done = drill("run freeze-task --really --instance etcd-1 --for 1m --only-copy etcd-1")
    assert source.commands == [od.RunDrill("freeze-task", "etcd-1", 60, ("etcd-1",))]
    assert done.exit_code == 0
    for words in (
        "6.5 s  noticed",
        "outside a drill it takes 60 s more",
        "0 lost, longest gap 6.6",
    ):
        assert words in done.stdout


@pytest.mark.parametrize(
    ("line", "code", "says"),
    [
        ("run --really", 2, "either NAME or --all"),
        ("run --all --really --detach", 2, "--detach is for one drill"),
        ("run --all --really --html nowhere/a.html", 2, "its folder is missing"),
        ("run kill-tsak --really", 4, "Did you mean 'kill-task'?"),
        ("run kill-task freeze --really", 4, "Did you mean 'freeze-task'?"),
        ("run kill-task --really --instance etcd-9", 4, "no pod instance 'etcd-9'"),
        ("run kill-task --really --for 5s", 5, "takes no `for`"),
        ("run kill-task freeze-task --really --for 2h", 5, "for 1h at most"),
        ("run power-cut --really", 5, "only a playground"),
        ("run power-cut --really --count 3", 5, "No drill could run"),
        ("report", 4, "has run yet"),
    ],
)
def test_a_mistake_causes_no_fault(drill, source, line, code, says):
    done = drill(line)
    assert (done.exit_code, says in done.output, source.commands) == (code, True, []), done.output


def test_several_skip_what_is_impossible_and_end_at_the_first_failure(drill, source, tmp_path):
    source.endings = [passed, failed]
    files = f"--junit {tmp_path}/a.xml --html {tmp_path}/a.html"
    done = drill(f"run power-cut kill-task freeze-task kill-task --really --json {files}")
    report = json.loads(done.stdout)
    assert (done.exit_code, source.begun) == (6, ["kill-task", "freeze-task"])
    assert (report["result"], report["totals"]["lost"]) == ("failed", 21)
    assert [each["obstacle"] for each in report["skipped"]] == ["impossible"]
    for text in (done.stderr, *(file.read_text() for file in tmp_path.iterdir())):
        assert "1000040-1000060, acknowledged from " in text


def test_a_soak_reports_more_runs_than_the_scheduler_keeps(drill, source):
    source.endings = [stopped]
    done = drill("run --all --really --count 32")
    assert (done.exit_code, len(source.begun)) == (0, 33)
    assert "32 passed, 1 stopped, 1 skipped" in done.stdout
    assert "0 lost, 780 not read back" in done.stdout
    assert "kill-task stopped: no fault was caused" in done.stdout.rpartition("Skipped:")[2]


def test_drills_that_always_stop_by_themselves_end_a_soak(drill, source):
    source.endings = 9 * [stopped]
    assert (drill("run --all --really --count 5").exit_code, len(source.begun)) == (5, 2)


def test_a_stop_by_somebody_else_ends_the_series(drill, source):
    source.endings = [passed, partial(stopped, why="on the order of bob")]
    done = drill("run --all --really --count 9 --json")
    assert (done.exit_code, json.loads(done.stdout)["result"]) == (1, "incomplete")
    assert len(source.begun) == 2


def test_several_wait_for_their_turn_and_one_does_not(drill, source, monkeypatch):
    source.view, source.count = with_drills(running()), 1
    assert drill("run kill-task --really").exit_code == 5
    monkeypatch.setattr(polling, "sleep", lambda _: setattr(source, "view", with_drills(passed())))
    done = drill("run --all --really")
    assert (done.exit_code, source.begun) == (0, ["kill-task", "freeze-task"])
    assert "kill-task waits: the drill freeze-task" in done.stdout


def test_the_wait_is_bounded_and_is_no_success(drill, source):
    hasty = tuple(replace(each, max_recovery=0) for each in DRILLS.scenarios)
    source.view = with_drills(running(), drills=replace(DRILLS, scenarios=hasty))
    done = drill("run --all --really --json")
    assert (done.exit_code, source.begun) == (5, [])
    assert json.loads(done.stdout)["result"] == "incomplete"


def test_an_order_whose_answer_is_lost_is_not_given_twice(drill, source):
    source.loses_answers = 1
    assert (drill("run kill-task --really").exit_code, source.begun) == (0, ["kill-task"])


def test_a_run_is_followed_through_an_outage(drill, source, monkeypatch):
    ask, failures = client.Drills.run, [Unreachable("No scheduler answers.")] * 2

    def flaky(service, id_):
        if failures:
            raise failures.pop()
        return ask(service, id_)

    monkeypatch.setattr(client.Drills, "run", flaky)
    done = drill("run kill-task --really")
    assert (done.exit_code, "answers again" in done.stderr) == (0, True)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_stops_the_drill_and_the_report_is_written(drill, source, monkeypatch, number):
    def signalled(_seconds):
        handler = (
            signal.default_int_handler if number == signal.SIGINT else signal.getsignal(number)
        )
        handler(number, None)

    source.endings = [running]
    monkeypatch.setattr(polling, "sleep", signalled)
    done = drill("run --all --really --json")
    assert (done.exit_code, source.commands[1:]) == (1, [od.StopDrill("")])
    assert [run["result"] for run in json.loads(done.stdout)["runs"]] == ["stopped"]


def test_the_timeout_stops_the_drill(drill, source, monkeypatch):
    source.endings = [running]
    monkeypatch.setattr(
        "holdfast_cli.operate.drills.series.monotonic", lambda: 1e12 * len(source.begun)
    )
    done = drill("run kill-task --really --timeout 1h")
    assert (done.exit_code, source.commands[1:]) == (10, [od.StopDrill("")])


def test_the_answers_have_the_documented_shapes(source, url):
    schedule = DrillSchedule(60, (0, 24), (6,), "UTC", ("kill-task",))
    runs = failed(), stopped(number=2), running(number=3)
    source.view = with_drills(*runs, drills=replace(DRILLS, schedule=schedule))
    shapes = {"": DrillsBody, **{f"/runs/{run.id}": DrillRunBody for run in runs}}
    for path, shape in shapes.items():
        answer = requests.get(f"{url}/v1/drills{path}", timeout=60)
        assert TypeAdapter(shape).validate_json(answer.text, strict=True) == answer.json()


def test_a_stop_for_another_run_stops_nothing(source, url):
    source.view = with_drills(running())
    answer = requests.post(f"{url}/v1/drills/stop?id=other", timeout=60)
    assert (answer.status_code, source.commands) == (208, [])


def test_the_report_finds_a_run_by_its_id_or_drill(drill, source):
    source.view = with_drills(failed("kill-task", 1), passed("kill-task", 2), running(number=3))

    def ids(words):
        done = drill(f"report {words} --json")
        return done.exit_code, [int(run["id"]) for run in json.loads(done.stdout)["runs"]]

    assert [ids(""), ids("kill-task"), ids("000000000001")] == [(0, [3]), (0, [2]), (6, [1])]
    assert ids("kill-task --last 9") == (6, [1, 2])
    assert "Writes lost:         unknown" in drill("report").stdout
    assert drill("report watch").exit_code == 4


def test_a_report_that_cannot_be_written_says_where_the_runs_are(drill, source):
    if not os.path.exists("/dev/full"):
        pytest.skip("needs /dev/full")
    done = drill("run kill-task --really --html /dev/full")
    assert (done.exit_code, "`holdfast drill report` writes them" in done.stderr) == (1, True)


def test_status_and_metrics_show_the_last_drill(run, source, url):
    schedule = DrillSchedule(86400, (9, 15), (0, 1, 2, 3, 4), "UTC", ("kill-task",))
    runs = passed("kill-task", 1), failed(number=2), stopped(number=3), running(number=4)
    source.view = with_drills(*runs[:2], runs[3], drills=replace(DRILLS, schedule=schedule))
    text = " ".join(run("status").stdout.split())
    for words in ("freeze-task runs for", "freeze-task FAILED", "every 1 d, mon-fri, 09:00 to 15"):
        assert words in text.partition("Drills:")[2]
    source.view = with_drills(*runs)
    lines = requests.get(f"{url}/v1/metrics/prometheus", timeout=60).text.splitlines()
    found = {
        (line.partition("{")[0], line.split('"')[1]): float(line.split()[-1])
        for line in lines
        if line.startswith("holdfast_drill_")
    }
    assert found["holdfast_drill_passed", "kill-task"] == 1
    assert found["holdfast_drill_passed", "freeze-task"] == 0
    assert found["holdfast_drill_lost_writes", "freeze-task"] == 21
    assert found["holdfast_drill_timestamp_seconds", "freeze-task"] == runs[1].ended_at


def test_names_are_completed(source, url):
    words = ["--url", url, "drill", "run"]
    found = ShellComplete(main, {}, "holdfast", "_X").get_completions(words, "f")
    assert [each.value for each in found] == ["freeze-task"]


def test_an_endpoint_named_drills_keeps_its_path(drill, source, url):
    service = replace(source.view.service, endpoints=(EndpointSpec("drills", "etcd"),))
    source.view = replace(source.view, service=service)
    assert list(requests.get(f"{url}/v1/drills", timeout=60).json()) == ["drills"]
    assert "kill-task" in drill("list").stdout


def test_the_only_service_of_a_framework_needs_no_address_of_its_own(run):
    source = ManySource(view=framework(with_drills()))
    with serving(multi_app(source)) as url:
        assert run("drill", "check", "kill-task", at=url).exit_code == 0
        other = replace(with_drills(), service=replace(with_drills().service, name="other"))
        source.view = framework(with_drills(), other)
        done = run("drill", "run", "--all", "--really", at=url)
    assert (done.exit_code, "add `-s " in done.stderr, source.commands) == (4, True, [])


def test_drills_that_are_off_say_how_to_enable_them(drill, source):
    source.view = Source().view
    for line, code in (("list", 0), ("run --all --really", 5)):
        done = drill(line)
        assert (done.exit_code, "-o DRILLS=true" in done.output) == (code, True)


def test_an_earlier_scheduler_is_named_as_the_reason(run):
    earlier = FastAPI()
    earlier.get("/v1/version")(lambda: {"scheduler": "0.14.0", "format": 10})
    earlier.get("/{rest:path}")(lambda: as_json({"message": "no"}, 404))
    with serving(earlier) as url:
        done = run("drill", "run", "--all", "--really", at=url)
    assert (done.exit_code, "older than 0.15.0" in done.stderr) == (6, True)
