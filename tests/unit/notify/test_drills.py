"""Notifications during a drill: its failures are marked and sent at once, and real ones are not."""

import threading
from dataclasses import replace

import pytest

from holdfast.core.events import DrillNotificationAccepted
from holdfast.core.records.drills import DrillExecutor, DrillPhase, DrillRun
from holdfast.core.view import MesosLink
from holdfast.notify.failures import Refused
from holdfast.notify.message import NOTIFICATION, Kind, Status, rehearsal
from holdfast.notify.routes import Route, Routes, Target
from holdfast.notify.sender import Sender
from holdfast.notify.targets import cloud_event
from holdfast.service.model import DrillSpec, Fault
from holdfast.state.memory import MemoryStore
from tests.unit.notify.test_notifier import Process, lost


def drill(id_="d1", fault=Fault.POWER_CUT, target="etcd-0", **changes):
    places = (DrillExecutor(target, "host-1", "agent", "executor", ()),) if target else ()
    spec = DrillSpec(fault, fault, "etcd", 60, 600)
    run = DrillRun(id_, spec, "ann", "", 90.0, "c", number=1, targets=places)
    return replace(run, **{"phase": DrillPhase.FAULT, "ordered_at": 99.0, **changes})


ENDED = drill(phase=DrillPhase.ENDED)


def taken(process, view, start, end):
    """What is sent in that time, and arrives."""
    told = []
    for now in range(start, end):
        told += [each for each in process.run(view, now, now + 1) if each not in process.sent]
        process.sent += told
        process.arrived()
    return told


def test_a_failure_of_the_drill_is_told_at_once_and_resolved_when_it_ends():
    process = Process(MemoryStore())
    (told,) = taken(process, lost("etcd-0", drill_runs=[drill()]), 100, 101)
    assert (told.drill, told.status, told.instances) == ("d1", Status.FIRING, ("etcd-0",))
    assert told.title.startswith("[DRILL] etcd-0 of ")
    assert told.text.startswith("This is the drill power-cut of ")
    assert "Nobody has to act" in told.text.splitlines()[0]
    assert cloud_event(told, "db")["data"]["drill"] == "d1"
    assert process.posted == [DrillNotificationAccepted("d1", "all")]
    assert not taken(process, lost(drill_runs=[drill()]), 101, 200)
    (over,) = taken(process, lost(drill_runs=[ENDED]), 200, 400)
    assert (over.drill, over.key, over.status, over.at) == ("d1", told.key, Status.RESOLVED, 200)
    assert over.title.startswith("[DRILL] Resolved: ")
    assert (len(set(process.posted)), process.store.records) == (1, {})


def test_another_instance_waits_as_usual_and_has_its_own_incident():
    process = Process(MemoryStore())
    marked, real = taken(process, lost("etcd-0", "etcd-1", drill_runs=[drill()]), 100, 200)
    assert (marked.at, marked.drill, marked.instances) == (100, "d1", ("etcd-0",))
    assert (real.at, real.drill, "etcd-1" in real.instances) == (160, "", True)
    assert "DRILL" not in real.title
    assert real.key != marked.key


def test_what_is_still_wrong_afterwards_is_a_real_failure():
    process = Process(MemoryStore())
    (told,) = taken(process, lost("etcd-0", drill_runs=[drill()]), 100, 200)
    over, real = taken(process, lost("etcd-0", drill_runs=[ENDED]), 200, 300)
    assert (over.key, over.status) == (told.key, Status.RESOLVED)
    assert "not all is well: etcd-0" in over.text
    assert (real.at, real.drill, real.status) == (260, "", Status.FIRING)
    assert real.key != told.key


def test_each_drill_is_told_also_of_an_instance_whose_real_incident_is_open():
    process = Process(MemoryStore())
    assert len(taken(process, lost("etcd-0"), 0, 100)) == 1
    (first,) = taken(process, lost("etcd-0", drill_runs=[drill()]), 100, 101)
    over, second = taken(process, lost("etcd-0", drill_runs=[ENDED, drill("d2")]), 101, 102)
    assert [each.drill for each in (first, over, second)] == ["d1", "d1", "d2"]
    assert {each.id for each in process.posted} == {"d1", "d2"}


@pytest.mark.parametrize("run", [drill(fault=Fault.WATCH), drill(ordered_at=None), ENDED])
def test_without_a_fault_nothing_is_marked_and_no_key_is_added(run):
    process = Process(MemoryStore())
    (told,) = process.run(lost("etcd-0", drill_runs=[run]), 100, 200)
    assert told.at == 160
    assert "drill" not in {*cloud_event(told, "db")["data"], *NOTIFICATION.to_json(told)}
    assert not [record for record in process.store.load().values() if "drill" in record]


@pytest.mark.parametrize(("fault", "marks"), [(Fault.LOSE_MASTER, ["d1"]), (Fault.KILL_TASK, [])])
def test_the_master_is_lost_only_by_its_own_drill(fault, marks):
    view = lost(connected=False, drill_runs=[drill(fault=fault, target="")])
    assert [each.drill for each in Process(MemoryStore()).run(view, 100, 110)] == marks


def test_the_start_of_a_scheduler_is_no_sign_of_the_fault():
    view = lost(
        drill_runs=[drill()], mesos_link=MesosLink(100.0, reconciling=True, awaits_task_list=True)
    )
    assert not Process(MemoryStore()).run(view, 100, 110)


def test_a_successor_tells_the_core_if_that_was_not_stored():
    records, view = MemoryStore(), lost("etcd-0", drill_runs=[drill()])
    first = Process(records)
    (told,) = first.run(view, 100, 101)
    first.arrived()
    first.run(view, 101, 102)  # this step may have begun before the event was queued
    successor = Process(records)
    assert taken(successor, view, 102, 110) == [told]
    assert set(successor.posted) == {DrillNotificationAccepted("d1", "all")}
    (over,) = Process(records).run(lost(drill_runs=[ENDED]), 110, 111)
    assert (over.key, over.drill) == (told.key, "d1")


def test_a_route_for_other_events_or_services_is_not_told():
    routes = (
        Route("commands", Target.WEBHOOK, "", events=frozenset({Kind.COMMAND})),
        Route("other", Target.WEBHOOK, "", services=frozenset({"other"})),
    )
    assert not Process(MemoryStore(), *routes).run(lost("etcd-0", drill_runs=[drill()]), 100, 110)
    assert [Routes(routes).tells_failures(name) for name in ("db", "other")] == [False, True]


def test_a_notification_that_is_refused_has_told_nobody():
    def refuse(_):
        raise Refused("no")

    process, done, arrived = Process(MemoryStore()), threading.Event(), []
    (told,) = process.run(lost("etcd-0", drill_runs=[drill()]), 100, 101)
    process.notifier.dropped(told.id)
    assert not process.posted
    sender = Sender(Routes(()), {"all": refuse})
    sender.start(arrived.append, lambda _: done.set())
    sender.send(rehearsal("all", "key", 0.0)[:1])
    assert done.wait(60)
    sender.stop()
    assert not arrived
