"""services/hdfs grows, shrinks and gets another release, while a client writes."""

import json
import os
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

import pytest
import requests

from holdfast_playground.cluster import ClusterSpec
from tests.cluster.running_service import holdfast
from tests.services import harness, hdfs_software, makers
from tests.services.harness import Service, Writes
from tests.services.hdfs_software import DEFAULT, EARLIER
from tests.services.test_hdfs import ERRORS, Files, active, faults, info, inside, settings, shell

pytestmark = [
    pytest.mark.slow,
    harness.needs("java"),
    pytest.mark.skipif(os.geteuid() != 0, reason="needs root"),
]
MB = 1 << 20


def deployed(folder: Path, release: str) -> AbstractContextManager[Service]:
    """Run the service on disks so small that the balancer sees a difference."""
    given = {**settings(release), "BALANCER_THRESHOLD": "1"}
    del given["BACKUP_REPOSITORY"]
    if release == EARLIER:
        given["JRE_URI"] = str(makers.java_archive(17))  # both releases run on it
    spec = ClusterSpec(agents=4, ping_timeout_seconds=2, agent_disk_mb=5000)
    return harness.deployed("hdfs", folder, given, {}, spec)


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    with deployed(tmp_path_factory.mktemp("hdfs"), DEFAULT) as service:
        yield service


@pytest.fixture
def earlier(tmp_path: Path) -> Iterator[Service]:
    with deployed(tmp_path, EARLIER) as service:
        yield service


def update(service: Service, **changed: object) -> None:
    options = (f"--option={name}={value}" for name, value in changed.items())
    holdfast(service.url, "update", "start", str(service.svc_yml), *options)


def servers(service: Service) -> set[str]:
    """Return the ids of the tasks of all journal, name and data nodes."""
    return {id_ for name, id_ in service.task_ids().items() if name.endswith("-node")}


def await_told(service: Service, words: str) -> None:
    """Return when `holdfast status` would show these words."""
    service.wait_for(f"it tells: {words}", lambda: words in json.dumps(service.get("conditions")))


# Growing and shrinking ----------------------------------------------------------------------


def data_node(service: Service, name: str) -> dict[str, Any]:
    """Return what the active name node tells of a live data node."""
    host = service.instances()[name]["agent"]
    live = json.loads(info(service)["LiveNodes"])
    found = (each for address, each in live.items() if address.startswith(f"{host}:"))
    return next(found, {"used": 0, "adminState": "not live"})


def set_copies(service: Service, path: str, copies: int) -> None:
    host = service.instances()[active(service)[0]]["agent"]
    url = f"http://{host}:9870/webhdfs/v1{path}?op=SETREPLICATION&user.name=root"
    requests.put(f"{url}&replication={copies}", timeout=30).raise_for_status()


def grow(service: Service) -> None:
    update(service, DATA_COUNT=4)
    service.wait_for("data-3 serves", lambda: "data-3" in service.instances() and service.is_well())


def begin_to_shrink_in_vain(service: Service, path: str) -> None:
    """Ask for three data nodes while that file needs four."""
    set_copies(service, path, 4)
    update(service, DATA_COUNT=3)
    service.wait_for(
        "HDFS has decommissioned data-3",
        lambda: data_node(service, "data-3")["adminState"] == "Decommissioned",
    )


def await_gone(service: Service) -> None:
    service.wait_for("data-3 has left", lambda: "data-3" not in service.instances())
    metrics = active(service)[1].splitlines()
    assert "hdfs_missing_blocks 0" in metrics


@pytest.mark.timeout(1800)
def test_a_data_node_gets_blocks_and_leaves_only_when_all_are_elsewhere(service: Service) -> None:
    put = "./hdfs dfs -D dfs.blocksize=16m -put large small /"
    made = f"head -c {96 * MB} /dev/urandom >large; echo x >small; {put}; sha256sum <large"
    checksum = shell(service, made)
    before, files = servers(service), Files(service)
    with Writes(files.writing, ERRORS) as writes:
        grow(service)
        service.wait_for("it gets blocks", lambda: data_node(service, "data-3")["used"] > 32 * MB)
        harness.wait_complete(service, "balance")
        begin_to_shrink_in_vain(service, "/small")
        service.wait_for(
            "it says why it waits", lambda: "have too few copies" in harness.said(service, "data")
        )
        update(service, DATA_COUNT=4)
        service.wait_for(
            "data-3 stays", lambda: data_node(service, "data-3")["adminState"] == "In Service"
        )
        set_copies(service, "/small", 3)
        service.wait_for(
            "the balancer runs for the node that stays",
            lambda: "plan balance starts as run 2" in service.log,
        )
        harness.wait_complete(service, "balance")
        update(service, DATA_COUNT=3)
        await_gone(service)
        writes.note("growing and shrinking")
    assert servers(service) == before
    assert "silent" not in faults(service, active(service)[0])
    files.judge(writes, "hdfs")
    assert shell(service, "./hdfs dfs -cat /large | sha256sum") == checksum


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_data_node_whose_agent_is_lost_leaves_only_then_too(service: Service) -> None:
    files = Files(service)
    update(service, BALANCE_AFTER_GROWTH="false")
    grow(service)
    with Writes(files.writing, ERRORS) as writes:
        path = f"/files/{min(writes.acknowledged)}"
        begin_to_shrink_in_vain(service, path)
        agent = harness.agent_of(service, "data-3")
        service.cluster.agent_kill(agent)
        holdfast(service.url, "plan", "force", "decommission", "data-3", "data-3:[leave]")
        service.wait_for("HDFS gives it up", lambda: json.loads(info(service)["DeadNodes"]))
        service.wait_for(
            "the disruption check keeps it",
            lambda: "too few copies" in json.dumps(service.get("plans/decommission")),
        )
        set_copies(service, path, 3)
        await_gone(service)
        writes.note("a lost data node leaves")
    service.cluster.agent_start(agent)
    service.wait_for("the other nodes of that agent are back", service.is_well)
    files.judge(writes, "hdfs")


