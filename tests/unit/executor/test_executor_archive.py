"""The archive: its start, and old Pythons. And the bootstrap program."""

import ast
import os
import shutil
import subprocess
import sys
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest

import holdfast_executor
from holdfast_executor import bootstrap
from holdfast_executor.contract import ARCHIVE_NAME
from holdfast_executor.contract.start_command import START, start_command
from tests.executor_archive import digest, working_pythons
from tests.unit.executor.fake_agent import FakeAgent, RunningExecutor

PACKAGE = Path(holdfast_executor.__file__).parent
SOURCES = sorted(PACKAGE.rglob("*.py"))


def test_it_holds_the_package_and_nothing_of_the_scheduler(archive: Path) -> None:
    wanted = {str(source.relative_to(PACKAGE.parent)) for source in SOURCES}
    wanted = wanted - {"holdfast_executor/__main__.py"} | {"__main__.py"}
    with zipfile.ZipFile(archive) as packed:
        assert set(packed.namelist()) == wanted | {f"{name}c" for name in wanted}


def test_another_python_compiles_the_sources(archive: Path, tmp_path: Path) -> None:
    """For that, the byte code gets the number of another version."""
    with zipfile.ZipFile(archive) as ours, zipfile.ZipFile(tmp_path / ARCHIVE_NAME, "w") as other:
        for name in ours.namelist():
            is_code = name.endswith(".pyc")
            other.writestr(name, b"\1\1" + ours.read(name)[2:] if is_code else ours.read(name))
    done = run_archive(tmp_path, digest(tmp_path / ARCHIVE_NAME))
    assert done.returncode == 2
    assert "MESOS_AGENT_ENDPOINT is not set" in done.stderr


@pytest.mark.parametrize("source", SOURCES, ids=lambda path: str(path.relative_to(PACKAGE)))
def test_sources_are_python_3_8_of_the_standard_library(source: Path) -> None:
    tree = ast.parse(source.read_text(), feature_version=(3, 8))
    imported = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            imported |= {alias.name.partition(".")[0] for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0
            imported.add((node.module or "").partition(".")[0])
    assert imported <= set(sys.stdlib_module_names) | {"holdfast_executor"}
    assert "__future__" in imported or "->" not in source.read_text()


def test_the_command_that_starts_it_is_python_3_8() -> None:
    ast.parse(START, feature_version=(3, 8))


@pytest.mark.parametrize("python", working_pythons(), ids=lambda path: Path(path).name)
def test_it_runs_a_task_on_other_pythons(
    agent: FakeAgent, start_executor: Callable[..., RunningExecutor], python: str
) -> None:
    executor = start_executor(python=python)
    executor.launch("./bootstrap -print-env=false && echo done")
    assert executor.wait() == 0
    assert agent.states() == ["TASK_RUNNING", "TASK_FINISHED"]
    assert executor.read("stdout") == "done\n"


def run_archive(folder: Path, sha256: str) -> subprocess.CompletedProcess[str]:
    """Run the archive in a folder as an agent does, in the environment of no agent."""
    return subprocess.run(
        ["/bin/sh", "-c", start_command(sha256)],
        cwd=folder,
        env={"PATH": os.environ["PATH"]},
        capture_output=True,
        text=True,
        check=False,
    )


def test_the_command_starts_the_archive(archive: Path, tmp_path: Path) -> None:
    shutil.copy(archive, tmp_path)
    done = run_archive(tmp_path, digest(archive))
    assert done.returncode == 2
    assert "MESOS_AGENT_ENDPOINT is not set" in done.stderr


def test_nothing_runs_of_an_archive_that_was_replaced(archive: Path, tmp_path: Path) -> None:
    """Nor of modules that lie beside it."""
    proof = tmp_path / "proof"
    evil = f"open({str(proof)!r}, 'w')\n"
    with zipfile.ZipFile(tmp_path / ARCHIVE_NAME, "w") as replaced:
        for name in ("__main__.py", "holdfast_executor/__init__.py", "holdfast_executor/main.py"):
            replaced.writestr(name, evil)
    for name in ("hashlib", "ctypes", "holdfast_executor"):
        (tmp_path / f"{name}.py").write_text(evil)
    done = run_archive(tmp_path, digest(archive))
    assert done.returncode == 1
    assert "is not the executor that the scheduler sent" in done.stderr
    assert not proof.exists()


def test_it_starts_where_memory_has_no_files(archive: Path, tmp_path: Path) -> None:
    """As on Linux before 3.17. It then imports all modules before a task can change the archive."""
    shutil.copy(archive, tmp_path)
    program = "import os\nvars(os).pop('memfd_create', None)\n" + START.replace(
        "syscall(319", "syscall(9999"
    )
    program = program.replace(
        "sys.exit(main())", "code = main(); print(*sys.modules); sys.exit(code)"
    )
    done = subprocess.run(
        [sys.executable, "-IS", "-c", program, ARCHIVE_NAME, digest(archive)],
        cwd=tmp_path,
        env={},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 2
    assert "MESOS_AGENT_ENDPOINT is not set" in done.stderr
    assert "holdfast_executor.drills.orders" in done.stdout.split()


# Bootstrap


def test_flags_in_the_syntax_of_go() -> None:
    options = bootstrap.parse(
        ["-resolve=false", "--template=F", "-verbose", "--resolve-hosts", "a, b", "-insecure=1"]
    )
    assert options.resolve_hosts == ("a", "b")
    assert options.resolve_timeout == 300.0
    assert options.template_max == 1024 * 1024
    on = [name for name, value in options.switches.items() if value]
    assert on == ["verbose", "print-env", "insecure", "self-resolve", "install-certs"]


def test_flags_end_at_the_first_other_word() -> None:
    assert not bootstrap.parse(["--", "-verbose"]).switches["verbose"]
    assert not bootstrap.parse(["word", "-verbose"]).switches["verbose"]


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (["-nonsense"], "flag '-nonsense'"),
        (["-template=maybe"], "expected true or false, found 'maybe'"),
        (["-resolve-hosts"], "needs a value"),
        (["-resolve-timeout=x"], "invalid duration 'x'"),
        (["-template-max-bytes=x"], "template-max-bytes"),
    ],
)
def test_wrong_flags_are_refused(words: list[str], text: str) -> None:
    with pytest.raises(bootstrap.BootstrapError, match=text):
        bootstrap.parse(words)


