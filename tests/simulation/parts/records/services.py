"""The services whose records are lost. Each prepares its volumes before its server starts."""

from dataclasses import replace

from holdfast.service.backup_section import backup_plans
from holdfast.service.model import ServiceSpec
from tests.simulation.parts.conversions.services import in_storage, single
from tests.simulation.parts.replicated.services import STORAGE
from tests.simulation.services import _backup


def with_pod(service: ServiceSpec, **changes: object) -> ServiceSpec:
    return replace(service, pods=(replace(service.pods[0], **changes),))


def local() -> ServiceSpec:
    """Two instances with hooks and a ONCE task. The second one may be removed."""
    return with_pod(single(), count=2, allow_decommission=True)


def replicated() -> ServiceSpec:
    return in_storage(local(), STORAGE)


def backed_up() -> ServiceSpec:
    service = with_pod(local(), tasks=(*local().pods[0].tasks, _backup("db")))
    return replace(service, plans=backup_plans("db", "db"))


SERVICES = {each.__name__: each for each in (local, replicated, backed_up)}
