"""The scenario in which one service has any set of capabilities, and their work overlaps.

Each capability adds its keys of svc.yml, its parts, the orders that put it to work, and its faults.
"""

import random
from dataclasses import dataclass, field, replace

import yaml

from tests.simulation import faults
from tests.simulation.busy import Overlap
from tests.simulation.faults import Fault
from tests.simulation.part import Part
from tests.simulation.parts.adoption import faults as adoption_faults
from tests.simulation.parts.adoption import services as adoption_services
from tests.simulation.parts.adoption.part import Adoption
from tests.simulation.parts.backups import faults as backup_faults
from tests.simulation.parts.backups import services as backup_services
from tests.simulation.parts.backups.part import Backups
from tests.simulation.parts.clones import faults as clone_faults
from tests.simulation.parts.clones.part import Clones
from tests.simulation.parts.conversions import faults as conversion_faults
from tests.simulation.parts.conversions.part import Conversions
from tests.simulation.parts.drills import faults as drill_faults
from tests.simulation.parts.drills.part import Drills
from tests.simulation.parts.drills.services import Shape
from tests.simulation.parts.encrypted_replicas import faults as replica_key_faults
from tests.simulation.parts.encrypted_replicas.part import EncryptedReplicas
from tests.simulation.parts.encryption import faults as key_faults
from tests.simulation.parts.encryption.part import Encryption
from tests.simulation.parts.guardrails import faults as policy_faults
from tests.simulation.parts.guardrails.part import Guardrails
from tests.simulation.parts.guardrails.policies import classified
from tests.simulation.parts.leaders import faults as leader_faults
from tests.simulation.parts.leaders import services as leader_services
from tests.simulation.parts.leaders.part import Leaders
from tests.simulation.parts.many.part import Many
from tests.simulation.parts.many.services import DEFINITIONS
from tests.simulation.parts.many.tenant import Tenant
from tests.simulation.parts.moves import faults as move_faults
from tests.simulation.parts.moves.part import Moves
from tests.simulation.parts.records.part import Rebuilds
from tests.simulation.parts.replicated import faults as storage_faults
from tests.simulation.parts.replicated.part import Storage
from tests.simulation.parts.replicated.services import AFTER_SECONDS, STORAGE
from tests.simulation.parts.stamps import faults as stamp_faults
from tests.simulation.parts.stamps.part import StampFaults
from tests.simulation.parts.triggers import faults as trigger_faults
from tests.simulation.parts.triggers import services as trigger_services
from tests.simulation.parts.triggers.part import Triggers
from tests.simulation.recheck import Slices, WithoutCaches
from tests.simulation.scenario import Scenario
from tests.simulation.services import loaded

DEPLOYED = 70.0
"""Most services are deployed by then."""

SVC_YML = """
name: sim
scheduler: {principal: sim-principal, user: nobody, zookeeper: "zk:2181"}
pods:
  db:
    allow-decommission: true
    min-ready-secs: 0
    placement: hostname:UNIQUE
    volume: {path: data, type: ROOT, size: 512}
    tasks:
      server:
        goal: RUNNING
        cmd: run
        cpus: 0.5
        memory: 128
        ports: {client: {port: 0}}
        readiness-check: {cmd: ready, interval: 5, delay: 0, timeout: 5}
      init: {goal: ONCE, cmd: finish, cpus: 0.1, memory: 32}
plans:
  deploy: {phases: {db: {pod: db, strategy: parallel, steps: [default: [[init], [server]]]}}}
"""

ENGINES = {each.name: each for each in (Overlap, Slices, WithoutCaches)}
"""The ways in which the engine can work. Any name of a service can end in `+overlap` and so on."""


@dataclass
class Mix:
    """`work` are sequences of orders that all happen. Of `troubles`, a seed draws a few."""

    names: set[str]
    chance: random.Random
    svc: dict = field(default_factory=lambda: yaml.load(SVC_YML, yaml.CSafeLoader))
    parts: list[Part] = field(default_factory=lambda: [Moves()])
    work: list[tuple[str, ...]] = field(default_factory=list)
    troubles: list[list[str]] = field(default_factory=list)

    @property
    def pod(self) -> dict:
        return self.svc["pods"]["db"]

    def add(self, parts, work, *troubles) -> None:
        """`work` are the sequences to choose from, each with spaces between its orders."""
        self.parts += parts
        self.work.append(tuple(self.chance.choice(work).split()))
        self.troubles.append([kind for kinds in troubles for kind in kinds])


def moves(mix: Mix) -> None:
    """Each mixed world has the part, whose judge follows the data."""
    orders = (*move_faults.MOVE_ORDERS, "pod_move", "pod_move return_to_source")
    mix.add([], orders, move_faults.MOVE_ORDERS, move_faults.OF_COPIES, move_faults.OTHER_ORDERS)


