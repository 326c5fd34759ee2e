"""`rebalance` needs no disk for replicated volumes, and keeps them near a copy."""

from dataclasses import replace

from immutables import Map

from holdfast.agent.ceph.rules.state import HostCopy
from holdfast.core.records.replicated import ObservedStorage, Replicas
from holdfast.service.model import NearReplica, ReplicatedVolumeSpec
from tests.unit.api.replicated_pictures import POOL
from tests.unit.core.moves.test_rebalance import UNIQUE, agents, moves, placed


def crowded(near):
    """Two instances share a1. The only other copy is on c2."""
    view = placed("a1 a1", UNIQUE)
    (spec,) = view.service.pods
    volume = ReplicatedVolumeSpec("data", 1000, "fast", near)
    tasks = (replace(spec.tasks[0], volumes=()),)
    spec = replace(spec, tasks=tasks, replicated_volumes=(volume,))
    service = replace(view.service, pods=(spec,))
    pods = {
        name: replace(
            pod, reservation=replace(pod.reservation, volumes=()), replicated_volume_ids=(name,)
        )
        for name, pod in view.pods.items()
    }
    hosts = tuple(HostCopy(host, host[0], (), 1.0) for host in ("a1", "c2"))
    seen = ObservedStorage(replace(POOL, hosts=hosts, zones={"a": 1.0, "c": 1.0}), Map())
    replicas = Replicas(Map(), Map(fast=seen))
    configs = {"config-1": service}
    return replace(view, service=service, configs=configs, pods=pods, replicas=replicas)


def test_the_nearest_agent_is_chosen_also_without_a_disk():
    view = crowded(NearReplica.PREFER)
    assert moves(view, agents("a1 b1 c1 c2", disk=0)) == [("a1", "c2")]
    assert moves(view, agents("a1 b1 c1", disk=0)) == [("a1", "c1")]
    assert moves(view, agents("a1 b1", disk=0)) == [("a1", "b1")]


def test_require_forbids_a_far_agent():
    assert moves(crowded(NearReplica.REQUIRE), agents("a1 b1")) == []
