"""The faults of keys. A seed has them beside those of replicated volumes, or of conversions."""

import random
from dataclasses import replace

from holdfast.core import operator_commands as od
from holdfast.service.model import EncryptionSpec, ServiceSpec
from tests.simulation.faults import Fault
from tests.simulation.parts.encryption import faults as of_local
from tests.simulation.parts.encryption.faults import WAYS
from tests.simulation.parts.replicated.judge import id_of
from tests.simulation.victims import chosen


def encrypted(service: ServiceSpec, how: EncryptionSpec | None) -> ServiceSpec:
    pods = (
        replace(
            pod,
            replicated_volumes=tuple(replace(v, encryption=how) for v in pod.replicated_volumes),
        )
        for pod in service.pods
    )
    changed = replace(service, pods=tuple(pods))
    has_both = any(p.volumes for p in service.pods) and any(
        p.replicated_volumes for p in service.pods
    )
    return changed if has_both else of_local.encrypted(changed, how)


def other_encryption(world, pick: int) -> None:
    if world.newest.alive and not world.uninstalling:
        world.order_update(encrypted(world.target, chosen(WAYS, pick)))


def short_secret(world, pick: int) -> None:
    """The secret gives no key until all faults end."""
    world.keys.places.value = b"short"


def lost_folder(world, pick: int) -> None:
    """The encrypted folder of a volume that has served is away, and its tasks end."""
    pod = world.newest.view.pods.get(chosen(world.storage.names(), pick))
    if pod is None or not any(task.available for task in pod.tasks):
        return
    for image in world.storage.cluster.images.values():
        if id_of(image) in pod.replicated_volume_ids and image.content.policy:
            image.content.hidden, image.content.policy = image.content.policy, ""
    for agent in world.agents:
        for executor in [each for each in agent.executors.values() if each.pod == pod.name]:
            agent.end_executor(executor)


def shred(world, pick: int) -> None:
    """One pick of four may be a volume in use, which must be refused."""
    volumes = world.newest.view.replicas.volumes.values()
    if id_ := chosen(sorted(v.id for v in volumes if v.left is not None or pick % 4 == 3), pick):
        world.keys.shred(id_)


def new_key(world, pick: int) -> None:
    world.order(
        od.CommandVerb.POD_MOVE,
        chosen(world.pod_names(), pick),
        storage=world.conversions.wanted,
        force=True,
    )


OF_KEYS = {
    each.__name__: each
    for each in (
        *(other_encryption, short_secret, lost_folder, shred),
        *(of_local.cannot_encrypt, of_local.folder_away, of_local.other_state_key),
    )
}
OF_CONVERSIONS = OF_KEYS | {"new_key": new_key}


CLONED = ("snapshot", "restore_snapshot", "shred", "pod_replace_named", "destroy_volume", "shred")
COPIED = ("new_key", "shred", "shred")
"""One seed of four has these in turn: by chance, a key is hardly ever left to shred."""


def with_keys(seed: int, faults: list[Fault], kinds) -> list[Fault]:
    chance = random.Random(f"encrypted replicas {seed}")
    turns = (COPIED if "new_key" in kinds else CLONED) if seed % 4 == 0 else ()
    faults += (Fault(60.0 + 25 * n, kind, chance.randrange(10_000)) for n, kind in enumerate(turns))
    for kind in chance.choices(list(kinds), k=chance.choice((1, 2, 4))):
        faults.append(Fault(round(chance.uniform(20.0, 150.0), 2), kind, chance.randrange(10_000)))
    return sorted(faults, key=lambda fault: fault.at)
