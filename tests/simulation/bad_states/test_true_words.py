"""What is said of backups, uninstalls and incidents is true."""

import shutil
from dataclasses import replace
from pathlib import Path

import pytest
from immutables import Map

from holdfast.api.routes.health import health
from holdfast.api.routes.status import _backup
from holdfast.backup.listing import Lister
from holdfast.backup.repositories import Repositories, Repository
from holdfast.backup.watch import RepositoryWatch
from holdfast.core.conditions.cluster import of_cluster
from holdfast.core.conditions.codes import ERROR, INFO, WARNING, ConditionCode
from holdfast.core.records.backups import BackupRecord
from holdfast.core.records.uninstall import ForgottenReservation, Uninstalling
from holdfast.notify import words
from holdfast.notify.incidents import Change, Incident
from holdfast.notify.message import Kind, Status
from holdfast.notify.subjects import Subject, SubjectKind
from holdfast_cli.observe import status
from tests.simulation.bad_states import of_data
from tests.simulation.bad_states.of_instances import READINESS_CHECK, WITH_ROLE
from tests.simulation.bad_states.stage import NAME
from tests.simulation.parts.backups.services import BACK_UP, REPOSITORY
from tests.unit.api.pictures import framework


@pytest.fixture(scope="module")
def backed_up(operator, tmp_path_factory):
    with operator.stage(tmp_path_factory.mktemp("backed_up")) as stage:
        stage.install_with_backups(of_data.BY_HAND)
        return stage.scheduler.view


@pytest.fixture(scope="module")
def led(operator, tmp_path_factory):
    with operator.stage(tmp_path_factory.mktemp("led")) as stage:
        stage.install(**WITH_ROLE)
        return stage.scheduler.view


@pytest.mark.parametrize(
    ("made", "left", "said"),
    [
        ({}, {}, "none yet"),
        ({"db-0": 1.0}, {}, "only of some instances"),
        ({"db-0": 1.0, "db-1": 1.0}, {"db-1": 0.0}, "only of some instances"),
        ({"db-0": 1.0, "db-1": 1.0}, {"db-0": 0.0, "db-1": 0.0}, "NONE LEFT"),
    ],
)
def test_status_tells_backups_that_are_gone_from_those_never_made(backed_up, made, left, said):
    service = replace(backed_up.service, pods=(replace(backed_up.service.pods[0], count=2),))
    view = replace(
        backed_up,
        service=service,
        backup_records={BACK_UP: BackupRecord(BACK_UP, 1.0, made, left=left)},
    )
    passed = {"last_test_restore": 2.0, "test_restore_passed": True}
    told = status._backup({**_backup(view, BACK_UP), **passed}, view.taken_at)
    assert said in told
    assert ("passed" in told) == (said != "NONE LEFT")


def test_an_uninstall_names_the_backups_and_hosts_that_it_leaves(backed_up):
    done = Uninstalling(backed_up.taken_at, done=True)
    assert "its backups are kept" in health(replace(backed_up, uninstalling=done))[1]["message"]
    done = replace(done, forgotten=(ForgottenReservation("db-0", "host-1", ("v",), done.at),))
    assert "nothing is left" not in health(replace(backed_up, uninstalling=done))[1]["message"]


def test_an_uninstall_that_a_lost_host_blocks_needs_attention(stage):
    stage.install()
    agent = stage.agent()
    agent.cut_off()
    stage.world.uninstall(by_order=True)
    stage.wait(20.0)
    assert list(stage.codes()) == [ConditionCode.UNINSTALLING]
    stage.wait(80.0)
    (found,) = stage.conditions()
    assert (found.code, found.severity) == (ConditionCode.PLAN_STUCK, WARNING)
    assert f"unreserve-resources-{agent.hostname}" in found.text


def test_a_notification_does_not_call_an_instance_down_that_runs(stage):
    stage.install(pod={"count": 1}, task=READINESS_CHECK)
    stage.agent().lag(stage.task(), True)
    stage.until(lambda: stage.told)
    assert [each.title for each in stage.told] == ["db-0 of sim is no longer ready"]
    assert "too-many-down" in stage.told[0].text
    worst, cause = stage.conditions()
    assert (cause.text in worst.text, worst.command) == (True, cause.command)
    assert "quorum" not in worst.data


def test_the_fault_of_an_only_instance_is_printed_once(stage, operator):
    stage.install(pod={"count": 1}, task=READINESS_CHECK)
    stage.agent().lag(stage.task(), True)
    stage.until(lambda: ConditionCode.READINESS_LOST in stage.codes())
    for command in ("status", "conditions", "explain", "recover"):
        said = " ".join(operator.run(f"holdfast {command}").output.split())
        assert said.count("it lags") == 1
        assert "ERROR too-many-down" in said
        assert "WARNING readiness-lost" in said
        assert "db-0: see too-many-down above" in said


