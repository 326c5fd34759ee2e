"""Names and keys of 0.1.0 on the command line, and a scheduler of that release."""

import json

import pytest
import requests
from click.shell_completion import ShellComplete

from holdfast.core import operator_commands as od
from holdfast_cli import dcos
from holdfast_cli.earlier_releases.names import without_quorum
from holdfast_cli.main import main
from tests.unit.api.test_api_earlier_releases import lost
from tests.web_server import answering

SERVICE = "/team/etcd.prod"


def test_old_names_are_hidden_from_help_and_completion(run):
    shell = ShellComplete(main, {}, "holdfast", "_COMPLETE")
    for command, begun, old, other in (
        ("service", "", "update", "add"),
        ("recover", "--", "--yes-without-quorum", "--confirm"),
    ):
        completions = [each.value for each in shell.get_completions([command], begun)]
        for shown in (completions, run(command, "--help").stdout.split()):
            assert (old in shown, other in shown) == (False, True)


def test_without_quorum_confirms_the_replacements_and_names_its_successor(run, source):
    source.view = lost("etcd-0", "etcd-1")
    assert run("recover", "--yes").exit_code == 5
    assert run("recover", "--yes", "--yes-without-quorum", "another").exit_code == 5
    assert run("recover", "--yes-without-quorum", SERVICE, typed="n\n").exit_code == 1
    assert source.commands == []
    result = run("recover", "--yes", "--yes-without-quorum", SERVICE, "--json")
    assert json.loads(result.stdout).keys() == {"message"}
    (note,) = result.stderr.splitlines()
    assert "POD:empty" in note
    (given,) = source.commands
    assert given == od.Recover(
        "all", ("pod replace etcd-0", "pod replace etcd-1"), empty=("etcd-0", "etcd-1")
    )


def test_without_quorum_confirms_no_more_than_it_did(run, source):
    source.view = lost("etcd-0")
    result = run("recover", "--yes", "--yes-without-quorum", SERVICE)
    assert (result.exit_code, source.commands) == (5, [])
    assert "--confirm etcd-0:empty" in result.stderr
    losses = [{"pod": "a-0", "may_still_write": []}, {"pod": "a-1", "may_still_write": ["ebs"]}]
    body = {"service": "a", "dangers": ["two"], "actions": [{"loss": loss} for loss in losses]}
    assert without_quorum(body, "a") == {"a-0"}


def test_json_has_the_keys_of_both_releases(run, url):
    result = run("pod", "status", "--json")
    first, _ = json.loads(result.stdout)["pods"][0]["instances"]
    assert (first["state"], first["tasks"][0]["ready"]) == ("running", True)
    assert result.stderr == "Never launched, and listed only with --full: etcd-2\n"
    for words, id_ in ((["target"], "target"), (["show", "config-1"], "config-1")):
        shown = json.loads(run("debug", "config", *words, "--json").stdout)
        for path in ("configurations", "definitions"):
            assert shown.items() >= requests.get(f"{url}/v1/{path}/{id_}", timeout=9).json().items()


@pytest.mark.parametrize(
    ("words", "request_"),
    [
        ("pod status --json", "GET pod/status"),
        ("pod restart etcd-0 --json", "POST pod/etcd-0/restart"),
        ("debug config target", "GET configurations/target"),
    ],
)
def test_the_dcos_plugin_prints_only_the_keys_of_dcos_commons(
    source, url, words, request_, monkeypatch, capsys
):
    monkeypatch.setattr(dcos, "connection", lambda *_: dcos.AnyRelease(url))
    monkeypatch.setattr(dcos.dcos_cluster, "settings", lambda *_: {})
    dcos.command("holdfast", {}).main(words.split(), standalone_mode=False)
    method, path = request_.split()
    exact = requests.request(method, f"{url}/v1/{path}", timeout=9).json()
    assert json.loads(capsys.readouterr().out) == exact


@pytest.fixture
def first_release():
    """A scheduler of 0.1.0 whose db-0 is lost."""
    instance = {
        "name": "db-0",
        "state": "unreachable",
        "agent": "host-1",
        "zone": None,
        "reason": "its agent is away",
        "tasks": [],
        "volumes": [{"id": "volume-0", "path": "data", "size": 16}],
    }
    recover = {
        "service": "db",
        "status": "waiting",
        "actions": [{"action": "pod replace db-0", "why": "its agent is away"}],
        "dangers": [],
        "waiting": [],
        "quarantined": 0,
        "retired_volumes": 0,
    }
    with answering() as server:
        server.status, server.body = 404, b'{"message": "There is nothing."}'
        pages = {"/v1/pod/db-0/status": instance, "/v1/recover": recover}
        server.pages = {path: json.dumps(body).encode() for path, body in pages.items()}
        yield server


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        ("pod status db-0", 0, "its agent is away"),
        ("pod status db-9", 4, "There is nothing."),
        ("recover --yes", 5, "--confirm db-0:empty"),
        ("pod replace db-0", 1, "It may be the only copy"),
        ("backup list", 6, "runs Holdfast 0.1.0"),
        ("exec db-0 -- true", 6, "runs Holdfast 0.1.0"),
        ("service add etcd --from other/1", 6, "does not support --from"),
    ],
)
def test_a_scheduler_of_the_first_release(run, first_release, words, code, said):
    result = run(*words.split(), typed="\n", at=first_release.url)
    assert (result.exit_code, said in result.output) == (code, True), result.output
    assert {asked.method for asked in first_release.asked} == {"GET"}
