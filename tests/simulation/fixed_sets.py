"""The scenarios with a fixed set of parts, which try the services and faults of one capability.

Each function gets the seed, and the name of a service or "" for the seed's own.
"""

import random
from dataclasses import replace

from holdfast.service.model import ServiceSpec
from tests.simulation import faults
from tests.simulation.parts.adoption import faults as adoption_faults
from tests.simulation.parts.adoption import services as adoption_services
from tests.simulation.parts.adoption.part import Adoption
from tests.simulation.parts.backups import faults as backup_faults
from tests.simulation.parts.backups import services as backup_services
from tests.simulation.parts.backups.part import Backups
from tests.simulation.parts.conversions import faults as conversion_faults
from tests.simulation.parts.conversions import services as conversion_services
from tests.simulation.parts.conversions.part import converting
from tests.simulation.parts.drills import faults as drill_faults
from tests.simulation.parts.drills.part import DrilledTenant, Drills
from tests.simulation.parts.drills.services import NEIGHBOURS, SHAPES, Shape
from tests.simulation.parts.encrypted_replicas import faults as replica_key_faults
from tests.simulation.parts.encrypted_replicas.part import EncryptedReplicas
from tests.simulation.parts.encryption import faults as key_faults
from tests.simulation.parts.encryption.part import Encryption
from tests.simulation.parts.guardrails import faults as policy_faults
from tests.simulation.parts.guardrails import images
from tests.simulation.parts.guardrails.part import Guardrails
from tests.simulation.parts.guardrails.policies import classified
from tests.simulation.parts.leaders import faults as leader_faults
from tests.simulation.parts.leaders import services as leader_services
from tests.simulation.parts.leaders.part import Leaders
from tests.simulation.parts.many.handover import HANDOVER, Handover, with_handover
from tests.simulation.parts.many.part import Many
from tests.simulation.parts.many.services import bystander
from tests.simulation.parts.many.tenant import Tenant
from tests.simulation.parts.moves import faults as move_faults
from tests.simulation.parts.moves import services as move_services
from tests.simulation.parts.moves.part import Moves
from tests.simulation.parts.records import faults as record_faults
from tests.simulation.parts.records import services as record_services
from tests.simulation.parts.records.part import Rebuilds
from tests.simulation.parts.replicated import faults as storage_faults
from tests.simulation.parts.replicated import services as storage_services
from tests.simulation.parts.replicated.part import Storage
from tests.simulation.parts.stamps import faults as stamp_faults
from tests.simulation.parts.stamps.part import StampFaults
from tests.simulation.parts.triggers import faults as trigger_faults
from tests.simulation.parts.triggers import services as trigger_services
from tests.simulation.parts.triggers.part import Triggers
from tests.simulation.scenario import Scenario
from tests.simulation.services import (
    BACKED_UP,
    DATABASES,
    SCENARIOS,
    SERVICES,
    with_check,
    with_growth,
    with_policy,
)
from tests.simulation.victims import chosen

MANY = "many in one framework"
POLICY, CHECK = " with a policy", " with a check"
"""These can follow the name of a service."""

KEYS_BY = dict(zip(("own", "secret", "nothing"), key_faults.WAYS, strict=True))


def name_of(service: str) -> str:
    """Return the name without what is added to it."""
    return service.removesuffix(CHECK).removesuffix(POLICY)


def _spec(services, name: str, seed: int, planned=()) -> ServiceSpec:
    spec = services[name_of(name)]()
    if POLICY in name:
        spec = with_policy(spec, seed)
    if any("resize" in fault.kind for fault in planned):
        spec = with_growth(spec, seed)
    return with_check(spec) if CHECK in name else spec


