"""A real executor kills and freezes its tasks, and itself, when a drill orders that."""

import os
import signal
import subprocess
import sys
import threading

import pytest

from holdfast_executor import proctree
from holdfast_executor.contract import framework_message
from holdfast_executor.contract.drill import EXIT, FREEZE, KILL, Ask, FaultState
from holdfast_executor.contract.launch import TaskLaunch
from tests.unit.executor.drilling import Drill, pids_in, soon, state_of
from tests.unit.executor.fake_agent import eventually
from tests.unit.executor.test_executor_containers import CONTAINER
from tests.unit.executor.test_executor_tasks import readiness

pytestmark = pytest.mark.slow

FAMILY = """
sleep 600 & echo $! > child
(setsid sh -c 'echo $$ > daemon; exec sleep 600' &)
trap 'echo bye > graceful; exit 0' TERM
echo $$ > main
wait
"""
"""It would exit with 0 if its child died first."""


@pytest.fixture
def drill(agent):
    return Drill(agent)


@pytest.fixture(params=[None, CONTAINER], ids=["process", "container"])
def container(request, agent, executor):
    agent.containers.sandbox = executor.sandbox
    yield request.param
    agent.containers.close()


def family(executor, container=None, **fields):
    executor.launch(TaskLaunch(FAMILY, {}, container=container), **fields)
    executor.agent.status("TASK_RUNNING")
    return pids_in(executor, "main", "child", "daemon")


@pytest.fixture(autouse=True)
def no_daemon_is_left(executor):
    """That of a container has another MESOS_SANDBOX, so the executor's fixture misses it."""
    yield
    pid = executor.read("daemon").strip()
    if pid and state_of(pid) and os.path.realpath(f"/proc/{pid}/cwd") == str(executor.sandbox):
        os.kill(int(pid), signal.SIGKILL)


def stopped(pids):
    return [state_of(pid) == "T" for pid in pids]


def test_a_killed_task_fails_even_if_frozen(agent, executor, drill, container):
    pids = family(executor, container)
    drill.fault(FREEZE, "freeze")
    drill.began("freeze")
    drill.fault(KILL)
    assert executor.wait() == 0
    assert agent.states() == ["TASK_RUNNING", "TASK_FAILED"]
    assert "SIGKILL" in agent.status("TASK_FAILED")["message"]
    eventually(lambda: not any(map(state_of, pids)), "all of it is gone")
    for state in drill.reports()[-1].faults.values():
        assert state.began <= state.ended
        assert not state.failure


def test_a_kill_spares_other_tasks_and_happens_once(agent, executor, drill):
    executor.launch("echo $$ > other; exec sleep 600", "t2")
    family(executor)
    order = drill.fault(KILL)
    first = drill.ended()
    agent.status("TASK_FAILED")
    executor.launch("echo $$ > again; exec sleep 600")
    pids = pids_in(executor, "other", "again")
    drill.send(order)
    assert drill.ask().faults == {"f": first}
    assert all(map(state_of, pids))


def test_a_freeze_stops_all_of_the_task_but_not_its_check(agent, executor, drill, container):
    waits = readiness("echo $$ > checker; exec sleep 600", timeout_seconds=600)
    pids = family(executor, container, check=waits)
    checker = pids_in(executor, "checker")
    order = drill.fault(FREEZE)
    drill.began()
    assert stopped(pids + checker) == [True, True, True, False]
    drill.send(order._replace(until=0))
    assert not drill.ended().failure
    assert stopped(pids) == [False] * 3
    assert set(agent.states()) == {"TASK_RUNNING"}


def test_a_freeze_ends_by_itself_without_an_agent(agent, executor, drill):
    pids = family(executor)
    order = drill.fault(FREEZE)
    drill.began()
    until = soon(1.0)
    drill.send(order._replace(until=until))
    drill.send(order)  # a repetition does not make it longer again
    drill.ask()
    agent.stop()
    eventually(lambda: not any(stopped(pids)), "all continue")
    agent.start()
    assert drill.ended().ended >= until - 0.001


@pytest.mark.long
def test_a_freeze_catches_threads_and_processes_that_fork(agent, executor, drill):
    threads = "import threading, time; threading.Thread(target=time.sleep, args=(600,)).start()"
    forks = "dash -c 'while :; do sleep 0.3 & /bin/true; sleep 0.01; done'"
    executor.launch(f"{sys.executable} -IS -c '{threads}' & {forks} & echo $$ > main; {forks}")
    pids_in(executor, "main")
    for turn in map(str, range(3)):
        order = drill.fault(FREEZE, turn)
        drill.began(turn)
        assert [pid for pid in of_the_task(executor) if state_of(pid) not in ("T", "")] == []
        drill.send(order._replace(until=0))
        drill.ended(turn)
        assert not any(stopped(of_the_task(executor)))


def of_the_task(executor):
    found = []
    for pid in executor.members():
        try:
            with open(f"/proc/{pid}/environ", "rb") as environ:
                found += [pid] * (b"MESOS_TASK_ID=t1" in environ.read())
        except OSError:
            continue
    assert found
    return found


