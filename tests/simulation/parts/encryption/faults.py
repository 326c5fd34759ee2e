"""The faults of keys and disks. A seed has them in addition to those of moves."""

import random
from dataclasses import replace

from holdfast.core.records.causes import CauseCode
from holdfast.secrets.sealing import KEYS
from holdfast.service.model import EncryptionSpec, ServiceSpec
from tests.simulation.faults import Fault
from tests.simulation.parts.encryption.places import SECRET, VALUE
from tests.simulation.parts.moves import faults as moves
from tests.simulation.victims import chosen, seconds_of
from tests.simulation.world import World

WAYS = (EncryptionSpec(), EncryptionSpec(SECRET), None)


def encrypted(service: ServiceSpec, how: EncryptionSpec | None) -> ServiceSpec:
    pods = (
        pod.with_volumes(lambda volume: replace(volume, encryption=how)) for pod in service.pods
    )
    return replace(service, pods=tuple(pods))


def other_encryption(world: World, pick: int) -> None:
    if world.newest.alive and not world.uninstalling:
        world.order_update(encrypted(world.target, chosen(WAYS, pick)))


def cannot_encrypt(world: World, pick: int) -> None:
    """With a large `pick`, its first launch fails for another reason."""
    agent = chosen(world.agents, pick)
    agent.can_encrypt, agent.fails_once = False, pick >= 5000


def other_secret(world: World, pick: int) -> None:
    """The secret has another value until all faults end. Unless `pick` is 0, it is too short for a
    key: a volume that got one from it would need that value for ever."""
    world.keys.places.value = b"short" if pick else VALUE + b"!"
    volumes = (
        v for p in world.newest.view.pods.values() if p.reservation for v in p.reservation.volumes
    )
    if all(each.encryption and each.encryption.secret for each in volumes):
        world.judge.locked = world.judge.locked or world.clock.now


def folder_away(world: World, pick: int) -> None:
    folder = world.keys.places.folder
    folder.away = True
    world.clock.after(seconds_of(pick, 5.0, 120.0), lambda: setattr(folder, "away", False))


def folder_hangs(world: World, pick: int) -> None:
    world.keys.places.rounds.hang = True
    world.clock.after(seconds_of(pick, 5.0, 120.0), world.keys.places.rounds.go_on)


def keys_lost(world: World, pick: int) -> None:
    """The records lose the keys that have a copy, as with `--rebuild` or `--restore-records`."""
    if world.newest.alive and not world.newest._busy:
        world.newest.die()
        for volume, copy in world.keys.places.folder.files.items():
            if copy.sealed and b"sealed" in world.records.raw.get(KEYS + volume, b""):
                del world.records.raw[KEYS + volume]
                world.judge.copied.add(volume)


def other_state_key(world: World, pick: int) -> None:
    world.keys.places.state_keys.insert(0, f"state key {len(world.keys.places.state_keys)}")
    world.newest.die()


def plain_folder(world: World, pick: int) -> None:
    """An empty folder takes the place of a volume that has served, and its task ends."""
    pod = world.newest.view.pods.get(chosen(world.pod_names(), pick))
    if pod is None or not any(task.available for task in pod.tasks):
        return
    volume = next((v.id for v in pod.reservation.volumes if v.id in world.judge.policies), None)
    if volume is None:
        return
    world.keys.lost_policies[volume] = world.judge.policies.pop(volume)
    world.reports.states[volume] = world.reports.states[volume]._replace(encrypted_with="")
    for agent in world.agents:
        for executor in [each for each in agent.executors.values() if volume in each.volumes]:
            agent.end_executor(executor)


def shred(world: World, pick: int) -> None:
    """The source of a move. One pick of four is a volume in use, which must be refused."""
    if pick % 4 == 3:
        for volume in sorted(world.newest.ledger.index.instance_by_volume)[:1]:
            world.keys.shred(volume)
    elif volume := moves._left(world, CauseCode.MOVED, pick):
        world.keys.shred(volume)


OF_KEYS = {
    each.__name__: each
    for each in (
        other_encryption,
        cannot_encrypt,
        other_secret,
        folder_away,
        folder_hangs,
        keys_lost,
        other_state_key,
        plain_folder,
        shred,
    )
}


def plan(seed: int) -> list[Fault]:
    chance = random.Random(f"encryption {seed}")
    faults = moves.plan(seed)
    for kind in chance.choices(list(OF_KEYS), k=chance.choice((1, 2, 4))):
        at = 0.0 if kind == "cannot_encrypt" else round(chance.uniform(20.0, 110.0), 2)
        faults.append(Fault(at, kind, chance.randrange(10_000)))
    return sorted(faults, key=lambda fault: fault.at)
