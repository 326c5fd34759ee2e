"""The size of /dev/shm in an image, on a real agent."""

from holdfast_playground.cluster import ClusterSpec
from tests.cluster import test_images
from tests.cluster.image_archive import PROGRAMS, write_image
from tests.cluster.test_images_hostname import inside
from tests.cluster.test_images_mounts import start
from tests.images.layers import accounts

pytestmark = test_images.pytestmark

SVC_YML = """
name: demo
pods:
  db:
    image: db
    user: app
    shm-size: 48
    min-ready-secs: 0
    tasks:
      server: {goal: RUNNING, cpus: 0.5, memory: 64}
"""


def test_a_task_has_the_shared_memory_of_its_pod(cluster_factory, tmp_path):
    cluster = cluster_factory(ClusterSpec(agents=1, launcher="linux"))
    config = {"Cmd": ["sleep", "100000"]}
    write_image(cluster.layout.images / "db.tar", accounts("app", "/"), config, (*PROGRAMS, "df"))
    with start(cluster, tmp_path, SVC_YML) as service:
        usage = inside(service, "echo row >/dev/shm/rows && df -k /dev/shm")
        assert usage.splitlines()[-1].split()[1] == str(48 * 1024)
