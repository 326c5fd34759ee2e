"""The scheduler's requests on real Ceph, beside mounted volumes and in pools that are not well."""

import os
import shlex
import signal
import subprocess
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace

import pytest

from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.programs import CEPH_PYTHON
from holdfast_playground.ceph import GROUPS, NAME
from tests.cluster.running_service import wait_until
from tests.runner import ROOT
from tests.storage.agents import SERVICE, SIZE_MB, Pool, next_launch, write

pytestmark = pytest.mark.slow


def test_ceph_keeps_the_contract_of_the_simulated_pool(ceph):
    path = os.pathsep.join(str(ROOT / each) for each in ("", "scheduler", "executor"))
    done = subprocess.run(
        [
            CEPH_PYTHON,
            "-B",
            "-m",
            "tests.storage.real_pool",
            ceph.conf,
            ceph.keyring,
            uuid.uuid4().hex,
        ],
        env={"PYTHONPATH": path},
        capture_output=True,
        text=True,
    )
    assert "all checks have passed" in done.stdout, done.stderr


def megabytes(folder):
    facts = os.statvfs(folder)
    return facts.f_blocks * facts.f_frsize >> 20


def test_a_file_system_follows_its_image_mounted_or_not(pool, agents):
    here, there = agents
    volume = pool.create()
    folder = here.mount(volume)
    before = megabytes(folder)
    assert pool.ask(ask.Grow(volume.volume_id, 2 * SIZE_MB)).size_mb == 2 * SIZE_MB
    wait_until("it has grown", lambda: megabytes(folder) == before + SIZE_MB)
    here.unmount(volume)
    pool.ask(ask.Grow(volume.volume_id, 3 * SIZE_MB))
    assert megabytes(there.mount(next_launch(volume))) == before + 2 * SIZE_MB


def test_a_clone_has_one_moment_of_a_volume_under_a_writer(pool, agents):
    here, there = agents
    volume = pool.create()
    folder = here.mount(volume)
    acknowledged, stop = [], threading.Event()

    def write_in_turn():
        while not stop.is_set():
            for name in "ab":
                write(folder / name, f"{len(acknowledged)}\n")
            acknowledged.append(None)

    with ThreadPoolExecutor() as threads:
        writer = threads.submit(write_in_turn)
        try:
            wait_until("it writes", lambda: len(acknowledged) > 3)
            before = len(acknowledged)
            pool.ask(ask.TakeSnapshot(volume.volume_id, "s"))
            after = len(acknowledged)
            wait_until("it writes on", lambda: len(acknowledged) > after + 3)
        finally:
            stop.set()
        writer.result()

    clone = pool.create(ask.Source(SERVICE, volume.volume_id, "s"))
    with pytest.raises(StorageError, match="still needs"):
        pool.ask(ask.Remove(volume.volume_id, 1))
    assert not pool.ask(ask.Flatten(clone.volume_id)).has_parent
    assert pool.ask(ask.Remove(volume.volume_id, 1)).size_mb is None
    with pytest.raises(OSError, match="Input/output error"):
        write(folder / "a", "too late\n")
    copy = there.mount(clone)
    a, b = ([int(line) for line in (copy / name).read_text().split()] for name in "ab")
    assert b == list(range(len(b)))
    assert a in (b, [*b, len(b)])
    assert before <= len(b) <= after + 1


def test_what_an_administrator_holds_is_named_with_its_command(ceph, pool):
    volume = pool.create()
    snapshot = f"{NAME}/{volume.image}@of a tool"
    ceph.run("rbd", "snap", "create", snapshot)
    ceph.run("rbd", "snap", "protect", snapshot)
    ceph.run("rbd", "clone", snapshot, f"{NAME}/copy-{volume.volume_id}")
    with pytest.raises(StorageError, match="rbd snap unprotect"):
        pool.ask(ask.RemoveSnapshot(volume.volume_id, "of a tool"))
    for command in ("rbd flatten", "rbd snap unprotect"):
        with pytest.raises(StorageError, match=f"type `{command}") as raised:
            pool.ask(ask.Remove(volume.volume_id, 0))
        assert raised.value.fault is Fault.REFUSED
        ceph.run(*shlex.split(raised.value.text.split("`")[1]))
    assert pool.ask(ask.Remove(volume.volume_id, 0)).size_mb is None


def test_with_a_frozen_client_a_volume_grows_and_a_snapshot_waits_for_the_fence(pool, agents):
    here, there = agents
    volume = pool.create()
    write(here.mount(volume) / "log", "old\n")
    here.signal(signal.SIGSTOP)
    assert pool.ask(ask.Grow(volume.volume_id, 2 * SIZE_MB)).size_mb == 2 * SIZE_MB

    def is_dropped():
        with pytest.raises(StorageError, match="does not answer") as raised:
            pool.ask(ask.TakeSnapshot(volume.volume_id, "s"))
        return "could change the snapshot" in raised.value.text

    wait_until("Ceph has dropped the client", is_dropped, 90)
    assert not pool.ask(ask.Inspect()).images[volume.volume_id].snapshots
    there.mount(next_launch(volume))
    assert pool.ask(ask.TakeSnapshot(volume.volume_id, "s")).snapshots


def test_a_fence_reaches_each_placement_group(ceph, pool, agents):
    groups = [each["pgid"] for each in ceph.ceph("pg", "ls-by-pool", NAME)["pg_stats"]]
    volume = pool.create()
    agents[0].mount(volume)
    agents[1].mount(next_launch(volume))
    for id_ in groups:
        assert "fence." in ceph.run("rados", "--pgid", id_, "ls")
    assert len(groups) == GROUPS


