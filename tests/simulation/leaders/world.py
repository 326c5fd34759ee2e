"""A cluster whose servers have a leader, and schedulers that ask them for their roles."""

from math import inf

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.roles.election import Answer
from holdfast.core.roles.leaders import listening_tasks
from tests.simulation.leaders.judge import LeaderJudge
from tests.simulation.leaders.recheck import compare_elections
from tests.simulation.leaders.servers import Servers
from tests.simulation.scheduler import Scheduler
from tests.simulation.world import World

ASK_SECONDS = 2.0


class AskingScheduler(Scheduler):
    """`all_answer_since` is since when each instance that runs has answered each time.
    `has_ordered`: the last step had a command that may have changed a candidate afterwards."""

    world: "LeaderWorld"
    has_answers = has_ordered = False
    all_answer_since = inf

    def ask_roles(self) -> None:
        if not self.alive:
            return
        self._clock.after(ASK_SECONDS, self.ask_roles)
        for service in self.framework._services.values():
            compare_elections(service)
        for view in self.engine.view.services.values():
            (spec,) = view.service.endpoints
            answers = [
                Answer(name, task.id, self.world.servers.says(task.id), task.running)
                for name, task in listening_tasks(view.service, view.pods, spec).items()
            ]
            for answer in answers:
                self.post(ev.RoleAnswered(view.service.name, spec.name, answer))
            self.post(ev.Tick())  # so that each cycle has a step of the core, as `Rechecked` needs
            said = [answer.leads is not None for answer in answers]
            self.has_answers |= any(said)
            since = min(self.all_answer_since, self._clock.now)
            self.all_answer_since = since if all(said) and not self._busy else inf

    def _note_offers(self, batch) -> None:
        super()._note_offers(batch)
        self.has_ordered = sum(isinstance(event, ev.Command) for event in batch) > 1

    def _ask(self, question: ef.Question) -> None:
        if not isinstance(question, ef.RunSwitchover):
            super()._ask(question)
            return

        def ended(failure: str) -> None:
            if self.alive:
                self.post(ev.SwitchoverEnded(question.id, question.service, failure))

        self.world.judge.command(question)
        self.world.servers.run(question, ended, lambda: self.alive)


class LeaderWorld(World):
    scheduler_type = AskingScheduler
    judge_type = LeaderJudge

    def _begin(self, spec) -> None:
        super()._begin(spec)
        self.servers = Servers(self)
        self.judge.world = self
        self._let_servers_work()

    def _let_servers_work(self) -> None:
        self.servers.step()
        self.clock.after(1.0, self._let_servers_work)

    def _new_scheduler(self, name, start):
        scheduler = super()._new_scheduler(name, start)
        scheduler.world = self
        self.clock.after(ASK_SECONDS, scheduler.ask_roles)
        return scheduler

    def heal(self) -> None:
        super().heal()
        self.servers.claim(None)
        self.servers.commands.clear()
        self.servers.silent_until = 0.0

    def _look_at_the_end(self) -> None:
        super()._look_at_the_end()
        self.judge.all_have_ended()
