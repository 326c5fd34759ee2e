"""Finds the evidence that a running service keeps the guardrails on its data.

The core tells what is broken. That nothing is broken is no pass: each pass names what was seen.
"""

from collections.abc import Iterator
from datetime import UTC, datetime

from holdfast.compliance.findings import Finding, Status
from holdfast.compliance.guardrails import uses
from holdfast.compliance.launched import not_launched
from holdfast.core.backups.unreliable import last_backup_time
from holdfast.core.conditions.backups import REPOSITORY_UNCHECKED_SECONDS
from holdfast.core.instances.encryption import EncryptionState, encryption_state_of
from holdfast.core.placement.guardrails import required_spreads
from holdfast.core.records.backups import BackupFindingKind
from holdfast.core.records.index import placement_values
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ReplicatedVolume
from holdfast.core.records.reservations import Reservation, Volume
from holdfast.core.recovery.failure import FailureCause
from holdfast.core.view import View
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec, trial_plan
from holdfast.service.policy.breach import Rule

_IN_REACH = (FailureCause.DOWN, FailureCause.BLOCKED)

_DOUBTS = (
    BackupFindingKind.NO_REPOSITORY,
    BackupFindingKind.AT_RISK,
    BackupFindingKind.TRIAL_FAILED,
)
"""With these, a backup that was made may not be there, or not restore."""


def of_data(view: View) -> Iterator[Finding]:
    """Yield what was seen for each rule on data, whether or not the policy sets or allows it."""
    for pod in sorted(view.pods.values(), key=lambda pod: (pod.type, pod.index)):
        yield from _of_place(view, pod, pod.name, "")
    for left in view.retired.values():
        yield from _of_place(view, left.former_record, left.pod, "retired ")
    for spec, name in not_launched(view):
        rules = (Rule.REGIONS, Rule.ENCRYPTION_AT_REST) if spec.volume_paths else (Rule.REGIONS,)
        yield from (Finding(r, Status.UNKNOWN, "not launched yet", name, spec.type) for r in rules)
    for spec in (each for each in view.service.pods if each.count):
        yield from _spread(view, spec)
        yield from _backups(view, spec)
    yield from _storage(view)
    if view.admission_policy.records:
        text = f"the scheduler copies its records to {view.admission_policy.records}"
        yield Finding(Rule.REPOSITORIES, Status.PASS, text)


def _of_place(view: View, pod: Pod, name: str, kind: str) -> Iterator[Finding]:
    held = pod.reservation
    if held is None or (kind and not held.volumes):
        return
    if view.guardrails.region(held.region) is None:
        text = f"{'retired volumes ' if kind else ''}in region {held.region}"
        yield Finding(Rule.REGIONS, Status.PASS, text, name, pod.type)
    for volume in held.volumes:
        yield from _encryption(volume, name, kind)


def _encryption(volume: Volume | ReplicatedVolume, name: str, kind: str) -> Iterator[Finding]:
    its, what = volume.encryption, f"{kind}volume {volume.path} ({volume.id})"
    if encryption_state_of(volume) is EncryptionState.ENCRYPTED and its and its.proven is not None:
        text = f"{what} has the fscrypt key {its.identifier}, proven since {_time(its.proven)}"
        yield Finding(Rule.ENCRYPTION_AT_REST, Status.PASS, text, name, type_of(name))
    elif kind and its is not None and not its.new:  # the core tells of those in use
        text = f"no executor has proven that the {what} is encrypted"
        yield Finding(Rule.ENCRYPTION_AT_REST, Status.UNKNOWN, text, name, type_of(name))


def _spread(view: View, spec: PodSpec) -> Iterator[Finding]:
    pods = [pod for pod in view.pods.values() if pod.type == spec.type]
    places = [(pod, held) for pod in pods if (held := pod.reservation) and held.volumes]
    copies = [held for pod, held in places if _is_copy(pod, held) and _is_in_reach(view, pod, held)]
    if places and spec.replicated_volumes:
        text = "still has local volumes, until each instance has moved"
        for rule in (Rule.MIN_COPIES, Rule.MIN_ZONES):
            yield Finding(rule, Status.UNKNOWN, text, spec.type, spec.type)
    for rule, field, least in required_spreads(view.guardrails, spec):
        values = sorted({value for held in copies for value in placement_values(held, field)})
        if len(values) >= least:
            where = f"in the zones {', '.join(values)}"
            text = f"has volumes {where if rule is Rule.MIN_ZONES else f'on {len(values)} agents'}"
            yield Finding(rule, Status.PASS, text, spec.type, spec.type)
        else:
            kind = "zones" if rule is Rule.MIN_ZONES else "agents"
            text = f"only {len(values)} of {least} {kind} have sound, filled volumes in reach"
            yield Finding(rule, Status.UNKNOWN, text, spec.type, spec.type)


