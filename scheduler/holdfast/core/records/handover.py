"""Decides whether a scheduler that takes over the lead has proof that its records are current.

Records in ZooKeeper can be outdated, for example after ZooKeeper was restored from a snapshot. So a
new leading scheduler normally waits for offers before it starts an instance, because the offers
may show volumes that the records lack. With a proof it can skip this wait.

The proof is a *seal*, and comes about as follows:

1. When a standby connects to ZooKeeper, it writes a request for a seal.
2. The leader answers only if it has checked its records against Mesos, and has seen no task and no
   reservation that they lack. It then stores a seal in the node `epoch` with each transaction. The
   seal has a digest of all records, and that node's version and creating transaction.
3. When the standby takes over, this module checks that the seal fits the loaded records, and that
   it is recent. Then the new leader knows as much as the previous one.

`unrecorded.py` lists all conditions.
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
    # If the records were copied into ZooKeeper, the node `epoch` was created or written anew. Its
    # creating transaction or its version then differs from the one that the seal names.
    if (stored_seal.created, stored_seal.version) != (expected_seal.created, expected_seal.version):
        return "the confirmation of the former leader is a copy"
    if stored_seal.records != expected_seal.records:  # the digests differ
        return "they differ from those that the former leader has written"

    # An old snapshot of ZooKeeper passes the checks above, so the seal's age matters too. The three
    # values are ids of ZooKeeper transactions (zxids), and a later transaction has a higher id.
    sealed_in = handover.written
    # This scheduler's request of step 1; None if it made none, or has lost that connection since.
    seal_requested_in = handover.asked
    latest_ever_seen = handover.seen  # the last change of `epoch` that this scheduler has seen
    # A restart of ZooKeeper from a snapshot ends all connections, so this scheduler's request would
    # come after that restart. And a leader whose transactions the snapshot lacks cannot write any
    # more. So if the seal is later than the request, no restart has lost a transaction.
    if seal_requested_in is None or sealed_in < seal_requested_in:
        return "the former leader has not written since this scheduler last connected to ZooKeeper"
    # The command `restore` of ZooKeeper 3.9 goes back to a snapshot, and keeps the connections.
    if sealed_in < latest_ever_seen:
        return "ZooKeeper has gone back: this scheduler has seen later ones"
    return None