def test_what_was_stopped_before_stays_so(executor, drill):
    main, child, daemon = family(executor)
    os.kill(child, signal.SIGSTOP)
    eventually(lambda: state_of(child) == "T", "it stops")
    order = drill.fault(FREEZE)
    drill.began()
    drill.fault(FREEZE, "second")
    assert drill.ended("second").failure == "another fault freeze is under way there"
    assert stopped([main, child, daemon]) == [True] * 3
    drill.send(order._replace(until=0))
    drill.ended()
    assert stopped([main, child, daemon]) == [False, True, False]


@pytest.mark.parametrize("how", ["KILL", "SHUTDOWN"])
def test_a_frozen_task_can_end_in_good_order(agent, executor, drill, how):
    family(executor)
    drill.fault(FREEZE)
    drill.began()
    agent.kill("t1", grace=60) if how == "KILL" else agent.send({"type": "SHUTDOWN"})
    assert executor.wait() == 0
    assert executor.read("graceful") == "bye\n"
    assert drill.reports()[-1].faults["f"].ended


def test_an_executor_kills_itself_after_its_report_and_leaves_nothing_frozen(executor, drill):
    _, _, daemon = family(executor)
    drill.fault(FREEZE, "freeze")
    drill.began("freeze")
    drill.fault(EXIT)
    assert executor.wait() == -signal.SIGKILL
    assert drill.reports()[-1].faults["f"].began
    eventually(lambda: state_of(daemon) != "T", "the daemon continues")


def test_orders_that_must_cause_nothing(agent, executor, drill):
    pids = family(executor)
    expected = {}
    for kind in (KILL, FREEZE, EXIT):
        drill.fault(kind, f"late {kind}", begin_by=soon(-1))
        drill.fault(kind, f"stray {kind}", tasks=("gone",))
        order = drill.fault(kind, f"revoked {kind}", until=0)
        drill.send(order._replace(until=soon(600)))
        expected[f"late {kind}"] = "the order came too late"
        expected[f"stray {kind}"] = "its tasks do not run"
        expected[f"revoked {kind}"] = ""
    drill.fault(FREEZE, "over", until=soon(-1))
    drill.fault("melt", "new")
    expected |= {
        "over": "the order came too late",
        "new": "its executor does not know the fault melt",
    }
    malformed = framework_message.encode("drill", {"fault": {"drill": ["d1"]}}, ["drills"])
    agent.send({"type": "MESSAGE", "message": {"data": malformed}})
    faults = drill.ask().faults
    assert faults == {
        id_: FaultState(None, faults[id_].ended, why) for id_, why in expected.items()
    }
    assert all(each.ended for each in faults.values())
    assert all(state_of(pid) not in ("T", "") for pid in pids)
    assert "not an order of a drill" in executor.read("stderr")


@pytest.mark.long
def test_an_active_drill_reports_unasked_and_outlasts_later_ones(agent, executor, drill):
    family(executor)
    drill.fault(FREEZE, until=1e12)
    drill.began()
    others = [Drill(agent, f"other-{number}") for number in range(6)]
    for other in others:
        other.fault(KILL, until=0)
    assert [bool(each.ask().faults) for each in others] == [False] * 2 + [True] * 4
    count = len(drill.reports())
    eventually(lambda: len(drill.reports()) > count, "one more report")
    assert drill.reports()[-1].faults["f"].ended is None


def test_reports_do_not_pile_up_behind_a_slow_agent(agent, executor, drill):
    family(executor)
    drill.ask()
    answers = threading.Event()

    class Slow(list):
        def append(self, message):
            answers.wait(25)
            super().append(message)

    agent.messages = Slow()
    for _ in range(50):
        drill.send(Ask(drill.id))
    drill.fault(KILL)
    eventually(lambda: "TASK_FAILED" in executor.read("stderr"), "the task has ended")
    answers.set()
    assert executor.wait() == 0
    assert len(drill.reports()) <= 3
    assert drill.reports()[-1].faults["f"].ended


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["mesos-containerizer", "launch"], True),
        (["from holdfast_playground import containerizer", "libmesos.so", "launch"], True),
        (["server", "launch", "containerizer"], False),
    ],
)
def test_the_launcher_of_a_container_is_known_by_its_arguments(words, expected):
    command = ["sh", "-c", "echo; read _", *words]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        assert proctree.is_launcher(process.pid) is expected


def test_a_task_has_not_ended_while_a_thread_of_its_server_has_its_port(agent, executor, drill):
    """The first thread of a killed server is a zombie before the others have closed its files."""
    (executor.sandbox / "server.py").write_text(
        "import ctypes, os, socket, threading, time\n"
        "listener = socket.create_server(('127.0.0.1', 0))\n"
        "threading.Thread(target=time.sleep, args=(60,)).start()\n"
        "print(os.getpid(), flush=True)\n"
        "ctypes.CDLL(None).pthread_exit(0)\n"
    )
    executor.launch(f"{sys.executable} -IS server.py > server & wait")
    (server,) = pids_in(executor, "server")
    eventually(lambda: not state_of(server), "its first thread has ended")
    threads = set(os.listdir(f"/proc/{server}/task")) - {str(server)}
    assert threads
    drill.fault(KILL)
    agent.status("TASK_FAILED")
    assert not any(map(state_of, threads))
