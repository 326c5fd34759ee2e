"""One throw-away Ceph for all tests, and agents with the driver."""

import shutil

import pytest

from holdfast import programs
from holdfast_playground.ceph import Ceph, obstacle, running
from tests.storage.agents import CLASS, Agent, Pool


@pytest.fixture(scope="session")
def ceph(tmp_path_factory):
    if why := obstacle():
        pytest.skip(why)
    with running(Ceph(tmp_path_factory.mktemp("ceph") / "ceph")) as started:
        yield started


@pytest.fixture
def pool(ceph):
    return Pool(ceph)


@pytest.fixture
def agents(ceph, tmp_path):
    keys = tmp_path / "keys"
    keys.mkdir()
    shutil.copy(ceph.keyring, keys / f"{CLASS}.keyring")
    driver = programs.storage().write(tmp_path / "dvdcli")
    made = [Agent(tmp_path / name, driver, keys) for name in ("here", "there")]
    yield made
    for agent in made:
        agent.lose_power()