def test_instances_that_are_no_longer_ready_lead_to_their_logs(stage, operator):
    stage.install(task=READINESS_CHECK)
    for name in ("db-0", "db-1"):
        stage.agent(name).lag(stage.task(name), True)
    stage.until(lambda: ConditionCode.TOO_MANY_DOWN in stage.codes())
    assert stage.conditions()[0].command == "holdfast logs db-0"
    said = operator.run("holdfast recover").output
    assert "A failing readiness check restarts nothing." in said
    assert "retried" not in said


def test_recover_does_not_advise_itself(stage, operator):
    stage.install()
    for name in ("db-0", "db-1"):
        stage.agent(name).cut_off()
    stage.until(lambda: ConditionCode.TOO_MANY_DOWN in stage.codes())
    assert "Type: holdfast recover" in operator.run("holdfast status").output
    said = operator.run("holdfast recover").output
    assert "ERROR too-many-down" in said
    assert "holdfast recover" not in said


def test_a_server_that_runs_again_is_down_for_what_it_waits_for_now(stage):
    stage.install(task=READINESS_CHECK)
    agent = stage.agent()
    stage.patch.setattr(agent, "_ready", lambda task: None)
    agent.end_task(stage.task(), "TASK_FAILED", "the executor died")
    stage.wait(30.0)
    (down,) = (each for each in stage.conditions() if each.code is ConditionCode.INSTANCE_DOWN)
    assert "the executor died" in down.text
    assert "not ready" in down.text


@pytest.mark.parametrize(
    ("subject", "why"),
    [
        (Subject(NAME, BACK_UP, SubjectKind.BACKUP, "db"), ""),
        (Subject(NAME, "db-0"), ""),
        (Subject(NAME, "backup-old", SubjectKind.BACKUP, "db"), "renamed"),
        (Subject(NAME, "test-restore-late verify-old of db", SubjectKind.CONDITION), "renamed"),
        (Subject(NAME, "primary", SubjectKind.ENDPOINT), "renamed"),
        (Subject("former", "db-0"), "uninstalled"),
    ],
)
def test_what_is_only_gone_is_not_said_to_be_repaired(backed_up, subject, why):
    incident = Incident("1", "pager", Kind.FAILURE, 1.0, frozenset({subject}), frozenset())
    text = words.text(Change(incident, Status.RESOLVED), {}, framework(backed_up), 61.0)
    assert why in text
    assert ("was not repaired" in text) == bool(why)


@pytest.mark.slow
def test_a_repository_with_a_trouble_is_looked_at_again_after_a_good_backup(backed_up, tmp_path):
    told = {"RESTIC_REPOSITORY": str(tmp_path), "RESTIC_PASSWORD": "the password"}
    repository = Repository(REPOSITORY, told)
    known = Repositories((repository,), Path(shutil.which("restic")), "")
    views, looks = {NAME: backed_up}, []
    watch = RepositoryWatch(Lister(known), NAME, lambda: views)
    watch.step(looks.append, 0.0)
    assert looks[-1].problems
    looks.clear()
    watch.step(looks.append, 1.0)
    assert not looks
    record = replace(backed_up.backup_records[BACK_UP], made={"db-0": backed_up.taken_at})
    views[NAME] = replace(backed_up, backup_records={BACK_UP: record})
    watch.step(looks.append, 2.0)
    assert looks


@pytest.mark.parametrize(
    ("missed", "severity", "of_leader"),
    [
        ({"db-0": 80}, INFO, True),
        ({"db-0": 140}, ERROR, True),
        ({"db-1": 140}, WARNING, False),
        ({"db-0": 80, "db-1": 140}, WARNING, True),
    ],
)
def test_a_leader_without_reports_is_not_said_to_serve(led, missed, severity, of_leader):
    overdue = Map({name: led.taken_at - seconds for name, seconds in missed.items()})
    (found,) = of_cluster(
        replace(led, maintenance=replace(led.maintenance, overdue_reports=overdue))
    )
    assert (found.code, found.severity) == (ConditionCode.TASKS_UNCONFIRMED, severity)
    assert ("the leader db-0, so writes may hang" in found.text) is of_leader


def test_a_lost_agent_is_explained_once_and_status_says_who_serves(stage, operator):
    stage.install(pod={"min-serving-copies": "majority"})
    stage.agent().cut_off()
    stage.until(lambda: ConditionCode.AGENT_UNREACHABLE in stage.codes())
    assert operator.run("holdfast status").output.startswith("Degraded: serving with 2 of 3 if")
    for command in ("holdfast recover", "holdfast health"):
        assert operator.run(command, "n").output.count("If it never comes back") == 1
