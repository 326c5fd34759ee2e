"""Judges the conditions that the scheduler shows, by what is true in the simulated world.

HEALTHY: without a condition every guarantee holds, once Mesos has been able to tell. LASTS: a crash
loop or an outage has a warning or worse at every moment. OVER: after all has healed, each condition
has a cause that lasts, and a check's warning ends with the next report. NORMAL: without a fault
there is nothing but `info`. SOUND: no rule raises, `since` is a time in the past, and each command
can be typed. SERVED: clients are said to be served only while enough instances really serve, and
are always said to be served if there is no condition.
"""

from collections.abc import Iterator, Sequence

from holdfast.core.conditions import summary
from holdfast.core.conditions.availability import AvailabilityState, service_availability
from holdfast.core.conditions.checks import of_checks
from holdfast.core.conditions.codes import INFO, WARNING, ConditionCode
from holdfast.core.conditions.condition import Condition, SubjectType
from holdfast.core.events import Disconnected
from holdfast.core.launch.executor_release import release_of
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import ServiceSpec, Strategy
from holdfast_executor.contract.features import VOLUME_USE
from tests.command_lines import refusal
from tests.simulation.broken_guarantees import NEWS_SECONDS, REPORT_SECONDS, Broken, Machines
from tests.simulation.fault_judge import FaultJudge
from tests.simulation.lasting_causes import CAUSES
from tests.simulation.world import World

LOOK_SECONDS = 9.0
"""The pause between looks at the machines. The conditions cost more: they are made at each second
look while a guarantee is broken or nothing has failed yet, and else at each tenth."""

AFTERMATH_SECONDS = 180.0
"""So long after the end of a run, a restarted instance is proven and every volume measured."""

REQUESTS = frozenset({"update", "pod_restart", "backup_now", "pod_move", "wait"})
"""The switches that are no faults."""

_OF_A_START = (ConditionCode.MESOS_DISCONNECTED, ConditionCode.TASKS_UNCONFIRMED)
"""A scheduler that has just started knows nothing, and says so."""

_CANARIES = (Strategy.SERIAL_CANARY, Strategy.PARALLEL_CANARY)


