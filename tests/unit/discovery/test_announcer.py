"""`on-change`: other systems are told each new list of addresses."""

import json
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from holdfast.core.instances.replace import RESTARTED_BY_OPERATOR
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.discovery import announcer
from holdfast.discovery.announcer import Announcer
from holdfast.discovery.leader_watch import NO_LEADERS
from holdfast.service.extra_model import EndpointSpec, RoleCheck
from tests.unit.api.pictures import SERVICE, pod, task, well
from tests.unit.service.admission.allowing import allowing


class World:
    """A service whose endpoint has a command; `view` changes."""

    def __init__(self, command: str) -> None:
        endpoint = EndpointSpec("web", pod="etcd", port="client", on_change=command)
        self.view: View = replace(
            well(),
            service=replace(SERVICE, endpoints=(endpoint,)),
            admission_policy=allowing(command),
        )
        self.announcer = Announcer(lambda: {"db": self.view}, NO_LEADERS)

    def now(self, **pods: Pod) -> None:
        self.view = replace(self.view, pods={n.replace("_", "-"): each for n, each in pods.items()})

    def until(self, true: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 20
        while not true():
            assert time.monotonic() < deadline
            self.announcer.look()
            time.sleep(0.01)


@pytest.fixture
def told(tmp_path: Path) -> Path:
    (tmp_path / "told").touch()
    return tmp_path / "told"


@pytest.fixture
def worlds() -> Iterator[list[World]]:
    made: list[World] = []
    yield made
    for world in made:
        world.announcer.stop()


def test_each_new_list_is_told_once(told: Path, worlds: list[World]) -> None:
    worlds.append(world := World(f'echo "$FRAMEWORK_NAME $ENDPOINT $ADDRESSES" >> {told}'))
    first = "db web 10.0.0.1:2379,10.0.0.2:2379\n"
    world.until(lambda: told.read_text() == first)
    world.now(etcd_0=pod(0, task(stop_cause=RESTARTED_BY_OPERATOR)), etcd_1=pod(1))
    second = f"{first}db web 10.0.0.2:2379\n"
    world.until(lambda: told.read_text() == second)
    world.now(etcd_0=pod(0), etcd_1=pod(1))
    world.until(lambda: told.read_text() == second + first)


def test_a_command_that_fails_runs_again(
    told: Path, worlds: list[World], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(announcer, "RETRY_SECONDS", 0.01)
    worlds.append(world := World(f"cat >> {told}; echo >> {told}; test $(wc -l < {told}) -ge 3"))
    world.until(lambda: told.read_text().count("\n") == 3)
    lines = [json.loads(line) for line in told.read_text().splitlines()]
    addresses = {"etcd-0": "10.0.0.1:2379", "etcd-1": "10.0.0.2:2379"}
    assert lines == [{"service": "db", "endpoint": "web", "addresses": addresses}] * 3


def test_a_command_waits_for_its_permission(told: Path, worlds: list[World]) -> None:
    worlds.append(world := World(f"echo allowed >> {told}"))
    (allowed,) = world.view.service.endpoints
    waiting = replace(allowed, name="other", on_change=f"echo waiting >> {told}")
    world.view = replace(world.view, service=replace(SERVICE, endpoints=(waiting, allowed)))
    world.until(lambda: told.read_text() == "allowed\n")
    world.view = replace(
        world.view, admission_policy=allowing(allowed.on_change, waiting.on_change)
    )
    world.until(lambda: told.read_text() == "allowed\nwaiting\n")


def test_nothing_is_told_before_the_leader_is_known(told: Path, worlds: list[World]) -> None:
    worlds.append(world := World(f"echo >> {told}"))
    (endpoint,) = world.view.service.endpoints
    follows = replace(endpoint, role=RoleCheck("http://a/"))
    other = replace(endpoint, name="other", on_change=f"echo other >> {told}")
    world.view = replace(
        world.view,
        service=replace(SERVICE, endpoints=(follows, other)),
        admission_policy=allowing(endpoint.on_change, other.on_change),
    )
    world.until(lambda: told.read_text() == "other\n")


def test_the_log_has_no_login_from_the_output(worlds):
    worlds.append(world := World("echo cannot reach https://ann:hunter2@lb.example/; false"))
    with capture_logs() as logged:
        world.until(lambda: any("lb.example" in str(line) for line in logged))
    assert "hunter2" not in str(logged)


@pytest.mark.parametrize("command", ["sleep 9 >/dev/null 2>&1 &", "true | cat"])
def test_the_log_says_that_a_process_in_the_background_was_killed(command, worlds):
    worlds.append(world := World(command))
    with capture_logs() as logs:
        world.until(lambda: "told the addresses" in str(logs))
    assert ("was killed" in str(logs)) == command.endswith("&")


def test_instances_are_listed_only_after_a_change(
    worlds: list[World], monkeypatch: pytest.MonkeyPatch
) -> None:
    listed: list[object] = []
    monkeypatch.setattr(announcer, "serving", lambda *asked: listed.append(asked) or ())
    worlds.append(world := World("true"))
    with capture_logs() as logs:
        world.until(lambda: bool(logs))
    for at in range(3):
        world.view = replace(world.view, taken_at=float(at))
        world.announcer.look()
    assert len(listed) == 1
    world.now(etcd_0=pod(0))
    world.until(lambda: len(listed) == 2)
