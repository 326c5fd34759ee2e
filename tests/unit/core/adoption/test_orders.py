"""What operators are told during an adoption, and what is refused."""

from dataclasses import replace
from itertools import count
from types import SimpleNamespace

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.adoption import commands
from holdfast.core.adoption.status import adoption_summary
from holdfast.core.errors import Conflict
from holdfast.core.instances.replace import replace_pod
from holdfast.core.records.adoption import Adoption
from holdfast.core.records.load import open_ledger
from holdfast.core.records.pods import AdoptionStage
from holdfast.core.records.survey import OldTask
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from tests.unit.core.adoption.made_up import DATA, SOURCE, reserved, service, survey

OLD, BETWEEN, ADOPTED = AdoptionStage
NEW_ID = map(str, count()).__next__


def adopting(*stages):
    ledger = open_ledger({}, service())
    ledger.framework = ledger.framework.with_current("ours")
    ledger.put_adoption(Adoption())
    if stages:
        commands.start(ledger, od.StartAdoption(SOURCE, survey()), NEW_ID, 0.0)
    for index, stage in enumerate(stages):
        change(ledger, f"db-{index}", stage=stage)
    return ledger


def change(ledger, name, **fields):
    pod = ledger.pods[name]
    ledger.put_pod(replace(pod, adoption=replace(pod.adoption, **fields)))


def wanted(ledger):
    return [pod.name for pod, its in commands.instances_in_adoption(ledger) if its.wanted]


def told(ledger):
    known = {name: getattr(ledger, name) for name in ("adoption", "pods", "service")}
    maintenance = SimpleNamespace(down={})
    return adoption_summary(
        SimpleNamespace(
            **known, adoption_wait_reason="", adoption_twins=(), maintenance=maintenance
        )
    )


@pytest.mark.parametrize(
    ("command", "words"),
    [
        (od.MovePod("db-0"), "cannot run during an adoption.*adopt finish"),
        (od.UninstallService("db"), "cannot run during an adoption.*adopt undo"),
        (od.EmptyHost("host-a"), "cannot run during an adoption"),
        (od.ReplacePod("db-0", force=True), "given back.*--confirm db-0:empty"),
        (od.ReplacePod("db-1", force=True, empty=("db-1",)), "could still run db-1.*adopt start"),
        (od.RestartPod("db-1"), "db-1 belongs to Marathon.*adopt start"),
        (od.StartMaintenance("host-b"), "db-1 belongs to Marathon"),
    ],
)
@pytest.mark.parametrize("stage", [OLD, BETWEEN])
def test_a_command_is_refused(command, words, stage):
    with pytest.raises(Conflict, match=words):
        commands.refuse_during_adoption(adopting(ADOPTED, stage), command, lambda name: True)


def test_an_adopted_instance_restarts_and_a_lost_one_can_be_given_up():
    for command in (od.RestartPod("db-0"), od.ReplacePod("db-1", force=True, empty=("db-1",))):
        commands.refuse_during_adoption(adopting(ADOPTED, OLD), command, lambda name: False)


@pytest.mark.parametrize("keys", [{"count": 1}, {"port": 5432}, {"volume": DATA | {"size": 200}}])
def test_an_update_must_keep_what_the_old_scheduler_expects(keys):
    (problem,) = commands.update_problems_during_adoption(adopting(OLD, OLD), service(**keys))
    assert "cannot change during an adoption" in str(problem)
    assert not list(commands.update_problems_during_adoption(adopting(), service(**keys)))


def test_an_instance_that_marathon_has_forgotten_is_not_given_back():
    ledger, deleted = adopting(ADOPTED, ADOPTED), survey(old={"instances": {}}).old
    with pytest.raises(Conflict, match="no longer knows a, and would destroy its volumes"):
        commands.undo(ledger, od.UndoAdoption(""), deleted, 0.0)
    assert wanted(ledger) == ["db-0", "db-1"]


def test_a_second_undo_does_not_cancel_the_first():
    ledger = adopting(ADOPTED, ADOPTED)
    for name in ledger.instance_names():
        commands.undo(ledger, od.UndoAdoption(name), survey().old, 0.0)
    assert wanted(ledger) == []


def test_the_only_instance_to_adopt_is_one_that_is_down():
    ledger = adopting(OLD, OLD)
    change(ledger, "db-0", tasks=(Task("server", "a", "", TaskState.RUNNING, True),))
    commands.start(ledger, od.StartAdoption("", first=True), NEW_ID, 0.0)
    assert wanted(ledger) == ["db-1"]


def test_the_first_order_knows_already_which_instance_is_down():
    ledger, labels = adopting(), tuple(each.labels for each in reserved("a"))
    only_first_runs = survey(agent={"tasks": (OldTask("a.1", labels, ready=True),)})
    commands.start(ledger, od.StartAdoption(SOURCE, only_first_runs, first=True), NEW_ID, 0.0)
    assert wanted(ledger) == ["db-1"]


def test_an_adoption_is_not_finished_early_and_keeps_its_source():
    ledger = adopting(ADOPTED, BETWEEN)
    with pytest.raises(Conflict, match="db-1 is not adopted"):
        commands.finish(ledger, (), 0.0)
    with pytest.raises(Conflict, match="is being adopted from"):
        commands.start(ledger, od.StartAdoption(f"{SOURCE}2"), NEW_ID, 0.0)


def test_the_status_names_the_next_command():
    assert told(adopting())[1] == "holdfast adopt plan --from SOURCE"
    assert told(adopting(ADOPTED, ADOPTED))[1] == "holdfast adopt finish"
    ledger, half = adopting(ADOPTED, BETWEEN), "1 of 2 instances are adopted from Marathon"
    assert told(ledger) == (f"{half}; db-1 is being adopted", "")
    change(ledger, "db-1", wanted=False)
    assert told(ledger) == (f"{half}; db-1 is being given back to Marathon", "")
    change(ledger, "db-1", stage=OLD)
    assert told(ledger) == (f"{half}, and the adoption is paused", "holdfast adopt start")


def test_an_adoption_with_a_replaced_instance_is_not_said_to_end_by_itself():
    ledger = adopting(ADOPTED, OLD)
    replace_pod(ledger, "db-0", NEW_ID, 0.0)
    change(ledger, "db-1", wanted=False)
    assert told(ledger)[1] == "holdfast adopt start"


def test_an_undo_names_only_the_instances_that_go_back():
    ledger, order = adopting(ADOPTED, OLD), od.UndoAdoption("")
    assert commands.undo(ledger, order, survey().old, 0.0) == "giving db-0 back to Marathon"
    assert (
        commands.undo(adopting(OLD, OLD), order, survey().old, 0.0) == "Marathon keeps db-0, db-1"
    )


def test_an_instance_without_a_way_back_is_named():
    ledger = adopting(ADOPTED, ADOPTED)
    replace_pod(ledger, "db-0", NEW_ID, 0.0)
    assert told(ledger)[0].endswith(". db-0 cannot be given back")
    answer = commands.undo(ledger, od.UndoAdoption(""), survey().old, 0.0)
    assert answer == "giving db-1 back to Marathon. db-0 cannot be given back"
