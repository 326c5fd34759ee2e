"""An old scheduler runs the instances, and the service adopts them."""

from dataclasses import replace
from functools import lru_cache

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.adoption.status import adoption_summary
from holdfast.core.records.pods import AdoptionStage
from holdfast.core.records.survey import OldAgent, OldTask, Survey
from holdfast.mesos.parse import parse_resource
from tests.simulation import resources
from tests.simulation.faults import host_of
from tests.simulation.part import Part
from tests.simulation.parts.adoption.agent import SharedAgent
from tests.simulation.parts.adoption.faults import MOMENTS, OWN
from tests.simulation.parts.adoption.judge import AdoptionConditions, AdoptionJudge, stage_of
from tests.simulation.parts.adoption.old_schedulers import DcosCommons, Refused
from tests.simulation.scheduler import Scheduler
from tests.simulation.victims import seconds_of
from tests.simulation.world import Reached

MESOS = (1, 11, 0)
_REACHED = {
    AdoptionStage.BETWEEN: "crossing",
    AdoptionStage.ADOPTED: "adopted",
    AdoptionStage.OLD: "given_back",
}


@lru_cache(maxsize=256)
def _reserved(items):
    bag = {kind: amount for kind, amount in items if resources.is_reserved(kind)}
    return tuple(map(parse_resource, resources.messages(bag, "")))


class AdoptingScheduler(Scheduler):
    """It was started with `--adopt`, or its service was added with that option."""

    def _core_options(self, stored):
        return super()._core_options(stored) | {"adopts": not stored}

    def order(self, command):
        return super().order(replace(command, adopts=True) if command.id == "add" else command)

    def _ask(self, question) -> None:
        if not isinstance(question, ef.AskOldScheduler):
            super()._ask(question)
            return
        self.world.judge.deed_sent(question.action, self.decided_at)
        self._go_on(self._survey(question))

    def _go_on(self, requests) -> None:
        """The process may die before each request."""
        part = self.world.adoption
        if self.alive and next(requests, False) is None:
            longest = 4.0 if part.clock.now < part.slow_until else 0.25
            part.clock.quietly(part.clock.between(0.01, longest), lambda: self._go_on(requests))

    def _survey(self, question):
        """Yield before each request of the real surveyor."""
        part, deed, failure = self.world.adoption, question.action, ""
        try:
            for number, call in enumerate(deed.calls):
                part.reached("relabelled" if number else "relabelling", call)
                yield
                if (status := self._master.operate(call)) != 202:
                    raise Refused(f"the master answered HTTP {status}")
            if deed != ef.OldSchedulerAction(calls=deed.calls):
                yield
                part.act(deed)
        except Refused as error:
            failure = str(error)
        yield
        listed = part.listed(question.agents)
        yield
        agents = {id_: part.ask_agent(id_, each) for id_, each in listed.items()}
        yield
        self.post(
            ev.OldSchedulerSurveyed(
                question.id, question.service, Survey(part.read(), agents), failure
            )
        )


