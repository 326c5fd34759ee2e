"""`--watch`: a plan followed until it is complete, has errors, or takes too long."""

import io
import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from types import SimpleNamespace

import click
import pytest
from click.testing import Result
from rich.console import Console
from rich.live import Live as Screen

from holdfast.core.plans.explain import Explanation
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.plan import Phase, Plan, PlanStatus
from holdfast.core.view import View
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Strategy
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import watch
from holdfast_cli.display.trees import tree
from holdfast_cli.display.watch import Plan as ShownPlan
from holdfast_cli.display.watch import Watched
from holdfast_cli.errors import NotFound, Trouble, Unreachable
from holdfast_cli.operate import update
from holdfast_cli.start.adopt import watched_adoption
from tests.unit.api.pictures import (
    NOW,
    Source,
    all_well,
    answered,
    canary,
    plan,
    pod,
    step,
    task,
    well,
)
from tests.unit.cli.test_cli_start import on_terminal

Run = Callable[..., Result]
Then = Callable[..., None]

BEGUN = plan("deploy", PlanStatus.COMPLETE, PlanStatus.STARTED, PlanStatus.PENDING)
NEXT = plan("deploy", PlanStatus.COMPLETE, PlanStatus.COMPLETE, PlanStatus.STARTED)
DONE = plan("deploy", PlanStatus.COMPLETE, PlanStatus.COMPLETE, PlanStatus.COMPLETE)
WRONG = plan("deploy", PlanStatus.COMPLETE, errors=("user: must not change",))


def showing(*plans: Plan) -> View:
    return replace(all_well(), plans=plans)


@pytest.fixture
def then(source: Source, monkeypatch: pytest.MonkeyPatch) -> Then:
    """What the scheduler shows at first, and each time the command has waited."""

    def then(first: Plan, *later: Plan) -> None:
        source.view = showing(first)
        coming = iter([*later, *later[-1:]])  # the end is looked at twice

        def wait(seconds: float) -> None:
            assert seconds <= watch.EVERY_SECONDS
            source.view = showing(next(coming))

        monkeypatch.setattr(watch, "sleep", wait)

    return then


@pytest.mark.parametrize("command", ["plan show deploy", "plan status deploy", "update status"])
def test_each_change_is_a_line_where_there_is_no_terminal(
    run: Run, then: Then, command: str
) -> None:
    then(BEGUN, BEGUN, NEXT, DONE)
    result = run(*command.split(), "--watch")
    assert (result.exit_code, result.stderr) == (0, "")
    assert [line.split(" ", 1)[1] for line in result.stdout.splitlines()] == [
        "deploy IN_PROGRESS, 1 of 3 steps complete",
        "etcd-1:[member] STARTED: why",
        "deploy etcd etcd-1:[member] COMPLETE",
        "deploy etcd etcd-2:[member] STARTED",
        "deploy etcd etcd-2:[member] COMPLETE",
        "deploy COMPLETE, 3 of 3 steps complete",
    ]


def test_with_json_each_change_is_a_plan_on_a_line(run: Run, then: Then) -> None:
    then(BEGUN, BEGUN, NEXT, DONE)
    result = run("plan", "show", "deploy", "--watch", "--json")
    statuses = [json.loads(line)["status"] for line in result.stdout.splitlines()]
    assert statuses == ["IN_PROGRESS", "IN_PROGRESS", "COMPLETE"]


@pytest.mark.parametrize(
    "command",
    [
        "plan restart deploy",
        "plan resume deploy",
        "plan force deploy etcd etcd-1:[member]",
        "update force-restart",
        "update resume",
        "update force-complete etcd etcd-1:[member]",
    ],
)
def test_an_order_is_followed_to_its_end(
    run: Run, source: Source, then: Then, command: str
) -> None:
    then(BEGUN, NEXT, DONE)
    result = run(*command.split(), "--watch")
    assert (result.exit_code, result.stderr) == (0, "")
    answer, first, *_, last = result.stdout.splitlines()
    assert answer.startswith("plan ")
    assert first.endswith("deploy IN_PROGRESS, 1 of 3 steps complete")
    assert last.endswith("deploy COMPLETE, 3 of 3 steps complete")
    assert len(source.commands) == 1


