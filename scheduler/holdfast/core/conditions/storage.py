"""Conditions of the storage classes that keep replicated volumes."""

from collections.abc import Iterator
from dataclasses import replace

from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import PoolState, why_unfit
from holdfast.core.conditions.codes import CRITICAL, ERROR, INFO, WARNING, Code, Severity
from holdfast.core.conditions.condition import About, Condition, Subject, condition
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.progress.last_copy import command_to_free, last_copies
from holdfast.core.progress.replicated import FRESH_SECONDS, fresh_pool, storages
from holdfast.core.records.kept_kind import has_other_kind, has_storages, is_local
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import StorageSeen, Trouble
from holdfast.core.replicated.guardrails import of_pool
from holdfast.core.replicated.hanging import is_full
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.volume_kinds import LOCAL, storages_of

PASSING_SECONDS = 30.0
"""An election of monitors, or the start of an OSD, makes requests fail for a moment."""

UNCHECKED_SECONDS = 120.0

ALMOST_FULL = 0.95
"""From this share on, a pool that fills up is an error."""

LIST = "holdfast volumes list"
_ASK_CEPH = "`ceph health detail` tells why"
_RENEW = "If its monitors have other addresses now, repeat `holdfast storage add` with --renew"
_UNFOUND = "Reads and writes of that data hang. It is lost unless an OSD that has it comes back."
_INCONSISTENT = "At least one copy of some data is damaged, and a read may get that one."


def of_storages(view: View) -> Iterator[Condition]:
    """Yield the conditions of each class that the service uses."""
    for name, seen in storages(view).items():
        subject, pool = Subject(About.STORAGE, name), fresh_pool(view, name)
        if seen.trouble is not None:
            yield _away(view, subject, seen.trouble, pool, hides=pool is None and bool(seen.began))
        elif pool is None:
            yield _unchecked(view, subject, seen)
        if pool is not None:
            yield from _of_pool(view, subject, seen, pool)


def _away(
    view: View, subject: Subject, trouble: Trouble, pool: PoolState | None, hides: bool
) -> Condition:
    """It is never mere info if it `hides` what was wrong with the pool at its last answer."""
    severity = INFO if view.at - trouble.since < PASSING_SECONDS and not hides else None
    if trouble.fault is Fault.REFUSED:
        code, text, severity = Code.STORAGE_REFUSES, f"refuses the scheduler: {trouble.text}", None
    elif pool is not None and pool.inactive:
        code = Code.STORAGE_INACTIVE
        text = (
            f"has {pool.inactive} of {pool.groups} placement groups that take no reads or writes."
            f" {_ASK_CEPH}"
        )
    else:
        code, text = Code.STORAGE_UNREACHABLE, f"cannot be used: {trouble.text}. {_RENEW}"
    return condition(code, subject, trouble.since, f"{subject} {text}", LIST, severity)


def _unchecked(view: View, subject: Subject, seen: StorageSeen) -> Condition:
    heard = seen.at or view.begun
    text, since = f"{subject} has not responded yet", heard
    if seen.at:
        text = f"{subject} has not responded for {duration(view.at - heard)}"
        since += FRESH_SECONDS
    if view.at - heard < UNCHECKED_SECONDS and not seen.began:
        return condition(Code.STORAGE_UNCHECKED, subject, since, text, "", INFO)
    return condition(Code.STORAGE_UNCHECKED, subject, since, text, LIST)


