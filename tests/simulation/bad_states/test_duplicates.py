"""What an operator reads and types when another host offers the volumes of an instance."""

from types import SimpleNamespace

import pytest

from holdfast.core.conditions.codes import ConditionCode
from tests.simulation.bad_states.stage import definition
from tests.simulation.parts.clones.faults import make_clone
from tests.simulation.parts.clones.part import Clones

WITH_POLICY = {
    "pod": {"min-serving-copies": 2},
    "replacement-failure-policy": {"permanent-failure-timeout-secs": 200},
}


def install(stage, **keys):
    stage.begin(definition(**keys), 5, Clones())
    stage.until(lambda: stage.scheduler.view.deployed_config_id and not stage.codes())


def duplicate(stage):
    stage.until(lambda: stage.scheduler.view.duplicates)
    (id_,) = stage.scheduler.view.duplicates
    return id_


def lose_agent(stage):
    agent = stage.agent()
    agent.power_off()
    stage.until(lambda: ConditionCode.AGENT_UNREACHABLE in stage.codes())
    return agent


def return_renamed(stage, agent):
    agent.hostname = "renamed"
    agent.power_on(new_id=True)
    return duplicate(stage)


def clone(stage):
    make_clone(stage.world, stage.world.agents.index(stage.agent()))
    return duplicate(stage)


def run(operator, line, exit_code=0):
    result = operator.run(f"holdfast {line}", answer="")
    assert result.exit_code == exit_code, result.output
    return " ".join(result.output.split())


def restores(stage, operator, id_, volume):
    run(operator, f"volumes restore {id_} --watch --timeout 300 --confirm {id_}")
    assert (stage.agent().hostname, stage.volume()) == ("renamed", volume)
    assert stage.task().alive


def test_watching_the_restore_of_a_duplicate_ends_when_the_instance_runs(stage, operator):
    install(stage)
    volume = stage.volume()
    restores(stage, operator, return_renamed(stage, lose_agent(stage)), volume)


@pytest.mark.parametrize("keys", [{}, WITH_POLICY], ids=["only-copy", "policy"])
def test_the_duplicate_is_named_before_an_empty_volume(stage, operator, keys):
    install(stage, **keys)
    id_ = return_renamed(stage, lose_agent(stage))
    for line in ("recover --dry-run", "pod replace db-0 --dry-run"):
        before, empty, _ = run(operator, line).partition("EMPTY")
        assert empty
        assert f"`holdfast volumes restore {id_}`" in before, line


def test_an_ordered_replacement_waits_when_a_duplicate_appears(stage, operator):
    install(stage)
    volume, agent = stage.volume(), lose_agent(stage)
    assert "will be replaced in" in run(operator, "pod replace db-0 --confirm db-0")
    id_ = return_renamed(stage, agent)
    stage.wait(700.0)
    assert "its ordered replacement waits while" in run(operator, "explain db-0")
    refusal = run(operator, "pod replace db-0 --confirm db-0", exit_code=5)
    assert f"`holdfast volumes restore {id_}`" in refusal.partition("EMPTY")[0]
    restores(stage, operator, id_, volume)


@pytest.mark.parametrize("is_marked_gone", [False, True])
def test_nothing_replaces_an_instance_with_a_duplicate(stage, operator, is_marked_gone):
    install(stage, **WITH_POLICY)
    volume, former_id = stage.volume(), stage.agent().id
    id_ = return_renamed(stage, lose_agent(stage))
    if is_marked_gone:
        stage.world.master.mark_gone(SimpleNamespace(id=former_id, close_session=lambda: None))
    stage.wait(300.0)
    stage.restart()
    stage.wait(300.0)
    (asked,) = (each for each in stage.conditions() if each.code is ConditionCode.DECISION_NEEDED)
    assert "no automatic replacement while another host offers its volumes" in asked.text
    assert ("marked gone" in asked.text) == is_marked_gone
    restores(stage, operator, id_, volume)
    stage.wait(100.0)
    assert stage.volume() == volume


def test_the_policy_goes_on_once_the_duplicate_is_destroyed(stage, operator):
    install(stage, **WITH_POLICY)
    volume, id_ = stage.volume(), clone(stage)
    stage.agent().power_off()
    stage.wait(400.0)
    assert stage.volume() == volume
    run(operator, f"volumes destroy {id_} --confirm {id_}")
    stage.until(lambda: stage.scheduler.view.retired)


def test_the_duplicate_of_a_retired_volume_changes_only_the_recorded_host(stage, operator):
    install(stage)
    agent = lose_agent(stage)
    run(operator, "pod replace db-0 --watch --confirm db-0:empty")
    task, id_ = stage.task(), return_renamed(stage, agent)
    assert id_ not in run(operator, "pod replace db-0 --dry-run")
    text = run(operator, f"volumes restore {id_} --watch --confirm {id_}")
    assert "stays retired. db-0 itself does not change" in text
    assert "cloning" not in text
    assert task.alive


def test_question_and_answer_say_that_older_data_is_refused(stage, operator):
    install(stage)
    id_ = clone(stage)
    stage.wait(300.0)
    stage.agent().power_off()
    stage.until(lambda: ConditionCode.AGENT_UNREACHABLE in stage.codes())
    question = run(operator, f"volumes restore {id_} --dry-run")
    assert "the data is older, db-0 does not start (volume-mismatch)" in question
    answer = run(operator, f"volumes restore {id_} --confirm {id_}")
    assert "unless a stamp shows that this data is older" in answer
    stage.until(lambda: ConditionCode.VOLUME_MISMATCH in stage.codes())
