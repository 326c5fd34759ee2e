"""Faults and commands that leave the right data in place never cause a refusal."""

import os
import subprocess
import tempfile
from pathlib import Path

import pytest
from kazoo.client import KazooClient

from holdfast_playground import faults
from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster import invariants
from tests.cluster.image_archive import BUSYBOX, write_image
from tests.cluster.moving import agent_of, folders, wait_copying
from tests.cluster.saved_records import ROOT
from tests.cluster.stamps.rows import (
    WATCH,
    Rows,
    definition,
    lines,
    needs_restic,
    serving,
    stamp_on,
    with_backups,
)
from tests.collecting import files
from tests.loop_disks import needs_loop_disks

pytestmark = [pytest.mark.slow, needs_loop_disks]


@pytest.fixture(scope="module")
def cluster():
    """Each agent has a disk of its own, in a directory that other users can enter."""
    with tempfile.TemporaryDirectory(prefix="holdfast-test-") as folder:
        Path(folder).chmod(0o755)
        with running(Path(folder) / "cluster", ClusterSpec(agents=2, agent_disk_mb=512)) as shared:
            yield shared


def generation(rows):
    return stamp_on(rows.data())["generation"]


def cut_power(rows):
    """The agent's disk loses all that was not synced, and the agent starts again."""
    cluster, number = rows.cluster, agent_of(rows).number
    with rows.starting_again():
        faults.machine_freeze(cluster, number)
        # Mesos does not sync its own records, and does not start if one of them is torn.
        records = files("agents/0/work/meta/**/*", cluster.layout.agent(number))
        subprocess.run(("sync", *filter(Path.is_file, records)), check=True)
        cluster.agent_cut_power(number)
        cluster.agent_start(number)


def move(rows):
    with rows.starting_again():
        rows.type("pod", "move", "app-0", *WATCH)
    rows.assert_stamped()


def assert_restarts(rows):
    """The next start passes the check, and nothing before it has failed one."""
    before = generation(rows)
    rows.restart()
    assert generation(rows)[0] > before[0]
    rows.assert_stamped()
    rows.assert_no_alarm()


def test_power_cuts_and_a_new_agent_id(cluster, tmp_path):
    with serving(cluster, tmp_path, definition()) as rows:
        number, data = agent_of(rows).number, rows.data()
        cut_power(rows)
        former_id = cluster.agent_ids()[number]
        with rows.starting_again():
            faults.agent_forget_id(cluster, number)
        assert cluster.agent_ids()[number] != former_id
        assert rows.data() == data
        assert_restarts(rows)


def test_a_takeover(cluster, tmp_path):
    service = definition()
    with serving(cluster, tmp_path, service) as leader:
        with Rows(cluster, tmp_path, service, port=8081).start() as standby:
            leader.restart()
            tasks = leader.task_ids()
            leader.end()
            standby.wait_serving()
            assert standby.task_ids() == tasks
            assert_restarts(standby)
        leader.assert_no_alarm()


def test_a_move_a_return_to_its_source_and_a_cancelled_move(cluster, tmp_path):
    with serving(cluster, tmp_path, definition()) as rows:
        source = rows.data()
        move(rows)
        target = rows.data()
        assert (stamp_on(source)["volume"], stamp_on(source)["state"]) == (source.name, "left")
        assert_restarts(rows)

        with rows.starting_again():
            rows.type("volumes", "restore", source.name, "--confirm", source.name)
        assert rows.data() == source
        assert_restarts(rows)

        (source / "large").write_bytes(os.urandom(20 << 20))
        rows.type("pod", "move", "app-0", "--limit", "1M")
        wait_copying(rows)
        (half,) = set(folders(rows).values()) - {source, target}
        assert (stamp_on(half)["volume"], stamp_on(half)["state"]) == (half.name, "half-copied")
        rows.type("pod", "move", "app-0", "--cancel")
        rows.wait("the half copy is gone", lambda: not half.exists())
        assert rows.data() == source
        assert_restarts(rows)


@needs_restic
def test_a_restore_of_a_backup_and_the_way_back(cluster, tmp_path):
    with serving(cluster, tmp_path, definition(with_backups())) as rows:
        former = rows.data()
        (former / "rows").write_text("saved\n")
        backup = rows.back_up()
        with rows.starting_again():
            rows.type("restore", backup, "--confirm", "app-0")
        assert rows.data() != former
        assert lines(rows.data() / "rows") == ["saved"]
        assert_restarts(rows)

        with rows.starting_again():
            rows.type("volumes", "restore", former.name, "--confirm", former.name)
        assert rows.data() == former
        assert_restarts(rows)


def test_an_encrypted_volume(cluster, tmp_path):
    (tmp_path / "keys").mkdir(mode=0o700)
    (tmp_path / "state.key").touch(0o600)
    (tmp_path / "state.key").write_text(os.urandom(32).hex())
    options = f"--state-key-file={tmp_path}/state.key", f"--volume-keys-dir={tmp_path}/keys"
    volume = {"path": "data", "type": "ROOT", "size": 32, "encryption": True}
    with serving(cluster, tmp_path, definition(volume=volume), options=options) as rows:
        assert "encryption" in rows.volume()
        cut_power(rows)
        move(rows)
        assert_restarts(rows)


def test_a_user_who_is_not_root(cluster, tmp_path):
    with serving(cluster, tmp_path, definition({"scheduler": {"user": "nobody"}})) as rows:
        assert (rows.data() / "starts").owner() == "nobody"
        rows.assert_stamped()
        move(rows)
        assert_restarts(rows)


@pytest.mark.skipif(bool(obstacle_to_linux()) or not BUSYBOX.exists(), reason="no images here")
def test_a_pod_with_an_image(cluster, tmp_path):
    write_image(cluster.layout.images / "busybox.tar")
    with serving(cluster, tmp_path, definition(image="busybox")) as rows:
        rows.assert_stamped()
        move(rows)
        assert_restarts(rows)


def test_a_full_disk(cluster, tmp_path):
    with serving(cluster, tmp_path, definition()) as rows:
        number, tasks, before = agent_of(rows).number, rows.task_ids(), generation(rows)
        faults.disk_fill(cluster, number)
        try:
            rows.wait(
                "the executor has written the stamp, or has tried to",
                lambda: generation(rows) > before or rows.volume()["stamp"]["reason"],
            )
            assert rows.task_ids() == tasks
            assert rows.volume()["id"] in invariants.holders(cluster)
        finally:
            faults.disk_free(cluster, number)
        assert_restarts(rows)


def last_writes(cluster):
    """Return the id of the transaction that has last changed each node of Holdfast."""
    client = KazooClient(cluster.zookeeper_address)
    client.start(timeout=10)

    def below(path):
        stat = client.exists(path)
        yield path, (stat.mzxid, stat.pzxid)
        for name in client.get_children(path):
            yield from below(f"{path}/{name}")

    try:
        return dict(below(ROOT))
    finally:
        client.stop()
        client.close()


@pytest.mark.timeout(400)
def test_an_idle_service_writes_nothing_to_zookeeper(cluster, tmp_path):
    with serving(cluster, tmp_path, definition()) as rows:
        invariants.idle(rows)
        before, (launch, counter, _) = last_writes(cluster), generation(rows)
        assert any(rows.name in path for path in before)

        # The scheduler has had two reports when the counter rises for the third time.
        rows.wait("the counter rises", lambda: generation(rows)[:2] >= [launch, counter + 3], 240)
        assert last_writes(cluster) == before
        assert_restarts(rows)
