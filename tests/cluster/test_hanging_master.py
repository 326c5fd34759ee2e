"""A real master that hangs keeps its connections open. The scheduler does not rely on it."""

import signal

import pytest

from holdfast.mesos.channel import ANSWER_TIMEOUT_SECONDS
from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.data_service import definition
from tests.cluster.running_service import Scheduler, holdfast, wait_until


@pytest.mark.slow
def test_guards_refuse_health_fails_and_the_scheduler_still_answers_and_stops(tmp_path):
    (svc_yml := tmp_path / "svc.yml").write_text(definition(count=1))
    with (
        running(tmp_path / "cluster", ClusterSpec(agents=1)) as cluster,
        Scheduler(cluster, svc_yml, tmp_path).start() as service,
    ):

        def health():
            return service.session.get(f"{service.url}/v1/health", timeout=30)

        def is_safe():
            url = f"{service.url}/v1/maintenance/check?hosts=unused"
            return service.session.get(url, timeout=30).json()["safe"]

        service.wait_well()
        assert is_safe()
        cluster.master_pause()
        try:
            assert not is_safe()
            assert "has not heard all" in holdfast(
                service.url, "pod", "restart", "node-0", fails=True
            )
            wait_until("it says so", lambda: health().status_code == 503)
            assert "master does not respond" in health().text
            service.post("pod/node-0/restart?force=true")  # its KILL gets no answer
            service.post("plans/recovery/interrupt")
            service.send(signal.SIGTERM)
            assert service.exit_code(ANSWER_TIMEOUT_SECONDS - 3) == 0
        finally:
            cluster.master_continue()
