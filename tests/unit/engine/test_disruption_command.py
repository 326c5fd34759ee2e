"""The command of a disruption check: what it is told, and what is made of how it ends."""

import json
import os
import signal
import threading
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from holdfast.core.effects import AskDisruption
from holdfast.core.events import DisruptionAnswered
from holdfast.engine import command as run_by
from holdfast.engine.command import MAX_OUTPUT_BYTES
from holdfast.engine.disruption_command import MAX_REASON_LENGTH, check_by_command
from holdfast.service.disruption_model import DisruptionCheck
from tests.unit.containing import containing
from tests.unit.service.admission.allowing import allowing

QUESTION = {"service": "db", "pod": "db-0", "tasks": ["node"], "action": "restart", "reason": "x"}
VARIABLES = {"POD_INSTANCE": "db-0", "DISRUPTION_ACTION": "restart"}
LONG = "sleep 100000"


def ask(
    command: str, seconds: float = 20.0, stopped: threading.Event | None = None
) -> DisruptionAnswered:
    question = AskDisruption("q1", "db", DisruptionCheck(command=command), QUESTION, VARIABLES)
    return check_by_command(question, allowing(command), stopped or threading.Event(), seconds)


def is_running(pid: int) -> bool:
    """Whether there is such a process, and it is no zombie."""
    try:
        status = Path(f"/proc/{pid}/stat").read_text()
    except FileNotFoundError:
        return False
    return status.rpartition(")")[2].split()[0] not in "ZX"


