"""Reports of Ceph's manager on placement groups that are not well."""

import pytest

from holdfast.agent.ceph import topology
from holdfast.agent.ceph.pool_state import pool_state

POOL = {"pool": 1, "pool_name": "p", "pg_num": 1, "size": 3, "min_size": 2, "type": 1, "tiers": []}
POOL |= {"crush_rule": 0, "flags_names": "", "quota_max_bytes": 0, "quota_max_objects": 0}
ANSWERS = {
    "osd dump": {
        **{"fsid": "id", "flags": "", "pools": [POOL]},
        "osds": [{"osd": number, "up": 1} for number in range(3)],
    },
    "osd crush dump": {"buckets": []},
    "df": {"pools": []},
    "mon dump": {"mons": []},
}


@pytest.mark.parametrize(
    ("state", "whole", "expected"),
    [
        ("active+clean", [], (3, 0, 0, 0)),
        ("active+recovering+degraded", ["1"], (1, 1, 0, 0)),
        ("active+recovery_unfound+degraded", [], (0, 1, 1, 0)),
        ("active+degraded", None, (2, 1, 0, 0)),
        ("peering+degraded", [], (2, 1, 0, 0)),
        ("active+clean+inconsistent", [], (3, 0, 0, 1)),
    ],
)
def test_a_group_counts_as_ceph_reports_it(monkeypatch, state, whole, expected):
    monkeypatch.setattr(topology, "failure_domain", lambda *_: "host")
    report = {"pgid": "1.0", "state": state, "acting": [0, 1, 2]}
    report |= {} if whole is None else {"avail_no_missing": whole}
    found = pool_state(ANSWERS.get, [report], "p", "user")
    assert (found.fewest_copies, found.degraded, found.unfound, found.inconsistent) == expected
