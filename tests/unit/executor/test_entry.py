"""Docker's rules for commands, users and signals, and the starter that applies them."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from holdfast import programs
from holdfast_executor import proctree, secret_files
from holdfast_executor.containers import stored_config
from holdfast_executor.containers.entry import STARTER, command_of, signal_number
from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.entry import Entry
from holdfast_executor.linux import starter
from holdfast_executor.linux.processes import read_processes
from holdfast_executor.volumes.paths import Volumes
from tests.unit.executor.fake_agent import eventually

USERS = [["root", "x", "0", "0", "", "/root"], ["db", "x", "999", "998", "", "/var/db"]]
GROUPS = [["db", "x", "998", ""], ["ssl", "x", "101", "web,db"]]
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root changes owners")


@pytest.mark.parametrize(
    ("entry", "of_image", "words"),
    [
        (Entry(), ["e"], ["e", "c"]),
        (Entry(args=["a"]), ["e"], ["e", "a"]),
        (Entry(args=["a"]), None, ["a"]),
        (Entry(args=[]), ["e"], ["e"]),
        (Entry(entrypoint=["x"]), ["e"], ["x"]),
        (Entry(entrypoint=[], args=["a"]), ["e"], ["a"]),
    ],
)
def test_the_command(entry, of_image, words):
    assert command_of(entry, {"Entrypoint": of_image, "Cmd": ["c"]}) == words


def test_the_spellings_of_signals():
    found = map(signal_number, ("SIGINT", "int", "2", "SIGRTMIN+3", "", "0"))
    assert list(found) == [2, 2, 2, signal.SIGRTMIN + 3, 15, 15]


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("", (0, [0], "/root")),
        ("db", (999, [998, 101], "/var/db")),
        ("999", (999, [998, 101], "/var/db")),
        ("db:ssl", (999, [101], "/var/db")),
        ("1001", (1001, [0], "/")),
        ("7:8", (7, [8], "/")),
    ],
)
def test_users(text, found):
    assert starter.resolve(text, USERS, GROUPS) == found


@pytest.mark.parametrize("text", ["web", "db:web", "-1", str(2**32)])
def test_an_unknown_user_never_becomes_root(text):
    with pytest.raises(SystemExit, match="Set the task's `user`"):
        starter.resolve(text, USERS, GROUPS)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize("wrapper", ["exec {}", "true && {}; true", "{} | cat", "({}; :) & wait"])
def test_the_stop_signal_is_for_the_server_behind_a_wrapper(wrapper, number):
    worker = "trap : TERM; echo $PPID; sleep 60"
    server = """sh -c 'trap : TERM INT; sh -c "$WORKER"'"""
    words, variables = ["bash", "-c", wrapper.format(server)], os.environ | {"WORKER": worker}
    with subprocess.Popen(words, env=variables, stdout=subprocess.PIPE, process_group=0) as first:

        def servers():
            processes = [each for each in read_processes() if each.group == first.pid]
            return [each.pid for each in proctree.servers_among(processes, number)]

        try:
            pid = int(first.stdout.readline())
            eventually(lambda: servers() == [pid], "the server alone is chosen")
        finally:
            os.killpg(first.pid, signal.SIGKILL)


def test_the_command_inherits_nothing_of_python_and_dumps_no_core():
    program = f"{STARTER}\nmain('', '/', {{'LD_PRELOAD': ''}}, True)"
    look = "ulimit -c; env; kill -PIPE $$"
    allow = "sh", "-c", 'ulimit -c "$(ulimit -Hc)"; exec "$@"', "sh"
    words = [*allow, sys.executable, "-ISc", program, "sh", "-c", look]
    done = subprocess.run(words, env={"LD_PRELOAD": ""}, capture_output=True, text=True)
    names = {line.partition("=")[0] for line in done.stdout.splitlines()} - {"_", "SHLVL"}
    assert (done.returncode, names) == (-signal.SIGPIPE, {"0", "HOME", "HOSTNAME", "PWD"})


@pytest.mark.parametrize(("sandbox", "folder"), [("/usr", "/"), ("/etc", "/usr")])
def test_without_a_config_the_command_stays_in_the_workdir_that_mesos_chose(sandbox, folder):
    words = [sys.executable, "-ISc", f"{STARTER}\nmain('', '', {{}}, False)", "pwd"]
    variables = {"LD_PRELOAD": "", "MESOS_SANDBOX": sandbox}
    assert subprocess.check_output(words, env=variables, cwd="/usr", text=True) == f"{folder}\n"


@as_root
def test_a_secret_stays_readable_when_other_tasks_start(tmp_path):
    def start_task(uid):
        secrets = [Secret("key", file="key", content=b"x")]
        secret_files.write(str(tmp_path), secrets, Volumes(str(tmp_path), ()))
        if uid:
            starter.give(str(tmp_path / "key"), uid, uid)
        found = (tmp_path / "key").stat()
        return found.st_uid, found.st_gid, found.st_mode & 0o777

    assert [start_task(999), start_task(0), start_task(999)] == [(999, 999, 0o600)] * 3
    assert [start_task(7), start_task(0)] == [(999, starter.SANDBOX_GROUP, 0o640)] * 2


@as_root
def test_nothing_behind_a_link_is_given_away(tmp_path):
    (tmp_path / "file").touch()
    (tmp_path / "link").symlink_to("file")
    (tmp_path / "folder").symlink_to(".")
    for path in ("link", "folder/file", "missing"):
        starter.give(str(tmp_path / path), 999, 999)
    assert (tmp_path / "file").stat().st_uid == 0


@as_root
@pytest.mark.parametrize(("of_files", "owner"), [((), 999), ((0, 7), 7), ((999, 7), 999)])
def test_a_user_gets_the_folder_of_another_only_for_its_own_files(tmp_path, of_files, owner):
    os.chown(tmp_path, 999, 999)
    for uid in of_files:
        (tmp_path / str(uid)).touch()
        os.chown(tmp_path / str(uid), uid, uid)
    starter.give(str(tmp_path), 7, 7)
    assert tmp_path.stat().st_uid == owner


@as_root
@pytest.mark.parametrize(
    ("path", "is_new"), [("", True), ("lost+found", True), ("lost+found/1", False), ("db", False)]
)
def test_only_an_empty_external_volume_is_changed(tmp_path, path, is_new):
    (tmp_path / path).mkdir(parents=True, exist_ok=True)
    assert starter.open_if_new(str(tmp_path)) == is_new
    assert tmp_path.stat().st_mode & 0o777 == (0o711 if is_new else 0o700)
    assert bool(os.listdir(tmp_path)) != is_new


@pytest.mark.parametrize("source", ["other", "link"])
def test_nothing_starts_on_another_folder_than_its_source(tmp_path, monkeypatch, source):
    monkeypatch.setenv("MESOS_SANDBOX", str(tmp_path))
    for name in ("data", "other"):
        (tmp_path / name).mkdir()
    (tmp_path / "link").symlink_to("data")
    starter.check_mount("data", str(tmp_path / "data"))
    with pytest.raises(SystemExit, match=f"{source} is not mounted"):
        starter.check_mount(source, str(tmp_path / "data"))


def test_a_store_is_read_and_a_damaged_one_is_refused(tmp_path):
    def field(number, value):
        return bytes((number << 3 | 2, len(value))) + value

    name = field(1, b"host:1") + field(2, b"a/db") + field(3, b"18")
    listed = bytes(4) + field(1, field(1, name) + field(2, b"layer") + field(3, b"sha256:c"))
    (tmp_path / "layers").mkdir()
    config = tmp_path / "layers/sha256:c"

    def read(images, text):
        (tmp_path / "storedImages").write_bytes(images)
        config.write_text(text)
        return stored_config.read_config("host:1/a/db:18", str(tmp_path), "")

    good = '{"config": {"User": "db"}}'
    assert read(listed, good) == {"User": "db"}
    cut = [(listed[:end], good) for end in range(len(listed))]
    for images, text in (*cut, (listed, "[]"), (listed, "[" * 10**5), (listed, '{"config": 1}')):
        with pytest.raises(stored_config.ERRORS):
            read(images, text)


@pytest.mark.slow
def test_the_starter_is_found_beside_the_byte_code_of_a_runtime(tmp_path):
    program = programs.executor(tmp_path / "kept", ("python-3", Path(sys.executable)))
    variables = {"PYTHONPATH": str(program.write(tmp_path / "executor.pyz"))}
    show = "from holdfast_executor.containers.entry import STARTER; print(STARTER, end='')"
    assert subprocess.check_output([sys.executable, "-Sc", show], env=variables).decode() == STARTER
