"""The conditions of volumes follow from what executors report, and from their silence."""

import pytest

from holdfast.core import events as ev
from holdfast.core.conditions.volumes import of_volumes
from holdfast.core.evidence.history import KEPT_SECONDS, UsageHistory, UsagePoint
from holdfast.core.records.plan import PlanStatus
from holdfast_executor.contract.volume_use import VolumeState, VolumeUse
from tests.older_executors import executors_of
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import MASTER, World


class Volumes(World):
    """A deployed service; `id` is the volume of db-0, of 100 MB."""

    def __init__(self, count=1):
        super().__init__(service(count=count), agents=count)
        self.until(lambda: self.status() is PlanStatus.COMPLETE)
        self.id = self.volumes("db-0")[0].id

    def minutes(self, count, used=None, free=5000.0, **state):
        if used is not None:
            self.executors.use[self.id] = VolumeUse(used, 9000.0, free)
        self.executors.states[self.id] = VolumeState(**state)
        for _ in range(count):
            self.step(after=60)
        return self.told()

    def conditions(self):
        return list(of_volumes(self.core.view(self.now)))

    def told(self):
        return [f"{each.severity} {each.code}" for each in self.conditions()]


def test_a_healthy_volume_has_no_condition():
    world = Volumes()
    assert [world.told(), *(world.minutes(1) for _ in range(10))] == [[]] * 11


@pytest.mark.parametrize(
    ("code", "bad", "between", "good"),
    [
        ("volume-filling", {"used": 91}, {"used": 87}, {"used": 84}),
        ("disk-filling", *({"used": 1, "free": free} for free in (400, 500, 700))),
        ("inodes-low", *({"inodes": 1000, "inodes_free": free} for free in (90, 120, 160))),
    ],
)
def test_a_shortage_holds_until_it_is_clearly_over(code, bad, between, good):
    world = Volumes()
    assert world.minutes(1, **between) == []
    assert world.minutes(1, **bad) == [f"warning {code}"]
    began = world.now
    assert world.minutes(3, **between) == [f"warning {code}"]
    assert world.conditions()[0].since == began
    assert world.minutes(1, **good) == []


@pytest.mark.parametrize(
    ("state", "code", "words"),
    [
        ({"inodes": 1000, "inodes_free": 0}, "volume-full", "0 of 1000 inodes left"),
        ({"used": 50, "free": 0.2}, "volume-full", "0 of 9000 MB left"),
        ({"fault": "no-space"}, "volume-full", "MB left, but refused a write"),
        ({"fault": "no-space", "used": 50, "free": 0.2}, "volume-full", "is full: 0 of"),
        ({"fault": "read-only"}, "volume-read-only", "is read-only"),
        ({"fault": "io-error", "error": "Input/output error"}, "volume-io-error", "Input/output"),
        ({"fault": "vanished", "error": "its folder was deleted"}, "volume-vanished", "deleted"),
        ({"fault": "of a later release"}, "volume-io-error", "gives errors"),
    ],
)
def test_a_volume_that_takes_no_writes_is_critical(state, code, words):
    world = Volumes()
    assert world.minutes(1, **state) == [f"critical {code}"]
    assert words in world.conditions()[0].text
    on_an_empty_folder = [f"critical {code}"] if code == "volume-vanished" else []
    assert world.minutes(1, used=0) == on_an_empty_folder
    assert world.minutes(1, used=0, has_files=1) == []


def test_a_shortage_names_the_deleted_files_that_du_does_not_show():
    world = Volumes()
    world.minutes(1, used=95.0, deleted=80.0)
    (found,) = world.conditions()
    assert found.text.endswith("80 MB are in deleted files that a process still holds open")


def test_a_new_scheduler_learns_when_a_fault_began():
    world = Volumes()
    world.start(service(count=1))
    world.minutes(1, fault="read-only", fault_for=7200.0)
    assert world.conditions()[0].since == world.now - 7200


