"""Carries out `holdfast volumes destroy --shred`, which also destroys the volume's encryption key.

Without its key the data cannot be read, even on a disk that the scheduler can no longer reach.
The scheduler keeps each volume's key in ZooKeeper, and may have copies in further places.

The core does no input or output. So the command asks the engine to drop the key, and is then tried
again in each step, until `ledger.keys` shows that the key is gone from every place.
"""

from collections.abc import Mapping, Sequence

from holdfast.core.effects import DropKey
from holdfast.core.errors import Conflict, NotFound, NotYetPossible
from holdfast.core.instances.volumes import recorded_volumes
from holdfast.core.records.encryption import Encryption, KeyState, encryption_from_labels
from holdfast.core.records.ledger import Ledger
from holdfast.core.replicated import shredding
from holdfast.core.replicated.commands import is_replicated
from holdfast.core.volumes.destroy import destroy_volume, move_copying_to
from holdfast.core.volumes.quarantined import Quarantined

REMAINING_COPIES = (
    "Holdfast cannot reach ZooKeeper's logs and snapshots, or copies and versions that others keep:"
    " whoever has one of them and the state key has this key, until you change the state key and"
    " destroy the former one. A machine that has run the instance may have the key in its memory"
    " until it is restarted"
)
"""The part of the reply that says where the key may still exist."""


def shred_volume(
    ledger: Ledger,
    volume_id: str,
    owner: str | None,
    quarantined: Mapping[str, Quarantined],
    now: float,
) -> str | None:
    """Destroy the volume and its key. Raises CommandRefused.

    Return the reply once the key is known to be gone. Return None while the engine has yet to act.
    `quarantined` has the volumes that no record explains, and `owner` is the value of `--owner`,
    which the operator must give for such a volume of another service.
    """
    # 1. Check that the key is this service's own, and that the volume is not in use.
    key = ledger.keys.known.get(volume_id)
    # A key that is derived from an operator's `secret` is not the scheduler's to destroy.
    if key is None or key.service != ledger.service.name or key.secret:
        raise _refusal(ledger, volume_id, key, quarantined)
    shredding.refuse_in_use(ledger, volume_id)

    # A volume that was made from a snapshot has a copy of its origin's key. All copies must go.
    volume_ids = [volume_id, *shredding.other_ids_to_shred(ledger, volume_id)]
    # 2. Mark the volume itself for destruction, unless an earlier try has shredded the key, or
    # `volumes forget` has given the volume up.
    if not key.shredded and not shredding.was_forgotten(ledger, volume_id):
        _mark_for_destruction(ledger, volume_id, owner, quarantined, now)
    # 3. Ask the engine to drop the keys from ZooKeeper. A later try finds them `shredded`.
    keys = [ledger.keys.known[id_] for id_ in volume_ids]
    if not all(key.shredded for key in keys):
        ledger.key_effects += [DropKey(id_, shred=True) for id_ in volume_ids]
        return None

    # 4. Reply once the copies in the further places are gone too.
    _require_gone_from_all_places(ledger, volume_id, keys)
    places = " and ".join(("ZooKeeper", *ledger.keys.places))
    reply = f"the key of volume {volume_id} is destroyed in {places}. {REMAINING_COPIES}"
    if volume_id in ledger.destroy_intents:  # the volume itself still exists
        reply += (
            ". The volume is destroyed when its agent offers it. If that never comes back, type"
            f" `holdfast volumes forget {volume_id}`"
        )
    return reply


def _mark_for_destruction(
    ledger: Ledger,
    volume_id: str,
    owner: str | None,
    quarantined: Mapping[str, Quarantined],
    now: float,
) -> None:
    """Do what `volumes destroy` does, which also refuses a volume that is in use."""
    # A move copies an instance's data into new volumes, its target. `destroy_volume` could give up
    # all volumes of that target, and not only this one, so refuse here.
    if move := move_copying_to(ledger, volume_id):
        raise Conflict(
            f"volume {volume_id} is the target of a move of {move.pod}. Nothing was changed."
            f" Its key is destroyed with the half copy: `holdfast pod move {move.pod} --cancel`"
        )
    if is_replicated(ledger, volume_id):
        # Without `--owner`, a Ceph image that another framework has taken over is refused. That is
        # intended, because that framework still needs the key.
        owner = None
    try:
        destroy_volume(ledger, volume_id, owner, quarantined, now)
    except NotFound:
        # Only the key is left: the volume was forgotten with its machine, or its record is lost.
        # Each Ceph pool must have responded, because one may have the volume in use.
        shredding.require_listings(ledger, volume_id)


def _require_gone_from_all_places(ledger: Ledger, volume_id: str, keys: Sequence[KeyState]) -> None:
    """Raise CommandRefused while a place other than ZooKeeper still has one of the keys."""
    # `uncopied` is the error of a failed removal. `copying` says that a removal is under way.
    worst = max(keys, key=lambda key: (bool(key.uncopied), key.copying))
    if worst.uncopied:
        raise Conflict(
            f"the key of volume {volume_id} is gone from ZooKeeper, but NOT from all its places:"
            f" {worst.uncopied}. The scheduler keeps trying. Repeat the command to see when it is"
        )
    if worst.copying:
        places = " and ".join(ledger.keys.places)
        raise NotYetPossible(
            f"the key of volume {volume_id} is gone from ZooKeeper, and is still being removed from"
            f" {places}. Repeat the command to see when that is done",
            places,
        )


def _refusal(
    ledger: Ledger, volume_id: str, key: KeyState | None, quarantined: Mapping[str, Quarantined]
) -> Conflict | NotFound:
    """Return the error for a volume whose key this service cannot destroy."""
    encryptions = {id_: encryption_from_labels(item.labels) for id_, item in quarantined.items()}
    encryptions |= {id_: volume.encryption for id_, volume in recorded_volumes(ledger).items()}
    encryption = encryptions.get(volume_id)
    if key is not None and key.service == ledger.service.name:
        encryption = Encryption(key.secret)
    elif volume_id not in encryptions:
        return NotFound(
            f"there is no volume {volume_id}, and no key of it; `holdfast volumes list` shows all"
        )
    if encryption is None:
        why = "it is not encrypted, so there is no key to destroy"
    elif encryption.secret:
        why = (
            f"its key is derived from secret {encryption.secret}, which Holdfast cannot destroy."
            " Its data is unreadable once all copies of that secret are gone: first move the other"
            " volumes to another secret"
        )
    else:
        why = "this service does not have its key, so it cannot tell that the key is gone"
    when = "in its storage" if volume_id in ledger.replicas.volumes else "when its agent offers it"
    return Conflict(
        f"volume {volume_id} cannot be shredded: {why}. Nothing was changed. Without --shred, the"
        f" volume is destroyed {when}"
    )
