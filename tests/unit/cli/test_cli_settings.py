"""`-o` and `holdfast settings`, with the real command line, API and core."""

import json
import shlex
from concurrent.futures import Future
from dataclasses import replace

import pytest
import requests
from click.testing import CliRunner

from holdfast import __version__
from holdfast.api.app import create_app
from holdfast.api.context import Context
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework.config import Framework, framework_of
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.daemon.starting import announced, hear
from holdfast.engine.event_log import EventLog
from holdfast.service import redact
from holdfast.service.load import loads
from holdfast.service.settings.present import present_settings
from holdfast.state.memory import MemoryStore
from holdfast_cli.main import main
from tests.unit.api.serving import serving
from tests.unit.core.world import MASTER, SETTINGS

SVC_YML = """\
settings:
  COUNT: {type: integer, default: 1, at-least: 1, description: Servers}
  MEM: {type: size, default: 32}
  FAST: {type: boolean}
  NUM_TOKENS: {type: integer, default: 4}
  OWNER: {required: true}
  PW:
    description: A password under another name
  LATER: {default: unused}
name: db
pods:
  db:
    count: {{COUNT}}
    tasks:
      server:
        goal: RUNNING
        cmd: serve {{OWNER}} {{NUM_TOKENS}} {{#FAST}}--fast{{/FAST}}
        cpus: 1
        memory: {{MEM}}
        env:
          DB_PASSWORD: '{{{PW}}}'
"""
OURS, THEIRS = "10.0.0.5:8080", "10.0.0.6:8080"
MANY = Framework("many", "root", "ours", "zk:2181")
INVALID = 9


def start_of(scheduler, variables, text=SVC_YML):
    spec = loads(text, source="svc.yml", read_template=str, environment=variables)
    settings = present_settings(text, variables, variables)
    return SchedulerStart(scheduler, spec, settings=settings, yaml=text, variables=variables)


class Schedulers:
    """The schedulers that lead one after the other, behind one API."""

    def __init__(self):
        self.events, self.own, self.url = EventLog(), {}, ""
        self.store, self.now = MemoryStore(), 1000.0

    def lead(self, scheduler=OURS, text=SVC_YML, shipped="", **variables):
        start = start_of(scheduler, {"OWNER": "ann", **variables}, text)
        self.own.clear()
        self.own.update({"OWNER": "ann", **variables})
        self.begin(framework_of(start.definition), replace(start, since=self.now, shipped=shipped))

    def begin(self, framework, start=None):
        name = start.scheduler if start else OURS
        self.core = FrameworkScheduler(
            self.store.load(), framework, SETTINGS, str, self.now, scheduler=name, start=start
        )
        self.step(ev.Subscribed("framework", MASTER))

    def step(self, event):
        self.now += 1
        self.effects = self.core.step([event], self.now)
        self.store.commit([(e.path, e.data) for e in self.effects if isinstance(e, ef.Write)])

    @property
    def view(self):
        return self.core.view(self.now)

    def events_of(self, _service):
        return self.events

    def order(self, make):
        self.step(make("order"))
        future = Future()
        future.set_result(next(each for each in self.effects if isinstance(each, ef.Reply)))
        return future

    def run(self, line, code=0, **variables):
        done = CliRunner(env=variables).invoke(main, ["--url", self.url, *shlex.split(line)])
        assert done.exit_code == code, done.output
        return done.output

    @property
    def runs(self):
        """The count and the memory of the service."""
        (pod,) = self.view.services["db"].service.pods
        return pod.count, pod.tasks[0].memory_mb

    @property
    def task(self):
        return self.view.services["db"].service.pods[0].tasks[0]

    @property
    def warnings(self):
        return [each.text for each in self.effects if isinstance(each, ef.Log) and each.warning]

    def listed(self, at=""):
        text = self.run(f"--url {self.url}{at} settings --json")
        return {each["name"]: each for each in json.loads(text)["settings"]}


@pytest.fixture(scope="module")
def served():
    single, many = Schedulers(), Schedulers()
    framework = framework_of(start_of(OURS, {"OWNER": "ann"}).definition)
    of_single = create_app(Context(single, framework, settings=single.own), None, ())
    of_many = create_app(Context(many, MANY, many=True), None, ())
    with serving(of_single) as single.url, serving(of_many) as many.url:
        yield single, many


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    (tmp_path / "svc.yml").write_text(SVC_YML)
    (tmp_path / "all.env").write_text("OWNER=bob\n")
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def single(served):
    served[0].store = MemoryStore()
    served[0].lead(COUNT="2")
    return served[0]