# Upgrading ----------------------------------------------------------------------------------


def releases(service: Service, pod: str) -> set[str]:
    """Return the releases that the data nodes or the name nodes say they run."""
    if pod == "name":
        return {info(service, name)["SoftwareVersion"] for name in ("name-0", "name-1")}
    return {each["version"] for each in json.loads(info(service)["LiveNodes"]).values()}


def layouts(service: Service) -> set[str]:
    script = "grep layoutVersion data/name/current/VERSION"
    return {inside(service, name, script).strip().split("=")[1] for name in ("name-0", "name-1")}


def await_release(service: Service, release: str) -> None:
    for pod in ("journal", "name", "data"):  # each may take as long as a deployment
        service.wait_for(f"the phase {pod} is complete", lambda p=pod: is_complete(service, p))
    service.wait_for("the update is complete", service.is_well)
    assert releases(service, "name") == releases(service, "data") == {release}


def is_complete(service: Service, phase: str) -> bool:
    phases = service.get("plans/deploy")["phases"]
    return all(each["status"] == "COMPLETE" for each in phases if each["name"] == phase)


def finalize(service: Service) -> None:
    assert info(service)["RollingUpgradeStatus"]["createdRollbackImages"], "it waits for the order"
    holdfast(service.url, "plan", "start", "finalize-upgrade")
    harness.wait_complete(service, "finalize-upgrade")
    assert info(service)["RollingUpgradeStatus"] is None


@pytest.mark.long
@pytest.mark.timeout(2400)
def test_an_open_upgrade_goes_back_with_all_files(earlier: Service) -> None:
    service, files = earlier, Files(earlier)
    with Writes(files.writing, ERRORS) as writes:
        update(service, HADOOP_URI=hdfs_software.archive(DEFAULT))
        service.wait_for("the name nodes have it", lambda: is_complete(service, "name"))
        service.wait_for("a data node has it", lambda: DEFAULT in releases(service, "data"))
        assert releases(service, "name") == {DEFAULT}
        writes.note("half an upgrade")
        update(service, HADOOP_URI=hdfs_software.archive(EARLIER))
        await_told(service, "DOWNGRADE=true")
        assert releases(service, "name") == {DEFAULT}
        update(service, DOWNGRADE="true")
        await_release(service, EARLIER)
        finalize(service)
        update(service, DOWNGRADE="false")
        service.wait_for("the update is complete", service.is_well)
        writes.note("the way back")
    assert layouts(service) == {"-66"}
    files.judge(writes, f"hdfs {EARLIER} to {DEFAULT} and back")


@pytest.mark.long
@pytest.mark.timeout(2400)
def test_an_upgrade_to_another_layout_loses_nothing(earlier: Service) -> None:
    service, files = earlier, Files(earlier)
    with Writes(files.writing, ERRORS) as writes:
        update(service, HADOOP_URI=hdfs_software.archive(DEFAULT))
        await_release(service, DEFAULT)
        assert layouts(service) == {"-66"}
        finalize(service)
        assert layouts(service) == {"-67"}
        writes.note("upgrade")

        before = servers(service)
        update(service, HADOOP_URI=hdfs_software.archive(EARLIER), DOWNGRADE="true")
        await_told(service, f"Hadoop {EARLIER} is older than {DEFAULT}")
        update(service, HADOOP_URI=hdfs_software.archive(DEFAULT), DOWNGRADE="false")
        await_release(service, DEFAULT)
        assert servers(service) == before
        writes.note("refusal")
    files.judge(writes, f"hdfs {EARLIER} to {DEFAULT}")
