"""The section `drills` of svc.yml."""

import json

import pytest

from holdfast.service.changes import refusals
from holdfast.service.differences import differences
from holdfast.service.drills import schedule
from holdfast.service.drills.scenarios import KEYS_OF
from holdfast.service.encode import to_json
from holdfast.service.hosted import Hosted, files_of
from holdfast.service.load import load
from holdfast.service.model import DrillSchedule, Fault, Hits, ProbeFile
from holdfast.service.problems import ServiceError
from holdfast.service.update_preview import NOTHING, preview_update
from tests.unit.service.definitions import model, only

TASK = {"goal": "RUNNING", "cmd": "run", "cpus": 1, "memory": 32}
VOLUME = {"path": "data", "type": "ROOT", "size": 64}
PODS = {
    "db": {"count": 3, "volume": VOLUME, "tasks": {"server": TASK}},
    "web": {"count": 1, "tasks": {"a": TASK, "b": TASK}},
}
PROBE = {"pod": "db", "write": "put", "read": "get"}


def text(probe=None, **drills):
    section = {"probe": {**PROBE, **(probe or {})}, **drills}
    return json.dumps({"name": "s", "pods": PODS, "drills": section}, indent=1)


def test_a_probe_is_enough_for_all_built_in_drills():
    drills = model(text()).drills
    assert [each.fault for each in drills.scenarios] == [f for f in Fault if f is not Fault.COMMAND]
    assert {(e.pod, e.max_gap, e.max_recovery) for e in drills.scenarios} == {("db", 60, 600)}
    assert (drills.probe.task, drills.probe.timeout) == ("server", 5)
    assert (drills.schedule, drills.notification) == (None, True)
    assert KEYS_OF.keys() == set(Fault)


def test_own_drills_follow_and_one_with_a_built_in_name_takes_its_place():
    own = {
        "stop": {"fault": "command", "hits": "zone", "cmd": "a", "undo": "b", "for": "3m"},
        "fill-volume": {"percent": "99%", "volume": "data"},
        "front": {"fault": "kill-task", "target": "web-0", "task": "b", "max-gap": "2s"},
    }
    drills = model(text(scenarios=own, skip=["kill-task"], **{"max-gap": "9s"})).drills
    names = [each.name for each in drills.scenarios]
    assert (names[0], names[3], names[-2:]) == ("kill-leader", "fill-volume", ["stop", "front"])
    stop, front = drills.scenarios[-2:]
    assert (stop.hits, stop.seconds, stop.max_gap) == (Hits.ZONE, 180, 9)
    assert (front.pod, front.task, front.max_gap) == ("web", "b", 2)
    assert drills.scenario("fill-volume").percent == 99


def test_a_schedule_has_office_hours_and_mild_faults():
    found = model(text(schedule={"every": "1d", "hours": "", "timezone": ""})).drills.schedule
    mild = ("kill-task", "kill-leader", "freeze-task", "kill-executor")
    assert found == DrillSchedule(86400, (9, 15), (0, 1, 2, 3, 4), "UTC", mild)


@pytest.mark.parametrize(
    ("given", "days"),
    [("fri-mon", (0, 4, 5, 6)), ("Tue, thu", (1, 3)), (["sunday", "mon-tue"], (0, 1, 6))],
)
def test_weekdays(given, days):
    assert model(text(schedule={"every": "1h", "weekdays": given})).drills.schedule.weekdays == days


def own(**keys):
    return text(scenarios={"d": keys})


def planned(**keys):
    return text(schedule={"every": "1d", **keys})