def _is_copy(pod: Pod, held: Reservation) -> bool:
    """A volume that is only reserved, still being filled, gone or failing is no copy."""
    is_sound = all(each.is_sound for each in held.volumes)
    return is_sound and pod.may_hold_data and pod.predecessor is None


def _is_in_reach(view: View, pod: Pod, held: Reservation) -> bool:
    """An agent that is away, or back without its reservation, proves no copy."""
    decision = view.recovery_decisions.get(pod.name)
    is_lost = decision is not None and decision.cause not in _IN_REACH
    return held.agent_id not in view.unreachable_agents and not is_lost


def _backups(view: View, spec: PodSpec) -> Iterator[Finding]:
    if text := uses(spec, view.guardrails.policy).get(Rule.REPOSITORIES):
        yield Finding(Rule.REPOSITORIES, Status.PASS, text, spec.type, spec.type)
    plans = {plan: of for plan, (pod, of) in view.service.backups.items() if pod.type == spec.type}
    records = [
        (plans[plan], record) for plan, record in view.backup_records.items() if plan in plans
    ]
    for name in (f"{spec.type}-{n}" for n in range(spec.count if spec.volume_paths else 0)):
        made = ((last_backup_time(of, record, name), record.plan) for of, record in records)
        at, plan = max(made, default=(0.0, ""))
        if at and view.taken_at - at <= view.guardrails.rules.max_backup_age:
            doubt = _doubt(view, plan, (name, spec.type))
            if at <= (renewed := view.backup_records[plan].renewed.get(name, 0.0)):
                doubt = (
                    f", but the instance left its volumes at {_time(renewed)}. Type `holdfast"
                    f" backup now {plans[plan].name}`"
                )
            text = f"the last good {plans[plan].name} backup began at {_time(at)}{doubt}"
            status = Status.UNKNOWN if doubt else Status.PASS
            yield Finding(Rule.MAX_BACKUP_AGE, status, text, name, spec.type)


def _doubt(view: View, plan: str, owners: tuple[str, ...]) -> str:
    """Return why the record of a backup does not prove it, as the end of a sentence."""
    trial = trial_plan(view.service.backups[plan][1].name)
    for each in view.backup_findings:
        is_its = each.subject.plan in (plan, trial) and each.subject.owner in owners
        if is_its and each.kind in _DOUBTS:
            return f", but {each.text}"
    checked = view.repositories_checked_at
    if not checked or view.taken_at - checked >= REPOSITORY_UNCHECKED_SECONDS:
        return ", but the scheduler has not looked at its repository within the last hour"
    return ""


def _storage(view: View) -> Iterator[Finding]:
    volumes = [each for each in view.replicas.volumes.values() if not each.foreign]
    for volume in sorted(volumes, key=lambda each: (each.pod, each.id)):
        yield from _encryption(volume, volume.pod, "retired " if volume.left else "")
        if view.guardrails.storage_class(volume.storage) is None:
            text = f"volumes in {volume.storage}"
            yield Finding(Rule.STORAGE_CLASSES, Status.PASS, text, volume.pod, type_of(volume.pod))
    for storage in sorted({each.storage for each in volumes if each.left is None}):
        seen = view.replicas.storages.get(storage)
        if seen is None or (pool := seen.pool) is None:
            continue  # the core tells that this is unknown
        status, text = Status.PASS, f"keeps {pool.copies} copies, by {pool.failure_domain}"
        if seen.failure is not None:
            status, text = Status.UNKNOWN, f"cannot be asked: {seen.failure.text}"
        elif pool.degraded or pool.inactive:
            status, text = Status.UNKNOWN, "is degraded, so some data lacks copies at the moment"
        for rule in (Rule.MIN_COPIES, Rule.MIN_ZONES):
            yield Finding(rule, status, f"storage {storage} {text}")


def _time(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
