"""Destroys the key of a volume, so that its data cannot be read wherever its disk is."""

from collections.abc import Mapping

from holdfast.core.effects import DropKey
from holdfast.core.errors import Conflict, NotFound, NotYet
from holdfast.core.instances.volumes import recorded_volumes
from holdfast.core.records.encryption import Encryption, KeyState, encryption_in
from holdfast.core.records.ledger import Ledger
from holdfast.core.replicated import shredding
from holdfast.core.replicated.orders import is_replicated
from holdfast.core.volumes.destroy import copying_to, destroy_volume
from holdfast.core.volumes.quarantined import Quarantined

OUT_OF_REACH = (
    "Holdfast cannot reach ZooKeeper's logs and snapshots, or copies and versions that others keep:"
    " whoever has one of them and the state key has this key, until you change the state key and"
    " destroy the former one. A machine that has run the instance may have the key in its memory"
    " until it is restarted"
)


def shred_volume(
    ledger: Ledger,
    volume_id: str,
    owner: str | None,
    quarantined: Mapping[str, Quarantined],
    now: float,
) -> str | None:
    """Destroy the volume and its key. Return the answer once the key is known to be gone. None
    if the engine has yet to act, and the command is to be tried again in the next step."""
    kept = ledger.keys.known.get(volume_id)
    if kept is None or kept.service != ledger.service.name or kept.secret:
        raise _refusal(ledger, volume_id, kept, quarantined)
    shredding.refuse_in_use(ledger, volume_id)
    ids = [volume_id, *shredding.with_same_key(ledger, volume_id)]
    if not kept.shredded and not shredding.was_forgotten(ledger, volume_id):
        if move := copying_to(ledger, volume_id):  # `destroy_volume` may give up its whole target
            raise Conflict(
                f"volume {volume_id} is the target of a move of {move.pod}. Nothing was changed."
                f" Its key is destroyed with the half copy: `holdfast pod move {move.pod} --cancel`"
            )
        if is_replicated(ledger, volume_id):
            owner = None  # a framework that has taken it over needs the key
        try:
            destroy_volume(ledger, volume_id, owner, quarantined, now)
        except NotFound:  # it was forgotten with its machine, or its record is lost
            shredding.require_listings(ledger, volume_id)
    copies = [ledger.keys.known[each] for each in ids]
    if not all(each.shredded for each in copies):
        ledger.key_orders += [DropKey(each, shred=True) for each in ids]
        return None
    kept = max(copies, key=lambda each: (bool(each.uncopied), each.copying))
    if kept.copying and not kept.uncopied:
        second = " and ".join(ledger.keys.places)
        raise NotYet(
            f"the key of volume {volume_id} is gone from ZooKeeper, and is still being removed from"
            f" {second}. Repeat the command to see when that is done",
            second,
        )
    if kept.uncopied:
        raise Conflict(
            f"the key of volume {volume_id} is gone from ZooKeeper, but NOT from all its places:"
            f" {kept.uncopied}. The scheduler keeps trying. Repeat the command to see when it is"
        )
    places = " and ".join(("ZooKeeper", *ledger.keys.places))
    text = f"the key of volume {volume_id} is destroyed in {places}. {OUT_OF_REACH}"
    if volume_id in ledger.intents:
        text += (
            ". The volume is destroyed when its agent offers it. If that never comes back, type"
            f" `holdfast volumes forget {volume_id}`"
        )
    return text


def _refusal(
    ledger: Ledger, volume_id: str, kept: KeyState | None, quarantined: Mapping[str, Quarantined]
) -> Conflict | NotFound:
    volumes = recorded_volumes(ledger)
    found = {id_: encryption_in(item.labels) for id_, item in quarantined.items()}
    found |= {id_: volume.encryption for id_, volume in volumes.items()}
    its = found.get(volume_id)
    if kept is not None and kept.service == ledger.service.name:
        its = Encryption(kept.secret)
    elif volume_id not in found:
        return NotFound(
            f"there is no volume {volume_id}, and no key of it; `holdfast volumes list` shows all"
        )
    if its is None:
        why = "it is not encrypted, so there is no key to destroy"
    elif its.secret:
        why = (
            f"its key is derived from secret {its.secret}, which Holdfast cannot destroy. Its data"
            " is unreadable once all copies of that secret are gone: first move the other volumes"
            " to another secret"
        )
    else:
        why = "this service does not have its key, so it cannot tell that the key is gone"
    when = "in its storage" if volume_id in ledger.replicas.volumes else "when its agent offers it"
    return Conflict(
        f"volume {volume_id} cannot be shredded: {why}. Nothing was changed. Without --shred, the"
        f" volume is destroyed {when}"
    )
