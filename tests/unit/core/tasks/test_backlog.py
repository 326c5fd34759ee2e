"""A scheduler that is far behind with the master's events stops nothing on what it has heard."""

from dataclasses import replace

import pytest

from benchmarks.in_memory import PODS_PER_AGENT
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.commands.freshness_wait import WAIT_SECONDS
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.tasks.readiness import LISTENING_SECONDS, PAUSE_SECONDS
from holdfast.core.tasks.tracker import without_future_times
from holdfast.engine.inbox import MAX_WEIGHT_PER_STEP
from holdfast.engine.loop import Engine
from holdfast.mesos.messages import InverseOffer, TaskState, TaskStatus, Unavailability
from holdfast.service.failure_model import ReplacementPolicy
from holdfast.state.memory import MemoryStore
from tests.made_up_master import MadeUpMaster
from tests.unit.core import situations
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import MASTER, World
from tests.unit.test_engine_orders import Noting

pytestmark = pytest.mark.slow


class Behind(World):
    """Each step has a backlog from `since` on."""

    since = None

    def step(self, *events, after=0.0):
        backlog = [] if self.since is None else [ev.Backlog(self.since, self.now + after)]
        return super().step(*backlog, *events, after=after)


def version(cmd, min_ready_secs):
    spec = service(3)
    (pod,) = spec.pods
    tasks = (replace(pod.tasks[0], cmd=cmd),)
    return replace(spec, pods=(replace(pod, tasks=tasks, min_ready_secs=min_ready_secs),))


def updating(min_ready_secs, behind=PAUSE_SECONDS + 1):
    world = Behind(version("old", min_ready_secs), 3).settle(20)
    world.start(version("new", min_ready_secs))
    world.until(lambda: bool(world.killed))
    world.step(after=2)
    world.since = world.now - behind
    return world


def test_an_update_waits_until_all_news_is_heard():
    world = updating(0, behind=0.6).settle(30, after=0.1)
    assert len(world.killed) == 1
    world.since = None
    world.until(lambda: len(world.killed) == 3)


def test_an_old_status_does_not_prove_that_a_task_has_stayed_ready():
    world = updating(20).settle(60)
    assert world.task("db-0", "node").min_ready_since is not None
    world.since = None
    world.settle(int(LISTENING_SECONDS) - 2)
    assert len(world.killed) == 1
    world.until(lambda: len(world.killed) == 2)


def test_the_engine_tells_how_long_the_stream_has_had_more():
    core, now, unread = Noting(), 0.0, False
    master = MadeUpMaster()
    master.has_unread = lambda: unread
    engine = Engine(core, MemoryStore(), master, str, print, clock=lambda: 0.0, steady=lambda: now)
    for now, unread in enumerate([False, False, True, True, False]):  # noqa: B007 - read above
        engine.cycle([])
    engine._inbox._master_weight, now = MAX_WEIGHT_PER_STEP, 5
    engine.cycle(engine._batch())
    told = [each for each in core.told if isinstance(each, ev.Backlog)]
    assert told == [ev.Backlog(2, 2), ev.Backlog(2, 3), ev.Backlog(5, 5)]


def test_a_gap_in_a_long_backlog_is_not_its_end():
    core, now, unread = Noting(), 0.0, False
    master = MadeUpMaster()
    master.has_unread = lambda: unread
    engine = Engine(core, MemoryStore(), master, str, print, clock=lambda: 0.0, steady=lambda: now)
    steps = {1: True, 9: True, 9.1: False, 9.2: True, 9.6: False, 9.8: False}
    for now, unread in steps.items():  # noqa: B007 - read above
        engine.cycle([])
    assert core.told == [ev.Backlog(1, until) for until in (1, 9, 9.1, 9.2, 9.6)]


def test_a_policy_does_not_replace_an_instance_whose_return_is_still_unread():
    spec = service(3)
    policy = ReplacementPolicy(timeout=100, delay=0, per_hour=2)
    pod = replace(spec.pods[0], replacement=policy, min_serving_copies=1)
    for is_behind in (True, False):
        world = Behind(replace(spec, pods=(pod,)), 4).settle(80)
        world.lose(1)
        world.settle(95)
        world.since = world.now if is_behind else None
        world.settle(10)
        world.find(1)
        world.since = None
        world.settle(5)
        assert bool(world.core.ledger.retired) is not is_behind


def replies(effects):
    return [(e.outcome, e.body["message"]) for e in effects if isinstance(e, ef.Reply)]


@pytest.mark.parametrize("command", [od.RestartPod, od.ReplacePod])
def test_a_command_is_judged_by_the_news_that_came_before_it(command):
    world = Behind(version("old", 0), 4).settle(20)
    world.since = world.now - 1
    assert not replies(world.step(command("db-1", id="c"), after=0.1))
    world.lose(1)
    world.since = None
    ((outcome, text),) = replies(world.step(after=1))
    assert outcome is CommandOutcome.CONFLICT
    assert "db-0 is already down" in text
    assert not world.killed
    assert not world.core.ledger.retired


def test_in_a_long_backlog_a_command_is_refused_unless_it_is_forced():
    world = Behind(version("old", 0), 3).settle(20)
    world.since = world.now - 1
    assert not replies(world.step(od.RestartPod("db-1", id="c"), after=0.1))
    ((outcome, text),) = replies(world.step(after=WAIT_SECONDS))
    assert (outcome, world.killed) == (CommandOutcome.CONFLICT, [])
    assert "Nothing was changed" in text
    assert world.order(od.CommandVerb.POD_RESTART, "db-1", force=True) == 200
    assert world.killed


