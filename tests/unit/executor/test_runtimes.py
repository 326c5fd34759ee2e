"""The start command installs runtimes once for each agent, and the executor looks after them."""

import os
import shlex
import shutil
import subprocess
import sys
import time

import pytest

from holdfast.engine.fetch_errors import start_error
from holdfast.runtimes.folder import START_SCRIPT, read_runtimes
from holdfast_executor import runtimes
from holdfast_executor.contract.start_command import SCRIPT, python_command
from tests.file_server import FileServer, sha256
from tests.small_runtimes import PYTHON, bare_path, write_runtimes

pytestmark = pytest.mark.slow

SHOW = "import os; os.system('db; rsync; echo ${SHIPPED-own}; echo $name $folder $file')"


class Agent:
    def __init__(self, top, shell, server):
        self.top, self.shell, self.server = top, shell, server
        programs = {"python-3.13": PYTHON, "rsync-3": "echo rsync", "db-1": "echo db 1"}
        self.folder = read_runtimes(write_runtimes(top / "runtimes", programs))
        self.served = self.folder.served(server.url)
        for name, file in self.folder.artifacts().items():
            server.files[f"/{name}"] = file if isinstance(file, bytes) else file.read_bytes()
        self.bin = bare_path(top / "bin")
        self.store = top / f"holdfast-runtimes-{os.geteuid()}"
        self.db = self.store / self.served.with_digest("db-1")

    def begin(self, archives=False):
        self.sandbox = self.top / f"sandbox {os.urandom(4).hex()}"
        for path, url in self.served.files(["db-1"], archives).items():
            (self.sandbox / path).parent.mkdir(exist_ok=True)
            (self.sandbox / path).write_bytes(self.server.files[url.removeprefix(self.server.url)])
        command = python_command(f"-IS -c {shlex.quote(SHOW)}", self.served, ["db-1"])
        variables = {"PATH": self.bin, "HOLDFAST_FETCH_CACHE_DIR": self.top}
        return subprocess.Popen(
            ["sh", "-c", command],
            executable=shutil.which(self.shell),
            cwd=self.sandbox,
            env=variables | dict.fromkeys(("name", "folder", "file"), "kept"),
            umask=0o077,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )

    def launch(self, **how):
        return self.begin(**how).communicate()

    def downloads(self):
        return sorted(path[1:].partition("-")[0] for path in self.server.sent)


RUNS = ("db 1\nrsync\nshipped\nkept kept kept\n", "")


@pytest.fixture(params=["dash", "bash"])
def agent(request, tmp_path):
    with FileServer({}) as server:
        yield Agent(tmp_path, request.param, server)


def test_an_agent_unpacks_each_runtime_once_and_again_if_a_file_is_gone(agent):
    launches = [agent.begin() for _ in range(3)]
    assert [each.communicate() for each in launches] == [RUNS] * 3
    assert agent.downloads() == ["db", "python", "rsync"]
    assert (agent.sandbox / ".runtimes/db-1").resolve() == agent.db
    assert {path.stat().st_mode & 0o777 for path in (agent.store, agent.db / "bin")} == {0o755}
    (agent.db / "bin/db").unlink()
    assert agent.launch() == RUNS
    assert agent.downloads() == ["db", "db", "python", "rsync"]
    assert len(list(agent.store.glob("[a-z]*"))) == 3


def test_launches_without_flock_do_not_disturb_each_other(agent):
    (agent.bin / "flock").unlink()
    launches = [agent.begin() for _ in range(3)]
    assert [each.communicate() for each in launches] == [RUNS] * 3


def test_the_programs_of_the_agent_are_preferred_unless_they_are_too_old(agent):
    (agent.bin / "python3").symlink_to(shutil.which("false"))
    (agent.bin / "python3.11").symlink_to(os.path.realpath(sys.executable))
    (agent.bin / "rsync").symlink_to(shutil.which("true"))
    assert agent.launch() == ("db 1\nown\nkept kept kept\n", "")
    assert agent.downloads() == ["db"]
    assert (agent.sandbox / ".runtimes/bin/python3").readlink().name == "python3.11"


def test_nothing_runs_that_has_another_digest(agent):
    files, served = agent.server.files, agent.served
    files[f"/{served.archive('db-1')}"] = files[f"/{served.archive('rsync-3')}"]
    output, errors = agent.launch()
    assert start_error(errors).startswith("the runtime db-1 is damaged")
    assert (output, agent.db.exists()) == ("", False)
    files[f"/{served.script}"] = START_SCRIPT.read_bytes() + b"echo changed\n"
    output, errors = agent.launch()
    assert output == ""
    assert start_error(errors).startswith(f"{SCRIPT} was changed")


def test_an_agent_without_curl_uses_what_its_fetcher_brings(agent):
    (agent.bin / "curl").unlink()
    assert start_error(agent.launch()[1]).startswith("cannot fetch the runtime db-1 from http")
    assert agent.launch(archives=True) == RUNS
    assert not list(agent.sandbox.glob(".runtimes/*.gz"))


def test_a_server_starts_without_rsync(agent):
    del agent.server.files[f"/{agent.served.archive('rsync-3')}"]
    output, errors = agent.launch()
    assert output.startswith("db 1\nshipped")
    assert "cannot install rsync-3" in errors


def test_a_store_that_somebody_else_may_have_made_is_not_used(agent, tmp_path):
    (tmp_path / "other").mkdir()
    agent.store.symlink_to(tmp_path / "other")
    output, errors = agent.launch()
    assert (output, os.listdir(agent.store)) == (RUNS[0], [])
    assert "Set HOLDFAST_FETCH_CACHE_DIR" in errors


def test_only_runtimes_that_are_long_unused_are_removed(agent):
    agent.launch()
    assert (agent.db / "bin/db").stat().st_mtime > 1, "a cleaner would take it for old"
    (agent.store / "db-1.part-x").mkdir()
    for path in agent.store.rglob("*"):
        os.utime(path, (1, 1))
    (agent.store / "db-2.part-y").mkdir()
    runtimes.renew(str(agent.db))
    runtimes.remove_unused(str(agent.store), time.time())
    assert set(os.listdir(agent.store)) == {".probe", agent.db.name, "db-2.part-y"}
    assert all(path.stat().st_mtime > 1 for path in agent.db.rglob("*"))


def test_an_archive_without_bin_is_named(agent):
    content = subprocess.check_output(["tar", "-cz", "runtimes/SHA256SUMS"], cwd=agent.top)
    agent.served.digests["db-1"] = sha256(content)
    agent.server.files[f"/{agent.served.archive('db-1')}"] = content
    assert "db-1 has no folder bin" in start_error(agent.launch()[1])
