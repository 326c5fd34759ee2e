"""The warnings of services/seaweedfs, from answers of SeaweedFS 4.48 and etcd 3.4."""

import copy
import json
import sys
from pathlib import Path

import pytest

from tests.services.looks import LONGEST

RECORDED = json.loads(Path(__file__).with_name("seaweedfs_answers.json").read_text())
"""Of a sound service with the bucket `twice`."""


@pytest.fixture
def weed(program, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(sys.modules, "server", program("seaweedfs", "server"))
    return program("seaweedfs", "seaweedfs_alerts")


def texts(alerts):
    found = [each.text for each in alerts]
    assert all(len(text) <= LONGEST for text in found), found
    return "\n".join(found)


def test_the_quota_of_etcd(weed):
    assert not texts(weed.of_quota(RECORDED["metrics"]))
    full = RECORDED["metrics"] + "\netcd_mvcc_db_total_size_in_bytes 1.3e+08"
    assert "META_DISK" in texts(weed.of_quota(full))


def test_each_alarm_is_told_once(weed):
    assert not texts(weed.of_alarms({"header": {}}))
    alarms = [{"alarm": each} for each in ("NOSPACE", "NOSPACE", "CORRUPT")]
    assert texts(weed.of_alarms({"alarms": alarms})).count("etcd has the alarm") == 2


def test_a_volume_that_lacks_a_copy(weed):
    found = RECORDED["volumes"]
    assert not texts(weed.of_copies(found))
    lost = max(found, key=lambda host: len(found[host]))
    assert "lack a copy" in texts(weed.of_copies(found | {lost: []}))


@pytest.mark.parametrize(
    ("free", "words"),
    [((20, 20, 20), ""), ((0, 20, 20), ""), ((2, 2, 2), "over 80%"), ((0, 0, 28), "no place")],
)
def test_a_new_volume_needs_places_on_two_instances(weed, free, words):
    topology = copy.deepcopy(RECORDED["topology"])
    racks = [rack for center in topology["DataCenters"] for rack in center["Racks"]]
    for node, places in zip((n for rack in racks for n in rack["DataNodes"]), free, strict=True):
        node["Volumes"] = node["Max"] - places
    found = texts(weed.of_places(topology, "001"))
    assert words in found
    assert bool(found) == bool(words)


@pytest.mark.parametrize(
    ("replication", "places", "words"),
    [
        ("010", ("a1", "a1", "a2"), ""),
        ("010", ("a1", "a1", "a2 full"), "NODE_DISK"),
        ("010", ("a1", "a1", "a1"), "more zones"),
        ("010", ("a1", "b2", "c3"), "more zones"),
        ("020", ("a1", "a2"), ""),
        ("100", ("a1", "a2", "b1"), ""),
        ("100", ("a1", "a2", "b1 full"), "NODE_DISK"),
        ("002", ("a1", "a1", "a1 full"), "NODE_DISK"),
    ],
)
def test_copies_need_places_in_different_zones_or_regions(weed, replication, places, words):
    """Each place is a region, and a zone in it."""
    nodes = RECORDED["topology"]["DataCenters"][0]["Racks"][0]["DataNodes"]
    centers = {}
    for node, place in zip(nodes, places, strict=False):
        filled = node | {"Volumes": node["Max"]} if "full" in place else node
        centers.setdefault(place[0], {}).setdefault(place[1], []).append(filled)
    listed = [
        {"Id": region, "Racks": [{"Id": zone, "DataNodes": has} for zone, has in zones.items()]}
        for region, zones in centers.items()
    ]
    found = texts(weed.of_places({"DataCenters": listed}, replication))
    assert words in found
    assert bool(found) == bool(words)


def test_a_volume_that_the_masters_have_forgotten(weed):
    found = RECORDED["volumes"]
    own = found["127.138.161.13"]
    assert not texts(weed.of_last_copies(own, found | {"127.138.161.13": []}))
    assert "objects/twice_2.dat is GONE" in texts(weed.of_last_copies(own, {}))
    assert texts(weed.of_last_copies([{"Id": 99999, "Collection": "x" * 63}] * 1000, {}))
    Path("objects").mkdir()
    Path("objects/twice_2.dat").touch()
    assert not texts(weed.of_last_copies(own, {}))  # a new leader is not told yet


def test_a_deleted_file_that_the_masters_still_count(weed, monkeypatch):
    monkeypatch.setattr(weed.instance, "HOST", "127.138.161.13")
    found = RECORDED["volumes"]
    (own,) = found["127.138.161.13"]
    assert "objects/twice_2.dat is GONE" in texts(weed.of_last_copies([own], found))
    assert not texts(weed.of_last_copies([own], found | {"127.138.161.13": []}))
    assert not texts(weed.of_last_copies([own | {"RemoteStorageName": "s3.default"}], found))
    Path("objects").mkdir()
    Path("objects/twice_2.dat").touch()
    assert not texts(weed.of_last_copies([own], found))


def test_the_leader_is_found_while_the_own_master_is_down(weed, monkeypatch):
    def ask(host, _port, _page):
        if host == weed.instance.HOST:
            raise ConnectionRefusedError
        return {"Leader": "10.0.0.7:19333"}

    monkeypatch.setattr(weed, "ask", ask)
    assert weed.leader_of(["10.0.0.5", "10.0.0.7", weed.instance.HOST]) == "10.0.0.7"
    assert weed.leader_of([weed.instance.HOST]) == ""
