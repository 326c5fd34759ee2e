"""What the notifier stores and sends, over restarts and with a server that fails."""

import itertools
import json
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from immutables import Map

from holdfast.core import effects as ef
from holdfast.core.framework.view import FrameworkView
from holdfast.core.records.uninstall import Uninstalling
from holdfast.core.recovery.decision import RecoveryChoice, RecoveryDecision
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.view import MaintenanceState, View
from holdfast.notify import looks
from holdfast.notify import notifier as module
from holdfast.notify import sender as sending
from holdfast.notify.message import Kind, Notification, Status
from holdfast.notify.notifier import Notifier
from holdfast.notify.routes import Route, Routes, Target
from holdfast.notify.sender import Sender
from holdfast.notify.targets import open_routes
from holdfast.service.hosted import Hosted
from holdfast.state.memory import MemoryStore
from tests.unit.api.pictures import NOW, SERVICE, all_well, framework
from tests.web_server import WebServer, answering

EVERYTHING = Route("all", Target.WEBHOOK, "http://unused", events=frozenset(Kind))
ORDER = ef.Journalled(5.0, "ann", "pod replace etcd-0", 200, "etcd-0 is being replaced")


def lost(*names: str, **changes: Any) -> View:
    """The service while the agents of these instances are unreachable."""
    decisions = {
        name: RecoveryDecision(
            name,
            RecoveryChoice.WAIT,
            "agent host-1 is unreachable",
            0.0,
            cause=FailureCause.UNREACHABLE,
        )
        for name in names
    }
    down = MaintenanceState(down=Map(dict.fromkeys(names, False)))
    return replace(all_well(), **{"recovery_decisions": decisions, "maintenance": down, **changes})


class Process:
    """A scheduler's notifier on records that outlive it."""

    def __init__(self, records: MemoryStore, *routes: Route, after: int = 60) -> None:
        self.store = records
        self.sent: list[Notification] = []
        self.waiting: Sequence[Notification] = ()
        ids = (f"{id(self)}-{number}" for number in itertools.count())
        self.posted: list[object] = []
        known = Routes(routes or (EVERYTHING,), after)
        self.notifier = Notifier(
            known, records.load(), lambda: next(ids), self._take, post=self.posted.append
        )

    def _take(self, waiting: Sequence[Notification]) -> None:
        stored = {path for path in self.store.records if path.startswith("notifications/")}
        assert stored == {f"notifications/{each.id}" for each in waiting}, "stored first"
        self.waiting = waiting

    def run(
        self, view: View | FrameworkView, start: int, end: int, effects: Iterable[ef.Effect] = ()
    ) -> Sequence[Notification]:
        """Go through that time, and return what waits to be sent then."""
        view = view if isinstance(view, FrameworkView) else framework(view)
        for now in range(start, end):
            self.store.commit(self.notifier.step(effects if now == start else (), view, float(now)))
            self.notifier.stored()
        return self.waiting

    def arrived(self) -> None:
        for message in self.waiting:
            self.notifier.sent(message.id)


def test_a_lost_instance_is_told_with_its_reason_and_that_it_is_back() -> None:
    process = Process(MemoryStore())
    (told,) = process.run(lost("etcd-0", "etcd-1"), 100, 200)
    assert (told.kind, told.status) == (Kind.ACTION_REQUIRED, Status.FIRING)
    assert "etcd-0, etcd-1" in told.title
    assert told.text.count("agent host-1 is unreachable") == 2
    assert "holdfast recover" in told.text
    process.arrived()
    (over,) = process.run(lost(), 200, 300)
    assert (over.key, over.status) == (told.key, Status.RESOLVED)
    assert over.id != told.id
    process.arrived()
    process.run(lost(), 300, 302)
    assert process.store.records == {}, "nothing is kept of what is over"


