"""Judges who gives data up, and whether it can be had back.

I15: what may be the only copy of some data is given up by an order alone that names it, and a
retired volume can be given back until it is destroyed.
"""

from collections.abc import Callable

from holdfast.core.instances.data_loss import AGENT_RETURN_SECONDS
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records import encode as records
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.pods import Pod, Retired
from holdfast.mesos.messages import TaskState
from holdfast.service.model import Goal, ServiceSpec
from holdfast.state.store import Writes

LATELY = 180.0
"""For so long an order may wait for a disruption check, and for whoever keeps the records."""

BY_ORDER = (CauseCode.OPERATOR_REPLACE, CauseCode.VOLUME_RESTORED)


class LossJudge:
    """Reads the records as they are stored, and is told of orders."""

    def __init__(
        self,
        violate: Callable[[str, str], None],
        now: Callable[[], float],
        away_since: Callable[[str], float | None],
    ) -> None:
        """`away_since` tells when the agent with that id was last there; None if it is."""
        self.target: ServiceSpec | None = None
        self.given_up = 0
        self.given_back: dict[str, str] = {}
        """By pod instance the volume that it was given back last."""
        self._violate = violate
        self._now = now
        self._away_since = away_since
        self._pods: dict[str, Pod] = {}
        self._known: set[str] = set()
        self._meant: dict[str, float] = {}
        self._named: dict[str, float] = {}

    def ordered(self, verb: CommandVerb, pod: str, empty: tuple[str, ...]) -> None:
        """An operator wants an instance replaced, or a volume of it restored, or names what may be
        given up."""
        if verb in (CommandVerb.POD_REPLACE, CommandVerb.VOLUMES_RESTORE):
            self._meant[pod] = self._now()
        if verb is CommandVerb.VOLUMES_RESTORE:
            self._named[pod] = self._now()
        for name in empty:
            self._meant[name] = self._named[name] = self._now()

    def stored(self, writes: Writes) -> None:
        """The scheduler has stored these records, and may act on them now."""
        for path, data in writes:
            if path.startswith("pods/"):
                self._pods.pop(path.removeprefix("pods/"), None)
                if data is not None:
                    self._pods[path.removeprefix("pods/")] = records.pod_from_json(data)
        for path, data in writes:
            if data is not None and path.startswith("retired/") and path not in self._known:
                self._known.add(path)
                self._left(records.retired_from_json(data))

    def _left(self, left: Retired) -> None:
        self.given_back.pop(left.pod, None)
        by_policy = left.reason.code is CauseCode.POLICY_REPLACE
        if not left.reservation.volumes or not (by_policy or left.reason.code in BY_ORDER):
            return
        self.given_up += 1
        if self._others_have_copies(left.former_record):
            return
        lost = any(task.uncertain for task in left.tasks)  # Mesos notices that late
        away = self._away_since(left.reservation.agent_id)
        patient = away is not None and self._now() - away >= AGENT_RETURN_SECONDS
        drained = any(task.message.code is CauseCode.DRAINED for task in left.tasks)
        patient = patient or drained  # so was the order
        word = self._named if lost and not patient else self._meant
        within = AGENT_RETURN_SECONDS + LATELY if patient else LATELY
        if by_policy or self._now() - word.get(left.pod, -1e9) > within:
            self._violate("I15", f"{left.pod} gives up what may be the only copy: {left.reason}")

    def _others_have_copies(self, pod: Pod) -> bool:
        assert self.target is not None
        spec = next((each for each in self.target.pods if each.type == pod.type), None)
        if spec is None or spec.min_serving_copies is None:
            return spec is None
        forever = {task.name for task in spec.tasks if task.goal is Goal.RUNNING and task.essential}
        serving = [
            other
            for other in self._pods.values()
            if other.type == pod.type
            and other.name != pod.name
            and other.index < spec.count
            and other.predecessor is None
            and any(task.name in forever for task in other.tasks)
            and all(task.state is TaskState.RUNNING for task in other.tasks if task.name in forever)
        ]
        return len(serving) >= spec.min_serving_copies

    def ended(self) -> None:
        """Everything is whole: whoever was given a volume back runs on it."""
        for name, volume in self.given_back.items():
            pod = self._pods.get(name)
            held = pod.reservation if pod is not None else None
            if held is not None and volume not in {each.id for each in held.volumes}:
                self._violate("I15", f"{name} was given {volume} back, and has another volume")
