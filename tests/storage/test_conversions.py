"""A local volume becomes a replicated one and a local one again, on real Mesos and real Ceph."""

import pytest

from holdfast_playground import ceph as playground_ceph
from holdfast_playground.ceph import Ceph
from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster.running_service import Scheduler, holdfast, wait_until

OBSTACLE = playground_ceph.obstacle() or obstacle_to_linux()
pytestmark = [
    pytest.mark.slow,
    pytest.mark.long,
    pytest.mark.skipif(OBSTACLE is not None, reason=str(OBSTACLE)),
]

SERVICE = """\
name: single
scheduler:
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
pods:
  db:
    count: 1
    min-ready-secs: 1
    tasks:
      server:
        goal: RUNNING
        cpus: 0.1
        memory: 64
        volume: {path: data, size: 512, KIND}
        cmd: |
          test -f data/blob || { head -c 20M /dev/urandom > data/blob; sync data/blob; }
          sha256sum data/blob >> {{{OUT}}}/sums
          stat -f -c %T data/ > {{{OUT}}}/file-system
          cp data/log {{{OUT}}}/found-$MESOS_TASK_ID
          n=0
          while n=$((n + 1)); echo "$MESOS_TASK_ID $n" >> data/log && sync data/log; do
            echo "$MESOS_TASK_ID $n" >> {{{OUT}}}/acknowledged
            sleep 0.2
          done
"""
LOCAL, REPLICATED = "type: ROOT", "type: REPLICATED, storage: ceph"


@pytest.mark.timeout(600)
def test_a_volume_is_converted_there_and_back_with_all_acknowledged_writes(tmp_path):
    file = tmp_path / "svc.yml"
    file.write_text(SERVICE.replace("KIND", LOCAL))
    (tmp_path / "acknowledged").touch()

    def acknowledged():
        return (tmp_path / "acknowledged").read_text().split("\n")[:-1]

    def writers():
        return list(dict.fromkeys(line.split()[0] for line in acknowledged()))

    def volumes(state):
        return [each for each in scheduler.get("volumes") if each["state"] == state]

    def convert(kind, storage):
        before, (source,) = writers(), volumes("in-use")
        file.write_text(SERVICE.replace("KIND", kind))
        scheduler.end()
        scheduler.start().wait_well()
        wait_until("Ceph has answered", lambda: scheduler.get("status")["storages"][0]["as_of"])
        assert f"--storage {storage}" in holdfast(scheduler.url, "explain", "db-0")
        assert writers() == before

        told = holdfast(scheduler.url, "pod", "move", "db-0", "--storage", storage, "--watch")
        assert "proven equal" in told
        assert f"volumes destroy {source['id']}" in told
        wait_until("it writes again", lambda: len(writers()) == len(before) + 1)
        last = writers()[-1]
        found = (tmp_path / f"found-{last}").read_text().splitlines()
        assert {line for line in acknowledged() if not line.startswith(last)} <= set(found)
        assert len(set((tmp_path / "sums").read_text().splitlines())) == 1
        assert source["id"] in [each["id"] for each in volumes("retired")]
        (target,) = volumes("in-use")
        return target

    spec = ClusterSpec(agents=3, launcher="linux")
    with running(tmp_path / "cluster", spec, keep_logs=True) as cluster:
        ceph = Ceph.beside(cluster)
        ceph.up()
        scheduler = Scheduler(
            *(cluster, file, tmp_path),
            options=[f"--storage={ceph.add_class(cluster)}"],
            environment={"OUT": str(tmp_path), "FRAMEWORK_USER": "root"},
        )
        with scheduler.start():
            scheduler.wait_well()
            wait_until("it writes", acknowledged)

            image = convert(REPLICATED, "ceph")
            assert image["replicated"]["storage"]["name"] == "ceph"
            assert (tmp_path / "file-system").read_text() == "xfs\n"

            assert "replicated" not in convert(LOCAL, "local")
            assert not ceph.ceph("osd", "blocklist", "ls")
