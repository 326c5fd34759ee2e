"""The key `runtimes`, the folder of `--runtimes`, and what is said when something is missing."""

import pytest

from holdfast.core.tasks.missing_programs import with_remedy
from holdfast.inputs.problems import InputError
from holdfast.runtimes.folder import read_runtimes
from holdfast.service.changes import executor_changed
from holdfast.service.encode import with_all_keys
from holdfast.service.hosted import Hosted
from holdfast.service.problems import ServiceError
from holdfast.service.runtimes import require_runtimes
from holdfast.service.settings.staying import with_staying
from tests.small_runtimes import write_runtimes

TEXT = """\
settings:
  VERSION: {default: '2.0', stays: pods.db.runtimes.db, former-default: agent}
name: demo
pods:
  db:
    count: 1
    runtimes: ['db-{{VERSION}}']
    tasks:
      server: {goal: RUNNING, cmd: db, cpus: 1, memory: 64}
"""


def read(text=TEXT, **variables):
    return Hosted("demo", text, variables, {}).read()


@pytest.mark.parametrize(("version", "runtimes"), [("agent", ()), ("1.5", ("db-1.5",))])
def test_a_service_keeps_its_programs_when_the_default_changes(version, runtimes):
    running = read(VERSION=version)
    assert running.pods[0].runtimes == runtimes
    assert with_staying(TEXT, {}, with_all_keys(running)) == {"VERSION": version}
    assert executor_changed(running.pods[0], read().pods[0])


@pytest.mark.parametrize("version", ["latest", "1/../x", "1 2", "1:2", "1" * 100])
def test_a_version_is_one_plain_word(version):
    with pytest.raises(ServiceError, match="expected NAME-VERSION"):
        read(VERSION=version)


def test_an_image_has_no_runtimes():
    with pytest.raises(ServiceError, match="cannot be used with `image`"):
        read(f"{TEXT}    image: db\n")


def test_a_missing_runtime_is_named_with_those_that_are_there():
    require_runtimes(read(), ["db-2.0"])
    with pytest.raises(ServiceError, match=r"db-2.0, but the scheduler has only db-1\. "):
        require_runtimes(read(), ["db-1", "python-3"])
    with pytest.raises(ServiceError, match="Start it with --runtimes"):
        require_runtimes(read(), [])


def test_a_truncated_archive_is_found_before_any_server_stops(tmp_path):
    folder = write_runtimes(tmp_path / "r", {"db-1": ""})
    (folder / "db-1.tar.gz").write_bytes(b"\x1f\x8b")
    with pytest.raises(InputError, match="is damaged"):
        read_runtimes(folder)


def test_the_executor_gets_the_newest_python(tmp_path):
    folder = write_runtimes(tmp_path / "r", {"python-3.13.1": "", "python-3.9.20": ""})
    assert read_runtimes(folder).served("").for_executor([]) == ("python-3.13.1", "")


@pytest.mark.parametrize(
    ("name", "told"),
    [("../db-1", "expected a SHA-256"), ("db-2", "is missing"), ("db-1", "has two digests")],
)
def test_a_wrong_line_of_the_digests_is_named(tmp_path, name, told):
    folder = write_runtimes(tmp_path / "r", {"db-1": ""})
    with (folder / "SHA256SUMS").open("a") as sums:
        sums.write(f"{'0' * 64}  {name}.tar.gz\n")
    with pytest.raises(InputError, match=told) as raised:
        read_runtimes(folder)
    assert raised.value.problem.line == 2


@pytest.mark.parametrize(
    ("said", "remedy"),
    [
        ("exit code 127: /bin/bash: line 1: etcd: command not found", "Install etcd on agent a1"),
        ("sh: 1: exec: python3: not found", "Install Python 3.8 or later as python3 on agent a1"),
        ("env: 'java': No such file or directory", "Install java on agent a1"),
        ("db-0: this agent has no user mysql. Install it", "agent a1 has no user mysql"),
        ("Failed to create executor directory: No such user 'db'", "Create that user on agent a1"),
    ],
)
def test_what_is_missing_is_named_with_its_agent(said, remedy):
    assert remedy in with_remedy(said, "a1")


@pytest.mark.parametrize("said", ["exit code 1: table: not found", "exit code 1: no such user"])
def test_the_words_of_a_server_get_no_such_remedy(said):
    assert with_remedy(said, "a1") == said
