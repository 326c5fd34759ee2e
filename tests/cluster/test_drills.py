"""Drills on a real cluster: a sound store passes, and one with a planted fault fails."""

import json
import os
from contextlib import contextmanager
from pathlib import Path

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.drill_site import DrillScheduler
from tests.cluster.running_service import holdfast

SVC_YML = Path(__file__).with_name("drilled_store") / "svc.yml"
IS_ROOT = os.geteuid() == 0

SOUND = {
    "COUNT": "3",
    "MAX_UNAVAILABLE": "1",
    "SERVING": "2",
    "KEEPS": "synced",
    "COPIES": "store-0,store-1,store-2",
    "NEEDED": "2",
}
SINGLE = {"COUNT": "1", "MAX_UNAVAILABLE": "1", "COPIES": "store-0", "NEEDED": "1"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Two of its three agents are in zone a. Their disks lose what was not synced."""
    disk = 512 if IS_ROOT else None
    spec = ClusterSpec(agents=3, zones=("a", "a", "b"), ping_timeout_seconds=2, agent_disk_mb=disk)
    with running(tmp_path_factory.mktemp("drills") / "cluster", spec, keep_logs=True) as started:
        yield started


@contextmanager
def store(cluster, folder, name, **settings):
    variables = {"NAME": name, "STORE_PORT": "7100", **settings}
    with DrillScheduler(cluster, SVC_YML, folder, environment=variables).start() as service:
        service.wait_well()
        yield service
        holdfast(service.url, "uninstall", "--yes-uninstall", name, "--watch")


def drill(service, *words, fails=False):
    """Run a drill, and return its report."""
    command = ("drill", "run", *words, "--really", "--timeout", "240")
    holdfast(service.url, *command, fails=fails, seconds=400)
    return service.get(f"drills/runs/{service.get('drills/runs')['runs'][-1]['id']}")


def failed(report):
    return [each["check"] for each in report["checks"] if not each["passed"]]


def codes(service):
    return [each["code"] for each in service.get("conditions")["conditions"]]


def assert_names_lost_writes(service, report):
    assert failed(report) == ["data"], report["checks"]
    lost = report["lost_writes"]
    assert sum(each["last"] - each["first"] + 1 for each in lost) == report["figures"]["lost"] > 0
    told = holdfast(service.url, "drill", "report", fails=True)
    assert str(lost[0]["first"]) in told
    assert "drill-lost-writes" in codes(service)
    holdfast(service.url, "drill", "dismiss")
    assert "drill-lost-writes" not in codes(service)


@pytest.mark.slow
def test_a_sound_store_survives_a_kill_but_not_the_zone_of_its_majority(cluster, tmp_path):
    with store(cluster, tmp_path, "sound", **SOUND) as service:
        tasks = service.task_ids()
        assert "nothing was changed" in holdfast(service.url, "drill", "run", "kill-task")
        assert (service.get("drills/runs")["runs"], service.task_ids()) == ([], tasks)

        report = drill(service, "kill-task")
        assert (report["result"], report["figures"]["lost"]) == ("passed", 0)
        assert report["figures"]["acknowledged"] >= 10
        assert {"probe", "fault", "noticed", "told", "gap", "recovery", "data"} <= {
            each["check"] for each in report["checks"]
        }
        assert [name for name, id_ in service.task_ids().items() if id_ != tasks[name]] == [
            f"{report['instances'][0]}-server"
        ]
        assert service.wait_told(report["id"])["title"].startswith("[DRILL]")

        tasks = service.task_ids()
        report = drill(service, "take-zone-out", fails=True)
        assert (failed(report), report["fault_began"]) == (["placement"], None)
        assert "zone a" in report["message"]
        assert service.task_ids() == tasks
        assert "drill-failed" in codes(service)


@pytest.mark.slow
def test_a_store_that_acknowledges_before_it_writes_loses_writes(cluster, tmp_path):
    with store(cluster, tmp_path, "buffered", **SINGLE, KEEPS="buffered") as service:
        refusal = holdfast(service.url, "drill", "run", "kill-task", "--really", fails=True)
        assert "--confirm store-0" in refusal
        report = drill(service, "kill-task", "--only-copy", "store-0", fails=True)
        assert_names_lost_writes(service, report)


@pytest.mark.long
@pytest.mark.skipif(not IS_ROOT, reason="needs disks of their own")
@pytest.mark.parametrize("keeps", ["synced", "unsynced"])
def test_a_power_cut_loses_what_was_not_synced(cluster, tmp_path, keeps):
    with store(cluster, tmp_path, keeps, **SINGLE, KEEPS=keeps) as service:
        assert drill(service, "kill-task", "--only-copy", "store-0")["figures"]["lost"] == 0
        report = drill(service, "power-cut", "--only-copy", "store-0", fails=keeps == "unsynced")
        if keeps == "synced":
            assert (report["result"], report["figures"]["lost"]) == ("passed", 0)
        else:
            assert_names_lost_writes(service, report)


@pytest.mark.long
def test_copies_that_share_a_zone_are_lost_with_it(cluster, tmp_path):
    """svc.yml claims that any one instance has the data, but only two of them have it."""
    settings = {**SOUND, "MAX_UNAVAILABLE": "2", "SERVING": "1", "KEEPS": "memory"}
    with store(cluster, tmp_path, "one-zone", **settings) as service:
        told = json.loads(holdfast(service.url, "drill", "check", "take-zone-out", "--json"))
        copies = {"COPIES": ",".join(told["instances"]), "NAME": "one-zone", "STORE_PORT": "7100"}
        holdfast(
            service.url, "update", "start", str(SVC_YML), "--watch", variables=settings | copies
        )
        report = drill(service, "take-zone-out", "--for", "15s", fails=True)
        assert (report["zone"], report["instances"]) == ("a", told["instances"])
        assert_names_lost_writes(service, report)
