"""Judges when an instance fails over, and where it goes.

EARLY: without a command it fails over only by its policy, in time, and not in a disaster; or if its
agent is marked gone, or could not attach its volume. NEAR: `near-replica` is followed.
"""

from collections import defaultdict
from collections.abc import Mapping
from typing import TYPE_CHECKING

from holdfast.core.records.causes import CauseCode
from holdfast.core.records.encode import retired_from_json
from holdfast.core.records.moves import MOVES_FOLDER, Move, move_from_json
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.reservations import Reservation
from holdfast.mesos.messages import TaskState
from holdfast.service.model import NearReplica
from holdfast.state.store import Writes
from tests.simulation.agent import Agent
from tests.simulation.broken_guarantees import NEWS_SECONDS
from tests.simulation.parts.replicated.storage import COPIES

if TYPE_CHECKING:
    from tests.simulation.parts.replicated.judge import StorageJudge

ORDER_SECONDS = 60.0
"""By then a command is stored."""

OFFER_SECONDS = 2.0
"""An agent that has registered later than this may have made no offer yet."""


def distance(agent: Agent) -> int:
    """An agent without a region has no fault domain, so nobody knows its zone."""
    zone = agent.zone if agent.region else None
    return 0 if agent.hostname in COPIES else 1 if zone in COPIES.values() else 2


class FailoverJudge:
    """`executors` are the ids of those that were left behind. While it is `calm`, each agent that
    runs makes offers, so the nearest must be chosen that a policy `allows`."""

    def __init__(self, judge: StorageJudge) -> None:
        self.executors: set[str] = set()
        self.last: dict[str, float] = defaultdict(lambda: -1.0)
        """By instance, when it has last failed over."""
        self.ordered: dict[str, float] = {}
        self.moves: dict[str, Move] = {}
        self.calm = True
        self.allows = lambda agent: True
        self._judge = judge
        self._known: set[str] = set()

    def out_of_reach(self, writes: Writes) -> set[str]:
        """Return the ids of the agents that these records fail over from, if Mesos has no contact
        with them, or had none a moment ago."""
        paths = ((path, data) for path, data in writes if path.startswith("retired/") and data)
        found = (retired_from_json(data) for _, data in paths)
        places = (each.reservation for each in found if each.reason.code is CauseCode.FAILED_OVER)
        return {place.agent_id for place in places if self._is_unheard(place)}

    def _is_unheard(self, place: Reservation) -> bool:
        agent = self._agent(place)
        is_back = agent.reachable and self._judge.now - agent.last_registered > NEWS_SECONDS
        return not is_back or agent.id != place.agent_id

    def stored(self, before: Mapping[str, Pod], writes: Writes) -> None:
        """`before` are the instances as they were stored until now."""
        found = []
        for path, data in writes:
            if path.startswith("retired/") and data is not None and path not in self._known:
                self._known.add(path)
                found.append(retired_from_json(data))
            elif path.startswith(MOVES_FOLDER):
                self.moves.pop(path.removeprefix(MOVES_FOLDER), None)
                if data is not None:
                    self.moves[path.removeprefix(MOVES_FOLDER)] = move_from_json(data)
        left = [each for each in found if each.reason.code is CauseCode.FAILED_OVER]
        self.executors.update(each.former_record.executor_id for each in left)
        self.last.update((each.pod, self._judge.now) for each in left)
        self._judge.counts["failovers"] += len(left)
        self._judge.counts["moved"] += sum(each.reason.code is CauseCode.MOVED for each in found)
        by_timer = [each for each in left if not self._has_other_reason(each)]
        for each in by_timer:
            if why := self._too_early(
                each, before.get(each.pod, each.former_record)
            ) or self._disaster(by_timer):
                self._judge.violate("EARLY", f"{each.pod} fails over {why}")
        for name, pod in self._judge.plans.pods.items():
            held = before[name].reservation if name in before else None
            if (
                pod.replicated_volume_ids
                and pod.reservation
                and not (held and _same(held, pod.reservation))
            ):
                self._placed(pod, pod.reservation)

    def _has_other_reason(self, left: Retired) -> bool:
        judge = self._judge
        return (
            judge.now - self.ordered.get(left.pod, -1e9) <= ORDER_SECONDS
            or left.reservation.agent_id in judge.recovery.gone
            or left.former_record.executor_id in judge.failed_attaches
        )

    def _too_early(self, left: Retired, was: Pod) -> str:
        """`was` has the id that its agent had. The same step may have stored a new one."""
        judge = self._judge
        policy = judge._target.pod(left.former_record.type).failover
        if policy is None:
            return "without a policy"
        if not any(task.live for task in left.tasks):
            unfinished = (task for task in left.tasks if task.state is not TaskState.FINISHED)
            since = min((task.since for task in unfinished), default=0.0)
            return "before its time" if left.at < since + policy.after else ""
        if not self._is_unheard(was.reservation or left.reservation):  # else a master is silent
            return "while it runs"
        scheduler = judge.schedulers[-1]
        is_early = judge.now - scheduler.runs_since < policy.after and scheduler.clock_is_right
        return "before its time" if is_early else ""

    def _disaster(self, failing_over: list[Retired]) -> str:
        """Only what the tasks tell counts here, and no agent that may be in maintenance."""
        judge = self._judge
        rule, count = judge._target.disaster, sum(pod.count for pod in judge._target.pods)
        lost = [
            max(task.since for task in pod.tasks)
            for pod in (*judge.plans.pods.values(), *(each.former_record for each in failing_over))
            if pod.tasks and all(task.uncertain for task in pod.tasks)
            if all(task.message.code is CauseCode.OTHER for task in pod.tasks)
            if pod.index < judge._target.pod(pod.type).count
            if self._agent(pod.reservation).hostname not in judge.scheduled
        ]
        is_many = len(lost) >= 2 and len(lost) * 100 > rule.pods_percent * count
        return "in a disaster" if is_many and max(lost) - min(lost) <= rule.window else ""

    def _placed(self, pod: Pod, place: Reservation) -> None:
        judge, agent = self._judge, self._agent(place)
        spec = judge._target.pod(pod.type)
        wishes = [each.near_replica for each in spec.replicated_volumes]
        if NearReplica.REQUIRE in wishes and distance(agent) == 2:
            judge.violate("NEAR", f"{pod.name} is placed on {agent.hostname}, far from all copies")
        if not self.calm:
            return
        peers = (each for each in judge.plans.pods.values() if each.type == pod.type)
        taken = {each.reservation.hostname for each in peers if each.reservation and spec.placement}
        doubted = judge.schedulers[-1].ledger.replicated.unfit_agents
        for other in judge.agents:
            is_open = other.reachable and other.hostname not in taken and other.id not in doubted
            has_offered = judge.now - other.last_registered > OFFER_SECONDS
            if is_open and has_offered and self.allows(other) and distance(other) < distance(agent):
                judge.violate("NEAR", f"{pod.name} goes to {agent.hostname}, not {other.hostname}")

    def _agent(self, place: Reservation) -> Agent:
        return next(agent for agent in self._judge.agents if agent.hostname == place.hostname)


def _same(one: Reservation, other: Reservation) -> bool:
    return one.resource_id == other.resource_id
