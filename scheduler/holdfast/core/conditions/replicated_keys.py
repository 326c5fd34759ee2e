"""Conditions of encrypted replicated volumes: missing keys, and what is not encrypted as asked."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.core.conditions.codes import CRITICAL, Code
from holdfast.core.conditions.condition import About, Condition, Subject, condition
from holdfast.core.conditions.encryption import plain_retired
from holdfast.core.conditions.naming import some
from holdfast.core.instances.encryption import missing_source, spec_of_key
from holdfast.core.progress.last_copy import command_to_free, last_copies
from holdfast.core.records.pods import Pod
from holdfast.core.replicated.encryption import in_use
from holdfast.core.view import View
from holdfast.service.model import PodSpec


def of_replicated_keys(view: View) -> Iterator[Condition]:
    """Yield them as `of_encryption` does for local volumes."""
    for pod in view.pods.values() if view.replicas.volumes else ():
        yield from _missing_keys(view, pod)
    for spec in view.service.pods:
        if any(volume.encryption for volume in spec.replicated_volumes):
            yield from _of_type(view, spec)


def _missing_keys(view: View, pod: Pod) -> Iterator[Condition]:
    keys = view.shortage.keys
    for volume, its in view.replicas.encrypted(pod.replicated):
        is_coming = its.origin and not its.secret and volume.id not in keys.known  # in a moment
        if volume.created and not is_coming and (why := view.missing_key(volume.id, its)):
            effect = "could not start again or fail over" if pod.has_live_tasks else "cannot start"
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
        text = f"no instance of {spec.type} can be added, replaced or converted: it waits {why}"
        since = view.short_since or view.begun
        yield condition(Code.VOLUME_KEY_MISSING, subject, since, text, "holdfast explain")
    pods = sorted((p for p in view.pods.values() if p.type == spec.type), key=lambda p: p.index)
    behind = [pod.name for pod in pods if pod.index < spec.count and _lacks(view, spec, pod)]
    plain, told = plain_retired(view, spec), []
    if behind:
        told.append(
            f"the volumes of {some(behind)} are not encrypted as svc.yml asks, until each is copied"
        )
    if plain:
        ids = some([f"{id_} of {name}" for name, id_ in plain])
        told.append(f"retired volumes have data that is not encrypted: {ids}")
    if behind:
        command = f"holdfast pod move {behind[0]} --storage {spec.replicated_volumes[0].storage}"
    elif plain:
        command = command_to_free(plain[0][1], last_copies(view))
    else:
        return
    found = condition(Code.ENCRYPTION_PENDING, subject, view.begun, "; ".join(told), command)
    yield replace(found, instances=tuple(behind))


def _lacks(view: View, spec: PodSpec, pod: Pod) -> bool:
    """Return whether it needs a copy to get encryption, or a key from another source."""
    has = {v.path: v.encryption for v in (pod.reservation.volumes if pod.reservation else ())}
    has |= {volume.path: volume.encryption for volume in in_use(view.replicas, pod)}
    asked = spec.encryptions
    return any(asked.get(path) not in (None, spec_of_key(its)) for path, its in has.items())
