"""The backups that a new service begins with."""

from dataclasses import replace

import pytest

from holdfast.backup.choice import CannotRestore, first_sources
from holdfast.backup.restic import Backup, Found
from holdfast.core.records.pods import BackupSource
from holdfast.service.model import ServiceSpec
from tests.unit.service.definitions import model

NOW = 1700100000.0
SVC_YML = """\
name: copy
pods:
  db:
    count: 2
    tasks: {server: {goal: RUNNING, cmd: serve, cpus: 1, memory: 32}}
backups:
  nightly:
    {pod: db, to: archive, command: dump, restore: load $RESTORE_TIME, new-identity: rename}
"""
FIRST = Backup("00000001", "nightly", "db-0", 1700000000.0, "archive")


def run(number: int) -> list[Backup]:
    """Return the backups of one day, of each instance one, the second a few minutes later."""
    first = replace(FIRST, at=FIRST.at - number * 86400, run=9 - number)
    return [
        replace(first, id=f"{number}{index}", instance=f"db-{index}", at=first.at + index * 300)
        for index in range(2)
    ]


def choose(
    given: str, service: ServiceSpec, *backups: Backup, time: str = ""
) -> dict[str, BackupSource]:
    asked = []

    def find(spec: ServiceSpec, made_by: str) -> Found:
        asked.append((spec, made_by))
        return Found(tuple(sorted(backups, key=lambda each: -each.at)), {"second": "no answer"})

    found = first_sources(service, given, time, find, NOW)
    assert asked == [(service, given.rpartition("/")[0])]
    return found


def test_instances_with_data_of_their_own_begin_with_backups_of_one_run() -> None:
    backups = [*run(0), *run(1), *run(2)]
    for chosen in ("10", "11"):
        assert choose(f"/team/db/{chosen}", model(SVC_YML), *backups) == {
            "db-0": BackupSource("nightly", "10", service="/team/db"),
            "db-1": BackupSource("nightly", "11", service="/team/db"),
        }


def chosen_with(given: str, *backups: Backup) -> list[str]:
    return [source.snapshot for source in choose(given, model(SVC_YML), *backups).values()]


def test_a_run_right_after_the_damage_is_not_mixed_with_the_one_before() -> None:
    good = run(0)
    damaged = [replace(each, id=f"x{each.id}", at=each.at + 310, run=10) for each in good]
    assert chosen_with("01", *good, *damaged) == ["00", "01"]
    assert chosen_with("x00", *good, *damaged) == ["x00", "x01"]


def test_an_instance_that_missed_the_run_gets_an_earlier_backup_and_never_a_later_one() -> None:
    only_first, _ = run(1)
    assert chosen_with("10", *run(0), only_first, *run(5)) == ["10", "51"]
    with pytest.raises(CannotRestore, match=r"db-1 has no backup of the same run .* first is 01"):
        chosen_with("10", *run(0), only_first)


def test_a_run_of_the_same_number_under_other_records_is_another_run() -> None:
    only_first, _ = run(2)
    much_later = [replace(each, run=only_first.run) for each in run(0)]
    assert chosen_with("20", *much_later, *run(1), only_first, *run(3)) == ["20", "31"]


def test_one_that_backs_up_for_all_begins_with_it_and_fills_the_others() -> None:
    text = SVC_YML.replace("count: 2", "count: 2\n    min-serving-copies: 1")
    each_its_own = choose("db/01", model(text), *run(0))
    assert [source.snapshot for source in each_its_own.values()] == ["00", "01"]
    service = model(text.replace("{pod: db", "{pod: db, member: is-standby"))
    source = BackupSource("nightly", "01", instance="db-1", service="db")
    assert choose("db/01", service, *run(0)) == {"db-0": source}


def test_a_service_that_was_lost_begins_with_its_own_backup() -> None:
    service = model(SVC_YML.replace(", new-identity: rename", ""))
    assert choose("00", service, *run(0))["db-0"] == BackupSource("nightly", "00")


def test_the_point_in_time_holds_for_all() -> None:
    found = choose("db/00", model(SVC_YML), *run(0), time="2023-11-15T00:00:00Z")
    assert {source.time for source in found.values()} == {"2023-11-15T00:00:00+00:00"}


@pytest.mark.parametrize(
    ("given", "svc_yml", "why"),
    [
        ("copy/00", SVC_YML, "needs another name"),
        ("/copy/00", SVC_YML, "needs another name"),
        ("db/77", SVC_YML, "The latest are 0"),
        ("db/77", SVC_YML, "Repository second: no answer"),
        ("db/00", SVC_YML.replace(", new-identity: rename", ""), "has no `new-identity`"),
        ("db/00", SVC_YML.replace("count: 2", "count: 3"), "db-2 has no backup"),
    ],
)
def test_it_never_begins_empty_or_as_the_original(given: str, svc_yml: str, why: str) -> None:
    with pytest.raises(CannotRestore, match=why):
        choose_any(given, model(svc_yml))


def choose_any(given: str, service: ServiceSpec) -> None:
    found = Found(tuple(run(0)), {"second": "no answer"})
    first_sources(service, given, "", lambda *_: found, NOW)