class ConditionJudge:
    """Judges one service. It only looks, and draws no random number.

    Its `violations` count at the end of the run, so that they hide no other one.
    """

    closely_until = 0.0
    """Until then it looks after every step."""

    def __init__(self, world: World) -> None:
        self.violations: dict[str, str] = {}
        self._world = world
        self._machines = Machines(world)
        self._faults = FaultJudge(world)
        self._since: dict[str, float] = {}
        self._calm: dict[str, float] = {}
        self._next, self._looks = 0.0, 0
        self._deaf = 0.0

    def after_step(self) -> None:
        world = self._world
        now, scheduler = world.clock.now, world.schedulers[-1]
        self._machines.note()
        if not scheduler.listens:
            self._deaf = now
        closely = now < self.closely_until
        if (now < self._next and not closely) or scheduler._busy or not self._is_served():
            return
        self._next, self._looks = now + LOOK_SECONDS, self._looks + 1
        view = world.newest.view
        broken = self._known(view)
        self._judge_warnings(view)
        if closely or self._looks % (2 if broken or self._world.faultless else 10) == 0:
            self._judge(view, broken)

    def _judge_warnings(self, view: View) -> None:
        now, scheduler = self._world.clock.now, self._world.schedulers[-1]
        calm = self._machines.without_warning() if view.evidence.check_warnings else ()
        self._calm = {name: self._calm.get(name, now) for name in calm}
        heard = max(self._deaf, scheduler.subscribed_at)
        over = {n for n, since in self._calm.items() if now - max(since, heard) >= REPORT_SECONDS}
        for each in of_checks(view) if over else ():
            if each.code is ConditionCode.SERVICE_WARNS and each.instance in over:
                self._violate("OVER", f"no check warns any more, and there is {_told(each)}")

    def _is_served(self) -> bool:
        world = self._world
        return world.newest.alive and not world.uninstalling and world.judge.only is None

    def _known(self, view: View) -> list[Broken]:
        """Return the broken guarantees of which the scheduler has had the chance to know."""
        world = self._world
        now, scheduler = world.clock.now, world.schedulers[-1]
        service = world.judge._configs.get(view.target_id)
        if scheduler._stream is None and not scheduler._inbox:
            return [Broken("the scheduler is not subscribed", WARNING)]
        if not scheduler.listens or service is None:  # as on a stream that has fallen silent
            return []
        if any(isinstance(event, Disconnected) for event in scheduler._inbox):
            return []  # It has waited for ZooKeeper, and its next step learns of the new master.
        found = list(self._broken(service))
        self._since = {each.text: self._since.get(each.text, now) for each in found}
        heard = now - max(self._deaf, scheduler.subscribed_at)
        if (
            view := self._world.newest.view
        ).taken_at >= view.core_started_at:  # an update begins a new core
            heard = min(heard, view.taken_at - view.core_started_at)
        return [
            each if heard >= NEWS_SECONDS else each._replace(least=INFO)
            for each in found
            if min(now - self._since[each.text], heard) >= each.seconds
        ]

    def _broken(self, service: ServiceSpec) -> Iterator[Broken]:
        return self._machines.broken(service)

    def _judge(self, view: View, broken: Sequence[Broken]) -> list[Condition]:
        found = summary.all_conditions(view)
        for each in broken:
            if not found:
                self._violate("HEALTHY", f"there is no condition, but {each.text}")
            elif found[0].severity < each.least:
                self._violate("LASTS", f"{each.text}, and the worst is {_told(found[0])}")
        for text in self._faults.wrong(view, found):
            self._violate("FAULTY", text)
        for condition in found:
            if why := unsound(condition, view.taken_at):
                self._violate("SOUND", f"{why}: {_told(condition)}")
            if self._world.faultless and not self._is_normal(view, condition):
                self._violate("NORMAL", f"nothing has failed, and there is {_told(condition)}")
        self._judge_availability(view, found, broken)
        return found

    def _judge_availability(self, view, found, broken) -> None:
        if (said := service_availability(view, found)) is None:
            return
        if (
            not found
            and said.state is not AvailabilityState.SERVING
            and not view.mesos_link.awaits_master
        ):
            self._violate("SERVED", f"there is no condition, but the status is '{said}'")
        if said.state not in (AvailabilityState.SERVING, AvailabilityState.DEGRADED):
            return
        if not view.connected:
            self._violate("SERVED", f"the scheduler has no master, but says '{said}'")
        known = self._world.clock.now - NEWS_SECONDS
        heard = max(self._deaf, self._world.schedulers[-1].subscribed_at)
        down = {e.down for e in broken if e.down and max(self._since[e.text], heard) <= known}
        for spec in view.service.pods if view.deployed_config_id == view.target_id else ():
            lost = sorted(name for name in down if type_of(name) == spec.type)
            least = spec.min_serving_copies
            needed = (
                spec.count
                if least is None or said.state is AvailabilityState.SERVING
                else max(least, 1)
            )
            if lost and spec.keeps_data and spec.count - len(lost) < needed:
                self._violate("SERVED", f"{lost} do not serve, but the status is '{said}'")

    def _is_normal(self, view: View, condition: Condition) -> bool:
        if condition.code in _OF_A_START and view.taken_at - view.core_started_at < NEWS_SECONDS:
            return True
        if (
            condition.code is ConditionCode.UPDATE_UNDONE
        ):  # the operator changes values back and forth
            return self._lasts(condition)
        if condition.code is ConditionCode.DEFINITION_REFUSED:
            return self._world.adoption is not None  # which forbids some updates
        if condition.code is ConditionCode.PLAN_WAITING:
            return any(phase.strategy in _CANARIES for phase in view.service.deploy.phases)
        if condition.code is ConditionCode.GROWTH_INACTIVE:
            executors = (e for agent in self._world.agents for e in agent.executors.values())
            return any(VOLUME_USE not in release_of(each.info).features for each in executors)
        return condition.severity is INFO

    def ended(self) -> None:
        """Judge what is shown after all has healed."""
        clock = self._world.clock
        deadline = clock.now + AFTERMATH_SECONDS
        while self._is_served() and self._is_whole():
            view = self._world.newest.view
            left = [each for each in self._judge(view, self._known(view)) if not self._lasts(each)]
            if left and clock.now >= deadline:
                self._violate("OVER", f"all has healed, and there is {_told(left[0])}")
            if not left or clock.now >= deadline:
                return
            clock.run_until(clock.now + 20.0)

    def _is_whole(self) -> bool:
        """It is not if a volume that was given back has no room to grow."""
        return not self._world.gives_up and not self._world._missing()

    def _lasts(self, condition: Condition) -> bool:
        tables = (part.causes for part in self._world.parts if condition.code in part.causes)
        cause = next(tables, CAUSES).get(condition.code)
        return cause is not None and cause(self._world, self._machines, condition)

    def _violate(self, invariant: str, text: str) -> None:
        if invariant not in self.violations:
            self._world.log(f"VIOLATION {invariant}: {text}")
            self.violations[invariant] = f"{invariant}: {text}"


def unsound(condition: Condition, now: float) -> str:
    """Return what is wrong with the condition itself; "" if nothing is."""
    if condition.code is ConditionCode.INTERNAL_ERROR:
        return "a rule has a bug"
    if (
        condition.subject.about is SubjectType.INSTANCE
        and condition.instance != condition.subject.name
    ):
        return "it was made without a look at the data of its instance"
    if not 0 < condition.since <= now:
        return f"it is {now:.1f}, and `since` is {condition.since:.1f}"
    return refusal(condition.command) if condition.command else ""


def _told(condition: Condition) -> str:
    return f"{condition.severity} {condition.code}: {condition.text}"
