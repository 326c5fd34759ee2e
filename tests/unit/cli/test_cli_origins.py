"""The origin of each value is shown, and no source hides another in silence."""

import re
from pathlib import Path

import pytest

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.plans import REVERTED_UPDATE_SECONDS, of_definition
from holdfast.core.events import Tick
from holdfast.service.settings.origins import chosen
from tests.unit.cli.test_cli_settings import SVC_YML, _folder, many, served, single  # noqa: F401

EDITED = SVC_YML.replace("default: 32", "default: 128")


@pytest.fixture(params=["single", "many"])
def schedulers(request):
    found = request.getfixturevalue(request.param)
    if request.param == "many":
        found.run("service add svc.yml -o OWNER=ann -o COUNT=2")
    return found


@pytest.fixture
def one(single):  # noqa: F811
    return single


def printed_command(text):
    (command,) = re.findall(r"type `holdfast (update start [^`]+)`", " ".join(text.split()))
    return command


def undone(schedulers):
    found = of_definition(schedulers.view.services["db"])
    return next((each for each in found if each.code is ConditionCode.UPDATE_UNDONE), None)


def test_the_first_source_counts():
    found = chosen({"A": "1"}, {"A": "2", "B": "2"}, dict.fromkeys("ABC", "3"))
    assert found.values == {"A": "1", "B": "2", "C": "3"}
    assert found.origins == {"A": "request", "B": "stored", "C": "scheduler"}


def test_a_stored_value_that_hides_an_edited_default_is_named_each_time(schedulers):
    schedulers.run("-s db update start -o MEM=64 -o COUNT=")
    schedulers.run("-s db update start -o OWNER=ann")
    Path("svc.yml").write_text(EDITED)
    for command in ("update diff", "update start", "update start"):
        said = schedulers.run(f"{command} svc.yml")
        assert "default of MEM is 128, but the stored value hides it" in " ".join(said.split())
    assert schedulers.runs == (1, 64)
    schedulers.run(printed_command(said))
    assert schedulers.runs == (1, 128)


def test_a_variable_of_the_shell_that_hides_an_edited_default_is_named(schedulers):
    schedulers.run("-s db update start -o MEM=64")
    Path("svc.yml").write_text(EDITED)
    said = schedulers.run("update start svc.yml --json", MEM="48")
    assert "the variable in your shell hides it" in said
    schedulers.run(printed_command(said), MEM="48")
    assert schedulers.runs == (2, 128)


def test_a_preview_has_the_origin_of_each_new_value(schedulers):
    schedulers.run("-s db update start -o MEM=64")
    Path("svc.yml").write_text(SVC_YML.replace("default: 4", "default: 8"))
    said = schedulers.run("update diff svc.yml -o MEM=48", COUNT="3")
    assert "settings.COUNT: 2 -> 3 (from the variable in your shell)" in said
    assert "settings.MEM: 64 -> 48 (from -o)" in said
    assert "settings.NUM_TOKENS: 4 -> 8 (from the default)" in said
    assert "hides" not in said


def test_dropped_values_come_with_the_command_that_keeps_them(one):
    one.run("update start -o MEM=64")
    one.run(printed_command(one.run("update diff svc.yml --env-file all.env")))
    assert (one.runs, one.task.cmd.split()[1]) == ((2, 64), "bob")


def test_settings_name_their_revision_and_the_variables_that_they_hide(one):
    one.run("update start -o COUNT=3")
    one.run("update start -o MEM=64")
    said = " ".join(one.run("settings", COLUMNS="200").split())
    assert "COUNT 3 set in revision 2 (update)" in said
    assert "OWNER ann set in revision 1 (install)" in said
    assert "started with other values of COUNT, which" in said


def test_an_old_variable_that_returns_at_a_restart_is_a_condition(one):
    one.run("update start svc.yml", COUNT="2", OWNER="ann", MEM="64")
    for _ in range(2):  # the condition outlasts the scheduler
        one.lead(COUNT="2", OWNER="bob")
        assert (one.runs, "old value of MEM." in undone(one).text) == ((2, 32), True)
    one.run(undone(one).command.removeprefix("holdfast "))
    assert (one.runs, one.task.cmd.split()[1], undone(one)) == ((2, 64), "bob", None)


def test_an_old_file_that_returns_at_a_restart_is_a_condition(one):
    Path("svc.yml").write_text(SVC_YML.replace("cpus: 1", "cpus: 2"))
    one.run("update start svc.yml", COUNT="2", OWNER="ann")
    one.lead(COUNT="2", OWNER="bob")
    assert "old value of db.server.cpus." in undone(one).text
    one.run(undone(one).command.removeprefix("holdfast "))
    assert (one.task.cpus, undone(one)) == (2, None)


def test_old_values_count_as_intended_after_a_day(one):
    one.run("update start svc.yml", COUNT="2", OWNER="ann", MEM="64")
    one.lead(COUNT="2", OWNER="bob")
    one.now += REVERTED_UPDATE_SECONDS
    one.step(Tick())
    assert undone(one) is None


def test_a_variable_that_is_changed_back_on_purpose_is_no_condition(one):
    for memory in ("64", "32"):
        one.lead(COUNT="2", MEM=memory)
    assert (one.runs, undone(one)) == ((2, 32), None)


def test_a_refused_start_names_the_values_that_it_needs(one):
    one.run("update start -o COUNT=5 -o MEM=1GB")
    one.lead(COUNT="2", OWNER="bob")
    assert one.warnings[0].endswith("Start the scheduler with COUNT=5 MEM=1GB")
    one.lead(COUNT="5", MEM="1GB", OWNER="bob")
    assert (one.task.cmd.split()[1], undone(one)) == ("bob", None)


def test_a_schedulers_variable_that_hides_an_edited_default_is_logged(one):
    one.lead(text=SVC_YML.replace("default: 1,", "default: 3,"), COUNT="2")
    assert "another default of COUNT, which does not count" in one.warnings[0]


def test_a_preview_omits_only_the_defaults_of_what_is_added(one):
    task = "      side: {goal: RUNNING, cmd: watch, cpus: 0.1, memory: 8, essential: false}\n"
    Path("svc.yml").write_text(SVC_YML.replace("cpus: 1", "cpus: 1\n        gpus: 1") + task)
    said = one.run("update diff svc.yml", COUNT="2", OWNER="ann")
    assert "db.server.gpus: 0 -> 1" in said
    assert set(re.findall(r"db\.side\.(\S+):", said)) == {
        "goal",
        "cmd",
        "cpus",
        "memory",
        "essential",
    }
