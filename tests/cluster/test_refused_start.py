"""A scheduler with an invalid file or variable leads with the stored definition."""

import signal

import pytest

from holdfast_playground.cluster import ClusterSpec
from tests.cluster.running_service import Scheduler, wait_until
from tests.cluster.small_service import small_service

pytestmark = pytest.mark.slow


def restarted(scheduler, **variables):
    """Return the text of the condition `definition-refused` after a restart; "" without it."""
    scheduler.end(signal.SIGTERM)
    scheduler.set_environment(**variables)
    scheduler.start()
    wait_until("it leads", lambda: scheduler.has_ended or scheduler.answers())
    assert not scheduler.has_ended, scheduler.log
    found = scheduler.get("conditions")["conditions"]
    return "".join(each["text"] for each in found if each["code"] == "definition-refused")


def test_it_leads_reports_and_uninstalls(cluster_factory, tmp_path):
    cluster = cluster_factory(ClusterSpec(agents=1))
    svc_yml, valid = tmp_path / "svc.yml", small_service()
    svc_yml.write_text(valid)
    service = Scheduler(cluster, svc_yml, tmp_path, master=cluster.master_url).start()
    try:
        service.wait_well()
        tasks = service.task_ids()
        svc_yml.write_text(valid.replace("cpus", "cpu"))
        assert "did you mean 'cpus'?" in restarted(service)
        assert service.task_ids() == tasks
        svc_yml.write_text(valid)
        assert "ENABLE_BACKOFF: expected true" in restarted(service, ENABLE_BACKOFF="ture")
        assert restarted(service, ENABLE_BACKOFF=None) == ""
        assert service.task_ids() == tasks
        svc_yml.write_text(valid.replace("cpus", "cpu"))
        restarted(service, SDK_UNINSTALL="true")
        wait_until("it is uninstalled", lambda: service.get("health")["status"] == "uninstalled")
    finally:
        service.kill()

    many = Scheduler(cluster, None, tmp_path, multi="many", master=cluster.master_url).start()
    try:
        wait_until("it leads", many.answers)
        (tmp_path / "notify.yml").write_text("rutes: {}\n")
        assert "notify.yml" in restarted(many, HOLDFAST_NOTIFY=str(tmp_path / "notify.yml"))
    finally:
        many.kill()
