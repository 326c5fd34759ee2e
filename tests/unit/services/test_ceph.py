"""Decisions of services/ceph, on answers that have the form of Ceph's."""

import errno
import json
import os
import subprocess
import sys
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest.mock import Mock

import pytest

from holdfast import ready_made
from holdfast.service.load import load
from holdfast.service.problems import ServiceError
from tests.services.looks import LONGEST
from tests.unit.services.conftest import Program

SVC_YML = ready_made.SERVICES / "ceph" / "svc.yml"


@pytest.fixture(autouse=True)
def sandbox(program: Program, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "data").mkdir()
    monkeypatch.chdir(tmp_path)
    for name, value in {"MONITOR_PORT": "3300", "MONITOR_V1_PORT": "6789", "SETTINGS": ""}.items():
        monkeypatch.setenv(name, value)


@pytest.fixture
def monitor(program: Program) -> ModuleType:
    return program("ceph", "ceph_monitor")


@pytest.fixture
def osd(program: Program) -> ModuleType:
    return program("ceph", "ceph_osd")


@pytest.fixture
def roster(program: Program) -> ModuleType:
    return program("ceph", "ceph_roster")


@pytest.fixture
def alerts(program: Program) -> ModuleType:
    return program("ceph", "ceph_alerts")


def tree(zones: str, out: tuple[int, ...] = ()) -> dict[str, Any]:
    """Return a host with one OSD for each letter, which is its zone; `-` is none."""
    nodes: list[dict[str, Any]] = []
    for id_ in range(len(zones)):
        nodes.append({"id": id_, "name": f"osd.{id_}", "type": "osd", "crush_weight": 1.0})
        nodes[-1]["reweight"] = 0 if id_ in out else 1
        nodes.append({"id": -10 - id_, "name": f"h{id_}", "type": "host", "children": [id_]})
    for zone in set(zones) - {"-"}:
        hosts = [-10 - id_ for id_, each in enumerate(zones) if each == zone]
        nodes.append({"id": -ord(zone), "name": zone, "type": "zone", "children": hosts})
    return {"nodes": nodes}


class Recorded:
    """Gives fixed answers, and notes all other commands."""

    fsid = "one"

    def __init__(self, answers: dict[str, Any]) -> None:
        self.answers = answers
        self.changes: list[tuple[Any, ...]] = []

    def monitor(self, command: str, **arguments: Any) -> Any:
        if command not in self.answers:
            self.changes.append((command, *arguments.values()))
        return self.answers.get(command)

    manager = monitor


def with_osds(current: str, former: list[str], spare: list[int], **state: int) -> Recorded:
    """Return a cluster with osd.1, whose UUID is `old` and which has that state, and `new`."""
    entry = json.dumps({"current": current, "former": former})
    osds = [
        {"osd": 1, "uuid": "old", "up": state.get("up", 0), "in": state.get("is_in", 0)},
        {"osd": 2, "uuid": "new", "up": 1, "in": 1},
    ]
    return Recorded(
        {
            "config-key dump": {"holdfast/instances/node-1": entry},
            "osd dump": {"osds": osds},
            "osd tree": tree("abb"),
            "osd safe-to-destroy": {"safe_to_destroy": spare},
            "pg stat": group_states("active+clean"),
        }
    )


def group_states(*states: str) -> dict[str, Any]:
    counts = [{"name": state, "num": 1} for state in states]
    return {"pg_ready": True, "pg_summary": {"num_pg_by_state": counts, "num_pgs": len(states)}}


@pytest.mark.parametrize(
    ("state", "is_spare"),
    [("active+clean+scrubbing", True), ("active+recovering+undersized+degraded+remapped", False)],
)
def test_a_drained_osd_is_needed_until_all_groups_are_clean(osd, state, is_spare):
    ceph = with_osds("old", [], [1], up=1)
    ceph.answers["pg stat"] = group_states("active+clean", state)
    assert osd.ceph_roster.is_spare(ceph, 1) == is_spare


def quorum(voting: str, members: str = "012") -> dict[str, Any]:
    monitors = [
        {"name": f"node-{n}", "public_addrs": {"addrvec": [{"addr": f"10.0.0.{n}:3300"}]}}
        for n in members
    ]
    return {"quorum_names": [f"node-{n}" for n in voting], "monmap": {"mons": monitors}}


