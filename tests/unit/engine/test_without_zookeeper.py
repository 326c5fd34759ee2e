"""No commit waits for ever for a ZooKeeper that is away."""

import threading
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from holdfast.engine.exit import exit_when_zookeeper_is_lost


@pytest.mark.parametrize("stops", [False, True])
def test_the_store_is_closed_also_while_the_scheduler_stops(stops):
    store = SimpleNamespace(wiped=False, connected=False, close=Mock())
    ending = Mock(stop=threading.Event())
    if stops:
        ending.stop.set()
    exit_when_zookeeper_is_lost(store, 0.01, ending)
    store.close.assert_called_once_with()
    assert ending.called is not stops
