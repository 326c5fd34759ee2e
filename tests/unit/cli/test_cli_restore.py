"""`holdfast restore` waits for the check, and ends with the addresses or with the way back."""

import re
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core import operator_commands as od
from holdfast.mesos.messages import TaskState
from holdfast_cli.admin import many
from holdfast_cli.client.connection import Reply
from holdfast_cli.data import backup_ids, restore
from holdfast_cli.display import watch, watched
from holdfast_cli.display.watch import Watched
from holdfast_cli.main import main
from holdfast_cli.observe import status
from tests.unit.api.pictures import Source
from tests.unit.api.serving import client_of
from tests.unit.core.backups.saved import restore_backup, saved
from tests.unit.core.backups.tasks import end_with
from tests.unit.core.backups.test_restore_order import ONE, TASK, THREE, deployed, work
from tests.unit.core.backups.test_restore_results import last_line
from tests.unit.core.world import ENDS

BEGUN = {"message": "db-0 is being restored", "pod": "db-0"}
LISTED = {"id": "1a2b3c4d", "instance": "db-0", "at": 0.0, "repository": "a", "name": "n", "run": 2}
WAITS = {"message": "Nothing was changed", "waits_for": "it is still being checked"}


class Scheduler:
    """The routes on the view of a World. A restore gets the `answers`, and begins with the last."""

    def __init__(self, *answers):
        self.world, self.answers = deployed(), list(answers)
        self.source, self.listed, self.also_listed = Source(), [], {}
        self.client = client_of(self.source)

    def get(self, *path, good=()):
        if path == ("backups",):
            return Reply(200, "", {"backups": self.listed, **self.also_listed})
        self.source.view = self.world.core.view(self.world.now)
        answer = self.client.get("/v1/" + "/".join(path))
        return Reply(answer.status_code, answer.text, answer.json())

    get_built_in = get

    def post(self, *path, query, good):
        body = self.answers.pop(0)
        if body is BEGUN:
            restore_backup(self.world)
        return Reply(200 if body is BEGUN else 409, "", body)

    def restore(self, *options, typed=""):
        return CliRunner().invoke(restore.restore, ["1a2b3c4d", *options], typed, obj=self)


def test_it_is_repeated_only_while_the_scheduler_waits(monkeypatch):
    result = Scheduler(WAITS, WAITS, BEGUN).restore("--yes")
    assert (result.exit_code, result.stderr) == (0, "Waiting: it is still being checked.\n")
    scheduler = Scheduler(WAITS, {"message": "there is no WAL"}, BEGUN)
    result = scheduler.restore("--yes")
    assert (result.exit_code, "no WAL" in result.stderr, scheduler.answers) == (5, True, [BEGUN])
    monkeypatch.setattr(restore, "PATIENCE_SECONDS", 0.0)
    assert Scheduler(WAITS, BEGUN).restore("--yes").exit_code == 5


@pytest.mark.parametrize(
    ("disk", "last"),
    [
        (1000.0, "No address has changed."),
        (0.0, "The address of db-0 has CHANGED from 10.0.0.1:2000 to 10.0.0.2:2000."),
    ],
)
def test_the_end_tells_which_addresses_have_changed(monkeypatch, disk, last):
    scheduler = Scheduler(BEGUN)
    scheduler.world.behaviour["nightly"] = ENDS
    scheduler.world.agent_of("db-0-server").free_disk = disk
    monkeypatch.setattr(watch, "sleep", lambda _: scheduler.world.settle(3))
    result = scheduler.restore("--yes", "--watch", "--timeout", "30")
    assert (result.exit_code, result.stdout.splitlines()[-1]) == (0, last)


def test_a_restore_that_fails_ends_with_the_way_back_which_explain_and_recover_have_too(
    monkeypatch,
):
    scheduler = Scheduler(BEGUN)
    world = scheduler.world
    back = f"`holdfast volumes restore {world.volumes('db-0')[0].id}`"

    def fail(_seconds):
        work(world)
        end_with(world, TASK, FailureCode.UNREACHABLE, "no answer")

    monkeypatch.setattr(watch, "sleep", fail)
    result = scheduler.restore("--yes", "--watch", "--timeout", "30")
    assert (result.exit_code, "no answer" in result.stderr) == (6, True)
    assert back in result.stderr
    work(world)  # also during the next try
    assert back in scheduler.get("explain").data["pods"][0]["reason"]
    assert back in scheduler.get("recover").data["restores"][0]


