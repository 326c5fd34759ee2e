"""A real agent runs private OCI indexes from Debian's registry, which asks for a token."""

import pytest

from holdfast_playground.cluster import ClusterSpec
from tests.cluster.cni_plugin import cni_network
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.cluster.test_images import pytestmark as needs_images
from tests.cluster.test_images import text_of
from tests.images import busybox
from tests.registry import Registry
from tests.unit.images.tokens import token_server

pytestmark = needs_images

SVC_YML = """
name: demo
scheduler: {zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}'}
pods:
  plain:
    count: 1
    image: app:TAG
    image-pull-secret: login
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 10}
    tasks:
      server:
        goal: RUNNING
        cmd: echo $(cat /version) $HOLDFAST_IMAGE_LOGIN >>data/starts; exec sleep 100000
        cpus: 0.5
        memory: 64
  networked:
    count: 1
    image: app:web
    image-pull-secret: login
    min-ready-secs: 0
    networks: {inner: }
    volume: {path: data, type: ROOT, size: 10}
    tasks:
      server:
        goal: RUNNING
        cmd: httpd -p 80 && cat /version >>data/starts; exec sleep 100000
        cpus: 0.5
        memory: 64
      beside: {goal: RUNNING, cmd: exec sleep 100000, cpus: 0.5, memory: 64}
"""


@pytest.mark.timeout(400)
def test_an_index_is_pulled_once_and_a_bad_update_stops_nothing(cluster_factory, tmp_path):
    with Registry(tmp_path / "registry") as unguarded:
        for tag in ("1", "2", "web"):
            busybox({"version": f"{tag}\n".encode()}).push(unguarded, f"app:{tag}")

    def define(tag):
        text = SVC_YML.replace("TAG", tag)
        (tmp_path / "svc.yml").write_text(text)
        return tmp_path / "svc.yml"

    def has_started(*versions):
        def starts():
            return sorted(text_of(f).split() for f in agent.work_dir.glob("volumes/*/*/*/starts"))

        wait_until(f"the starts are {versions}", lambda: starts() == list(versions), 120)

    with (
        token_server(tmp_path) as (_, settings),
        Registry(tmp_path / "registry", settings=settings, address="127.0.0.2") as registry,
    ):
        flags = {"MESOS_DOCKER_REGISTRY": registry.url, **cni_network(tmp_path / "cni", "inner")}
        cluster = cluster_factory(ClusterSpec(agents=1, launcher="linux", agent_settings=(flags,)))
        (agent,) = cluster.agents
        (tmp_path / "secrets").mkdir(0o700)
        (tmp_path / "secrets/login").touch(0o600)
        (tmp_path / "secrets/login").write_text(registry.docker_config())
        options = ("--secrets-dir", str(tmp_path / "secrets"))
        with Scheduler(cluster, define("1"), tmp_path, options=options).start() as service:
            has_started(["1"], ["web"])
            service.wait_well()
            running = service.task_ids()
            told = holdfast(service.url, "update", "start", str(define("3")), fails=True)
            assert "has no 3 in app" in told
            assert service.task_ids() == running
            holdfast(service.url, "update", "start", str(define("2")))
            has_started(["1", "2"], ["web"])
            service.wait_well()

    # The registry is away, the machine reboots, and another scheduler takes over.
    cluster.agent_kill(1)
    cluster.agent_start(1)
    with Scheduler(cluster, define("2"), tmp_path, options=options).start():
        has_started(["1", "2", "2"], ["web", "web"])