class Adoption(Part):
    """In the end the operator `undoes` the adoption if that is possible. Then he adopts all, and
    removes the old scheduler. He has `meddled` if he has changed the app against the manual."""

    name = "adoption"
    faults, moments, of_hosts = OWN, MOMENTS, ("agent_freezes",)
    agent_layer, scheduler_layer = SharedAgent, AdoptingScheduler
    judge_layer, conditions_layer = AdoptionJudge, AdoptionConditions
    is_punctual = True
    away_until = slow_until = 0.0
    meddled = False

    def __init__(self, old, undoes: bool = False, starts_at: float | None = None) -> None:
        self.old, self.undoes, self._starts_at = old, undoes, starts_at

    def begin(self) -> None:
        self.old.begin(self.world, self.clock)
        if self._starts_at is not None:
            self.clock.at(self._starts_at, self.start)

    @property
    def is_disturbed(self) -> bool:
        return self.clock.now < max(self.away_until, self.slow_until)

    # -- what the scheduler asks ------------------------------------------------------------------

    def act(self, deed) -> None:
        if self.clock.now < self.away_until:
            raise Refused("the old scheduler does not answer")
        self.log(f"old scheduler: {replace(deed, calls=())}")
        self.old.act(deed)

    def read(self):
        is_away = self.clock.now < self.away_until
        return "the old scheduler does not answer" if is_away else self.old.read()

    def listed(self, ids):
        """Return by id each agent, and what the master says that it has reserved."""
        known = {id_: self.world.master.agents.get(id_) for id_ in ids}
        return {id_: k and (k.agent, _reserved(tuple(k.total.items()))) for id_, k in known.items()}

    def ask_agent(self, id_, listed):
        agent, at_master = listed or (None, ())
        if agent is None or agent.id != id_ or agent.cut or not agent.process:
            return f"agent {id_} does not answer"
        # Marathon runs its health checks itself.
        checks = isinstance(self.old, DcosCommons)
        tasks = tuple(
            OldTask(run.id, tuple(map(resources.labels, run.resources)), run.ready or not checks)
            for run in agent.old_runs.values()
        )
        has, ip = _reserved(tuple(agent.total.items())), f"10.0.0.{agent.number}"
        return OldAgent(agent.hostname, ip, MESOS, has, at_master, tasks, agent.region, agent.zone)

    def first_look(self) -> Survey:
        listed = self.listed(each.agent_id for each in self.old._all())
        agents = {id_: self.ask_agent(id_, each) for id_, each in listed.items()}
        return Survey(self.read(), agents, MESOS)

    # -- what happens -----------------------------------------------------------------------------

    def start(self, first: bool = False):
        self.old.stop()
        fields = {"survey": self.first_look(), "first": first}
        return self.world.order(od.CommandVerb.ADOPT_START, self.old.source, **fields)

    def undo(self, name: str):
        self.old.start()
        return self.world.order(od.CommandVerb.ADOPT_UNDO, name)

    def reached(self, moment: str, call) -> None:
        agent_id = call[call["type"].lower()]["agent_id"]["value"]
        for each in (each for each in self.old.instances.values() if each.agent.id == agent_id):
            self.world.reached(moment, Reached(each.pod, each.agent.hostname))

    def ordered(self, verb, target, fields, answer) -> None:
        if verb is od.CommandVerb.PLAN_RESTART and fields["step"]:
            self.judge.reruns.add(fields["step"].partition(":")[0])

    def stored(self, writes, before) -> None:
        self.judge.adoption_stored(writes, before)
        for name, pod in self.judge.plans.pods.items():
            if name in before and stage_of(pod) not in (stage_of(before[name]), None):
                where = Reached(name, host_of(self.world, name), delay=_soon)
                self.world.reached(_REACHED[stage_of(pod)], where)

    # -- the end of a run -------------------------------------------------------------------------

    def heal(self) -> None:
        self.away_until = self.slow_until = 0.0
        if self.meddled:
            self.old.start(by_force=True)

    def _lost(self):
        """Return the instances whose adopted data is no more."""
        return [
            each.pod
            for each in self.old.instances.values()
            if each.agent.removed
            or each.agent.id in self.world.master.gone
            or not each.volumes <= each.agent.volumes.keys()
        ]

    def _is_intact(self) -> bool:
        kept = all(each.is_kept for each in self.old.instances.values())
        return kept and not (self._lost() or self.judge.begun_anew)

    def missing(self):
        view = self.world.newest.view
        return [f"the adoption is open: {adoption_summary(view)[0]}"] if view.adoption else []

    def let_go(self) -> None:
        view, instances = self.world.newest.view, self.old.instances.values()
        if view.adoption_twins and not any(pod.is_unadopted for pod in view.pods.values()):
            self.seen.add("an old service is removed for a twin")
            self.old.tear_down()
        if (record := view.adoption) is None or record.finishing:
            return
        if not record.source:
            (pod,) = self.world.target.pods
            if pod.count != len(instances):  # `adopt start` asks for the same count
                pods = (replace(pod, count=len(instances)),)
                self.world.define(replace(self.world.target, pods=pods))
                return
            # A suspended app does not learn that an agent has another id.
            is_known = self.old.was_running or all(e.agent_id == e.agent.id for e in instances)
            self.world.gives_up = not (self._is_intact() and is_known)
            if self.old.was_running and not all(each.serves for each in instances):
                self.old.start()
                return
            self.undoes = False
        if self.undoes and self._is_intact():
            self.undo("")
        elif record.source and not any(pod.is_unadopted for pod in view.pods.values()):
            self.world.order(od.CommandVerb.ADOPT_FINISH, "")
        else:
            self.start()

    def prove(self) -> None:
        """The old scheduler is removed, and is offered every volume meanwhile."""
        self.seen.add("an adoption is finished")
        self.old.start(by_force=True)
        self.old.remove()
        self.world.newest.die()
        for agent in self.world.agents:
            for executor in (
                e for e in list(agent.executors.values()) if self.world._is_ours(e.id)
            ):
                agent.end_executor(executor)
        self.clock.run_until(self.clock.now + 20.0)


def _soon(pick: int) -> float:
    return seconds_of(pick, 0.0, 1.0) ** 2 * 6.0
