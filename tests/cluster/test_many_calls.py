"""A real master takes calls that are sent at once, each one once and in their order."""

import getpass
from unittest.mock import patch

import pytest

from holdfast.mesos import calls
from holdfast.mesos.access import Access
from holdfast.mesos.channel import CallChannel, CallOutcome
from holdfast.mesos.connection import SchedulerConnection
from holdfast.mesos.detector import detector_for
from holdfast_playground.cluster import ClusterSpec
from tests.unit.mesos.recorder import Recorder, until

SECONDS = 60.0


@pytest.mark.parametrize("tls", [False, True])
@pytest.mark.slow
def test_large_and_small_calls_keep_their_order(cluster_factory, tls):
    cluster = cluster_factory(ClusterSpec(agents=1, tls=tls))
    access = Access(verify=str(cluster.authority), tls=True) if tls else Access()
    info, heard = calls.framework_info("many", roles=["many"], user=getpass.getuser()), Recorder()
    detector = detector_for(cluster.leader(), access)
    connection = SchedulerConnection(lambda: info, detector, heard, access=access)
    names = [f"task-{number}" for number in range(300)]
    messages = [calls.reconcile([(name, None)]) for name in names]
    for message in messages[::10]:
        message["padding"] = "x" * 300_000  # the master needs many reads for these
    messages.insert(150, {"type": "KILL"})
    connection.start()
    try:
        until(lambda: connection.connected, SECONDS)
        with patch.object(CallChannel, "send", side_effect=AssertionError("sent by itself")):
            results = connection.call_all(messages)
        assert results.pop(150).malformed
        assert {each.outcome for each in results} == {CallOutcome.SENT}
        until(lambda: len(heard.of("status")) >= len(names), SECONDS)
        assert [status.task_id for status in heard.of("status")] == names
    finally:
        connection.stop()
