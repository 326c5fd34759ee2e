"""The start of a plain task costs little, and a later import cannot end the executor."""

import json
import resource
import socket
import sys

import pytest

from holdfast_executor.contract import ARCHIVE_NAME
from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.launch import ConfigTemplate, TaskLaunch
from holdfast_executor.contract.report import decode
from holdfast_executor.contract.session_order import SessionOrder
from tests.unit.executor.drilling import Drill
from tests.unit.executor.fake_agent import eventually
from tests.unit.executor.test_volume_use import volume

WATCHED = """\
import json, os, sys
log = os.open("events", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
executor = os.getpid()
def note(event, detail):
    os.write(log, json.dumps([event, str(detail)]).encode() + b"\\n")
def audit(event, arguments):
    if os.getpid() == executor and event in ("compile", "os.fork"):
        note(event, arguments and arguments[1])
        for name in sys.modules.keys() - known:
            note("import", name)
            known.add(name)
class Finder:
    def find_spec(self, name, path, target=None):
        if os.path.exists("python-is-gone"):
            raise ModuleNotFoundError(f"No module named {name!r}")
sys.meta_path.insert(0, Finder())
known = set(sys.modules)
sys.addaudithook(audit)
sys.argv = sys.argv[3:]
exec(sys.argv[0])
"""
"""Stands for `python3`: writes what the executor does to `events`. While the file `python-is-gone`
exists, no further module of the standard library is found."""

WITH_SECRET = {"secrets": (Secret("db", "PASSWORD", content="s\u00e9<ret-value".encode()),)}


@pytest.fixture
def watched(agent, start_executor, tmp_path):
    """An executor with a new volume."""
    (tmp_path / "watched.py").write_text(WATCHED)
    agent.resources = [volume("v1", "data")]
    python = f"{sys.executable} -IS {tmp_path / 'watched.py'}"
    return start_executor(lambda sandbox: (sandbox / "data").mkdir(), python=python)


@pytest.fixture
def running(agent, watched):
    """The same, when its task runs and it has reported the volume."""
    watched.launch(TaskLaunch("exec sleep 600", {"TASK_NAME": "db-0-server"}))
    agent.status("TASK_RUNNING")
    eventually(lambda: agent.messages, "it reports its volume")
    return watched


def events(executor, kind):
    found = map(json.loads, executor.read("events").splitlines())
    return [detail for event, detail in found if event == kind]


def test_a_plain_start_uses_the_byte_code(running):
    assert "holdfast_executor.supervisor" in events(running, "import")
    assert [name for name in events(running, "compile") if "holdfast_executor" in name] == []


def test_a_new_volume_is_probed_but_not_counted(agent, running):
    assert len(events(running, "os.fork")) == 2, "the probe and the task"
    report = decode(agent.messages[0])
    assert report.use["v1"].used == 0
    assert report.use["v1"].free > 0


def test_its_own_modules_need_neither_the_archive_nor_python(agent, running):
    (running.sandbox / ARCHIVE_NAME).write_text("something else")
    (running.sandbox / "python-is-gone").touch()
    config = ConfigTemplate("conf", "name={{NAME}}", "app.conf")
    running.launch(TaskLaunch("cat app.conf", {"NAME": "db"}, templates=(config,)), "t2")
    agent.status("TASK_FINISHED", "t2")
    assert running.read("stdout") == "name=db"


def order_session(agent, port, token):
    order = SessionOrder("t1", "127.0.0.1", port, True, token)
    agent.send({"type": "MESSAGE", "message": {"data": order.encode()}})


@pytest.mark.parametrize("lacking", ["python", "descriptors"])
def test_orders_that_cannot_import_leave_the_task_running(agent, running, lacking):
    gone, pid = running.sandbox / "python-is-gone", running.process.pid
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    if lacking == "python":
        gone.touch()
    else:
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (0, limits[1]))
    with socket.create_server(("127.0.0.1", 0)) as scheduler:
        port = scheduler.getsockname()[1]
        order_session(agent, port, "first")
        Drill(agent).fault("kill")
        for line in ("command has ended: cannot connect", "ignored an order of a drill"):
            eventually(lambda line=line: line in running.read("stderr"), line)
        gone.unlink(missing_ok=True)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
        order_session(agent, port, "second")
        scheduler.settimeout(20)
        scheduler.accept()[0].close()
    Drill(agent, "d2").ask()
    assert agent.states() == ["TASK_RUNNING"]


def test_a_launch_that_cannot_import_fails_alone(agent, running):
    """The next launch has the same secret, and must mask it."""
    launch = TaskLaunch('echo "it is $PASSWORD" >&2; exit 1', {}, **WITH_SECRET)
    (running.sandbox / "python-is-gone").touch()
    running.launch(launch, "t2")
    assert "cannot load a module of Python" in agent.status("TASK_FAILED", "t2")["message"]
    (running.sandbox / "python-is-gone").unlink()
    running.launch(launch, "t3")
    assert agent.status("TASK_FAILED", "t3")["message"].endswith("it is (not shown)")
    assert agent.states() == ["TASK_RUNNING"]


@pytest.mark.parametrize("printed", ["s&#233;&lt;ret-value", "s\\u00e9<ret-value"])
def test_masking_a_message_imports_nothing(agent, watched, printed):
    command = f"touch python-is-gone; printf '%s\\n' 'it is {printed}' >&2; exit 1"
    watched.launch(TaskLaunch(command, {}, **WITH_SECRET))
    assert agent.status("TASK_FAILED")["message"].endswith("it is (not shown)")
