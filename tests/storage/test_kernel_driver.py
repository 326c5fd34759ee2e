"""The way of users' agents: the kernel's driver, in an emulated machine."""

import shutil
import subprocess
from pathlib import Path

import pytest

from holdfast import programs
from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.state import OVERHEAD, OVERHEAD_MB
from holdfast_executor.volumes import fscrypt
from holdfast_playground import ceph as playground_ceph
from holdfast_playground import network
from holdfast_playground.ceph import Ceph
from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.running_service import wait_until
from tests.storage import guest as guests
from tests.storage.agents import CLASS, SIZE_MB, Agent, Pool, next_launch, write

OBSTACLE = playground_ceph.obstacle() or guests.obstacle() or network.obstacle()
pytestmark = [pytest.mark.long, pytest.mark.skipif(OBSTACLE is not None, reason=str(OBSTACLE))]


@pytest.fixture
def pool(tmp_path):
    """The guest has a loopback of its own, so Ceph needs the addresses of a playground."""
    with running(tmp_path / "cluster", ClusterSpec(agents=3, network_namespaces=True)) as cluster:
        ceph = Ceph.beside(cluster)
        ceph.up()
        yield Pool(ceph)


@pytest.mark.timeout(1200)
def test_the_kernel_mounts_grows_fences_and_is_fenced(pool, tmp_path):
    shutil.copy(pool.ceph.keyring, tmp_path / f"{CLASS}.keyring")
    driver = programs.storage().write(tmp_path / "dvdcli")
    other = Agent(tmp_path / "other", driver, tmp_path)
    first = pool.create()
    second = next_launch(first)
    third = next_launch(second)
    fourth = next_launch(third)
    try:
        with guests.running_guest(tmp_path, driver, tmp_path) as guest:

            def output(line):
                code, text = guest.shell(line)
                assert code == 0, text
                return text

            def appends(folder, text):
                return guest.shell(f"echo {text} >> {folder}/log && sync {folder}/log")[0] == 0

            def megabytes(folder):
                return int(output(f"stat -f -c %b {folder}")) >> 8

            # The first start of these takes long in an emulator.
            output("/usr/bin/python3 -c 'import rados, rbd'; rbd --version; mkfs.xfs -V")
            folder = guest.mount(first)
            assert output(f"findmnt -no SOURCE {folder}") == "/dev/rbd0\n"
            assert "read_from_replica=localize" in output("cat /sys/bus/rbd/devices/0/config_info")
            assert appends(folder, "one")
            before = megabytes(folder)
            pool.ask(ask.Grow(first.volume_id, 2 * SIZE_MB))
            wait_until("it has grown", lambda: megabytes(folder) == before + SIZE_MB, every=1)
            assert pool.ask(ask.TakeSnapshot(first.volume_id, "s")).snapshots
            guest.unmount(first)
            assert (pool.image(first).claim.clients, pool.blocked()) == ((), {})

            there = other.mount(second)
            write(there / "log", "two\n")
            folder = guest.mount(third)
            with pytest.raises(OSError, match="Input/output error"):
                write(there / "log", "too late\n")
            assert appends(folder, "three")
            assert "XFS (loop0): Ending recovery" in output("dmesg --color=never")

            there = other.mount(fourth)
            assert not appends(folder, "too-late")
            guest.unmount(third)
            assert (
                output("ls /sys/bus/rbd/devices /run/guest/run | grep -v : | xargs")
                == "driver.log\n"
            )
            assert (there / "log").read_text() == "one\ntwo\nthree\n"
    finally:
        other.lose_power()


UNLOCK = (
    "mkdir -p {top}/in && cd {volumes} && /usr/bin/python3 -c 'import fscrypt, os;"
    ' folder = os.open("{top}/in", 0);'
    " fscrypt.set_policy(folder, fscrypt.add_key(folder, bytes(range(64))))'"
)


@pytest.mark.timeout(1200)
def test_the_kernel_grows_an_encrypted_volume_in_use_and_is_fenced(pool, tmp_path):
    """Growing ext4 needs CAP_SYS_RESOURCE, which the guest has also where this machine lacks it."""
    shutil.copy(pool.ceph.keyring, tmp_path / f"{CLASS}.keyring")
    driver = programs.storage().write(tmp_path / "dvdcli")
    other = Agent(tmp_path / "other", driver, tmp_path)
    first = pool.create(encrypted=True)
    try:
        with guests.running_guest(tmp_path, driver, tmp_path) as guest:

            def output(line):
                code, text = guest.shell(line)
                assert code == 0, text
                return text

            def megabytes():
                return int(output(f"stat -f -c %b {top}")) >> 8

            output("/usr/bin/python3 -c 'import rados, rbd'; rbd --version; mkfs.ext4 -V")
            top = guest.mount(first)
            assert output(f"findmnt -no SOURCE,FSTYPE {top}").split() == ["/dev/rbd0", "ext4"]
            output(UNLOCK.format(top=top, volumes=Path(fscrypt.__file__).parent))
            output(f"echo one > {top}/in/log && sync {top}/in/log")
            for size in (2 * SIZE_MB, 40 * SIZE_MB):
                pool.ask(ask.Grow(first.volume_id, size))
                least = size * (1 - OVERHEAD) - OVERHEAD_MB
                wait_until("it has grown", lambda least=least: megabytes() > least, 120, every=1)
            output(f"echo two >> {top}/in/log && sync {top}/in/log")

            there = other.mount(next_launch(first))
            assert guest.shell(f"echo late >> {top}/in/log && sync {top}/in/log")[0]
            guest.unmount(first)
            subprocess.run(
                UNLOCK.format(top=there, volumes=Path(fscrypt.__file__).parent),
                shell=True,
                check=True,
            )
            assert (there / "in/log").read_text() == "one\ntwo\n"
            assert shutil.disk_usage(there).total >> 20 > least
    finally:
        other.lose_power()