@pytest.mark.parametrize(
    ("other", "told"),
    [
        (lambda world, _: restore_backup(world, saved("99999999")), "from backup 99999999 instead"),
        (lambda world, former: world.step(od.RestoreVolume(former)), "to its old volumes"),
    ],
)
def test_a_restore_that_another_command_replaces_is_no_success(monkeypatch, other, told):
    scheduler = Scheduler(BEGUN)
    world, others = scheduler.world, [other]
    former = world.volumes("db-0")[0].id

    def meanwhile(_seconds):
        if others:
            work(world)
            others.pop()(world, former)
            world.behaviour["nightly"] = ENDS
        world.settle(3)

    monkeypatch.setattr(watch, "sleep", meanwhile)
    result = scheduler.restore("--yes", "--watch", "--timeout", "30")
    assert (result.exit_code, told in result.stderr) == (6, True)


@pytest.mark.parametrize("given_up", [False, True])
def test_a_restore_without_volumes_is_no_success_if_it_is_given_up(monkeypatch, given_up):
    scheduler = Scheduler(BEGUN)
    world = scheduler.world = deployed(re.sub(r" +volume: .*\n", "", ONE))

    def meanwhile(_seconds):
        if world.core.ledger.pods["db-0"].restore_source:
            work(world)
            if given_up:
                world.step(od.ForceCompletePlan("recovery", phase="restore db-0"))
            else:
                world.end(TASK, TaskState.FINISHED)
        world.settle(5)

    monkeypatch.setattr(watch, "sleep", meanwhile)
    result = scheduler.restore("--yes", "--watch", "--timeout", "30")
    assert (result.exit_code, "NOT restored" in result.stderr) == (6 if given_up else 0, given_up)


@pytest.mark.parametrize(("kind", "code"), [("", 0), (" PARTLY", 0), (" NOTHING", 6)])
def test_the_result_is_shown_and_nothing_is_no_success(monkeypatch, kind, code):
    scheduler = Scheduler(BEGUN)
    world = scheduler.world = deployed(re.sub(r" +volume: .*\n", "", ONE))

    def meanwhile(_seconds):
        if world.core.ledger.pods["db-0"].restore_source:
            work(world)
            end_with(world, TASK, 0, last_line(f"RESTORED{kind}: orders", volumes=()))
        world.settle(5)

    monkeypatch.setattr(watch, "sleep", meanwhile)
    result = scheduler.restore("--yes", "--watch", "--time", "latest", "--timeout", "30")
    assert (result.exit_code, "orders" in result.output) == (code, True)
    assert "db-0-server" in world.running()
    assert any("is restored, and" in line for line in world.decisions) == (not kind)
    screen = " ".join(status.screen(scheduler.get("status").data))
    assert "orders" in screen.partition("Restores:")[2]


def test_a_restore_into_the_volumes_of_a_failed_one_is_a_success():
    filled = {"volumes": [{"id": "new"}]}
    ours = restore._Ours({"db-0": {**filled, "restoring": ["99999999"]}}, "1a2b3c4d")
    assert ours.why_not("db-0", {**filled, "restoring": ["1a2b3c4d"]}) == ""
    assert ours.why_not("db-0", filled) == ""
    assert "NOT restored" in ours.why_not("db-0", {"volumes": [{"id": "former"}]})


def test_an_empty_id_is_named_and_nothing_is_sent():
    result = CliRunner().invoke(main, ["--url", "http://127.0.0.1:1", "restore", "", "--yes"])
    assert (result.exit_code, "is empty" in result.stderr) == (4, True)


def test_an_empty_time_is_warned_of():
    assert "--time is empty" in Scheduler(BEGUN).restore("--yes", "--time", "").stderr


def test_the_question_tells_of_room_and_of_another_installation():
    scheduler = Scheduler(BEGUN)
    scheduler.listed = [{**LISTED, "manifest": {"installation": "before"}}]
    told = scheduler.restore(typed="n\n").output
    assert "agents need the same space again" in told
    assert "ANOTHER framework id: before" in told
    assert "WITHOUT the volume data" in told
    assert scheduler.answers == [BEGUN]


