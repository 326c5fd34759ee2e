"""`./package serve` and `render`, called from any folder, with files that are there and not."""

import json
import shutil
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from click.testing import CliRunner

from holdfast_package import package
from holdfast_package.__main__ import main
from tests.unit.packaging.test_render import FILES, HERE, URL

Run = Callable[..., subprocess.CompletedProcess[str]]
ROOT = HERE.parent


@pytest.fixture
def elsewhere(tmp_path: Path) -> Path:
    """A folder with a built package."""
    dist = tmp_path / "elsewhere" / "dist"
    dist.mkdir(parents=True)
    package.write_repository(package.read(HERE), FILES, URL, dist)
    return dist.parent


@pytest.fixture
def run(tmp_path: Path, elsewhere: Path) -> Run:
    """Run `./package` of a checkout that is set up, in another folder."""
    checkout = tmp_path / "check out"
    (checkout / ".venv" / "bin").mkdir(parents=True)
    (checkout / "universe-package").symlink_to(HERE)
    for name in ("package", ".python-version"):
        shutil.copy(ROOT / name, checkout)
    for name, text in (("setup", "exit 0"), (".venv/bin/python", f'exec "{sys.executable}" "$@"')):
        (checkout / name).write_text(f"#!/bin/sh\n{text}\n")
        (checkout / name).chmod(0o755)

    def run(*arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [str(checkout / "package"), *arguments],
            cwd=elsewhere,
            capture_output=True,
            text=True,
            check=False,
            timeout=60,
        )

    return run


REPOSITORY = "dist/stub-universe-holdfast.json"


@pytest.mark.slow
def test_a_path_is_one_of_the_folder_it_is_called_in(run: Run, elsewhere: Path) -> None:
    (elsewhere / "options.json").write_text('{"security": {"unprotected": true}}')
    done = run("render", REPOSITORY, "--options", "options.json", "--app-id", "/db")
    assert done.returncode == 0, done.stderr
    app = json.loads(done.stdout)
    source = elsewhere / REPOSITORY
    assert (app["id"], app["labels"]["DCOS_PACKAGE_SOURCE"]) == ("/db", source.as_uri())


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["render", "dist/none.json"], "dist/none.json: cannot be read: No such file or directory"),
        (["render", "dist"], "dist: cannot be read: Is a directory"),
        (["render", "torn.json"], "torn.json:1: is not valid JSON"),
        (["render", "other.json"], "other.json: expected a repository of one package"),
        (["render", "list.json"], "list.json: expected a repository of one package"),
        (["render", REPOSITORY, "--options", "none.json"], "none.json: cannot be read"),
        (["serve", "none"], "There is no package in none. Build it with `./package build"),
        (["serve", "dist", "--host=127.0.0.1", "--port={}"], "Cannot listen on 127.0.0.1:{}"),
    ],
)
def test_what_cannot_be_used_is_named(elsewhere, monkeypatch, arguments, message):
    monkeypatch.chdir(elsewhere)
    files = {"torn.json": "{", "other.json": '{"packages": []}', "list.json": "[]"}
    for name, text in files.items():
        (elsewhere / name).write_text(text)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        done = CliRunner().invoke(main, [each.format(port) for each in arguments])
    assert (done.exit_code, done.stdout) == (1, "")
    assert done.stderr.startswith("Error: ")
    assert message.format(port) in done.stderr
    assert done.stderr.count("\n") == 1