def _of_pool(
    view: View, subject: Subject, seen: StorageSeen, pool: PoolState
) -> Iterator[Condition]:
    def told(code: Code, state: str, text: str, severity: Severity | None = None) -> Condition:
        since = seen.began.get(state, seen.at)
        return condition(code, subject, since, f"{subject} {text}", LIST, severity)

    if why := why_unfit(pool):
        waiting = _without_volume(view, subject.name)
        text = f"is not safe, because {why}"
        text += f". {waiting} gets no volume until then" if waiting else ""
        yield told(Code.STORAGE_UNSAFE, "unfit", text, CRITICAL if waiting else WARNING)
    if faults := list(_of_copies(pool)):
        text = f"{'. It '.join(faults)}. {_ASK_CEPH}"
        is_last = pool.fewest_copies is not None and pool.fewest_copies <= pool.copies_for_writes
        found = told(Code.STORAGE_DEGRADED, "degraded", text, ERROR if is_last else WARNING)
        if pool.unfound:
            found = replace(found, severity=CRITICAL, data=_UNFOUND)
        elif pool.inconsistent:
            found = replace(found, severity=ERROR, data=_INCONSISTENT)
        yield found
    room = "Add disks to the storage, or destroy retired volumes and snapshots"
    if is_full(pool):
        yield told(Code.STORAGE_FULL, "full", f"is full. {room}")
    elif "filling" in seen.began:
        text = f"is {pool.used:.0%} full, and has {pool.free_mb} MB left. {room}"
        yield told(
            Code.STORAGE_FILLING, "filling", text, ERROR if pool.used >= ALMOST_FULL else None
        )


def _of_copies(pool: PoolState) -> Iterator[str]:
    """Yield what is wrong with the copies, the worst first."""
    groups = f"of {pool.groups} placement groups"
    if pool.unfound:
        yield f"has {pool.unfound} {groups} with data that no running OSD has (unfound)"
    if pool.inconsistent:
        yield f"has {pool.inconsistent} {groups} whose copies differ (inconsistent)"
    if pool.degraded:
        text = f"has {pool.degraded} {groups} that lack copies"
        if pool.fewest_copies is not None:
            text += f"; the worst has {pool.fewest_copies} of {pool.copies}"
        if pool.fewest_copies == pool.copies_for_writes:
            text += ". One more loss stops writes"
        yield text


def _without_volume(view: View, storage: str) -> str:
    """Return the first instance that is yet to get a volume there; "" if there is none."""
    for spec, index in view.service.instances():
        name = f"{spec.type}-{index}"
        if is_local(view.pods.get(name)):
            continue
        has = {each.path for each in volumes_of(view, view.pods.get(name)) if each.created}
        if any(v.storage == storage and v.path not in has for v in spec.replicated_volumes):
            return name
    return ""


def breaches_in_storage(view: View) -> Iterator[Breach]:
    """Yield the classes that break the policy. Instances keep theirs when svc.yml names others."""
    rails, known, last = view.guardrails, view.replicas, last_copies(view)
    volumes = sorted((v for v in known.volumes.values() if not v.foreign), key=lambda v: v.id)
    for volume in (each for each in volumes if each.created):
        if breach := rails.storage_class(volume.storage):
            mend = f"holdfast pod move {volume.pod} --storage STORAGE"
            yield replace(
                breach,
                message=f"{volume.pod} has volume {volume.id}, but {breach.message}",
                pod=type_of(volume.pod),
                instances=(volume.pod,),
                commands=(command_to_free(volume.id, last) if volume.left else mend,),
            )
    for storage in sorted({each.storage for each in volumes if each.left is None}):
        yield from of_pool(rails, known, storage)
        seen = known.storages.get(storage)
        least = {Rule.MIN_COPIES: rails.rules.min_copies, Rule.MIN_ZONES: rails.rules.min_zones}
        if seen is None or seen.pool is None:
            text = f"storage {storage} has not reported how it keeps its copies"
            yield from (Breach(rule, text, unknown=True) for rule in least if least[rule])


def conversion_advice(view: View, pod: Pod, spec: PodSpec) -> str:
    """Return how its volumes get to the storage that svc.yml asks for; "" if they are there."""
    if not has_other_kind(spec, pod, view.replicas):
        return ""
    has, asked = sorted(set(has_storages(pod, view.replicas).values())), storages_of(spec)
    state = "local and do not fail over" if has == [LOCAL] else f"in storage {', '.join(has)}"
    wanted = "local ones" if asked == [LOCAL] else f"storage {', '.join(asked)}"
    return (
        f"Its volumes are {state}, but svc.yml asks for {wanted}. To get that with its data, type"
        f" `holdfast pod move {pod.name} --storage {asked[0]}`."
    )
