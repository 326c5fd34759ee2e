"""The services whose volumes are converted."""

from dataclasses import replace

from holdfast.service.model import FailoverPolicy, Goal, PodSpec, ServiceSpec, VolumeSpec
from holdfast.service.volume_kinds import LOCAL, as_replicated, storages_of, with_local_volumes
from tests.simulation import services
from tests.simulation.parts.moves import services as of_moves
from tests.simulation.parts.replicated.services import AFTER_SECONDS, DB, INIT, NODE, STORAGE
from tests.simulation.services import SERIAL, _service, _stepped, _task


def in_storage(service: ServiceSpec, storage: str) -> ServiceSpec:
    """Return the service with all its volumes in that class, or with LOCAL ones."""
    return replace(service, pods=tuple(_pod_in(pod, storage) for pod in service.pods))


def _pod_in(pod: PodSpec, storage: str) -> PodSpec:
    if storages_of(pod) == [storage]:
        return pod
    volumes = as_replicated(pod).replicated_volumes
    bare = replace(with_local_volumes(pod, ()), replicated_volumes=(), failover=None)
    if storage == LOCAL:
        local = tuple(VolumeSpec(v.path, v.size_mb, encryption=v.encryption) for v in volumes)
        return replace(bare, tasks=(replace(bare.tasks[0], volumes=local), *bare.tasks[1:]))
    replicated = tuple(replace(each, storage=storage) for each in volumes)
    return replace(bare, replicated_volumes=replicated, failover=FailoverPolicy(AFTER_SECONDS))


def single() -> ServiceSpec:
    """One instance on a local volume, which it prepares once."""
    pod = replace(DB, tasks=(NODE, INIT), replicated_volumes=(), failover=None)
    return _stepped(replace(pod, shared_volumes=(VolumeSpec("data", 100),)), ("init",), ("node",))


def replicated() -> ServiceSpec:
    """The same, but it begins on a replicated volume."""
    return in_storage(single(), STORAGE)


def two_volumes() -> ServiceSpec:
    """One instance with two volumes of a task, and a sidecar."""
    node = replace(_task("node"), volumes=(VolumeSpec("data", 100), VolumeSpec("log", 50)))
    sidecar = replace(_task("side", Goal.RUNNING), volumes=(), essential=False)
    return _service((PodSpec("db", 1, (node, sidecar)),), (SERIAL,))


SERVICES = {each.__name__: each for each in (single, replicated, two_volumes, of_moves.pair)}


def name_of(seed: int) -> str:
    """Return the service that a seed runs."""
    return list(SERVICES)[seed % len(SERVICES)]


def updated(service: ServiceSpec, version: int, pick: int) -> ServiceSpec:
    """As `services.updated`, in the same storage."""
    storage = storages_of(service.pods[0])[0]
    return in_storage(services.updated(in_storage(service, LOCAL), version, pick), storage)