def wait_until(what: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 10
    while not what():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def pid_in(file: Path) -> int:
    wait_until(lambda: file.exists() and file.read_text().endswith("\n"))
    return int(file.read_text())


def test_it_is_told_all_and_may_say_yes(tmp_path: Path) -> None:
    told, named = tmp_path / "told", tmp_path / "named"
    answer = ask(f'cat > {told}; echo "$POD_INSTANCE $DISRUPTION_ACTION" > {named}; echo fine')
    assert answer == DisruptionAnswered("q1", "db", True)
    assert json.loads(told.read_text()) == QUESTION
    assert named.read_text() == "db-0 restart\n"


@pytest.mark.parametrize(
    ("command", "reason"),
    [
        ("echo looking; echo no quorum >&2; echo; exit 1", "no quorum"),
        ("printf 'no quorum'; exit 3", "no quorum"),
        ("exit 3", "its command ended with exit code 3 and no output"),
        ("echo oh; kill -TERM $$", "its command was ended by SIGTERM; its last output: oh"),
        ("kill -40 $$", "its command was ended by signal 40"),
        ("exec >&- 2>&-; sleep 0.2; exit 4", "its command ended with exit code 4"),
        (f"({LONG}) & echo no quorum; exit 1", "no quorum"),
    ],
)
def test_another_exit_is_a_no_for_what_it_said_last(command: str, reason: str) -> None:
    began = time.monotonic()
    answer = ask(command)
    assert not answer.allowed
    assert answer.reason.startswith(reason)
    assert time.monotonic() - began < 15, "what it left running is not waited for"


def test_what_is_not_found_is_a_no() -> None:
    answer = ask("no-such-program --now")
    assert not answer.allowed
    assert "no-such-program" in answer.reason


def test_too_late_is_a_no_and_nothing_of_its_group_is_left(tmp_path: Path) -> None:
    child, grandchild = tmp_path / "child", tmp_path / "grandchild"
    answer = ask(
        f"trap '' TERM; echo $$ > {child}; sh -c 'echo $$ > {grandchild}; {LONG}; :' &"
        f" echo waiting; {LONG}; exit 0",
        seconds=1.0,
    )
    assert not answer.allowed
    assert answer.reason == containing("killed", "1 s; its last output: waiting")
    assert not is_running(pid_in(child))
    left = pid_in(grandchild)
    wait_until(lambda: not is_running(left))


def test_what_a_yes_leaves_running_is_killed(tmp_path: Path) -> None:
    left = tmp_path / "left"
    assert ask(f"({LONG}) & echo $! > {left}").allowed
    pid = pid_in(left)
    wait_until(lambda: not is_running(pid))


def test_once_the_scheduler_stops_it_is_killed(tmp_path: Path) -> None:
    stopped, file = threading.Event(), tmp_path / "pid"
    answers: list[DisruptionAnswered] = []
    thread = threading.Thread(
        target=lambda: answers.append(ask(f"echo $$ > {file}; exec {LONG}", 60.0, stopped))
    )
    thread.start()
    pid = pid_in(file)
    stopped.set()
    thread.join(10)
    assert not is_running(pid)
    assert [answer.allowed for answer in answers] == [False]


def test_of_much_output_the_end_is_kept() -> None:
    size = 50 * MAX_OUTPUT_BYTES
    answer = ask(f"head -c {size} /dev/zero | tr '\\0' a; echo; echo no quorum; exit 1")
    assert answer.reason == "no quorum"
    answer = ask(f"head -c {size} /dev/zero | tr '\\0' a; exit 1")
    assert answer.reason == "a" * MAX_REASON_LENGTH


def test_a_command_that_takes_no_input_is_no_fault() -> None:
    huge = {**QUESTION, "reason": "x" * 4 * MAX_OUTPUT_BYTES}
    question = AskDisruption("q1", "db", DisruptionCheck(command="exit 0"), huge, VARIABLES)
    assert check_by_command(question, allowing("exit 0"), threading.Event()).allowed


def test_nothing_else_of_the_scheduler_is_in_its_environment(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("SERVICE_SECRET", "hidden")
    monkeypatch.setenv("LANG", "C.UTF-8")
    file = tmp_path / "environment"
    assert ask(f"cat /proc/self/environ > {file}").allowed
    given = dict(item.split("=", 1) for item in file.read_text().rstrip("\0").split("\0"))
    # PWD, OLDPWD, _ and SHLVL are what shells set themselves.
    assert given.keys() - {"PWD", "OLDPWD", "_", "SHLVL"} <= {"HOME", "LANG", "PATH"} | (
        VARIABLES.keys()
    )
    assert given["LANG"] == "C.UTF-8"
    assert given["PATH"] == os.environ["PATH"]


def test_a_command_that_waits_for_permission_is_a_no(tmp_path: Path) -> None:
    command = f"touch {tmp_path}/ran"
    question = AskDisruption("q1", "db", DisruptionCheck(command=command), QUESTION, VARIABLES)
    answer = check_by_command(question, allowing("true"), threading.Event())
    assert not answer.allowed
    assert answer.reason.endswith(f"--allow-command '{command}'")
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(
    "name",
    ["PATH", "HOME", "ENV", "BASH_ENV", "IFS", "LD_PRELOAD", "LD_0_PORT_A", "GIT_CONFIG_COUNT"],
)
def test_a_definition_sets_no_variable_that_controls_programs(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv(name, raising=False)
    given = run_by.environment({name: "chosen", "GIT_0_PORT_SSH": "22"})
    assert given.get(name) != "chosen"
    assert given["GIT_0_PORT_SSH"] == "22"


@pytest.mark.parametrize("value", ["$(touch F)", "`touch F`", "a; touch F", "a\ntouch F", "a > F"])
def test_a_value_runs_nothing_in_a_second_shell(value: str, tmp_path: Path) -> None:
    command = 'sh -c "echo $DISRUPTION_REASON"'
    variables = {"DISRUPTION_REASON": value.replace("F", f"{tmp_path}/ran")}
    question = AskDisruption("q1", "db", DisruptionCheck(command=command), QUESTION, variables)
    assert check_by_command(question, allowing(command), threading.Event()).allowed
    assert not (tmp_path / "ran").exists()


def test_addresses_and_names_are_passed_as_they_are() -> None:
    variables = {"ADDRESSES": "10.0.0.5:80,[fd00::1]:80", "FRAMEWORK_NAME": "/team/my-db_1"}
    assert variables.items() <= run_by.environment(variables).items()


def test_no_file_of_the_scheduler_is_open_in_it(tmp_path: Path) -> None:
    file = tmp_path / "open"
    secret = tmp_path / "secret"
    secret.write_text("hidden")
    with secret.open() as held:
        os.set_inheritable(held.fileno(), True)
        assert ask(f"ls -l /proc/$$/fd > {file}").allowed
    assert "secret" not in file.read_text()


def test_a_missing_shell_is_a_no(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(run_by, "SHELL", "/no/such/shell")
    answer = ask("exit 0")
    assert not answer.allowed
    assert "its command cannot run: [Errno 2]" in answer.reason


def test_what_no_system_takes_is_a_no() -> None:
    answer = ask("exit 0 # \0")
    assert not answer.allowed
    assert "its command cannot run: embedded null byte" in answer.reason


def test_one_that_does_not_go_is_a_no(monkeypatch: pytest.MonkeyPatch) -> None:
    kill = os.killpg
    monkeypatch.setattr(os, "killpg", lambda group, number: groups.append(group))
    monkeypatch.setattr(run_by, "KILLED_SECONDS", 0.1)
    groups: list[int] = []
    try:
        answer = ask(LONG, seconds=0.1)
    finally:
        for group in groups:
            kill(group, signal.SIGKILL)
            os.waitpid(group, 0)
    assert not answer.allowed
    assert answer.reason == containing("killed but did not end")
