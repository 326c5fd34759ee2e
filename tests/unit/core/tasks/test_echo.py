"""Whatever stops an instance waits for the master's echo, and goes on when that comes."""

from benchmarks import situations
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.commands.news import LATE_SECONDS, WAIT_SECONDS
from holdfast.core.errors import Outcome
from holdfast.core.settings import CoreSettings
from holdfast.core.tasks.echo import AGAIN_SECONDS, VALID_SECONDS, Echo, asks_for_echo, is_echo
from holdfast.mesos.messages import InverseOffer, TaskState, TaskStatus, Unavailability
from tests.unit.core.tasks.test_backlog import version
from tests.unit.core.world import World


def answer(task_id):
    return ev.StatusReceived(TaskStatus(task_id, TaskState.UNKNOWN))


class Stuck(World):
    """An echo comes only when the test says so."""

    conduct = CoreSettings(echoes=True)

    def __init__(self):
        self.asked = []
        super().__init__(version("old", 0), 3)
        self.settle(20)

    def _call_the_roll(self, task_ids):
        for id_ in task_ids:
            self.asked.append(id_) if is_echo(id_) else super()._call_the_roll([id_])

    def echo(self, after=0.01):
        return self.step(answer(self.asked[-1]), after=after)


def test_nobody_asks_while_nothing_is_to_stop():
    world = Stuck()
    world.end("db-0-node")
    assert len(world.settle(60).running()) == 3
    assert world.asked == []


def test_an_update_waits_for_an_echo_that_is_not_old():
    world = Stuck()
    world.start(version("new", 0))
    world.until(lambda: bool(world.asked))
    world.echo(after=VALID_SECONDS + 0.1)
    assert world.killed == []
    world.echo()
    assert world.killed == ["db-0-node"]
    assert world.settle(30).killed == ["db-0-node"]
    assert 3 < len(world.asked) <= 3 + 30 / AGAIN_SECONDS


def test_a_command_is_judged_by_what_came_before_the_echo():
    world = Stuck()
    world.step(ev.RestartPod("db-0", id="order"))
    world.lose(world.agent_of("db-1-node").number)
    world.echo()
    assert "db-1" in world.replied["order"].body["message"]
    assert world.killed == []


def test_the_echo_for_an_earlier_question_does_not_let_a_command_pass():
    world = Stuck()
    world.step(ev.EchoWanted())
    world.step(ev.RestartPod("db-0", id="order"), after=0.01)
    world.echo()
    world.step(answer(world.asked[0]))
    assert world.killed == []
    world.echo()
    assert world.replied["order"].outcome is Outcome.DONE


def test_without_an_echo_only_a_forced_command_passes():
    world = Stuck()
    world.step(ev.RestartPod("db-0", id="order"), ev.RestartPod("db-1", force=True, id="forced"))
    world.step(after=WAIT_SECONDS)
    assert world.replied["order"].outcome is Outcome.CONFLICT
    assert world.killed == ["db-1-node"]


def test_a_command_that_nobody_waits_for_any_more_is_not_carried_out():
    world = Stuck()
    world.step(ev.RestartPod("db-0", id="order"))
    world.scheduler._echo.heard_until = world.now + LATE_SECONDS
    world.step(after=LATE_SECONDS)
    assert "Nothing was changed" in world.replied["order"].body["message"]


def test_an_inverse_offer_is_answered_after_the_echo():
    def answers(effects):
        return [type(e) for e in effects if isinstance(e, ef.AcceptInverse | ef.DeclineInverse)]

    world = Stuck()
    question = InverseOffer("question", "agent-2", Unavailability(world.now + 60, None))
    assert answers(world.step(ev.InverseOffersReceived((question,)))) == []
    assert answers(world.echo()) == [ef.AcceptInverse]


def test_one_echo_lets_a_wide_update_stop_all_that_it_may():
    definition = situations.Definition(300, pod="max-unavailable: 100")
    stepper = situations.deployed(definition)
    stepper.scheduler._echo = Echo(is_required=True)
    assert situations.update(stepper, definition) == 0
    stepper.now += AGAIN_SECONDS
    (question,) = filter(asks_for_echo, stepper.tell([ev.Tick()]))
    stepper.tell([answer(question.tasks[0][0])])
    assert [pod.index for pod in stepper.pods() if pod.stopping] == list(range(100))


def test_an_echo_does_not_outlast_its_subscription():
    echo = Echo(is_required=True)
    echo.want(1.0)
    (question,) = echo.questions(1.0)
    echo.disconnected()
    echo.came(question.tasks[0][0])
    assert not echo.proves("db", 1.1)
    assert echo.questions(1.1)


def test_a_task_of_a_service_with_such_a_name_is_no_echo():
    assert not is_echo("holdfast-ping-1__node-0-server__1")
