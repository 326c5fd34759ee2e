"""A service with a replicated volume on real Mesos and real Ceph."""

import pytest

from holdfast_playground import ceph as playground_ceph
from holdfast_playground import faults, leftovers, network
from holdfast_playground.ceph import Ceph
from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster.image_archive import BUSYBOX, write_image
from tests.cluster.running_service import Scheduler, holdfast, wait_until

OBSTACLE = playground_ceph.obstacle() or obstacle_to_linux() or network.obstacle()
pytestmark = [pytest.mark.slow, pytest.mark.skipif(OBSTACLE is not None, reason=str(OBSTACLE))]

SPEC = ClusterSpec(
    agents=3, launcher="linux", network_namespaces=True, ping_timeout_seconds=2, max_ping_timeouts=3
)
SERVICE = """\
name: single
scheduler:
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
pods:
  db:
    count: 1
    volume: {path: data, type: REPLICATED, size: 512, storage: ceph}
    failover: {after-secs: 2}
    tasks:
      server:
        goal: RUNNING
        cpus: 0.1
        memory: 64
        cmd: |
          cp data/log {{{OUT}}}/found-$MESOS_TASK_ID
          n=0
          while n=$((n + 1)); echo "$MESOS_TASK_ID $n" >> data/log && sync data/log; do
            echo "$MESOS_TASK_ID $n" >> {{{OUT}}}/acknowledged
            sleep 0.2
          done
"""
WITH_IMAGE = """\
name: boxed
pods:
  db:
    count: 1
    image: busybox
    volume: {path: data, type: REPLICATED, size: 512, storage: ceph}
    tasks:
      first: {goal: ONCE, cpus: 0.1, memory: 64, cmd: echo first >> data/log}
      server: {goal: RUNNING, cpus: 0.1, memory: 64, cmd: echo server >> data/log; sleep 9999}
plans:
  deploy:
    phases:
      db: {pod: db, steps: [{default: [[first], [server]]}]}
"""
FAILS_TWICE = """\
#!/bin/sh
if [ "$1" = mount ]; then
  mkdir {folder}/first 2>/dev/null && echo "unknown driver" >&2 && exit 1
  mkdir {folder}/second 2>/dev/null && export HOLDFAST_STORAGE_KEYS={folder}/second
fi
exec {folder}/dvdcli "$@"
"""


@pytest.mark.timeout(600)
def test_an_instance_outlives_its_agent_with_all_acknowledged_writes(tmp_path):
    (tmp_path / "svc.yml").write_text(SERVICE)
    (tmp_path / "acknowledged").touch()

    def acknowledged():
        return (tmp_path / "acknowledged").read_text().split("\n")[:-1]

    def writers():
        return list(dict.fromkeys(line.split()[0] for line in acknowledged()))

    def its_agent():
        (found,) = (a for a in cluster.agents if a.ip == scheduler.instances()["db-0"]["agent"])
        return found

    def continues(count):
        wait_until(f"writer {count} writes", lambda: len(writers()) == count, 180)
        scheduler.wait_well()
        *_, last = writers()
        before = [line for line in acknowledged() if not line.startswith(last)]
        found = (tmp_path / f"found-{last}").read_text().splitlines()
        assert set(before) <= set(found)

    with running(tmp_path / "cluster", SPEC, keep_logs=True) as cluster:
        ceph = Ceph.beside(cluster)
        ceph.up()
        scheduler = Scheduler(
            *(cluster, tmp_path / "svc.yml", tmp_path),
            options=[f"--storage={ceph.add_class(cluster)}"],
            environment={"OUT": str(tmp_path), "FRAMEWORK_USER": "root"},
        )
        with scheduler.start():
            scheduler.wait_well()
            wait_until("it writes", acknowledged)

            first = its_agent()
            cluster.agent_crash(first.number)
            cluster.agent_start(first.number)
            cluster.wait_for_agents([first.number])
            count = len(acknowledged())
            wait_until("it writes on", lambda: len(acknowledged()) > count + 5)
            assert len(writers()) == 1

            cluster.agent_kill(first.number)
            assert not list(leftovers.mounts_under(cluster.layout.agent(first.number)))
            continues(2)
            second = its_agent()
            assert second.number != first.number

            cluster.agent_start(first.number)
            frozen = faults.machine_freeze(cluster, second.number)
            try:
                wait_until("a third one writes", lambda: len(writers()) == 3, 180)
            finally:
                faults.thaw(frozen)
            attachments = cluster.layout.agent_attachments(second.number)
            wait_until("it is unmounted", lambda: not list(leftovers.mounts_under(attachments)))
            continues(3)

            blocked = ceph.ceph("osd", "blocklist", "ls")
            holdfast(scheduler.url, "pod", "restart", "db-0")
            continues(4)
            assert ceph.ceph("osd", "blocklist", "ls") == blocked

            # The next mount gets another maker's dvdcli, and the one after it an agent without key.
            driver = cluster.layout.drivers / "dvdcli"
            driver.rename(tmp_path / "dvdcli")
            driver.write_text(FAILS_TWICE.format(folder=tmp_path))
            driver.chmod(0o755)
            holdfast(scheduler.url, "pod", "restart", "db-0")
            continues(5)
            failed = "(Failed to launch container: Unexpected termination of the subprocess: "
            assert f"{failed}unknown driver" in scheduler.log
            assert f"{failed}holdfast-rbd: agent: the agent has no key" in scheduler.log
            assert scheduler.log.count("could not attach its volume") >= 2
    assert not leftovers.marked(leftovers.DRIVER_VARIABLE, tmp_path)
    assert not leftovers.marked(leftovers.DAEMON_VARIABLE, tmp_path)
    assert not list(leftovers.mounts_under(tmp_path))


@pytest.mark.skipif(not BUSYBOX.exists(), reason="needs busybox-static")
def test_a_class_that_comes_later_serves_a_pod_with_an_image_until_its_removal(tmp_path):
    (tmp_path / "svc.yml").write_text(WITH_IMAGE)
    add = "service", "add", str(tmp_path / "svc.yml")
    with running(tmp_path / "cluster", SPEC, keep_logs=True) as cluster:
        write_image(cluster.layout.images / "busybox.tar")
        options = [f"--storage={cluster.layout.storage_classes}", "--user=root"]
        with Scheduler(cluster, None, tmp_path, multi="many", options=options).start() as scheduler:
            ceph = Ceph.beside(cluster)
            ceph.up()
            wait_until("it leads", lambda: "leading" in scheduler.log)
            assert "there is no storage class ceph" in holdfast(scheduler.url, *add, fails=True)
            ceph.add_class(cluster)
            holdfast(scheduler.url, *add)

            def mounts():
                folders = (cluster.layout.agent_attachments(a.number) for a in cluster.agents)
                return [each for folder in folders for each in leftovers.mounts_under(folder)]

            def written():
                return [(each / "log").read_text() for each in mounts() if (each / "log").exists()]

            wait_until("both tasks have written", lambda: written() == ["first\nserver\n"], 120)
            holdfast(scheduler.url, "service", "remove", "boxed", "--yes-uninstall", "boxed")
            wait_until("its image is removed", lambda: not ceph.run("rbd", "ls", "holdfast"), 120)
            wait_until("it is unmounted", lambda: not mounts())
