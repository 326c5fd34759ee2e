"""`holdfast agents`: what it prints, within 80 columns."""

from dataclasses import replace

import pytest

from tests.unit.api.agents import ListedAgents, listed
from tests.unit.api.pictures import SERVICE, Source, well
from tests.unit.api.serving import serving, single_app

LONG = "ip-10-200-100-104.a-long-name-of-a-region.compute.internal"


@pytest.fixture(scope="module")
def with_master():
    far = listed(4)
    far["agent_info"]["hostname"] = LONG
    quorum = replace(SERVICE, pods=(replace(SERVICE.pods[0], min_serving_copies=2),))
    source = Source(replace(well(), service=quorum))
    with serving(single_app(source, agents=ListedAgents(listed(1), far))) as url:
        yield url


def test_the_list_fits_80_columns(run, with_master):
    shown = run("agents", at=with_master).stdout
    assert max(map(len, shown.splitlines())) <= 80
    words = " ".join(shown.split())
    assert (
        "host-1 zone-1 active 3 4096 MB 10240 MB instances: etcd-0 without it: the service"
        " would be down: 1 of 3 instances of etcd would serve, which is no majority"
        " host-2 zone-2 unreachable"
    ) in words
    assert f"{LONG} zone-4 active 3 4096 MB 10240 MB host-7" in words
    assert words.endswith("kept: 1 unused volume")


def test_one_host_has_its_volumes(run, with_master):
    shown = run("agents", "host-1", at=with_master).stdout
    assert "volume:     data of etcd-0, in-use, 200 MB of 512 MB used, volume-0\n" in shown
    assert "host-2" not in shown
    assert run("agents", "nowhere", at=with_master).exit_code == 4


def test_without_the_master_it_says_so_and_shows_the_records(run):
    shown = run("agents").stdout
    assert shown.startswith("The Mesos master does not respond: not connected")
    assert "host-1  zone-1  unknown  -          -    -\n  instances:  etcd-0\n" in shown
