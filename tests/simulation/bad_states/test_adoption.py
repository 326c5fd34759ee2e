"""What commands say of an instance that its old scheduler still has is true."""

from types import SimpleNamespace

import pytest
from fastapi import HTTPException

from holdfast.api.routes.exec import _running
from holdfast.core.adoption.runner import SURVEY_SECONDS
from holdfast.core.adoption.status import preview_during_adoption
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.plans.derive_backup import _state_of_open_step
from holdfast.discovery.names import names_of
from holdfast.service.update_preview import preview_update
from tests.simulation.parts.adoption.old_schedulers import Marathon, Refused
from tests.simulation.parts.adoption.part import Adoption
from tests.simulation.parts.adoption.services import definition


def pause_after_the_first(stage, **app):
    old = Marathon(**app)
    stage.begin(definition(old), 4, Adoption(old))
    stage.wait(10.0)
    stage.world.adoption.start(first=True)
    stage.until(lambda: any("is paused" in each.text for each in stage.conditions()))


def test_no_command_takes_it_for_one_of_holdfast(stage, operator):
    pause_after_the_first(stage)
    view, whose = stage.scheduler.view, "belongs to Marathon: see `holdfast adopt status`"
    checked = operator.run(f"holdfast maintenance check {stage.agent('db-1').hostname}")
    assert f"Not safe: db-1 {whose}." in checked.output
    assert operator.run(f"holdfast maintenance check {stage.agent('db-0').hostname}").exit_code == 0
    with pytest.raises(HTTPException, match=f"db-1 {whose}"):
        _running(view, "db-1", None)
    situation, due = SimpleNamespace(pods=view.pods, results={}), SimpleNamespace(code=None)
    _, text = _state_of_open_step(situation, "backup-data", "db-1", "backup-data", due)
    assert text == "it has its turn when db-1 is adopted"
    previews = preview_during_adoption(
        preview_update({"db-0": view.service.pod("db")}, view.service), view
    )
    assert [(each.action, each.reason) for each in previews] == [
        ("nothing", reason) for reason in ("", f"it {whose}", f"it {whose}")
    ]


def test_it_has_its_name_in_dns(stage):
    pause_after_the_first(stage)
    addresses = names_of([stage.scheduler.view], stage.scheduler.leaders).addresses
    found = {name.partition(".")[0]: ips for name, ips in addresses.items()}
    for name, pod in stage.scheduler.view.pods.items():
        assert found[f"{name}-server"] == [pod.reservation.ip]


def test_a_lost_agent_is_named_and_its_remedy_works(stage, operator):
    pause_after_the_first(stage)
    agent = stage.agent("db-1")
    agent.cut_off()
    stage.until(lambda: ConditionCode.INSTANCE_DOWN in stage.codes())
    (text,) = (each.text for each in stage.conditions() if each.code is ConditionCode.INSTANCE_DOWN)
    assert f"its agent {agent.hostname} cannot be reached" in text
    assert "scale" not in text
    stage.wait(90.0)  # until the master knows, too
    volume = stage.volume("db-1")
    assert "never adopted, so db-1 cannot return" in operator.run(text.split("`")[1]).output
    stage.world.adoption.start()
    stage.until(lambda: any("adopt finish" in each.command for each in stage.conditions()))
    operator.type("holdfast adopt finish --confirm sim")
    stage.until(lambda: stage.scheduler.view.adoption is None)
    assert "never adopted" in operator.run(f"holdfast volumes restore {volume}").output
    assert stage.volume("db-1") != volume


def test_giving_back_to_a_suspended_app_says_that_nothing_starts(stage, operator):
    pause_after_the_first(stage, was_running=False)
    assert "db-1 belongs to a suspended app" in operator.run("holdfast adopt status").output
    assert "nothing starts there" in operator.run("holdfast adopt undo").output


def test_no_data_is_promised_that_marathon_has_destroyed(stage):
    pause_after_the_first(stage)
    stage.world.adoption.old.remove()
    stage.wait(30.0)
    told = {each.subject.name: each for each in stage.conditions() if "db-1" in each.instances}
    assert "its agent does not have volume" in told["db-1"].text
    assert {
        each.data
        for each in told.values()
        if each.code in (ConditionCode.ADOPTING, ConditionCode.INSTANCE_DOWN)
    } == {"The data of db-1, db-2 is unreachable or lost."}


def test_the_next_instance_says_that_the_first_has_failed(stage, operator):
    pause_after_the_first(stage)
    stage.agent().end_task(stage.task(), "TASK_FAILED")
    stage.world.adoption.start()
    stage.until(lambda: "It has failed" in stage.scheduler.view.adoption_wait_reason, 10.0)
    assert "`holdfast explain db-0`" in operator.run("holdfast adopt status").output


def test_a_refusal_is_told_once_it_lasts(stage):
    refused = []

    def refuse(deed):
        refused.append(stage.world.clock.now)
        raise Refused("a deployment locks the app")

    pause_after_the_first(stage)
    clock = stage.world.clock
    stage.patch.setattr(stage.world.adoption, "act", refuse)
    stage.world.adoption.start()
    clock.run_until(clock.now + 60.0, lambda: "locks" in stage.scheduler.view.adoption_wait_reason)
    assert SURVEY_SECONDS <= clock.now - refused[0] < 20.0
