"""Judges what is stopped in order to grow: its agent has offered the room for that lately. I14."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from holdfast.core.offers.headroom import VALID_SECONDS
from holdfast.core.placement.evaluate import required_amounts
from holdfast.core.placement.owner import ExecutorShare
from holdfast.core.records import encode as records
from holdfast.core.records.causes import CauseCode, has_code
from holdfast.core.records.pods import Pod
from holdfast.service.model import ServiceSpec
from holdfast.state.store import Writes
from tests.simulation.scheduler import Scheduler

TO_GROW = CauseCode.NEW_CONFIGURATION
"""The reason for which an instance is stopped that needs more; others have that reason too."""


@dataclass(slots=True)
class RoomJudge:
    """Reads the records as they are stored. `newest` is the scheduler that stores."""

    configs: Mapping[str, ServiceSpec]
    newest: Callable[[], Scheduler]
    violate: Callable[[str, str], None]
    target: ServiceSpec | None = None

    def stored(self, before: Mapping[str, Pod], writes: Writes) -> None:
        """The scheduler has stored these records, and may act on them now."""
        told = dict(writes)
        new = [
            path.removeprefix("configs/")
            for path, data in writes
            if path.startswith("configs/") and data is not None
        ]
        # The instance may have been stopped for any of them, if updates follow each other closely.
        wanted = [self.target, *(self.configs[id_] for id_ in new)]
        if (target := told.get("target")) is not None:
            self.target = self.configs[target["id"]]
            wanted.append(self.target)
        for path, data in told.items():
            if path.startswith("pods/") and data is not None:
                pod = records.pod_from_json(data)
                faults = [self._fault(before.get(pod.name), pod, one) for one in wanted if one]
                if faults and all(faults):
                    self.violate("I14", faults[-1])

    def _fault(self, former: Pod | None, pod: Pod, target: ServiceSpec) -> str:
        """What is wrong if the pod was stopped to be as in `target`; empty when nothing is."""
        known = {task.id: task for task in former.tasks} if former else {}
        stopped = any(
            has_code(task.stop_cause, TO_GROW)
            and task.id in known
            and not known[task.id].stop_cause
            for task in pod.tasks
        )
        specs = {spec.type: spec for spec in target.pods}
        held = pod.reservation
        if not stopped or pod.type not in specs or held is None:
            return ""
        cpus, memory_mb, _ = required_amounts(specs[pod.type], ExecutorShare())
        more = round(cpus - held.cpus, 3), round(memory_mb - held.memory_mb, 3)
        if max(more) <= 0:
            return ""
        scheduler = self.newest()
        rooms = [
            room
            for at, *room in scheduler.offered.get(held.agent_id, ())
            if at >= scheduler.decided_at - VALID_SECONDS
        ]
        if any(cpus >= more[0] and mem >= more[1] for cpus, mem in rooms):
            return ""
        return f"{pod.name} is stopped to grow by {more}, offered were {rooms}"
