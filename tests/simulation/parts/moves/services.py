"""The services that are moved. They are small, so that a seed costs little."""

from dataclasses import replace

from holdfast.service.backup_section import backup_plans
from holdfast.service.model import (
    AfterReplaceSpec,
    Constraint,
    Operator,
    PodSpec,
    ReadinessCheckSpec,
    ServiceSpec,
    SnapshotMode,
    VolumeKind,
    VolumeSpec,
)
from tests.simulation import services
from tests.simulation.services import PARALLEL, SERIAL, UNIQUE_HOST, _backup, _service, _task

MOUNT, BACKED_UP = "mount", "backed up"


def single() -> ServiceSpec:
    """One instance with a static port."""
    return _service((PodSpec("db", 1, (_task("node", port=1003),)),), (SERIAL,))


def pair() -> ServiceSpec:
    """Two instances on hosts of their own, which are ready some time after they run."""
    check = ReadinessCheckSpec("test -f ready", interval=5, delay=0, timeout=5)
    task = replace(_task("node", port=0), readiness_check=check)
    return _service((PodSpec("db", 2, (task,), (UNIQUE_HOST,)),), (PARALLEL,))


def zones() -> ServiceSpec:
    """Two instances in zones of their own. Each restarts after the other has moved."""
    rule = Constraint("@zone", Operator.MAX_PER, "1")
    pod = PodSpec("db", 2, (_task("node"),), (rule,), after_replace=(AfterReplaceSpec("db"),))
    return _service((pod,), (PARALLEL,))


def elastic() -> ServiceSpec:
    """Instances that may share a host, and whose number changes."""
    pod = PodSpec("db", 2, (_task("node", port=0),), allow_decommission=True)
    return _service((pod,), (PARALLEL,))


def mount() -> ServiceSpec:
    """One instance on a whole disk."""
    task = replace(_task("node"), volumes=(VolumeSpec("data", 100, VolumeKind.MOUNT),))
    return _service((PodSpec("db", 1, (task,)),), (SERIAL,))


def backed_up() -> ServiceSpec:
    """Two types of one instance: `db` is backed up while it runs, and `log` is stopped for that."""
    task = _backup("log")
    stopping = replace(task, backup=replace(task.backup, snapshot=SnapshotMode.STOP))
    db = PodSpec("db", 1, (_task("node"), _backup("db")))
    log = PodSpec("log", 1, (_task("node"), stopping))
    service = _service((db, log), (SERIAL, SERIAL), PARALLEL)
    return replace(service, plans=(*backup_plans("db", "db"), *backup_plans("log", "log")))


def _one_of_each(service: ServiceSpec) -> ServiceSpec:
    return replace(service, pods=tuple(replace(pod, count=1) for pod in service.pods))


SERVICES = {
    "single": single,
    "pair": pair,
    "zones": zones,
    "elastic": elastic,
    MOUNT: mount,
    BACKED_UP: backed_up,
    **{
        each.__name__: lambda each=each: _one_of_each(each())
        for each in (
            services.volumes,
            services.goals,
            services.sidecar,
            services.steps,
            services.external,
        )
    },
}


def name_of(seed: int) -> str:
    """Return the service that a seed runs."""
    return list(SERVICES)[seed % len(SERVICES)]