def test_another_scheduler_sends_what_was_not_and_closes_what_is_open() -> None:
    records = MemoryStore()
    (told,) = Process(records).run(lost("etcd-0"), 100, 200)
    successor = Process(records)
    assert successor.run(lost("etcd-0"), 200, 400) == (told,), "the same id, and no second one"
    successor.arrived()
    successor.run(lost("etcd-0"), 400, 402)
    (over,) = Process(records).run(lost(), 402, 500)
    assert (over.key, over.status) == (told.key, Status.RESOLVED)


def test_without_a_master_nothing_is_said_to_be_well_again() -> None:
    process = Process(MemoryStore())
    process.run(lost("etcd-0"), 100, 200)
    process.arrived()
    (told,) = process.run(lost(connected=False), 200, 400)
    assert told.status is Status.FIRING
    assert "Mesos" in told.title
    assert told.instances == ()


def test_what_an_operator_stopped_or_uninstalls_is_no_failure() -> None:
    process = Process(MemoryStore())
    paused = lost("etcd-0", paused={"etcd-0": frozenset({"member"})}, recovery_decisions={})
    assert not process.run(paused, 100, 900)
    assert not process.run(lost("etcd-0", uninstalling=Uninstalling(NOW)), 900, 1900)


def test_a_refused_definition_is_told() -> None:
    (told,) = Process(MemoryStore()).run(lost(definition_errors=("the role changed",)), 100, 200)
    assert "svc.yml" in told.title
    assert "the role changed" in told.text


def test_commands_are_told_to_those_who_want_them() -> None:
    others = replace(EVERYTHING, name="incidents", events=frozenset({Kind.FAILURE}))
    process = Process(MemoryStore(), EVERYTHING, others)
    (told,) = process.run(lost(), 100, 101, [ORDER])
    assert (told.route, told.kind, told.status) == ("all", Kind.COMMAND, None)
    assert told.title == "ann: pod replace etcd-0"


def test_a_route_gets_its_own_services_and_kinds() -> None:
    elsewhere = replace(EVERYTHING, name="others", services=frozenset({"kafka"}))
    failures = replace(EVERYTHING, name="failures", events=frozenset({Kind.FAILURE}))
    process = Process(MemoryStore(), elsewhere, failures)
    assert process.run(lost("etcd-0"), 100, 900) == ()


def test_a_lost_rack_is_one_message_for_all_services_of_a_framework() -> None:
    views = [replace(lost("etcd-0"), service=replace(SERVICE, name=name)) for name in ("a", "b")]
    both = framework(*views)
    (told,) = Process(MemoryStore()).run(both, 100, 200)
    assert told.services == ("a", "b")
    assert "etcd-0 of a, etcd-0 of b" in told.title
    of_b = replace(EVERYTHING, services=frozenset({"b"}))
    (told,) = Process(MemoryStore(), of_b).run(both, 100, 200)
    assert "of a" not in told.title + told.text


def test_who_was_told_of_an_incident_is_told_that_it_is_over_whatever_the_file_says_now() -> None:
    records = MemoryStore()
    before = Process(records)
    before.run(lost("etcd-0"), 100, 200)
    before.arrived()
    before.run(lost("etcd-0"), 200, 202)
    now = Process(records, replace(EVERYTHING, events=frozenset({Kind.COMMAND})))
    assert now.run(lost("etcd-0"), 202, 400) == ()
    assert [each.status for each in now.run(lost(), 400, 500)] == [Status.RESOLVED]


def test_nothing_is_stored_after_the_records_are_wiped() -> None:
    process = Process(MemoryStore())
    process.run(lost("etcd-0"), 100, 200, [ef.Wipe()])
    assert process.store.records == {}


