"""The playground that is like DC/OS: what its tasks see, and what survives a power cut."""

import json
import os

import pytest

from holdfast_playground import cgroups
from holdfast_playground.cluster import ClusterSpec
from holdfast_playground.dcos.paths import PYTHON
from tests import runtimes
from tests.cluster.image_archive import write_image
from tests.cluster.playground import traces
from tests.cluster.playground.minimal_framework import Framework
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.runner import ROOT

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="--like dcos needs root")

LOOK = f"""
id -un; echo $PATH; getconf GNU_LIBC_VERSION; cat fetched
command -v python3 python rsync restic etcd java; getent passwd postgres
for one in bash curl tar gzip gunzip xz grep sed awk find ps flock; do $one --version >/dev/null || echo no $one; done
unzip -v >/dev/null || echo no unzip
{PYTHON} -c 'import http.client, ssl, subprocess; print("tool")'
grep Seccomp: /proc/self/status
cat /sys/fs/cgroup/cpu$(sed -n 's/.*:cpu[,:][^/]*//p' /proc/self/cgroup)/cpu.cfs_quota_us
touch /tmp/mine data/mine $SHARED/ours; echo end
"""  # noqa: E501
SERVICE = """
name: store
pods:
  db:
    count: 1
    tasks:
      server:
        goal: RUNNING
        cmd: echo start >> data/starts; sync data/starts data; exec sleep 1000
        cpus: 0.5
        memory: 128
        volume: {path: data, type: ROOT, size: 16}
        readiness-check: {cmd: test -s data/starts, interval: 1, delay: 0, timeout: 10}
  boxed:
    count: 1
    image: busybox
    tasks:
      server: {goal: RUNNING, cmd: test ! -e /opt/mesosphere && sleep 1000, cpus: 0.5, memory: 128}
  mounted:
    image: busybox
    args: [sh, -c, echo start >> /var/db/starts; busybox sync /var/db/starts /var/db; sleep 1000]
    cpus: 0.3
    memory: 128
    volume: {path: /var/db, size: 16}
    readiness-check: {cmd: test -s /var/db/starts, interval: 1}
"""


def test_tasks_have_only_what_a_stock_agent_has(cluster_factory):
    cluster = cluster_factory(ClusterSpec(agents=2, like="dcos"))
    layout, agent = cluster.layout, cluster.agents[0]
    (layout.agent_root(1) / "etc/fetched").write_text("from the agent\n")
    with Framework(cluster.leader(), user="nobody") as framework:
        script = f"exec 2>&1; SHARED={layout.shared}\n{LOOK}"
        offer = framework.launch("t", agent.ip, value=script, uris=[{"value": "/etc/fetched"}])
        status = framework.wait_for_state("t", "TASK_FAILED")
    (sandbox,) = agent.work_dir.glob("slaves/*/frameworks/*/executors/*/runs/latest")
    assert (sandbox / "stdout").read_text().splitlines() == [
        *("nobody", "/usr/bin:/bin", "glibc 2.17", "from the agent"),
        *("tool", "Seccomp:\t2", "20000", "end"),
    ], (status, (sandbox / "stderr").read_text())
    assert "domain" not in offer
    assert [(layout.agent_root(n) / "tmp/mine").exists() for n in (1, 2)] == [True, False]
    assert (layout.shared / "ours").exists()
    assert list(agent.work_dir.glob("volumes/roles/*/*/mine"))

    programs, block = layout.stock_programs.resolve(), cluster.state.block
    cluster.down()
    assert not cluster.directory.exists()
    assert traces.mounts(cluster.directory) == cgroups.directories(f"holdfast-{block}") == []
    assert (programs / "bin/bash").exists()


@pytest.mark.parametrize("mesos", ["1.7.3", "1.8.1"], ids=["DC/OS 1.12", "DC/OS 1.13"])
def test_a_service_runs_on_the_mesos_of_the_oldest_dcos(cluster_factory, tmp_path, mesos):
    listed = json.loads((ROOT / "universe-package/package.json").read_text())
    assert listed["minDcosReleaseVersion"] == "1.12", "test the Mesos of that release instead"
    cluster = cluster_factory(ClusterSpec(agents=1, like="dcos", mesos_version=mesos))
    variables = {**cluster.variables, "HOLDFAST_RUNTIMES": str(runtimes.folder())}
    (tmp_path / "svc.yml").write_text(SERVICE.partition("  boxed:")[0])
    with Scheduler(cluster, tmp_path / "svc.yml", tmp_path, environment=variables).start() as one:
        one.wait_well(120)
        holdfast(one.url, "pod", "restart", "db-0", "--watch")
        found = holdfast(one.url, "exec", "db-0", "--", "sh", "-c", "id -un; cat data/starts")
        assert found.split() == ["nobody", "start", "start"]


def test_a_service_survives_a_power_cut(cluster_factory, tmp_path):
    served = {"HOLDFAST_RUNTIMES": str(runtimes.folder())}
    cluster = cluster_factory(ClusterSpec(agents=1, like="dcos", agent_disk_mb=512))
    write_image(cluster.layout.images / "busybox.tar")
    variables = {**cluster.variables, **served}
    (tmp_path / "svc.yml").write_text(SERVICE)
    scheduler = Scheduler(cluster, tmp_path / "svc.yml", tmp_path, environment=variables)

    def shell(script):
        return holdfast(scheduler.url, "exec", "db-0", "--", "sh", "-c", script).split()

    with scheduler.start():
        scheduler.wait_well(120)
        assert shell("touch /tmp/lost /var/tmp/kept; sync -f /var/tmp; id -un") == ["nobody"]
        before = scheduler.task_ids().items()
        cluster.agent_cut_power(1)
        cluster.agent_start(1)
        wait_until("it is started again", lambda: not before & scheduler.task_ids().items())
        scheduler.wait_well(120)
        found = shell("cat data/starts; find /tmp /var/tmp -maxdepth 1 -name lost -o -name kept")
        assert found == ["start", "start", "/var/tmp/kept"]
        assert holdfast(scheduler.url, "exec", "boxed-0", "--", "sh", "-c", "echo a") == "a\n"
        starts = holdfast(scheduler.url, "exec", "mounted-0", "--", "cat", "/var/db/starts")
        assert starts.split() == ["start", "start"]
