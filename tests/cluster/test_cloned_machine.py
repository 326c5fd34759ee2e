"""A machine is cloned with its disks, so that two agents offer one reservation."""

import shutil
import subprocess
from pathlib import Path

import pytest

from holdfast_playground.cluster import ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.cluster.one_writer import SVC_YML
from tests.cluster.running_service import Scheduler, holdfast, wait_until

pytestmark = pytest.mark.slow


def test_the_recorded_host_wins_until_an_operator_names_the_other(
    cluster_factory: ClusterFactory, tmp_path: Path
) -> None:
    cluster = cluster_factory(ClusterSpec(agents=2))
    (tmp_path / "svc.yml").write_text(SVC_YML)
    cluster.agent_kill(2)
    original, clone = (agent.work_dir for agent in cluster.agents)
    with Scheduler(cluster, tmp_path / "svc.yml", tmp_path).start() as service:
        service.wait_well()
        (volume,) = service.get("volumes")
        path = Path("volumes", "roles", "one-writer-role", volume["id"])

        def starts(work_dir: Path) -> int:
            return len((work_dir / path / "starts").read_text().split())

        def duplicates() -> list[dict]:
            return [each for each in service.get("volumes") if each["id"] != volume["id"]]

        def conditions() -> dict[str, str]:
            found = service.get("conditions")["conditions"]
            return {each["code"]: each["severity"] for each in found}

        def order(verb: str, id_: str, fails: bool = False) -> str:
            return holdfast(service.url, "volumes", verb, id_, "--confirm", id_, fails=fails)

        cluster.agent_kill(1)
        shutil.rmtree(clone)
        subprocess.run(["cp", "-a", original, clone], check=True)
        (clone / "meta" / "slaves" / "latest").unlink()
        cluster.agent_start(1)
        wait_until("it runs again", lambda: starts(original) == 2 and service.is_well())

        # The scheduler is idle, and gets no offers.
        cluster.agent_start(2)
        wait_until("the clone is reported", lambda: "reservation-duplicated" in conditions())
        (duplicate,) = duplicates()
        assert duplicate["state"] == "duplicate"
        assert duplicate["agent"] != volume["agent"]
        orphans = [each for each in service.get("orphans")["items"] if each["applicable"]]
        assert {each["name"] for each in orphans} == {duplicate["id"]}
        assert "node-0 still runs" in order("restore", duplicate["id"], fails=True)

        service.post("pod/node-0/restart")
        wait_until("it has restarted", lambda: starts(original) == 3 and service.is_well())
        cluster.agent_kill(1)
        wait_until("it waits", lambda: conditions().get("reservation-duplicated") == "critical")
        assert starts(clone) == 1

        order("restore", duplicate["id"])
        wait_until("its stamp is refused", lambda: "volume-mismatch" in conditions())
        assert "older than it was" in holdfast(service.url, "volumes", "list")
        assert starts(clone) == 1

        holdfast(service.url, "pod", "restart", "node-0", "--confirm", "node-0:accept")
        wait_until("it runs on the clone", lambda: starts(clone) == 2 and service.is_well())

        cluster.agent_start(1)
        wait_until("the original is the duplicate", duplicates)
        (former,) = duplicates()
        assert former["agent"] == volume["agent"]
        order("destroy", former["id"])
        wait_until("the duplicate is gone", lambda: not duplicates())
        assert not (original / path).exists()
        assert starts(clone) == 2