def test_the_engine_tells_since_when_its_view_is_old():
    now, told = 1.0, []

    class Slow(MemoryStore):
        def commit(self, writes):
            told.append(engine.lagging_since())

    core = Noting()
    core.step = lambda events, at: [ef.Write("record", {})]
    engine = Engine(core, Slow(), MadeUpMaster(), str, print, lambda: now, steady=lambda: now)
    engine.cycle([])
    assert (told, engine.lagging_since()) == ([1.0], None)


def test_a_command_waits_until_a_new_leader_has_heard_of_the_tasks():
    world = World(version("old", 0), 4).settle(20)
    world.agents["agent-1"].reachable = False
    world.start(world.core.ledger.service)
    assert not replies(world.step(od.RestartPod("db-1", id="c"), after=0.1))
    world.lose(1)
    assert world.replied["c"].outcome is CommandOutcome.CONFLICT
    assert not world.killed


def test_a_policy_does_not_count_copies_on_agents_of_which_a_new_master_is_silent():
    spec = service(3)
    policy = ReplacementPolicy(timeout=100, delay=0, per_hour=2)
    pod = replace(spec.pods[0], replacement=policy, min_serving_copies=2)
    world = World(replace(spec, pods=(pod,)), 4).settle(80)
    world.lose(1)
    for number in (2, 3):
        world.agents[f"agent-{number}"].reachable = False
    world.step(ev.Subscribed("framework", MASTER))
    world.lose(1)
    world.settle(200)
    assert not world.core.ledger.retired
    for number in (2, 3):
        world.find(number)
    assert len(world.settle(5).core.ledger.retired) == 1


def test_a_task_that_became_ready_by_a_clock_that_was_ahead_is_not_awaited_for_long():
    task = Task("node", "id", "config", TaskState.RUNNING, ready=True, min_ready_since=4600.0)
    (mended,) = without_future_times(Pod("db", 0, tasks=(task,)), 1000.0, 300.0).tasks
    assert mended.min_ready_since == 1000.0


@pytest.mark.parametrize("command", [od.RestartPod, od.ReplacePod])
def test_a_command_is_refused_while_the_master_is_away(command):
    world = World(version("old", 0), 4).settle(20)
    world.core.step([ev.Disconnected("cut off"), command("db-1", id="c")], world.now)
    ((outcome, text),) = replies(world.core.step([], world.now + WAIT_SECONDS))
    assert (outcome, "Nothing was changed" in text) == (CommandOutcome.CONFLICT, True)
    assert not world.core.ledger.pods["db-1"].stopping
    assert not world.core.ledger.retired


def test_no_agent_is_given_to_maintenance_before_a_new_master_has_told_of_the_others():
    world = World(version("old", 0), 3).settle(20)
    question = InverseOffer("question", "agent-2", Unavailability(world.now + 60, None))
    events = [ev.Subscribed("framework", MASTER), ev.InverseOffersReceived((question,))]
    effects = world.core.step(events, world.now)
    assert world.core.view(world.now).mesos_link.awaits_master
    for pod in list(world.core.ledger.pods.values()):
        agent = pod.reservation.agent_id
        state = TaskState.UNREACHABLE if agent == "agent-1" else TaskState.RUNNING
        status = TaskStatus(pod.tasks[0].id, state, agent_id=agent)
        effects += world.core.step([ev.StatusReceived(status)], world.now)
    answers = [e for e in effects if isinstance(e, ef.AcceptInverse | ef.DeclineInverse)]
    assert list(map(type, answers)) == [ef.DeclineInverse]
    assert not world.core.view(world.now).mesos_link.awaits_master


def answers_to_a_restart(stepper):
    effects = stepper.tell([od.RestartPod("node-0", service=situations.NAME, id="c")])
    for _ in range(int(WAIT_SECONDS) + 1):
        stepper.now += 1.0
        effects += stepper.tell([ev.Tick()])
    return [outcome for outcome, _ in replies(effects)]


def test_an_update_does_not_make_up_for_the_master():
    stepper = situations.deployed(situations.Definition(3))
    stepper.tell([ev.Disconnected("cut off")])
    stepper.order(situations.Definition(4).order)
    assert answers_to_a_restart(stepper) == [CommandOutcome.CONFLICT]


@pytest.mark.parametrize("after", range(0, 14, 2))
def test_an_instance_of_which_a_new_master_is_silent_never_counts_as_serving(after):
    stepper = situations.deployed(situations.Definition(PODS_PER_AGENT + 1))
    stepper.tell([ev.Disconnected("cut off"), ev.Subscribed("framework", MASTER)])
    stepper.tell(map(situations.status, stepper.pods()[:-1]))
    stepper.wait(after)
    assert answers_to_a_restart(stepper) == [CommandOutcome.CONFLICT]


def test_no_agent_is_given_to_maintenance_while_a_new_master_is_silent_about_another():
    world = World(version("old", 0), 3).settle(20)
    world.agents["agent-1"].reachable = False
    world.step(ev.Subscribed("framework", MASTER))
    world.settle(15)
    question = InverseOffer("question", "agent-2", Unavailability(world.now + 3600, None))
    effects = world.core.step([ev.InverseOffersReceived((question,))], world.now)
    answers = [e for e in effects if isinstance(e, ef.AcceptInverse | ef.DeclineInverse)]
    assert list(map(type, answers)) == [ef.DeclineInverse]
