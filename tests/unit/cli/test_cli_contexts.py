"""Contexts: what is saved, who gets the credentials, takeovers, and the choice of a service."""

import shlex
import shutil
import socket
import subprocess
import threading
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, HTTPServer

import click
import pytest
from click.shell_completion import ShellComplete
from click.testing import CliRunner

from holdfast_cli import confirmation
from holdfast_cli.client import connection
from holdfast_cli.client.connection import Connection, reply_of
from holdfast_cli.contexts import store
from holdfast_cli.display import output
from holdfast_cli.main import main
from holdfast_cli.options import connection_of
from tests.unit.api.many import ManySource
from tests.unit.api.serving import multi_app, serving


class Recorder(BaseHTTPRequestHandler):
    """Answers each GET, and ends without an answer when it has got a command."""

    def do_GET(self):
        self.server.seen.append((self.command, self.headers["Authorization"]))
        if self.command == "GET":
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n[]")

    def do_POST(self):
        self.do_GET()


@pytest.fixture
def servers():
    with ExitStack() as stack:
        both = [stack.enter_context(HTTPServer(("127.0.0.1", 0), Recorder)) for _ in range(2)]
        for each in both:
            each.seen, each.url = [], f"http://127.0.0.1:{each.server_port}"
            threading.Thread(target=each.serve_forever, args=(0.01,), daemon=True).start()
            stack.callback(each.shutdown)
        yield both


