"""What the driver does about releases of Ceph, Linux and xfsprogs that differ between machines."""

import base64
import os
import struct
from dataclasses import replace

import pytest

from holdfast.agent.ceph import host, kernel_client, xfs
from holdfast.agent.ceph.files import keyring_with, only_key_of
from holdfast.agent.ceph.pool_state import flaws_of
from holdfast.agent.ceph.processes import find, run
from holdfast.agent.ceph.settings import conf_text
from tests.unit.storage.test_program import WANTED


@pytest.mark.parametrize(
    ("usage", "more"),
    [
        ("[-i projid32bit=0|1,sparse=0|1]", ""),
        ("[-i sparse=0|1,nrext64=0|1]", " -i nrext64=0"),
        (
            "[-m bigtime=0|1,metadir=0|1] [-i nrext64=0|1,\n exchange=0|1] [-n parent=0|1]]",
            " -i nrext64=0 -i exchange=0 -n parent=0 -m metadir=0",
        ),
    ],
)
def test_mkfs_leaves_out_the_newer_features_that_it_knows(usage, more):
    assert " ".join(xfs.common_features(usage)) == f"-m reflink=1{more}"


@pytest.mark.parametrize(
    ("type_", "length", "release", "asked", "kind"),
    [
        (1, 16, (6, 1), "", "kernel"),
        (2, 32, (6, 12), "", "user-space"),
        (2, 32, (5, 14), "kernel", "kernel"),
        (2, 32, (7, 0), "", "kernel"),
    ],
)
def test_the_kernel_gets_only_a_key_that_it_knows(
    tmp_path, monkeypatch, type_, length, release, asked, kind
):
    key = base64.b64encode(struct.pack("<HIIH", type_, 1 << 30, 7, length) + bytes(length))
    keyring = tmp_path / "fast.keyring"
    keyring.write_text(only_key_of("holdfast", keyring_with("holdfast", key.decode())))
    monkeypatch.setenv("HOLDFAST_STORAGE_CLIENT", asked)
    monkeypatch.setattr(kernel_client, "BUS", tmp_path)
    monkeypatch.setattr(kernel_client, "kernel", lambda: release)
    found, why = host.client_kind([keyring])
    assert found == kind
    assert ("storage fast has the type aes256k" in why) == (kind == "user-space")


def test_the_kernel_keeps_the_protocol_that_the_operator_has_chosen():
    only_v2 = replace(WANTED, monitors="[v2:10.0.0.1:3300]")
    secure = "rbd_default_map_options = ms_mode=secure\n"
    assert "ms_mode" not in kernel_client.map_options(only_v2, (6, 1), f"[global]\n{secure}")
    assert "ms_mode" in kernel_client.map_options(only_v2, (6, 1), f"[global]\n# {secure}")


@pytest.mark.parametrize(
    ("listed", "release", "is_old"),
    [
        ("blacklist", "octopus", True),
        ("blocklist", "nautilus", True),
        ("blocklist", "pacific", False),
        ("blocklist", "tentacle", False),
    ],
)
def test_a_cluster_before_ceph_16_is_not_safe(listed, release, is_old):
    flaws = flaws_of({"type": 1, "tiers": []}, {listed: {}, "require_osd_release": release})
    assert ["older than Ceph 16" in each for each in flaws] == [True] * is_old


def test_a_large_volume_has_no_longer_log_than_a_small_one():
    assert xfs.log_options(512 << 20) == []
    assert xfs.log_options(4 << 40) == ["-l", "size=64m"]


@pytest.mark.parametrize(
    ("monitors", "mode", "release", "kind", "v1"),
    [
        (WANTED.monitors, "", (5, 10), "kernel", ["10.0.0.1:6789"]),
        ("[v2:[fd00::1]:3300,v1:[fd00::1]:6789]", "", (6, 1), "kernel", ["[fd00::1]:6789"]),
        (WANTED.monitors, "secure", (5, 10), "user-space", []),
        (WANTED.monitors, "secure", (5, 11), "kernel", []),
        ("[v2:10.0.0.1:3300]", "", (5, 10), "user-space", []),
    ],
)
def test_the_kernel_gets_only_a_protocol_that_it_knows(
    tmp_path, monkeypatch, monitors, mode, release, kind, v1
):
    conf = mode and f"[client]\nrbd_default_map_options = ms_mode={mode}\n"
    (tmp_path / "fast.conf").write_text(conf)
    (tmp_path / "fast.keyring").touch()
    monkeypatch.setenv("HOLDFAST_STORAGE_KEYS", str(tmp_path))
    monkeypatch.setenv("HOLDFAST_STORAGE_CLIENT", "")
    monkeypatch.setattr(kernel_client, "BUS", tmp_path)
    monkeypatch.setattr(kernel_client, "kernel", lambda: release)
    assert host.client_kind([tmp_path / "fast.keyring"], monitors)[0] == kind
    assert kernel_client.v1_monitors(monitors, conf) == v1
    assert ("ms_client_mode = secure" in conf_text(WANTED)) == bool(mode)


@pytest.mark.skipif(not find("mkfs.xfs"), reason="needs xfsprogs")
@pytest.mark.parametrize(("bigtime", "inobtcount"), [(0, 0), (0, 1), (1, 0)])
def test_a_file_system_tells_whether_it_is_too_new_for_a_kernel(tmp_path, bigtime, inobtcount):
    device = tmp_path / "device"
    device.touch()
    assert not xfs.is_too_new(str(device), (5, 4))
    os.truncate(device, 512 << 20)
    run("mkfs.xfs", "-q", "-m", f"bigtime={bigtime},inobtcount={inobtcount}", device)
    found = [xfs.is_too_new(str(device), release) for release in ((5, 4), (5, 10))]
    device.unlink()
    assert found == [bool(bigtime or inobtcount), False]
