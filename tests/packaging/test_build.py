"""What `./package build` writes: the same each time, complete in itself, served as is right."""

import json
import os
import shutil
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Mapping
from pathlib import Path

import pytest
import requests

from holdfast import __version__
from holdfast.ready_made import shipped_version
from holdfast_package import artifacts
from holdfast_package.artifacts import Artifact
from tests import collecting, runtimes
from tests.packaging.conftest import HERE, Served
from tests.services import makers
from tests.web_server import answering

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1200)]  # the first build compiles etcd

Built = tuple[Path, Mapping[str, Artifact]]
SERVICES = HERE.parent / "services"


def python(version: str) -> str | None:
    """An interpreter of this version that really runs, if this machine has one."""
    found = shutil.which(f"python{version}")
    if found is None and version == f"{sys.version_info.major}.{sys.version_info.minor}":
        return sys.executable
    for candidate in (
        found,
        *map(str, Path.home().glob(f".pyenv/versions/{version}.*/bin/python")),
    ):
        if candidate and subprocess.run([candidate, "-c", ""], capture_output=True).returncode == 0:
            return candidate
    return None


def run(
    command: list[str], folder: Path, path: str | None = None, **variables: str
) -> subprocess.CompletedProcess[str]:
    """A program with nothing of this checkout in reach, and no network but this machine's."""
    environment = {
        "PATH": path or os.environ["PATH"],
        "HOME": str(folder),
        "PEX_ROOT": str(folder / "pex"),
        "HTTPS_PROXY": "http://127.0.0.1:1",
        **variables,
    }
    return subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, check=False
    )


def test_the_same_bytes_twice(built: Built, tmp_path: Path) -> None:
    again = artifacts.build(tmp_path, runtimes.supplied())
    assert {kind: one.sha256 for kind, one in again.items()} == {
        kind: one.sha256 for kind, one in built[1].items()
    }


def test_nothing_of_this_machine_is_inside(built: Built) -> None:
    with zipfile.ZipFile(built[1]["scheduler"].path) as program:
        info = program.read("PEX-INFO").decode()
        assert str(HERE.parent) not in info
        assert str(Path.home()) not in info.replace("~", "")
    with tarfile.open(built[1]["services"].path) as services:
        owners = {(member.uid, member.gid, member.mtime) for member in services}
    assert owners == {(0, 0, 0)}


def test_the_scheduler_starts_with_the_python_of_the_machine(built: Built, tmp_path: Path) -> None:
    interpreter = os.path.realpath(sys.executable)
    program = str(built[1]["scheduler"].path)
    done = run([interpreter, "-I", program, "--help"], tmp_path)
    assert (done.returncode, done.stderr) == (0, "")
    assert "SVC_YML" in done.stdout
    # It reads a definition, which takes every library but those of the wire.
    (tmp_path / "svc.yml").write_text("name: x\npods: {}\n")
    done = run([interpreter, "-I", program, "svc.yml"], tmp_path)
    assert done.returncode == 1
    assert "svc.yml" in done.stderr
    # It builds the executor, whose byte code differs with each version.
    code = "from holdfast import programs; programs.executor()"
    done = run([interpreter, "-I", program, "-c", code], tmp_path, PEX_INTERPRETER="1")
    assert (done.returncode, done.stderr) == (0, "")


def test_the_scheduler_knows_the_ready_made_services(built: Built, tmp_path: Path) -> None:
    """Or an upgrade that changes one of them would restart its tasks."""
    svc_yml = SERVICES / "etcd" / "svc.yml"
    code = "from holdfast.ready_made import Path, shipped_version as of; "
    code += f"print(of(Path({str(svc_yml)!r})))"
    program = [sys.executable, "-I", str(built[1]["scheduler"].path), "-c", code]
    done = run(program, tmp_path, PEX_INTERPRETER="1")
    assert done.stdout.split() == [shipped_version(svc_yml)], done.stderr


def test_another_python_is_refused_by_name(built: Built, tmp_path: Path) -> None:
    old = python("3.9") or python("3.8")
    if old is None:
        pytest.skip("no Python 3.8 or 3.9 on this machine")
    program = str(built[1]["scheduler"].path)
    done = run([old, program, "--help"], tmp_path, path=str(tmp_path))
    assert done.returncode != 0
    assert "CPython" in done.stderr


