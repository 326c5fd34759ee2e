"""Real agents pull the digest that was verified, from Debian's registry. The real cosign signs."""

import json

import pytest

from holdfast.images.registry import OCI_INDEX, OCI_MANIFEST
from holdfast_playground.cluster import ClusterSpec
from tests.cluster.image_archive import write_image
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.cluster.test_images import pytestmark as needs_images
from tests.cluster.test_images import text_of, told
from tests.registry import Cosign, Registry
from tests.releases.install import PRESENT, installed
from tests.releases.scheduler import Scheduler as AnyRelease
from tests.releases.table import BY_VERSION

pytestmark = needs_images

SVC_YML = """
name: demo
scheduler: {zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}'}
pods:
  db:
    count: COUNT
    image: IMAGE
    placement: 'hostname:UNIQUE'
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 16}
    tasks:
      server:
        goal: RUNNING
        cmd: cat /etc/version >>data/starts; exec sleep 100000
        cpus: 0.1
        memory: 32
"""
POLICY = """
images:
  signed-by: [ours.pub]
  docker-config: docker.json
  scanner: {command: 'cd FOLDER; echo "$IMAGE" >>scanned; SLOW ! grep "$IMAGE" findings'}
"""


class Site:
    """A private registry, a key, a policy, and agents that have the login."""

    def __init__(self, registry, cluster_factory, folder, agents, slow=""):
        self.registry, self.folder, self.cosign = registry, folder, Cosign(folder)
        self.cosign.key("ours")
        (folder / ".docker").mkdir()
        for file in ("docker.json", ".docker/config.json"):
            (folder / file).write_text(registry.docker_config())
        (folder / "findings").touch()
        policy = POLICY.replace("FOLDER", str(folder)).replace("SLOW", slow)
        (folder / "policy.yml").write_text(policy)
        settings = {
            "MESOS_DOCKER_REGISTRY": registry.url,
            "MESOS_DOCKER_CONFIG": f"file://{folder}/docker.json",
        }
        spec = ClusterSpec(
            agents=agents, zones=("a",), launcher="linux", agent_settings=(settings,) * agents
        )
        self.cluster = cluster_factory(spec)
        self.svc_yml, self.options = folder / "svc.yml", ("--policy", str(folder / "policy.yml"))

    def define(self, tag, count=1):
        image = f"{self.registry.host}/db:{tag}"
        self.svc_yml.write_text(SVC_YML.replace("IMAGE", image).replace("COUNT", str(count)))
        return str(self.svc_yml)

    def sign(self, digest):
        self.cosign.sign("ours", f"{self.registry.host}/db@{digest}")

    def starts(self):
        """The versions that each volume has seen start."""
        files = (f for a in self.cluster.agents for f in a.work_dir.glob("volumes/*/*/*/starts"))
        return sorted(text_of(file).split() for file in files)

    def has_started(self, *versions):
        wait_until(f"the starts are {versions}", lambda: self.starts() == sorted(versions))


def test_every_agent_runs_the_signed_digest(cluster_factory, tmp_path):
    registry = Registry(tmp_path / "registry", login=True)
    with registry:
        site = Site(registry, cluster_factory, tmp_path, agents=2)
        one = registry.push("db", "one", runs=True)
        site.sign(registry.push_list("db:1", {"amd64": one}, OCI_INDEX))
        site.define("1")
        service = Scheduler(site.cluster, site.svc_yml, tmp_path, options=site.options)
        with service.start():
            service.wait_well()
            site.has_started(["one"])

            def update(*words, fails=False):
                return holdfast(service.url, "update", "start", *words, fails=fails)

            # The tag moves to an unsigned image. The second agent still pulls the first.
            two = registry.push("db:1", "two", runs=True)
            assert f"{one}, signed, scanned" in update(site.define("1", count=2))
            site.has_started(["one"], ["one"])
            service.wait_well()
            running = service.task_ids()
            assert "has no signature" in update(str(site.svc_yml), "--pull", fails=True)
            site.sign(two)
            (tmp_path / "findings").write_text(f"CVE-1 in {registry.host}/db@{two}\n")
            assert "It says: CVE-1 in" in update(str(site.svc_yml), "--pull", fails=True)
            assert service.task_ids() == running

            (tmp_path / "findings").write_text("")
            update(str(site.svc_yml), "--pull", "--watch", "--timeout", "90")
            site.has_started(["one", "two"], ["one", "two"])
            scanned = [line.partition("@")[2] for line in text_of(tmp_path / "scanned").split()]
            assert scanned == [one, two, two]

    # The registry is away, and the next scheduler has a svc.yml with another tag.
    site.define("2", count=2)
    with service.start():
        wait_until("the update is refused", lambda: "(no connection)" in service.log)
        wait_until("the API answers", service.answers)
        wait_until("it may restart", lambda: restarts(service, "db-0"))
        site.has_started(["one", "two"], ["one", "two", "two"])


def restarts(service, pod):
    return service.session.post(f"{service.url}/v1/pod/{pod}/restart", timeout=30).ok


