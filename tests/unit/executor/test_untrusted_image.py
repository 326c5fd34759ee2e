"""Before the starter gives up root, nothing of the image is loaded."""

import ast
import os
import shutil
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from holdfast_executor.containers import entry, lent_python, stored_config
from holdfast_executor.containers.entry import ImageEntry
from holdfast_executor.contract.entry import Entry
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.mounts import LENT, LENT_LOADER

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root changes its user")

OF_IMAGE = {
    "LD_AUDIT": "/note.so",
    "LD_LIBRARY_PATH": "/opt/lib",
    "LC_ALL": "de_DE.ISO-8859-1",
    "PYTHONEXECUTABLE": "/opt/bin/python",
}


@pytest.fixture
def image(tmp_path, monkeypatch):
    config = {"Env": [f"{name}={value}" for name, value in OF_IMAGE.items()]}
    monkeypatch.setattr(stored_config, "read_config", lambda *_: config)
    monkeypatch.setattr(entry, "_learned", {})
    launch = TaskLaunch("", {}, container={"mesos": {"image": {"docker": {"name": "db"}}}})
    plan = SimpleNamespace(launch=launch, environment={}, sandbox=str(tmp_path), mark="mark")
    made = ImageEntry(plan, Entry(user="1234", config={"Cmd": ["db"]}))
    assert made.learn() == ""
    return made


def test_only_the_program_gets_the_variables_that_load_files(image):
    start = image.command(["db"], {"LD_PRELOAD": "/of-check.so", "PORT": "1"})
    assert {name: value for name, value in start.environment.items() if value} == {
        "LC_ALL": "C",
        "PORT": "1",
    }
    assert set(OF_IMAGE) < set(start.environment), "the agent adds those that a launch lacks"
    order = ast.literal_eval(start.arguments[-2].rpartition("\nmain(**")[2][:-1])
    given_back = {name: value for name, value in order["withheld"].items() if value}
    assert given_back == {**OF_IMAGE, "LD_PRELOAD": "/of-check.so"}


def test_the_lent_folder_is_a_read_only_mount_until_the_task_ends(image, tmp_path):
    first = image.volumes[0]
    assert (first["container_path"], first["mode"]) == (LENT, "RO")
    image.close()
    assert os.listdir(tmp_path) == []


def test_the_lent_loader_ignores_the_preload_file_of_the_image(image):
    loader = Path(image.volumes[0]["source"]["host_path"]["path"], LENT_LOADER)
    script = 'mount -t tmpfs none /etc; echo /note.so > /etc/ld.so.preload; exec "$@"'

    def complaint(*words):
        command = ["unshare", "--mount", "sh", "-ec", script, "sh", *words]
        return subprocess.run(command, capture_output=True, text=True, check=True).stderr

    assert "/note.so" in complaint("/bin/true")
    assert complaint(loader, "/bin/true") == ""


@pytest.mark.skipif(not shutil.which("gcc"), reason="it builds a program with an RPATH")
def test_the_lent_loader_ignores_an_rpath(tmp_path):
    _, command = lent_python.lend(str(tmp_path / "lent"))
    options = command[1 : command.index(f"{LENT}/bin/python")]
    (tmp_path / "libc.so.6").write_text("a file of the image")
    build = ["gcc", "-xc", "-", "-o", tmp_path / "program"]
    build.append(f"-Wl,--disable-new-dtags,-rpath,{tmp_path}")
    subprocess.run(build, input=b"int main(void) { return 0; }", check=True)

    def complaint(*words):
        words = (tmp_path / "lent" / LENT_LOADER, *words, tmp_path / "program")
        return subprocess.run(words, capture_output=True, text=True, check=False).stderr

    assert f"{tmp_path}/libc.so.6" in complaint()
    assert complaint(*options) == ""
    assert f"{LENT}/lib/libc.so.6" in options[-1].split(":")


@pytest.mark.parametrize(("folder", "status"), [("root/inner", 0), (".", 1)])
def test_the_starter_runs_nothing_in_a_folder_outside_its_root(tmp_path, folder, status):
    (tmp_path / "root/inner").mkdir(parents=True)
    script = f"{entry.STARTER}\nos.chroot({str(tmp_path / 'root')!r})\nstay_in_container()"
    command = [sys.executable, "-c", script]
    done = subprocess.run(command, cwd=tmp_path / folder, capture_output=True, check=False)
    assert (done.returncode, b"WORKDIR is not in" in done.stderr) == (status, bool(status))
