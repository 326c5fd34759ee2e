"""A real executor process against a fake agent: how tasks start, run and end."""

import base64
import os
import re
import resource
import socket
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from holdfast.mesos.status_signs import Sign, signs_in
from holdfast_executor import templates
from holdfast_executor.contract.causes import PORT_IN_USE, Causes
from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.launch import ConfigTemplate, Hook, RLimit, TaskLaunch
from holdfast_executor.process import _set_limit, describe_exit
from holdfast_executor.volumes.paths import Volumes
from tests.unit.containing import containing
from tests.unit.executor.fake_agent import FakeAgent, RunningExecutor, eventually, task_info


def check(command: str, **fields: float) -> dict[str, object]:
    timing = {"delay_seconds": 0.0, "interval_seconds": 0.05, "timeout_seconds": 5.0, **fields}
    return {"type": "COMMAND", "command": {"value": command}, **timing}


def readiness(command: str, **fields: float) -> dict[str, object]:
    found = check(command, **fields)
    return {**found, "command": {"command": found["command"]}}


def is_alive(pid: int) -> bool:
    try:
        return b") Z " not in Path(f"/proc/{pid}/stat").read_bytes()
    except OSError:
        return False


def pid_in(executor: RunningExecutor, name: str) -> int:
    return int(eventually(lambda: executor.read(name).strip(), f"a process id in {name}"))