def test_the_state_tells_copies_and_shares_also_without_osds_or_manager(ceph, pool):
    state = pool.state()
    assert (state.copies, state.copies_for_writes, state.failure_domain) == (3, 2, "zone")
    assert (state.groups, state.degraded, state.inactive, state.fewest_copies) == (GROUPS, 0, 0, 3)
    assert [(h.name, h.zone, h.addresses, h.share) for h in state.hosts] == [
        (host.name, host.zone, (host.ip,), 1.0) for host in ceph.hosts
    ]
    assert state.free_mb > 10_000

    def shows(what, true):
        def look():
            try:
                found = pool.ask(ask.Inspect())
            except StorageError:  # an OSD has ended, and Ceph does not know it yet
                return None
            return true(found.pool) and found

        return wait_until(what, look, 120, 1)

    try:
        ceph.kill("osd-1")
        found = shows("a zone is lost", lambda s: s.degraded == GROUPS and not s.inactive)
        assert (found.pool.fewest_copies, found.pool.zones) == (2, {"a": 0, "b": 1, "c": 1})
        ceph.kill("mgr")
        state = pool.state()
        assert (state.degraded, state.inactive, state.fewest_copies) == (GROUPS, 0, None)
        ceph.kill("osd-2")
        assert shows("nothing is active", lambda s: s.inactive == GROUPS).images is None
    finally:
        for daemon in ("osd-1", "osd-2", "mgr"):
            ceph.kill(daemon)
            ceph.start(daemon)
        ceph.wait_until_clean()


@contextmanager
def another_pool(ceph, *kind):
    name = f"pool-{uuid.uuid4().hex[:8]}"
    ceph.run("ceph", "osd", "pool", "create", name, 2, 2, *kind)
    keyring = ceph.directory / f"{name}.keyring"
    rights = "mon", "profile rbd", "osd", f"profile rbd pool={name}"
    keyring.write_text(ceph.run("ceph", "auth", "get-or-create", f"client.{name}", *rights))
    pool = Pool(ceph)
    pool.storage = replace(pool.storage, pool=name, user=name, keyring=keyring)
    try:
        yield pool
    finally:
        ceph.run("ceph", "osd", "pool", "rm", name, name, "--yes-i-really-really-mean-it")


def test_an_erasure_coded_pool_gets_no_volume(ceph):
    with another_pool(ceph, "erasure") as pool, pytest.raises(StorageError, match="erasure-coded"):
        pool.create()


def test_a_renamed_image_is_found_and_a_destroyed_one_is_not_in_the_trash(ceph):
    with another_pool(ceph, "replicated", NAME) as pool:
        volume = pool.create()
        name = volume.pool
        ceph.run("rbd", "rename", f"{name}/{volume.image}", f"{name}/put aside")
        ceph.run(*shlex.split(pool.image(volume).displaced.split("`")[1]))
        ceph.run("rbd", "config", "pool", "set", name, "rbd_move_to_trash_on_remove", "true")
        assert pool.ask(ask.Remove(volume.volume_id, 0)).size_mb is None
        assert ceph.run("rbd", "trash", "ls", "--all", name).strip() == ""


BLOCKED = """\
import sys
from holdfast.agent.ceph.connection import Connection
from holdfast.agent.ceph.pool import CephPool
from holdfast.agent.ceph.processes import wait
link = Connection(sys.argv[1], "holdfast", "holdfast", sys.argv[2])
link.ask("osd blocklist", blocklistop="add", addr=link.cluster.get_addrs(), expire=60.0)
wait(lambda: CephPool(link).read_claim("none")[0], 30)
"""


def test_a_client_in_the_blocklist_is_told_so(ceph):
    path = os.pathsep.join(str(ROOT / each) for each in ("scheduler", "executor"))
    command = [CEPH_PYTHON, "-B", "-c", BLOCKED, ceph.conf, ceph.keyring]
    done = subprocess.run(command, env={"PYTHONPATH": path}, capture_output=True, text=True)
    assert "cannot read the claim of none: Ceph's blocklist cuts off" in done.stderr


def test_a_full_pool_takes_claims_and_removals(ceph, agents):
    with another_pool(ceph, "replicated", NAME) as pool:
        volume = pool.create()
        ceph.run("ceph", "osd", "pool", "set-quota", pool.storage.pool, "max_objects", 1)
        wait_until("it is full", lambda: pool.state().full, 120, 1)
        assert (pool.state().used, pool.state().free_mb) == (1, 0)
        own = f"--user={volume.user}", f"--pool={volume.pool}"
        assert f"{volume.pool} is full" in agents[0].install(ceph.conf, pool.storage.keyring, *own)
        adopted = pool.ask(ask.Adopt(volume.volume_id, "a framework with a longer id"))
        assert adopted.claim.owner.framework_id == "a framework with a longer id"
        assert pool.ask(ask.Remove(volume.volume_id, 0)).size_mb is None


@pytest.mark.parametrize(
    ("change", "text"), [({"pool": "other"}, "has no pool other"), ({"user": "other"}, "other")]
)
def test_a_wrong_class_is_refused(pool, change, text):
    pool.storage = replace(pool.storage, **change)
    with pytest.raises(StorageError, match=text) as raised:
        pool.state()
    assert raised.value.fault is Fault.REFUSED