def backups(mix: Mix) -> None:
    kinds, choice = backup_services.Kind, mix.chance.choice
    has_copies = "min-serving-copies" in mix.pod
    settings = backup_services.Settings(
        choice((kinds.SHARDS, kinds.COPIES)) if has_copies else kinds.APART,
        mix.pod["count"],
        keep=choice((1, 2)),
        snapshot=choice(("", "", "stop", "stop" if "encryption" in mix.names else "clone")),
        schedule=choice(("", "", "*/2 * * * *")),
    )
    text = backup_services.definition_text(settings)
    mix.svc["backups"] = yaml.load(text, yaml.CSafeLoader)["backups"]
    sequels = ("", "backup_restore", "backup_restore", "backup_verify", "replace_empty backup_now")
    work = [f"backup_now {each}" for each in sequels]
    mix.add([Backups(settings)], work, backup_faults.TROUBLES, backup_faults.COMMANDS)


def replicated(mix: Mix) -> None:
    """One service in four begins on local volumes."""
    work = ["convert"]
    if mix.chance.random() < 0.75:
        mix.pod["volume"] |= {"type": "REPLICATED", "storage": STORAGE}
        mix.pod["failover"] = {"after-secs": AFTER_SECONDS}
        work += [f"on/{kind}" for kind in storage_faults.LOSSES]
        work += ["pod_failover_forced", "snapshot restore_snapshot", "grow"]
    of_pools = (*conversion_faults.OF_AGENTS, *conversion_faults.OF_STORAGE)
    mix.add([Conversions(), Storage()], work, of_pools, conversion_faults.ORDERS)


def encryption(mix: Mix) -> None:
    mix.pod["volume"]["encryption"] = True
    if "replicated" in mix.names:
        work = ("", "new_key shred", "other_state_key")
        mix.add([EncryptedReplicas()], work, replica_key_faults.OF_CONVERSIONS)
    else:
        work = ("", "pod_move_in_place shred", "other_state_key")
        mix.add([Encryption()], work, key_faults.OF_KEYS)


def _endpoint(mix: Mix) -> dict:
    endpoint = {"pod": "db", "port": "client", "role": {"url": "http://${POD_IP}/"}}
    return mix.svc.setdefault("endpoints", {}).setdefault(leader_services.ENDPOINT, endpoint)


def leaders(mix: Mix) -> None:
    _endpoint(mix)["switchover"] = {"cmd": "hand over", "timeout": leader_services.TIMEOUT}
    mix.add([Leaders()], ("switchover", "new_version"), leader_faults.OF_LEADERS)


def triggers(mix: Mix) -> None:
    own = trigger_services.svc_yml()
    mix.pod["resource-sets"] = own["pods"]["db"]["resource-sets"]
    mix.pod["tasks"] = own["pods"]["db"]["tasks"] | mix.pod["tasks"]
    mix.svc["plans"] = own["plans"] | mix.svc["plans"]
    mix.add([Triggers()], ("update", "secret_changes", "start_by_hand"), trigger_faults.OFTEN)


def guardrails(mix: Mix) -> None:
    policies = sorted(policy_faults.OF_POLICY.keys() - {"policy_free"})
    ways = [*policy_faults.OF_ALL, *policy_faults.OF_MOVES]
    ways += ("new_from_backup", "audit") if "backups" in mix.names else ()
    work = [f"{policy} {way}" for policy in ("", "", *policies) for way in ways]
    is_scheduled = any("schedule" in each for each in mix.svc.get("backups", {}).values())
    mix.add([Guardrails(mix.chance.choice(("home", "both")), is_scheduled)], work, policies, ways)


def drills(mix: Mix) -> None:
    shape = Shape(task="server", moves=True, commands="many" not in mix.names)
    mix.svc["drills"] = shape.section()
    _endpoint(mix)
    needs = {"run_fail-over-volume": "replicated", "run_restore-backup": "backups"}
    runs = [each for each in drill_faults.RUNS if each not in (*needs, "run_kill-web")]
    runs += 4 * [each for each in needs if needs[each] in mix.names]
    others = (each for each in drill_faults.OF_A_SERVICE if each not in drill_faults.RUNS)
    mix.add([Drills(shape)], runs, others, drill_faults.OF_THE_SITE)


def records(mix: Mix) -> None:
    work = ("rebuild", "copy_records restore_records", "copy_records scale restore_records")
    mix.add([Rebuilds()], work, ("scale", "start_empty", "go_back", "end_tasks"))


def many(mix: Mix) -> None:
    name = mix.chance.choice(list(DEFINITIONS))
    part = Many(lambda world: [Tenant(world, name)])
    mix.add([part], ("", "host_closed"), ("update", "uninstall", "host_closed", "pod_replace"))


