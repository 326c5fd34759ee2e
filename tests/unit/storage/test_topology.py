"""CRUSH maps that a cluster on one machine does not have."""

import pytest

from holdfast.agent.ceph.topology import failure_domain, places

TYPES = [{"name": n, "type_id": i} for i, n in enumerate(("osd", "host", "rack", "datacenter"))]


@pytest.mark.parametrize(
    ("choices", "expected"),
    [
        ([("chooseleaf_firstn", 0, "rack")], "rack"),
        ([("choose_firstn", 0, "osd")], "osd"),
        ([("choose_firstn", 0, "datacenter"), ("chooseleaf_firstn", 2, "host")], "host"),
        ([("choose_firstn", 0, "host"), ("choose_firstn", 1, "osd")], "host"),
        ([("choose_firstn", 1, "host"), ("choose_firstn", 0, "osd")], "osd"),
    ],
)
def test_the_failure_domain_is_the_narrowest_choice(choices, expected):
    steps = [{"op": "take"}, *({"op": o, "num": n, "type": t} for o, n, t in choices)]
    crush = {"types": TYPES, "rules": [{"rule_id": 4, "steps": [*steps, {"op": "emit"}]}]}
    assert failure_domain(crush, 4) == expected


def test_the_zone_is_the_bucket_that_the_rule_chooses():
    def bucket(id_, kind, name, *items):
        return {"id": id_, "type_name": kind, "name": name, "items": [{"id": i} for i in items]}

    crush = {
        "buckets": [
            bucket(-1, "datacenter", "north", -2),
            bucket(-2, "rack", "r1", -3),
            bucket(-3, "host", "h1", 0),
            bucket(-4, "host", "h1~ssd", 0),
            bucket(-5, "host", "h2", 1),
        ]
    }
    assert places(crush, "host") == {0: ("h1", "north"), 1: ("h2", "")}
    assert places(crush, "rack")[0] == ("h1", "r1")
