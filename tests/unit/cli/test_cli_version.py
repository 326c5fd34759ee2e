"""`holdfast version` and `--version`, with schedulers of any release and without one."""

import json
import socket
from dataclasses import replace

import pytest
from click.testing import CliRunner
from fastapi import FastAPI
from fastapi.responses import JSONResponse

from holdfast import __version__
from holdfast.daemon.main import main as scheduler
from holdfast_cli.admin import version
from holdfast_cli.main import main
from tests.older_executors import as_of
from tests.unit.api.serving import serving

FIRST = f"holdfast, version {__version__}"


@pytest.mark.parametrize("word", ["version", "--version"])
def test_all_versions_are_shown(run, source, word):
    pod = source.view.pods["etcd-1"]
    older = replace(pod, executor=as_of("0.1.0", {**pod.executor, "command": {}}))
    source.view = replace(source.view, pods={**source.view.pods, "etcd-1": older})
    first, second, third, *rest = run(word).stdout.splitlines()
    assert (first, second) == (FIRST, f"scheduler: {__version__}")
    assert third == f"executors: 1 of 0.1.0, 1 of {__version__}"
    assert rest[-1].split()[1:3] == ["etcd-1", "0.1.0"]


def test_as_json(run):
    assert json.loads(run("version", "--json").stdout) == {
        "cli": __version__,
        "scheduler": __version__,
        "format": 13,
        "executors": {__version__: 2},
        "older": [],
    }


def test_the_url_may_follow_the_option(run, url):
    assert "scheduler: " in run("--version", "--url", url, at="no url").stdout


def test_without_a_url_nobody_is_asked(monkeypatch):
    asked = []
    monkeypatch.setattr(version, "_ask_briefly", asked.append)
    result = CliRunner(env={"HOLDFAST_URL": None}).invoke(main, ["--version"])
    assert (result.exit_code, result.output, asked) == (0, f"{FIRST}\n", [])


def test_the_option_neither_hangs_nor_fails(run, monkeypatch):
    monkeypatch.setattr(version, "WAIT_SECONDS", 0.2)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        for at in (f"http://127.0.0.1:{silent.getsockname()[1]}", "no url"):
            result = run("--version", "--ca", "no such file", at=at)
            assert (result.exit_code, result.stdout) == (0, f"{FIRST}\n")
            assert "version is not known" in result.stderr


def test_an_earlier_scheduler_has_no_such_route(run):
    app = FastAPI()
    app.get("/v1/metrics")(lambda: {})
    app.add_exception_handler(404, lambda *_: JSONResponse({"message": "nothing"}, 404))
    with serving(app) as url:
        assert "scheduler: 0.2.0 or earlier" in run("version", at=url).stdout
        assert json.loads(run("version", "--json", at=url).stdout)["scheduler"] is None
        assert run("version", at=f"{url}/v1/service/unknown").exit_code == 4


def test_the_scheduler_tells_its_version_only_when_it_is_typed():
    result = CliRunner().invoke(scheduler, ["--version"])
    assert (result.exit_code, result.output) == (0, f"holdfast-scheduler, version {__version__}\n")
    result = CliRunner(env={"HOLDFAST_VERSION": "1"}).invoke(scheduler, ["--help"])
    assert result.output.startswith("Usage:")