def test_a_fault_of_its_own_ends_notifications_and_nothing_else(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def fail(*_: object) -> None:
        raise RuntimeError("a fault")

    process = Process(MemoryStore())
    monkeypatch.setattr(looks, "by_subject", fail)
    assert process.run(lost("etcd-0"), 100, 200) == ()


def test_what_waits_too_long_makes_room_in_pairs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MOST_WAITING", 6)
    process = Process(MemoryStore())
    for start in range(0, 10_000, 200):
        process.run(lost("etcd-0"), start, start + 100)
        process.run(lost(), start + 100, start + 200)
    by_key: dict[str, list[Status | None]] = {}
    for message in process.waiting:
        by_key.setdefault(message.key, []).append(message.status)
    assert 6 <= len(process.waiting) <= 8
    assert all(told == [Status.FIRING, Status.RESOLVED] for told in by_key.values())


def test_a_route_that_is_gone_is_forgotten() -> None:
    records = MemoryStore()
    Process(records).run(lost("etcd-0"), 100, 200)
    Process(records, replace(EVERYTHING, name="new")).run(lost(), 200, 202)
    assert records.records == {}


def test_a_damaged_record_keeps_nobody_from_starting() -> None:
    records = MemoryStore()
    records.commit([("incidents/a", {"id": 1}), ("notifications/b", {})])
    assert Process(records).run(lost(), 100, 200) == ()
    assert records.records == {}


# -- sent to a real server --------------------------------------------------------------------


class Receiver:
    """A server that notifications are sent to, by a sender of its own."""

    def __init__(self, server: WebServer, folder: Path) -> None:
        self.server = server
        file = folder / "notify.yml"
        file.write_text(json.dumps({"routes": {"hook": {"webhook": server.url}}}))
        self.sender = Sender(*open_routes(file, "db"))
        self.arrived: list[str] = []
        self.news = threading.Condition()
        self.sender.start(self._arrived)

    def _arrived(self, id_: str) -> None:
        with self.news:
            self.arrived.append(id_)
            self.news.notify()

    def wait_for(self, *ids: str) -> None:
        with self.news:
            assert self.news.wait_for(lambda: self.arrived == list(ids), 10), self.arrived

    def asked(self) -> list[Mapping[str, Any]]:
        return [json.loads(each.body) for each in self.server.asked]


def message(number: int, **changes: Any) -> Notification:
    return replace(
        Notification(
            *(f"id-{number}", number, "hook", "key", Kind.FAILURE, Status.FIRING, 5.0),
            *("etcd-0 of db is down", "why", ("db",), ("etcd-0",)),
        ),
        **changes,
    )


def wait_until(true: Callable[[], bool]) -> None:
    done = threading.Event()
    for _ in range(500):
        if true():
            return
        done.wait(0.02)
    raise AssertionError("not within 10 s")


def test_a_server_that_fails_and_comes_back_gets_all_in_order(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sending, "FIRST_RETRY_SECONDS", 0.01)
    with answering() as server:
        receiver = Receiver(server, tmp_path)
        server.status = 503
        receiver.sender.send([message(1), message(2)])
        wait_until(lambda: len(server.asked) >= 3)
        assert receiver.arrived == []
        server.status = 204
        receiver.wait_for("id-1", "id-2")
        receiver.sender.send([message(2), message(3)])  # the second is not known to be there yet
        receiver.wait_for("id-1", "id-2", "id-3")
        receiver.sender.stop()
        ids = [each["id"] for each in receiver.asked()]
        assert ids[:3] == ["id-1"] * 3
        assert list(dict.fromkeys(ids)) == ["id-1", "id-2", "id-3"]
        assert ids.count("id-2") == 1


def test_a_message_that_is_refused_holds_up_no_other(tmp_path: Path) -> None:
    with answering() as server:
        receiver = Receiver(server, tmp_path)
        server.status = 422
        receiver.sender.send([message(1)])
        receiver.wait_for("id-1")
        assert len(server.asked) == 1
        receiver.sender.stop()


def test_with_many_services_a_command_names_its_service():
    view = replace(
        framework(lost("etcd-0")), hosted={SERVICE.name: Hosted(SERVICE.name, "", {}, {})}
    )
    (told,) = Process(MemoryStore()).run(view, 0, 70)
    assert told.text.count("`holdfast ") == told.text.count("`holdfast -s team/etcd.prod ") > 0
