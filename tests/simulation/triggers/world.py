"""A cluster whose service has a secret, and plans that start by themselves."""

from functools import partial

from holdfast.core import events as ev
from holdfast.core.errors import Outcome
from tests.simulation.agent import Agent
from tests.simulation.backups.secret_store import Secret
from tests.simulation.scheduler import Scheduler
from tests.simulation.triggers.judge import TriggerJudge
from tests.simulation.triggers.services import PLANS, definition, editions, updated
from tests.simulation.world import World

CATCH_UP_SECONDS = 1500.0
"""Once the service is whole, all plans have done their work within so long."""


class WorkingAgent(Agent):
    """Tells the judge of finished work. Its next `hangs` tasks never end."""

    hangs = 0

    def _finish(self, task):
        if self.hangs and not task.info["name"].endswith("-leave"):  # that has no `timeout`
            self.hangs -= 1
            return
        if self._runs(task):
            self._watch.finished(task)
        super()._finish(task)


class TriggerWorld(World):
    agent_type = WorkingAgent
    judge_type = TriggerJudge
    updated = staticmethod(updated)

    def __init__(self, seed, spec=None):
        self.secret = Secret()
        self.scheduler_type = partial(Scheduler, secrets=self.secret)
        self._words = dict.fromkeys(PLANS, 0)
        super().__init__(seed, spec or definition())

    def _begin(self, spec):
        self.judge.secret = self.secret
        super()._begin(spec)

    def write_secret(self, value):
        self.log("operator: the secret is written")
        self.secret.write(value, self.clock)
        self.judge.reasons["users"] = self.clock.now

    def order(self, verb, target, phase=None, step=None, **fields):
        answer = super().order(verb, target, phase, step, **fields)
        if answer is None or target not in PLANS:
            return answer
        if verb is ev.Verb.PLAN_FORCE_COMPLETE:
            self.judge.forced[target] = self.clock.now
        elif verb is ev.Verb.PLAN_CONTINUE and phase is None:
            self._words[target] += 1
            self.judge.paused.discard(target)
        elif verb is ev.Verb.PLAN_INTERRUPT and phase is None:
            answer.add_done_callback(partial(self._paused, target, self._words[target]))
        return answer

    def _paused(self, plan, words, answer):
        if answer.result().outcome is Outcome.DONE and words == self._words[plan]:
            self.judge.paused.add(plan)

    def settle(self):
        """All work that is owed gets done. Then the schedule becomes rare, and all is silent."""
        if not self.uninstalling:
            for agent in self.agents:
                agent.hangs = 0
            self._catch_up()
        if not self.judge.violations:
            super().settle()

    def _catch_up(self):
        since, deadline = self.clock.now, None
        while not self.judge.violations:
            for name, record in self.newest.view.triggers.items():
                if record.suspended is not None:
                    self.order(ev.Verb.PLAN_CONTINUE, name)
            self.clock.run_until(self.clock.now + 20.0)
            self._become_whole()
            deadline = deadline or self.clock.now + CATCH_UP_SECONDS
            if self.judge.violations or not (undone := list(self._undone(since))):
                break
            if self.clock.now > deadline:
                self.judge.violate("OWED", "; ".join(undone))
        self.update_to(definition(**editions(self.target), repair={"schedule": "@yearly"}))
        self.clock.run_until(self.clock.now + 30.0)

    def _undone(self, since):
        yield from self.judge.undone()
        for name in self.pod_names():
            if (work := self.judge.done.get(("repair", name))) is None or work.at < since:
                yield f"{name} is not repaired any more"