def test_secrets_are_hidden_in_the_printed_environment() -> None:
    environment = {"DB_PASSWORD": "x", "A": "1", "MY_TOKEN": "y"}
    assert bootstrap.printable(environment, insecure=False) == [
        "A=1",
        "DB_PASSWORD=********",
        "MY_TOKEN=********",
    ]
    assert "DB_PASSWORD=x" in bootstrap.printable(environment, insecure=True)


@pytest.fixture
def sandbox(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return tmp_path


def test_templates_named_by_the_environment_are_rendered(sandbox: Path) -> None:
    (sandbox / "raw").write_text("{{#ON}}on={{ON}}\n{{/ON}}{{^OFF}}off={{OFF}}{{/OFF}}")
    environment = {
        "MESOS_SANDBOX": str(sandbox),
        "CONFIG_TEMPLATE_A": "raw,etc/a.conf",
        "ON": "true",
        "OFF": "FALSE",
    }
    assert bootstrap.main(["-resolve-hosts=localhost"], environment) == 0
    assert (sandbox / "etc/a.conf").read_text() == "on=true\noff=false"


@pytest.mark.parametrize(
    ("value", "content", "text"),
    [
        ("raw", "x", "expected SOURCE,DESTINATION"),
        ("missing,a", "x", "No such file"),
        ("raw,a", "{{", "line 1"),
        ("raw,a", "x" * 100, "100 bytes, but the limit is 10"),
    ],
)
def test_templates_that_cannot_be_rendered_fail(
    sandbox: Path, capsys: pytest.CaptureFixture[str], value: str, content: str, text: str
) -> None:
    (sandbox / "raw").write_text(content)
    environment = {"MESOS_SANDBOX": str(sandbox), "CONFIG_TEMPLATE_A": value}
    assert bootstrap.main(["-template-max-bytes=10"], environment) == 1
    assert text in capsys.readouterr().err


def test_a_host_that_does_not_resolve_fails_in_time(
    sandbox: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bootstrap, "RESOLVE_RETRY", 0.01)
    flags = ["-resolve-hosts=no-such-host.invalid", "-resolve-timeout=50ms"]
    assert bootstrap.main(flags, {}) == 1
    assert "did not resolve within 0.05 s" in capsys.readouterr().err


def test_certificates_are_given_to_the_java_of_the_task(sandbox: Path) -> None:
    (sandbox / ".ssl").mkdir()
    (sandbox / ".ssl/ca.crt").write_text("certificate")
    keytool = sandbox / "java/bin/keytool"
    keytool.parent.mkdir(parents=True)
    keytool.write_text(f'#!/bin/sh\necho "$@" > {sandbox}/called\n')
    keytool.chmod(0o755)
    environment = {"MESOS_SANDBOX": str(sandbox), "JAVA_HOME": str(sandbox / "java")}
    assert bootstrap.main([], environment) == 0
    called = (sandbox / "called").read_text()
    assert f"-file {sandbox}/.ssl/ca.crt" in called
    assert "-importcert" in called
