"""Conditions of encrypted volumes and their keys."""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from holdfast.core.conditions.codes import CRITICAL, INFO, Code
from holdfast.core.conditions.condition import SERVICE, About, Condition, Subject, condition
from holdfast.core.conditions.move_advice import move_in_place
from holdfast.core.conditions.naming import some
from holdfast.core.instances.encryption import missing_source, not_as_asked, to_unlock
from holdfast.core.progress.last_copy import command_to_free, last_copies
from holdfast.core.records.pods import Pod, Volume
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec

_named = partial(some, most=5)


def of_encryption(view: View) -> Iterator[Condition]:
    """Yield the keys that are missing or have no copy, and what is not encrypted as asked."""
    specs = {spec.type: spec for spec in view.service.pods}
    for pod in view.pods.values():
        if pod.reservation is not None and pod.reservation.is_encrypted:
            yield from _missing_keys(view, pod, specs.get(pod.type))
    for spec in specs.values():
        if any(volume.encryption for volume in spec.volumes):
            yield from _of_type(view, spec)
    yield from _uncopied(view)


def _missing_keys(view: View, pod: Pod, spec: PodSpec | None) -> Iterator[Condition]:
    assert pod.reservation is not None
    for volume, its in to_unlock(pod.local_volumes, spec):
        why = view.missing_key(volume.id, its)
        # The engine tells of a key in the step after its launch.
        if why and (volume.id in view.shortage.keys.known or not its.new or not pod.has_live_tasks):
            effect = "could not start again" if pod.has_live_tasks else "cannot start"
            yield condition(
                Code.VOLUME_KEY_MISSING,
                Subject(About.VOLUME, volume.path, pod.name),
                view.short_since or view.begun,
                f"{pod.name} {effect} without the key of its volume {volume.path}: {why}",
                f"holdfast explain {pod.name}",
                None if pod.has_live_tasks else CRITICAL,
            )


def _of_type(view: View, spec: PodSpec) -> Iterator[Condition]:
    subject = Subject(About.POD, spec.type)
    if spec.count and (why := missing_source(view.shortage.keys, spec.all_volumes)):
        text = f"no instance of {spec.type} can be added, replaced or moved: it waits {why}"
        since = view.short_since or view.begun
        yield condition(Code.VOLUME_KEY_MISSING, subject, since, text, "holdfast explain")
    pods = sorted((p for p in view.pods.values() if p.type == spec.type), key=lambda p: p.index)
    behind = [pod for pod in pods if pod.index < spec.count and _lacks(spec, pod)]
    plain = plain_retired(view, spec)
    if not behind and not plain:
        return
    told = []
    if behind:
        names = _named([pod.name for pod in behind])
        told.append(f"the volumes of {names} are not encrypted as svc.yml asks, until each moves")
    if plain:
        ids = _named([f"{id_} of {name}" for name, id_ in plain])
        told.append(f"retired volumes have data that is not encrypted: {ids}")
    if behind and (held := behind[0].reservation) is not None:
        command = move_in_place(view, behind[0].name, held)
    else:
        command = command_to_free(plain[0][1], last_copies(view))
    found = condition(Code.ENCRYPTION_PENDING, subject, view.begun, "; ".join(told), command)
    yield replace(found, instances=tuple(pod.name for pod in behind))


def _lacks(spec: PodSpec, pod: Pod) -> bool:
    """Return whether it needs a move to get encryption, or a key from another source."""
    asked = {volume.path for volume in spec.volumes if volume.encryption}
    return any(volume.path in asked for volume in not_as_asked(spec, pod.local_volumes))


def plain_retired(view: View, spec: PodSpec) -> list[tuple[str, str]]:
    """Return instance and id of the volumes that are kept without the encryption that their
    successors get."""
    places = (left for left in view.retired.values() if left.former.type == spec.type)
    kept: list[tuple[str, Volume | ReplicatedVolume]] = [
        (left.pod, v)
        for left in places
        for v in left.reservation.volumes
        if v.id not in view.intents
    ]
    for volume in sorted(view.replicas.volumes.values(), key=lambda each: each.id):
        has_data = volume.left and volume.used and not (volume.destroy or volume.foreign)
        if has_data and type_of(volume.pod) == spec.type:
            kept.append((volume.pod, volume))
    asked = spec.encryptions
    return [(name, v.id) for name, v in kept if v.encryption is None and asked.get(v.path)]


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
