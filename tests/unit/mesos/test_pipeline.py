"""Many calls at once: each result tells the truth about its call, whatever the connection does."""

import ssl
import subprocess
import threading
from collections import Counter

import pytest

from holdfast.mesos import calls
from holdfast.mesos.access import Access
from holdfast.mesos.channel import CallChannel, CallOutcome
from holdfast.mesos.connection import SchedulerConnection
from holdfast.mesos.detector import detector_for
from tests.unit.mesos.fake_master import FakeMaster
from tests.unit.mesos.recorder import Recorder, until

INFO = calls.framework_info("db", roles=["db-role"], user="root")
SENT, REJECTED, UNKNOWN = CallOutcome.SENT, CallOutcome.REJECTED, CallOutcome.UNKNOWN
OF_MESOS = (
    b"HTTP/1.1 202 Accepted\r\nDate: Thu, 01 Jan 2026 0:00:00 GMT\r\nContent-Length: 0\r\n\r\n"
)
CHUNKED = b"HTTP/1.1 202 Accepted\r\nServer: proxy\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"


@pytest.fixture
def master():
    fake = FakeMaster()
    yield fake
    fake.close()


def accepts(count):
    return [calls.accept([str(number)], [], 1.0) for number in range(count)]


def number_of(message):
    return int(message["accept"]["offer_ids"][0]["value"])


def outcomes(master, count, access=None):
    access = access or Access()
    connection = SchedulerConnection(
        lambda: INFO, detector_for(master.url, access), Recorder(), access=access
    )
    connection.start()
    try:
        until(lambda: connection.connected)
        return [result.outcome for result in connection.call_all(accepts(count))]
    finally:
        connection.stop()


def arrived(master):
    return [number_of(master.calls.get()) for _ in range(master.calls.qsize())]


@pytest.mark.parametrize("answer", [OF_MESOS, CHUNKED])
def test_all_arrive_once_and_in_order(master, answer):
    master.call = lambda exchange: exchange.send(answer)
    assert outcomes(master, 250, Access("db", "secret")) == [SENT] * 250
    assert arrived(master) == list(range(250))
    sent = [each for each in master.requests if each.body and "accept" in each.message]
    assert {each.headers["authorization"] for each in sent} == {"Basic ZGI6c2VjcmV0"}
    assert {each.headers["mesos-stream-id"] for each in sent} == {"stream-1"}
    assert {each.message["framework_id"]["value"] for each in sent} == {"f-1"}


def test_no_call_waits_for_the_answer_to_the_one_before(master):
    def late(exchange):
        exchange.send(OF_MESOS * {0: 1, 19: 19}.get(number_of(exchange.message), 0))

    master.call = late
    assert outcomes(master, 20) == [SENT] * 20


def test_a_refusal_is_that_of_its_own_call(master):
    def refuse(exchange):
        bad = number_of(exchange.message) in (3, 11)
        exchange.answer(400, b"no" * 5000) if bad else exchange.send(OF_MESOS)

    master.call = refuse
    assert outcomes(master, 20) == [REJECTED if n in (3, 11) else SENT for n in range(20)]
    assert arrived(master) == list(range(20))


def test_a_launch_without_an_answer_is_in_doubt_and_never_sent_again(master):
    def cut(exchange):
        exchange.close() if number_of(exchange.message) == 5 else exchange.send(OF_MESOS)

    master.call = cut
    found = outcomes(master, 130)
    assert found[1:101] == [UNKNOWN] * 100
    assert found[101:] == [SENT] * 29
    counts = Counter(arrived(master))
    assert set(counts.values()) == {1}
    assert all(number in counts for number, outcome in enumerate(found) if outcome is SENT)


@pytest.mark.parametrize("most", [1, 7])
def test_what_a_proxy_has_not_taken_before_it_closed_is_sent_again(master, most):
    taken, by_connection = [], Counter()

    def proxy(exchange):
        by_connection[exchange.connection] += 1
        if by_connection[exchange.connection] <= most:
            taken.append(number_of(exchange.message))
            is_last = by_connection[exchange.connection] == most
            exchange.answer(202, Connection="close" if is_last else "keep-alive")

    master.call = proxy
    assert outcomes(master, 40) == [SENT] * 40
    assert taken == list(range(40))


def test_one_lost_call_leaves_all_in_doubt_after_one_time_limit(master):
    channel, url = CallChannel(Access(), answer_timeout=0.5), f"{master.url}/api/v1/scheduler"
    assert [each.outcome for each in channel.send_all(url, "s", accepts(9))] == [SENT]
    master.call = lambda exchange: number_of(exchange.message) != 3 and exchange.answer(202)
    assert [each.outcome for each in channel.send_all(url, "s", accepts(9))] == [UNKNOWN] * 9


def test_nothing_is_in_doubt_if_nobody_listens():
    assert CallChannel(Access()).send_all("http://127.0.0.1:1/", "s", accepts(9)) == []


def test_calls_without_a_valid_login_are_left_to_be_sent_with_a_new_one(master):
    channel, url = CallChannel(Access()), f"{master.url}/api/v1/scheduler"
    channel.send_all(url, "s", accepts(1))
    master.call = lambda exchange: exchange.answer(202 if number_of(exchange.message) < 2 else 401)
    assert [each.outcome for each in channel.send_all(url, "s", accepts(9))] == [SENT] * 2


def test_the_certificate_of_the_master_is_checked(tmp_path):
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
    command += ["-nodes", "-days", "2", "-subj", "/CN=127.0.0.1", "-keyout", "key.pem"]
    command += ["-addext", "subjectAltName=IP:127.0.0.1", "-out", "cert.pem"]
    subprocess.run(command, cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "cert.pem", tmp_path / "key.pem")
    master = FakeMaster(context)
    trusting = Access(verify=str(tmp_path / "cert.pem"))
    try:
        assert CallChannel(Access()).send_all(master.url, "s", accepts(9)) == []
        by_name = master.url.replace("127.0.0.1", "localhost")
        assert CallChannel(trusting).send_all(by_name, "s", accepts(9)) == []
        assert master.calls.empty()
        channel = CallChannel(trusting)
        assert [len(channel.send_all(master.url, "s", accepts(9))) for _ in range(2)] == [1, 9]
    finally:
        master.close()


def test_a_scheduler_with_a_backlog_learns_that_another_has_taken_over(master):
    def taken_over(exchange):
        exchange.begin_stream()
        exchange.subscribed()
        for number in range(300):
            exchange.event({"type": "RESCIND", "rescind": {"offer_id": {"value": str(number)}}})
        exchange.event({"type": "ERROR", "error": {"message": "Framework failed over"}})

    class Busy(Recorder):
        def rescinded(self, offer_id):
            reads.set()
            assert steps.wait(30)

    reads, steps, heard = threading.Event(), threading.Event(), Busy()
    master.subscribe = taken_over
    master.call = lambda exchange: exchange.answer(400, b"The stream ID didn't match")
    connection = SchedulerConnection(lambda: INFO, detector_for(master.url), heard)
    connection.start()
    try:
        assert reads.wait(30)
        assert connection.call(calls.revive()).stale
        steps.set()
        until(lambda: heard.of("failed_over"))
    finally:
        connection.stop()
    assert len(master.subscriptions) == 1
