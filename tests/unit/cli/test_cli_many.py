"""`holdfast service` against the API of a framework of many services, with its real core."""

import itertools
import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner, Result
from fastapi.testclient import TestClient
from structlog.testing import capture_logs

from holdfast.api.auth.credentials import digest_of
from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.conditions import summary
from holdfast.core.framework.config import Framework
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.engine.event_log import EventLogKind
from holdfast.engine.loop import Engine
from holdfast.state.memory import MemoryStore
from holdfast_cli.main import main
from tests.made_up_master import MadeUpMaster, answer
from tests.unit.api.documents import ONE_OF_MANY, document_of
from tests.unit.api.serving import multi_app, serving
from tests.unit.core.world import MASTER

SVC_YML = """
name: /team/web
scheduler: {principal: another}
pods:
  node:
    count: 1
    tasks:
      server:
        {goal: RUNNING, cmd: "run {{MORE}}", cpus: 0.1, memory: 32,
         configs: {main: {template: main.tmpl, dest: main.conf}}}
"""
Run = Callable[..., Result]
FRAMEWORK = Framework("many", "root", "ours", "zk:2181")


@pytest.fixture
def engine() -> Iterator[Engine]:
    import threading

    ids = (f"id{n}" for n in itertools.count())
    settings = LaunchSettings("http://s/e.pyz", "s", 8080, "0" * 64)
    core = FrameworkScheduler({}, FRAMEWORK, settings, lambda: next(ids), 0.0, scheduler="ours")

    def ask(question: ef.ExternalRequest) -> None:
        raise AssertionError("there are neither agents nor checks")

    class WithoutTasks(MadeUpMaster):
        def call(self, message):
            for task in message.get("reconcile", {}).get("tasks", ()):
                engine.post(answer(task["task_id"]["value"]))
            return super().call(message)

    engine = Engine(core, MemoryStore(), WithoutTasks(), lambda: next(ids), ask)
    thread = threading.Thread(target=engine.run)
    thread.start()
    yield engine
    engine.stop()
    thread.join()


@pytest.fixture
def url(engine: Engine) -> Iterator[str]:
    app = multi_app(engine, artifacts={"e.pyz": b"x"})
    with serving(app) as at:
        yield at


