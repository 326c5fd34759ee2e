"""pip installs Holdfast from sdist, wheel and git URL; each runs a service without a checkout."""

import os
import shutil
import subprocess
import sys
import venv
from pathlib import Path

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests import collecting
from tests.cluster.running_service import wait_until
from tests.guides import Terminal

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
PACKAGES = {
    "holdfast": "scheduler",
    "holdfast_executor": "executor",
    "holdfast_cli": "cli",
    "holdfast_playground": "playground",
}
# Nothing may lead to the checkout or its .venv.
OUTSIDE = {
    name: value
    for name, value in os.environ.items()
    if not name.startswith(("PYTHON", "HOLDFAST_", "VIRTUAL_ENV"))
}


def run(*command, cwd, env=OUTSIDE):
    done = subprocess.run(command, cwd=cwd, env=env, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def tracked(folder="."):
    """The files that git has below a folder, relative to it."""
    return collecting.matches(r"[^\0]+", run("git", "ls-files", "-z", cwd=ROOT / folder))


@pytest.fixture(scope="module")
def sources(tmp_path_factory):
    """What to give pip, by kind. All come from a new repository with the files as they are now."""
    folder = tmp_path_factory.mktemp("install")
    repository = folder / "repository"
    for name in tracked():
        (repository / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, repository / name, follow_symlinks=False)
    author = ("-c", "user.name=test", "-c", "user.email=test@example.org")
    run("git", "init", cwd=repository)
    run("git", "add", ".", cwd=repository)
    run("git", *author, "commit", "--no-gpg-sign", "--message", "All files", cwd=repository)
    # This builds the sdist, and then the wheel from it.
    run(sys.executable, "-m", "build", "--outdir", folder / "dist", cwd=repository)
    (sdist,) = collecting.files("dist/*.tar.gz", folder)
    (wheel,) = collecting.files("dist/*.whl", folder)
    return {"sdist": sdist, "wheel": wheel, "git": f"git+{repository.as_uri()}"}


@pytest.fixture(scope="module")
def one_agent(tmp_path_factory):
    with running(tmp_path_factory.mktemp("cluster"), ClusterSpec(agents=1)) as cluster:
        yield cluster


def test_the_guide_installs_the_command_line(sources, tmp_path):
    run("git", "clone", sources["git"].removeprefix("git+"), "checkout", cwd=tmp_path)
    with Terminal.alone(tmp_path / "checkout") as terminal:
        terminal.own["~"] = tmp_path
        terminal.variables["PIP_CONSTRAINT"] = str(ROOT / "constraints.txt")
        terminal.paste("installing", "pip install")
        assert terminal.run("command -v holdfast") == f"{tmp_path}/holdfast-venv/bin/holdfast\n"
        assert "postgres" in terminal.run("holdfast run")


@pytest.mark.parametrize("kind", ["sdist", "wheel", "git"])
def test_what_pip_installs_is_whole_and_runs_a_service(kind, sources, one_agent, tmp_path):
    venv.create(tmp_path / "venv")
    programs = tmp_path / "venv" / "bin"
    pip = (sys.executable, "-m", "pip", "--python", programs / "python", "install", "--no-compile")
    run(*pip, "--constraint", ROOT / "constraints.txt", sources[kind], cwd=tmp_path)

    (installed,) = collecting.files("venv/lib/*/site-packages", tmp_path)
    expected = [f"holdfast/ready_made/services/{name}" for name in tracked("services")]
    for package, folder in PACKAGES.items():
        expected += [f"{package}/{name}" for name in tracked(f"{folder}/{package}")]
    missing = [name for name in expected if not (installed / name).exists()]
    assert sorted(missing) == ["holdfast/core/README.md", "holdfast/engine/README.md"]

    host = one_agent.zookeeper_address.split(":")[0]
    name = f"from-{kind}"
    env = {**OUTSIDE, "FRAMEWORK_ZOOKEEPER": one_agent.zookeeper_address, "FRAMEWORK_NAME": name}
    command = [programs / "holdfast-scheduler", "hello-world", "--host", host, "--port", "8080"]
    log = tmp_path / "scheduler.log"
    with log.open("w") as stream:
        scheduler = subprocess.Popen(command, cwd=tmp_path, env=env, stderr=stream)
    try:
        wait_until("it leads", lambda: scheduler.poll() or "subscribed" in log.read_text())
        assert scheduler.poll() is None, log.read_text()
        holdfast = (programs / "holdfast", "--url", f"http://{host}:8080")
        run(*holdfast, "plan", "show", "deploy", "--watch", "--timeout", "120", cwd=tmp_path)
        (output,) = collecting.on_agents(one_agent, f"volumes/roles/{name}-role/*/output")
        assert output.read_text()
    finally:
        scheduler.terminate()
        scheduler.wait(timeout=30)