def test_it_goes_on_while_an_instance_of_a_complete_plan_does_not_serve(
    run: Run, source: Source, monkeypatch: pytest.MonkeyPatch
) -> None:
    down = Explanation("member failed twice (exit code 1: FATAL: bad option)", {})
    fails = {**all_well().pods, "etcd-1": pod(1, task(TaskState.FAILED))}
    source.view = replace(showing(DONE), pods=fails, explanations={"etcd-1": down})
    views = iter([showing(DONE), showing(DONE)])
    monkeypatch.setattr(watch, "sleep", lambda _: setattr(source, "view", next(views)))
    result = run("plan", "show", "deploy", "--watch")
    assert (result.exit_code, result.stderr) == (0, "")
    assert "etcd-1 DOWN: member failed twice" in result.stdout


def test_a_backup_is_complete_whoever_is_down(run: Run, source: Source) -> None:
    nightly = replace(DONE, name="backup-nightly")
    fails = {**all_well().pods, "etcd-1": pod(1, task(TaskState.FAILED))}
    lost = Explanation("it waits until its agent is back", {})
    source.view = replace(showing(nightly), pods=fails, explanations={"etcd-1": lost})
    result = run("backup", "now", "nightly", "--watch", "--timeout", "5")
    assert (result.exit_code, result.stderr) == (0, "")


def test_it_goes_on_until_a_server_without_a_check_has_run_for_a_while(
    run: Run, source: Source, monkeypatch: pytest.MonkeyPatch
) -> None:
    done = showing(DONE)
    source.view = replace(done, taken_at=NOW + 2)
    views = iter([replace(done, taken_at=NOW + 14), done, done])
    monkeypatch.setattr(watch, "sleep", lambda _: setattr(source, "view", next(views)))
    result = run("plan", "show", "deploy", "--watch")
    assert (result.exit_code, result.stderr) == (0, "")
    assert "it has only just started, and may crash yet" in result.stdout
    assert next(views, None) is None


def test_what_waits_for_an_operator_is_told_once(run: Run, then: Then) -> None:
    then(canary(0), canary(0), DONE)
    lines = run("plan", "resume", "deploy", "etcd", "--watch").stdout.splitlines()
    assert [line.split(" ", 1)[1] for line in lines if "Canaries" in line] == [
        "Canaries that wait for you: etcd-1:[member]. To start the next one:"
        " holdfast plan resume deploy etcd"
    ]


def test_with_json_the_answer_to_the_order_is_the_first_line(run: Run, then: Then) -> None:
    then(BEGUN, DONE)
    result = run("plan", "restart", "deploy", "--watch", "--json")
    answer, *plans = (json.loads(line) for line in result.stdout.splitlines())
    assert answer == {"message": "plan restart deploy"}
    assert [each["status"] for each in plans] == ["IN_PROGRESS", "COMPLETE"]


def recovering(view: View, *phases: Phase) -> View:
    return replace(view, plans=(Plan("recovery", Strategy.PARALLEL, phases),))