@pytest.mark.parametrize(
    ("mb", "size_then", "told"),
    [
        (100, 100, []),
        (150, 100, ["the backup has 150 MB, and the new volumes have 100 MB"]),
        (1, 600, ["volume data had 600 MB and gets 100 MB"]),
    ],
)
def test_the_question_says_if_the_data_may_not_fit(mb, size_then, told):
    scheduler = Scheduler(BEGUN)
    manifest = {"length": mb << 20, "volumes": [{"path": "data", "size_mb": size_then}]}
    scheduler.listed = [{**LISTED, "manifest": manifest}]
    assert re.findall("db-0 may NOT FIT: (.*?)[.]", scheduler.restore(typed="n\n").output) == told
    world = scheduler.world
    world.order(od.CommandVerb.VOLUMES_GROW, "db-0", size=600)
    world.until(lambda: world.volumes("db-0")[0].size_mb == 600)
    assert "NOT FIT" not in scheduler.restore(typed="n\n").output


@pytest.mark.parametrize(("for_all", "doubted"), [(False, ["db-1", "db-2"]), (True, ["db-0"])])
def test_the_question_has_the_sizes_of_all_that_are_restored_together(for_all, doubted):
    scheduler = Scheduler(BEGUN)
    scheduler.world = deployed(THREE, 3)
    large = {"length": 150 << 20, "count": 3, "for_all": for_all}
    scheduler.listed = [
        {**LISTED, "instance": "db-1", "manifest": large},
        {**LISTED, "id": "2", "instance": "db-2", "manifest": large},
        {**LISTED, "id": "3", "manifest": {**large, "length": 1}},
        {**LISTED, "id": "4", "run": 1, "manifest": large},
    ]
    assert re.findall(r"(db-.) may NOT FIT", scheduler.restore(typed="n\n").output) == doubted


def test_the_question_names_the_secrets_that_have_changed_since_that_backup():
    scheduler = Scheduler(BEGUN)
    scheduler.listed = [LISTED]
    assert "Secret" not in scheduler.restore(typed="n\n").output
    scheduler.also_listed = {"changed_secrets": {LISTED["id"]: ["root"], "another": ["token"]}}
    assert "Secret root has CHANGED since the backup" in scheduler.restore(typed="n\n").output


def test_the_question_names_instances_that_lack_a_backup_of_the_run():
    found = {**LISTED, "manifest": {"count": 3, "for_all": False}}
    others = [{**LISTED, "instance": "db-1", "run": 1}, {**LISTED, "instance": "db-2"}]
    assert backup_ids.without_backup(found, [found, *others]) == ["db-1"]
    found["manifest"]["for_all"] = True
    assert backup_ids.without_backup(found, [found, *others]) == []


def test_no_kept_volumes_are_promised_to_a_pod_without_any():
    pod = {"shared_volumes": [], "resource_sets": [], "tasks": [{"volumes": []}]}
    assert "volumes are kept" not in restore._effect(pod, "from 3 h ago")


def test_a_time_with_the_name_of_a_zone_is_refused_before_the_question():
    result = Scheduler(BEGUN).restore("--time", "2026-12-27 21:25:59 KST")
    assert (result.exit_code, result.stdout) == (5, "")
    assert "write an offset" in result.stderr


def test_the_question_has_the_time_in_utc():
    scheduler = Scheduler(BEGUN)
    scheduler.listed = [LISTED]
    result = scheduler.restore("--time", "2026-12-27 21:25:59+09", typed="n\n")
    assert "as of 2026-12-27 12:25:59 UTC" in result.output


@pytest.mark.parametrize("warnings", [[], ["restored-nothing"]])
def test_a_new_service_shows_what_was_restored_and_fails_on_nothing(monkeypatch, warnings):
    scheduler, result = Scheduler(), {"text": "db-0 has some rows", "warnings": warnings}
    scheduler.of_service = lambda name: scheduler
    done = Watched("deploy", lambda: {"status": "COMPLETE", "errors": []}, "", lambda _: ())
    monkeypatch.setattr(watched, "plan", lambda *_: done)
    monkeypatch.setattr(many.definition, "given", lambda *_: SimpleNamespace(name="db"))
    monkeypatch.setattr(restore, "_instances", lambda _: {"db-0": {"restored": result}})
    progress = many._deploy(scheduler, None, None, {}, source="old/1a2b3c4d")
    plan = progress.read()
    assert plan["errors"] == [result["text"]] * len(warnings)
    assert progress.hints(plan) == ["db-0 has some rows."]
