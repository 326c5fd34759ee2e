"""Keeps an instance from starting on old data if its move may have finished without a record.

A move copies an instance's volumes from a source agent to a target agent, and then starts the
instance on the target. Suppose that ZooKeeper is restored from a copy which was made during the
move. The records then say that the data is on the source, but the target has the newest data.

A new scheduler cannot know whether its records are such a copy. So it doubts each unfinished move
that has a target, and lists it in `ledger.observed.doubted_moves`. The doubt ends when a status
update shows that the move has not finished, for example because the instance's old task still runs.
During the doubt the target is kept, and the instance does not start on the source. No start is
blocked while the service is being uninstalled.
"""

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.moves import Move
from holdfast.core.records.pods import Pod
from holdfast.core.records.unrecorded import OUTDATED_RECORDS_ADVICE


def why_move_blocks_start(ledger: Ledger, name: str) -> str | None:
    """Return why the instance `name` must not start on the source of its move; None if it may."""
    if name not in ledger.observed.doubted_moves or ledger.uninstalling is not None:
        return None
    pod = ledger.pods.get(name)
    return why_doubt_blocks_start(pod, ledger.moves.get(name)) if pod is not None else None


def why_doubt_blocks_start(pod: Pod, move: Move | None) -> str | None:
    """Return the same for an instance whose `move` is known to be doubted."""
    if move is None or move.target is None or not move.target.volumes:
        return None
    if not _has_source_volumes(pod, move):
        return None
    name = pod.name
    volume_id = move.target.volumes[0].id
    return (
        f"volume {volume_id} on {move.target.hostname} was made for a move of {name}, and has its"
        f" newest data if the records were restored from a copy. Then {OUTDATED_RECORDS_ADVICE}. If"
        f" they were not, it is a half copy: type `holdfast volumes destroy {volume_id}`"
    )


def _has_source_volumes(pod: Pod, move: Move) -> bool:
    """Return whether the instance would start on the volumes that the move copies from."""
    if pod.reservation is not None and pod.reservation.resource_id == move.source:
        return True
    # `move.storage` is set if the move converts the volumes, for example to another Ceph pool.
    # Replicated volumes are images in Ceph, and follow the instance to any agent. So they are still
    # the move's source even if the instance has got another reservation.
    return bool(pod.replicated_volume_ids and move.storage)
