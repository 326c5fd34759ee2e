"""Holds an instance whose move may have switched, although the records do not say so.

With restored records, the target of a move may have the newest data. Until the doubt ends (see
`Observed.doubted`), the target is kept and the instance does not start on its source.
"""

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.unrecorded import WAY_BACK


def why_held(ledger: Ledger, name: str) -> str:
    """Return why the instance must not start on the source of its move; "" if it may."""
    if name not in ledger.observed.doubted or ledger.uninstalling is not None:
        return ""
    move, pod = ledger.moves.get(name), ledger.pods.get(name)
    if move is None or move.target is None or not move.target.volumes:
        return ""
    on_source = pod and pod.reservation and pod.reservation.resource_id == move.source
    if not on_source and not (pod and pod.replicated and move.storage):  # as after a failover
        return ""
    volume = move.target.volumes[0].id
    return (
        f"volume {volume} on {move.target.hostname} was made for a move of {name}, and has its"
        f" newest data if the records were restored from a copy. Then {WAY_BACK}. If"
        f" they were not, it is a half copy: type `holdfast volumes destroy {volume}`"
    )
