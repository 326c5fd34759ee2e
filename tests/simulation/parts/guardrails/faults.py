"""What operators do to the policy, and the ways out that no other seed tries."""

import random
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

from holdfast.backup.records import keep_copies
from holdfast.core import operator_commands as od
from holdfast.core.backups.choice import choose_for_new_service
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.errors import CannotRestore
from holdfast.core.moves.rebalance import propose_moves
from holdfast.mesos.parse import parse_offer
from holdfast.service.model import Constraint, Operator
from tests.simulation import resources
from tests.simulation.faults import Fault
from tests.simulation.parts.backups.services import REPOSITORY
from tests.simulation.parts.guardrails.policies import OUTSIDE, POLICIES, WEAK
from tests.simulation.registry import offer_message
from tests.simulation.victims import chosen


def _write(name, world, pick):
    world.guardrails.write_policy(name)


def _rules_in_force(world):
    """Return the rules once the scheduler has decided under the last ones; else None."""
    scheduler, rules = world.newest, world.guardrails.rules
    is_shown = scheduler.listens and not scheduler.engine._unstored
    return rules if is_shown and scheduler.framework.rules is rules else None


def move_out(world, pick):
    to = f"host-{chosen(sorted(OUTSIDE), pick)}"
    world.order(od.CommandVerb.POD_MOVE, chosen(world.pod_names(), pick // 3), to=to, force=True)


def return_to_retired(world, pick):
    held = (left.reservation for left in world.newest.view.retired.values())
    if id_ := chosen(sorted(volume.id for each in held for volume in each.volumes), pick):
        world.order(od.CommandVerb.VOLUMES_RESTORE, id_, force=True)


def weaker_class(world, pick):
    """A policy without rules would allow it."""
    if (rules := _rules_in_force(world)) and rules.regions is not None and not world.uninstalling:
        spec = replace(world.target, data_class=WEAK)
        world.order_update(spec)


def other_host(world, pick):
    """svc.yml forbids the host of the first instance."""
    pod = world.newest.view.pods.get("db-0")
    if world.newest.alive and pod and pod.reservation and not world.uninstalling:
        rule = Constraint("hostname", Operator.IS_NOT, pod.reservation.hostname)
        pods = (replace(each, placement=(*each.placement, rule)) for each in world.target.pods)
        world.order_update(replace(world.target, pods=tuple(pods)))


def rebalance(world, pick):
    if (rules := _rules_in_force(world)) is None:
        return
    offers = []
    for known in world.master.agents.values():
        free = {kind: n for kind, n in known.total.items() if not resources.is_reserved(kind)}
        offers.append(parse_offer(offer_message("", known, free, "", world.spec.role)))
    regions = {agent.hostname: agent.region for agent in world.agents}
    for move in propose_moves(world.newest.view, offers).moves:
        world.seen.add("a proposal of rebalance")
        if not rules.has(regions[move.target]):
            world.guardrails.regions.violate(
                f"rebalance proposes to move {move.pod} to {move.target}"
            )
        world.order(od.CommandVerb.POD_MOVE, move.pod, to=move.target)


def archive_records(world, pick):
    """The scheduler's thread does one round."""
    if (rules := _rules_in_force(world)) is None:
        return

    def save(records, witnesses):
        world.seen.add("a copy of the records")
        if not rules.stores:
            world.guardrails.regions.violate("the records are copied to a forbidden repository")

    stops, scheduler = iter((False, True)), world.newest
    archive = SimpleNamespace(save=save, repositories=SimpleNamespace(records=REPOSITORY))
    once = SimpleNamespace(wait=lambda seconds: next(stops))
    keep_copies(archive, scheduler.store.load, once, policy=lambda: scheduler.policy.in_force.site)


def new_from_backup(world, pick):
    """Another scheduler is started with --from-backup, and a svc.yml with a weaker class."""
    rules, found = _rules_in_force(world), world.backups.operator.listing()
    if rules is None or rules.regions is None or not found.backups:
        return
    spec, view = replace(world.target, data_class=WEAK), world.newest.view
    try:
        choose_for_new_service(
            spec, found.backups[0].id, "", found, view.taken_at, view.policy_in_force.site
        )
    except CannotRestore as refusal:
        world.log(f"--from-backup: {refusal}")
    else:
        world.guardrails.regions.violate("a service of a weaker class begins with a backup")


def audit(world, pick):
    world.guardrails.evidence.audit()


def look(world, pick):
    """SHOWN: each instance outside its regions is named, with the move that mends it."""
    if (rules := _rules_in_force(world)) is None or not rules.regions or world.uninstalling:
        return
    view, regions = world.newest.view, {agent.hostname: agent.region for agent in world.agents}
    told = " ".join(
        each.text for each in all_conditions(view) if each.code is ConditionCode.GUARDRAIL_BROKEN
    )
    for name, pod in view.pods.items():
        if pod.reservation and not rules.has(regions[pod.reservation.hostname]):
            world.seen.add("an instance outside")
            if f"`holdfast pod move {name}`" not in told:
                world.judge.violate("SHOWN", f"{name} is outside, and no condition says so")


OF_POLICY = {f"policy_{name or 'broken'}": partial(_write, name) for name in (*POLICIES, None)}
OF_ALL = {each.__name__: each for each in (weaker_class, archive_records, look)}
OF_MOVES = {each.__name__: each for each in (move_out, return_to_retired, rebalance)}
OWN = OF_POLICY | OF_ALL | OF_MOVES
OWN |= {each.__name__: each for each in (new_from_backup, other_host, audit)}


def with_policies(seed, faults, more):
    """Return the faults of another seed with changes of the policy, and tries of `more` ways.

    Older records would have an older policy, and the judge follows the records.
    """
    chance = random.Random(f"guardrails {seed}")
    faults = [each for each in faults if "records" not in each.kind and "rebuil" not in each.kind]
    times = [each.at for each in faults] or [40.0]
    changes = sorted(set(OF_POLICY) - {"policy_free"})
    kinds = chance.choices(changes, k=chance.choice((0, 2, 4)))
    kinds += chance.choices((*OF_ALL, *more, "kill"), k=chance.choice((2, 5, 9)))
    for kind in kinds:
        at = max(1.0, chance.choice(times) + chance.uniform(-5.0, 15.0))
        faults.append(Fault(round(at, 2), kind, chance.randrange(10_000)))
    return sorted(faults, key=lambda fault: fault.at)
