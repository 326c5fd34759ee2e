"""The soak tells a leak from a cache that fills once, and from noise."""

import os

import pytest

from tests.cluster.soak.growth import Growth


def measured(megabytes, files=lambda minute: 20, process=lambda minute: "1", minutes=60):
    growth = Growth()
    for minute in range(minutes):
        usage = {"MB": megabytes(minute), "open files": files(minute)}
        growth.add(60.0 * minute, "scheduler", {process(minute): usage})
    return growth


def test_a_leak_of_memory_is_found():
    assert measured(lambda minute: 60 + minute // 4).faults() == [
        "scheduler: process 1 keeps growing: 62, 67, 72 MB",
        "scheduler: the largest keeps growing: 62, 67, 72 MB",
    ]


def test_a_leak_of_files_is_found():
    faults = measured(lambda minute: 60, files=lambda minute: 20 + minute // 10 * 2).faults()
    assert "scheduler: process 1 keeps growing: 21, 25, 29 open files" in faults


def test_growth_is_found_although_no_process_lives_long():
    growth = measured(lambda minute: 60 + minute // 4, process=str)
    assert growth.faults() == ["scheduler: the largest keeps growing: 62, 67, 72 MB"]


@pytest.mark.parametrize(
    "megabytes",
    [lambda minute: min(60 + minute, 80), lambda minute: 60 + 30 * (minute % 7 == 0)],
    ids=["a cache that fills", "peaks"],
)
def test_what_does_not_keep_growing_passes(megabytes):
    assert measured(megabytes).faults() == []


def test_a_short_run_says_that_it_proves_nothing():
    growth = measured(lambda minute: 60 + minute, minutes=10)
    assert growth.faults() == []
    assert "too short" in growth.lines()[0]


def test_a_real_process_is_measured(tmp_path):
    growth = Growth()
    growth.measure(0.0, {"test": [os.getpid()]})
    with (tmp_path / "file").open("w"):
        growth.measure(1.0, {"test": [os.getpid()]})
    before, after = growth.series["test: the largest"]
    assert after.usage["open files"] == before.usage["open files"] + 1
    assert before.usage["MB"] > 1
