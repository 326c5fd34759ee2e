"""A deployment that fails is watched in a browser, to its cause and until it is mended."""

from pathlib import Path

import pytest
from selenium.webdriver.common.by import By

from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.fixtures import ClusterFactory
from tests.chromium import Page, driving
from tests.cluster.running_service import Scheduler, wait_until
from tests.cluster.small_service import small_service

CAUSE = "FATAL: password authentication failed"
SVC_YML = small_service(
    of_task={"cmd": f"test -e data/mended && exec sleep 100000; echo '{CAUSE}' >&2; exit 3"}
)


@pytest.fixture
def one_agent(cluster_factory: ClusterFactory) -> Cluster:
    return cluster_factory(ClusterSpec(agents=1, zones=("a",)))


@pytest.mark.slow
def test_a_failing_deployment_tells_its_cause(one_agent: Cluster, tmp_path: Path) -> None:
    svc_yml = tmp_path / "svc.yml"
    svc_yml.write_text(SVC_YML)
    with driving() as browser, Scheduler(one_agent, svc_yml, tmp_path).start() as service:
        wait_until("it answers", service.answers)
        page = Page(browser, service.url)
        page.open()
        page.see("0 of 1", CAUSE)
        browser.find_element(By.LINK_TEXT, "app-0").click()
        page.see("Output", f"{CAUSE}\n")
        (volume,) = service.instances()["app-0"]["volumes"]
        (agent,) = one_agent.agents
        data = agent.work_dir / "volumes" / "roles" / "demo-role" / volume["id"]
        (data / "mended").touch()
        page.order("Restart app-0")
        page.see("running", "CPUs\n0", "Memory\n", "Volume data")
        browser.find_element(By.LINK_TEXT, "Machines").click()
        page.see("Zone a 1 machine", "app-0", "the service would be down", "Free: ")
        browser.find_element(By.LINK_TEXT, "Events").click()
        page.see("pod restart app-0", "anonymous")