@pytest.mark.parametrize(
    ("zones", "wanted"), [("abc", "zone"), ("aab", "host"), ("---", "host"), ("abc-", "host")]
)
def test_copies_go_to_zones_if_all_osds_are_in_three_or_more(
    osd: ModuleType, zones: str, wanted: str
) -> None:
    assert osd.ceph_places.best_domain(tree(zones)) == wanted


def test_places_have_the_names_of_mesos_unless_crush_refuses_them(osd: ModuleType) -> None:
    location = osd.ceph_places.location
    assert location("db.example.org", "eu-1") == [
        "root=default",
        "zone=eu-1",
        "host=db.example.org",
    ]
    assert location("db", "") == ["root=default", "host=db"]
    assert location("db", "aws/eu 1")[1] == "zone=aws_eu_1"
    assert location("db", "default")[1] == "zone=zone-default"


@pytest.mark.parametrize(
    ("index", "peers", "begins"), [(0, "", True), (0, "mon-1=10.0.0.1", False), (1, "", False)]
)
def test_only_the_first_monitor_of_a_service_without_others_makes_a_cluster(
    monitor: ModuleType, monkeypatch: pytest.MonkeyPatch, index: int, peers: str, begins: bool
) -> None:
    monkeypatch.setattr(monitor.instance, "INDEX", index)
    monkeypatch.setenv("POD_PEERS", peers)
    monkeypatch.setattr(monitor, "begin_cluster", begin := Mock())
    monkeypatch.setattr(monitor, "join", join := Mock())
    monitor.create()
    assert (begin.called, join.called) == (begins, not begins)


def test_no_cluster_is_made_while_one_of_this_name_answers(
    monitor: ModuleType, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("ADMIN_SECRET", "another")
    monkeypatch.setattr(monitor.ceph_node, "published", lambda: monitor.Known("one", ("10.0.0.5",)))
    monkeypatch.setattr(monitor.ceph_client, "connected", Mock(side_effect=monitor.Refused(13, "")))
    with pytest.raises(SystemExit):
        monitor.begin_cluster()
    assert "No second one was made" in capsys.readouterr().err
    assert list(Path("data").iterdir()) == []


def test_a_former_monitor_is_removed_only_if_the_others_keep_a_quorum(monitor: ModuleType) -> None:
    needed, spare = (Recorded({"quorum_status": quorum(voting)}) for voting in ("01", "02"))
    assert "Only 1 of the 2 other monitors" in monitor.take_place(needed)
    assert "is being removed" in monitor.take_place(spare)
    assert (needed.changes, spare.changes) == ([], [("mon rm", "node-1")])


def test_a_store_that_has_served_is_kept_through_repeated_joins(monitor: ModuleType) -> None:
    (monitor.STORE / "served").mkdir(parents=True)
    for _ in range(2):
        monitor.NEW_STORE.mkdir()
        monitor.use_new_store()
    assert (monitor.FORMER_STORE / "served").exists()
    assert monitor.has_store()


def test_nothing_starts_on_a_volume_that_has_lost_its_files(
    monitor: ModuleType, osd: ModuleType, capsys: pytest.CaptureFixture[str]
) -> None:
    for daemon in (monitor, osd):
        with pytest.raises(SystemExit):
            daemon.run()
        assert "`holdfast pod replace node-1`" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("told", "wanted"), [("one", ("a", "b")), ("other", ("a",)), (None, ("a",))]
)
def test_a_volume_stays_with_its_cluster_whatever_zookeeper_says(
    osd: ModuleType, monkeypatch: pytest.MonkeyPatch, told: str | None, wanted: tuple[str, ...]
) -> None:
    node = osd.ceph_node
    node.remember(node.Known("one", ("a",)))
    answer = node.Known(told, ("b",)) if told else ConnectionError()
    monkeypatch.setattr(node, "published", Mock(side_effect=[answer]))
    assert node.located() == ("one", wanted)


def test_a_replacement_marks_the_former_osd_out_and_keeps_it(roster: ModuleType) -> None:
    ceph = with_osds("old", [], [])
    roster.claim(ceph, "new", 1.0)
    assert ceph.changes == [
        ("osd out", ["1"]),
        ("osd crush reweight", "osd.1", 0.0),
        ("config-key set", "holdfast/instances/node-1", '{"current": "new", "former": ["old"]}'),
    ]


