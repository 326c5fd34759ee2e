"""Which definitions are accepted, from which source."""

import ast
import shlex
from dataclasses import replace
from pathlib import Path

import click
import pytest
from click.testing import CliRunner
from fastapi.testclient import TestClient

import holdfast
from holdfast.daemon.options import multi_options
from holdfast.service.admission.admit import Former, Source, admit
from holdfast.service.admission.commands import Key, SchedulerCommand, digest, scheduler_commands
from holdfast.service.admission.policy import Policy
from holdfast.service.hosted import Hosted
from holdfast.service.problems import ServiceError
from tests.unit.api.many import ManySource
from tests.unit.api.serving import multi_app
from tests.unit.service.admission.allowing import allowing

YAML = """\
name: web
pods:
  node:
    count: 1
    %(pod)s
    tasks:
      server: {goal: RUNNING, cmd: run, cpus: 1, memory: 32, ports: {web: {port: 0}}, %(task)s}
endpoints:
  e: {pod: node, port: web, %(endpoint)s}
%(top)s
"""
DRILL = "drills: {probe: {write: a, read: b}, scenarios: {d: {fault: command, %s}}}"
WRITTEN = {
    Key.DISRUPTION_CHECK: ("pod", "disruption-check: {command: '%s'}", "pods.node"),
    Key.ROLE: ("endpoint", "role: {command: '%s'}", "endpoints.e"),
    Key.ON_CHANGE: ("endpoint", "on-change: '%s'", "endpoints.e"),
    Key.DRILL_CMD: ("top", DRILL % "hits: nothing, cmd: '%s'", "drills.scenarios.d"),
}


def text(pod="", task="", endpoint="", top=""):
    return YAML % {"pod": pod, "task": task, "endpoint": endpoint, "top": top}


def with_command(key, command="tell"):
    where, written, _ = WRITTEN[key]
    return text(**{where: written % command})


def spec(yaml, **variables):
    return Hosted("web", yaml, variables, {}).spec("ours")


def refused(*arguments):
    return [problem.path for problem in admit(*arguments)]


@pytest.mark.parametrize("key", WRITTEN)
@pytest.mark.parametrize("source", [Source.UPDATE, Source.MULTI])
def test_a_command_from_the_api_needs_the_operators_permission(key, source):
    wanted, path = spec(with_command(key)), f"{WRITTEN[key][2]}.{key.removeprefix('drills.')}"
    assert refused(wanted, None, source) == [path]
    assert refused(wanted, None, source, allowing("tel", "tell x")) == [path]
    assert refused(wanted, None, source, allowing("tell")) == []
    assert refused(wanted, None, Source.FILE) == []


@pytest.mark.parametrize("key", WRITTEN)
def test_the_command_is_compared_after_variables_are_filled_in(key):
    yaml, policy = with_command(key, "tell {{{X}}}"), allowing("tell a", "tell {{{X}}}")
    assert not refused(spec(yaml, X="a"), None, Source.MULTI, policy)
    assert refused(spec(yaml, X="a; other"), None, Source.MULTI, policy)


@pytest.mark.parametrize("source", [Source.UPDATE, Source.MULTI])
def test_the_undo_of_a_drill_needs_a_permission_of_its_own(source):
    wanted = spec(text(top=DRILL % "cmd: stop, undo: start"))
    assert refused(wanted, None, source, allowing("stop")) == ["drills.scenarios.d.undo"]
    assert refused(wanted, None, source, allowing("stop", "start")) == []
    assert (wanted.drills.scenario("d").undo, Key.DRILL_UNDO) in {
        (command.text, command.key) for _, command in scheduler_commands(wanted)
    }


def test_an_unchanged_command_is_accepted_under_its_own_key_alone():
    former = Former(spec(with_command(Key.ROLE)))
    assert not refused(spec(with_command(Key.ROLE)), former, Source.UPDATE)
    assert refused(spec(with_command(Key.ROLE, "tell more")), former, Source.UPDATE)
    assert refused(spec(with_command(Key.ON_CHANGE)), former, Source.UPDATE)


@pytest.mark.parametrize("key", WRITTEN)
def test_the_api_of_many_services_asks_for_admission(key):
    source = ManySource()
    client = TestClient(multi_app(source, names=["testserver"]))
    answer = client.post("/v1/multi/web", content=with_command(key))
    assert (answer.status_code, source.given) == (400, [])
    assert "--allow-command tell" in answer.json()["message"]
    source.view = replace(source.view, admission_policy=allowing("tell"))
    assert client.post("/v1/multi/web", content=with_command(key)).status_code == 200


@pytest.mark.parametrize("path", ["/", "//", ".", "./", "../db/a", "a/../../state.key"])
def test_a_secret_is_a_file_in_the_folder_of_its_service(path):
    wanted = spec(text(pod=f"secrets: {{s: {{secret: '{path}', env-key: A}}}}"))
    assert refused(wanted, None, Source.MULTI) == ["pods.node.secrets.s.secret"]
    assert not refused(wanted, Former(wanted), Source.MULTI), "it is stored already"


def test_an_absolute_path_of_a_secret_starts_in_the_folder_of_its_service():
    wanted = spec(text(pod="secrets: {s: {secret: /db/a, env-key: A}}"))
    assert not refused(wanted, None, Source.MULTI)
    assert wanted.pods[0].secrets[0].secret == "web/db/a"


