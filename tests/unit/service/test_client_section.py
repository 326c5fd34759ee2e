"""`clients` in svc.yml: how they are read, that they restart nothing, and the ready-made ones."""

import subprocess
from configparser import ConfigParser
from dataclasses import replace

import pytest

from holdfast import ready_made
from holdfast.service.encode import from_json, pod_config_id, to_json
from holdfast.service.extra_model import ClientSpec
from holdfast.service.load import load
from holdfast.service.problems import ServiceError
from holdfast.service.update_preview import NOTHING, preview_update
from tests.sampling import sample

SVC_YML = """\
name: data
pods:
  db:
    count: 1
    tasks:
      init: {goal: ONCE, cmd: init, cpus: 1, memory: 32}
      server: {goal: RUNNING, cmd: run, cpus: 1, memory: 32, ports: {sql: {port: 0}}}
  job:
    count: 1
    tasks:
      once: {goal: ONCE, cmd: work, cpus: 1, memory: 32}
endpoints:
  all: {pod: db}
  primary: {pod: db, port: sql, role: {url: 'http://$POD_IP/'}}
"""


def read(folder, client=""):
    (folder / "svc.yml").write_text(SVC_YML + (client and f"clients:\n  {client}\n"))
    return load(folder / "svc.yml", {})


def test_a_client_restarts_nothing_and_is_stored_only_if_there_is_one(tmp_path):
    old = read(tmp_path)
    new = read(tmp_path, """sql: {pod: db, leader: primary, cmd: 'sql "$@"'}""")
    assert new.clients == (ClientSpec("sql", "db", "server", 'sql "$@"', "primary"),)
    assert list(map(pod_config_id, new.pods)) == list(map(pod_config_id, old.pods))
    there = {f"{pod.type}-0": pod for pod in old.pods}
    assert {each.action for each in preview_update(there, new)} == {NOTHING}
    assert not {"clients", "requires"} & set(to_json(old))
    assert to_json(new)["requires"] == ["clients"]
    assert from_json(to_json(new)) == new == replace(old, clients=new.clients)


@pytest.mark.parametrize(
    ("client", "path", "words"),
    [
        ("a/b: {pod: db, cmd: $@}", "clients.a/b", "expected letters"),
        ("a: {pod: db, cmd: sql}", "clients.a.cmd", 'add "$@"'),
        ("a: {pod: bd, cmd: $@}", "clients.a.pod", "db"),
        ("a: {pod: job, cmd: $@}", "clients.a.pod", "no task with goal RUNNING"),
        ("a: {pod: db, task: init, cmd: $@}", "clients.a.task", "server"),
        ("a: {pod: db, leader: all, cmd: $@}", "clients.a.leader", "primary"),
    ],
)
def test_errors(tmp_path, client, path, words):
    with pytest.raises(ServiceError) as raised:
        read(tmp_path, client)
    (problem,) = raised.value.errors
    assert (problem.path, words in problem.message) == (path, True)


@pytest.mark.parametrize("name", sample(ready_made.names()))
def test_each_ready_made_service_has_a_client(name):
    clients = load(ready_made.SERVICES / name / "svc.yml", {}).clients
    assert clients
    for client in clients:
        subprocess.run(["sh", "-nc", client.cmd], check=True)


def test_cqlsh_gets_its_password_in_no_argument_and_no_file_is_left(tmp_path):
    cqlsh = tmp_path / "release" / "bin" / "cqlsh"
    cqlsh.parent.mkdir(parents=True)
    cqlsh.write_text('#!/bin/sh\necho "$@"; stat -L -c %a "$3"; cat "$3" "$3"')
    cqlsh.chmod(0o755)
    client = load(ready_made.SERVICES / "cassandra" / "svc.yml", {}).clients[0]
    variables = {"CASSANDRA_PASSWORD": "50% 'a\\n$b", "PATH": "/usr/bin:/bin"}
    command = ["sh", "-c", client.cmd, client.name, "-e", "x"]
    said = subprocess.check_output(command, cwd=tmp_path, env=variables, text=True)
    assert said.startswith("--ssl --credentials /dev/fd/3 -e x\n600\n")
    assert said.count("password = 50% 'a\\n$b\n") == 2
    assert [path.name for path in tmp_path.iterdir()] == ["release"]


@pytest.mark.parametrize("password", [" 50% &a", "a\\n ", "\ta\n#b\n"])
def test_cqlsh_gets_the_spaces_around_a_password(password, tmp_path):
    """cqlsh reads both sections with ConfigParser, and the credentials override the cqlshrc."""
    cqlsh = tmp_path / "release" / "bin" / "cqlsh"
    cqlsh.parent.mkdir(parents=True)
    cqlsh.write_text('#!/bin/sh\n[ "$4 $5" = "--cqlshrc $3" ] && cat "$3"')
    cqlsh.chmod(0o755)
    command = ["sh", "-c", load(ready_made.SERVICES / "cassandra" / "svc.yml", {}).clients[0].cmd]
    variables = {"CASSANDRA_PASSWORD": password, "PATH": "/usr/bin:/bin"}
    file = ConfigParser()
    file.read_string(subprocess.check_output(command, cwd=tmp_path, env=variables, text=True))
    login = {**file["auth_provider"], **file["PlainTextAuthProvider"]}
    assert login == {"username": "cassandra", "password": password}
