"""Hands what happens in the cluster to the judge of the service that it concerns."""

from collections.abc import Mapping

from tests.simulation import resources
from tests.simulation.agent import Agent
from tests.simulation.judge import Judge
from tests.simulation.machine import Executor, Task, Volume, is_transfer
from tests.simulation.parts.many.services import (
    prefix,
)
from tests.simulation.resources import Json
from tests.simulation.schedule import Planned


class TenantsJudge(Judge):
    """The top layer. The layers below it see only the world's own service."""

    def __init__(self, world) -> None:
        super().__init__(world)
        self._closed: dict[str, frozenset] = {}
        self._were_hosted: set[str] = set()

    def _of(self, id_: str) -> Judge:
        service = self.world.service_of(id_)
        return super() if service is self.world else service.judge

    def _of_volume(self, id_: str) -> Judge:
        for tenant in self.world.tenants:
            if id_ in tenant.records.recorded_volumes or id_ in tenant.judge.foreign:
                return tenant.judge
        return super()

    def after_step(self) -> None:
        super().after_step()
        for tenant in self.world.tenants:
            tenant.judge.look()
            tenant.note_what_stays()
        self._look_at_closed_hosts()

    def _look_at_closed_hosts(self) -> None:
        """CLOSED: a service begins with the hosts that others had closed before, and still have."""
        hosted = (e for e in self.world.services if e.newest.alive and not e.uninstalling)
        now = {
            each.spec.name: frozenset(each.newest.view.maintenance.cordons.values())
            for each in hosted
        }
        for name in now.keys() - self._were_hosted:
            kept = (each for other in now for each in now[other] & self._closed.get(other, set()))
            if lacking := {each.hostname for each in kept} - {each.hostname for each in now[name]}:
                self.violate("CLOSED", f"the new service {name} may start on {sorted(lacking)}")
        self._closed = now
        self._were_hosted |= now.keys()

    def launched(self, info: Json, agent: Agent) -> None:
        id_ = info["task_id"]["value"]
        owners = {
            resources.labels(kind).get("service", "")
            for holder in (info, info["executor"])
            for kind in resources.bag(holder["resources"])
            if resources.is_reserved(kind) or not is_transfer(info)
        }
        if {prefix(owner) for owner in owners} - {id_.partition("__")[0]}:
            self.violate("I2", f"{id_} is launched on what is reserved for {sorted(owners)}")
        self._of(id_).launched(info, agent)

    def refused(self, task_id: str, why: str) -> None:
        self._of(task_id).refused(task_id, why)

    def may_go(self, agent_id: str, window: Planned, others: Mapping[str, Planned]) -> None:
        super().may_go(agent_id, window, others)
        for tenant in self.world.tenants:
            if tenant.newest.alive:
                tenant.judge.may_go(agent_id, window, others)

    def killing(self, task_id: str) -> None:
        self._of(task_id).killing(task_id)

    def tearing_down(self) -> None:
        self.violate("UNINSTALL", "the framework of all services is torn down")

    def executor_started(self, agent: Agent, executor: Executor) -> None:
        self._of(executor.id).executor_started(agent, executor)

    def tasks_running(self, agent: Agent, executor: Executor) -> None:
        self._of(executor.id).tasks_running(agent, executor)

    def task_at_goal(self, task: Task) -> None:
        self._of(task.id).task_at_goal(task)

    def destroying(self, volume_id: str) -> None:
        self._of_volume(volume_id).destroying(volume_id)

    def shrinking(self, volume_id: str) -> None:
        self._of_volume(volume_id).shrinking(volume_id)

    def volume_destroyed(self, agent: Agent, volume: Volume) -> None:
        self._of_volume(volume.id).volume_destroyed(agent, volume)