@pytest.mark.parametrize("source", Source)
def test_tasks_run_as_an_allowed_user(source):
    wanted, policy = spec(text()), Policy(task_users=("nobody",))
    assert refused(replace(wanted, user="root"), None, source, policy) == ["scheduler.user"]
    assert refused(replace(wanted, user="nobody"), None, source, policy) == []


def test_a_certificate_may_not_overwrite_a_secret():
    pod = "secrets: {s: {secret: x, file: a.truststore}}"
    with pytest.raises(ServiceError) as caught:
        spec(text(pod, "transport-encryption: [{name: a, type: KEYSTORE}]"))
    (problem,) = caught.value.errors
    assert problem.line == 7
    assert problem.path == "pods.node.tasks.server.transport-encryption[0].name"
    assert "secret s has the file a.truststore" in problem.message


@pytest.mark.parametrize("url", ["file:///etc/hostname", "${POD_INSTANCE}://a/", "ftp://a/"])
@pytest.mark.parametrize("where", ["disruption-check", "role"])
def test_a_url_reads_no_file(url, where):
    with pytest.raises(ServiceError, match="expected http://"):
        spec(text(**{"endpoint" if where == "role" else "pod": f"{where}: {{url: '{url}'}}"}))


def test_a_definition_reads_no_file_or_variable_of_the_scheduler(tmp_path, monkeypatch):
    monkeypatch.setenv("PRIVATE", "value")
    assert "value" not in spec(text(task="env: {A: 'a{{PRIVATE}}'}")).pods[0].tasks[0].env["A"]
    (tmp_path / "private").write_text("value")
    with pytest.raises(ServiceError, match="was not sent"):
        spec(text(task=f"configs: {{c: {{template: {tmp_path}/private, dest: c}}}}"))


@click.command(context_settings={"auto_envvar_prefix": "HOLDFAST"})
@multi_options
def show_allowed(allow_command, **_):
    click.echo(" ".join(allow_command))


@pytest.mark.parametrize(
    "command",
    ["tell \"$A\" 'b'", "one\ntwo\n", "tell --password=x", "curl http://a:x@b/", "a" * 999],
)
def test_the_option_in_a_message_allows_the_command(command):
    option = SchedulerCommand(Key.ROLE, command).option
    assert CliRunner().invoke(show_allowed, shlex.split(option)).output.split() == [digest(command)]
    assert ("sha256:" in option) is not command.startswith('tell "')


def test_the_variable_has_a_command_on_each_line():
    given = {"HOLDFAST_ALLOW_COMMAND": f"tell a b\n\n{digest('other')}\n"}
    allowed = CliRunner().invoke(show_allowed, env=given).output.split()
    assert allowed == [digest("tell a b"), digest("other")]
    assert CliRunner().invoke(show_allowed, env={"HOLDFAST_ALLOW_COMMAND": ""}).output == "\n"
    assert "64 hexadecimal" in CliRunner().invoke(show_allowed, ["--allow-command=sha256:1"]).output


SOURCE = Path(holdfast.__file__).parent
STARTS_PROCESS = {
    *("subprocess.Popen", "subprocess.run", "subprocess.call", "subprocess.check_call"),
    *("subprocess.check_output", "subprocess.getoutput", "os.system", "os.popen"),
    *("asyncio.create_subprocess_shell", "asyncio.create_subprocess_exec"),
}


def calls():
    """Yield the calls in each file that may run a command, except in what runs on agents."""
    functions = (*STARTS_PROCESS, "SchedulerCommand", "command.run")
    for file in SOURCE.rglob("*.py"):
        name, text = str(file.relative_to(SOURCE)), file.read_text()
        if any(each in text for each in functions) and not name.startswith(
            ("agent/", "ready_made/")
        ):
            nodes = ast.walk(ast.parse(text))
            yield from ((name, node) for node in nodes if isinstance(node, ast.Call))


def test_every_key_that_reaches_a_command_is_listed():
    """A new one needs a `Key`, a line in `scheduler_commands`, and a row in `WRITTEN`."""
    found = [(file, ast.unparse(call.func), call) for file, call in calls()]
    starters = {file for file, function, _ in found if function in STARTS_PROCESS}
    # The second starts Holdfast's own program for Ceph, and nothing that svc.yml names.
    # A drill's commands run in a keeper, which outlives the scheduler that has asked the policy.
    of_drills = {"drills/faults.py", "drills/keeper.py"}
    without_definitions = {"programs.py", "doctor/probe.py"}
    assert starters == {
        "engine/command.py",
        "storage/requests.py",
        *of_drills,
        *without_definitions,
    }, "use engine.command.run"
    used = [
        ast.unparse(call.args[0])
        for file, function, call in found
        if function == "SchedulerCommand" and not file.startswith(("service/admission/", "drills/"))
    ]
    others = set(Key) - {Key.DRILL_CMD, Key.DRILL_UNDO}
    assert set(used) == {f"Key.{key.name}" for key in others}
    assert sum(function == "command.run" for _, function, _ in found) == len(others)
    for key in WRITTEN:
        listed = [command for _, command in scheduler_commands(spec(with_command(key)))]
        assert listed == [SchedulerCommand(key, "tell")]
