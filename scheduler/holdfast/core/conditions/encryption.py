"""Conditions of encrypted volumes and their keys."""

from collections.abc import Iterator
from functools import partial

from holdfast.core.conditions.codes import CRITICAL, INFO, Code
from holdfast.core.conditions.condition import SERVICE, About, Condition, Subject, condition
from holdfast.core.conditions.data import affecting
from holdfast.core.conditions.move_advice import command_to_encrypt
from holdfast.core.conditions.naming import some
from holdfast.core.instances.encryption import missing_source, not_as_asked, to_unlock
from holdfast.core.instances.volumes import retired_volumes, volumes_of
from holdfast.core.progress.last_copy import command_to_free, last_copies
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

_named = partial(some, most=5)


def of_encryption(view: View) -> Iterator[Condition]:
    """Yield the keys that are missing or have no copy, and what is not encrypted as asked."""
    specs = {spec.type: spec for spec in view.service.pods}
    for pod in view.pods.values():
        yield from _missing_keys(view, pod, specs.get(pod.type))
    for spec in specs.values():
        if any(spec.encryptions.values()):
            yield from _of_type(view, spec)
    yield from _uncopied(view)


def _missing_keys(view: View, pod: Pod, spec: PodSpec | None) -> Iterator[Condition]:
    for volume, its in to_unlock(volumes_of(view, pod), spec):
        # The engine tells of a key in the step after its launch, or after the order of its copy.
        is_coming = (its.new and pod.has_live_tasks) or (its.origin and not its.secret)
        if is_coming and volume.id not in view.shortage.keys.known:
            continue
        if why := view.missing_key(volume.id, its):
            again = "start again or fail over" if volume.outlives_agent else "start again"
            effect = f"could not {again}" if pod.has_live_tasks else "cannot start"
            yield affecting(
                view,
                Code.VOLUME_KEY_MISSING,
                Subject(About.VOLUME, volume.path, pod.name),
                view.short_since or view.begun,
                f"{pod.name} {effect} without the key of its volume {volume.path}: {why}",
                f"holdfast explain {pod.name}",
                None if pod.has_live_tasks else CRITICAL,
            )


def _of_type(view: View, spec: PodSpec) -> Iterator[Condition]:
    subject, asked = Subject(About.POD, spec.type), spec.encryptions
    moved, moves = ("converted", "is copied") if spec.data_outlives_agent else ("moved", "moves")
    if spec.count and (why := missing_source(view.shortage.keys, spec.all_volumes)):
        text = f"no instance of {spec.type} can be added, replaced or {moved}: it waits {why}"
        since = view.short_since or view.begun
        yield condition(Code.VOLUME_KEY_MISSING, subject, since, text, "holdfast explain")
    pods = filter(None, (view.pods.get(f"{spec.type}-{index}") for index in range(spec.count)))
    behind = [
        pod.name
        for pod in pods
        if any(asked[volume.path] for volume in not_as_asked(spec, volumes_of(view, pod)))
    ]
    kept = (
        e for e in retired_volumes(view) if e.used and not e.destroy and not e.volume.encryption
    )
    plain = [
        each for each in kept if type_of(each.pod) == spec.type and asked.get(each.volume.path)
    ]
    told, command = [], ""
    if behind:
        names, command = _named(behind), command_to_encrypt(view, view.pods[behind[0]])
        told.append(f"the volumes of {names} are not encrypted as svc.yml asks, until each {moves}")
    if plain:
        ids = _named([f"{each.volume.id} of {each.pod}" for each in plain])
        told.append(f"retired volumes have data that is not encrypted: {ids}")
        command = command or command_to_free(plain[0].volume.id, last_copies(view))
    if text := "; ".join(told):
        code = Code.ENCRYPTION_PENDING
        yield affecting(view, code, subject, view.begun, text, command, instances=behind)


def _uncopied(view: View) -> Iterator[Condition]:
    """A key that is derived from a secret needs no copy."""
    own = {
        id_: key
        for id_, key in view.shortage.keys.known.items()
        if (key.uncopied or key.copying) and key.service == view.service.name and not key.secret
    }
    since = view.short_since or view.begun
    if own and not any(key.uncopied for key in own.values()):
        places = " and ".join(view.shortage.keys.places)
        text = f"the keys of {_named(sorted(own))} are being brought up to date in {places}"
        yield condition(Code.VOLUME_KEYS_NOT_COPIED, SERVICE, since, text, "", INFO)
        return
    own = {id_: key for id_, key in own.items() if key.uncopied}
    alone = sorted(id_ for id_, key in own.items() if not key.shredded and not key.missing)
    shredded = sorted(id_ for id_, key in own.items() if key.shredded)
    told = []
    if alone:
        told.append(f"the keys of {_named(alone)} lack a copy: {own[alone[0]].uncopied}")
    if shredded:
        why = own[shredded[0]].uncopied
        told.append(f"the shredded keys of {_named(shredded)} may still have a copy: {why}")
    if told:
        yield condition(Code.VOLUME_KEYS_NOT_COPIED, SERVICE, since, "; ".join(told), "")
