"""Which refusals of the master end a subscription."""

from unittest.mock import Mock

from holdfast.mesos import calls
from holdfast.mesos.channel import _refused
from holdfast.mesos.connection import SchedulerConnection
from holdfast.mesos.subscription import Subscription


def test_a_forbidden_role_does_not_end_it_but_another_forbidden_call_does():
    connection = SchedulerConnection(lambda: {"roles": ["forbidden"]}, Mock(), Mock())
    channel, stale = Mock(), Mock()
    channel.send.return_value = _refused(403, "Not authorized to use roles 'forbidden'")
    connection._subscription = Subscription(channel, "url", "stream", "framework", stale, None)
    assert "Not authorized" in connection.framework_update()().reason
    stale.assert_not_called()
    connection.call(calls.decline((), 0.0))
    stale.assert_called_once()