@pytest.fixture
def run(url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Run:
    monkeypatch.chdir(tmp_path)
    Path("svc.yml").write_text(SVC_YML)
    Path("main.tmpl").write_text("port=1")
    Path("svc.env").write_text("MORE=slowly\nDB_PASSWORD=x\n")

    def run(*arguments: str, typed: str = "", below: str = "") -> Result:
        runner = CliRunner(env={"HOLDFAST_URL": f"{url}{below}"})
        return runner.invoke(main, arguments, typed)

    return run


def test_who_gave_an_order_is_known_of_each_service(
    run: Run, engine: Engine, tmp_path: Path
) -> None:
    assert run("service", "add", "svc.yml", "--env-file", "svc.env").exit_code == 0
    tokens = {"ann": {"sha256": digest_of("token-of-ann"), "role": "operator"}}
    file = tmp_path / "credentials.json"
    file.write_text(json.dumps({"tokens": tokens}))
    app = multi_app(engine, credentials=CredentialsFile(file))
    with TestClient(app) as client:
        path = "/v1/service/team.web/plans/deploy/interrupt"
        assert client.post(path).status_code == 401
        ann = {"Authorization": "Bearer token-of-ann"}
        assert client.post(path, headers=ann).status_code == 200
    given = engine.events_of("/team/web").after(0, (EventLogKind.COMMAND,))[-1]
    assert (given.what, given.by) == ("plan interrupt deploy", "ann")


def test_a_service_is_added_with_the_warnings_of_an_update(run: Run) -> None:
    server = (
        "{goal: RUNNING, cmd: run, cpus: 1, memory: 32, volume: {path: d, type: ROOT, size: 9}}"
    )
    Path("data.yml").write_text(
        f"name: data\npods: {{db: {{count: 1, tasks: {{server: {server}}}}}}}"
    )
    added = run("service", "add", "data.yml")
    assert added.exit_code == 0, added.output
    assert "data.yml:2: warning: pods.db.tasks.server: has no readiness-check" in added.output


def test_add_list_update_remove(run: Run, engine: Engine) -> None:
    assert "no service yet" in run("service", "list").output
    added = run("service", "add", "svc.yml", "--env-file", "svc.env")
    assert added.exit_code == 0, added.output
    assert "/team/web was added" in added.output
    assert "/team/web" in run("service", "list").output
    spec = engine.view.services["/team/web"].service
    assert spec.pods[0].tasks[0].cmd == "run slowly"
    assert spec.pods[0].tasks[0].configs[0].content == "port=1"
    assert spec.principal == "ours"
    assert run("service", "add", "svc.yml").exit_code == 5
    Path("svc.env").write_text("MORE=faster\n")
    assert run("update", "start", "svc.yml", "--env-file", "svc.env").exit_code == 0
    spec = engine.view.services["/team/web"].service
    assert spec.pods[0].tasks[0].cmd == "run faster"
    assert run("service", "remove", "/team/web", typed="web\n").exit_code == 1
    assert engine.view.services["/team/web"].uninstalling is None
    removed = run("service", "remove", "/team/web", typed="/team/web\n")
    assert removed.exit_code == 0, removed.output
    assert "/team/web is being uninstalled" in removed.output


def test_service_update_of_the_first_release(run: Run, engine: Engine, monkeypatch) -> None:
    def command():
        return engine.view.services["/team/web"].service.pods[0].tasks[0].cmd

    assert run("service", "update", "svc.yml").exit_code == 4
    assert run("service", "add", "svc.yml").exit_code == 0
    with capture_logs():  # the engine would write to the same stdout
        updated = run("service", "update", "svc.yml", "--env-file", "svc.env", "--json")
    assert json.loads(updated.stdout).keys() == {"message"}
    (note,) = updated.stderr.splitlines()
    assert ("holdfast update start" in note, command()) == (True, "run slowly")
    monkeypatch.setenv("MORE", "of the shell")
    assert run("service", "update", "svc.yml").exit_code == 0
    assert command().strip() == "run"


def test_service_update_ends_no_backups(run: Run, engine: Engine) -> None:
    backups = "backups: {nightly: {pod: node, to: archive, command: dump, restore: load}}\n"
    Path("with.yml").write_text(SVC_YML + backups)
    added = run("service", "add", "with.yml")
    assert added.exit_code == 0, added.output
    refused = run("service", "update", "svc.yml")
    assert refused.exit_code == 5
    assert "holdfast update start svc.yml`" in refused.stderr
    assert engine.view.services["/team/web"].service.backups


def test_orders_for_one_service_go_to_its_path(run: Run) -> None:
    assert run("service", "add", "svc.yml").exit_code == 0
    shown = run("plan", "show", "deploy", below="/v1/service/team__web")
    assert shown.exit_code == 0, shown.output
    assert "node-0" in shown.output
    nobody = run("plan", "show", "deploy", below="/v1/service/team.wob")
    assert nobody.exit_code == 4
    assert "There is no service 'team.wob'. Did you mean '/team/web'?" in nobody.stderr
    listed = run("events", "--json", below="/v1/service/team.web")
    assert "service add" in listed.output


@pytest.mark.parametrize(
    "command",
    ["pod status", "explain", "volumes list", "recover", "plan list", "plan show deploy"],
)
def test_at_the_framework_a_command_shows_each_service(run: Run, command: str) -> None:
    none = run(*command.split())
    assert none.exit_code == 4
    assert "holdfast service add" in none.stderr
    assert run("service", "add", "svc.yml").exit_code == 0
    below = run(*command.split(), below="/v1/service/team__web")
    assert below.exit_code == 0, below.output
    all_ = run(*command.split())
    assert "== team__web\n" in all_.output
    assert below.output.splitlines()[-1] in all_.output.replace(" -s team__web", "")


def test_a_no_for_one_service_is_none_for_the_next(run: Run, engine: Engine) -> None:
    engine.post(ev.Subscribed("framework", MASTER))
    Path("other.yml").write_text(SVC_YML.replace("/team/web", "another"))
    for file, service in (("svc.yml", "team__web"), ("other.yml", "another")):
        assert run("service", "add", file).exit_code == 0
        assert run("plan", "pause", "recovery", below=f"/v1/service/{service}").exit_code == 0
    answered = run("recover", typed="n\ny\n")
    assert answered.exit_code == 1, answered.output
    assert "== another" in answered.output
    assert "== team__web" in answered.output
    assert "plan continue recovery" not in run("recover", below="/v1/service/team__web").output
    assert "plan continue recovery" in run("recover", below="/v1/service/another").output


def test_an_instance_is_found_in_its_service(run: Run) -> None:
    assert run("service", "add", "svc.yml").exit_code == 0
    found = run("explain", "node-0")
    assert found.exit_code == 0, found.output
    assert found.output.splitlines()[-1].startswith("node-0: ")
    assert run("explain", "nodes-0").exit_code == 4


def test_services_with_instances_of_one_name_are_not_mixed(run: Run) -> None:
    Path("two.yml").write_text(re.sub("(?m)^name: .*", "name: two", SVC_YML))
    for file in ("svc.yml", "two.yml"):
        assert run("service", "add", file).exit_code == 0
    assert len(re.findall("(?m)^== ", run("explain", "node-0").output)) == 2
    for command in ("conditions", "health"):
        assert re.search(r"Type: holdfast -s \S+ plan", run(command).output)


def test_the_health_of_many_finds_the_conditions_of_a_service_once(run: Run, monkeypatch) -> None:
    assert run("service", "add", "svc.yml").exit_code == 0
    asked = []
    monkeypatch.setattr(summary, "of_instances", lambda view: asked.append(view) or [])
    run("health")
    assert len(asked) == 1


@pytest.mark.parametrize("command", ["pod restart node-0", "plan list --json"])
def test_an_order_at_the_framework_is_told_the_address_of_a_service(run: Run, command: str) -> None:
    assert run("service", "add", "svc.yml").exit_code == 0
    refused = run(*command.split())
    assert refused.exit_code == 4
    assert "add `-s team__web`" in refused.stderr


@pytest.mark.parametrize("command", ["pod replace node-0", "exec node-0 -- ls"])
def test_the_service_that_has_the_instance_is_named_first(run: Run, command: str) -> None:
    assert run("service", "add", "svc.yml").exit_code == 0
    other = SVC_YML.replace("/team/web", "another").replace("node:", "other:")
    Path("other.yml").write_text(other)
    assert run("service", "add", "other.yml").exit_code == 0
    refused = run(*command.split())
    assert refused.exit_code == 4
    assert "add `-s team__web`" in refused.stderr
    assert "or `-s another`." in refused.stderr


@pytest.mark.parametrize("command", ["update start svc.yml", "service remove team/wob"])
def test_an_unknown_service_is_answered_with_the_nearest(run: Run, command: str) -> None:
    assert run("service", "add", "svc.yml").exit_code == 0
    Path("svc.yml").write_text(SVC_YML.replace("/team/web", "/team/wob"))
    wrong = run(*command.split())
    assert wrong.exit_code == 4
    assert "Did you mean '/team/web'?" in wrong.stderr


def test_all_that_can_be_seen_of_a_single_service_is_below_its_path(run: Run, url: str) -> None:
    """Failures, explanations, maintenance, orphans, volumes and the rest."""
    import requests

    assert run("service", "add", "svc.yml").exit_code == 0
    base = f"{url}/v1/service/team__web"
    document = document_of(ONE_OF_MANY)
    paths = [
        path
        for path, operations in document["paths"].items()
        if "get" in operations and "{" not in path and not path.endswith("/stream")
    ]
    assert len(paths) > 20
    required = {"hosts": "h", "service": "/team/web"}
    for path in paths:
        answer = requests.get(f"{base}{path}", params=required, timeout=5)
        # Without a master there is no framework id, and nobody knows of orphans. It has no client.
        allowed = {
            "/v1/clients/choice": 404,
            "/v1/health": 503,
            "/v1/orphans": 503,
            "/v1/plan": 202,
            "/v1/rebalance": 503,
            "/v1/state/frameworkId": 404,
        }
        assert answer.status_code == allowed.get(path, 200), (path, answer.text)


def test_a_new_service_is_previewed_and_gets_what_the_framework_knows(
    run: Run, engine: Engine
) -> None:
    known = "scheduler: {user: '{{FRAMEWORK_USER}}', zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}'}"
    Path("svc.yml").write_text(SVC_YML.replace("scheduler: {principal: another}", known))
    told = run("plan", "preview", "svc.yml", "--env-file", "svc.env")
    assert told.exit_code == 0, told.output
    assert ["node-0", "start"] in [line.split()[:2] for line in told.output.splitlines()]
    assert engine.view.services == {}
    assert run("service", "add", "svc.yml", "--env-file", "svc.env").exit_code == 0
    assert engine.view.services["/team/web"].service.zookeeper == "zk:2181"


def test_a_dry_run_removes_nothing(run, engine):
    assert run("service", "add", "svc.yml", "--env-file", "svc.env").exit_code == 0
    told = run("service", "remove", "/team/web", "--confirm", "/team/web", "--dry-run").stdout
    assert "cannot be undone" in told
    assert engine.view.services["/team/web"].uninstalling is None


def test_what_is_wrong_is_told(run: Run, engine: Engine) -> None:
    assert run("update", "start", "svc.yml").exit_code == 4
    Path("svc.yml").write_text("name: web\npods: {}\n")
    assert run("service", "add", "svc.yml").exit_code == 9
    assert run("service", "remove", "web", "--yes-uninstall", "web").exit_code == 4
    assert engine.view.services == {}


def test_passwords_are_not_shown(run: Run, url: str, engine: Engine) -> None:
    import requests

    assert run("service", "add", "svc.yml", "--env-file", "svc.env").exit_code == 0
    shown = requests.get(f"{url}/v1/multi/team__web", timeout=5).json()
    assert shown["environment"]["DB_PASSWORD"] == "(not shown)"
    assert shown["environment"]["MORE"] == "slowly"
    assert shown["files"] == ["main.tmpl"]
    assert requests.get(f"{url}/v1/health", timeout=5).status_code == 503
    assert requests.get(f"{url}/v1/artifacts/e.pyz", timeout=5).content == b"x"
    page = requests.get(f"{url}/v1/service/team__web/v1/plans", timeout=5)
    assert page.json() == requests.get(f"{url}/v1/service/team__web/plans", timeout=5).json()
    engine.post(ev.Tick())


def test_an_instance_of_another_service_is_told_that_service(run: Run) -> None:
    Path("other.yml").write_text(SVC_YML.replace("/team/web", "another").replace("node:", "other:"))
    for file in ("svc.yml", "other.yml"):
        assert run("service", "add", file).exit_code == 0
    refused = run("-s", "another", "exec", "node-0", "--", "ls")
    assert (refused.exit_code, "Add `-s team/web`" in refused.stderr) == (4, True)
