"""The driver with encrypted volumes on real Ceph. These tests do the executor's part."""

import errno
import os
import pwd
import subprocess
from dataclasses import replace

import pytest

from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.claim import KeyName
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast_executor.contract.encryption import SUBFOLDER
from holdfast_executor.volumes import fence_watch, fscrypt
from tests.releases.install import installed
from tests.releases.table import BY_VERSION
from tests.storage.agents import SERVICE, Agent, next_launch, write

pytestmark = [pytest.mark.slow, pytest.mark.long]

KEY = bytes(range(64))


def unlocked(top):
    (top / SUBFOLDER).mkdir(exist_ok=True)
    folder = os.open(top / SUBFOLDER, os.O_RDONLY)
    try:
        fscrypt.set_policy(folder, fscrypt.add_key(folder, KEY))
    finally:
        os.close(folder)
    return top / SUBFOLDER


def driver_of(version, folder):
    """Return the driver that this release writes."""
    code = (
        "import pathlib; from holdfast.storage import program;program.write(pathlib.Path('dvdcli'))"
    )
    folder.mkdir()
    python = installed(BY_VERSION[version]).bin / "python"
    subprocess.run([python, "-I", "-c", code], cwd=folder, check=True)
    return folder / "dvdcli"


def test_a_takeover_fences_ext4_and_keeps_what_was_synced(pool, agents):
    here, there = agents
    volume = pool.create(encrypted=True)
    first = unlocked(here.mount(volume))
    write(first / "log", "one\n")
    top = there.mount(next_launch(volume))
    with pytest.raises(OSError, match=r"Input/output error|Read-only"):
        write(first / "log", "too late\n")
    assert fence_watch._error_and_size(str(first.parent))[0] in (errno.EIO, errno.EROFS)
    assert "log" not in os.listdir(top / SUBFOLDER)
    assert (unlocked(top) / "log").read_text() == "one\n"
    here.unmount(volume)
    there.unmount(next_launch(volume))
    assert here.leftovers() == there.leftovers() == []


@pytest.mark.parametrize("version", ["0.11.0", "0.13.1"])
def test_an_earlier_driver_changes_nothing_of_an_encrypted_volume(pool, agents, tmp_path, version):
    old = Agent(tmp_path / "old", driver_of(version, tmp_path / version), tmp_path / "keys")
    volume = pool.create(encrypted=True)
    before = pool.image(volume).claim
    try:
        error = old.refusal(volume)
        assert error.fault is Fault.AGENT
        assert "holdfast storage install" in error.text
        assert old.refusal(replace(volume, encrypted=False)).fault is Fault.DAMAGED
        assert pool.image(volume).claim == before
        assert not pool.ceph.run("rbd", "diff", f"{volume.pool}/{volume.image}")
        plain = pool.create()
        write(old.mount(plain) / "log", "as ever\n")
        old.unmount(plain)
    finally:
        old.lose_power()
    assert (agents[0].mount(next_launch(plain)) / "log").read_text() == "as ever\n"


@pytest.mark.parametrize("encrypted", [False, True])
def test_a_launch_for_the_other_kind_is_refused(pool, agents, encrypted):
    volume = pool.create(encrypted=encrypted)
    before = pool.image(volume).claim
    error = agents[0].refusal(replace(volume, encrypted=not encrypted))
    assert error.fault is Fault.DAMAGED
    assert "It is left as it is" in error.text
    assert pool.image(volume).claim == before


def test_a_clone_names_the_key_of_its_original_and_gets_another_user_without_it(pool, agents):
    here, there = agents
    volume = replace(pool.create(encrypted=True), owner="root")
    data = unlocked(here.mount(volume))
    (data / "folder").mkdir()
    write(data / "folder/log", "one\n")
    source = ask.Source(SERVICE, volume.volume_id)
    with pytest.raises(StorageError, match="is encrypted, and a clone has the same key"):
        pool.create(source)
    clone = pool.create(source, encrypted=True)
    assert pool.image(clone).claim.encryption == KeyName(volume.volume_id, "disk-key")
    copy = unlocked(there.mount(clone))
    assert (copy / "folder/log").read_text() == "one\n"
    assert {each.stat().st_uid for each in (copy, *copy.rglob("*"))} == {
        pwd.getpwnam("nobody").pw_uid
    }