def test_the_services_are_whole(built: Built, tmp_path: Path) -> None:
    with tarfile.open(built[1]["services"].path) as archive:
        archive.extractall(tmp_path)
    assert not list(tmp_path.rglob("__pycache__"))
    for file in collecting.files("**/*", SERVICES):
        if file.is_file() and "__pycache__" not in file.parts:
            copy = tmp_path / "services" / file.relative_to(SERVICES)
            assert copy.read_bytes() == file.read_bytes()


@pytest.fixture(scope="module")
def unpacked(built: Built, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The plugin for Linux, as `dcos` unpacks it when it is installed."""
    return unpack(built[1]["cli-linux"].path, tmp_path_factory.mktemp("plugin"))


def unpack(plugin: Path, folder: Path) -> Path:
    assert plugin.read_bytes()[:4] == b"PK\x03\x04"  # this is how `dcos` knows a ZIP
    with zipfile.ZipFile(plugin) as archive:
        for info in archive.infolist():
            archive.extract(info, folder)
            (folder / info.filename).chmod(info.external_attr >> 16 & 0o777)
    return folder


@pytest.mark.parametrize("version", ["3.14", "3.15"])
def test_the_plugin_runs_with_each_python(unpacked: Path, tmp_path: Path, version: str) -> None:
    """As on macOS and Windows, where it has no Python of its own."""
    interpreter = python(version) or str(makers.conda(f"python={version}") / "bin/python")
    with answering() as router:
        router.body = b'["db-0"]'
        command = [interpreter, "-S", str(unpacked / "bin/main.py"), "holdfast", "pod", "list"]
        done = run(command, tmp_path, DCOS_URL=router.url)
    assert (done.returncode, done.stdout, done.stderr) == (0, '["db-0"]\n', "")


def test_the_plugin_for_linux_is_complete(unpacked: Path, tmp_path: Path) -> None:
    plugin = [str(unpacked / "bin" / "dcos-holdfast"), "holdfast"]
    done = run([*plugin, "--info"], tmp_path)
    assert (done.returncode, done.stderr, done.stdout.count("\n")) == (0, "", 1)
    definition = str(SERVICES / "etcd" / "svc.yml")
    done = run([*plugin, "validate", definition], tmp_path)
    assert (done.returncode, done.stderr) == (0, "")
    url = {"DCOS_URL": "http://127.0.0.1:1", "DCOS_CLI_VERSION": "1.2.0"}
    for command in (["plan", "preview", definition], ["plan", "list"], ["events", "--follow"]):
        done = run([*plugin, *command], tmp_path, **url)
        assert done.returncode == 3, done.stderr  # complete but for a scheduler
        assert done.stderr.startswith("Error: No scheduler answers")


def test_the_plugin_looks_for_a_python_that_is_new_enough(unpacked: Path, tmp_path: Path) -> None:
    old = python("3.9") or python("3.8")
    if old is None:
        pytest.skip("no Python 3.8 or 3.9 on this machine")
    plugin = [old, str(unpacked / "bin" / "main.py"), "holdfast", "--info"]
    done = run(plugin, tmp_path, path=str(tmp_path))
    assert done.returncode == 1
    assert "needs Python 3.14 or later; " in done.stderr
    (tmp_path / "python3.14").write_text("#!/bin/sh\nexit 127\n")  # as pyenv has it
    (tmp_path / "python3.14").chmod(0o755)
    (tmp_path / "python3.15").symlink_to(sys.executable)
    done = run(plugin, tmp_path, path=str(tmp_path))
    assert (done.returncode, done.stderr) == (0, "")


def test_a_command_finds_all_done_by_the_one_before(unpacked: Path, tmp_path: Path) -> None:
    """Nothing is unpacked, and no file of the plugin compiled again, whatever Python is told."""

    def run_once() -> dict[Path, int]:
        plugin = [str(unpacked / "bin" / "dcos-holdfast"), "holdfast", "pod", "restart", "--help"]
        assert run(plugin, tmp_path, PYTHONDONTWRITEBYTECODE="1").returncode == 0
        return {path: path.stat().st_mtime_ns for path in unpacked.rglob("*")}

    after_first = run_once()
    assert any(path.match("holdfast_cli/*/*.pyc") for path in after_first)
    assert run_once() == after_first
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("system", "program"),
    [("darwin", "bin/dcos-holdfast"), ("windows", "Scripts/dcos-holdfast.exe")],
)
def test_other_systems_have_all_that_reads_no_definition(
    built: Built, tmp_path: Path, system: str, program: str
) -> None:
    """The .exe is a launcher that starts Python with the file itself, a program to it."""
    folder = unpack(built[1][f"cli-{system}"].path, tmp_path / "plugin")
    assert not list(folder.rglob("*.so"))
    assert (folder / program).read_bytes()[:2] == {"darwin": b"#!", "windows": b"MZ"}[system]
    assert f'path = "{program}"' in (folder / "plugin.toml").read_text()
    plugin = [sys.executable, "-S", str(folder / program), "holdfast"]
    with answering() as router:
        router.body = b'["db-0"]'
        done = run([*plugin, "pod", "list"], tmp_path, DCOS_URL=router.url)
        assert (done.returncode, done.stdout, done.stderr) == (0, '["db-0"]\n', "")
        for command in (["validate"], ["plan", "preview"], ["service", "add"]):
            done = run([*plugin, *command, program], folder, DCOS_URL=router.url)
            assert done.returncode == 1
            assert done.stderr.startswith("Error: `dcos holdfast` can read a svc.yml on Linux with")
    assert {one.method for one in router.asked} == {"GET"}


def test_the_repository_is_served_as_cosmos_wants_it(served: Served) -> None:
    answer = requests.get(f"{served.url}/{served.repository.name}", timeout=10)
    kind, *parameters = answer.headers["Content-Type"].split(";")
    assert kind == "application/vnd.dcos.universe.repo+json"
    assert set(parameters) == {"charset=utf-8", "version=v4"}
    (definition,) = answer.json()["packages"]
    assert (definition["name"], definition["version"]) == ("holdfast", __version__)
    binaries = definition["resource"]["cli"]["binaries"]
    for system, binary in binaries.items():
        digest = served.files[f"cli-{system}"].sha256
        assert binary["x86-64"]["contentHash"] == [{"algo": "sha256", "value": digest}]
    commands = [binary["x86-64"]["url"] for binary in binaries.values()]
    for url in (*definition["resource"]["assets"]["uris"].values(), *commands):
        head = requests.head(url, timeout=10)
        assert head.status_code == 200, url
        assert int(head.headers["Content-Length"]) > 0
        assert "Transfer-Encoding" not in head.headers


def test_the_commands(served: Served, tmp_path: Path) -> None:
    """`render` with good and bad options, and `serve`, as processes."""
    module = [sys.executable, "-m", "holdfast_package"]
    path = os.pathsep.join([str(HERE), os.environ.get("PYTHONPATH", "")])
    render = [*module, "render", str(served.repository)]
    options = {"service": {"name": "db"}, "security": {"unprotected": True}}
    (tmp_path / "good.json").write_text(json.dumps(options))
    done = run([*render, "--options", "good.json", "--app-id", "/db"], tmp_path, PYTHONPATH=path)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["id"] == "/db"
    (tmp_path / "bad.json").write_text(json.dumps({**options, "service": {"nam": "db"}}))
    done = run([*render, "--options", "bad.json"], tmp_path, PYTHONPATH=path)
    assert done.returncode == 1
    assert done.stderr == "Error: bad.json:1: service.nam: unknown option; did you mean 'name'?\n"
    serve = subprocess.Popen(
        [*module, "serve", str(served.folder), "--host", "127.0.0.1", "--port", "0"],
        env={**os.environ, "PYTHONPATH": path, "PYTHONUNBUFFERED": "1"},
        stdout=subprocess.PIPE,
        text=True,
    )
    try:
        assert serve.stdout is not None
        line = serve.stdout.readline().split()
        assert line[:6] == ["dcos", "package", "repo", "add", "--index=0", "holdfast-local"]
        assert requests.get(line[6], timeout=10).status_code == 200
    finally:
        serve.terminate()
        assert serve.wait(timeout=10) == 0
