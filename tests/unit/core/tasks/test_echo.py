"""Whatever stops an instance waits for the master's echo, and goes on when that comes."""

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.commands.freshness_wait import LATE_SECONDS, WAIT_SECONDS
from holdfast.core.errors import CommandOutcome
from holdfast.core.framework import cores, scheduler
from holdfast.core.tasks.echo import (
    ANSWER_TIMEOUT_SECONDS,
    VALID_SECONDS,
    Echo,
    asks_for_echo,
    is_echo,
)
from holdfast.mesos.messages import InverseOffer, Unavailability
from tests.made_up_master import answer
from tests.unit.core import situations
from tests.unit.core.tasks.test_backlog import version
from tests.unit.core.world import World


class Stuck(World):
    """An echo comes only when the test says so."""

    echoes_at_once = False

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
    world.now += 2 * VALID_SECONDS
    assert set(world.settle(30).killed) == {"db-0-node"}
    assert 3 < len(world.asked) <= 3 + 30 / ANSWER_TIMEOUT_SECONDS
    assert sum("answers take over 5 s" in each for each in world.settle(60).warnings) == 1


def test_a_command_is_judged_by_what_came_before_the_echo():
    world = Stuck()
    world.step(od.RestartPod("db-0", id="order"))
    world.lose(world.agent_of("db-1-node").number)
    world.echo()
    assert "db-1" in world.replied["order"].body["message"]
    assert world.killed == []


def test_the_echo_for_an_earlier_question_does_not_let_a_command_pass():
    world = Stuck()
    world.step(ev.EchoWanted())
    world.step(od.RestartPod("db-0", id="order"), after=0.01)
    world.echo()
    world.step(answer(world.asked[0]))
    assert world.killed == []
    world.echo()
    assert world.replied["order"].outcome is CommandOutcome.DONE


def test_without_an_echo_only_a_forced_command_passes():
    world = Stuck()
    world.step(od.RestartPod("db-0", id="order"), od.RestartPod("db-1", force=True, id="forced"))
    world.step(after=WAIT_SECONDS)
    assert world.replied["order"].outcome is CommandOutcome.CONFLICT
    assert set(world.killed) == {"db-1-node"}


def test_a_command_that_nobody_waits_for_any_more_is_not_carried_out():
    world = Stuck()
    world.step(od.RestartPod("db-0", id="order"))
    world.scheduler._echo._proven_until = world.now + LATE_SECONDS
    world.step(after=LATE_SECONDS)
    assert "Nothing was changed" in world.replied["order"].body["message"]


def test_an_inverse_offer_is_answered_after_the_echo():
    def answers(effects):
        return [type(e) for e in effects if isinstance(e, ef.AcceptInverse | ef.DeclineInverse)]

    world = Stuck()
    question = InverseOffer("question", "agent-2", Unavailability(world.now + 60, None))
    assert answers(world.step(ev.InverseOffersReceived((question,)))) == []
    assert answers(world.echo()) == [ef.AcceptInverse]


def test_one_echo_lets_a_wide_update_stop_all_that_it_may(monkeypatch):
    definition = situations.Definition(300, pod="max-unavailable: 100")
    stepper = situations.deployed(definition)
    monkeypatch.setattr(situations, "step_with_echo", scheduler.FrameworkScheduler.step)
    assert situations.update(stepper, definition) == 0
    stepper.now += ANSWER_TIMEOUT_SECONDS
    (question,) = filter(asks_for_echo, stepper.tell([ev.Tick()]))
    stepper.tell([answer(question.tasks[0][0])])
    assert [pod.index for pod in stepper.pods() if pod.stopping] == list(range(100))


def asked():
    echo = Echo()
    echo.request_echo(1.0)
    (question,) = echo.end_step(1.0)
    return echo, question.tasks[0][0]


def test_an_echo_does_not_outlast_its_subscription():
    echo, task_id = asked()
    echo.on_disconnected()
    echo.on_echo(task_id, (), 1.1)
    assert not echo.has_valid_echo("db", 1.1)
    assert echo.end_step(1.1)


def test_it_proves_nothing_to_a_service_that_has_not_read_what_came_before():
    echo, task_id = asked()
    echo.on_echo(task_id, ["db"], 1.1)
    echo.end_step(1.1)
    assert echo.has_valid_echo("web", 1.1)
    assert not echo.has_valid_echo("db", 1.1)
    assert echo.confirmed_until < 1.0
    echo.on_caught_up("db")
    echo.end_step(1.2)
    assert echo.has_valid_echo("db", 1.2)
    assert echo.confirmed_until == 1.0


def test_a_failed_question_is_repeated_in_time_for_the_command():
    world = Stuck()
    (question,) = filter(asks_for_echo, world.step(od.RestartPod("db-0", id="order")))
    world.step(ev.CallFailed(question, "reset", sent=False))
    world.step(after=1.0)
    assert len(world.asked) == 2
    world.echo()
    assert world.killed == ["db-0-node"]


def test_echoes_that_are_always_slow_let_an_update_go_on():
    world = Stuck()
    world.start(version("new", 0))
    world.until(lambda: bool(world.asked))
    world.echo(after=VALID_SECONDS + 1)
    world.echo(after=VALID_SECONDS + 1)
    assert world.killed == ["db-0-node"]


@pytest.mark.parametrize(
    "guard",
    [
        "why_command_harms_others",
        "HostedService.why_move_refused",
        "DrillRunner.why_uninstall_refused",
    ],
)
def test_a_command_that_has_waited_is_checked_again(monkeypatch, guard):
    world = Stuck()
    world.step(od.RestoreVolume("volume", id="order"))
    monkeypatch.setattr(f"{cores.__name__}.{guard}", lambda *_: "another has taken it")
    world.echo()
    assert world.replied["order"].body["message"] == "another has taken it"


def test_a_task_of_a_service_with_such_a_name_is_no_echo():
    assert not is_echo("holdfast-ping-1__node-0-server__1")
