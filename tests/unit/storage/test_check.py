"""What `install` and `check` find out on an agent without asking Ceph."""

import json
import socket
import subprocess
import sys
from argparse import Namespace

import pytest

from holdfast.agent.ceph import check, ext4, install, kernel_client
from holdfast.agent.ceph.agent_process import ISOLATORS, agent_findings
from holdfast.agent.ceph.dvdcli import MARK
from holdfast.agent.ceph.files import keyring_with
from holdfast.agent.ceph.findings import FAILED, OK, WARNING
from holdfast.agent.ceph.rules.faults import StorageError
from tests.unit.storage.test_classes import KEY


@pytest.fixture
def variables(tmp_path, monkeypatch):
    own = {"KEYS": str(tmp_path), "RUN": str(tmp_path / "run"), "CLIENT": ""}
    own = {f"HOLDFAST_STORAGE_{name}": value for name, value in own.items()}
    for name, value in own.items():
        monkeypatch.setenv(name, value)
    (tmp_path / "fast.keyring").write_text(keyring_with("holdfast", KEY) + keyring_with("b", KEY))
    return own


def test_install_keeps_the_user_and_the_pool(variables, tmp_path):
    def installed(user=None, pool=None):
        keyring = tmp_path / "fast.keyring"
        given = Namespace(name="fast", conf=keyring, keyring=keyring, user=user, pool=pool)
        text = install._files_of_class(given)["fast.json"]
        (tmp_path / "fast.json").write_text(text)
        return tuple(json.loads(text).values())

    assert installed() == ("holdfast", "holdfast")
    assert installed("client.b", "ssd") == installed() == ("b", "ssd")
    (tmp_path / "fast.keyring").write_text(keyring_with("holdfast", KEY))
    assert installed() == ("holdfast", "ssd")


def test_the_agent_must_have_the_driver_and_the_variables_of_the_check(
    variables, tmp_path, monkeypatch
):
    def found(**more):
        own = {**variables, "PATH": str(tmp_path), "MESOS_ISOLATION": ",".join(ISOLATORS), **more}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen(["/bin/sh", "-c", "echo; read _"], env=own, **pipes) as agent:
            agent.stdout.readline()
            (finding,) = agent_findings(agent.pid)
        return finding

    monkeypatch.setattr(sys, "argv", [str(tmp_path / "own")])
    for name in ("own", "dvdcli"):
        (tmp_path / name).write_bytes(MARK)
        (tmp_path / name).chmod(0o755)
    assert found().result == OK
    assert found(HOLDFAST_STORAGE_KEYS=str(tmp_path / "other")).result == FAILED
    assert found(HOLDFAST_STORAGE_RUN=str(tmp_path / "other")).result == WARNING
    (tmp_path / "dvdcli").write_bytes(MARK + b" of another release")
    assert f"install --folder {tmp_path}`" in found().text


def test_the_kernel_needs_the_first_protocol_of_one_monitor(variables, tmp_path, monkeypatch):
    monkeypatch.setattr(kernel_client, "BUS", tmp_path)
    monkeypatch.setattr(kernel_client, "kernel", lambda: (6, 1))
    with socket.socket() as monitor:
        monitor.bind(("127.0.0.1", 0))
        addresses = f"[v1:127.0.0.1:{monitor.getsockname()[1]}]"
        with pytest.raises(StorageError, match="reaches no monitor at 127"):
            check._require_monitor_for_kernel("fast", addresses)
        monitor.listen()
        check._require_monitor_for_kernel("fast", addresses)


def test_an_agent_that_cannot_encrypt_gets_a_note_and_is_ready(monkeypatch, tmp_path):
    def findings():
        return [(each.result, each.text) for each in check._encryption()]

    monkeypatch.setattr(ext4, "_BUILT_IN", tmp_path / "encryption")
    monkeypatch.setattr(check.kernel_client, "kernel", lambda: (6, 1))
    monkeypatch.setattr(check.processes, "find", lambda tool: None)
    ((result, text),) = findings()
    assert (result, "CONFIG_FS_ENCRYPTION" in text) == (check.NOTE, True)
    monkeypatch.setattr(check, "_findings", lambda folder, agent_pid: check._encryption())
    assert check.report(tmp_path, None) == 0
    (tmp_path / "encryption").touch()
    assert "e2fsprogs" in findings()[0][1]
    monkeypatch.setattr(check.processes, "find", lambda tool: f"/sbin/{tool}")
    assert findings() == []