@pytest.mark.long
def test_a_new_service_needs_a_signature_and_waits_for_a_slow_scan(cluster_factory, tmp_path):
    with Registry(tmp_path / "registry", login=True) as registry:
        site = Site(registry, cluster_factory, tmp_path, agents=1, slow="sleep 18;")
        digest, svc_yml = registry.push("db:1", "one", runs=True), site.define("1")
        single = Scheduler(site.cluster, site.svc_yml, tmp_path, options=site.options).start()
        assert single.exit_code() != 0
        assert "demo is not installed" in single.log
        many = Scheduler(site.cluster, None, tmp_path, multi="many", options=site.options)
        with many.start():
            wait_until("the API answers", lambda: "leading" in many.log and many.answers())
            assert "has no signature" in holdfast(many.url, "service", "add", svc_yml, fails=True)
            assert many.get("multi") == []
            site.sign(digest)
            assert "Waiting for the scan" in holdfast(
                many.url, "service", "add", svc_yml, warns=True
            )
            site.has_started(["one"])
            shown = json.loads(holdfast(many.url, "plan", "preview", svc_yml, "--json"))
            assert [each["digest"] for each in shown["images"]] == [digest]


@pytest.mark.long
def test_images_from_a_folder_keep_running_under_a_policy(cluster_factory, tmp_path):
    cluster = cluster_factory(ClusterSpec(agents=2, zones=("a",), launcher="linux"))
    svc_yml, policy = tmp_path / "svc.yml", tmp_path / "policy.yml"
    for name in ("first", "other", "exempt"):
        write_image(cluster.layout.images / f"{name}.tar", {"etc/version": b"1"})

    def define(image, count):
        svc_yml.write_text(SVC_YML.replace("IMAGE", image).replace("COUNT", str(count)))
        return ("update", "start", str(svc_yml), "--watch", "--timeout", "90")

    define("first", 1)
    policy.write_text("limits: {demo: {instances: 2}}")
    with Scheduler(
        cluster, svc_yml, tmp_path, options=("--policy", str(policy))
    ).start() as service:
        service.wait_well()
        running = service.task_ids()
        policy.write_text("images: {pin: required, exempt: [exempt]}")
        wait_until("it shows", lambda: "runs by its tag" in json.dumps(service.get("health")))
        holdfast(service.url, *define("first", 2))
        assert "its name has no registry" in holdfast(service.url, *define("other", 2), fails=True)
        assert running.items() < service.task_ids().items()
        holdfast(service.url, *define("exempt", 2))
        assert "runs by its tag" not in json.dumps(service.get("health"))


@pytest.mark.long
def test_what_mesos_pulls_by_itself(cluster_factory, tmp_path):
    """Why the pin is not the digest of a list, and why an OCI manifest is translated."""
    with Registry(tmp_path / "registry", login=True) as registry:
        site = Site(registry, cluster_factory, tmp_path, agents=1)
        amd64 = {"amd64": registry.push("db", "one", runs=True)}
        failing = {
            "list": f"@{registry.push_list('db:list', amd64)}",
            "index": f"@{registry.push_list('db:index', amd64, OCI_INDEX)}",
            "oci": f"@{registry.push('db', 'two', OCI_MANIFEST, runs=True)}",
            "indextag": ":index",
        }
        task = {"t": {"goal": "RUNNING", "cmd": "sleep 100000", "cpus": 0.1, "memory": 32}}
        pods = {
            name: {"count": 1, "image": f"{registry.host}/db{version}", "tasks": task}
            for name, version in {**failing, "listtag": ":list"}.items()
        }
        plan = {"strategy": "parallel", "phases": {name: {"pod": name} for name in pods}}
        scheduler = {"zookeeper": site.cluster.zookeeper_address}
        spec = {"name": "demo", "scheduler": scheduler, "pods": pods, "plans": {"deploy": plan}}
        site.svc_yml.write_text(json.dumps(spec, indent=1))
        with Scheduler(site.cluster, site.svc_yml, tmp_path).start() as service:
            for name in failing:
                wait_until(f"{name} fails", lambda n=name: told(service, f"{n}-0-t", "manifest"))
            wait_until("the API answers", service.answers)
            wait_until(
                "a list runs by its tag",
                lambda: service.get("plans/deploy")["phases"][-1]["status"] == "COMPLETE",
            )


@pytest.mark.long
def test_an_upgrade_restarts_neither_a_pinned_image_nor_one_by_tag(cluster_factory, tmp_path):
    with Registry(tmp_path / "registry", login=True) as registry:
        site = Site(registry, cluster_factory, tmp_path, agents=1)
        for tag in ("pinned", "plain"):
            registry.push(f"db:{tag}", tag, runs=True)
        site.define("pinned")
        text = site.svc_yml.read_text()
        other = text.partition("  db:\n")[2].replace("db:pinned", "db:plain")
        site.svc_yml.write_text(f"{text}  other:\n{other}")
        policy = tmp_path / "policy.yml"
        policy.write_text("images: {pin: required, docker-config: docker.json, exempt: ['*plain']}")
        with AnyRelease(site.cluster, tmp_path, 8080, "svc.yml", *site.options) as scheduler:
            service = scheduler.start(installed(BY_VERSION["0.16.4"])).service()
            service.wait_deployed()
            running = service.tasks()
            scheduler.stop()
            policy.write_text("images: {docker-config: docker.json}")
            asked = registry.log
            scheduler.start(PRESENT)
            service.wait("it has subscribed", lambda: service.get("health")["connected"])
            service.holdfast("update", "start", "svc.yml", "--watch", "--timeout", "60")
            assert service.tasks() == running
            for pod in ("db-0", "other-0"):
                service.holdfast("pod", "restart", pod)
            site.has_started(["pinned"] * 2, ["plain"] * 2)
            assert registry.log == asked
