"""Before the starter gives up root, nothing of the image is loaded."""

import ast
import os
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from holdfast_executor.containers import entry, stored_config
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