@pytest.fixture(autouse=True)
def standby(tmp_path, monkeypatch):
    """A socket that does not listen, and its URL, which is also the default URL."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    for name in ("URL", "TOKEN", "TOKEN_FILE", "USER"):
        monkeypatch.delenv(f"HOLDFAST_{name}", raising=False)
    with socket.socket() as port:
        port.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{port.getsockname()[1]}"
        monkeypatch.setattr(next(p for p in main.params if p.name == "url"), "default", url)
        yield port, url


@pytest.fixture(scope="module")
def many():
    with serving(multi_app(ManySource())) as url:
        yield url


def holdfast(line, code=0, **variables):
    done = CliRunner(env=variables).invoke(main, shlex.split(line), catch_exceptions=False)
    assert done.exit_code == code, done.output
    return done.output


def current_api():
    return connection_of(main.make_context("holdfast", ["status"]))


def test_a_context_is_private_and_its_secrets_are_not_printed(url, tmp_path):
    told = holdfast(f"context add a --url {url} --token s3cret")
    told += holdfast(f"context add b --url {url} --user 'me:s3cret #\" '")
    assert "s3cret" not in told + holdfast("context list") + holdfast("context list --json")
    assert {file.stat().st_mode & 0o777 for file in tmp_path.rglob("*.env")} == {0o600}
    assert (store.current(), store.load("b").user) == ("a", 'me:s3cret #" ')
    holdfast("context remove a")
    assert (store.current(), store.names()) == (None, ["b"])


def test_wrong_input_changes_nothing(url):
    holdfast(f"context add a --url {url}")
    for words, code in (("a", 5), ("playground", 5), ("../b", 2), ("b --user 'a:\nCA=x'", 2)):
        holdfast(f"context add {words} --url {url}/other", code)
    holdfast("context use b", 4)
    holdfast("pod list --context ''", 2)
    holdfast("pod list -s ''", 2)
    assert (store.names(), store.current(), store.load("a")) == (["a"], "a", store.Saved(url))


def test_a_damaged_context_is_named_and_does_not_block_a_url(url, source, tmp_path):
    holdfast(f"context add a --url {url}")
    next(tmp_path.rglob("a.env")).write_text("URL=x\n")
    assert "a.env: URL is none of" in holdfast("pod list", 1)
    holdfast(f"pod list --url {url}")
    holdfast("context remove a")


@pytest.mark.parametrize(
    ("words", "variables", "asked", "token"),
    [
        ("", {"TOKEN": "shell"}, 0, "saved"),
        ("--token typed", {}, 0, "typed"),
        ("--url {0}/v1/service/db", {}, 0, "saved"),
        ("--url {0}/other", {}, 0, None),
        ("--url {1} --context a", {}, 1, None),
        ("", {"URL": "{1}", "CONTEXT": "a"}, 1, None),
        ("", {"CONTEXT": "b", "TOKEN": "shell"}, 1, "shell"),
        ("--context b", {"URL": "{0}", "TOKEN": "shell"}, 1, None),
    ],
)
def test_credentials_go_only_to_their_scheduler(servers, words, variables, asked, token):
    urls = [each.url for each in servers]
    holdfast(f"context add a --url {urls[0]} --token saved")
    holdfast(f"context add b --url {urls[1]}")
    variables = {f"HOLDFAST_{name}": value.format(*urls) for name, value in variables.items()}
    holdfast(f"pod list --json {words.format(*urls)}", **variables)
    assert servers[asked].seen == [("GET", token and f"Bearer {token}")]
    assert servers[1 - asked].seen == []


def test_a_standby_of_dns_outside_the_context_gets_no_credentials(servers):
    holdfast(f"context add a --url {servers[0].url} --token saved")
    current_api().at(servers[1].url).get("names")
    assert servers[1].seen == [("GET", None)]


@pytest.mark.parametrize("is_frozen", [False, True])
def test_a_command_finds_the_leader(url, source, standby, is_frozen, monkeypatch):
    if is_frozen:
        standby[0].listen()
        monkeypatch.setattr(connection, "PROBE_SECONDS", 0.3)
    holdfast(f"context add a --url {standby[1]} --url {url}")
    holdfast("pod restart etcd-0")
    assert len(source.commands) == 1


def test_a_running_command_follows_a_takeover(servers):
    holdfast(f"context add a --url {servers[0].url} --url {servers[1].url} -s db")
    api = current_api()
    for leader in servers:
        api.get("plans")
        assert api.url == f"{leader.url}/v1/service/db"
        leader.shutdown()
        leader.server_close()
    assert holdfast("pod list", 3).count("connection refused") == 2


def test_a_command_that_may_have_arrived_is_not_sent_again(servers):
    holdfast(f"context add a --url {servers[0].url} --url {servers[1].url}")
    assert "may have carried out" in holdfast("plan pause deploy", 3)
    assert [each.seen.count(("POST", None)) for each in servers] == [1, 0]


def test_a_scheduler_of_one_service_checks_the_name(url, source):
    holdfast(f"context add a --url {url}")
    assert "etcd.prod, not db" in holdfast("pod restart etcd-0 -s db", 4)
    assert source.commands == []
    holdfast("pod restart etcd-0 -s team/etcd.prod")
    assert len(source.commands) == 1


def test_suggested_commands_need_the_same_options(url, source):
    holdfast(f"context add a --url {url}")
    assert "Type: holdfast --context a " in holdfast("explain --context a")
    assert "--context" not in holdfast("explain")


def test_a_misspelt_default_service_is_pointed_out(many):
    holdfast(f"context add a --url {many}")
    assert "Did you mean" in holdfast("context use a -s team/etdc.prod")
    assert "Warning" not in holdfast("context use a -s team/etcd.prod")


def test_the_default_service_does_not_narrow_maintenance(many):
    holdfast(f"context add a --url {many} -s gone")
    assert "with -s NAME" in holdfast("pod list", 4)
    holdfast("maintenance show")
    holdfast("service list")
    assert "/team/etcd.prod" in holdfast("describe -s /team/etcd.prod")


@pytest.fixture
def playground(many, tmp_path, monkeypatch):
    """The directory of a playground in which each deployment is complete at once."""
    get = Connection.get

    def with_pods(api, *path, **options):  # this scheduler does not keep what is added
        return reply_of(["hello-0"]) if path[-1] == "pod" else get(api, *path, **options)

    for name, instead in {
        "holdfast_cli.client.connection.Connection.get": with_pods,
        "holdfast_playground.scheduler.for_many_services": lambda d: (many, d / "secrets"),
        "holdfast_cli.start.run._follow": lambda *_: None,
        "holdfast_cli.start.run._show_connection": lambda *_: None,
        "holdfast_playground.scheduler.how_to_log_in": lambda _: "",
    }.items():
        monkeypatch.setattr(name, instead)
    return tmp_path / "elsewhere"


def test_the_context_of_a_playground_follows_run_and_ends_with_it(playground):
    assert "    holdfast status" in holdfast(f"run hello-world --directory {playground}")
    assert current_api().url.endswith("/hello-world")
    assert str(playground) in holdfast("run hello-world -o FRAMEWORK_NAME=second")
    assert current_api().url.endswith("/second")
    shutil.rmtree(playground)
    assert (store.current(), store.names()) == (None, [])


def test_run_leaves_the_users_context_alone(playground, many, standby):
    holdfast(f"context add prod --url {many} -s etcd")
    assert "holdfast -s hello-world status" in holdfast("run hello-world")
    assert "--context playground status" in holdfast(f"run hello-world --directory {playground}")
    assert (store.current(), store.load("prod").service) == ("prod", "etcd")
    holdfast(f"context add prod --replace --url {standby[1]}")
    assert "Nothing was started" in holdfast("run hello-world", 3)


@pytest.mark.parametrize(
    ("words", "offered"),
    [
        ("context use", "a"),
        ("status --context", "a"),
        ("pod list -s", "/team/etcd.prod"),
        ("run etcd -o NODE_MEM=1 -o", "NODE_COUNT="),
        ("pod move etcd-0 --to", "host-1"),
        ("maintenance start", "host-1"),
    ],
)
def test_names_are_completed(many, words, offered):
    holdfast(f"context add a --url {many} -s etcd")
    found = ShellComplete(main, {}, "holdfast", "").get_completions(words.split(), "")
    assert offered in [each.value for each in found]


def test_a_playground_does_not_take_the_commands_of_a_scheduler_at_the_default_url(
    playground, url, source, standby, monkeypatch
):
    option = next(p for p in main.params if p.name == "url")
    monkeypatch.setattr("holdfast_playground.commands.default_directory", lambda: playground)
    monkeypatch.setattr(option, "default", url)
    said = holdfast("run hello-world")
    assert current_api().url == url
    assert "--context playground status" in said
    monkeypatch.setattr(option, "default", standby[1])
    holdfast("run hello-world -o FRAMEWORK_NAME=third")
    assert current_api().url.endswith("/third")


def test_the_token_of_dcos_does_not_go_to_a_standby_outside_its_cluster(servers, standby):
    holdfast(f"context add a --url {standby[1]}/service/db --url {servers[0].url}")
    holdfast("pod list --json", DCOS_URL=standby[1], DCOS_ACS_TOKEN="admin")
    assert set(servers[0].seen) == {("GET", None)}
    inside = servers[1].url
    holdfast(f"context add a --replace --url {inside}/service/a --url {inside}/service/b")
    holdfast("pod list --json", DCOS_URL=inside, DCOS_ACS_TOKEN="admin")
    assert set(servers[1].seen) == {("GET", "token=admin")}


@pytest.mark.parametrize("words", ["status", "volumes grow none 1 --dry-run -s"])
def test_a_suggestion_for_another_than_the_default_service_names_it(many, words):
    for default, is_told in (("other", True), ("team/etcd.prod", False)):
        holdfast(f"context add a --replace --url {many} -s {default}")
        said = CliRunner().invoke(main, [*words.split(), "team/etcd.prod"]).output
        assert ("holdfast -s team/etcd.prod " in said) == is_told


def test_the_command_that_confirms_for_one_of_many_services_chooses_it(many, monkeypatch):
    @click.command()
    @confirmation.options("the service")
    @click.pass_obj
    @output.of_each_service
    def repair(api):
        confirmation.end_dry_run("", api.get("recover").data["service"])

    monkeypatch.setitem(main.commands, "repair", repair)
    holdfast(holdfast(f"repair --dry-run --url {many}").rpartition("    holdfast ")[2])


@pytest.mark.parametrize(("word", "options"), [("NODE_COUNT=", "-o nospace\n"), ("status", "")])
def test_bash_puts_no_space_between_a_setting_and_its_value(word, options):
    stand_ins = f'env() {{ echo plain,{word}; }}; compopt() {{ echo "$@"; }}'
    tab = "set -- $(complete -p holdfast); ${@: -2}"
    script = "\n".join((holdfast("completion bash"), stand_ins, tab))
    assert subprocess.check_output(["bash", "-c", script], text=True) == options


@pytest.mark.parametrize(
    "answer",
    [b"200 OK\r\nContent-Length: 9\r\n\r\n{", b"504 Timeout\r\nContent-Length: 0\r\n\r\n"],
    ids=["stalled body", "proxy"],
)
def test_a_broken_answer_does_not_prove_that_nothing_happened(answer):
    def serve():
        with listener.accept()[0] as client:
            while client.recv(65536):
                client.sendall(b"HTTP/1.1 " + answer)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        api = connection.Connection(f"http://127.0.0.1:{listener.getsockname()[1]}")
        api.read_seconds = 0.2
        with pytest.raises(connection.Unreachable, match="may have carried out"):
            api.post("plans", "deploy", "interrupt")
