"""A single PostgreSQL and a single Redis lose their agent under load, in each way."""

import tempfile
from dataclasses import replace
from pathlib import Path

import pytest

from holdfast import programs
from tests.cluster.running_service import wait_until
from tests.services.harness import needs
from tests.storage.failovers import faults
from tests.storage.failovers.ground import SECONDS, SPEC, ground, obstacle

OBSTACLE = obstacle()
pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(OBSTACLE is not None, reason=str(OBSTACLE)),
    pytest.mark.timeout(1200),
    needs("redis-server", "patroni"),
]

PATIENT = replace(SPEC, ping_timeout_seconds=2, max_ping_timeouts=3)
"""On a busy machine, no agent is to count as lost but the chosen one."""


@pytest.fixture(scope="class")
def both():
    with (
        tempfile.TemporaryDirectory(prefix="holdfast-failovers-") as folder,
        ground(Path(folder), ["postgres", "redis"], PATIENT) as all_,
    ):
        yield all_


class TestWithTheFence:
    @pytest.mark.parametrize("fault", faults.FAULTS)
    def test_both_come_back_elsewhere_with_all_acknowledged_writes(self, both, fault):
        print("seconds until the first write:", faults.fail_over(both, faults.FAULTS[fault]))
        for server in both.servers:
            assert (server.lost(), server.overlaps()) == ([], []), server.kind


def remove_fence(driver):
    sources = programs.storage_sources()
    name, call = "holdfast/agent/ceph/rules/attach.py", b"    fence(pool, image, staying)\n"
    assert sources[name].count(call) == 1
    sources[name] = sources[name].replace(call, b"")
    programs.pack(sources, f"{programs.CEPH_PYTHON} -I").write(driver)


def test_a_driver_without_the_fence_is_found_out(tmp_path):
    """The former server is frozen during the new mount, which would otherwise fail at times."""
    with ground(tmp_path, ["redis"], PATIENT) as all_:
        (server,), agent = all_.servers, faults.gather(all_)
        remove_fence(all_.cluster.layout.drivers / "dvdcli")
        with faults.parted(all_, agent):
            with faults.frozen(all_, agent) as away:
                server.wait_serving(away)
            overlaps = wait_until("an overlap is seen", server.overlaps, SECONDS)
            all_.cluster.agent_kill(agent.number)
        assert {each.host for each in overlaps} == {agent.ip}
        assert set(overlaps) <= set(server.lost())
        server.kill()