@pytest.fixture
def many(served):
    served[1].store = MemoryStore()
    served[1].begin(MANY)
    return served[1]


def test_an_update_keeps_what_it_does_not_name_until_that_is_emptied(single):
    assert "db:settings" not in single.store.load()
    single.run("update start svc.yml -o MEM=1GB")
    assert single.runs == (2, 1024)
    assert single.store.load()["db:settings"]["requires"] == ["kept-settings"]
    single.run("update start svc.yml", COUNT="3")
    assert single.runs == (3, 1024)
    single.run("update start svc.yml -o MEM= -o COUNT=4", COUNT="9")
    assert single.runs == (4, 32)
    listed = single.listed()
    assert [(listed[n]["value"], listed[n]["given"]) for n in ("COUNT", "MEM", "PW")] == [
        ("4", True),
        ("32", False),
        (None, False),
    ]
    assert ["COUNT", "4", "set"] in [row.split()[:3] for row in single.run("settings").split("\n")]


def test_a_disk_setting_says_which_size_holds(single):
    assert "larger size" not in single.run("settings")
    single.lead(text=SVC_YML.replace("LATER", "NODE_DISK"), COUNT="2")
    assert "updates keep the larger size" in single.run("settings")


def test_the_default_of_a_newer_file_applies(single, tmp_path):
    single.run("update start svc.yml -o COUNT=3")
    (tmp_path / "svc.yml").write_text(SVC_YML.replace("default: 32", "default: 64"))
    single.run("update start svc.yml")
    assert single.runs == (3, 64)


def test_variables_alone_replace_all_settings_as_ever(single):
    said = single.run("update start svc.yml", MEM="64", OWNER="ann")
    assert "does not set COUNT, so the default applies" in said
    assert single.runs == (1, 64)
    assert "requires" not in single.store.load()["db:settings"]
    single.run("update start svc.yml -o COUNT=3")
    assert single.runs == (3, 64)
    single.run("update start svc.yml --env-file all.env")
    assert single.runs == (1, 32)
    assert "requires" not in single.store.load()["db:settings"]


@pytest.mark.parametrize("scheduler", [OURS, THEIRS])
def test_a_scheduler_with_the_former_variables_changes_nothing(single, scheduler):
    single.run("update start svc.yml -o COUNT=5")
    single.lead(scheduler, COUNT="2")
    assert single.runs == (5, 32)
    single.run("update start svc.yml -o MEM=64")
    assert single.runs == (5, 64)


@pytest.mark.parametrize("leads", [True, False])
def test_a_start_that_would_undo_a_setting_is_refused(single, leads):
    single.run("update start svc.yml -o COUNT=5 -o MEM=1GB -o NUM_TOKENS=4 -o FAST=false")
    if leads:
        single.lead(COUNT="2", OWNER="bob")
    else:
        single.lead(THEIRS, COUNT="2")
        told = announced(start_of(OURS, {"OWNER": "bob", "COUNT": "2"}))
        hear(single.step, single.now, {"version": __version__, "start": told})
    assert (single.runs, single.task.cmd.split()[1]) == ((5, 1024), "ann")
    assert "would undo what `holdfast update start` has set: COUNT, MEM." in single.warnings[0]
    single.lead(COUNT="5", MEM="1024", OWNER="bob")
    assert (single.runs, single.task.cmd.split()[1]) == ((5, 1024), "bob")


def test_a_variable_that_has_changed_at_a_start_replaces_a_setting(single):
    single.run("update start svc.yml -o COUNT=5")
    single.lead(COUNT="3")
    assert single.runs == (3, 32)
    assert "These change: COUNT." in single.warnings[0]
    single.lead(THEIRS, COUNT="2")
    single.run("update start svc.yml -o MEM=128")
    assert single.runs == (3, 128)


def test_the_leader_learns_the_settings_of_a_standby_that_updates(single):
    single.lead(THEIRS, COUNT="2")
    told = announced(start_of(OURS, {"OWNER": "ann", "COUNT": "4", "PW": "hunter2"}))
    assert "hunter2" not in json.dumps(told["settings"])
    hear(single.step, single.now, {"version": __version__, "start": json.loads(json.dumps(told))})
    assert single.listed()["COUNT"]["value"] == "4"
    single.run("update start svc.yml -o MEM=64")
    assert single.task.env["DB_PASSWORD"] == "hunter2"


