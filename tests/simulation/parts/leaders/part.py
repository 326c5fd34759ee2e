"""The servers have a leader, and schedulers ask them for their roles."""

from math import inf

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.roles.election import RoleAnswer
from holdfast.core.roles.leaders import listening_tasks
from tests.simulation.faults import host_of
from tests.simulation.part import Part
from tests.simulation.parts.leaders import removed_leader
from tests.simulation.parts.leaders.faults import IN_STORIES, OF_LEADERS
from tests.simulation.parts.leaders.judge import LeaderJudge
from tests.simulation.parts.leaders.recheck import compare_elections
from tests.simulation.parts.leaders.servers import Servers
from tests.simulation.scheduler import Scheduler
from tests.simulation.world import Reached

ASK_SECONDS = 2.0


HANDING_OVER = "handing_over"


class AskingScheduler(Scheduler):
    """`all_answer_since` is since when each instance that runs has answered each time.
    `has_ordered`: a command may have changed a candidate after it was chosen. It came in the same
    step, or in the next one, which the engine decides while it stores the former."""

    has_answers = has_ordered = False
    _commands_before = 0
    all_answer_since = inf

    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self._clock.after(ASK_SECONDS, self.ask_roles)

    def ask_roles(self) -> None:
        if not self.alive:
            return
        self._clock.after(ASK_SECONDS, self.ask_roles)
        for service in self.framework._services.values():
            compare_elections(service)
        view = self.view
        for spec in view.service.endpoints:
            answers = [
                RoleAnswer(name, task.id, self.world.leaders.servers.says(task.id), task.running)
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
        commands = sum(isinstance(event, od.Command) for event in batch)
        self.has_ordered = self._commands_before + commands > 1
        self._commands_before = commands

    def _ask(self, question: ef.ExternalRequest) -> None:
        if not isinstance(question, ef.RunSwitchover):
            super()._ask(question)
            return

        def ended(failure: str) -> None:
            if self.alive:
                self.post(ev.SwitchoverEnded(question.id, question.service, failure))

        self.world.judge.command(question)
        to = question.variables["SWITCHOVER_TO"]
        self.world.reached(HANDING_OVER, Reached(to, host_of(self.world, to)))
        self.world.leaders.servers.run(question, ended, lambda: self.alive)


class Leaders(Part):
    name = "leaders"
    faults, moments = OF_LEADERS | IN_STORIES, (HANDING_OVER,)
    judge_layer, scheduler_layer = LeaderJudge, AskingScheduler
    is_punctual = True

    def begin(self) -> None:
        self.servers = Servers(self.world)
        self._let_servers_work()

    def _let_servers_work(self) -> None:
        self.servers.step()
        self.clock.after(1.0, self._let_servers_work)

    def heal(self) -> None:
        self.servers.claim(None)
        self.servers.commands.clear()
        self.servers.silent_until = 0.0

    def missing(self) -> list[str]:
        running = (each for each in self.world.newest.view.switchovers if each.is_running)
        found = [f"the switchover has not ended in which {each.description}" for each in running]
        return found + removed_leader.missing(self.world)
