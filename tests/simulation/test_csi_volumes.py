"""The id of a CSI volume can pass to an instance with another index, which waits for its writer."""

from dataclasses import replace

import pytest

from holdfast.service.model import CsiAccess, CsiSpec, ExternalVolumeSpec
from tests.simulation import agent
from tests.simulation.test_external_volumes import DB, Storage

WRITER = CsiSpec(CsiAccess.SINGLE_NODE_WRITER)
EACH = ExternalVolumeSpec("disk", "plugin", "disk", "v-{index}", csi=WRITER)
TWO = replace(DB, count=2, external_volumes=(EACH,), replacement=None)
HEIR = replace(TWO, type="heir", count=1, external_volumes=(replace(EACH, volume_name="v-1"),))


@pytest.fixture
def cluster(monkeypatch):
    with_csi = replace(agent.ABLE, isolation=agent.ABLE.isolation | {"volume/csi"})
    monkeypatch.setattr(agent, "ABLE", with_csi)
    monkeypatch.setattr(agent, "UNABLE", with_csi)
    found = Storage(TWO).deployed()
    found.old = found.agent_of("db-1-node")
    return found


def test_it_starts_when_the_former_instance_has_stopped(cluster):
    cluster.change(replace(TWO, count=1), HEIR)
    cluster.until(lambda: cluster.launches("heir-0"))
    assert "db-1-node" not in cluster.tasks()


@pytest.mark.slow
def test_it_waits_for_an_unreachable_one(cluster):
    cluster.cut().change(HEIR, replace(TWO, count=1))
    cluster.waits(name="heir-0", launches=0)
    cluster.goes_on(name="heir-0")