def test_settings_that_are_not_known_are_not_guessed(single):
    single.lead(THEIRS, COUNT="7")
    assert "does not know the settings of db" in single.run("settings", 5)
    said = single.run("update start svc.yml -o MEM=64 -o OWNER=ann", INVALID)
    assert "does not know the settings of db" in said
    assert single.runs == (2, 32)
    single.run("update start svc.yml --env-file all.env -o COUNT=2")
    single.run("update start svc.yml -o MEM=64")
    assert (single.runs, single.task.cmd.split()[1]) == ((2, 64), "bob")


def test_a_record_of_another_definition_does_not_count(single):
    """As after an update by an earlier release, which leaves the record."""
    single.run("update start svc.yml", MEM="64", OWNER="ann")
    outdated = single.store.load()["db:settings"]
    single.run("update start svc.yml", MEM="128", OWNER="ann")
    single.store.commit([("db:settings", outdated)])
    single.lead(COUNT="2")
    assert "does not know the settings" in single.run("settings", 5)


def test_the_settings_outlast_an_upgrade_with_another_definition(single):
    single.run("update start svc.yml -o COUNT=5")
    single.lead(text=SVC_YML.replace("serve ", "serve -v "), shipped="db@new", COUNT="2")
    assert "definition waits" in single.run("settings")
    single.run("update start svc.yml", MEM="64")
    assert single.runs == (5, 64)


@pytest.mark.parametrize("updated", [False, True])
def test_after_an_upgrade_the_schedulers_variables_count_only_if_they_did(
    single, tmp_path, updated
):
    if updated:
        single.run("update start svc.yml", COUNT="5", OWNER="ann")
        single.store.commit([("db:settings", None)])  # an earlier release writes none
    for release in ("new", "newer"):
        text = SVC_YML.replace("serve ", f"serve -{release} ")
        single.lead(text=text, shipped=f"db@{release}", COUNT="2")
    (tmp_path / "svc.yml").write_text(text)
    said = single.run("update start svc.yml -o MEM=64 -o OWNER=ann", INVALID if updated else 0)
    assert ("does not know the settings" in " ".join(said.split())) == updated
    assert single.runs == ((5, 32) if updated else (2, 64))


def test_a_file_of_variables_warns_of_the_kept_settings_that_it_lacks(single):
    single.run("update start svc.yml -o MEM=64")
    assert "does not set COUNT, MEM, so" in single.run("plan preview svc.yml --env-file all.env")


def test_the_path_of_a_secret_is_kept(single, tmp_path, monkeypatch):
    monkeypatch.setattr(redact, "rendered", redact.SecretVariables())
    redact.rendered.add({"PASSWORD_SECRET": "db/password"})  # as a scheduler does
    text = SVC_YML.replace("name: db", "  PASSWORD_SECRET: {type: secret-path}\nname: db")
    (tmp_path / "svc.yml").write_text(text)
    single.run("update start svc.yml -o PASSWORD_SECRET=db/password")
    single.run("update start svc.yml -o MEM=64")
    assert single.listed()["PASSWORD_SECRET"]["value"] == "db/password"


def test_a_secret_is_neither_shown_nor_lost(single):
    single.lead(COUNT="2", PW="of-the-scheduler")
    told = requests.get(f"{single.url}/v1/configurations/variables?keep=true", timeout=60).json()
    assert (told["COUNT"], told["PW"]) == ("2", None)
    single.run("update start svc.yml -o MEM=64")
    assert single.task.env["DB_PASSWORD"] == "of-the-scheduler"
    said = single.run("update start svc.yml -o PW=hunter2 -o NUM_TOKENS=16")
    said += single.run("settings") + single.run("settings --json")
    assert "hunter2" not in said + json.dumps(single.store.load()["db:settings"])
    assert (single.listed()["PW"]["hidden"], single.listed()["NUM_TOKENS"]["value"]) == (True, "16")
    assert (
        requests.get(f"{single.url}/v1/configurations/variables", timeout=60).json()["PW"] is None
    )
    single.run("update start svc.yml -o MEM=")
    assert (single.task.env["DB_PASSWORD"], single.task.cmd.split()[2]) == ("hunter2", "16")


def test_a_setting_without_effect_is_kept_for_later(single):
    assert "are stored" in single.run("update start svc.yml -o LATER=x")
    assert single.listed()["LATER"]["value"] == "x"
    assert "nothing was changed" in single.run("update start svc.yml -o LATER=x")


def test_one_of_many_services_keeps_its_settings(many):
    assert "settings.OWNER: is required" in many.run("service add svc.yml", INVALID)
    many.run("service add svc.yml -o OWNER=ann -o COUNT=2 -o NUM_TOKENS=16 -o PW=hunter2")
    many.begin(MANY)
    assert "db-2" in many.run("plan preview svc.yml -o COUNT=3")
    many.run("update start svc.yml -o MEM=64")
    assert (many.runs, many.task.env["DB_PASSWORD"]) == ((2, 64), "hunter2")
    listed = many.listed("/v1/service/db")
    assert [listed[name]["value"] for name in ("MEM", "OWNER", "PW")] == ["64", "ann", None]
    assert "== db" in many.run("settings")


