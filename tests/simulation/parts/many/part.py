"""The world's service shares its scheduler with other services, as with `--multi`."""

from collections.abc import Callable, Iterator

from holdfast.core import operator_commands as od
from holdfast.service.hosted import Hosted
from tests.simulation.part import Part
from tests.simulation.parts.many.judge import TenantsJudge
from tests.simulation.parts.many.services import DEFINITIONS
from tests.simulation.parts.many.tenant import Tenant
from tests.simulation.scheduler import Scheduler
from tests.simulation.world import World


class HostingScheduler(Scheduler):
    def __init__(self, world, name, start) -> None:
        """The world's own service is added before anything can fail."""
        super().__init__(world, name, start)
        if not world.schedulers:
            self.order(od.DefineService("add", Hosted(world.spec.name, "", {}, {}), world.spec))
            world.schedulers.append(self)  # the judges of the records ask for it
            self._cycle()
            self.engine.finish()
            world.schedulers.remove(self)


def all_tenants(world: World) -> list[Tenant]:
    return [Tenant(world, name) for name in DEFINITIONS]


class Many(Part):
    name = "many"
    judge_layer = TenantsJudge
    scheduler_layer = HostingScheduler
    is_punctual = True

    def __init__(self, tenants: Callable[[World], list[Tenant]] = all_tenants) -> None:
        self._new_tenants = tenants

    def begin(self) -> None:
        self.world.tenants = self._new_tenants(self.world)
        for tenant in self.world.tenants:
            self.clock.after(self.clock.between(0.5, 30.0), tenant.host)

    def missing(self) -> Iterator[str]:
        for tenant in self.world.tenants:
            yield from tenant.missing()

    def let_go(self) -> None:
        for tenant in self.world.tenants:
            tenant.help()

    def close_the_books(self) -> None:
        for tenant in self.world.tenants:
            tenant.look_at_the_end()