@pytest.mark.parametrize("command", ["pod restart etcd-0", "pod replace etcd-0 --yes"])
def test_an_order_for_a_pod_instance_is_followed_until_it_runs(
    run: Run, source: Source, monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    def phase(index: int, status: PlanStatus) -> Phase:
        return Phase(f"etcd-{index}", Strategy.SERIAL, (step(index, status),))

    starting = replace(well(), pods={"etcd-0": pod(0, task(ready=False)), "etcd-1": pod(1)})
    views = iter(
        [
            recovering(well(), phase(0, PlanStatus.STARTED), phase(1, PlanStatus.PENDING)),
            recovering(starting, phase(1, PlanStatus.PENDING)),
            *2 * [recovering(well(), phase(1, PlanStatus.PENDING))],
        ]
    )
    source.view = recovering(well(), phase(0, PlanStatus.PENDING), phase(1, PlanStatus.PENDING))
    monkeypatch.setattr(watch, "sleep", lambda _: setattr(source, "view", next(views)))
    result = run(*command.split(), "--watch")
    assert (result.exit_code, result.stderr) == (0, "")
    assert [line.split(" ", 1)[1] for line in result.stdout.splitlines()[1:]] == [
        "etcd-0 IN_PROGRESS, 0 of 1 steps complete",
        "etcd-0 etcd-0:[member] STARTED",
        "etcd-0 etcd-0:[member] COMPLETE",
        "etcd-0 STARTING",
        "etcd-0 COMPLETE, 1 of 1 steps complete",
    ]


def test_what_recover_orders_is_followed_to_its_end(run: Run, source: Source, then: Then) -> None:
    then(replace(BEGUN, name="recovery"), replace(DONE, name="recovery"))
    paused = {"recovery": PlanOverrides("recovery", interrupted=True)}
    source.view = replace(source.view, plan_overrides=paused)
    result = run("recover", "--yes", "--watch")
    assert (result.exit_code, result.stderr) == (0, "")
    assert len(source.commands) == 1
    assert result.stdout.endswith("recovery COMPLETE, 3 of 3 steps complete\n")


def test_an_order_for_a_pod_instance_that_takes_too_long(run: Run, source: Source) -> None:
    source.view = recovering(
        well(), Phase("etcd-0", Strategy.SERIAL, (step(0, PlanStatus.PENDING),))
    )
    result = run("pod", "restart", "etcd-0", "--watch", "--timeout", "0.05")
    assert result.exit_code == 10
    assert "`holdfast explain etcd-0`" in result.stderr
    assert run("pod", "restart", "etcd-0", "--timeout", "1").exit_code == 2
    assert len(source.commands) == 1


def test_a_refused_order_is_not_followed(run: Run, source: Source) -> None:
    source.reply = answered(409, message="not now")
    result = run("pod", "restart", "etcd-0", "--watch")
    assert (result.exit_code, result.stdout) == (5, "")


def test_a_plan_with_errors_ends_it(run: Run, then: Then) -> None:
    then(BEGUN, WRONG)
    result = run("plan", "show", "deploy", "--watch")
    assert result.exit_code == 6
    assert "deploy has errors: user: must not change." in result.stderr


def test_an_error_ends_with_one_full_stop() -> None:
    with pytest.raises(Trouble, match=r"errors: it cannot continue\.$"):
        watch._over("verify-nightly", {"errors": ["it cannot continue."]})


def test_a_plan_that_takes_too_long_ends_it(run: Run, source: Source) -> None:
    source.view = showing(BEGUN)
    result = run("plan", "show", "deploy", "--watch", "--timeout", "0.05")
    assert result.exit_code == 10
    assert "not complete after 0.05 s: IN_PROGRESS, 1 of 3 steps complete" in result.stderr
    assert "holdfast explain" in result.stderr


def test_a_timeout_is_for_watching(run: Run) -> None:
    assert run("plan", "show", "deploy", "--timeout", "1").exit_code == 2
    assert run("plan", "show", "deploy", "--watch", "--timeout", "0").exit_code == 2


def test_what_is_wrong_at_first_is_told_at_once(run: Run) -> None:
    assert run("plan", "show", "deplo", "--watch").exit_code == 4


def test_a_scheduler_that_never_answers_is_not_waited_for_forever(run: Run) -> None:
    arguments = "plan", "show", "deploy", "--watch", "--timeout", "0.05"
    result = run(*arguments, at="http://127.0.0.1:1")
    assert result.exit_code == 3
    assert result.stderr.startswith("Error: No scheduler answers at http://127.0.0.1:1")
    assert result.stdout.endswith("Retrying.\n")


def test_a_scheduler_that_is_about_to_start_is_waited_for(
    url: str,
    source: Source,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setattr(watch, "sleep", lambda _seconds: None)
    (done,) = bodies(url, source, DONE)
    answers: Iterator[ShownPlan | None] = iter([None, None, done.data, done.data])

    def read() -> ShownPlan:
        plan = next(answers)
        if plan is None:
            raise Unreachable("No scheduler answers.")
        return plan

    watched = Watched("deploy", read, "", lambda _body: ())
    watch.watch(watched, lambda body: tree("deploy", body), None, False)
    assert [line.split(" ", 1)[1] for line in capsys.readouterr().out.splitlines()] == [
        "No scheduler answers. Retrying.",
        "deploy COMPLETE, 3 of 3 steps complete",
    ]


def bodies(url: str, source: Source, *plans: Plan) -> Iterator[Reply]:
    for one in plans:
        source.view = showing(one)
        yield Connection(url).get("plans", one.name, good=(200, 202, 417))


def test_a_scheduler_that_restarts_is_waited_for(
    url: str,
    source: Source,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setattr(watch, "sleep", lambda _seconds: None)
    begun, done = bodies(url, source, BEGUN, DONE)
    answers: Iterator[Reply | None] = iter([None, begun, None, None, done, done])

    def read() -> ShownPlan:
        answer = next(answers)
        if answer is None:
            raise Unreachable("No scheduler answers.")
        plan: ShownPlan = answer.data
        return plan

    deploy = Watched("deploy", read, "", lambda _body: ())
    watch.watch(deploy, lambda body: tree("deploy", body), None, False, ordered=True)
    told = capsys.readouterr().out
    assert told.count("No scheduler answers. Retrying.") == 2
    assert "deploy COMPLETE, 3 of 3" in told


@pytest.mark.parametrize("name", ["decommission", "backup"])
def test_a_plan_that_is_no_more(
    url: str, source: Source, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    monkeypatch.setattr(watch, "sleep", lambda _seconds: None)
    replies = bodies(url, source, replace(BEGUN, name=name))

    def read() -> ShownPlan:
        for reply in replies:
            plan: ShownPlan = reply.data
            return plan
        raise NotFound("There is no such plan.")

    def follow() -> None:
        watched = Watched(name, read, "", lambda _body: ())
        watch.watch(watched, lambda body: tree(name, body), None, False)

    if name == "decommission":
        follow()
    else:
        with pytest.raises(NotFound):
            follow()


def test_the_rest_takes_as_long_as_the_pace_says() -> None:
    assert watch.remaining(60, done_before=1, done=1, all_steps=5) is None
    assert watch.remaining(60, done_before=1, done=3, all_steps=5) == 60
    assert watch.remaining(60, done_before=0, done=3, all_steps=3) == 0


def test_on_a_terminal_steps_bar_and_times_are_drawn(url: str, source: Source) -> None:
    file = io.StringIO()
    console = Console(file=file, force_terminal=True, width=100, height=30)
    first, second, third = (reply.data for reply in bodies(url, source, BEGUN, BEGUN, NEXT))
    with Screen(console=console, auto_refresh=False) as screen:
        live = watch.Live(lambda body: tree("deploy", body), screen)
        live.update(first, "", 0)
        live.update(second, "", 40)
        assert "for 40 s" in file.getvalue()
        assert "1 of 3 steps, 40 s" in file.getvalue()
        live.update(third, "No scheduler answers.", 60)
        live.update(third, "", 600, [{"instance": "db-0", "text": "1 MB", "stalled_seconds": None}])
    drawn = file.getvalue()
    assert "2 of 3 steps, 1 min, about 1 min left" in drawn
    assert "2 of 3 steps, 10 min\n1 MB" in drawn, "a step that hangs ends the estimate"
    assert "No scheduler answers." in drawn


def test_a_reason_is_printed_once() -> None:
    def phase(name, *statuses):
        steps = [
            {"name": f"{name}-{index}", "status": status, "message": f"no room for {name}"}
            for index, status in enumerate(statuses)
        ]
        return {"name": name, "strategy": "parallel", "status": "IN_PROGRESS", "steps": steps}

    phases = [phase("a", "PREPARED", "PREPARED"), phase("b", "PENDING", "PENDING")]
    console = Console(file=io.StringIO(), width=100)
    console.print(tree("deploy", {**watch.NOT_KNOWN, "phases": phases}))
    drawn = console.file.getvalue()
    assert (drawn.count("no room for a"), drawn.count("no room for b")) == (1, 1)
    assert "a-1 PREPARED: same reason as a-0" in drawn


def test_on_a_terminal_it_ends_with_the_plan(url: str, source: Source) -> None:
    source.view = showing(DONE)
    drawn = on_terminal(url, "plan", "show", "deploy", "--watch")
    assert "3 of 3 steps" in drawn
    assert "━" in drawn


def test_an_update_that_another_replaces_is_no_success(url, source, tmp_path):
    source.view = showing(BEGUN)
    with click.Context(update.start_update) as context:
        context.meta[update._SENT] = update.preview.Preview(tmp_path / "svc.yml")
        started = update._started(Connection(url))
    assert started.read()["status"] == "IN_PROGRESS"
    source.view = replace(showing(DONE), target_id="config-0")
    with pytest.raises(Trouble, match="Another update has replaced"):
        started.read()


def test_an_adoption_counts_only_the_instances_that_move():
    stages = {"db-0": ("between", False), "db-1": ("old", True), "db-2": ("old", True)}
    instances = [{"name": n, "stage": stage, "done": done} for n, (stage, done) in stages.items()]
    body = {"instances": instances, "busy": True, "command": "", "message": ""}
    api = SimpleNamespace(get=lambda *_: SimpleNamespace(data=body))
    assert watch.finished(watched_adoption(api).read()) == (0, 1)
