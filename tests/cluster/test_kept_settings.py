"""The settings of `update start -o` outlast the scheduler, on a real cluster."""

import json
import signal

import pytest

from holdfast.ready_made import FILE, SERVICES
from holdfast_playground.cluster import ClusterSpec
from tests.cluster.running_service import Scheduler, holdfast


def given(scheduler):
    listed = json.loads(holdfast(scheduler.url, "settings", "--json"))["settings"]
    return {s["name"]: s["value"] for s in listed if s["given"] and s["name"].startswith("HELLO")}


@pytest.mark.slow
def test_a_restart_with_the_former_variables_keeps_them(cluster_factory, tmp_path):
    cluster, svc_yml = cluster_factory(ClusterSpec(agents=2)), SERVICES / "hello-world" / FILE
    update = ("update", "start", "hello-world", "--watch", "-o")
    with Scheduler(cluster, svc_yml, tmp_path, environment={"HELLO_DISK": "30"}) as scheduler:
        scheduler.start().wait_well()
        holdfast(scheduler.url, *update, "HELLO_MEMORY=96MB")
        tasks = scheduler.task_ids()
        scheduler.end(signal.SIGTERM)
        scheduler.start().wait_well()
        assert given(scheduler) == {"HELLO_DISK": "30", "HELLO_MEMORY": "96"}
        assert "already has that definition" in holdfast(scheduler.url, *update, "HELLO_COUNT=")
        assert scheduler.task_ids() == tasks
