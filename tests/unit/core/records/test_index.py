"""Indexes over the records: what they say is what the records say."""

from holdfast.core.records.peer_addresses import PeerAddresses
from holdfast.core.records.pods import Pod
from holdfast.service.task_env import MOST_OF_PEERS


def test_each_instance_is_told_of_the_others_in_order() -> None:
    addresses = PeerAddresses()
    pods = [Pod("db", index) for index in range(11)]
    for index in (10, 2, 0):
        addresses.put(pods[index], f"10.0.0.{index}")
    assert addresses.without(pods[1]) == "db-0=10.0.0.0,db-2=10.0.0.2,db-10=10.0.0.10"
    assert addresses.without(pods[2]) == "db-0=10.0.0.0,db-10=10.0.0.10"
    addresses.put(pods[0], "10.0.1.0")
    addresses.put(pods[2], None)
    assert addresses.without(pods[1]) == "db-0=10.0.1.0,db-10=10.0.0.10"


def test_a_list_that_no_task_would_get_is_empty() -> None:
    addresses, pods = PeerAddresses(), [Pod("db", index) for index in range(3)]
    for pod in pods:
        addresses.put(pod, "a" * (MOST_OF_PEERS // 2 - 6))
    assert addresses.all() == ""
    assert len(addresses.without(pods[2])) == MOST_OF_PEERS - 1
    addresses.put(pods[0], "a" * (MOST_OF_PEERS // 2 - 5))
    assert addresses.without(pods[2]) == ""