def test_a_restored_osd_takes_its_place_back(roster: ModuleType) -> None:
    ceph = with_osds("new", ["old"], [])
    roster.claim(ceph, "old", 0.5)
    assert ceph.changes == [
        ("osd crush reweight", "osd.1", 0.5),
        ("osd in", ["1"]),
        ("osd out", ["2"]),
        ("osd crush reweight", "osd.2", 0.0),
        ("config-key set", "holdfast/instances/node-1", '{"current": "old", "former": ["new"]}'),
    ]


def test_a_restart_changes_nothing(roster: ModuleType) -> None:
    roster.claim(ceph := with_osds("old", [], []), "old", 1.0)
    assert ceph.changes == []


@pytest.mark.parametrize(
    ("ceph", "wanted"),
    [
        (with_osds("new", ["old"], [1]), [("osd purge", 1)]),
        (with_osds("new", ["old"], []), []),
        (with_osds("new", ["old"], [1], up=1), []),
        (with_osds("new", ["old"], [1], is_in=1), []),
        (with_osds("old", [], [1]), []),
    ],
    ids=["spare", "needed", "up", "in", "only down"],
)
def test_only_a_replaced_osd_is_purged_and_only_if_no_data_needs_it(
    roster: ModuleType, ceph: Recorded, wanted: list[object]
) -> None:
    roster.purge_former(ceph)
    assert ceph.changes == wanted


def test_the_id_of_an_osd_tells_its_instance(osd: ModuleType) -> None:
    assert [osd.free_id(taken) for taken in ({0, 2}, {1}, {1, 101})] == [1, 101, 201]


def test_an_osd_is_not_removed_if_a_copy_would_have_no_place(osd: ModuleType) -> None:
    ceph = Recorded(
        {
            "osd tree": tree("abca"),
            "osd crush rule dump": [{"rule_id": 1, "steps": [{"op": "take"}, {"type": "zone"}]}],
            "osd dump": {"pools": [{"pool_name": "holdfast", "crush_rule": 1, "size": 3}]},
        }
    )
    assert osd.why_needed(ceph, 3) == ""
    assert "needs 3 zones, and has 2 without osd.2" in osd.why_needed(ceph, 2)


@pytest.mark.parametrize(
    ("up", "is_in", "state", "wanted"),
    [
        (1, 1, "active+undersized+degraded", ""),
        (0, 1, "active+clean", "marked osd.1 down"),
        (1, 0, "active+clean", "osd in 1`"),
        (1, 1, "activating", "such as 2.f, which is activating"),
        (1, 1, "stale+active+clean", "not active"),
    ],
)
def test_an_osd_is_ready_when_it_is_up_and_in_and_its_groups_are_active(
    osd: ModuleType, up: int, is_in: int, state: str, wanted: str
) -> None:
    why = osd.why_not_ready({"osd": 1, "up": up, "in": is_in}, [{"pgid": "2.f", "state": state}])
    assert (wanted in why, bool(why)) == (True, bool(wanted))


@pytest.mark.parametrize(
    ("megabytes", "option"), [(512, "bluestore_cache_size"), (2048, "osd_memory_target")]
)
def test_caches_leave_room_in_the_reservation(
    osd: ModuleType, monkeypatch: pytest.MonkeyPatch, megabytes: int, option: str
) -> None:
    monkeypatch.setenv("MEMORY_MB", str(megabytes))
    assert 0.2 * megabytes < osd.memory_options()[option] >> 20 <= 0.7 * megabytes


@pytest.mark.parametrize("result", [errno.ETIMEDOUT, -errno.ETIMEDOUT, -errno.EBUSY])
def test_neither_silence_nor_a_refusal_of_the_manager_is_a_success(
    osd: ModuleType, result: int
) -> None:
    library = Mock(**{"rados_mgr_command.return_value": result})
    with pytest.raises(OSError, match="`osd ok-to-stop`"):
        osd.Cluster(library, None).manager("osd ok-to-stop", ids=["1"])


