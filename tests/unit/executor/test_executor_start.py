"""The start of a plain task costs little, and a later import cannot end the executor."""

import json
import pickle
import re
import resource
import socket
import subprocess
import sys
from pathlib import Path
from typing import get_type_hints

import pytest

import holdfast_executor
from holdfast_executor.archive import is_on_demand, sources
from holdfast_executor.contract import ARCHIVE_NAME, lazy_re
from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.launch import ConfigTemplate, TaskLaunch
from holdfast_executor.contract.light_typing import NamedTuple
from holdfast_executor.contract.report import decode
from holdfast_executor.contract.session_order import SessionOrder
from tests.unit.executor.drilling import Drill
from tests.unit.executor.fake_agent import eventually
from tests.unit.executor.test_volume_use import volume

WATCHED = """\
import json, os, re, sys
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
compile_pattern = re.compile
re.compile = lambda *arguments: note("re", arguments) or compile_pattern(*arguments)
sys.meta_path.insert(0, Finder())
known = set(sys.modules)
sys.addaudithook(audit)
sys.argv = sys.argv[3:]
exec(sys.argv[0])
"""
"""Stands for `python3`: writes what the executor does to `events`. While the file `python-is-gone`
exists, no further module of the standard library is found."""

OF_PYTHON = """
    __future__ base64 binascii collections contextlib ctypes errno fcntl gc hashlib heapq hmac json
    math resource select shlex signal struct termios warnings zlib
"""
"""All that a plain start may import, besides what `os`, `re` and `json` import."""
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


def test_a_plain_start_imports_little(running):
    imported = set(events(running, "import"))
    packages = {name.partition(".")[0] for name in imported if not name.startswith("_")}
    assert "holdfast_executor.supervisor" in imported
    assert packages <= {*OF_PYTHON.split(), "holdfast_executor"}
    files = (file.removesuffix(".py").removesuffix("/__init__") for file in sources())
    own = {file.replace("/", ".") for file in files}
    assert own - imported == set(filter(is_on_demand, own))


def test_the_other_modules_can_be_imported_after_the_start(archive):
    """The first of them are used where a failure would end the executor."""
    program = (
        "import sys\n"
        "sys.path.insert(0, sys.argv[1])\n"
        "from holdfast_executor import main\n"
        "loader = main.__spec__.loader\n"
        "size = len(loader._packed)\n"
        "main.main([])\n"
        "assert len(loader._packed) < size / 2\n"
        "known = set(sys.modules)\n"
        "from holdfast_executor import attached_process, check_output, operator_api\n"
        "from holdfast_executor import progress, sessions\n"
        "assert all(name.startswith('holdfast_') for name in sys.modules.keys() - known)\n"
        "for name in loader._index:\n"
        "    __import__(name)\n"
    )
    subprocess.run([sys.executable, "-IS", "-c", program, archive], env={}, check=True)


def test_a_plain_start_compiles_little(running):
    compiled = events(running, "compile")
    assert [name for name in compiled if name.endswith(".py")] == []
    assert 0 < len(compiled) <= 60, "one for each named tuple"
    assert 0 < len(events(running, "re")) <= 5


def test_no_module_of_the_executors_process_imports_typing():
    """Some are imported for a later launch or order, when Python's own files may be gone."""
    program = (
        "import importlib, sys\n"
        "sys.path.insert(0, sys.argv[1])\n"
        "for name in sys.argv[2:]:\n"
        "    importlib.import_module(name)\n"
        "    assert 'typing' not in sys.modules, name\n"
    )
    files = {name.removesuffix(".py").removesuffix("/__init__") for name in sources()}
    names = [name.replace("/", ".") for name in files if "/transfer/" not in name]
    folder = Path(holdfast_executor.__file__).parent.parent
    arguments = [folder, *sorted(names), "holdfast_executor.transfer.runner"]
    subprocess.run([sys.executable, "-IS", "-c", program, *arguments], check=True)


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


def test_every_lazy_pattern_compiles():
    """So a wrong one cannot wait for its first use on an agent."""
    program = (
        "import importlib, pkgutil, re, holdfast_executor as package\n"
        "from holdfast_executor.contract import lazy_re\n"
        "lazy_re.compile = lambda *arguments: print(re.compile(*arguments))\n"
        "for each in pkgutil.walk_packages(package.__path__, 'holdfast_executor.'):\n"
        "    importlib.import_module(each.name)\n"
    )
    compiled = subprocess.check_output([sys.executable, "-c", program]).splitlines()
    assert len(compiled) == sum(each.count(b"lazy_re.compile(") for each in sources().values())


def test_a_lazy_pattern_keeps_its_flags():
    assert lazy_re.compile("a(b)", re.IGNORECASE).search("cAB")[1] == "B"


class Point(NamedTuple):
    """A place."""

    x: int
    y: int = 2

    @property
    def total(self):
        return self.x + self.y


def test_a_named_tuple_is_like_that_of_typing():
    assert (Point(1), Point(1).total, repr(Point(y=1, x=0))) == ((1, 2), 3, "Point(x=0, y=1)")
    assert (Point.__doc__, Point._field_defaults) == ("A place.", {"y": 2})
    assert get_type_hints(Point) == {"x": int, "y": int}
    assert type(pickle.loads(pickle.dumps(Point(1)))) is Point
    with pytest.raises(TypeError, match="without a default after"):

        class Wrong(NamedTuple):
            x: int = 1
            y: int
