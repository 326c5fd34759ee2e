"""Every release of Mesos that the playground can load: the main job, and an upgrade in place."""

import getpass

import psutil
import pytest
import requests

from holdfast_playground.cluster import ClusterSpec
from holdfast_playground.fixtures import cluster_factory
from holdfast_playground.launchers import LINUX_ISOLATION, obstacle_to_linux
from holdfast_playground.library import DIGESTS, as_numbers
from tests.cluster.doctor_command import doctor
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.cluster.small_service import small_service
from tests.cluster.test_demo import DEMO_SECONDS, demo
from tests.services import harness
from tests.services.harness import Writes
from tests.services.test_etcd_cluster import numbers, writing

__all__ = ["cluster_factory", "demo"]

pytestmark = harness.needs("etcd", "etcdctl", "restic")
USER = f"--user={getpass.getuser()}"
EXIT_WARNINGS = 11
each_version = pytest.mark.parametrize("version", DIGESTS)


def version_at(url):
    return requests.get(f"{url}/version", timeout=10).json()["version"]


@pytest.mark.long
@pytest.mark.timeout(2 * DEMO_SECONDS)
@each_version
def test_the_demo_loses_no_write(demo, version):
    demo.assert_passes("--mesos-version", version)
    assert f"Mesos {version} runs as a library" in demo.output()


@pytest.mark.timeout(600)
@each_version
def test_a_service_is_updated_grows_and_is_removed(cluster_factory, tmp_path, version):
    """These are the daily operations that the demo leaves out."""
    cluster = cluster_factory(ClusterSpec(agents=1, mesos_version=version))
    assert version_at(cluster.leader()) == version
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(small_service())
    with Scheduler(cluster, None, tmp_path, multi="many").start() as scheduler:

        def command(*words):
            return holdfast(scheduler.url, "-s", "demo", *words)

        wait_until("it is subscribed", scheduler.answers)
        holdfast(scheduler.url, "service", "add", str(svc_yml), "--watch")
        command("exec", "app-0", "--", "sh", "-c", "echo kept >data/note")
        volume = {"path": "data", "type": "ROOT", "size": 48}
        svc_yml.write_text(small_service(of_task={"memory": 64, "env": {"A": "b"}}, volume=volume))
        command("update", "start", str(svc_yml), "--watch")
        assert command("exec", "app-0", "--", "cat", "data/note") == "kept\n"
        assert reserved(cluster)["disk"] >= 48
        holdfast(scheduler.url, "service", "remove", "demo", "--confirm", "demo", "--watch")
        wait_until("nothing is reserved", lambda: not reserved(cluster))


@pytest.mark.timeout(600)
@each_version
def test_the_doctor_approves_and_names_what_is_lacking(cluster_factory, version):
    cluster = cluster_factory(ClusterSpec(3, credentials=True, mesos_version=version))
    code, checks, agents = doctor(cluster, USER)
    assert code == (0 if cluster.state.enforces_limits else EXIT_WARNINGS), (checks, agents)
    lacking = checks.get("features", {}).get("text", "")
    assert ("`shm-size`" in lacking) == (version in ("1.6.2", "1.7.3", "1.8.1"))
    assert ("`image`" in lacking) == (version not in ("1.10.0", "1.11.0"))


@pytest.mark.skipif(bool(obstacle_to_linux()), reason="needs the linux launcher")
@pytest.mark.timeout(600)
@each_version
def test_a_key_takes_effect_or_is_refused(cluster_factory, tmp_path, version):
    isolation = {"MESOS_ISOLATION": f"{LINUX_ISOLATION},namespaces/ipc"}
    cluster = cluster_factory(ClusterSpec(1, mesos_version=version, agent_settings=(isolation,)))
    (tmp_path / "host").mkdir()
    host = {"host-path": str(tmp_path / "host"), "container-path": "host", "mode": "RO"}
    cases = {  # the keys, the first Mesos that honours them, and a command that proves it
        "read-only": ({"host-volumes": {"host": host}}, (1, 7), "! touch host/file"),
        "shm": (
            {"ipc-mode": "PRIVATE", "shm-size": 16},
            (1, 9),
            "test $(df --output=size /dev/shm | tail -1) = 16384",
        ),
    }
    with Scheduler(cluster, None, tmp_path, multi="many").start() as scheduler:
        wait_until("it is subscribed", scheduler.answers)
        for name, (keys, since, proof) in cases.items():
            (tmp_path / "svc.yml").write_text(small_service(name, **keys))
            add = ("service", "add", str(tmp_path / "svc.yml"), "--watch")
            if as_numbers(version) < since:
                refusal = " ".join(holdfast(scheduler.url, *add, fails=True).split())
                assert f"Mesos 1.{since[1]} or later, but the master has {version}" in refusal
            else:
                holdfast(scheduler.url, *add)
                holdfast(scheduler.url, "-s", name, "exec", "app-0", "--", "sh", "-c", proof)


def reserved(cluster):
    """Return what the master knows to be reserved on the only agent."""
    (agent,) = requests.get(f"{cluster.leader()}/slaves", timeout=10).json()["slaves"]
    return next(iter(agent["reserved_resources"].values()), {})


def servers(cluster):
    """Return the process ids of the cluster's etcd servers."""
    everything = psutil.process_iter(("name", "cmdline"))
    addresses = tuple(f"//{agent.ip}:" for agent in cluster.agents)
    return {
        each.pid
        for each in everything
        if each.info["name"] == "etcd"
        and any(address in word for word in each.info["cmdline"] for address in addresses)
    }


@pytest.mark.timeout(900)
def test_mesos_is_upgraded_under_a_writing_client_without_a_restart(tmp_path):
    spec = ClusterSpec(agents=3, mesos_version="1.8.1")
    settings = {"NODE_CPUS": "0.5", "NODE_MEM": "128", "NODE_DISK": "256"}
    with harness.deployed("etcd", tmp_path, settings, {}, spec) as service:
        cluster = service.cluster
        before = servers(cluster), service.task_ids(), cluster.agent_ids()
        assert len(before[0]) == 3
        with Writes(lambda: writing(service), (requests.RequestException,)) as writes:
            for version in ("1.9.0", "1.10.0", "1.11.0"):  # Mesos' upgrades.md: masters first
                cluster.install_version(version)
                cluster.master_kill()
                cluster.master_start()
                assert version_at(cluster.wait_for_leader()) == version
                for agent in cluster.agents:
                    cluster.wait_for_agents([agent.number])
                    cluster.agent_crash(agent.number)
                    wait_until("it is missed", lambda n=agent.number: n not in cluster.agent_ids())
                    cluster.agent_start(agent.number)
                    cluster.wait_for_agents([agent.number])
                    assert version_at(f"http://{agent.ip}:{agent.port}") == version
                service.wait_well(120)
                writes.note(version)
        writes.judge("etcd", numbers(service))
        assert (servers(cluster), service.task_ids(), cluster.agent_ids()) == before
        holdfast(service.url, "pod", "restart", "etcd-0", "--watch")
        service.wait_well(120)