WRONG = [
    (text({"pod": None}), "probe.pod", "is required if there are several; use one of db, web"),
    (text({"pod": "web"}), "probe.task", "use one of a, b"),
    (text({"write": " "}), "probe.write", "must not be blank"),
    (text({"timeout": "2m"}), "probe.timeout", "must be at most 1m"),
    (text({"files": ["none.py"]}), "probe.files", "cannot be read: No such file"),
    (text({"files": ["binary"]}), "probe.files", "UTF-8"),
    (text({"files": ["empty"]}), "probe.files", "is empty"),
    (text({"files": ["a/.."]}), "probe.files[0]", "needs a last name"),
    (text({"files": ["jvm", "b/jvm"]}), "probe.files[1]", "has the same last name as 'jvm'"),
    (text(skip=["kill-tsak"]), "skip[0]", "did you mean 'kill-task'"),
    (text(skip=["watch"], scenarios={"watch": {}}), "scenarios.watch", "is also in `skip`"),
    (text(**{"only-copy": ["db"]}), "only-copy[0]", "an instance such as db-0"),
    (text(notification="no"), "notification", "expected required or optional"),
    (text(scenarios={"A b": {"fault": "watch"}}), "scenarios.A b", "small letters"),
    (own(), "scenarios.d.fault", "is required"),
    (own(fault="kill-task", **{"for": "5s"}), "scenarios.d.for", "has no effect with kill-task"),
    (own(fault="freeze-task", **{"for": "2h"}), "scenarios.d.for", "must be at most 1h"),
    (own(fault="kill-task", pod="web", target="db-0"), "scenarios.d.target", "such as web-0"),
    (own(fault="kill-task", target="db-0", count=2), "scenarios.d.count", "names one instance"),
    (own(fault="fill-volume", percent=0), "scenarios.d.percent", "from 1 to 100"),
    (own(fault="fill-volume", pod="web", volume="data"), "scenarios.d.volume", "has no volume"),
    (own(fault="command", cmd="a"), "scenarios.d.undo", "every fault must end by itself"),
    (own(fault="command", cmd="a", hits="nothing", count=2), "scenarios.d.count", "no effect"),
    (planned(every="30s"), "schedule.every", "at least 1m"),
    (planned(hours="9-5"), "schedule.hours", "such as 9-15"),
    (planned(weekdays="1-5"), "schedule.weekdays", "such as mon-fri"),
    (planned(weekdays=[]), "schedule.weekdays", "such as mon-fri"),
    (planned(timezone="Europe/Berln"), "schedule.timezone", "did you mean 'Europe/Berlin'"),
    (planned(timezone="localtime"), "schedule.timezone", "expected a time zone"),
    (planned(drills=["watch"]), "schedule.drills[0]", "only watches"),
    (planned(drills=["nothing"]), "schedule.drills[0]", "is not a drill of this service"),
    (planned(drills=[]), "schedule.drills", "has no drill to run"),
]


@pytest.mark.parametrize(("given", "path", "says"), WRONG, ids=[f"{p} {s}" for _, p, s in WRONG])
def test_a_mistake_is_named_with_its_remedy(given, path, says):
    found, message = only(given)
    assert (found, says in message) == (f"drills.{path}", True), message


def test_hours_can_cross_midnight():
    assert model(planned(hours="22-6")).drills.schedule.hours == (22, 6)
    assert to_json(model(planned(hours="22-6")))["requires"] == ["drills", "drills-across-midnight"]
    assert to_json(model(planned(hours="6-22")))["requires"] == ["drills"]


@pytest.mark.parametrize("name", ["CEST", "PST", "IST", "AEST", "GMT+2", "UTC+2"])
def test_no_time_zone_is_guessed_from_an_abbreviation(name):
    assert only(planned(timezone=name))[1].endswith(f"found {name!r}")


def test_a_machine_without_time_zones_leaves_the_check_to_the_scheduler(monkeypatch):
    monkeypatch.setattr(schedule, "_timezones", tuple)
    warnings = []
    spec = model(planned(timezone="Asia/Tokyo"), None, warnings)
    assert spec.drills.schedule.timezone == "Asia/Tokyo"
    assert "knows no time zones" in warnings[0].message


def test_files_are_no_templates_are_bounded_and_reach_a_scheduler_of_many(tmp_path):
    (tmp_path / "s").mkdir()
    (tmp_path / "shared.py").write_text("f'{{#'")
    (file := tmp_path / "s" / "svc.yml").write_text(text({"files": ["../shared.py"]}))
    spec = load(file, {})
    assert spec.drills.probe.files == (ProbeFile("../shared.py", "f'{{#'"),)
    assert Hosted("s", file.read_text(), {}, dict(files_of(spec))).read() == spec
    (tmp_path / "shared.py").write_text("é" * 33_000)
    with pytest.raises(ServiceError, match="66000 bytes; at most 65536"):
        load(file, {})


def test_adding_changing_and_removing_drills_restarts_nothing():
    without = model(json.dumps({"name": "s", "pods": PODS}))
    plain, other = model(text()), model(planned())
    assert not {"drills", "requires"} & to_json(without).keys()
    assert to_json(plain)["requires"] == ["drills"]
    for old, new in ((without, plain), (plain, other), (other, without)):
        there = {f"{pod.type}-{index}": pod for pod, index in old.instances()}
        assert {each.action for each in preview_update(there, new)} == {NOTHING}
        assert (refusals(old, new), list(differences(old, new))) == ((), ["drills"])