def test_one_of_many_services_keeps_its_own_zookeeper(many, tmp_path):
    text = SVC_YML.replace("name: db", "  FRAMEWORK_ZOOKEEPER: {default: 'zk:2181'}\nname: db")
    (tmp_path / "svc.yml").write_text(text + "          ZK: {{{FRAMEWORK_ZOOKEEPER}}}\n")
    many.run("service add svc.yml -o OWNER=ann -o FRAMEWORK_ZOOKEEPER=own:2181")
    many.run("update start svc.yml -o MEM=64")
    assert many.task.env["ZK"] == "own:2181"
    assert "does not set FRAMEWORK_ZOOKEEPER" in many.run("plan preview svc.yml")


@pytest.mark.parametrize("command", ["validate", "plan preview", "update start", "service add"])
@pytest.mark.parametrize(
    ("option", "said"),
    [
        ("CUONT=2", "no setting 'CUONT' (did you mean 'COUNT'?)"),
        ("COUNT=0", "settings.COUNT: expected a whole number of at least 1, found '0'"),
        ("MEM=null", "settings.MEM: expected a whole number of at least 0, found 'null'"),
        ("FAST=no", "settings.FAST: expected true or false, found 'no'"),
    ],
)
def test_a_wrong_option_is_refused_by_its_name(many, command, option, said):
    assert said in " ".join(many.run(f"{command} svc.yml -o OWNER=a -o {option}", INVALID).split())
    assert not many.view.services


def test_run_refuses_a_wrong_value_before_it_installs(many):
    for option, said in (("NODE_MEM=much", "settings.NODE_MEM"), ("NODE_COUNT=2", "NODE_COUNT")):
        refusal = many.run(f"run nats -o {option}", INVALID)
        assert said in refusal
        assert "Installing" not in refusal


def test_the_settings_of_a_file_are_listed(many, tmp_path):
    rows = [line.split() for line in many.run("settings postgres").split("\n")]
    assert ["NODE_COUNT", "integer", "3"] in [row[:3] for row in rows]
    (tmp_path / "svc.yml").write_text(SVC_YML + "# {{OTHER}}\n")
    listed = json.loads(many.run("settings svc.yml --json"))["settings"]
    assert [each["name"] for each in listed][-2:] == ["LATER", "OTHER"]
    assert (listed[0]["at_least"], listed[0]["description"]) == (1, "Servers")
    (tmp_path / "svc.yml").write_text(SVC_YML.replace("size", "sise"))
    assert "svc.yml:3: settings.MEM.type" in many.run("settings svc.yml", INVALID)


@pytest.mark.parametrize("given", ["-o 'PW=s3\"cret'", "-o MEM=64"])
def test_a_secret_that_an_earlier_release_has_stored_is_hidden_and_kept(single, given, tmp_path):
    text = SVC_YML.replace("  PW:\n", '  PW:\n    default: s3"cret\n')
    (tmp_path / "svc.yml").write_text(text)
    single.run(f"update start svc.yml {given}")
    record = single.store.load()["db:settings"]
    old = record["settings"]
    old["values"] |= dict.fromkeys(old["withheld"], 's3"cret')
    old["withheld"] = []
    next(s for s in old["declared"] if s["name"] == "PW").update(secret=False, default='s3"cret')
    single.store.commit([("db:settings", record)])
    single.lead(COUNT="2")
    for path in ("settings", "configurations/variables"):
        answer = requests.get(f"{single.url}/v1/{path}", timeout=10).text
        assert ('"ann"' in answer, "s3" in answer) == (True, False)
    single.run("update start svc.yml -o COUNT=3")
    assert single.task.env["DB_PASSWORD"] == 's3"cret'


def test_a_hosted_text_that_is_read_differently_now_changes_only_with_an_update(many, monkeypatch):
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("holdfast.service.settings.texts._broken_scalars", lambda *_: [])
        many.run("service add svc.yml -o OWNER=ann -o 'PW=a\nb'")
    before = many.view.services["db"].target_id
    many.begin(MANY)
    assert (many.view.services["db"].target_id, many.task.env["DB_PASSWORD"]) == (before, "a b")
    many.run("update start svc.yml -o MEM=64")
    assert many.task.env["DB_PASSWORD"] == "a\nb"
