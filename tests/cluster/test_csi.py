"""Volumes of a CSI plugin, on a real agent that calls it over gRPC."""

import json
import tempfile

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from holdfast_playground.launchers import LINUX_ISOLATION, obstacle_to_linux
from tests.cluster import csi_plugin
from tests.cluster.image_archive import BUSYBOX, write_image
from tests.cluster.running_service import Scheduler, holdfast, wait_until

OBSTACLE = obstacle_to_linux() or (None if BUSYBOX.exists() else "needs busybox-static")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(OBSTACLE is not None, reason=str(OBSTACLE))]

SINGLE_NODE_WRITER = 1
SERVICE = """\
name: csi
scheduler:
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
pods:
  db:
    count: 1
    external-volumes:
      data:
        type: CSI
        plugin: folders.csi.example
        volume-id: "db-{index}"
        container-path: data
        context: {share: "/db/{index}", server: nfs.example}
        fs-type: xfs
        mount-flags: [noatime]
    tasks: &tasks
      server: {goal: RUNNING, cpus: 0.1, memory: 32, cmd: echo started >> data/log; sleep 600}
  boxed:
    count: 1
    image: busybox
    external-volumes:
      data: {type: CSI, plugin: folders.csi.example, volume-id: boxed, container-path: data}
    tasks: *tasks
  lost:
    count: 1
    external-volumes:
      data: {type: CSI, plugin: folders.csi.example, volume-id: lost, container-path: data}
    tasks: *tasks
"""


def test_instances_keep_their_data_on_volumes_of_a_plugin(tmp_path):
    volumes, plugins = tmp_path / "volumes", tmp_path / "plugins"
    for folder in (volumes / "db-0", volumes / "boxed", plugins):
        folder.mkdir(parents=True)
    (tmp_path / "svc.yml").write_text(SERVICE)
    able = {
        "MESOS_ISOLATION": f"{LINUX_ISOLATION},volume/csi",
        "MESOS_CSI_PLUGIN_CONFIG_DIR": str(plugins),
    }
    spec = ClusterSpec(agents=2, launcher="linux", agent_settings=({}, able))

    def starts(id_):
        log = volumes / id_ / "log"
        return len(log.read_text().split()) if log.exists() else 0

    with (
        tempfile.TemporaryDirectory() as short,  # the path of a socket has at most 107 bytes
        csi_plugin.serving(f"{short}/socket", volumes) as plugin,
    ):
        endpoint = {"csi_service": "NODE_SERVICE", "endpoint": f"unix://{short}/socket"}
        config = {"type": csi_plugin.NAME, "endpoints": [endpoint]}
        (plugins / "folders.json").write_text(json.dumps(config))
        with running(tmp_path / "cluster", spec, keep_logs=True) as cluster:
            write_image(cluster.layout.images / "busybox.tar")
            with Scheduler(cluster, tmp_path / "svc.yml", tmp_path).start() as scheduler:
                wait_until("both write", lambda: starts("db-0") and starts("boxed"))
                assert plugin.published[0] == {
                    "id": "db-0",
                    "access": SINGLE_NODE_WRITER,
                    "mount": ["xfs", "noatime"],
                    "context": {"share": "/db/0", "server": "nfs.example"},
                }

                def explained():
                    return holdfast(scheduler.url, "explain", "lost-0")

                wait_until("the plugin's error", lambda: "no volume lost" in explained(), every=1)
                (volumes / "lost").mkdir()
                holdfast(scheduler.url, "pod", "restart", "db-0", "--force")
                wait_until("all write", lambda: (starts("db-0"), starts("lost")) == (2, 1))
                scheduler.wait_well()
                hosts = {each["agent"] for each in scheduler.instances().values()}
                assert hosts == {cluster.agents[1].ip}
                mounting = ["NodeStageVolume", "NodePublishVolume"]
                calls = [method for method, id_ in plugin.calls if id_ == "db-0"]
                assert calls == [*mounting, "NodeUnpublishVolume", "NodeUnstageVolume", *mounting]
