"""Whether a scheduler without records of its framework subscribes."""

from threading import Event
from typing import Any

import pytest

from holdfast.core.framework.config import Framework
from holdfast.daemon import first_start
from holdfast.daemon.first_start import FirstStart, await_presence
from holdfast.engine.exit import EXIT_ALREADY_THERE, EXIT_REFUSED_BY_MASTER, Fatal
from holdfast.mesos.access import Access
from holdfast.mesos.inventory import NoInventory
from holdfast.mesos.messages import FrameworkSeen, MasterInfo, Presence
from holdfast.mesos.presence import with_unreachable

NOTHING = Presence((), (), (), ())
LIVING = Presence((FrameworkSeen("f1", "db", True, False, True),), (), (), ())
HIDING = Presence((), (), (), ("frameworks (view_frameworks)",))


class Waits(Event):
    """Time passes at once; how much is noted."""

    def __init__(self) -> None:
        super().__init__()
        self.seconds: list[float] = []

    def wait(self, timeout: float | None = None) -> bool:
        self.seconds.append(timeout or 0.0)
        return self.is_set()


class Detector:
    def detect(self, previous: object, timeout: float) -> MasterInfo:
        return MasterInfo("m", "http://master:5050")

    def watch(self, changed: object) -> None: ...

    def close(self) -> None: ...


def start(
    monkeypatch: pytest.MonkeyPatch, *answers: Presence | Exception, **more: Any
) -> list[float]:
    """How long it waited, with the master answering so."""
    told = iter(answers)

    def ask(access: Access, url: str) -> Presence:
        answer = next(told)
        if isinstance(answer, Exception):
            raise answer
        return answer

    monkeypatch.setattr(first_start, "ask_presence", ask)
    given: dict[str, Any] = {"begun": False, "zookeeper": "zk:2181", "ignored": ()} | more
    waits = Waits()
    framework = Framework("db", "root", "db-principal", "zk:2181")
    await_presence(FirstStart(framework, "db", **given), Access(), Detector(), waits)
    assert next(told, None) is None
    return waits.seconds


def test_it_goes_on_at_once_where_nothing_is(monkeypatch: pytest.MonkeyPatch) -> None:
    assert start(monkeypatch, NOTHING) == []


def test_it_asks_again_until_the_master_knows_all(monkeypatch: pytest.MonkeyPatch) -> None:
    silent = Presence((), (), ("host-1",), ())
    new = Presence((), (), (), (), took_over=3.0)
    busy = NoInventory("HTTP 503", 503)
    waited = start(monkeypatch, busy, silent, new, HIDING, NOTHING)
    assert waited == sorted(waited), "ever longer"


@pytest.mark.parametrize(
    ("answers", "code", "named"),
    [
        ([LIVING], EXIT_ALREADY_THERE, "--ignore-framework f1"),
        ([Presence((), (), ("host-1",), ()), LIVING], EXIT_ALREADY_THERE, "f1"),
        ([HIDING] * first_start.LOOKS, EXIT_ALREADY_THERE, "--ignore-framework unseen"),
        ([NoInventory("HTTP 401", 401)], EXIT_REFUSED_BY_MASTER, "--ignore-framework unseen"),
    ],
)
def test_it_ends_and_says_what_to_type(
    monkeypatch: pytest.MonkeyPatch, answers: list[Any], code: int, named: str
) -> None:
    with pytest.raises(Fatal, match=named) as ended:
        start(monkeypatch, *answers)
    assert ended.value.code == code


def test_what_is_named_is_let_through_and_nothing_else(monkeypatch: pytest.MonkeyPatch) -> None:
    start(monkeypatch, LIVING, ignored=("f1",))
    start(monkeypatch, HIDING, ignored=("unseen",))
    for ignored in ("f2", "unseen"):
        with pytest.raises(Fatal):
            start(monkeypatch, LIVING, ignored=(ignored,))
    with pytest.raises(Fatal):
        start(monkeypatch, *[HIDING] * first_start.LOOKS, ignored=("f1",))


def test_what_lives_is_not_called_uninstalled(monkeypatch: pytest.MonkeyPatch) -> None:
    start(monkeypatch, HIDING, uninstalls=True)
    with pytest.raises(Fatal, match="was not uninstalled"):
        start(monkeypatch, LIVING, uninstalls=True, ignored=("f1",))


def test_tasks_on_unreachable_agents_are_not_called_uninstalled(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    idle = Presence((FrameworkSeen("f1", "db", False, False, False),), (), (), ())
    away = with_unreachable(idle, {"unreachable_tasks": [{"framework_id": {"value": "f1"}}]})
    with pytest.raises(Fatal, match="tasks on unreachable agents"):
        start(monkeypatch, away, uninstalls=True)


def test_an_abandoned_framework_is_no_obstacle_to_the_end_of_an_uninstall(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Mesos gave it to a scheduler that died before it could store the id."""
    left = Presence((FrameworkSeen("f1", "db", False, False, False),), (), (), ())
    start(monkeypatch, left, uninstalls=True)
    with pytest.raises(Fatal, match="--ignore-framework f1"):
        start(monkeypatch, left)
    led = Presence((FrameworkSeen("f1", "db", True, False, False),), (), (), ())
    with pytest.raises(Fatal, match="was not uninstalled"):
        start(monkeypatch, led, uninstalls=True)
