"""A master that hangs is not taken for one that has nothing to tell."""

import threading

import pytest

from holdfast.mesos.liveness import AFTERMATH_SECONDS, Liveness
from tests.unit.mesos.recorder import until


class Master:
    def __init__(self):
        self.now, self.answers = 100.0, threading.Event()
        self.liveness = Liveness(self.call, 15.0, lambda: self.now)

    def call(self):
        self.answers.wait(30)
        return True

    def silence_after(self, seconds):
        self.now += seconds
        return self.liveness.silence()


@pytest.fixture
def master():
    made = Master()
    yield made
    made.liveness.end()
    made.answers.set()


def test_a_missed_heartbeat_is_silence_until_a_moment_after_the_next_event(master):
    master.liveness.listening()
    assert master.silence_after(16) == 0
    assert master.silence_after(10) == 6
    master.liveness.heard()
    assert master.silence_after(0) > 6
    assert master.liveness.owed() == 0
    assert master.silence_after(AFTERMATH_SECONDS) == 0
    assert master.silence_after(600) == 0, "a reader that is held up misses no heartbeat"


def test_a_ping_is_silence_until_it_is_answered(master):
    master.now += 15
    master.liveness.heartbeat()
    assert master.silence_after(1) == 1
    assert not master.liveness.hangs
    master.answers.set()
    until(lambda: master.liveness.silence() == 0)


def test_an_error_in_a_ping_is_reported_and_holds_no_call_back(monkeypatch):
    errors = []
    monkeypatch.setattr(threading, "excepthook", errors.append)
    liveness = Liveness(lambda: 1 / 0, 15.0)
    liveness.called(15, is_answered=False)
    until(lambda: errors)
    assert not liveness.hangs


def test_a_master_that_only_sends_heartbeats_is_found_out(master):
    master.liveness.heartbeat()
    assert master.silence_after(15) == 0
    master.liveness.called(0.01, is_answered=True)  # with a refusal, perhaps
    master.liveness.heartbeat()
    assert master.silence_after(15) == 15


def test_after_a_time_out_it_hangs_until_a_ping_is_answered(master):
    master.liveness.called(0.01, is_answered=False)  # a connection that broke
    assert not master.liveness.hangs
    master.liveness.called(15, is_answered=False)
    assert master.liveness.hangs
    assert master.silence_after(10) == 25
    master.answers.set()
    until(lambda: not master.liveness.hangs)
    assert master.silence_after(1) == 26
    assert master.silence_after(AFTERMATH_SECONDS) == 0
