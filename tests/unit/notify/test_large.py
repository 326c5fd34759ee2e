"""Notifications of services with thousands of instances."""

import itertools
import queue
import threading
from collections.abc import Sequence

import pytest

from holdfast.core.events import Tick
from holdfast.notify import looks
from holdfast.notify.alerts import Level, by_subject
from holdfast.notify.incidents import INCIDENT, Watch, follow
from holdfast.notify.message import Notification
from holdfast.notify.notifier import Notifier
from holdfast.notify.routes import Routes
from holdfast.notify.subjects import Subject
from holdfast.pace import Pace, PacedWorker
from holdfast.state.memory import MemoryStore
from holdfast.state.writer import TRANSACTION_BYTES
from tests.unit.api.pictures import framework
from tests.unit.notify.test_notifier import EVERYTHING, lost

DEADLINE = 20


class Process:
    """A notifier whose looks are made by another thread."""

    def __init__(self) -> None:
        self.posted: queue.SimpleQueue[object] = queue.SimpleQueue()
        self.sent: list[Sequence[Notification]] = []
        self.worker = PacedWorker(Pace(1.0, longest=0.0), "test")
        self.wait()
        ids = map(str, itertools.count())
        self.notifier = Notifier(
            *(Routes((EVERYTHING,), 0), {}, lambda: next(ids), self.sent.append),
            post=self.posted.put,
            worker=self.worker,
        )

    def step(self, now: float) -> set[str]:
        """Return the folders that the step writes to."""
        writes = self.notifier.step((), framework(lost("etcd-0")), now)
        return {path.partition("/")[0] for path, _ in writes}

    def wait(self) -> None:
        for _ in range(DEADLINE * 100):
            if self.worker.is_rested:
                return
            threading.Event().wait(0.01)
        raise AssertionError("the look does not end")


def test_a_step_does_not_wait_for_a_look_and_a_later_one_stores_its_findings(monkeypatch):
    may_end, threads = threading.Event(), []

    def slow(*arguments):
        threads.append(threading.current_thread())
        assert may_end.wait(DEADLINE)
        return by_subject(*arguments)

    monkeypatch.setattr(looks, "by_subject", slow)
    process = Process()
    assert [process.step(now) for now in (100.0, 110.0, 120.0)] == [set()] * 3
    may_end.set()
    assert process.posted.get(timeout=DEADLINE) == Tick()
    assert len(threads) == 1, "looks do not pile up"
    assert threads[0] is not threading.current_thread()
    assert process.step(101.0) == {"incidents", "notifications"}
    assert process.sent == [], "stored first"
    process.notifier.stored()
    ((message,),) = process.sent
    assert message.instances == ("etcd-0",)


def test_a_fault_in_the_other_thread_becomes_a_condition(monkeypatch):
    monkeypatch.setattr(looks, "by_subject", lambda *_: 1 / 0)
    process = Process()
    process.step(100.0)
    process.wait()
    assert process.step(101.0) == set()
    assert process.notifier.broken is not None


@pytest.mark.parametrize(("count", "incidents"), [(3_000, 1), (10_000, 2)])
def test_each_incident_fits_into_a_node_of_zookeeper(count, incidents):
    down = {Subject("postgres", f"node-{n}"): Level.FAILURE for n in range(count)}
    ids = map(str, itertools.count())
    watch, changes = follow(Watch(), down, "all", 0.0, 100.0, lambda: next(ids))
    assert len(changes) == incidents
    assert watch.reported == down.keys()
    store = MemoryStore()
    store.commit([(f"incidents/{each.id}", INCIDENT.to_json(each)) for each in watch.incidents])
    assert max(map(len, store.records.values())) < TRANSACTION_BYTES
