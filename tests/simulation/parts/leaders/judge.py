"""Judges when leaders stop, and what is said of switchovers, by what the servers really did."""

from collections.abc import Mapping

from holdfast.core.effects import RunSwitchover
from holdfast.core.plans.actions import NEW_CONFIGURATION, RELAUNCH
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.leading import (
    SWITCHOVER_LOG_CODEC,
    SWITCHOVERS_PATH,
    Switchover,
    SwitchoverState,
)
from holdfast.core.records.pods import Pod
from holdfast.service.changes import pod_changed
from holdfast.state.store import Writes
from tests.simulation.judge import Judge
from tests.simulation.parts.leaders.services import ENDPOINT
from tests.simulation.plan_judge import CANARY

FOR_UPDATE = (CauseCode.NEW_CONFIGURATION, CauseCode.RELAUNCH)
PLANNED = (
    *(*FOR_UPDATE, CauseCode.MAINTENANCE, CauseCode.MOVING, CauseCode.FOR_BACKUP),
    *(CauseCode.VOLUME_GROWS, CauseCode.VOLUME_SHRINKS, CauseCode.PEER_REPLACED),
)

CLEAR_SECONDS = 10.0
"""A scheduler that has had the same answers for so long knows who leads."""
BLIND_SECONDS = 25.0


class LeaderJudge(Judge):
    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self.switchovers: dict[str, Switchover] = {}
        self._begun: dict[str, float] = {}

    def stored(self, writes: Writes) -> None:
        before = dict(self.plans.pods)
        was_running = {id_ for id_, each in self.switchovers.items() if each.is_running}
        super().stored(writes)
        for path, data in writes:
            if path == SWITCHOVERS_PATH and data is not None:
                for each in SWITCHOVER_LOG_CODEC.from_json(data).switchovers:
                    self._switchover(each)
        running = any(self.switchovers[id_].is_running for id_ in was_running)
        for name, pod in self.plans.pods.items():
            stop = next((task.stop_cause for task in _servers(pod)), None)
            if stop and stop.code in PLANNED and name in before and self._was_well(before, pod):
                self._judge_the_stop(pod, stop.code, running)

    def _was_well(self, before: Mapping[str, Pod], pod: Pod) -> bool:
        """Return whether the instance served until this stop."""
        tasks = _servers(before[pod.name])
        same = [task.id for task in tasks] == [task.id for task in _servers(pod)]
        return (
            bool(tasks)
            and same
            and all(t.available for t in tasks)
            and all(t.live and t.ready for t in _servers(pod))
        )

    def _judge_the_stop(self, pod: Pod, code: CauseCode, in_switchover: bool) -> None:
        scheduler = self.schedulers[-1]
        if in_switchover:
            self.violate("STILL", f"{pod.name} is stopped while the lead is being handed over")
        if (
            self._target.pods[0].count > 1
            and not scheduler.has_answers
            and scheduler.decided_at - scheduler.runs_since < BLIND_SECONDS
        ):
            self.violate("ASKED", f"{pod.name} is stopped before any instance has told its role")
        if pod.name != self._clear_leader():
            return
        if code in FOR_UPDATE:
            self._must_be_last(pod.name, "is stopped")
        (endpoint,) = (each for each in self._target.endpoints if each.role)
        tried = any(each.task == _servers(pod)[0].id for each in self.switchovers.values())
        if endpoint.switchover and not tried and (fit := self._could_lead(pod.name)):
            self.violate("HANDED", f"the leader {pod.name} is stopped, and {fit[0]} was not asked")

    def _clear_leader(self) -> str | None:
        """Return the leader, if the scheduler could not be in doubt about it."""
        scheduler, (since, claims) = self.schedulers[-1], self.world.leaders.servers.history[-1]
        role = scheduler.view.endpoint_roles.get(ENDPOINT)
        lasted = scheduler.decided_at - max(since, scheduler.all_answer_since)
        is_clear = role is not None and claims == {role.leader} and lasted >= CLEAR_SECONDS
        return role.leader if is_clear else None

    def _others(self, leader: str) -> list[Pod]:
        """Return the followers that serve."""
        count = self._target.pods[0].count
        pods = (p for p in self.plans.pods.values() if p.name != leader and p.index < count)
        return [
            pod for pod in pods if _servers(pod) and all(task.available for task in _servers(pod))
        ]

    def _could_lead(self, leader: str) -> list[str]:
        view = self.schedulers[-1].view
        leaving = {
            *view.maintenance.may_go_down,
            *view.maintenance.overdue_reports,
            *view.maintenance.unready,
            *view.paused,
        }
        return [
            pod.name
            for pod in self._others(leader)
            if pod.name not in leaving
            and pod.reservation.hostname not in self.schedulers[-1].ledger.cordons
        ]

    def _must_be_last(self, leader: str, what: str) -> None:
        (phase,) = self._target.deploy.phases
        lags = any(task.id in self.plans.lagging for task in self.plans.pods[leader].tasks)
        is_first = self.schedulers[-1].ledger.deployed_config_id is None
        is_fixed = any(entry.instance is not None for entry in phase.steps)
        if is_first or is_fixed or phase.strategy in CANARY or lags or self.plans.forced:
            return
        wanted, cordons = self._target.pods[0], self.schedulers[-1].ledger.cordons
        for pod in self._others(leader):
            outdated = pod_changed(self._configs[pod.launched_with].pods[0], wanted)
            if outdated and pod.reservation.hostname not in cordons:
                self.violate("LAST", f"the leader {leader} {what} for the update before {pod.name}")

    def _switchover(self, each: Switchover) -> None:
        before, self.switchovers[each.id] = self.switchovers.get(each.id), each
        if before is None:
            self._begun[each.id] = self.schedulers[-1].decided_at
            for_update = each.before in (NEW_CONFIGURATION.text, RELAUNCH.text)
            if for_update and each.former == self._clear_leader():
                self._must_be_last(each.former, "hands over")
        if each.state is SwitchoverState.DONE and each != before:
            history = self.world.leaders.servers.history
            since = [claims for at, claims in history if at >= self._begun[each.id] - CLEAR_SECONDS]
            if not any(each.leader in claims and each.former not in claims for claims in since):
                self.violate("PROVEN", f"it is said that {each.text}, which was never so")

    def command(self, order: RunSwitchover) -> None:
        """The scheduler sends the command of a switchover."""
        if order.id not in self.switchovers:
            self.violate("I9", "the command of a switchover is sent before that is stored")
        for pair in order.variables["SWITCHOVER_CANDIDATES"].split(","):
            pod = self.plans.pods[pair.partition("=")[0]]
            closed = pod.reservation.hostname in self.schedulers[-1].ledger.cordons
            ordered = self.schedulers[-1].has_ordered
            if not ordered and (closed or not all(task.available for task in _servers(pod))):
                self.violate("FIT", f"{pod.name} is to lead, and is not ready or about to stop")


def _servers(pod: Pod) -> list:
    """Return its server, if it has one, without the tasks that other parts add."""
    return [task for task in pod.tasks if task.name in ("node", "server")]
