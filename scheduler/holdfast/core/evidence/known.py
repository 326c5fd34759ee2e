"""All evidence of one service."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from immutables import Map

from holdfast.core.evidence.checks import Checked, Failing, Health, Warned
from holdfast.core.evidence.volumes import Measured


@dataclass(frozen=True, slots=True)
class Evidence:
    """`listening` is since when reports can arrive; None while the scheduler is not subscribed.

    `volumes` are by id. `checked` and `failing` are by task id, and the latter then by kind of
    check. Only tasks with a failing check are in it. `health` is by task id, for running tasks with
    a health check. `ready` is since when running tasks are ready, by their ids. `warned` has the
    tasks whose checks warn, by id.
    """

    listening: float | None = None
    volumes: Map[str, Measured] = field(default_factory=Map)
    checked: Map[str, Checked] = field(default_factory=Map)
    failing: Map[str, Mapping[str, Failing]] = field(default_factory=Map)
    health: Map[str, Health] = field(default_factory=Map)
    ready: Map[str, float] = field(default_factory=Map)
    warned: Map[str, Warned] = field(default_factory=Map)

    def subscribed(self, now: float) -> "Evidence":
        """A new definition has its core subscribe again, although no report was lost."""
        return self if self.listening is not None else replace(self, listening=now)

    def disconnected(self) -> "Evidence":
        return replace(self, listening=None)

    def with_failing(self, task_id: str, failing: Mapping[str, Failing]) -> "Evidence":
        if failing == self.failing.get(task_id, {}):
            return self
        changed = self.failing.set(task_id, failing) if failing else self.failing.delete(task_id)
        return replace(self, failing=changed)

    def with_warned(self, task_id: str, warned: Warned | None) -> "Evidence":
        if warned == self.warned.get(task_id):
            return self
        changed = self.warned.set(task_id, warned) if warned else self.warned.delete(task_id)
        return replace(self, warned=changed)

    def without_task(self, task_id: str) -> "Evidence":
        rest = self.with_failing(task_id, {}).with_warned(task_id, None)
        if task_id in self.health:
            rest = replace(rest, health=self.health.delete(task_id))
        if task_id in self.ready:
            rest = replace(rest, ready=self.ready.delete(task_id))
        if task_id not in self.checked:
            return rest
        return replace(rest, checked=self.checked.delete(task_id))

    def without_volume(self, id_: str) -> "Evidence":
        return replace(self, volumes=self.volumes.delete(id_)) if id_ in self.volumes else self
