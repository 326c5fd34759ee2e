"""`switchover` of an endpoint in svc.yml."""

import pytest

from holdfast import ready_made
from holdfast.service.encode import from_json, to_json
from holdfast.service.extra_model import SwitchoverSpec
from holdfast.service.hosted import files_of
from holdfast.service.load import load
from holdfast.service.problems import ServiceError

SVC_YML = """\
name: data
pods:
  db:
    count: 2
    tasks:
      server: {goal: RUNNING, cmd: run, cpus: 1, memory: 32, ports: {sql: {port: 0}}}
endpoints:
  primary:
    pod: db
    port: sql
"""
ROLE = "role: {url: 'http://$POD_IP/'}"


def read(folder, *lines):
    (folder / "svc.yml").write_text(SVC_YML + "".join(f"    {line}\n" for line in lines))
    return load(folder / "svc.yml", {})


def test_the_input_is_no_template_and_is_stored_and_sent_with_the_definition(tmp_path):
    (tmp_path / "hand.py").write_text("{{#open")
    spec = read(tmp_path, ROLE, "switchover: {cmd: python3 -, input: hand.py, timeout: 2m}")
    assert spec.endpoints[0].switchover == SwitchoverSpec("python3 -", 120, "hand.py", "{{#open")
    assert from_json(to_json(spec)) == spec
    assert to_json(spec)["requires"] == ["switchover"]
    assert dict(files_of(spec)) == {"hand.py": "{{#open"}


def test_an_endpoint_without_one_is_stored_as_before(tmp_path):
    record = to_json(read(tmp_path, ROLE))
    assert "requires" not in record
    assert "switchover" not in record["endpoints"][0]


@pytest.mark.parametrize(
    ("lines", "told"),
    [
        (("switchover: {cmd: hand}",), "role: is required with `switchover`"),
        ((ROLE, "switchover: {timeout: 10}"), "switchover.cmd"),
        ((ROLE, "switchover: {command: hand}"), "cmd"),
        ((ROLE, "switchover: {cmd: hand, timeout: 0}"), "switchover.timeout"),
        ((ROLE, "switchover: {cmd: hand, input: none.py}"), "input: 'none.py' cannot be read"),
    ],
)
def test_mistakes_are_named(tmp_path, lines, told):
    with pytest.raises(ServiceError) as raised:
        read(tmp_path, *lines)
    assert told in str(raised.value)


@pytest.mark.parametrize("name", ["postgres", "redis-sentinel", "etcd"])
def test_ready_made_services_have_one(name):
    endpoints = load(ready_made.SERVICES / name / "svc.yml", {}).endpoints
    assert [bool(each.switchover) for each in endpoints if each.role] == [True]
