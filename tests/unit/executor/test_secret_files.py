"""Secrets in the sandbox of a real executor process, and in its variables."""

import os
import resource
import signal
from collections.abc import Callable
from pathlib import Path

import pytest

from holdfast_executor import bootstrap
from holdfast_executor.contract.confidential import Certificate, Secret
from holdfast_executor.contract.launch import ConfigTemplate, RLimit, TaskLaunch
from tests.unit.executor.fake_agent import FakeAgent, RunningExecutor
from tests.unit.executor.test_volume_locks import RESOURCES


def test_files_are_private_and_gone_at_the_end(agent: FakeAgent, executor: RunningExecutor) -> None:
    secrets = (
        Secret("db/password", variable="PASSWORD", content=b"hidden"),
        Secret("db/key", file="etc/deep/key", content=b"\x00\xff"),
    )
    command = "stat -c %a etc/deep/key app.conf && od -An -tx1 etc/deep/key && cat app.conf"
    template = ConfigTemplate("app", "p={{PASSWORD}}", "app.conf")
    executor.launch(TaskLaunch(command, {}, templates=(template,), secrets=secrets))
    assert executor.wait() == 0
    assert executor.read("stdout").split() == ["600", "600", "00", "ff", "p=hidden"]
    assert not (executor.sandbox / "etc" / "deep" / "key").exists()
    assert not (executor.sandbox / "app.conf").exists()
    assert "hidden" not in executor.read("stderr")


def test_what_is_rendered_with_secrets_stays_on_a_volume_alone(
    agent: FakeAgent, executor: RunningExecutor, tmp_path: Path
) -> None:
    agent.resources = RESOURCES
    (tmp_path / "volume").mkdir()
    (executor.sandbox / "data").symlink_to(tmp_path / "volume")
    secret = Secret("password", variable="PASSWORD", content=b"hidden")
    template = ConfigTemplate("app", "p={{PASSWORD}}", "etc/app.conf")
    on_volume = ConfigTemplate("on-volume", "p={{PASSWORD}}", "data/etc/app.conf")
    executor.launch(
        TaskLaunch(
            "./bootstrap && mkdir app && cd app && ../bootstrap && cat etc/app.conf",
            {
                "CONFIG_TEMPLATE_APP": "config-templates/app,etc/app.conf",
                "CONFIG_TEMPLATE_ON_VOLUME": "config-templates/on-volume,data/etc/app.conf",
            },
            templates=(template, on_volume),
            secrets=(secret,),
        )
    )
    assert executor.wait() == 0
    assert executor.read("stdout") == "p=hidden"
    assert not (executor.sandbox / "etc" / "app.conf").exists()
    assert not (executor.sandbox / "app" / "etc" / "app.conf").exists()
    assert (tmp_path / "volume" / "etc" / "app.conf").read_text() == "p=hidden"


@pytest.mark.parametrize(
    ("secrets", "limits", "allowed"),
    [
        ((), (), "3"),
        ((Secret("key", file="key", content=b"hidden"),), (), "0"),
        (
            (Secret("key", file="key", content=b"hidden"),),
            (RLimit("RLIMIT_CORE", 1024, 1024),),
            "2",
        ),
    ],
)
def test_a_task_with_secrets_dumps_no_core_unless_asked_to(
    executor: RunningExecutor,
    secrets: tuple[Secret, ...],
    limits: tuple[RLimit, ...],
    allowed: str,
) -> None:
    """A dump would have them, and stay in the sandbox."""
    hard = resource.getrlimit(resource.RLIMIT_CORE)[1]
    resource.prlimit(executor.process.pid, resource.RLIMIT_CORE, (3 * 512, hard))
    executor.launch(TaskLaunch("ulimit -c", {}, secrets=secrets, rlimits=limits))
    assert executor.wait() == 0
    assert executor.read("stdout").strip() == allowed


def test_the_executor_dumps_no_core(agent: FakeAgent, executor: RunningExecutor) -> None:
    executor.launch("exec sleep 100")
    agent.status("TASK_RUNNING")
    _, hard = resource.getrlimit(resource.RLIMIT_CORE)
    resource.prlimit(executor.process.pid, resource.RLIMIT_CORE, (hard, hard))
    executor.process.send_signal(signal.SIGSEGV)
    _, status = os.waitpid(executor.process.pid, 0)
    assert os.WTERMSIG(status) == signal.SIGSEGV
    assert not os.WCOREDUMP(status)


def test_what_is_rendered_without_secrets_stays(executor: RunningExecutor) -> None:
    template = ConfigTemplate("app", "a={{A}}", "app.conf")
    executor.launch(TaskLaunch("true", {"A": "1"}, templates=(template,)))
    assert executor.wait() == 0
    assert executor.read("app.conf") == "a=1"


def test_a_file_takes_the_place_of_a_former_one(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    (executor.sandbox / "key").write_text("old")
    (executor.sandbox / "key").chmod(0o644)
    secret = Secret("key", file="key", content=b"new")
    executor.launch(TaskLaunch("cat key && stat -c %a key", {}, secrets=(secret,)))
    assert executor.wait() == 0
    assert executor.read("stdout") == "new600\n"


def test_a_file_may_not_leave_the_sandbox(agent: FakeAgent, executor: RunningExecutor) -> None:
    secret = Secret("key", file="../key", content=b"hidden")
    executor.launch(TaskLaunch("true", {}, secrets=(secret,)))
    message = agent.status("TASK_FAILED")["message"]
    assert message.startswith("secret key: cannot write ../key:")
    assert "hidden" not in message
    assert not (executor.sandbox.parent / "key").exists()


def test_what_was_not_filled_in_does_not_start(agent: FakeAgent, executor: RunningExecutor) -> None:
    certificate = Certificate("node", "TLS", "n", (), 0.0)
    launch = TaskLaunch("true", {}, secrets=(Secret("a"),), certificates=(certificate,))
    executor.launch(launch)
    message = agent.status("TASK_ERROR")["message"]
    assert message == "the scheduler sent no value for a, certificate node"


def test_an_agent_that_ignores_references_is_noticed(
    agent: FakeAgent, start_executor: Callable[..., RunningExecutor]
) -> None:
    executor = start_executor(
        HOLDFAST_SECRET_VARIABLES="A,B", HOLDFAST_SECRET_FILES="etc/key,there", A="1"
    )
    (executor.sandbox / "there").touch()
    executor.launch(TaskLaunch("true", {}))
    message = agent.status("TASK_FAILED")["message"]
    assert "variable B, file etc/key" in message


def test_values_are_not_shown() -> None:
    launch = TaskLaunch("true", {}, secrets=(Secret("a", "A", "f", b"s3cret"),))
    assert "s3cret" not in repr(launch)
    assert "Secret('a', 'A', 'f', <hidden>)" in repr(launch)
    environment = {"PLAIN": "x", "PIN": "s3cret", "HOLDFAST_SECRET_VARIABLES": "PIN"}
    for insecure in (False, True):
        lines = bootstrap.printable(environment, insecure)
        assert lines == ["HOLDFAST_SECRET_VARIABLES=PIN", "PIN=********", "PLAIN=x"]
