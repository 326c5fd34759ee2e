"""Decides whether a new leader has proof that its records are current.

The former leader seals its records only while it has checked them against Mesos, and has seen no
task and no reservation that they lack. With exactly those records, the new leader knows all that
the former one knew. So it may start instances as that one would have, without a wait for offers.
"""

from holdfast.state.seal import Handover


def why_in_doubt(handover: Handover | None) -> str | None:
    """Return why the records could be older than what runs; None if they are proven current."""
    if handover is None:
        return "no scheduler has handed them over"
    seal, found = handover.seal, handover.found
    if seal is None:
        return "the former leader has not confirmed them"
    if (seal.created, seal.version) != (found.created, found.version):
        return "the confirmation of the former leader is a copy"
    if seal.records != found.records:
        return "they differ from those that the former leader has written"
    # A snapshot of ZooKeeper has a seal that fits, and the sessions. A leader that has lost a
    # transaction cannot write another one. A restart of ZooKeeper ends all connections; the command
    # `restore` of version 3.9 does not.
    if handover.asked is None or handover.written < handover.asked:
        return "the former leader has not written since this scheduler last connected to ZooKeeper"
    if handover.written < handover.seen:
        return "ZooKeeper has gone back: this scheduler has seen later ones"
    return None
