"""Which missing messages services/nats/counts.py takes for damage."""

import pytest

LIMITS = {"retention": "limits", "storage": "file", "max_msgs_per_subject": -1}
OLDEST = 1_767_225_600


@pytest.fixture
def counts(program):
    return program("nats", "counts")


def state(messages, first, last):
    told = {"messages": messages, "first_seq": first, "last_seq": last}
    return {**told, "first_ts": "2026-01-01T00:00:00.123456789Z"}


@pytest.mark.parametrize(
    ("config", "after", "dropped"),
    [
        ({}, state(150, 1, 150), 0),
        ({}, state(100, 51, 150), 0),
        ({}, state(0, 101, 100), 0),
        ({}, state(130, 1, 150), 20),
        ({}, state(60, 1, 60), 40),
        ({"retention": "workqueue"}, state(130, 1, 150), 0),
        ({"max_msgs_per_subject": 1}, state(130, 1, 150), 0),
        ({"max_msgs_per_subject": 1}, state(80, 1, 100), 20),
        ({"mirror": {"name": "origin"}}, state(101, 1, 110), 0),
        ({"max_msgs_per_subject": 1}, state(60, 1, 60), 40),
    ],
)
def test_limits_and_purges_drop_nothing(counts, config, after, dropped):
    assert counts.dropped({**LIMITS, **config}, state(100, 1, 100), after) == dropped


@pytest.mark.parametrize(
    ("config", "restored", "missing"),
    [
        ({}, state(120, 1, 120), 0),
        ({}, state(70, 31, 100), 30),
        ({"max_age": 3600e9}, state(70, 31, 100), 30),
        ({"max_age": 30e9}, state(70, 31, 100), 0),
        ({"max_age": 30e9}, state(60, 31, 100), 10),
        ({"max_age": 30e9}, state(0, 0, 0), 0),
        ({"storage": "memory"}, state(0, 0, 0), 0),
    ],
)
def test_what_has_expired_is_not_missing(counts, config, restored, missing):
    found = counts.missing({**LIMITS, **config}, state(100, 1, 100), restored, OLDEST + 60)
    assert found == missing


def test_messages_that_were_removed_during_the_backup_are_no_damage(counts):
    assert counts.damage({"a": 2, "b": 3}, {"REMOVED": "5"}) == ""
    assert "the stream b lacks 3" in counts.damage({"a": 2, "b": 3}, {"REMOVED": "4"})
    assert counts.damage({"a": 2}, {}) == "", "a backup of an earlier release"
