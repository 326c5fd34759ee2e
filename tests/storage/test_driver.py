"""The driver of agents on real Ceph: one writer, and a typed error for each refusal."""

import os
import pwd
import signal
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from holdfast.core.storage.faults import Fault
from holdfast_playground import processes
from tests.cluster.running_service import wait_until
from tests.storage.agents import CLASS, next_launch, write

pytestmark = pytest.mark.slow


def test_a_live_client_is_fenced_and_its_data_is_there(pool, agents):
    here, there = agents
    first = pool.create()
    old = here.mount(first)
    assert old.stat().st_uid == pwd.getpwnam("nobody").pw_uid
    write(old / "log", "old\n")
    (client,) = pool.image(first).claim.clients

    second = next_launch(first)
    new = there.mount(second)
    with pytest.raises(OSError, match="Input/output error"):
        write(old / "log", "too late\n")
    write(new / "log", "new\n")
    claim = pool.image(first).claim
    assert (claim.epoch, claim.host, claim.formatted) == (2, "there", True)
    created = int(pool.ceph.ceph("osd", "dump")["created"][:4])
    assert int(pool.blocked()[client][:4]) >= created + 9

    here.unmount(first)
    assert here.leftovers() == []
    assert pool.image(first).claim == claim
    there.unmount(second)
    assert (here.mount(next_launch(second)) / "log").read_text() == "old\nnew\n"


def test_a_frozen_client_cannot_write_when_it_wakes(pool, agents):
    here, there = agents
    first = pool.create()
    old = here.mount(first)
    write(old / "log", "old\n")
    here.signal(signal.SIGSTOP)
    with ThreadPoolExecutor() as threads:
        try:
            late = threads.submit(write, old / "log", "too late\n")
            second = next_launch(first)
            write(there.mount(second) / "log", "new\n")
        finally:
            here.signal(signal.SIGCONT)
        assert isinstance(late.exception(), OSError)
    there.unmount(second)
    assert (there.mount(next_launch(second)) / "log").read_text() == "old\nnew\n"