def service_of(seed: int) -> str:
    """Return the service of a basic seed. Every eighth has three of them."""
    if seed % 8 == 4:
        return MANY
    names = sorted(DATABASES if seed % 6 == 5 else SERVICES)
    name = names[(seed // 6 if seed % 6 == 5 else seed) % len(names)]
    return name + POLICY * (seed % 4 == 3) + CHECK * (seed % 5 == 2)


def basic(seed: int, name: str) -> Scenario:
    """Every fifth seed has a machine in another region, which no service may use."""
    name, planned = name or service_of(seed), faults.plan(seed)
    if name == MANY:
        return Scenario(bystander(), [Many()], planned)
    if name == HANDOVER:
        return Scenario(bystander(), [Handover(seed)], with_handover(seed, planned))
    spec = _spec(SERVICES | SCENARIOS | DATABASES, name, seed, planned)
    planned = faults.with_restores(seed, planned) if name == BACKED_UP else planned
    return Scenario(spec, [], planned, abroad=seed % 5 == 1)


def backups(seed: int, name: str, settings=None, adorned=lambda spec: spec) -> Scenario:
    def define(_, settings):
        return adorned(backup_services.definition(settings))

    settings = settings or backup_services.settings_of(seed)
    parts, planned = [Backups(settings, define)], backup_faults.plan(seed)
    return Scenario(define(None, settings), parts, planned, (10.0, 10.0, 30.0, 120.0), 3)


def repairs(seed: int, name: str) -> Scenario:
    """A service with or without backups meets faults that do not heal, after its usual ones."""
    chance = random.Random(f"repairs {seed}")
    found = backups(seed, "") if seed % 2 and not name else basic(seed, name)
    kinds = ["data_damaged", "data_damaged", "removed", "removed"]
    kinds += [] if found.parts else ["update_badly", "wears_out"]
    usual = [each for each in found.faults if each.at < 150.0 and each.kind != "uninstall"]
    at, lasting = 150.0, []
    for kind in chance.choices(kinds, k=chance.choice((1, 1, 2, 3))):
        at += chance.choice((1.0, 30.0))
        lasting.append(faults.Fault(at, kind, chance.randrange(10_000)))
    return replace(found, faults=[*usual, *lasting], is_brief=True)


def moves(seed: int, name: str) -> Scenario:
    planned = move_faults.plan(seed)
    own = move_services.name_of(seed) + POLICY * (seed % 7 == 3) + CHECK * (seed % 6 == 1)
    spec = _spec(move_services.SERVICES, name or own, seed, () if name else planned)
    patience = (30.0, 30.0, 45.0, 120.0)
    return Scenario(spec, [Moves()], planned, patience, 5, gives_back=seed % 9 == 2)


def replicated(seed: int, name: str) -> Scenario:
    name = name or storage_services.name_of(seed) + CHECK * (seed % 6 == 1)
    spec, planned = _spec(storage_services.SERVICES, name, seed), storage_faults.plan(seed)
    patience = (30.0, 130.0, 130.0, 280.0)
    return Scenario(spec, [Storage()], planned, patience, updated=storage_services.updated)


def conversions(seed: int, name: str) -> Scenario:
    spec = conversion_services.SERVICES[name or conversion_services.name_of(seed)]()
    planned, patience = conversion_faults.plan(seed), (45.0, 45.0, 60.0, 130.0)
    return Scenario(spec, converting(), planned, patience, 5, conversion_services.updated)


def _keys(seed: int, name: str):
    """Split a name such as `pair by secret` into that of the service, and its encryption."""
    service, _, by = name_of(name).partition(" by ")
    by = by or ("secret" if not name and seed % 3 == 2 else "own")
    return service + name.removeprefix(name_of(name)), KEYS_BY[by]


def encryption(seed: int, name: str) -> Scenario:
    name, how = _keys(seed, name)
    plain = moves(seed, name)
    spec, planned = key_faults.encrypted(plain.spec, how), key_faults.plan(seed)
    return replace(plain, spec=spec, parts=[Encryption(), *plain.parts], faults=planned)


def encrypted_replicas(seed: int, name: str) -> Scenario:
    """Odd seeds, and names that begin with `converted`, have conversions."""
    (name, how), half = _keys(seed, name), seed // 2
    if name.startswith("converted ") if name else seed % 2:
        plain = conversions(half, name.removeprefix("converted "))
        kinds = replica_key_faults.OF_CONVERSIONS
    else:
        is_clone = storage_services.name_of(half) == "clone"  # its original is plain
        plain = replicated(half, name or "single" * is_clone)
        kinds = replica_key_faults.OF_KEYS
    spec = replica_key_faults.encrypted(plain.spec, how)
    planned = replica_key_faults.with_keys(half, plain.faults, kinds)
    return replace(plain, spec=spec, parts=[EncryptedReplicas(), *plain.parts], faults=planned)


def leaders(seed: int, name: str) -> Scenario:
    name = name or chosen(list(leader_services.SERVICES), seed // 2) + CHECK * (seed % 3 == 1)
    spec = _spec(leader_services.SERVICES, name, seed)
    return Scenario(spec, [Leaders()], leader_faults.plan(seed), (90.0,))


def triggers(seed: int, name: str) -> Scenario:
    spec, planned = trigger_services.definition(), trigger_faults.faults_of(seed)
    return Scenario(spec, [Triggers()], planned, updated=trigger_services.updated)


def guardrails(seed: int, name: str) -> Scenario:
    """A name such as `home single` has the first policy, and the service."""
    policies = ("home", "both", "home", "both", "no_clone")
    names = (*conversion_services.SERVICES, "backups", "backups", "clone", "images")
    policy, name = name.split() or (chosen(policies, seed), chosen(names, seed))
    if name == "backups":
        free, ways = backups(seed, "", adorned=classified), ("new_from_backup", "audit")
    elif name == "images":
        registry = images.Images()
        spec = registry.checked(conversion_services.single(), "1")
        free, ways = Scenario(spec, [registry], images.plan(seed)), ()
    elif name == "clone":
        free, ways = replicated(seed, name), ("move_out", "rebalance")
    else:
        free, ways = conversions(seed, name), tuple(policy_faults.OF_MOVES)
    parts = [Guardrails(policy), *free.parts]
    planned = policy_faults.with_policies(seed, free.faults, ways)
    return replace(free, spec=classified(free.spec), parts=parts, faults=planned, patience=(60.0,))


_DRILLED = (
    *("three", "five", "hasty", "single", "many", "scheduled"),
    *("three", "checked", "movable", "crowded", "hasty", "replicated", "backed up"),
)


def drills(seed: int, name: str) -> Scenario:
    """Three services need another part, and have a drill of their `own`."""
    name = name or chosen(_DRILLED, seed)
    shape, own = Shape(drills=False) if name == "many" else SHAPES[name], ""
    if shape.hours == "soon" and seed % 3 == 0:
        shape = replace(shape, hours="closing")
    spec = shape.spec()
    found = Scenario(spec, [], ())
    if name == "many":
        tenants = Many(lambda world: [DrilledTenant(world, each) for each in NEIGHBOURS])
        found = Scenario(bystander(), [tenants], ())
    elif name == "movable":
        found, own = Scenario(spec, [Moves()], ()), "move-instance"
    elif name == "replicated":
        found, own = replicated(seed, "pair"), "fail-over-volume"
    elif name == "backed up":
        settings = backup_services.Settings(backup_services.Kind.SINGLE, 1, 3, "", "")
        found, own = backups(seed, "", settings), "restore-backup"
    return replace(
        found,
        spec=replace(found.spec, drills=spec.drills),
        parts=[Drills(shape), *found.parts],
        faults=drill_faults.plan(seed, own),
        patience=(80.0,),
        is_brief=seed % 10 != 5,
    )


def records(seed: int, name: str) -> Scenario:
    spec = record_services.SERVICES[name or chosen(list(record_services.SERVICES), seed)]()
    parts, planned = [Rebuilds(), *converting()], record_faults.plan(seed)
    return Scenario(spec, parts, planned, (30.0,), 5, conversion_services.updated, is_brief=True)


def stamps(seed: int, name: str) -> Scenario:
    """Odd seeds, and the name `records`, also exchange the records."""
    with_records = name == "records" if name else seed % 2 == 1
    spec = record_services.SERVICES["local"]()
    parts = [StampFaults(), *([Rebuilds()] if with_records else []), Moves()]
    return Scenario(spec, parts, stamp_faults.plan(seed, with_records), (30.0,), 5, is_brief=True)


def adoption(seed: int, name: str) -> Scenario:
    """A name such as `marathon undone multi` has the old scheduler, and may say that the adoption
    is undone in the end, and that the scheduler has another service."""
    own = [chosen(adoption_services.DRAWN, seed), "undone" * (seed % 2), "multi" * (seed % 5 == 3)]
    words = name.split() or own
    old = adoption_services.OLD_SCHEDULERS[words[0]]()
    spec = adoption_services.definition(old, None if name else seed)
    if not name:
        spec = with_policy(spec, seed) if seed % 11 == 5 else spec
        spec = with_check(spec) if seed % 6 == 2 else spec
    parts = [Adoption(old, undoes="undone" in words)]
    parts += [Many(lambda world: [Tenant(world, "one")])] if "multi" in words else []
    return Scenario(
        *(spec, parts, adoption_faults.plan(seed), (10.0, 40.0, 90.0), 5),
        updated=adoption_services.updated,
        is_brief=seed % 9 != 4,
    )


FIXED_SETS = {
    each.__name__.replace("_", "-"): each
    for each in (
        *(basic, backups, moves, replicated, conversions, encryption, encrypted_replicas),
        *(leaders, triggers, guardrails, drills, records, adoption),
        *(stamps, repairs),
    )
}
