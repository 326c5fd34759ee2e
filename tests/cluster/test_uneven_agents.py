"""Agents that differ: in what they have, and in what they start."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from holdfast_playground.spec import DEFAULT_RESOURCES
from tests.cluster.running_service import Scheduler, wait_until
from tests.cluster.small_service import small_service

WITH_GPUS = {"MESOS_RESOURCES": f"{DEFAULT_RESOURCES};gpus:2"}


@pytest.fixture
def cluster(cluster_factory: ClusterFactory) -> Cluster:
    """The first agent has GPUs."""
    return cluster_factory(ClusterSpec(agents=2, agent_settings=(WITH_GPUS, {})))


def service(gpus: int) -> str:
    """A pod with GPUs, and one that needs none and comes first."""
    trains: Any = yaml.safe_load(small_service(pod="train", of_task={"gpus": gpus}))
    page: Any = yaml.safe_load(small_service(pod="page", count=2))
    return yaml.safe_dump({**page, "pods": {**page["pods"], **trains["pods"]}}, sort_keys=False)


@pytest.mark.slow
def test_gpus_are_left_to_those_who_need_them_and_their_agents_keep_data(
    cluster: Cluster, tmp_path: Path
) -> None:
    """Mesos hides agents with GPUs, and all volumes there, from frameworks that do not ask."""
    with_gpus, without = (agent.ip for agent in cluster.agents)
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(service(gpus=1))
    with Scheduler(cluster, svc_yml, tmp_path).start() as scheduler:
        scheduler.wait_well()
        before = scheduler.instances()
        places = {name: one["agent"] for name, one in before.items()}
        assert places == {"page-0": without, "page-1": without, "train-0": with_gpus}
        scheduler.end()
        svc_yml.write_text(service(gpus=0))
        scheduler.start()
        wait_until("it runs anew", lambda: scheduler.answers() and ran_anew(scheduler, before))
        scheduler.wait_well()
        assert scheduler.instances()["train-0"]["volumes"] == before["train-0"]["volumes"]


def ran_anew(scheduler: Scheduler, before: dict[str, Any]) -> bool:
    (now,), (then,) = (each["train-0"]["tasks"] for each in (scheduler.instances(), before))
    return bool(now["id"] != then["id"])


@pytest.mark.slow
def test_an_agent_that_starts_nothing_is_left(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    """As one on which the user is unknown. Others of the service run, so it is not to blame."""
    cluster = cluster_factory(ClusterSpec(agents=2))
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(small_service(count=1))
    with Scheduler(cluster, svc_yml, tmp_path).start() as scheduler:
        scheduler.wait_well()
        (place,) = (one["agent"] for one in scheduler.instances().values())
        (broken,) = (agent for agent in cluster.agents if agent.ip != place)
        # Mesos makes the folders of executors below this one.
        (id_,) = (id_ for number, id_ in cluster.agent_ids().items() if number == broken.number)
        folder = broken.work_dir / "slaves" / id_
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "frameworks").write_text("")
        scheduler.end()
        svc_yml.write_text(small_service(count=2))
        scheduler.start()
        wait_until("it was refused", lambda: "cannot start it" in scheduler.log)
        scheduler.wait_well()
        assert {one["agent"] for one in scheduler.instances().values()} == {place}
