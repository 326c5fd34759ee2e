"""A real executor puts in place what an agent fetched, and writes to no volume by accident."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from holdfast_executor.contract import FETCHED_FOLDER
from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.launch import ConfigTemplate, TaskLaunch
from tests.unit.containing import containing
from tests.unit.executor.fake_agent import FakeAgent, RunningExecutor, eventually
from tests.unit.executor.test_unpack import Members, tar
from tests.unit.executor.test_volume_locks import RESOURCES

pytestmark = pytest.mark.slow

Start = Callable[..., RunningExecutor]


@pytest.fixture
def start(agent: FakeAgent, start_executor: Start) -> Start:
    """Starts an executor with a volume `data`, which has rows, and what was fetched."""
    agent.resources = RESOURCES

    def begin(*archives: Members) -> RunningExecutor:
        def before(sandbox: Path) -> None:
            (sandbox / "data").mkdir()
            (sandbox / "data/rows").write_text("136000")
            for number, members in enumerate(archives):
                folder = sandbox / FETCHED_FOLDER / str(number)
                folder.mkdir(parents=True)
                tar(folder / f"{number}.tgz", members)

        return start_executor(before=before)

    return begin


def test_tasks_start_once_all_is_in_place(agent: FakeAgent, start: Start) -> None:
    executor = start({"app/run": "echo ran", "data/rows": "0"}, {"bootstrap": "own"})
    executor.launch("sh app/run; echo $(cat bootstrap) $(cat data/rows)", "t1")
    executor.launch("sh app/run", "t2")
    assert executor.wait() == 0
    assert sorted(executor.read("stdout").splitlines()) == ["own 136000", "ran", "ran"]
    assert "0.tgz: data/rows not unpacked" in executor.read("stderr")
    assert agent.states("t2")[-1] == "TASK_FINISHED"


def test_what_cannot_be_unpacked_fails_the_task(agent: FakeAgent, start_executor: Start) -> None:
    def before(sandbox: Path) -> None:
        (sandbox / FETCHED_FOLDER / "0").mkdir(parents=True)
        (sandbox / FETCHED_FOLDER / "0" / "app.tgz").write_text("<html>")

    executor = start_executor(before=before)
    executor.launch("true")
    failed = agent.status("TASK_FAILED")
    assert failed["message"] == containing("app.tgz is not an archive")
    assert executor.wait() == 0


def test_a_task_can_be_killed_meanwhile(agent: FakeAgent, start_executor: Start) -> None:
    def before(sandbox: Path) -> None:
        (sandbox / FETCHED_FOLDER / "0").mkdir(parents=True)
        os.mkfifo(sandbox / FETCHED_FOLDER / "0" / "never.gz")  # nobody ever writes to it

    executor = start_executor(before=before)
    executor.launch("true")
    assert agent.status("TASK_STARTING")["message"] == containing("unpacking")
    agent.kill("t1")
    killed = agent.status("TASK_KILLED")
    assert killed["message"] == containing("killed while waiting for fetched files")
    assert executor.wait() == 0
    eventually(lambda: not executor.members(), "nothing is left")


CONFIG = ConfigTemplate("app", "new", "conf/rows")


def test_a_config_file_follows_no_link_to_a_volume(agent: FakeAgent, start: Start) -> None:
    executor = start({"conf": ("->", "data")})
    executor.launch(TaskLaunch("true", {}, (CONFIG,)))
    failed = agent.status("TASK_FAILED")["message"]
    assert failed.startswith("config app: a link leads from conf/rows to volume data")
    assert executor.read("data/rows") == "136000"


def test_a_config_file_that_names_the_volume_is_meant(agent: FakeAgent, start: Start) -> None:
    executor = start()
    executor.launch(TaskLaunch("cat data/conf", {}, (ConfigTemplate("app", "new", "data/conf"),)))
    assert executor.wait() == 0
    assert executor.read("stdout") == "new"


def test_no_secret_is_written_to_a_volume(agent: FakeAgent, start: Start) -> None:
    executor = start({"tls": ("->", "data")})
    secret = Secret("db/key", "", "tls/rows", b"s3cret")
    executor.launch(TaskLaunch("true", {}, secrets=(secret,)))
    failed = agent.status("TASK_FAILED")["message"]
    assert "it would be on volume data" in failed
    assert executor.wait() == 0
    assert executor.read("data/rows") == "136000"


def test_bootstrap_called_on_a_volume_writes_to_the_sandbox(agent: FakeAgent, start: Start) -> None:
    executor = start()
    environment = {"CONFIG_TEMPLATE_APP": "config-templates/app,rows"}
    template = ConfigTemplate("app", "new", "rows")
    command = "cd data && ../bootstrap -print-env=false"
    executor.launch(TaskLaunch(command, environment, (template,)))
    assert executor.wait() == 0
    assert (executor.read("data/rows"), executor.read("rows")) == ("136000", "new")
    assert "not to volume data" in executor.read("stderr")
