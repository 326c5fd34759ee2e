"""A flood from the master comes in short steps, in its order, and holds no command up."""

import threading

from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.engine.inbox import MAX_WEIGHT_PER_STEP, Inbox
from holdfast_executor.contract.report import Report
from tests.unit.mesos.recorder import until

FLOOD = [ev.OfferRescinded(str(number)) for number in range(MAX_WEIGHT_PER_STEP * 5 + 3)]


def flooding(deliver, items):
    reader = threading.Thread(target=lambda: [deliver(each) for each in items], daemon=True)
    reader.start()
    return reader


def test_nothing_is_lost_and_no_step_has_more_than_its_share():
    inbox, taken = Inbox(), []
    flooding(inbox.from_master, FLOOD)
    while len(taken) < len(FLOOD):
        batch = inbox.take(30)
        assert 0 < len(batch) <= MAX_WEIGHT_PER_STEP
        taken += batch
    assert taken == FLOOD


def test_a_command_is_in_the_next_step():
    inbox, command = Inbox(), od.RestartPod("db-0")
    reader = flooding(inbox.from_master, FLOOD)
    until(lambda: inbox._is_full)
    inbox.post(command)
    assert inbox.take(0) == [*FLOOD[:MAX_WEIGHT_PER_STEP], command]
    inbox.close()
    reader.join(30)
    assert not reader.is_alive()


def test_many_reports_begin_a_step():
    inbox = Inbox()
    reader = flooding(inbox.reported, [Report()] * MAX_WEIGHT_PER_STEP)
    assert inbox.take(600) == []
    assert len(inbox.take_reports()) == MAX_WEIGHT_PER_STEP
    reader.join(30)
    assert not reader.is_alive()


def test_thousands_of_offers_have_a_step_of_their_own():
    inbox, offers = Inbox(), ev.OffersReceived((None,) * 5_000)
    flooding(inbox.from_master, [FLOOD[0], offers, FLOOD[1]])
    until(lambda: inbox._is_full)
    assert [inbox.take(30) for _ in range(3)] == [FLOOD[:1], [offers], FLOOD[1:2]]
