"""What `--watch` and `plan preview` tell of a run that an update makes due."""

import pytest

from tests.simulation.bad_states.of_scheduler import with_triggers
from tests.simulation.bad_states.stage import definition, definition_text
from tests.simulation.bad_states.test_triggers import CHANGES, GROWS, ended, record, said


def keys(edition=1, triggers=CHANGES, count=1, **server):
    found = with_triggers(triggers, count=count)
    found["tasks"]["job"]["env"] = {"EDITION": str(edition)}
    return {**found, "task": server}


@pytest.fixture
def file(stage):
    """Write a svc.yml, and return its path."""

    def write(keys):
        (stage.folder / "svc.yml").write_text(definition_text(**keys))
        return stage.folder / "svc.yml"

    return write


def update(stage, keys):
    answer = stage.world.order_update(definition(**keys))
    stage.world.clock.run_until(stage.world.clock.now + 60.0, answer.done)


@pytest.mark.slow
@pytest.mark.parametrize("server", [{}, {"env": {"A": "b"}}])
def test_a_watch_waits_for_the_run_and_does_not_advise_to_start_it(stage, operator, file, server):
    stage.install(**keys())
    ended(stage, 1)
    update(stage, keys(2, **server))
    result = operator.run("holdfast plan show job --watch --timeout 300")
    assert result.exit_code == 0, result.output
    assert (record(stage).run.number, record(stage).open_run) == (2, None)
    assert "not running" not in result.output
    assert "job PENDING, 0 of 1 steps complete" in result.output
    assert "job is due and will start" in result.output


def test_a_watch_does_not_end_while_a_suspended_plan_is_due(stage, operator, file):
    stage.install(**keys())
    ended(stage, 1)
    stage.type("holdfast plan pause job")
    assert "after `holdfast plan resume job`" in preview(operator, file(keys(2)))
    update(stage, keys(2))
    result = operator.run("holdfast plan show job --watch --timeout 1")
    assert result.exit_code != 0
    assert "due, but suspended. To let it run: holdfast plan resume job" in result.output
    operator.type("holdfast plan resume job --watch --timeout 300")
    assert (record(stage).run.number, record(stage).open_run) == (2, None)


def preview(operator, path):
    return said(operator, f"holdfast plan preview {path}").partition("POD ACTION REASON")[2]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before", "after", "runs"),
    [
        (keys(), keys(2), True),
        (keys(), keys(2, env={"A": "b"}), True),
        (keys(), keys(count=2), True),
        (keys(2), keys(), True),
        (keys(2), keys(2), False),
        (keys(), keys(env={"A": "b"}), False),
        (keys(triggers=GROWS), keys(triggers=GROWS, count=2), True),
        (keys(triggers=GROWS), keys(2, triggers=GROWS), False),
        (keys(triggers={}), keys(), True),
        (keys(triggers={}), keys(triggers=GROWS, count=2), True),
    ],
)
def test_the_preview_names_the_plan_only_if_it_runs(stage, operator, file, before, after, runs):
    def last_run():
        stage.wait(90.0)
        known = stage.scheduler.view.trigger_records.get("job")
        return known and known.run

    stage.install(**keys())
    update(stage, before)
    former = last_run()
    shown = preview(operator, file(after))
    assert "db-0" in shown
    assert ("plan job runs" in shown) is runs, shown
    update(stage, after)
    assert (last_run() != former) is runs