def adoption(mix: Mix) -> None:
    """It has begun before the work of the others."""
    old = adoption_services.OLD_SCHEDULERS[mix.chance.choice(("marathon", "commons"))]()
    adoption_services.adoptable(mix.svc, old)
    part = Adoption(old, undoes=mix.chance.random() < 0.3, starts_at=adoption_faults.BEGIN)
    work = ("", "finish", "finish", "undo_one adopt finish", "undo adopt")
    mix.add([part], work, (each.__name__ for each in adoption_faults.TROUBLES), ["old_replaces"])


def clones(mix: Mix) -> None:
    sequels = ("original_off", "pod_restart", "resize", "pod_move", "pod_replace destroy")
    work = [f"clone {each}" for each in (*sequels, "original_off destroy_duplicate")]
    mix.add([Clones()], work, clone_faults.OF_CLONES)


def stamps(mix: Mix) -> None:
    work = stamp_faults.WITH_RECORDS if "records" in mix.names else stamp_faults.STORIES
    mix.add([StampFaults()], work, stamp_faults.OWN)


CAPABILITIES = {
    each.__name__: each
    for each in (
        *(moves, backups, replicated, encryption, leaders, triggers, guardrails, drills),
        *(records, many, adoption),
        clones,
        stamps,
    )
}
BESIDE_ADOPTION = {"moves", "backups", "leaders", "triggers", "guardrails", "drills", "many"}
"""The others need volumes or labels that an old scheduler does not make."""


def drawn(seed: int) -> list[str]:
    """Return the capabilities of a seed: mostly a few, and now and then all."""
    chance = random.Random(f"capabilities {seed}")
    usual = [name for name in CAPABILITIES if name not in ("adoption", "clones", "stamps")]
    (count,) = chance.choices((2, 3, 4, 6, len(usual)), (9, 9, 4, 2, 1))
    names = chance.sample(usual, count)
    if BESIDE_ADOPTION.issuperset(names) and random.Random(f"adopts {seed}").random() < 0.25:
        names.append("adoption")
    if random.Random(f"clones {seed}").random() < 0.2:
        names.append("clones")
    if random.Random(f"stamps {seed}").random() < 0.25:
        names.append("stamps")
    if chance.random() < 0.15:
        names.append("overlap")
    if chance.random() < 0.15:
        names.append("slices" if "many" in names else chance.choice(("slices", "uncached")))
    return names


def mixed(seed: int, name: str) -> Scenario:
    """A name such as `moves leaders` has the capabilities."""
    names = set(name.split() or drawn(seed))
    if unknown := names - CAPABILITIES.keys() - ENGINES.keys():
        raise ValueError(f"{min(unknown)} is none of {', '.join(CAPABILITIES | ENGINES)}")
    chance = random.Random(f"mixed {seed}")
    mix = Mix(names, chance)
    mix.pod["count"] = 3 if "drills" in names else chance.choice((2, 2, 3))
    if "drills" in names or chance.random() < 0.5:
        mix.pod["min-serving-copies"] = mix.pod["count"] - 1
    if chance.random() < 0.25:
        mix.pod["after-replace"] = [{"restart": "db"}]
    for each in (each for each in CAPABILITIES if each in names):
        CAPABILITIES[each](replace(mix, chance=random.Random(f"{each} in {seed}")))
    mix.parts += [ENGINES[each]() for each in ENGINES if each in names]
    spec = classified(loaded(mix.svc)) if "guardrails" in names else loaded(mix.svc)
    return Scenario(
        *(spec, mix.parts, _plan(mix, seed), (30.0, 60.0, 130.0)),
        updated=trigger_services.updated,
        is_brief=seed % 5 != 0,
    )


def _plan(mix: Mix, seed: int) -> list[Fault]:
    """Return the work of all capabilities and some faults. A third of them waits for a moment of
    some part, so that they meet its work."""
    chance = mix.chance
    until = DEPLOYED + len(mix.work) * chance.choice((5.0, 20.0, 50.0))
    moments = [part.moments for part in mix.parts if part.moments]
    timed = []
    for orders in mix.work:
        at = chance.uniform(DEPLOYED, until)
        for kind in orders:
            timed.append((at, kind))
            at += chance.uniform(10.0, 60.0)
    on = faults.switched_on(seed)
    kinds = chance.choices(list(on), list(on.values()), k=chance.choice((0, 1, 3, 6)))
    kinds += chance.choices(("kill", "crash", "resize", "update"), k=chance.choice((0, 1)))
    for troubles in mix.troubles:
        kinds += chance.choices(troubles, k=chance.choice((0, 1, 2)))
    again = [kind for _, kind in timed if "/" not in kind and chance.random() < 0.5]
    for kind in (*kinds, *again):
        if kind in again or chance.random() < 0.35:
            timed.append((DEPLOYED, f"{chance.choice(chance.choice(moments))}/{kind}"))
        else:
            timed.append((chance.uniform(DEPLOYED - 20.0, until + 30.0), kind))
    return [Fault(round(at, 2), kind, chance.randrange(10_000)) for at, kind in sorted(timed)]
