"""Judges the conditions of a service with replicated volumes."""

from collections.abc import Iterator, Sequence

from holdfast.core.conditions.codes import INFO, WARNING, ConditionCode
from holdfast.core.conditions.condition import Condition
from holdfast.core.replicated.runner import INSPECT_SECONDS, INSPECTION_TIMEOUT_SECONDS
from holdfast.core.view import View
from holdfast.service.model import ServiceSpec
from tests.simulation.broken_guarantees import NEWS_SECONDS, Broken
from tests.simulation.condition_judge import ConditionJudge
from tests.simulation.lasting_causes import CAUSES
from tests.simulation.parts.replicated.storage import Trouble
from tests.simulation.world import World

NOTICED_SECONDS = INSPECTION_TIMEOUT_SECONDS + INSPECT_SECONDS + NEWS_SECONDS
"""By then the storage has answered, or the scheduler has a warning that it does not."""


def _has_left_its_data(world, machines, condition):
    return condition.instance in world.judge.replaced


def _is_full(world, machines, condition):
    ledger, use = world.newest.ledger, world.reports.use
    volumes = map(
        ledger.replicated.volumes.get, ledger.pods[condition.instance].replicated_volume_ids
    )
    is_full = any(v.id in use and use[v.id].used >= 0.8 * v.size_mb for v in volumes)
    return is_full or CAUSES[ConditionCode.VOLUME_FILLING](world, machines, condition)


OF_STORAGE = {
    ConditionCode.NOT_RESTORED: _has_left_its_data,
    ConditionCode.VOLUME_FILLING: _is_full,
}


class StorageConditionJudge(ConditionJudge):
    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._damaged: set[str] = set()

    def _judge(self, view: View, broken: Sequence[Broken]) -> list[Condition]:
        """STEADY: a damage that was shown stays shown during each further slow replay."""
        found = super()._judge(view, broken)
        shown = {each.instance for each in found if each.code is ConditionCode.VOLUME_DAMAGED}
        for name, pod in view.pods.items():
            if name in shown:
                self._damaged.update(
                    self._world.storage.damaged.intersection(pod.replicated_volume_ids)
                )
            elif lost := self._damaged.intersection(
                pod.replicated_volume_ids, self._world.storage.slow_logs
            ):
                self._violate("STEADY", f"{min(lost)} is still damaged, and no longer shown so")
        return found

    def _broken(self, service: ServiceSpec) -> Iterator[Broken]:
        yield from super()._broken(service)
        world = self._world
        used = {
            id_ for pod in world.newest.ledger.pods.values() for id_ in pod.replicated_volume_ids
        }
        is_local = not used and world.moves is not None
        troubles = [t for t in Trouble if world.storage.cluster.has(t) and not is_local]
        texts = [f"the storage is {each}" for each in troubles]
        texts += [f"{id_} is damaged" for id_ in sorted(used & world.storage.damaged)]
        for text in texts:
            yield Broken(text, INFO, 4 * INSPECT_SECONDS)
            yield Broken(f"{text} for long", WARNING, NOTICED_SECONDS)
