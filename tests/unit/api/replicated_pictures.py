"""A service with replicated volumes at one moment, built by hand."""

from dataclasses import replace

from immutables import Map

from holdfast.agent.ceph.rules.claim import Claim, Owner
from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import HostCopy, ImageState, PoolState, Snapshot
from holdfast.core.evidence.service_evidence import Evidence
from holdfast.core.evidence.volumes import measurement_after_report
from holdfast.core.instances.replace import REPLACED_BY_OPERATOR
from holdfast.core.records.replicated import (
    ObservedStorage,
    Replicas,
    ReplicatedVolume,
    StorageFailure,
    VolumeRetirement,
)
from holdfast.core.recovery.decision import RecoveryChoice, RecoveryDecision
from holdfast.core.recovery.failure import FailureCause
from holdfast.mesos.messages import TaskState
from holdfast.service.model import ReplicatedVolumeSpec
from holdfast_executor.contract.replicated import DRIVER, mount_name
from holdfast_executor.contract.volume_use import VolumeState, VolumeUse
from tests.unit.api import pictures
from tests.unit.api.pictures import MEMBER, NOW

AT = NOW + 600
EPOCH = 2

POOL = PoolState(
    *("cluster", "holdfast", "holdfast", ("10.0.0.1:6789",), 3, 2, "zone"),
    groups=32,
    fewest_copies=3,
    used=0.25,
    free_mb=9000,
    hosts=tuple(HostCopy(f"host-{n}", f"zone-{n}", (f"10.0.0.{n}",), 1.0) for n in (1, 2, 8)),
    zones={f"zone-{n}": 1.0 for n in (1, 2, 8)},
)


def _pod(index):
    pod = pictures.pod(index)
    docker = {"driver": DRIVER, "name": mount_name(f"vol{index}", EPOCH)}
    mounts = [{"container_path": "data", "source": {"docker_volume": docker}}]
    return replace(
        pod,
        reservation=replace(pod.reservation, volumes=()),
        executor={**pod.executor, "container": {"volumes": mounts}},
        replicated_volume_ids=(f"vol{index}",),
    )


def volume(index, **changes):
    made = ReplicatedVolume(f"vol{index}", f"etcd-{index}", "data", "fast", 1000, NOW, EPOCH)
    return replace(made, **{"created": True, "used": True, **changes})


def image(index, framework="framework-1", **of_claim):
    owner = Owner(pictures.SERVICE.name, framework, f"etcd-{index}", "data")
    claim = Claim(owner, EPOCH, f"executor-{index}", f"host-{index + 1}", ("client",), True, True)
    return ImageState(replace(claim, **of_claim), 1000)


def healthy(**of_spec):
    """Three instances serve. etcd-2 is in a zone without a copy. vol0 has a snapshot."""
    view = pictures.all_well()
    spec = replace(
        view.service.pods[0],
        tasks=(replace(MEMBER, volumes=()),),
        replicated_volumes=(ReplicatedVolumeSpec("data", 1000, "fast", **of_spec),),
    )
    service = replace(view.service, pods=(spec,))
    images = {f"vol{n}": image(n) for n in range(3)}
    images["vol0"] = replace(images["vol0"], snapshots=(Snapshot("first", NOW + 100, 1000),))
    view = replace(
        view,
        taken_at=AT,
        service=service,
        configs={"config-1": service},
        pods={f"etcd-{n}": _pod(n) for n in range(3)},
        volume_use={},
        evidence=Evidence(listening_since=NOW),
        replicas=Replicas(
            Map({f"vol{n}": volume(n) for n in range(3)}),
            Map(fast=ObservedStorage(POOL, Map(images), AT - 5, since=NOW)),
        ),
    )
    for index in range(3):
        view = measured(view, f"vol{index}")
    return view


def measured(view, id_="vol0", used=200.0, disk=936.0, **state):
    use = VolumeUse(used, disk, disk - used)
    told = VolumeState(disk=disk, free=use.free, inodes=1000, inodes_free=900)._replace(**state)
    known = measurement_after_report(
        None, view.replicas.volumes[id_].size_mb, use, told, view.taken_at - 1
    )
    evidence = replace(view.evidence, volumes=view.evidence.volumes.set(id_, known))
    return replace(view, evidence=evidence, volume_use={**view.volume_use, id_: use})


def with_storage(view, **changes):
    seen = replace(view.replicas.storages["fast"], **changes)
    return replace(view, replicas=replace(view.replicas, storages=Map(fast=seen)))


def with_pool(view, *began, **changes):
    return with_storage(
        view, pool=replace(POOL, **changes), bad_states_since=Map(dict.fromkeys(began, NOW))
    )


def with_image(view, id_, found):
    return with_storage(view, images=view.replicas.storages["fast"].images.set(id_, found))


def with_volume(view, record):
    volumes = view.replicas.volumes.set(record.id, record)
    return replace(view, replicas=replace(view.replicas, volumes=volumes))


def away(view, seconds=100.0, fault=Fault.UNREACHABLE):
    trouble = StorageFailure(fault, "timed out", AT - seconds)
    return with_storage(view, failure=trouble, at=AT - seconds - 1)


def with_unused(view):
    """etcd-0 has left `old`, and `theirs` is of another installation."""
    view = with_volume(
        view, volume(0, id="old", epoch=1, left=VolumeRetirement(REPLACED_BY_OPERATOR, NOW))
    )
    view = with_image(view, "old", image(0, epoch=1, clients=()))
    return with_image(view, "theirs", image(7, framework="other"))


def lost(view, choice=RecoveryChoice.FAILOVER, name="etcd-0"):
    """Its agent is unreachable. With FAILOVER that is due in 40 seconds."""
    pod = replace(view.pods[name], tasks=(pictures.task(TaskState.UNREACHABLE),))
    deadline = AT + 40 if choice is RecoveryChoice.FAILOVER else None
    why = f"agent {pod.reservation.hostname} is unreachable"
    decision = RecoveryDecision(
        name, choice, why, AT - 20, deadline, FailureCause.UNREACHABLE, True
    )
    return replace(
        view,
        pods={**view.pods, name: pod},
        recovery_decisions={**view.recovery_decisions, name: decision},
        unreachable_agents=view.unreachable_agents.set(pod.reservation.agent_id, AT - 20),
        maintenance=replace(view.maintenance, down={**view.maintenance.down, name: False}),
    )