def test_calls_are_repeated_refused_and_undone_without_a_trace(pool, agents):
    here, there = agents
    volume = next_launch(pool.create())
    volume = replace(volume, may_format=True)
    blocked = pool.blocked()
    with ThreadPoolExecutor() as threads:
        (folder,) = set(threads.map(here.mount, [volume] * 3))
    assert len(here.daemons()) == 2, "one client, and one watcher"

    assert there.refusal(replace(volume, epoch=1, launch="earlier")).fault is Fault.STALE
    assert there.refusal(replace(volume, launch="another")).fault is Fault.STALE
    later = next_launch(volume)
    assert "belong to the cluster" in there.refusal(replace(later, cluster=str(uuid.uuid4()))).text
    assert there.refusal(replace(later, storage="other")).fault is Fault.AGENT
    assert there.refusal(replace(later, user="stranger")).fault is Fault.REFUSED

    (folder / "cached").write_text("never synced")
    # Like a container that has begun meanwhile, it has a copy of the mount.
    command = ["unshare", "--mount", "sh", "-c", "echo; exec sleep 600"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as container:
        try:
            container.stdout.readline()
            here.unmount(volume)
        finally:
            container.kill()
    here.unmount(volume)
    assert here.leftovers() == there.leftovers() == []
    assert pool.image(volume).claim.clients == ()
    assert (there.mount(later) / "cached").read_text() == "never synced"
    assert pool.blocked() == blocked


def test_a_missing_image_is_an_error(pool, agents):
    volume = pool.create()
    pool.ceph.run("rbd", "rm", f"{volume.pool}/{volume.image}")
    assert agents[0].refusal(volume).fault is Fault.MISSING
    assert volume.image not in pool.ceph.run("rbd", "ls", volume.pool)


def test_a_damaged_file_system_or_claim_is_left_as_it_is(pool, agents, tmp_path):
    here, _ = agents
    volume = pool.create()
    here.mount(volume)
    here.unmount(volume)
    spec = f"{volume.pool}/{volume.image}"
    pool.ceph.run("rbd", "bench", "--io-type=write", "--io-total=4096", "--io-size=4096", spec)
    volume = replace(next_launch(volume), may_format=True)
    assert here.refusal(volume).fault is Fault.DAMAGED

    (tmp_path / "claim").write_text("{")
    pool.ceph.run("rados", "-p", volume.pool, "put", f"claim.{volume.image}", tmp_path / "claim")
    assert here.refusal(next_launch(volume)).fault is Fault.DAMAGED
    assert "cannot be read" in pool.image(volume).unreadable


def test_a_short_blocklist_entry_is_no_fence(pool, agents):
    here, there = agents
    first = pool.create()
    write(here.mount(first) / "log", "old\n")
    (client,) = pool.image(first).claim.clients
    pool.ceph.run("ceph", "osd", "blocklist", "add", client)

    second = next_launch(first)
    error = there.refusal(second)
    assert error.fault is Fault.NOT_FENCED
    pool.ceph.run(*error.text.split("`")[1].split())
    assert (there.mount(next_launch(second)) / "log").read_text() == "old\n"


def test_a_client_that_was_killed_stays_in_the_claim(pool, agents):
    here, _ = agents
    volume = pool.create()
    write(here.mount(volume) / "log", "old\n")
    clients = pool.image(volume).claim.clients
    processes.kill(here.daemons())
    here.unmount(volume)
    assert here.leftovers() == []
    assert pool.image(volume).claim.clients == clients
    assert (here.mount(next_launch(volume)) / "log").read_text() == "old\n"
    assert clients[0] in pool.blocked()


def test_without_ceph_nothing_is_mounted_and_an_unmount_ends(pool, agents):
    here, there = agents
    volume = pool.create()
    folder = here.mount(volume)
    write(folder / "log", "old\n")
    clients = pool.image(volume).claim.clients
    pool.ceph.freeze("")
    try:
        (folder / "cached").write_text("never synced")
        with ThreadPoolExecutor() as threads:
            unmounted = threads.submit(here.unmount, volume)
            assert there.refusal(next_launch(volume)).fault is Fault.UNREACHABLE
            unmounted.result()
    finally:
        pool.ceph.thaw("")
    wait_until("nothing is left", lambda: not here.leftovers())
    pool.ceph.wait_until_clean()
    assert pool.image(volume).claim.clients == clients
    assert (there.mount(next_launch(volume)) / "log").read_text() == "old\n"


def test_install_keeps_another_dvdcli_and_only_the_key_of_its_user(ceph, agents, tmp_path):
    here, _ = agents
    folder, keyring = tmp_path / "bin", tmp_path / "all.keyring"
    folder.mkdir()
    (folder / "dvdcli").write_text('#!/bin/sh\necho "other: $*"\n')
    (folder / "dvdcli").chmod(0o755)
    keyring.write_text((ceph.directory / "admin.keyring").read_text() + ceph.keyring.read_text())

    def install(isolation, *more):
        variables = {"PATH": f"{folder}:{os.defpath}", "MESOS_ISOLATION": isolation}
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, env=variables) as agent:
            return here.call("install", f"--folder={folder}", f"--agent-pid={agent.pid}", *more)

    done = install("filesystem/linux", CLASS, f"--conf={ceph.conf}", f"--keyring={keyring}")
    assert done.returncode == 6, done
    assert "FAILED  Mesos agent: it lacks docker/volume" in done.stdout
    assert "admin" not in (tmp_path / "keys" / f"{CLASS}.keyring").read_text()
    done = install("filesystem/linux,docker/volume")
    assert done.returncode == 0, done
    assert "client.holdfast can write and fence" in done.stdout

    here.driver = folder / "dvdcli"
    call = "unmount", "--volumedriver=rexray", "--volumename=a b"
    assert here.call(*call).stdout == f"other: {' '.join(call)}\n"
