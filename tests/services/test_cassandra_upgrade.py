"""services/cassandra goes from 4.1 to 5.0 under a writing client, and not back."""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.cluster.running_service import holdfast, wait_until
from tests.services import cassandra_software, harness, makers
from tests.services.cassandra_software import DEFAULT, FORMER
from tests.services.harness import Service, Writes
from tests.services.test_cassandra import (
    NODES,
    PASSWORD,
    SMALL,
    await_no_fault,
    connected,
    inside,
    make_table,
    release_of,
    setting,
    writing,
    written,
)

pytestmark = harness.needs("java", "restic")


def update(service: Service, version: str) -> None:
    uri = f"CASSANDRA_URI={cassandra_software.archive(version)}"
    holdfast(service.url, "update", "start", "cassandra", "-o", uri, warns=True)


def run_plan(service: Service, plan: str) -> None:
    """Run the plan, and restart all nodes."""
    holdfast(service.url, "plan", "start", plan)
    harness.wait_complete(service, plan)
    before = harness.running_tasks(service)
    holdfast(service.url, "pod", "restart", "cassandra")
    service.wait_for(
        "all nodes have restarted",
        lambda: service.is_well() and before.isdisjoint(harness.running_tasks(service)),
    )


def modes(service: Service) -> set[str]:
    return {setting(service, name, "storage_compatibility_mode") for name in NODES}


def formats(service: Service) -> set[str]:
    listing = "./nodetool flush; ls data/sstables/shop/*/ | grep Data.db | cut -d- -f1"
    return {each for name in NODES for each in inside(service, name, listing).split()}


def backups(service: Service) -> list[Any]:
    return list(service.get("backups")["backups"])


def refusal(service: Service, command: str) -> str:
    return inside(service, "cassandra-0", f"! python3 {command} 2>&1")


@pytest.fixture(scope="module")
def ring(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    settings = {"CASSANDRA_URI": str(cassandra_software.archive(FORMER)), **SMALL}
    settings |= {"JRE_URI": str(makers.java_archive(11)), "INSECURE_JMX": "true"}
    settings["BACKUP_REPOSITORY"] = "archive"
    folder = tmp_path_factory.mktemp("cassandra-upgrade")
    with harness.deployed("cassandra", folder, settings, {"password": PASSWORD}) as service:
        yield service


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(2400)
def test_no_write_is_lost_from_4_1_to_5_0_and_former_backups_restore(ring: Service) -> None:
    assert {release_of(ring, name) for name in NODES} == {FORMER}
    assert "first update the service" in refusal(ring, "cassandra_upgrade.py begin")
    with connected(ring, 30) as node:
        make_table(node, "shop")
    for name in NODES:  # the definitions of earlier releases noted no mode
        inside(ring, name, "rm data/storage-mode")
    with Writes(lambda: writing(ring), (OSError,)) as writes:
        saved, servers = set(writes.acknowledged), harness.running_tasks(ring)
        holdfast(ring.url, "backup", "now", "nightly")
        ring.wait_for(
            "all nodes have a backup",
            lambda: len(backups(ring)) == len(NODES) and harness.running_tasks(ring) == servers,
        )
        writes.note("backup")
        _stop_halfway(ring)
        writes.note("first node")

        update(ring, DEFAULT)
        holdfast(ring.url, "plan", "resume", "deploy")
        ring.wait_for("the update is complete", ring.is_well)
        writes.note("other nodes")
        assert {release_of(ring, name) for name in NODES} == {DEFAULT}
        assert (modes(ring), formats(ring)) == ({"CASSANDRA_4"}, {"nb"})
        with pytest.raises(AssertionError, match="cannot read data that 5 has opened"):
            update(ring, FORMER)
        assert "plan start begin-upgrade" in refusal(ring, "cassandra_upgrade.py finish")

        run_plan(ring, "begin-upgrade")
        writes.note("begin-upgrade")
        assert modes(ring) == {"UPGRADING"}
        run_plan(ring, "finish-upgrade")
        writes.note("finish-upgrade")
        assert (modes(ring), formats(ring)) == ({"NONE"}, {"oa"})
    writes.judge("cassandra", written(ring, "shop"))
    await_no_fault(ring)

    backup, *_ = backups(ring)
    assert backup["manifest"]["notes"]["VERSION"] == f"apache-cassandra-{FORMER}"
    harness.change_volumes(ring, "restore", backup["id"], "--yes-all", "cassandra")
    restored = written(ring, "shop")
    assert saved <= restored
    assert max(writes.acknowledged) not in restored
    assert modes(ring) == {"CASSANDRA_4"}


def _stop_halfway(service: Service) -> None:
    """Give the first node 5.0, try what must not happen then, and leave the update paused."""
    first = harness.running_tasks(service, "cassandra-0")
    others = harness.running_tasks(service) - first
    update(service, DEFAULT)
    service.wait_for(
        "the first node has restarted",
        lambda: len(harness.running_tasks(service, "cassandra-0") - first) == len(first),
    )
    holdfast(service.url, "plan", "pause", "deploy")

    def has_five() -> bool:
        (phase,) = service.told("plans/deploy")["phases"]
        return bool(phase["steps"][0]["status"] == "COMPLETE")

    service.wait_for("the first node runs 5.0", has_five)
    assert [release_of(service, name) for name in NODES] == [DEFAULT, FORMER, FORMER]
    assert f"runs Cassandra {FORMER}" in refusal(service, "server.py repair")
    assert f"runs Cassandra {FORMER}" in refusal(service, "cassandra_upgrade.py begin")

    before = harness.running_tasks(service)
    assert others < before
    update(service, FORMER)
    holdfast(service.url, "plan", "resume", "deploy")
    wait_until(
        "the way back is refused",
        lambda: "4.1 cannot read the data of cassandra-0" in str(service.told("plans/deploy")),
        150,
        1,
    )
    assert harness.running_tasks(service) == before
    holdfast(service.url, "plan", "pause", "deploy")