def test_only_a_daemon_that_was_ready_stays_so_through_a_short_fault(
    osd: ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    def passes(now: float, why: str | OSError) -> bool:
        monkeypatch.setattr(osd.ceph_node, "time", Mock(monotonic=lambda: now))
        try:
            osd.ceph_node.require_ready("ceph-osd", Mock(side_effect=[why]))
        except SystemExit:
            return False
        return True

    checks = [(0, "peering"), (1, ""), (90, "peering"), (110, OSError("no")), (121, "peering")]
    checks += [(122, ""), (200, "peering")]
    assert [passes(*each) for each in checks] == [False, True, True, True, False, True, True]


def health(*codes: str, muted: str = "") -> dict[str, Any]:
    summary = {"summary": {"message": "x" * 500}, "severity": "HEALTH_WARN"}
    return {"checks": {code: {**summary, "muted": code == muted} for code in codes}}


def test_warnings_are_most_urgent_first_without_muted_and_implied_ones(alerts: ModuleType) -> None:
    told = health("OSD_DOWN", "OSD_HOST_DOWN", "SLOW_OPS", "OSD_FULL", "OTHER", muted="SLOW_OPS")
    assert [each.key for each in alerts.of_health(told)] == ["OSD_FULL", "OSD_DOWN", "OTHER"]


def test_no_remedy_is_cut_off(alerts: ModuleType) -> None:
    found = [*alerts.of_health(health(*alerts.ADVICE))]
    found += [*alerts.of_places(tree("abc"), "host"), *alerts.of_places(tree("abb"), "zone")]
    assert len(found) == len(alerts.ADVICE) + 2
    assert [each.key for each in found if len(each.text) > LONGEST] == []


def test_a_rule_that_fits_the_zones_is_no_fault(alerts: ModuleType) -> None:
    assert not [*alerts.of_places(tree("abc"), "zone"), *alerts.of_places(tree("aab"), "host")]
    assert [each.key for each in alerts.of_places(tree("abc", (2,)), "zone")] == ["few zones"]


@pytest.mark.parametrize(
    "settings",
    [{"OSD_DISK_TYPE": "REPLICATED"}, {"OSD_COUNT": "2"}, {"MON_COUNT": "4"}, {"OSD_MEM": "256"}],
    ids=str,
)
def test_settings_that_cannot_work_are_refused(settings: dict[str, str]) -> None:
    with pytest.raises(ServiceError):
        load(SVC_YML, settings)


def test_agents_without_three_zones_fit_with_few_zones() -> None:
    for settings, wanted in (({}, {"hostname", "@zone"}), ({"FEW_ZONES": "true"}, {"hostname"})):
        for pod in load(SVC_YML, settings).pods:
            assert {each.field for each in pod.placement} == wanted


def test_no_right_begins_a_comment_in_a_keyring(program: Program) -> None:
    text = program("ceph", "ceph_keys").keyring("client.a", "key", mon=r'r; "osd df" # a\b')
    assert text.splitlines()[-1] == r'caps mon = "r\; \"osd df\" \# a\\b"'


def test_a_pool_that_cannot_be_prepared_is_blamed_on_the_admin(
    program: Program, monkeypatch: pytest.MonkeyPatch
) -> None:
    pool, ceph = program("ceph", "ceph_pool"), Mock()
    ceph.monitor.return_value = {"pools": [{"pool_name": pool.POOL, "pg_num": 1}]}
    ceph.manager.return_value = {"pg_stats": [{"state": "active"}]}
    monkeypatch.setattr(pool.ceph_keys, "variables_of", lambda _: {})
    monkeypatch.setattr(
        "subprocess.run", Mock(side_effect=pool.subprocess.TimeoutExpired("rbd", 1))
    )
    assert pool.why_unusable(ceph).startswith("client.admin cannot prepare")


@pytest.mark.parametrize("told", ["lib/rados-classes", "/lib/rados-classes"])
def test_an_osd_finds_its_classes_from_its_sandbox(osd, told, tmp_path, monkeypatch):
    (tmp_path / "ceph-conf").write_text(f"#!/bin/sh\necho {told}\n")
    (tmp_path / "ceph-conf").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert osd.class_folder() == Path("/lib/rados-classes")


@pytest.mark.parametrize(("script", "package"), [("osd", "ceph-osd"), ("monitor", "ceph-mon")])
def test_an_agent_without_ceph_is_told_the_packages(script, package):
    command = [sys.executable, SVC_YML.with_name(f"ceph_{script}.py"), "create"]
    variables = {**os.environ, "PATH": "/none", "PYTHONPATH": str(ready_made.SERVICES / "shared")}
    done = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=60)
    (line,) = done.stderr.splitlines()
    assert done.returncode == 1
    assert f"this agent has no program {package}. Install the packages {package}" in line
