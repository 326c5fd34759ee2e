"""`holdfast exec`, from the command line through the API to a real executor and back."""

import fcntl
import os
import pty
import select
import struct
import subprocess
import sys
import termios
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from holdfast.api.server import connections
from holdfast.api.server.sessions import Executors
from holdfast.mesos.channel import SENT, CallResult
from holdfast_executor.contract.launch import TaskLaunch
from tests import collecting
from tests.ports import free_port
from tests.unit.api.pictures import Source, pod, task, well
from tests.unit.api.serving import serving, single_app
from tests.unit.executor.fake_agent import FakeAgent, RunningExecutor, eventually

Holdfast = Callable[..., "subprocess.Popen[bytes]"]
SLEEP = TaskLaunch("echo up; exec sleep 81", {"GREETING": "hello"})


@pytest.fixture
def holdfast(agent: FakeAgent, executor: RunningExecutor) -> Iterator[Holdfast]:
    """Starts `holdfast exec etcd-0 ...`, whose task runs in the executor."""
    executor.launch(SLEEP)
    eventually(lambda: executor.read("stdout"), "the task is up")

    def call(message: Mapping[str, Any]) -> CallResult:
        agent.send({"type": "MESSAGE", "message": {"data": message["message"]["data"]}})
        return SENT

    port = free_port()
    launched = {"executor_id": {"value": "executor-1"}}
    instance = replace(pod(0, task(id="t1")), executor=launched)
    source = Source(replace(well(), pods={"etcd-0": instance}))
    app = single_app(source, executors=Executors(call, "localhost", port, False))
    started: list[subprocess.Popen[bytes]] = []

    def start(*arguments: str, **files: Any) -> subprocess.Popen[bytes]:
        command = [sys.executable, "-m", "holdfast_cli.main", "exec", "etcd-0", *arguments]
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        environment = {**os.environ, "HOLDFAST_URL": url, "TERM": "vt100"}
        started.append(subprocess.Popen(command, env=environment, **{**pipes, **files}))
        return started[-1]

    with serving(app, port=port) as url:
        yield start
        for each in started:
            each.kill()
            each.wait(10)


@pytest.mark.slow
def test_a_command_runs_where_the_task_does(holdfast: Holdfast, executor: RunningExecutor) -> None:
    script = "pwd; echo $GREETING; echo trouble >&2; exit 3"
    done = holdfast("--", "sh", "-c", script)
    out, err = done.communicate(timeout=20)
    assert out.decode() == f"{executor.sandbox}\nhello\n", err
    assert (err, done.returncode) == (b"trouble\n", 3)


def test_input_and_output_of_any_length(holdfast: Holdfast, tmp_path: Path) -> None:
    """More than all buffers on the way hold, in both directions at once."""
    sent = tmp_path / "sent"
    sent.write_bytes(os.urandom(3_000_000))
    with sent.open("rb") as stdin:
        done = holdfast("member", "--stdin", "--", "cat", stdin=stdin)
        out, err = done.communicate(timeout=30)
    assert (done.returncode, err) == (0, b"")
    assert out == sent.read_bytes()


@pytest.mark.slow
def test_a_program_that_is_not_there(holdfast: Holdfast) -> None:
    done = holdfast("--", "no-such-program")
    assert b"no-such-program" in done.communicate(timeout=20)[1]
    assert done.returncode == 5


class _Terminal:
    """A terminal that a person sits at."""

    def __init__(self) -> None:
        self.ours, self.theirs = pty.openpty()
        self.resize(24, 80)
        self.seen = b""

    def resize(self, rows: int, columns: int) -> None:
        fcntl.ioctl(self.ours, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def type(self, text: str) -> None:
        os.write(self.ours, text.encode())

    def shows(self, text: str) -> None:
        """Wait for the text after all that was waited for before."""
        deadline = time.monotonic() + 20
        while text.encode() not in self.seen:
            assert time.monotonic() < deadline, (text, self.seen)
            if select.select([self.ours], [], [], 0.1)[0]:
                self.seen += os.read(self.ours, 4096)
        self.seen = self.seen.partition(text.encode())[2]


def test_a_shell_on_a_terminal(holdfast: Holdfast) -> None:
    screen = _Terminal()
    mine = dict.fromkeys(("stdin", "stdout", "stderr"), screen.theirs)
    shell = holdfast("-it", "--", "sh", **mine)
    screen.type("stty size; echo $TERM\r")
    screen.shows("24 80")
    screen.shows("vt100")
    screen.resize(30, 100)
    shell.send_signal(28)  # SIGWINCH, which the kernel sends to who has it as controlling terminal
    screen.type("sleep 82; echo $?-$(stty size)\r")
    screen.shows("stty size)")
    time.sleep(0.3)
    screen.type("\x03")
    screen.type("echo after-$(stty size)\r")
    screen.shows("after-30 100")
    screen.type("exit 7\r")
    assert shell.wait(20) == 7


@pytest.mark.slow
def test_nothing_is_left_when_the_operator_leaves(
    holdfast: Holdfast, executor: RunningExecutor
) -> None:
    """Daemons of his in sessions of their own included; the task runs on."""
    before = collecting.some(executor.members(), "process of the task")
    command = holdfast("--", "sh", "-c", "setsid sleep 83 & echo up; sleep 84")
    assert command.stdout is not None
    assert command.stdout.readline() == b"up\n"
    command.kill()
    eventually(lambda: executor.members() == before, "only the task is left")


@pytest.mark.slow
def test_the_end_of_the_task_is_that_of_the_command(
    agent: FakeAgent, executor: RunningExecutor, holdfast: Holdfast
) -> None:
    """It does not use up the task's grace."""
    command = holdfast("--", "sh", "-c", "trap '' TERM HUP; echo up; while :; do sleep 0.1; done")
    assert command.stdout is not None
    assert command.stdout.readline() == b"up\n"
    began = time.monotonic()
    agent.kill("t1", grace=20)
    agent.status("TASK_KILLED")
    assert time.monotonic() - began < 10
    assert executor.wait() == 0
    assert command.wait(20) != 0
    assert executor.members() == []


@pytest.mark.slow
def test_a_command_may_take_its_time(holdfast: Holdfast, monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients that send requests slowly are cut off, those of an open session are not."""
    monkeypatch.setattr(connections, "LIMITS", dict.fromkeys(connections.LIMITS, 1.0))
    done = holdfast("--", "sh", "-c", "sleep 2; echo done")
    assert done.communicate(timeout=20) == (b"done\n", b"")
