"""The old scheduler replaces an adopted instance while the adoption is paused."""

import json

import pytest

from holdfast_playground.cluster import ClusterSpec
from tests.adoption import sites
from tests.adoption.dcos_commons import DcosCommons
from tests.adoption.sites import adopt, resume, suspend
from tests.cluster.running_service import holdfast, wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.parametrize("source", [sites.dcos_commons, sites.marathon])
def test_a_twin_is_shown_everywhere_and_the_way_out_works(cluster_factory, tmp_path, source):
    cluster = cluster_factory(ClusterSpec(agents=2))
    with source(cluster, tmp_path) as old, sites.adopter(old, tmp_path) as service:
        inodes, url, origin = sites.inodes(cluster), service.url, f"--from={old.source}"
        wait_until("it is subscribed", service.start().is_subscribed)
        suspend(old)
        adopt(url, "start", origin, "--pause-after-first")
        shown = service.get("adoption/status")["instances"]
        (name,) = (each["name"] for each in shown if each["stage"] == "adopted")
        assert "Nothing is in the way" in holdfast(url, "adopt", "plan", origin)

        if isinstance(old, DcosCommons):
            index = int(name.rpartition("-")[2])
            old.replace(index, old.hosts[1 - index])
            resume(old)
        else:
            old.wipe_and_scale_up()
        wait_until("the twin runs", old.is_deployed)
        suspend(old)
        (volume,) = sites.inodes(cluster).keys() - inodes.keys()

        def message():
            return service.get("adoption/status")["message"]

        wait_until("it is noticed", lambda: "which runs on" in message())
        assert f"a second {name}" in holdfast(url, "adopt", "status")
        status = holdfast(url, "status", fails=True)
        assert "CRITICAL adoption-twin" in status
        plan = service.post(f"adoption/plan?from={old.source}")
        assert name not in [each["name"] for each in plan["instances"]]
        assert volume not in json.dumps(plan["instances"])
        assert any(volume in each for each in plan["obstacles"])

        adopt(url, "start")
        assert volume in holdfast(url, "adopt", "finish", "--confirm=db", fails=True)
        if isinstance(old, DcosCommons):
            old.tear_down()
        else:
            old.delete_app()
        wait_until("the twin is gone", lambda: "cannot finish" not in message())
        adopt(url, "finish", "--confirm=db")
        service.wait_well()
        holdfast(url, "status")
        assert inodes.items() <= sites.inodes(cluster).items()
        if isinstance(old, DcosCommons):
            assert volume in [each["name"] for each in service.get("orphans")["items"]]
