"""The service has a secret, and plans that start by themselves."""

from functools import partial

from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from tests.simulation.agent import Agent
from tests.simulation.part import Part
from tests.simulation.parts.triggers.faults import OWN
from tests.simulation.parts.triggers.judge import TriggerJudge
from tests.simulation.parts.triggers.services import PLANS, with_rare_repairs
from tests.simulation.world import Reached

CATCH_UP_SECONDS = 1500.0
"""Once the service is whole, all plans have done their work within so long."""

TRIGGERED = "triggered"


class WorkingAgent(Agent):
    """Tells the judge of finished work. Its next `hangs` tasks never end."""

    hangs = 0

    def _is_triggered(self, task):
        name = task.info["name"].removeprefix(f"{task.pod}-")
        return name in PLANS and self.world._is_ours(task.id)

    def _started(self, task):
        super()._started(task)
        if self._runs(task) and self._is_triggered(task):
            self.world.reached(TRIGGERED, Reached(task.pod, self.hostname))

    def _finish(self, task):
        if self.hangs and self._is_triggered(task):  # only these have a `timeout`
            self.hangs -= 1
            return
        if self._runs(task):
            self._watch.finished(task)
        super()._finish(task)


class Triggers(Part):
    name = "triggers"
    faults, moments = OWN, (TRIGGERED,)
    agent_layer, judge_layer = WorkingAgent, TriggerJudge

    def begin(self):
        self._words = dict.fromkeys(PLANS, 0)

    def write_secret(self, value):
        self.log("operator: the secret is written")
        self.world.secret.write(value, self.clock)
        self.judge.reasons["users"] = self.clock.now

    def ordered(self, verb, target, fields, answer):
        if target not in PLANS:
            return
        if verb is od.CommandVerb.PLAN_FORCE_COMPLETE:
            self.judge.force(target)
        elif verb is od.CommandVerb.PLAN_CONTINUE and fields["phase"] is None:
            self._words[target] += 1
            self.judge.paused.discard(target)
        elif verb is od.CommandVerb.PLAN_INTERRUPT and fields["phase"] is None:
            answer.add_done_callback(partial(self._paused, target, self._words[target]))

    def _paused(self, plan, words, answer):
        if answer.result().outcome is CommandOutcome.DONE and words == self._words[plan]:
            self.judge.paused.add(plan)

    def heal(self):
        for agent in self.world.agents:
            agent.hangs = 0

    def prove(self):
        """All work that is owed gets done. Then the schedule becomes rare, and all is silent."""
        deadline = self.clock.now + CATCH_UP_SECONDS
        while self.clock.now < deadline and self.world.on_call.act():  # Each plan may be paused.
            self.clock.run_until(self.clock.now + 2.0)
        while not self.judge.violations and (undone := list(self._undone())):
            if self.clock.now > deadline:
                self.judge.violate("OWED", "; ".join(undone))
                return
            self.clock.run_until(self.clock.now + 10.0)
            self.world.on_call.act()
            self.world._become_whole()
        self.world.define(with_rare_repairs(self.world.target))
        self.clock.run_until(self.clock.now + 30.0)

    def _undone(self):
        yield from self.judge.undone()
        for name in self.world.pod_names():
            work = self.judge.done.get(("repair", name))
            if work is None or work.at < self.world.healed_at:
                yield f"{name} is not repaired any more"
