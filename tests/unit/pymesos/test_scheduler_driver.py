"""The scheduler's driver against a scripted master: what hurt users of the original."""

import socket
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from holdfast.pymesos import MesosSchedulerDriver, Scheduler
from tests.unit.mesos.fake_master import Exchange, FakeMaster
from tests.unit.mesos.recorder import until

AGENT = {"value": "a-1"}
STATUS = {"agent_id": AGENT, "task_id": {"value": "t-1"}, "state": "TASK_RUNNING", "uuid": "dTE="}


class Told(Scheduler):
    """Keeps what it is told; `act` is called with each, and may raise."""

    def __init__(self) -> None:
        self.heard: list[tuple[Any, ...]] = []
        self.act: Callable[[str], None] = lambda callback: None

    def _hear(self, callback: str, *details: Any) -> None:
        self.heard.append((callback, *details))
        self.act(callback)

    def registered(self, driver: Any, frameworkId: Any, masterInfo: Any) -> None:
        self._hear("registered", frameworkId["value"])

    def reregistered(self, driver: Any, masterInfo: Any) -> None:
        self._hear("reregistered")

    def disconnected(self, driver: Any) -> None:
        self._hear("disconnected")

    def processHeartBeat(self, driver: Any) -> None:
        self._hear("heartbeat")

    def statusUpdate(self, driver: Any, status: Any) -> None:
        self._hear("status", status["state"])

    def operationStatusUpdate(self, driver: Any, status: Any) -> None:
        self._hear("operation")

    def error(self, driver: Any, message: str) -> None:
        self._hear("error", message, driver.aborted)


class Master(FakeMaster):
    """Sends these events to whoever subscribes, and keeps the stream open."""

    def __init__(self) -> None:
        super().__init__()
        self.events: list[dict[str, Any]] = []
        self.subscribe = self._play

    def _play(self, exchange: Exchange) -> None:
        exchange.begin_stream()
        exchange.subscribed()
        for event in self.events:
            exchange.event(event)
        self.hold.wait()

    @property
    def called(self) -> list[str]:
        return [message["type"] for message in self.calls.queue]


@pytest.fixture
def master() -> Iterator[Master]:
    fake = Master()
    yield fake
    fake.close()


@pytest.fixture
def told() -> Told:
    return Told()


@pytest.fixture
def drive(master: Master, told: Told) -> Iterator[Callable[..., MesosSchedulerDriver]]:
    started: list[MesosSchedulerDriver] = []

    def start(**options: Any) -> MesosSchedulerDriver:
        framework = {"user": "root", "name": "old", **options.pop("framework", {})}
        started.append(MesosSchedulerDriver(told, framework, master.address, **options))
        started[-1].start()
        return started[-1]

    yield start
    for driver in started:
        driver.abort()


Drive = Callable[..., MesosSchedulerDriver]


def update(**fields: Any) -> dict[str, Any]:
    return {"type": "UPDATE", "update": {"status": {**STATUS, **fields}}}


def test_a_callback_that_raises_stops_the_driver_and_no_task(
    master: Master, told: Told, drive: Drive
) -> None:
    master.events = [update(), update(state="TASK_FAILED")]

    def fail(callback: str) -> None:
        if callback == "status":
            raise KeyError("a bug of the framework")

    told.act = fail
    driver = drive()
    with pytest.raises(KeyError, match="a bug of the framework"):
        driver.join()
    assert driver.aborted
    assert [call[0] for call in told.heard] == ["registered", "status", "disconnected"]
    assert master.called == []  # neither TEARDOWN nor an acknowledgement of what was not handled


@pytest.mark.parametrize(
    ("options", "stop", "torn_down"),
    [
        ({}, lambda driver: driver.stop(), True),
        ({}, lambda driver: driver.stop(failover=True), False),
        ({"failover": True}, lambda driver: driver.stop(), False),
        ({"failover": True}, lambda driver: driver.stop(failover=False), True),
        ({}, lambda driver: driver.abort(), False),
    ],
)
def test_only_stop_ends_a_framework(
    master: Master,
    told: Told,
    drive: Drive,
    options: dict[str, bool],
    stop: Callable[[MesosSchedulerDriver], None],
    torn_down: bool,
) -> None:
    driver = drive(**options)
    until(lambda: told.heard)
    stop(driver)
    driver.join()
    assert told.heard == [("registered", "f-1"), ("disconnected",)]
    assert master.called == ["TEARDOWN"] * torn_down
    assert driver.framework_id == (None if torn_down else "f-1")


