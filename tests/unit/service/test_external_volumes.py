"""The key `fenced`, and the warnings about two writers on an external volume."""

from dataclasses import replace

import pytest

from holdfast.service.advice import advice
from holdfast.service.changes import executor_changed, pod_changed
from holdfast.service.encode import config_id, from_json, to_json
from holdfast.service.external_volumes import shared_with_others
from holdfast.service.load import load

POLICY = "replacement-failure-policy: {permanent-failure-timeout-secs: 5}\n"
POD = """\
  %s:
    count: 2
    external-volumes:
      data: {type: DOCKER, container-path: data, %s}
    tasks:
      server: {goal: RUNNING, cpus: 1, memory: 32, cmd: serve}
"""


@pytest.fixture
def read(tmp_path):
    def read(top="", **pods):
        head = "name: s\nscheduler: {user: root, principal: p, zookeeper: 'zk:2181'}\n"
        text = "".join(POD % each for each in pods.items())
        (tmp_path / "svc.yml").write_text(f"{head}{top}pods:\n{text}")
        return load(tmp_path / "svc.yml", {})

    return read


def test_a_policy_with_a_volume_that_is_not_fenced(read):
    (warning,) = advice(read(POLICY, db="driver-name: d"))
    assert warning.path == "pods.db.external-volumes.data"
    assert "set `fenced: true`" in warning.message
    assert not advice(read(db="driver-name: d"))
    assert not advice(read(POLICY, db="driver-name: d, fenced: true"))
    assert not advice(read(POLICY, db="driver-name: d, volume-mode: RO"))


def test_several_writers_in_one_service(read):
    named = "driver-name: d, volume-name: v"
    (warning,) = advice(read(a=named, b=named))
    assert "a-0 and b-0 both write to d/v_0" in warning.message
    (warning,) = advice(read(a="driver-name: pxd, driver-options: shared=true"))
    assert "a-0 and a-1 both write to pxd/s-a" in warning.message
    assert not advice(read(a=named, b=f"{named}, volume-mode: RO"))


def test_writers_in_several_services(read):
    named, unnamed = read(a="driver-name: d, volume-name: v"), read(a="driver-name: d")
    assert "a-0 of s and a-0 of t" in shared_with_others(named, [replace(named, name="t")])
    assert shared_with_others(unnamed, [replace(unnamed, name="t")]) is None


def test_fenced_restarts_nothing(read):
    old, new = read(db="driver-name: d"), read(db="driver-name: d, fenced: true")
    assert config_id(old) != config_id(new)
    assert not pod_changed(old.pod("db"), new.pod("db"))
    assert not executor_changed(old.pod("db"), new.pod("db"))


def test_a_definition_stored_without_the_key_keeps_its_id(read):
    stored = to_json(read(db="driver-name: d"))
    assert "fenced" not in stored["pods"][0]["external_volumes"][0]
    assert config_id(from_json(stored)) == "7a3a3e1e-bb81-b7ad-43f9-6a35d35b683f"