def test_silence_is_a_warning_after_five_minutes():
    world = Volumes()
    world.minutes(1)
    last = world.now
    world.executors.silent.add("db-0")
    assert world.minutes(4) == []
    assert world.minutes(1) == ["warning volume-unmeasured"]
    (found,) = world.conditions()
    assert (found.since, "was not measured for 5 min" in found.text) == (last, True)
    world.step(ev.Disconnected("the master fails over"))
    world.step(ev.Subscribed("framework", MASTER))
    assert world.told() == ["info volume-unmeasured"]
    world.executors.silent.clear()
    assert world.minutes(1) == []


def test_after_the_start_of_a_scheduler_all_volumes_are_one_info():
    world = Volumes(count=3)
    world.minutes(9)
    world.executors.silent |= {"db-0", "db-1", "db-2"}
    world.start(service(count=3))
    assert [each.text for each in world.conditions()] == ["3 volumes wait to be measured"]
    assert world.minutes(4) == ["info volume-unmeasured"]
    world.executors.silent = {"db-1"}
    assert world.minutes(1) == ["warning volume-unmeasured"]
    assert world.conditions()[0].instances == ("db-1",)


def test_a_disk_that_hangs_is_an_error_and_a_count_that_rests_is_nothing():
    world = Volumes()
    assert world.minutes(1, counted_ago=20_000.0, count_due=9000.0) == []
    assert world.minutes(1, counted_ago=30_000.0, count_due=-400.0) == ["warning volume-unmeasured"]
    assert world.minutes(1, probed_ago=120.0) == []
    assert world.minutes(1, probed_ago=310.0) == ["error volume-unmeasured"]
    assert "its disk does not respond" in world.conditions()[0].text


def test_a_lost_agent_gives_its_volumes_no_condition():
    world = Volumes()
    world.lose(1)
    assert world.minutes(20) == []


def test_executors_of_earlier_releases_may_rest_for_an_hour():
    with executors_of("0.2.0"):
        world = Volumes()
    assert world.minutes(1, used=95) == ["warning volume-filling"]
    assert world.minutes(1, used=1) == []
    world.executors.silent.add("db-0")
    assert world.minutes(59) == []
    assert world.minutes(2) == ["warning volume-unmeasured"]
    with executors_of("0.1.0"):
        assert Volumes().minutes(70) == []


def test_steady_growth_beyond_half_full_is_a_trend_until_it_stops():
    world = Volumes()
    told = [world.minutes(6, used=40.0 + n) for n in range(13)]  # 10 MB an hour
    assert told == [[]] * 10 + [["warning volume-full-soon"]] * 3
    assert "full in 5 h if it keeps growing by" in world.conditions()[0].text
    told = [bool(world.minutes(5)) for _ in range(30)]
    assert told == sorted(told, reverse=True)
    assert (told[0], told[-1]) == (True, False)


def test_one_large_write_is_no_trend():
    world = Volumes()
    world.minutes(40, used=30.0)
    assert [world.minutes(5, used=80.0) for _ in range(30)] == [[]] * 30


def test_a_file_system_has_a_trend_of_its_own():
    world = Volumes()
    for step in range(8):
        world.minutes(5, used=1.0, free=3000.0 - 50 * step)
    assert "its file system on" in world.conditions()[0].text
    assert world.told() == ["warning volume-full-soon"]


def test_the_history_has_six_hours_in_less_than_a_kilobyte():
    history = UsageHistory()
    for minute in range(1000):
        history = history.with_point(UsagePoint(60.0 * minute, minute, 0.0))
    uses = list(history.used_mb_over_time())
    assert uses[-1] == (60 * 999, 999)
    assert KEPT_SECONDS - 300 <= uses[-1][0] - uses[0][0] <= KEPT_SECONDS
    assert len(history.packed) < 1000


def test_the_view_has_the_history():
    world = Volumes()
    world.minutes(1, used=7.5)
    assert world.core.view(world.now).volume_use_history[world.id][-1] == (int(world.now), 7.5)
