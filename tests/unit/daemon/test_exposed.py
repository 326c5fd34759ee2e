"""Secrets of the scheduler that others on its machine could read."""

import os
import resource
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from holdfast.daemon.exposed import readable_by_all, warnings
from holdfast.daemon.main import main


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A folder that every user of the machine can enter, as pytest's is not."""
    for parent in (tmp_path, *tmp_path.parents):
        if not parent.stat().st_mode & 0o001:
            parent.chmod(parent.stat().st_mode | 0o011)
    return tmp_path


def test_keys_that_every_user_can_read_are_found(folder: Path) -> None:
    secrets = folder / "secrets" / "db"
    secrets.mkdir(parents=True)
    files = {
        "api_tls_key": folder / "key.pem",
        "api_credentials": folder / "credentials.yml",
        "api_tls_cert": folder / "cert.pem",
        "state_key_file": folder / "state.key",
    }
    for file in (*files.values(), secrets / "password"):
        file.touch()
        file.chmod(0o644)
    files["state_key_file"].chmod(0o640)  # as systemd hands credentials over
    given = {**files, "secrets_dir": folder / "secrets", "port": 8080, "master_ca": None}
    found = {file.name for file in readable_by_all(given)}
    assert found == {"key.pem", "credentials.yml", "password"}
    secrets.chmod(0o700)
    assert secrets / "password" not in set(readable_by_all(given)), "nobody else gets there"


def test_the_warning_says_what_to_type(folder: Path) -> None:
    account = folder / "account.json"
    account.touch(0o644)
    (line,) = warnings({}, {"DCOS_SERVICE_ACCOUNT_CREDENTIAL": str(account)})
    assert str(account) in line
    assert line.endswith(f"type: chmod 600 {account}")
    assert not list(warnings({}, {"DCOS_SERVICE_ACCOUNT_CREDENTIAL": '{"uid": "a"}'}))


@pytest.mark.parametrize("option", ["--master", "--zookeeper"])
def test_a_password_among_the_arguments_is_refused(option: str) -> None:
    """`ps` shows them to every user."""
    result = CliRunner().invoke(main, ["--multi", "many", option, "zk://db:hunter2@zk1/mesos"])
    assert result.exit_code == 2
    assert "HOLDFAST_" + option.strip("-").upper() in result.output
    assert "hunter2" not in result.output


@pytest.mark.slow
def test_the_scheduler_dumps_no_core(tmp_path: Path) -> None:
    """Its memory, which has all secrets, is also closed to other processes of its user then."""
    definition = tmp_path / "svc.yml"
    os.mkfifo(definition)
    program = "from holdfast.daemon.main import main; main()"
    command = [sys.executable, "-c", program, str(definition), "--master", "m:1"]
    process = subprocess.Popen(command, cwd=tmp_path, stderr=subprocess.DEVNULL)
    _, hard = resource.getrlimit(resource.RLIMIT_CORE)
    resource.prlimit(process.pid, resource.RLIMIT_CORE, (hard, hard))
    with definition.open("w"):  # it has begun to read
        process.send_signal(signal.SIGSEGV)
        _, status = os.waitpid(process.pid, 0)
    process.wait()
    assert os.WTERMSIG(status) == signal.SIGSEGV
    assert not os.WCOREDUMP(status)


@pytest.mark.parametrize(
    ("line", "warned"),
    [
        ("COUNT=3", False),
        ("DB_PASSWORD=x", True),
        ("FRAMEWORK_ZOOKEEPER=db:x@zk1:2181", True),
        ("URI=https://db:x@host/file", True),
    ],
)
def test_a_file_of_variables_is_warned_of_if_it_has_credentials(folder, line, warned):
    (folder / "env").write_text(f"{line}\n")
    (folder / "env").chmod(0o644)
    assert bool(list(warnings({"env_file": folder / "env"}, {}))) is warned


@pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")
@pytest.mark.slow
def test_the_credentials_of_a_repository_are_warned_of(folder):
    (folder / "archive.env").write_text("RESTIC_PASSWORD=x\n")
    (folder / "archive.env").chmod(0o644)
    (folder / "all.yml").write_text("repositories: {a: {url: /nowhere, env-file: archive.env}}")
    (folder / "invalid").write_text("[")  # ends the start before it connects
    program = "from holdfast.daemon.main import main; main()"
    words = ["--multi=many", "--master=127.0.0.1:1", "--zookeeper=127.0.0.1:1", "--host=127.0.0.1"]
    words += ["--backup-repositories=all.yml", "--api-credentials=invalid"]
    ended = subprocess.run(
        [sys.executable, "-c", program, *words], cwd=folder, capture_output=True, timeout=60
    )
    assert f"chmod 600 {folder}/archive.env".encode() in ended.stderr