def test_a_task_runs_and_finishes_and_the_executor_exits(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    executor.launch("echo hello; pwd")
    assert executor.wait() == 0
    assert agent.states() == ["TASK_RUNNING", "TASK_FINISHED"]
    assert executor.read("stdout") == f"hello\n{executor.sandbox}\n"
    running = agent.updates[0]
    assert running["source"] == "SOURCE_EXECUTOR"
    assert running["executor_id"] == {"value": "executor-1"}
    assert len(base64.b64decode(running["uuid"])) == 16
    assert abs(running["timestamp"] - time.time()) < 60
    assert "check_status" not in running
    assert set(agent.paths) == {"/slave(1)/api/v1/executor"}


def test_a_failing_task_tells_exit_code_and_last_line(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    executor.launch("echo starting >&2; echo 'cannot open data' >&2; exit 3")
    assert agent.status("TASK_FAILED")["message"] == "exit code 3: cannot open data"
    assert executor.wait() == 0


def test_signals_have_their_names_also_as_shells_tell_them() -> None:
    assert describe_exit(1) == "exit code 1"
    assert describe_exit(-9) == "killed by signal SIGKILL"
    assert describe_exit(139) == "exit code 139 (SIGSEGV)"
    assert describe_exit(255) == "exit code 255"


@pytest.mark.skipif(not Path("/bin/bash").exists(), reason="there is no bash")
def test_commands_may_use_what_only_bash_has(agent: FakeAgent, executor: RunningExecutor) -> None:
    (executor.sandbox / "names").write_text("names=(a b c)")
    executor.launch('source ./names; if [[ ${#names[@]} == 3 ]]; then echo "${names[2]} $0"; fi')
    assert executor.wait() == 0
    assert executor.read("stdout") == "c /bin/sh\n"


def test_a_server_in_the_background_is_named(agent: FakeAgent, executor: RunningExecutor) -> None:
    executor.launch("sleep 1000 & until grep -q sleep /proc/$!/comm; do :; done")
    message = agent.status("TASK_FINISHED")["message"]
    assert re.match(r"exit code 0; it left sleep \(process \d+\) running", message)


def test_who_uses_the_port_of_a_task_is_named(agent: FakeAgent, executor: RunningExecutor) -> None:
    with socket.create_server(("127.0.0.1", 0)) as foreign:
        port = foreign.getsockname()[1]
        ports = {
            "name": "ports",
            "type": "RANGES",
            "ranges": {"range": [{"begin": port, "end": port}]},
        }
        executor.launch("echo 'in use' >&2; exit 1", resources=[ports])
        status = agent.status("TASK_FAILED")
        assert status["labels"] == Causes((PORT_IN_USE,)).labels()
        assert status["message"] == (
            f"exit code 1: port {port} is used by {Path('/proc/self/comm').read_text().strip()}"
            f" (process {os.getpid()}): in use"
        )


def test_a_task_that_dies_of_a_signal_tells_its_name(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    executor.launch("kill -SEGV $$")
    assert agent.status("TASK_FAILED")["message"] == "killed by signal SIGSEGV"


def test_a_task_sees_its_own_environment_and_nothing_of_the_executor(
    agent: FakeAgent, start_executor: Callable[..., RunningExecutor]
) -> None:
    executor = start_executor(
        MESOS_EXECUTOR_AUTHENTICATION_TOKEN="s3cret",
        LIBPROCESS_IP="10.9.8.7",
        LIBPROCESS_PORT="0",
        MESOS_CONTAINERIZER_X="1",
        PYTHONUNBUFFERED="1",
        FROM_EXECUTOR="kept",
        OVERRIDDEN="old",
    )
    executor.launch(TaskLaunch("env", {"GREETING": "hello world", "OVERRIDDEN": "new"}))
    assert executor.wait() == 0
    seen = dict(line.partition("=")[::2] for line in executor.read("stdout").splitlines())
    assert seen["GREETING"] == "hello world"
    assert seen["FROM_EXECUTOR"] == "kept"
    assert seen["OVERRIDDEN"] == "new"
    assert seen["MESOS_SANDBOX"] == str(executor.sandbox)
    assert seen["MESOS_TASK_ID"] == "t1"
    assert seen["MESOS_CONTAINER_IP"] == "10.9.8.7"
    assert seen.pop("LIBPROCESS_IP") == "10.9.8.7"
    hidden = ("LIBPROCESS_", "MESOS_CONTAINERIZER_", "PYTHON", "MESOS_EXECUTOR_AUTH")
    assert [name for name in seen if name.startswith(hidden)] == []
    assert all(h["Authorization"] == "Bearer s3cret" for h in agent.headers)


def test_output_of_named_tasks_goes_to_files_of_their_own(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    first = TaskLaunch("echo one; echo warn >&2", {}, output="server")
    tasks = [task_info(first), task_info(TaskLaunch("echo two", {}, output="sidecar"), "t2")]
    agent.send({"type": "LAUNCH_GROUP", "launch_group": {"task_group": {"tasks": tasks}}})
    assert executor.wait() == 0
    assert executor.read("server.stdout") == "one\n"
    assert executor.read("server.stderr") == "warn\n"
    assert executor.read("sidecar.stdout") == "two\n"
    assert agent.states("t1") == agent.states("t2") == ["TASK_RUNNING", "TASK_FINISHED"]


# Config templates and bootstrap


def test_config_templates_are_rendered_before_the_command(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    template = ConfigTemplate("main", "port={{PORT}}\nhost={{HOST}}\n", "conf/deep/main.cfg")
    executor.launch(
        TaskLaunch(
            "cat conf/deep/main.cfg && cat config-templates/main",
            {"PORT": "9042"},
            templates=(template,),
        )
    )
    assert executor.wait() == 0
    assert executor.read("stdout") == "port=9042\nhost=\n" + template.content
    assert "no value: HOST" in executor.read("stderr")


@pytest.mark.parametrize("call", ["./bootstrap", '"$MESOS_SANDBOX"/bootstrap -resolve=false'])
def test_a_command_may_make_the_folder_of_a_config_template(
    agent: FakeAgent, executor: RunningExecutor, call: str
) -> None:
    launch = TaskLaunch(
        f"set -e; mkdir conf; {call} 2>/dev/null; cat conf/main.cfg",
        {"PORT": "9042", "CONFIG_TEMPLATE_MAIN": "config-templates/main,conf/main.cfg"},
        templates=(ConfigTemplate("main", "port={{PORT}}", "conf/main.cfg"),),
    )
    executor.launch(launch)
    assert executor.wait() == 0
    assert executor.read("stdout") == "port=9042"


@pytest.mark.parametrize(
    "command",
    [
        "cat main.cfg",
        "./bootstrap -template=false 2>/dev/null; cat main.cfg",
        "./bootstrap --get-task-ip >/dev/null; cat main.cfg",
        "./bootstrap.sh 2>/dev/null; cat main.cfg",
    ],
)
def test_other_commands_find_their_config_templates_rendered(
    agent: FakeAgent, executor: RunningExecutor, command: str
) -> None:
    templates = (ConfigTemplate("main", "port={{PORT}}", "main.cfg"),)
    executor.launch(TaskLaunch(command, {"PORT": "9042"}, templates=templates))
    assert executor.wait() == 0
    assert executor.read("stdout") == "port=9042"


def test_a_file_that_is_not_to_be_rendered_stays_as_it_is(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    text = "{{PORT}}\r\n{{#each x}}\r{{\n"
    launch = TaskLaunch(
        "./bootstrap -print-env=false && cat main",
        {"PORT": "9042"},
        templates=(ConfigTemplate("main", text, "main", render=False),),
    )
    executor.launch(launch)
    assert executor.wait() == 0
    assert (executor.sandbox / "stdout").read_bytes() == text.encode()


def test_a_secret_that_is_no_utf_8_is_rendered_as_it_is(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    launch = TaskLaunch(
        "./bootstrap 2>/dev/null; cat main.cfg",
        {"CONFIG_TEMPLATE_MAIN": "config-templates/main,main.cfg"},
        templates=(ConfigTemplate("main", "{{PASSWORD}}", "main.cfg"),),
        secrets=(Secret("a", variable="PASSWORD", content=b"gr\xfcn"),),
    )
    executor.launch(launch)
    assert executor.wait() == 0
    assert (executor.sandbox / "stdout").read_bytes() == b"gr\xfcn"


def test_a_config_template_may_leave_the_sandbox(
    agent: FakeAgent, executor: RunningExecutor, tmp_path: Path
) -> None:
    elsewhere = tmp_path / "etc" / "app.conf"
    launch = TaskLaunch(
        "cat ../beside/main.conf",
        {"A": "1"},
        templates=(
            ConfigTemplate("main", "a={{A}}", "../beside/main.conf"),
            ConfigTemplate("other", "b", str(elsewhere)),
        ),
    )
    executor.launch(launch)
    assert executor.wait() == 0
    assert executor.read("stdout") == "a=1"
    assert elsewhere.read_text() == "b"


def test_a_config_file_of_several_tasks_is_written_once(tmp_path: Path) -> None:
    """The hook imported a program while the next task's copy of it was written, and failed."""
    file = tmp_path / "program.py"

    def write(content: str) -> None:
        files = [ConfigTemplate("program", content, "program.py", render=False)]
        templates.write(str(tmp_path), files, {}, Volumes(str(tmp_path), []))

    write("first, and longer")
    os.utime(file, (0, 0))
    write("first, and longer")
    assert file.stat().st_mtime == 0
    write("second")
    assert file.read_text() == "second"


def test_a_config_template_that_cannot_be_written_fails_the_task(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    launch = TaskLaunch("true", {}, templates=(ConfigTemplate("main", "x", "/dev/null/evil"),))
    executor.launch(launch)
    message = agent.status("TASK_FAILED")["message"]
    assert "config main: cannot write /dev/null/evil" in message
    assert agent.states() == ["TASK_FAILED"]


def test_bootstrap_works_in_a_command(agent: FakeAgent, executor: RunningExecutor) -> None:
    executor.launch(
        TaskLaunch(
            "mkdir config-templates && echo 'a={{A}}' > config-templates/x"
            " && ./bootstrap -print-env=false --resolve=false && cat out/x.cfg"
            " && ./bootstrap -get-task-ip",
            {"A": "1", "CONFIG_TEMPLATE_X": "config-templates/x,out/x.cfg"},
        )
    )
    assert executor.wait() == 0
    assert executor.read("stdout") == "a=1\n127.0.0.1"


# Limits


def test_rlimits_are_set(agent: FakeAgent, executor: RunningExecutor) -> None:
    limit = RLimit("RLIMIT_NOFILE", 256, 512)
    executor.launch(TaskLaunch("ulimit -Sn; ulimit -Hn", {}, rlimits=(limit,)))
    assert executor.wait() == 0
    assert executor.read("stdout") == "256\n512\n"


def test_an_impossible_rlimit_fails_the_task_with_its_name(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    executor.launch(TaskLaunch("true", {}, rlimits=(RLimit("RLIMIT_NOFILE", 9, 5),)))
    message = agent.status("TASK_FAILED")["message"]
    assert "RLIMIT_NOFILE soft 9 hard 5" in message
    assert executor.wait() == 0


def test_more_than_a_user_may_have_is_cut_to_that_and_told() -> None:
    told, tell = os.pipe()
    if os.fork() == 0:
        try:
            os.dup2(tell, 2)
            resource.setrlimit(resource.RLIMIT_NOFILE, (256, 512))
            if os.geteuid() == 0:
                os.setuid(65534)
            os.write(2, _set_limit(RLimit("RLIMIT_NOFILE", 600, 1000)).encode())
            os.write(2, str(resource.getrlimit(resource.RLIMIT_NOFILE)).encode())
        finally:
            os._exit(0)
    os.close(tell)
    with os.fdopen(told) as stream:
        notice, limits = stream.read().split("\n")
    assert limits == "(512, 512)"
    assert notice.startswith("RLIMIT_NOFILE is 512 here, not 1000")
    os.wait()


def test_an_unknown_rlimit_is_named(agent: FakeAgent, executor: RunningExecutor) -> None:
    executor.launch(TaskLaunch("true", {}, rlimits=(RLimit("RLIMIT_MOON", 1, 1),)))
    assert "RLIMIT_MOON" in agent.status("TASK_FAILED")["message"]


# Launch records that cannot be used


def test_unreadable_task_data_is_an_error(agent: FakeAgent, executor: RunningExecutor) -> None:
    executor.launch("true", data="bm90IGpzb24=")
    status = agent.status("TASK_ERROR")
    assert "not base64 of JSON" in status["message"]
    assert status["reason"] == "REASON_TASK_INVALID"
    assert executor.wait() == 0


def test_other_kinds_of_checks_are_refused(agent: FakeAgent, executor: RunningExecutor) -> None:
    executor.launch("sleep 60", health_check={"type": "HTTP", "http": {"port": 80}})
    assert "health check of type HTTP" in agent.status("TASK_ERROR")["message"]
    assert executor.wait() == 0


# Hook


def test_a_hook_runs_once_before_the_command(agent: FakeAgent, executor: RunningExecutor) -> None:
    hook = Hook("create", "echo hook $NAME >> trace", 10.0)
    executor.launch(TaskLaunch("echo command >> trace", {"NAME": "n"}, hook=hook))
    assert executor.wait() == 0
    assert agent.states() == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]
    assert agent.status("TASK_STARTING")["message"] == "the create hook runs"
    assert executor.read("trace") == "hook n\ncommand\n"


HOOK = Hook("create", "echo hook >> trace; until test -e go; do sleep 0.05; done", 30.0)


def launch_together(agent: FakeAgent, hook: Hook = HOOK) -> None:
    """Tasks t1 and t2 of one pod, which owe the hook."""
    tasks = [
        task_info(TaskLaunch(f"echo {name} >> trace; exec sleep 74", {}, hook=hook), name)
        for name in ("t1", "t2")
    ]
    agent.send({"type": "LAUNCH_GROUP", "launch_group": {"task_group": {"tasks": tasks}}})


def test_a_hook_runs_once_before_all_tasks_of_the_pod(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    launch_together(agent)
    agent.status("TASK_STARTING", "t2")
    eventually(lambda: executor.read("trace"), "the hook runs")
    executor.launch(TaskLaunch("echo t3 >> trace; exec sleep 74", {}, hook=HOOK), "t3")
    agent.status("TASK_STARTING", "t3")
    assert executor.read("trace") == "hook\n"
    (executor.sandbox / "go").touch()
    for task_id in ("t1", "t2", "t3"):
        agent.status("TASK_RUNNING", task_id)
    executor.launch(TaskLaunch("echo t4 >> trace; exec sleep 74", {}, hook=HOOK), "t4")
    agent.status("TASK_RUNNING", "t4")
    eventually(lambda: len(executor.read("trace").split()) == 5, "all have begun")
    lines = executor.read("trace").split()
    assert lines[0] == "hook"
    assert sorted(lines[1:]) == ["t1", "t2", "t3", "t4"]


def test_a_failing_hook_fails_all_tasks_that_wait_for_it(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    launch_together(agent, Hook("replace", "echo no quorum; exit 1", 10.0))
    for task_id in ("t1", "t2"):
        status = agent.status("TASK_FAILED", task_id)
        assert status["message"] == "replace hook: exit code 1: no quorum"
        assert status["labels"] == Causes().labels()
        assert agent.states(task_id) == ["TASK_STARTING", "TASK_FAILED"]
    assert executor.wait() == 0
    assert not (executor.sandbox / "trace").exists()


def test_a_task_killed_while_it_waits_for_the_hook_leaves_the_others_be(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    launch_together(agent)
    agent.status("TASK_STARTING", "t2")
    agent.kill("t2")
    message = agent.status("TASK_KILLED", "t2")["message"]
    assert message == containing("killed while waiting for the hook")
    (executor.sandbox / "go").touch()
    agent.status("TASK_RUNNING", "t1")
    eventually(lambda: executor.read("trace") == "hook\nt1\n", "only t1 has begun")


def test_the_hook_begins_anew_when_the_task_that_ran_it_is_killed(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    launch_together(agent)
    eventually(lambda: executor.read("trace"), "the hook runs")
    agent.kill("t1")
    assert agent.status("TASK_KILLED", "t1")["message"] == "killed during its create hook"
    eventually(lambda: executor.read("trace") == "hook\nhook\n", "the hook runs again")
    (executor.sandbox / "go").touch()
    agent.status("TASK_RUNNING", "t2")
    eventually(lambda: executor.read("trace") == "hook\nhook\nt2\n", "only t2 has begun")


def test_a_failing_hook_fails_the_task(agent: FakeAgent, executor: RunningExecutor) -> None:
    hook = Hook("replace", "echo looking; echo no quorum; exit 1", 10.0)
    executor.launch(TaskLaunch("touch started", {}, hook=hook))
    assert agent.status("TASK_FAILED")["message"] == "replace hook: exit code 1: no quorum"
    assert executor.wait() == 0
    assert agent.states() == ["TASK_STARTING", "TASK_FAILED"]
    assert not (executor.sandbox / "started").exists()


def test_what_a_hook_leaves_in_the_background_is_gone_before_the_command(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    hook = Hook("create", "sleep 73 & echo $! > background", 10.0)
    command = "while kill -0 $(cat background); do sleep 0.05; done"
    executor.launch(TaskLaunch(command, {}, hook=hook))
    agent.status("TASK_FINISHED")
    assert executor.wait() == 0


def test_a_hook_out_of_time_fails_the_task(agent: FakeAgent, executor: RunningExecutor) -> None:
    hook = Hook("replace", "echo waiting >&2; setsid --wait sleep 61", 0.5)
    executor.launch(TaskLaunch("touch started", {}, hook=hook))
    message = agent.status("TASK_FAILED")["message"]
    assert message == containing("replace hook: not finished within 0.5 s: waiting")
    assert executor.wait() == 0
    assert executor.members() == []


def test_a_task_can_be_killed_in_its_hook(agent: FakeAgent, executor: RunningExecutor) -> None:
    executor.launch(TaskLaunch("touch started", {}, hook=Hook("create", "sleep 62", 60.0)))
    agent.status("TASK_STARTING")
    agent.kill("t1")
    assert agent.status("TASK_KILLED")["message"] == "killed during its create hook"
    assert executor.wait() == 0


# Kill, and nothing left behind


def test_kill_lets_a_task_end_by_itself(agent: FakeAgent, executor: RunningExecutor) -> None:
    executor.launch("trap 'echo bye; exit 0' TERM; echo up; while :; do sleep 0.05; done")
    eventually(lambda: executor.read("stdout"), "the task is up")
    agent.kill("t1", grace=20)
    assert agent.status("TASK_KILLED")["message"] == "killed on request; exit code 0"
    assert executor.wait() == 0
    assert executor.read("stdout") == "up\nbye\n"


def test_a_task_is_asked_to_end_by_its_own_signal(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    command = (
        "trap 'echo asked; exit 0' HUP; trap 'exit 9' TERM; echo up; while :; do sleep 0.05; done"
    )
    executor.launch(TaskLaunch(command, {}, kill_signal="SIGHUP"))
    eventually(lambda: executor.read("stdout"), "the task is up")
    agent.kill("t1", grace=20)
    assert agent.status("TASK_KILLED")["message"].endswith("exit code 0")
    assert executor.read("stdout") == "up\nasked\n"


def test_a_task_that_ignores_sigterm_is_killed_after_its_grace(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    policy = {"grace_period": {"nanoseconds": 500_000_000}}
    executor.launch("trap '' TERM; echo up; while :; do sleep 0.05; done", kill_policy=policy)
    eventually(lambda: executor.read("stdout"), "the task is up")
    began = time.monotonic()
    agent.kill("t1")
    assert agent.status("TASK_KILLED")["message"].endswith("killed by signal SIGKILL")
    assert time.monotonic() - began >= 0.5
    assert executor.wait() == 0
    assert executor.members() == []


def test_a_second_kill_can_only_shorten_the_grace(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    executor.launch("trap '' TERM; echo up; while :; do sleep 0.05; done")
    eventually(lambda: executor.read("stdout"), "the task is up")
    agent.kill("t1", grace=300)
    agent.kill("t1", grace=600)
    agent.kill("t1", grace=0.1)
    agent.status("TASK_KILLED", timeout=10)


def test_a_child_that_outlasts_the_grace_is_named(agent, executor):
    executor.launch("""sh -c "trap '' TERM; echo up; while :; do sleep 0.05; done"; true""")
    eventually(lambda: executor.read("stdout"), "the task is up")
    agent.kill("t1", grace=0.5)
    assert Sign.CUT_SHORT in signs_in(agent.status("TASK_KILLED")["message"])


def test_children_keep_their_grace_when_the_shell_dies_first(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    server = (
        "trap 'sleep 0.5; echo saved > saved; exit' TERM; echo up; while :; do sleep 0.05; done"
    )
    executor.launch(f'sh -c "{server}"; true')
    eventually(lambda: executor.read("stdout"), "the task is up")
    agent.kill("t1", grace=20)
    assert Sign.CUT_SHORT not in signs_in(agent.status("TASK_KILLED")["message"])
    assert executor.read("saved") == "saved\n"


def test_task_killing_is_reported_to_frameworks_that_know_it(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    agent.stop()
    agent.capabilities = [{"type": "TASK_KILLING_STATE"}]
    agent.start()
    executor.launch("sleep 63")
    agent.status("TASK_RUNNING")
    agent.kill("t1")
    agent.status("TASK_KILLED")
    assert agent.states() == ["TASK_RUNNING", "TASK_KILLING", "TASK_KILLED"]


def test_daemons_of_an_ended_task_are_killed(agent: FakeAgent, executor: RunningExecutor) -> None:
    executor.launch(
        "(setsid sh -c 'echo $$ > marked; exec sleep 64' &)\n"
        "(setsid env -i /bin/sh -c 'echo $$ > unmarked; exec sleep 64' &)\n"
        "sleep 64 & echo $! > background\n"
        "while [ ! -s marked ] || [ ! -s unmarked ]; do sleep 0.01; done\n"
        "exit 0"
    )
    agent.status("TASK_FINISHED")
    for name in ("marked", "unmarked", "background"):
        assert not is_alive(pid_in(executor, name)), name
    assert executor.wait() == 0


def test_daemons_get_a_sigterm_and_their_grace_on_kill(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    daemon = "trap 'echo saved > saved; exit' TERM; echo $$ > pid; while :; do sleep 0.05; done"
    executor.launch(f'(setsid sh -c "{daemon.replace("$", chr(92) + "$")}" &) ; sleep 65')
    pid = pid_in(executor, "pid")
    agent.kill("t1", grace=20)
    agent.status("TASK_KILLED")
    assert executor.read("saved") == "saved\n"
    assert not is_alive(pid)


def test_the_daemon_of_one_task_outlives_another_task(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    executor.launch("(setsid sh -c 'echo $$ > pid; exec sleep 66' &) ; sleep 66")
    pid = pid_in(executor, "pid")
    executor.launch("true", task_id="t2")
    agent.status("TASK_FINISHED", "t2")
    assert is_alive(pid)
    agent.kill("t1")
    agent.status("TASK_KILLED")
    assert not is_alive(pid)


def test_tasks_die_with_a_killed_executor(agent: FakeAgent, executor: RunningExecutor) -> None:
    executor.launch("echo $$ > pid; exec sleep 67")
    agent.status("TASK_RUNNING")
    pid = pid_in(executor, "pid")
    assert os.getsid(pid) == executor.process.pid
    executor.process.kill()
    eventually(lambda: not is_alive(pid), "the task dies with the executor")


# Output


def test_a_task_that_floods_its_output_stays_bounded_and_killable(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    executor.launch("exec yes 'a line that is written again and again for as long as it goes'")
    eventually(lambda: (executor.sandbox / "stdout.1").exists(), "stdout is rotated")
    began = time.monotonic()
    agent.kill("t1")
    agent.status("TASK_KILLED")
    assert time.monotonic() - began < 5
    assert executor.wait() == 0
    sizes = [entry.stat().st_size for entry in executor.sandbox.glob("stdout*")]
    assert len(sizes) == 2
    assert max(sizes) < 11 * 1024 * 1024


# Checks


def test_an_unhealthy_task_is_killed(agent: FakeAgent, executor: RunningExecutor) -> None:
    health = check("echo broken; exit 7", grace_period_seconds=0.0, consecutive_failures=2)
    executor.launch("sleep 68", health_check=health)
    status = agent.status("TASK_KILLED")
    assert status["healthy"] is False
    assert status["labels"] == {"labels": [{"key": "holdfast.causes", "value": "health_check"}]}
    assert status["message"].startswith("health check failed 2 times in a row: exit code 7: broken")
    reports = [s for s in agent.updates if s.get("reason", "").startswith("REASON_TASK_HEALTH")]
    assert [(s["state"], s["healthy"]) for s in reports] == [("TASK_RUNNING", False)] * 2
    assert executor.wait() == 0


def test_health_is_reported_when_it_changes(agent: FakeAgent, executor: RunningExecutor) -> None:
    health = check("test ! -e sick", grace_period_seconds=0.0, consecutive_failures=1000)
    executor.launch("sleep 69", health_check=health)
    eventually(lambda: [s for s in agent.updates if s.get("healthy") is True], "healthy")
    (executor.sandbox / "sick").touch()
    eventually(lambda: [s for s in agent.updates if s.get("healthy") is False], "unhealthy")
    (executor.sandbox / "sick").unlink()
    eventually(lambda: agent.updates[-1].get("healthy") is True, "healthy again")
    agent.kill("t1")
    agent.status("TASK_KILLED")


def test_a_check_out_of_time_is_killed_with_its_children(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    hanging = (
        "echo asking; echo $$ > check-pid; setsid --wait sh -c 'echo $$ > child-pid; exec sleep 70'"
    )
    health = check(hanging, timeout_seconds=0.3, grace_period_seconds=0.0, consecutive_failures=1)
    executor.launch("sleep 70", health_check=health)
    assert "no result within 0.3 s: asking" in agent.status("TASK_KILLED")["message"]
    assert not is_alive(pid_in(executor, "check-pid"))
    assert not is_alive(pid_in(executor, "child-pid"))


def test_a_server_that_was_never_healthy_may_need_a_longer_grace_period(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    """https://github.com/helm/charts/issues/17501"""
    health = check("echo starting up; exit 1", grace_period_seconds=0.0, consecutive_failures=1)
    executor.launch("sleep 68", health_check=health)
    message = agent.status("TASK_KILLED")["message"]
    assert message.startswith("health check failed once: exit code 1: starting up; it never succ")


@pytest.mark.parametrize(
    ("first_line", "told"),
    [
        ("#!/bin/sh\\r", "the script has Windows line ends"),
        ("#!/no/such/bash -e", "the first line of the script names /no/such/bash, which is not"),
    ],
)
def test_a_script_whose_interpreter_is_missing(
    agent: FakeAgent, executor: RunningExecutor, first_line: str, told: str
) -> None:
    """https://github.com/moby/moby/issues/40859"""
    executor.launch(f"printf '{first_line}\\n' > run.sh; chmod +x run.sh; ./run.sh")
    assert told in agent.status("TASK_FAILED")["message"]


def test_the_error_of_a_server_may_be_on_stdout(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    executor.launch("echo Picked up JAVA_TOOL_OPTIONS >&2; echo ERROR no license; exit 3")
    assert agent.status("TASK_FAILED")["message"] == "exit code 3: ERROR no license"


def test_readiness_is_shown_from_the_first_status_on(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    executor.launch("sleep 71", check=readiness("test -e ready || { echo not yet; exit 4; }"))
    running = agent.status("TASK_RUNNING")
    assert running["check_status"] == {"type": "COMMAND", "command": {}}
    eventually(lambda: len(agent.updates) == 2, "the first result")
    (executor.sandbox / "ready").touch()
    eventually(lambda: len(agent.updates) == 3, "the second result")
    for update, code in ((agent.updates[1], 4), (agent.updates[2], 0)):
        assert update["state"] == "TASK_RUNNING"
        assert update["reason"] == "REASON_TASK_CHECK_STATUS_UPDATED"
        assert update["check_status"] == {"type": "COMMAND", "command": {"exit_code": code}}
    agent.kill("t1")
    killed = agent.status("TASK_KILLED")
    assert killed["check_status"] == {"type": "COMMAND", "command": {"exit_code": 0}}


def test_a_check_that_asks_where_nobody_listens_tells_where_the_server_does(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    serve = "exec python3 -m http.server --bind 127.0.0.3 0"
    asks = readiness("curl -sS http://127.0.0.2:1/", interval_seconds=0.5)
    executor.launch(serve, check=asks)

    def told() -> list[str]:
        messages = (update.get("message", "") for update in agent.updates)
        return re.findall(
            r"curl: \(7\) .*; the instance listens at (\S+):\d+$", "\n".join(messages)
        )

    assert eventually(told, "the address of the server") == ["127.0.0.3"]
    agent.kill("t1")
    agent.status("TASK_KILLED")


def test_checks_run_in_the_sandbox_with_the_task_environment(
    agent: FakeAgent, executor: RunningExecutor
) -> None:
    command = {
        "value": "echo $A $B $PWD > seen",
        "environment": {"variables": [{"name": "B", "value": "check"}]},
    }
    health = {**check(""), "command": command}
    executor.launch(TaskLaunch("sleep 72", {"A": "task", "B": "task"}), health_check=health)
    seen = eventually(lambda: executor.read("seen"), "the check ran")
    assert seen == f"task check {executor.sandbox}\n"
    agent.kill("t1")
    agent.status("TASK_KILLED")
