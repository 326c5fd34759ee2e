"""A real agent runs private OCI indexes from Debian's registry, which asks for a token."""

import json
import subprocess

import pytest

from holdfast_playground.cluster import ClusterSpec
from tests.cluster.cni_plugin import cni_network
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.cluster.test_images import pytestmark as needs_images
from tests.cluster.test_images import text_of
from tests.images import Image, busybox
from tests.images.layers import digest_of, layer
from tests.loop_disks import needs_loop_disks
from tests.registry import Registry
from tests.unit.images.tokens import token_server

pytestmark = [*needs_images, needs_loop_disks]

ADDRESS = "127.0.0.2"
"""A pod with a network has its own 127.0.0.1."""
WATCH = "--watch", "--timeout", "120"
SVC_YML = """
name: demo
scheduler: {zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}'}
pods:
  plain:
    image: app:TAG
    image-pull-secret: login
    min-ready-secs: 0
    volume: {path: data, size: 10}
    tasks:
      server:
        cmd: echo $(cat /version) $HOLDFAST_IMAGE_LOGIN >>data/starts; exec sleep 100000
        cpus: 0.5
        memory: 64
  networked:
    image: app:web
    image-pull-secret: login
    min-ready-secs: 0
    networks: {inner: }
    volume: {path: data, size: 10}
    tasks:
      server:
        cmd: httpd -p 80 && cat /version >>data/starts; exec sleep 100000
        cpus: 0.5
        memory: 64
      beside: {cmd: exec sleep 100000, cpus: 0.5, memory: 64}
backups:
  dump:
    pod: networked
    to: archive
    command: cat /version
    restore: cat >data/starts
    verify: {command: cmp /version data/starts}
"""


def version_layer(text):
    return layer({"version": f"{text}\n".encode()})


def image_of(version):
    """Return an image with empty layers, in which only the repetition of a layer sets /version."""
    own, empty = version_layer(version), layer({})
    layers = (*busybox().layers, own, empty, version_layer("covered"), empty, own)
    return Image(layers, busybox(Cmd=None, Labels=None).config)


def scheduler_options(folder, registry):
    archive = {"url": f"{folder}/archive", "env-file": "archive.env"}
    (folder / "secrets").mkdir(0o700)
    for name, text in {
        "secrets/login": registry.docker_config(),
        "archive.env": "RESTIC_PASSWORD=a-password\n",
        "repositories.yml": json.dumps({"repositories": {"archive": archive}}),
    }.items():
        (folder / name).touch(0o600)
        (folder / name).write_text(text)
    return f"--secrets-dir={folder}/secrets", f"--backup-repositories={folder}/repositories.yml"


def cut_power(cluster, agent):
    """Only the image is under test. Mesos does not start if one of its own records is torn."""
    others = (*agent.work_dir.glob("meta/**/*"), *agent.work_dir.glob("volumes/*/*/*/starts"))
    subprocess.run(["sync", *(each for each in others if each.is_file())], check=True)
    cluster.agent_cut_power(agent.number)


@pytest.mark.timeout(400)
def test_an_index_is_pulled_once_and_a_bad_update_stops_nothing(cluster_factory, tmp_path):
    with Registry(tmp_path / "registry") as unguarded:
        for tag in ("1", "2", "web"):
            image_of(tag).push(unguarded, f"app:{tag}")
    genuine = version_layer("2").gzipped
    (blob,) = tmp_path.glob(f"registry/**/{digest_of(genuine)[7:]}/data")
    blob.write_bytes(version_layer("forged").gzipped)

    def define(tag):
        (tmp_path / "svc.yml").write_text(SVC_YML.replace("TAG", tag))
        return tmp_path / "svc.yml"

    def has_started(*versions):
        def starts():
            return sorted(text_of(f).split() for f in agent.work_dir.glob("volumes/*/*/*/starts"))

        try:
            wait_until(f"the starts are {versions}", lambda: starts() == list(versions))
        except AssertionError as error:
            raise AssertionError(f"{error}, but {starts()}\n{service.log[-6000:]}") from None

    with (
        token_server(tmp_path, ADDRESS) as (_, settings),
        Registry(tmp_path / "registry", settings=settings, address=ADDRESS) as registry,
    ):
        flags = {"MESOS_DOCKER_REGISTRY": registry.url, "MESOS_CGROUPS_ENABLE_CFS": "true"}
        flags |= cni_network(tmp_path / "cni", "inner")
        spec = ClusterSpec(agents=1, launcher="linux", agent_settings=(flags,), agent_disk_mb=1024)
        cluster = cluster_factory(spec)
        (agent,) = cluster.agents
        options = scheduler_options(tmp_path, registry)
        with Scheduler(cluster, define("1"), tmp_path, options=options).start() as service:
            has_started(["1"], ["web"])
            service.wait_well()
            running = service.task_ids()
            told = holdfast(service.url, "update", "start", str(define("3")), fails=True)
            assert "has no image app:3" in told
            assert service.task_ids() == running

            holdfast(service.url, "update", "start", str(define("2")))
            wait_until("the forged layer is refused", lambda: "wrong content" in service.log)
            blob.write_bytes(genuine)
            has_started(["1", "2"], ["web"])
            service.kill()
            cut_power(cluster, agent)

    # The registry is away, the machine boots, and another scheduler takes over.
    cluster.agent_start(1)
    with service.start():
        has_started(["1", "2", "2"], ["web", "web"])
        service.wait_well()
        holdfast(service.url, "backup", "now", "dump", *WATCH)
        holdfast(service.url, "backup", "verify", *WATCH)
        (backup,) = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
        assert backup["verified"]


def test_a_service_that_was_installed_without_its_registry_starts_later(cluster_factory, tmp_path):
    with Registry(tmp_path / "registry") as registry:
        image_of("1").push(registry, "app:1")
    flags = {"MESOS_DOCKER_REGISTRY": registry.url}
    cluster = cluster_factory(ClusterSpec(agents=1, launcher="linux", agent_settings=(flags,)))
    svc_yml = tmp_path / "svc.yml"
    plain = SVC_YML.partition("  networked:")[0].replace("    image-pull-secret: login\n", "")
    svc_yml.write_text(plain.replace("TAG", "1"))
    with Scheduler(cluster, svc_yml, tmp_path).start() as service:
        wait_until("the pull fails", lambda: "failed" in service.log)
        assert "app:1 is not checked" in service.log
        with registry:
            holdfast(service.url, "update", "start", str(svc_yml), *WATCH)
            service.wait_well()
