"""A scheduler that is far behind with the master's events stops nothing on what it has heard."""

from dataclasses import replace

from holdfast.core import events as ev
from holdfast.core.tasks.readiness import LISTENING_SECONDS, PAUSE_SECONDS
from holdfast.engine.inbox import MOST_FROM_MASTER
from holdfast.engine.loop import Engine
from holdfast.state.memory import MemoryStore
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World
from tests.unit.test_engine_orders import Link, Noting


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
    assert world.task("db-0", "node").proving is not None
    world.since = None
    world.settle(int(LISTENING_SECONDS) - 2)
    assert len(world.killed) == 1
    world.until(lambda: len(world.killed) == 2)


def test_the_engine_tells_how_long_the_stream_has_had_more():
    core, now, unread = Noting(), 0.0, False
    engine = Engine(
        core,
        MemoryStore(),
        Link(),
        str,
        print,
        clock=lambda: 0.0,
        steady=lambda: now,
        has_unread=lambda: unread,
    )
    for now, unread in enumerate([False, False, True, True, False]):  # noqa: B007 - read above
        engine.cycle([])
    engine._inbox._from_master, now = MOST_FROM_MASTER, 5
    engine.cycle(engine._batch())
    told = [each for each in core.told if isinstance(each, ev.Backlog)]
    assert told == [ev.Backlog(2, 2), ev.Backlog(2, 3), ev.Backlog(5, 5)]


def test_a_gap_in_a_long_backlog_is_not_its_end():
    core, now, unread = Noting(), 0.0, False
    engine = Engine(
        core,
        MemoryStore(),
        Link(),
        str,
        print,
        clock=lambda: 0.0,
        steady=lambda: now,
        has_unread=lambda: unread,
    )
    steps = {1: True, 9: True, 9.1: False, 9.2: True, 9.6: False, 9.8: False}
    for now, unread in steps.items():  # noqa: B007 - read above
        engine.cycle([])
    assert core.told == [ev.Backlog(1, until) for until in (1, 9, 9.1, 9.2, 9.6)]
