"""Finds the guardrails that a running service breaks, and makes conditions of them.

A rule that becomes stricter stops nothing. So this is where it shows, with what mends it.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from holdfast.core.backups.faults import last_made
from holdfast.core.conditions.codes import Code
from holdfast.core.conditions.condition import SCHEDULER, About, Condition, Subject, condition
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.images import of_images
from holdfast.core.conditions.move_advice import command_to_encrypt
from holdfast.core.conditions.naming import some
from holdfast.core.conditions.storage import breaches_in_storage
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.encryption import EncryptionState, state_of
from holdfast.core.instances.volumes import retired_volumes, volumes_of
from holdfast.core.placement.guardrails import spreads
from holdfast.core.progress.last_copy import command_to_free, last_copies
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.index import values_at
from holdfast.core.records.pods import Reservation
from holdfast.core.view import View
from holdfast.core.volumes.taken import taken_disk
from holdfast.service.admission.guardrails import of_records
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import PodSpec
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.definition import breaches, hours
from holdfast.service.policy.limits import held_over_limits
from holdfast.service.policy.model import NO_POLICY

NAMED = 5

TROUBLE_SECONDS = 5.0
"""A file may be missing for a moment while it is replaced."""


def of_guardrails(view: View) -> Iterator[Condition]:
    """Yield a condition for each rule that is broken."""
    rails, since = view.guardrails, max(view.begun, view.policy_changed)
    if rails.unknown is not None:
        text = f"nothing new is placed or copied, and all keeps running: {rails.unknown.message}"
        yield condition(Code.DATA_CLASS_UNKNOWN, Subject(About.DEFINITION), since, text, "")
    if rails.policy == NO_POLICY:
        return
    yield from of_images(view, since)
    by_rule: dict[Rule, list[Breach]] = {}
    for each in running_breaches(view):
        if each.rule is not Rule.DATA_CLASS and not each.unknown:
            by_rule.setdefault(each.rule, []).append(each)
    for rule, found in by_rule.items():
        commands = list(dict.fromkeys(command for each in found for command in each.commands))
        text = some(list(dict.fromkeys(each.message for each in found)), NAMED, ". ", ". ")
        if commands:
            typed = some([f"`{each}`" for each in commands], NAMED, last=", ")
            text += f". To fix it, type {typed}"
        first = next(iter(commands), "holdfast compliance")
        subject = Subject(About.GUARDRAIL, rule)
        names = sorted({name for each in found for name in each.instances})
        yield affecting(view, Code.GUARDRAIL_BROKEN, subject, since, text, first, instances=names)


def of_policy_file(views: Collection[View], now: float) -> Iterator[Condition]:
    """Yield the condition that the file of `--policy` is not in force."""
    known = next((view.policy_in_force for view in views), None)
    if known is not None and known.trouble and now - known.since >= TROUBLE_SECONDS:
        result = (
            "no policy is in force" if known.site.lost else "the previous policy stays in force"
        )
        text = f"{result}: {known.trouble}"
        yield condition(Code.POLICY_UNUSABLE, SCHEDULER, known.since, text, "")


def running_breaches(view: View) -> list[Breach]:
    """Return the breaches of the target definition, and those of what is really there."""
    rails, service = view.guardrails, view.service
    found = breaches(service, rails.policy, taken_disk(view))
    asked = {each.rule for each in found}
    found += (each for each in held_over_limits(rails, _launched(view)) if each.rule not in asked)
    found += of_records(service, rails.policy, view.policy.records)
    if rails.applies and rails.unknown is None:
        found += (*_outside(view), *_left_outside(view), *breaches_in_storage(view))
        found += _unencrypted(view)
        found = [_going(each) if each.what in view.intents else each for each in found]
        for spec in service.pods:
            found += (*_crowded(view, spec), *_old_backups(view, spec))
    return found


def _going(breach: Breach) -> Breach:
    """Its volume may be gone. If the destruction hangs, that is a condition of its own."""
    text = f"volume {breach.what} is being destroyed, and Mesos has not confirmed that yet"
    return replace(breach, message=text, commands=(), unknown=True)


def _launched(view: View) -> list[PodSpec]:
    specs = {(id_, spec.type): spec for id_, its in view.configs.items() for spec in its.pods}
    pods = (pod for pod in view.pods.values() if pod.has_live_tasks)
    return [spec for pod in pods if (spec := specs.get((pod.launched_with, pod.type)))]


def _places(view: View, pod_type: str = "") -> dict[str, Reservation]:
    pods = (view.pods[name] for name in sorted(view.pods, key=type_and_index))
    return {p.name: p.reservation for p in pods if p.reservation and pod_type in ("", p.type)}


def _outside(view: View) -> Iterator[Breach]:
    rails = view.guardrails
    for name, held in _places(view).items():
        if breach := rails.region(held.region):
            yield replace(
                breach,
                message=f"{name} is on {held.hostname}: {breach.message}",
                pod=type_of(name),
                instances=(name,),
                commands=(f"holdfast pod move {name}",),
            )


def _left_outside(view: View) -> Iterator[Breach]:
    """A move keeps its source. That counts until Mesos has confirmed its destruction."""
    last = last_copies(view)
    for left in view.retired.values():
        held = left.reservation
        breach = view.guardrails.region(held.region)
        if breach is None or left.reason.code is CauseCode.NEVER_STARTED:
            continue
        for volume in held.volumes:
            yield replace(
                breach,
                message=f"the retired volume {volume.id} is on {held.hostname}: {breach.message}",
                pod=left.former.type,
                what=volume.id,
                instances=(left.pod,),
                commands=(command_to_free(volume.id, last),),
            )


def _unencrypted(view: View) -> Iterator[Breach]:
    """What svc.yml asks for proves nothing: a volume is as it was created."""
    if not view.guardrails.rules.encryption_at_rest:
        return
    rule, asks = Rule.ENCRYPTION_AT_REST, f"class {view.guardrails.class_name} requires encryption"
    for name in sorted(view.pods, key=type_and_index):
        pod = view.pods[name]
        states = [state_of(volume) for volume in volumes_of(view, pod)]
        about = Breach(rule, "", pod=type_of(name), instances=(name,))
        if EncryptionState.PLAIN in states:
            text = f"{asks}, but a volume of {name} is not encrypted"
            yield replace(about, message=text, commands=(command_to_encrypt(view, pod),))
        elif EncryptionState.UNPROVEN in states or len(states) < len(pod.volume_ids):
            text = f"the executor of {name} has not proven yet that its volumes are encrypted"
            yield replace(about, message=text, unknown=True)
    kept = (each for each in retired_volumes(view) if each.used)
    plain = [(each.pod, each.volume.id) for each in kept if each.volume.encryption is None]
    last = last_copies(view)
    for name, id_ in plain:
        text = f"{asks}, but the retired volume {id_} is not encrypted"
        about = Breach(rule, text, pod=type_of(name), what=id_, instances=(name,))
        yield replace(about, commands=(command_to_free(id_, last),))


def _crowded(view: View, spec: PodSpec) -> Iterator[Breach]:
    """A spread is judged once all instances have a place, and if `count` allows it."""
    places = _places(view, spec.type)
    for rule, field, least in spreads(view.guardrails, spec):
        first: dict[tuple[str, ...], str] = {}
        for name, held in places.items():
            first.setdefault(values_at(held, field), name)
        first.pop((), None)
        if len(first) < least <= spec.count:
            kind = "agents" if field == "hostname" else "zones"
            spare = [name for name in places if name not in first.values()][: least - len(first)]
            yield Breach(
                rule,
                f"class {view.guardrails.class_name} requires {spec.type} to have {least} {kind},"
                f" but it has {len(first)}",
                pod=spec.type,
                instances=tuple(spare),
                commands=tuple(f"holdfast pod move {name}" for name in spare),
                unknown=len(places) < spec.count,
            )


def _old_backups(view: View, spec: PodSpec) -> Iterator[Breach]:
    """A new backup has that much time for its first run."""
    age, at = view.guardrails.rules.max_backup_age, view.at
    plans = {plan: of for plan, (pod, of) in view.service.backups.items() if pod.type == spec.type}
    if not age or not spec.volume_paths or not plans:
        return
    records = [(plans[plan], record) for plan, record in view.backups.items() if plan in plans]
    last: Mapping[str, float] = {
        name: max((last_made(of, record, name) for of, record in records), default=0.0)
        for name in (f"{spec.type}-{index}" for index in range(spec.count))
    }
    if late := [name for name, made in last.items() if at - made > age]:
        oldest = min(last[name] for name in late)
        had = any(record.made for _, record in records)
        has = f"that of {late[0]} is" if len(late) == 1 else "the oldest is"
        state = f"{has} {duration(at - oldest)} old" if oldest else "there is none"
        since = min((record.since for _, record in records), default=at)
        names = some(late, NAMED, last=", ")
        yield Breach(
            Rule.MAX_BACKUP_AGE,
            f"class {view.guardrails.class_name} requires a backup of {names} that is"
            f" at most {hours(age)} old, but {state}",
            pod=spec.type,
            instances=tuple(late),
            commands=(f"holdfast backup now {next(iter(plans.values())).name}",),
            unknown=not had and at - since <= age,
        )