def test_a_framework_that_was_taken_over_does_not_take_itself_back(
    master: Master, told: Told, drive: Drive
) -> None:
    master.events = [{"type": "ERROR", "error": {"message": "Framework failed over"}}]
    driver = drive()
    driver.join()
    assert told.heard[-1] == ("error", "Framework failed over", True)
    assert len(master.subscriptions) == 1
    assert master.called == []


def test_a_slow_callback_loses_no_event(master: Master, told: Told, drive: Drive) -> None:
    goes_on = threading.Event()
    told.act = lambda callback: None if callback != "registered" else _wait(goes_on)
    master.events = [update(state=f"TASK_{number}") for number in range(500)]
    master.events.append({"type": "HEARTBEAT"})
    drive()
    until(lambda: told.heard)
    goes_on.set()
    until(lambda: ("heartbeat",) in told.heard, 120)  # after 500 requests
    assert [call[1] for call in told.heard[1:-1]] == [f"TASK_{number}" for number in range(500)]
    assert master.called == ["ACKNOWLEDGE"] * 500


def _wait(event: threading.Event) -> None:
    assert event.wait(10)


def test_the_status_of_an_operation_is_acknowledged(
    master: Master, told: Told, drive: Drive
) -> None:
    status = {"operation_id": {"value": "o"}, "agent_id": AGENT, "uuid": {"value": "dTE="}}
    event = {"type": "UPDATE_OPERATION_STATUS", "update_operation_status": {"status": status}}
    master.events = [event]
    drive()
    call = master.calls.get(timeout=10)
    assert call["acknowledge_operation_status"] == {**status, "uuid": "dTE="}


def test_without_implicit_acknowledgements_there_is_none(
    master: Master, told: Told, drive: Drive
) -> None:
    master.events = [update()]
    driver = drive(implicit_acknowledgements=False)
    until(lambda: ("status", "TASK_RUNNING") in told.heard)
    assert master.called == []
    driver.acknowledgeStatusUpdate(STATUS)
    fields = {name: STATUS[name] for name in ("agent_id", "task_id", "uuid")}
    assert master.calls.get(timeout=10)["acknowledge"] == fields


def test_suppressed_roles_stay_so_when_a_master_is_new(
    master: Master, told: Told, drive: Drive
) -> None:
    ends = threading.Event()

    def once(exchange: Exchange) -> None:
        exchange.begin_stream()
        exchange.subscribed()
        (master.hold if len(master.subscriptions) > 1 else ends).wait()
        exchange.close()

    master.subscribe = once
    driver = drive(framework={"roles": ["a", "b"]})
    until(lambda: told.heard)
    driver.suppressOffers()
    driver.reviveOffers(["b"])
    assert [call.get("revive") for call in master.calls.queue] == [None, {"roles": ["b"]}]
    ends.set()
    until(lambda: ("reregistered",) in told.heard)
    assert master.subscriptions[1]["subscribe"]["suppressed_roles"] == ["a"]
    assert master.subscriptions[1]["framework_id"] == {"value": "f-1"}


def test_what_the_master_cannot_read_raises_where_it_was_sent(
    master: Master, told: Told, drive: Drive
) -> None:
    driver = drive()
    until(lambda: told.heard)
    master.call = lambda exchange: exchange.answer(400, b"Failed to validate Call")
    with pytest.raises(RuntimeError, match="KILL: HTTP 400: Failed to validate Call"):
        driver.killTask({})
    master.call = lambda exchange: exchange.answer(503, b"away")
    driver.killTask({"value": "t-1"})  # what a master that is away misses is no fault of the caller


def test_no_master_for_too_long(told: Told, monkeypatch) -> None:
    monkeypatch.setattr("holdfast.mesos.connection._LEADER_WAIT_SECONDS", 0.05)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{closed.getsockname()[1]}"
        driver = MesosSchedulerDriver(told, {"user": "root", "name": "old"}, address, timeout=0)
        with pytest.raises(TimeoutError, match="no Mesos master for"):
            driver.run()


def test_credentials_of_the_environment(
    master: Master, drive: Drive, told: Told, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "secret").write_text("s\n")
    monkeypatch.setenv("FRAMEWORK_PRINCIPAL", "p")
    monkeypatch.setenv("HOLDFAST_PRINCIPAL_SECRET_FILE", str(tmp_path / "secret"))
    drive(framework={"principal": "toil"})
    until(lambda: told.heard)
    assert master.requests[0].headers["authorization"] == "Basic cDpz"
    assert master.subscriptions[0]["subscribe"]["framework_info"]["principal"] == "p"
