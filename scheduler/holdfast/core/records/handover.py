"""Decides whether a scheduler that takes over the lead has proof that its records are current.

Records in ZooKeeper can be outdated, for example after ZooKeeper was restored from a snapshot. So a
new leading scheduler normally waits for offers before it starts an instance, because the offers
may show volumes that the records lack. With a proof it can skip this wait.

The proof is a seal, which the previous leader stores in the ZooKeeper node `epoch` with each of its
transactions. The seal has a digest of all records. A leader seals only while it has checked its
records against Mesos, and has seen no task and no reservation that they lack. With exactly those
records, the new leader knows as much as the previous one. `unrecorded.py` lists all conditions.
"""

from holdfast.state.seal import Handover


def why_records_unproven(handover: Handover | None) -> str | None:
    """Return why the records could be older than the cluster; None if they are proven current.

    `handover` has the facts that the new leader has read from ZooKeeper.
    """
    if handover is None:
        return "no scheduler has handed them over"

    stored_seal = handover.seal
    expected_seal = handover.found  # computed from the node `epoch` and the loaded records
    if stored_seal is None:
        return "the former leader has not confirmed them"
    # A copy of the node has another creating transaction or another version than the seal names.
    if (stored_seal.created, stored_seal.version) != (expected_seal.created, expected_seal.version):
        return "the confirmation of the former leader is a copy"
    if stored_seal.records != expected_seal.records:  # the digests differ
        return "they differ from those that the former leader has written"

    # A snapshot of ZooKeeper has a valid seal and even keeps the sessions, so the seal's age
    # matters too. All three values are ids of ZooKeeper transactions, which only grow.
    sealed_in = handover.written
    seal_requested_in = handover.asked  # None if this scheduler has lost that connection since
    latest_ever_seen = handover.seen
    # A restart of ZooKeeper ends all connections, and a leader that has lost a transaction cannot
    # write another one. So a seal after this scheduler's request rules out a start from a snapshot.
    if seal_requested_in is None or sealed_in < seal_requested_in:
        return "the former leader has not written since this scheduler last connected to ZooKeeper"
    # The command `restore` of ZooKeeper 3.9 goes back to a snapshot, and keeps the connections.
    if sealed_in < latest_ever_seen:
        return "ZooKeeper has gone back: this scheduler has seen later ones"
    return None
