"""The services with replicated volumes. They are small, so that a seed costs little."""

from dataclasses import replace

from holdfast.service.failure_model import DisasterSpec
from holdfast.service.model import (
    CloneSpec,
    FailoverPolicy,
    Goal,
    GrowthRule,
    HookSpec,
    HooksSpec,
    NearReplica,
    PodSpec,
    ReadinessCheckSpec,
    ReplicatedVolumeSpec,
    ServiceSpec,
    SnapshotRule,
)
from tests.simulation import services
from tests.simulation.services import PARALLEL, SERIAL, UNIQUE_HOST, _service, _stepped, _task

STORAGE, ORIGIN = "fast", "origin"
OTHER = "slow"
"""A second class. It has the same pool, unless the cluster keeps the classes `apart`."""
AFTER_SECONDS = 30
SNAPSHOT_SECONDS = 120

DATA = ReplicatedVolumeSpec("data", 1000, STORAGE)
NODE = replace(_task("node", port=0), volumes=())
INIT = replace(_task("init", Goal.ONCE), volumes=())
DB = PodSpec(
    *("db", 1, (NODE,)),
    hooks=HooksSpec(create=HookSpec("prepare", 60), replace=HookSpec("rejoin", 60)),
    replicated_volumes=(DATA,),
    failover=FailoverPolicy(AFTER_SECONDS),
)


def single() -> ServiceSpec:
    """One instance that prepares its volume once, which has snapshots and grows by a rule."""
    snapshots = SnapshotRule(f"*/{SNAPSHOT_SECONDS // 60} * * * *", keep=2)
    volume = replace(DATA, snapshots=snapshots, grow=GrowthRule(4000, wait=0))
    pod = replace(DB, tasks=(NODE, INIT), replicated_volumes=(volume,))
    return _stepped(pod, ("init",), ("node",))


def with_migration() -> ServiceSpec:
    """What an update makes of `single`."""
    (pod,) = single().pods
    pod = replace(pod, tasks=(*pod.tasks, replace(INIT, name="migrate")))
    return _stepped(pod, ("init",), ("migrate",), ("node",))


def manual() -> ServiceSpec:
    """One instance with two volumes, which fails over only on an operator's command."""
    volumes = DATA, replace(DATA, path="log", near_replica=NearReplica.NO)
    pod = replace(DB, tasks=(NODE, INIT), replicated_volumes=volumes, failover=None)
    return _service((pod,), (SERIAL,))


def pair() -> ServiceSpec:
    """Two instances on hosts of their own, which are ready some time after they run."""
    check = ReadinessCheckSpec("test -f ready", interval=5, delay=0, timeout=5)
    tasks = (replace(NODE, readiness_check=check),)
    return _service((replace(DB, count=2, tasks=tasks, placement=(UNIQUE_HOST,)),), (PARALLEL,))


def near() -> ServiceSpec:
    """One instance that must have a copy in its zone, and fails over at once."""
    volumes = (replace(DATA, near_replica=NearReplica.REQUIRE),)
    pod = replace(DB, replicated_volumes=volumes, failover=FailoverPolicy(0))
    return _service((pod,), (SERIAL,))


def elastic() -> ServiceSpec:
    """Instances that may share a host, and whose number changes. Nothing is a disaster."""
    service = _service((replace(DB, count=2, allow_decommission=True),), (PARALLEL,))
    return replace(service, disaster=DisasterSpec(100, 99, 600))


def clone() -> ServiceSpec:
    """One instance that begins with the data of another service."""
    volumes = (replace(DATA, clone=CloneSpec(ORIGIN)),)
    return _stepped(replace(DB, tasks=(NODE, INIT), replicated_volumes=volumes), ("init", "node"))


def mixed() -> ServiceSpec:
    """An instance with a replicated volume, and one with a local volume."""
    return _service((DB, PodSpec("log", 1, (_task("node"),))), (SERIAL, SERIAL), PARALLEL)


SERVICES = {each.__name__: each for each in (single, manual, pair, near, elastic, clone, mixed)}


def name_of(seed: int) -> str:
    """Return the service that a seed runs."""
    return list(SERVICES)[seed % len(SERVICES)]


def updated(service: ServiceSpec, version: int, pick: int) -> ServiceSpec:
    """As `services.updated`, but a pod with replicated volumes gets no local one."""
    changed = services.updated(service, version, pick)
    return replace(changed, pods=tuple(_replicated(pod, version) for pod in changed.pods))


def _replicated(pod: PodSpec, version: int) -> PodSpec:
    if not (pod.replicated_volumes and pod.volumes):
        return pod
    first, *others = pod.replicated_volumes
    added = others or [replace(DATA, path=f"more-{version}")]
    return replace(
        pod,
        tasks=tuple(replace(task, volumes=()) for task in pod.tasks),
        replicated_volumes=(replace(first, size_mb=first.size_mb + 100), *added),
    )
