"""A master that hangs is not taken for one that has nothing to tell."""

import threading

import pytest

from holdfast.mesos.liveness import AFTERMATH_SECONDS, Liveness, echo_in
from tests.unit.mesos.recorder import until


class Master:
    def __init__(self):
        self.now, self.answers = 100.0, threading.Event()
        self.liveness = Liveness(self.call, 15.0, lambda: self.now)
        self.stream = self.liveness.echo

    def call(self, message):
        self.answers.wait(30)
        for task in message.get("reconcile", {}).get("tasks", ()):
            self.stream(echo_in({"type": "UPDATE", "update": {"status": task}}))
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


def test_a_ping_that_is_answered_leaves_no_doubt(master):
    master.answers.set()
    master.liveness.ask(30)
    until(master.liveness._ping.answered.is_set)
    assert master.silence_after(1) == 0


def test_a_stream_that_is_stuck_is_silence_although_calls_are_taken(master):
    held = []
    master.stream = held.append
    master.answers.set()
    master.liveness.ask(0)
    until(lambda: held and master.liveness._ping.answered.is_set())
    master.liveness.echo("holdfast-ping-0")  # that of an earlier question
    assert (master.silence_after(1), master.liveness.owed()) == (1, 0)
    master.liveness.echo(held[0])
    until(lambda: master.liveness.silence() == 0)


def test_the_echo_for_an_earlier_command_does_not_let_a_later_one_pass(master):
    held = []
    master.stream = held.append
    master.answers.set()
    master.liveness.ask(0)
    until(lambda: held)
    master.liveness.ask(0)
    master.liveness.echo(held[0])
    until(lambda: held[-1] != held[0] and master.liveness._ping.answered.is_set())
    assert master.silence_after(1) == 1
    master.liveness.echo(held[-1])
    until(lambda: master.liveness.silence() == 0)


def test_a_task_of_a_service_with_such_a_name_is_no_echo():
    status = {"task_id": {"value": "holdfast-ping-1__node-0-server__1"}}
    assert echo_in({"type": "UPDATE", "update": {"status": status}}) is None


def test_a_ping_without_an_answer_is_silence(master):
    master.liveness.ask(0)
    assert master.silence_after(1) == 1
    assert not master.liveness.hangs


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
