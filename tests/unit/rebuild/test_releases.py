"""`--rebuild` on what a real master told of each release's services, compared to their records."""

import shutil
from dataclasses import replace

import pytest

from holdfast.core.framework.config import Framework
from holdfast.core.framework.load import open_services
from holdfast.core.records.framework_ids import FRAMEWORK_IDS_CODEC, FRAMEWORK_PATH
from holdfast.core.records.stamps import StampRecord
from holdfast.daemon.service_folders import read_services
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild, rebuild_many
from holdfast.service.load import load
from holdfast.upgrade.migration import converted
from tests.releases.captured import captures


def made_again(capture, folder, stopped):
    """Returns the ledgers that were lost by service, and what is made in their place."""
    cluster = parse_cluster(capture.master_state["get_state"])
    cluster = replace(
        cluster, frameworks=tuple(replace(each, connected=False) for each in cluster.frameworks)
    )
    if stopped:
        agents = tuple(replace(agent, in_use=frozenset()) for agent in cluster.agents)
        cluster = replace(cluster, agents=agents, tasks=(), ended=(), executors=())
    records = converted(capture.records, capture.about["format"])
    ids = FRAMEWORK_IDS_CODEC.from_json(records[FRAMEWORK_PATH])
    framework = Framework("data", "root", "data-principal", "zk:2181")
    only = load(capture.folder / "svc.yml", {}) if capture.kind == "single" else None
    lost = {
        each.service.name: each for each, *_ in open_services(records, framework, only, ids, None)
    }
    if only is not None:
        return lost, lambda *choices: rebuild(only, cluster, 0.0, *choices)
    for name in ("db", "cache"):
        (folder / name).mkdir()
        shutil.copy(capture.folder / f"{name}.yml", folder / name / "svc.yml")
        shutil.copy(capture.folder / "server.sh", folder / name)
    services = read_services(folder, framework, lambda problem: None)
    return lost, lambda *choices: rebuild_many("data", services, cluster, 0.0, *choices)


def retired(ledger):
    return {(r.pod, v.id) for r in ledger.retired.values() for v in r.reservation.volumes}


@pytest.mark.parametrize("capture", captures(), ids=str)
def test_the_records_have_the_same_volumes_and_tasks(capture, tmp_path):
    lost, make = made_again(capture, tmp_path, stopped=False)
    made = make()
    assert made.services.keys() == lost.keys()
    for name, before in lost.items():
        ledger = made.services[name].ledger
        assert ledger.framework == before.framework
        assert ledger.pods.keys() == before.pods.keys()
        assert retired(ledger) == retired(before)
        for pod in before.pods.values():
            now = ledger.pods[pod.name]
            assert now.reservation.resource_id == pod.reservation.resource_id
            # A rebuild expects no stamp, and takes the ones that the executors report.
            volumes = (replace(each, stamp=StampRecord()) for each in pod.reservation.volumes)
            assert now.reservation.volumes == tuple(volumes)
            assert now.reservation.ports == pod.reservation.ports
            assert {t.id for t in now.tasks if t.live} == {t.id for t in pod.tasks if t.live}
            assert now.executor_id == (pod.executor_id if pod.has_live_tasks else None)


@pytest.mark.parametrize("capture", captures(), ids=str)
def test_without_any_task_only_volumes_of_0_1_0_on_one_agent_need_the_operator(capture, tmp_path):
    lost, make = made_again(capture, tmp_path, stopped=True)
    used = []
    if capture.about["format"] == 1:
        with pytest.raises(CannotRebuild, match="node-1: Mesos does not tell which volume `data`"):
            make()
        replaced = (each.pods["node-1"] for each in lost.values() if "node-1" in each.pods)
        used = [pod.reservation.volumes[0].id for pod in replaced]
    for name, made in make(Choices(used=used)).services.items():
        assert made.ledger.index.instance_by_volume == lost[name].index.instance_by_volume
        assert retired(made.ledger) == retired(lost[name])
