"""What Mesos gives to the role of a service changes while the service runs."""

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import requests

from holdfast_playground import faults
from holdfast_playground.cluster import ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.data_service import container, place
from tests.cluster.quota import set_quota
from tests.cluster.running_service import Scheduler, wait_until
from tests.cluster.small_service import small_service


@pytest.mark.slow
def test_a_quota_below_what_is_used_keeps_nothing_down(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    """What is reserved is still offered. An instance that is to grow runs on until it can."""
    cluster = cluster_factory(ClusterSpec(agents=1))
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(small_service())
    with Scheduler(cluster, svc_yml, tmp_path).start() as scheduler:
        scheduler.wait_well()
        set_quota(cluster, "demo-role", cpus=0.05, mem=16, disk=1)
        here = place(scheduler, "app-0", "demo")
        faults.task_kill(container(cluster, here), here.task_id)
        wait_until(
            "it was started again", lambda: here.task_id not in scheduler.task_ids().values()
        )
        scheduler.wait_well()
        before = scheduler.task_ids()
        scheduler.end()
        svc_yml.write_text(small_service(of_task={"cpus": 0.3}))
        scheduler.start()
        wait_until("it waits for room", lambda: scheduler.answers() and waits(scheduler))
        assert scheduler.task_ids() == before
        set_quota(cluster, "demo-role", cpus=4, mem=1024, disk=1024)
        wait_until("it has grown", lambda: scheduler.task_ids() != before)
        scheduler.wait_well()


def waits(scheduler: Scheduler) -> bool:
    return bool(scheduler.told("plans/deploy")["status"] != "COMPLETE")


@pytest.mark.slow
def test_offers_that_are_rescinded_all_the_time_delay_a_deployment_only(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    """Mesos takes all offers back when a weight changes; a launch on one of them is dropped."""
    cluster = cluster_factory(ClusterSpec(agents=2))
    svc_yml, over = tmp_path / "svc.yml", threading.Event()
    svc_yml.write_text(small_service(count=3))
    scheduler = Scheduler(cluster, svc_yml, tmp_path).start()
    with scheduler, ThreadPoolExecutor(1) as pool:
        changing = pool.submit(change_weights, scheduler, over)
        try:
            scheduler.wait_well()
            assert scheduler.get("quarantine") == []
        finally:
            over.set()
        changing.result()


def change_weights(scheduler: Scheduler, over: threading.Event) -> None:
    """Each dropped launch doubles the pause: on a busy machine, none is sent within 20 ms."""
    cluster, weight = scheduler.cluster, 1.0
    while not over.wait(0.02 * 2 ** scheduler.log.count("TASK_DROPPED")):
        weight = 3.0 - weight
        weights = [{"role": "demo-role", "weight": weight}]
        requests.put(f"{cluster.leader()}/weights", json=weights, timeout=10).raise_for_status()
