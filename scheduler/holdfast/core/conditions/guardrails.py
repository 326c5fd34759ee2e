"""Finds the guardrails that a running service breaks, and reports them with commands that fix them.

The operator of a site can give the scheduler a policy file (`--policy`). Its rules are called
guardrails. They demand, for example, certain regions, encryption, or a maximum age of backups, for
the `data-class` that a service names in svc.yml. A breach is one violation of a guardrail. A breach
is `unknown` if the scheduler lacks the evidence to decide.

The scheduler refuses new definitions and placements that break a guardrail. But a guardrail that
becomes stricter stops nothing that already runs. Such breaches only show up here.

The functions `of_...` yield conditions, which are the faults that operators are shown. They read
the view, a snapshot of the service. `of_policy_file` reports a policy file that cannot be used.
`holdfast compliance` uses `running_breaches`, too.

Two kinds of volumes have their own tests. A retired volume is one that its instance has left, and
that is kept until an operator destroys it. A replicated volume is an image in a Ceph pool (a
"storage").
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from holdfast.core.backups.unreliable import last_backup_time
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import (
    DEFINITION,
    SCHEDULER,
    Condition,
    Subject,
    SubjectType,
    make_condition,
)
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.move_advice import command_to_encrypt
from holdfast.core.conditions.name_lists import join_shortened
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.encryption import EncryptionState, encryption_state_of
from holdfast.core.instances.volumes import retired_volumes, volumes_of
from holdfast.core.placement.guardrails import required_spreads
from holdfast.core.progress.last_copy import command_to_free, last_copies
from holdfast.core.records.causes import CauseCode
from holdfast.core.records.index import placement_values
from holdfast.core.records.reservations import Reservation
from holdfast.core.replicated.guardrails import pool_breaches
from holdfast.core.view import View
from holdfast.core.volumes.taken import taken_disk
from holdfast.service.admission.guardrails import of_records
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.model import PodSpec
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.checks import Check
from holdfast.service.policy.definition import breaches, hours
from holdfast.service.policy.images import image_faults
from holdfast.service.policy.limits import held_over_limits
from holdfast.service.policy.model import NO_POLICY

MAX_ITEMS_SHOWN = 5
"""A text lists at most this many breaches, commands or instances, and counts the others."""

POLICY_FILE_GRACE_SECONDS = 5.0
"""The policy file may be unusable for this long, because it may be being replaced."""

_COMPLIANCE_COMMAND = "holdfast compliance"
"""The command that shows all guardrails and their breaches."""


def of_guardrails(view: View) -> Iterator[Condition]:
    """Yield one condition for each guardrail that the service is known to break."""
    guardrails = view.guardrails
    since = max(view.core_started_at, view.policy_changed_at)
    # This is a breach if the rules for the service's `data-class` are not known, or else None.
    unknown_class = guardrails.unknown
    if unknown_class is not None:
        text = f"nothing new is placed or copied, and all keeps running: {unknown_class.message}"
        yield make_condition(ConditionCode.DATA_CLASS_UNKNOWN, DEFINITION, since, text, "")
    if guardrails.policy == NO_POLICY:
        return
    yield from _of_image_rules(view, since)
    breaches_by_rule: dict[Rule, list[Breach]] = {}
    for breach in running_breaches(view):
        # An unknown data class was reported above.
        if breach.rule is not Rule.DATA_CLASS and not breach.unknown:
            breaches_by_rule.setdefault(breach.rule, []).append(breach)
    for rule, rule_breaches in breaches_by_rule.items():
        yield _broken_rule_condition(view, rule, rule_breaches, since)


def _of_image_rules(view: View, since: float) -> Iterator[Condition]:
    """Yield a condition for each broken rule on container images: pinned, signed, or scanned.

    Only the target definition is checked, because an update brings its images to all instances.
    """
    image_rules = view.guardrails.policy.images
    first_text_by_rule: dict[Check, str] = {}
    for spec in view.service.pods:
        for rule, text in image_faults(spec, image_rules):
            first_text_by_rule.setdefault(rule, text)
    for rule, text in first_text_by_rule.items():
        subject = Subject(SubjectType.GUARDRAIL, rule)
        yield make_condition(
            ConditionCode.GUARDRAIL_BROKEN, subject, since, text, _COMPLIANCE_COMMAND
        )


def _broken_rule_condition(
    view: View, rule: Rule, rule_breaches: Sequence[Breach], since: float
) -> Condition:
    """Return one condition that sums up all breaches of a rule."""
    all_commands: list[str] = []
    names: set[str] = set()
    for breach in rule_breaches:
        all_commands += breach.commands
        names.update(breach.instances)
    commands = list(dict.fromkeys(all_commands))  # without duplicates
    messages = list(dict.fromkeys(breach.message for breach in rule_breaches))
    text = join_shortened(messages, MAX_ITEMS_SHOWN, separator=". ", before_rest=". ")
    if commands:
        quoted = [f"`{command}`" for command in commands]
        text += f". To fix it, type {join_shortened(quoted, MAX_ITEMS_SHOWN, before_rest=', ')}"
    first_command = commands[0] if commands else _COMPLIANCE_COMMAND
    subject = Subject(SubjectType.GUARDRAIL, rule)
    return make_instance_condition(
        view,
        ConditionCode.GUARDRAIL_BROKEN,
        subject,
        since,
        text,
        first_command,
        instances=sorted(names),
    )


def of_policy_file(views: Collection[View], now: float) -> Iterator[Condition]:
    """Yield a condition if the scheduler cannot use the present content of the policy file."""
    # All services of a scheduler have the same policy.
    policy = next((view.policy_in_force for view in views), None)
    if policy is None:
        return
    why_unusable = policy.file_problem
    if not why_unusable or now - policy.since < POLICY_FILE_GRACE_SECONDS:
        return
    # The policy is `lost` if the scheduler had a policy before, and now can read none.
    effect = "no policy is in force" if policy.site.lost else "the previous policy stays in force"
    yield make_condition(
        ConditionCode.POLICY_UNUSABLE, SCHEDULER, policy.since, f"{effect}: {why_unusable}", ""
    )


def running_breaches(view: View) -> list[Breach]:
    """Return the breaches of the target definition, and of the existing instances and volumes.

    1. Check the target definition, the limits on resources, and the scheduler's own backups.
    2. If the data class has rules, check where the volumes are, and whether they are encrypted.
    3. Then check for each pod type how its instances are spread, and how old its backups are.
    """
    guardrails = view.guardrails
    service = view.service
    # `taken_disk` gives the real size of each volume, which may have grown beyond svc.yml.
    all_breaches = breaches(service, guardrails.policy, taken_disk(view))
    broken_by_definition = {breach.rule for breach in all_breaches}
    # The definition may be within a limit on resources, while the instances that still run with an
    # older definition exceed it. Report each rule only once.
    for breach in held_over_limits(guardrails, _specs_of_running_instances(view)):
        if breach.rule not in broken_by_definition:
            all_breaches.append(breach)
    # The repository to which the scheduler copies its own records must be allowed, too.
    all_breaches += of_records(service, guardrails.policy, view.admission_policy.records)
    if not guardrails.applies or guardrails.unknown is not None:
        return all_breaches  # The remaining guardrails need a known data class.

    all_breaches += _instances_outside_regions(view)
    all_breaches += _retired_volumes_outside_regions(view)
    all_breaches += _volumes_in_forbidden_storage(view)
    all_breaches += _storages_with_too_few_copies(view)
    if guardrails.rules.encryption_at_rest:
        all_breaches += _unencrypted_instances(view)
        all_breaches += _unencrypted_retired_volumes(view)
    all_breaches = [_unknown_if_being_destroyed(view, breach) for breach in all_breaches]
    for spec in service.pods:
        all_breaches += _too_narrow_spread(view, spec)
        all_breaches += _too_old_backups(view, spec)
    return all_breaches


def _unknown_if_being_destroyed(view: View, breach: Breach) -> Breach:
    """Return the breach as `unknown` if it concerns a volume that is being destroyed.

    The volume may already be gone. If the destruction hangs, that has its own condition.
    """
    volume_id = breach.what  # In a breach by a retired volume, `what` is the id of that volume.
    if volume_id not in view.destroy_intents:
        return breach
    text = f"volume {volume_id} is being destroyed, and Mesos has not confirmed that yet"
    return replace(breach, message=text, commands=(), unknown=True)


def _specs_of_running_instances(view: View) -> list[PodSpec]:
    """Return, for each instance with live tasks, the definition that it was launched with."""
    spec_by_config_and_type: dict[tuple[str, str], PodSpec] = {}
    for config_id, definition in view.configs.items():
        for spec in definition.pods:
            spec_by_config_and_type[config_id, spec.type] = spec
    running_pods = (pod for pod in view.pods.values() if pod.has_live_tasks)
    specs = (spec_by_config_and_type.get((pod.launched_with, pod.type)) for pod in running_pods)
    return [spec for spec in specs if spec is not None]


def _reservations(view: View, pod_type: str | None = None) -> dict[str, Reservation]:
    """Return the reservations of all instances, or of one pod type, by name and sorted by index."""
    reservations = {}
    for name in sorted(view.pods, key=type_and_index):
        pod = view.pods[name]
        if pod.reservation is not None and pod_type in (None, pod.type):
            reservations[pod.name] = pod.reservation
    return reservations


def _instances_outside_regions(view: View) -> Iterator[Breach]:
    """Yield a breach for each instance whose agent is in a forbidden region."""
    guardrails = view.guardrails
    for name, reservation in _reservations(view).items():
        # `region` returns a breach if the data must not be in that region, and otherwise None.
        if breach := guardrails.region(reservation.region):
            yield replace(
                breach,
                message=f"{name} is on {reservation.hostname}: {breach.message}",
                pod=type_of(name),
                instances=(name,),
                commands=(f"holdfast pod move {name}",),
            )


def _retired_volumes_outside_regions(view: View) -> Iterator[Breach]:
    """Yield a breach for each retired volume with data in a forbidden region.

    When an instance moves, its old volumes are kept as "retired". They count until Mesos has
    confirmed their destruction.
    """
    # `command_to_free` suggests destroying a volume, unless it may be the last copy of its data.
    last_copies_by_id = last_copies(view)
    for retired in view.retired.values():
        host = retired.reservation.hostname
        breach = view.guardrails.region(retired.reservation.region)
        # A reservation on which the instance has never started has no data.
        if breach is None or retired.reason.code is CauseCode.NEVER_STARTED:
            continue
        for volume in retired.reservation.volumes:
            yield replace(
                breach,
                message=f"the retired volume {volume.id} is on {host}: {breach.message}",
                pod=retired.former_record.type,
                what=volume.id,
                instances=(retired.pod,),
                commands=(command_to_free(volume.id, last_copies_by_id),),
            )


def _volumes_in_forbidden_storage(view: View) -> Iterator[Breach]:
    """Yield a breach for each replicated volume (an image in Ceph) in a forbidden storage class.

    An instance keeps its storage class when svc.yml names another class.
    """
    guardrails = view.guardrails
    last_copies_by_id = last_copies(view)
    for volume in sorted(view.replicas.volumes.values(), key=lambda volume: volume.id):
        if volume.foreign or not volume.created:  # A foreign volume is of another installation.
            continue
        breach = guardrails.storage_class(volume.storage)
        if breach is None:
            continue
        is_retired = volume.left is not None
        if is_retired:
            command = command_to_free(volume.id, last_copies_by_id)
        else:
            command = f"holdfast pod move {volume.pod} --storage STORAGE"
        yield replace(
            breach,
            message=f"{volume.pod} has volume {volume.id}, but {breach.message}",
            pod=type_of(volume.pod),
            instances=(volume.pod,),
            commands=(command,),
        )


def _storages_with_too_few_copies(view: View) -> Iterator[Breach]:
    """Yield the breaches of Ceph pools in use that have too few copies, or too few zones."""
    guardrails = view.guardrails
    volumes = view.replicas.volumes.values()
    storages_in_use = {
        volume.storage for volume in volumes if not volume.foreign and volume.left is None
    }
    for storage in sorted(storages_in_use):
        yield from pool_breaches(guardrails, view.replicas, storage)
        storage_state = view.replicas.storages.get(storage)
        if storage_state is not None and storage_state.pool is not None:
            continue
        # The pool has not responded yet, so it is unknown whether it obeys the rules.
        text = f"storage {storage} has not reported how it keeps its copies"
        if guardrails.rules.min_copies:
            yield Breach(Rule.MIN_COPIES, text, unknown=True)
        if guardrails.rules.min_zones:
            yield Breach(Rule.MIN_ZONES, text, unknown=True)


def _unencrypted_instances(view: View) -> Iterator[Breach]:
    """Yield a breach for each instance whose volumes are not proven to be encrypted.

    svc.yml proves nothing here, because a volume stays as it was created. The proof comes from the
    executor that has mounted the volume.
    """
    requirement = _encryption_requirement(view)
    for name in sorted(view.pods, key=type_and_index):
        pod = view.pods[name]
        states = [encryption_state_of(volume) for volume in volumes_of(view, pod)]
        has_volume_without_record = len(states) < len(pod.volume_ids)
        breach = Breach(Rule.ENCRYPTION_AT_REST, "", pod=type_of(name), instances=(name,))
        if EncryptionState.PLAIN in states:
            text = f"{requirement}, but a volume of {name} is not encrypted"
            yield replace(breach, message=text, commands=(command_to_encrypt(view, pod),))
        elif EncryptionState.UNPROVEN in states or has_volume_without_record:
            text = f"the executor of {name} has not proven yet that its volumes are encrypted"
            yield replace(breach, message=text, unknown=True)


def _unencrypted_retired_volumes(view: View) -> Iterator[Breach]:
    """Yield a breach for each retired volume that may have unencrypted data."""
    requirement = _encryption_requirement(view)
    last_copies_by_id = last_copies(view)
    for retired in retired_volumes(view):
        # A volume is `used` once a task has run on it.
        if not retired.used or retired.volume.encryption is not None:
            continue
        volume_id = retired.volume.id
        yield Breach(
            Rule.ENCRYPTION_AT_REST,
            f"{requirement}, but the retired volume {volume_id} is not encrypted",
            pod=type_of(retired.pod),
            what=volume_id,
            instances=(retired.pod,),
            commands=(command_to_free(volume_id, last_copies_by_id),),
        )


def _encryption_requirement(view: View) -> str:
    return f"class {view.guardrails.class_name} requires encryption"


def _too_narrow_spread(view: View, spec: PodSpec) -> Iterator[Breach]:
    """Yield a breach if the instances of the pod type are on too few agents, or in too few zones.

    The breach is `unknown` until all instances have an agent. A `count` that is too small for the
    spread is not reported here.
    """
    reservations = _reservations(view, spec.type)
    # For example, (MIN_ZONES, "@zone", 2) requires instances in two zones.
    for rule, field, required_count in required_spreads(view.guardrails, spec):
        # For each agent or zone, the first instance there. Only the other instances need to move.
        first_instance_by_value: dict[tuple[str, ...], str] = {}
        for name, reservation in reservations.items():
            if values := placement_values(reservation, field):
                first_instance_by_value.setdefault(values, name)
        present_count = len(first_instance_by_value)
        if present_count >= required_count or required_count > spec.count:
            continue
        movable = [name for name in reservations if name not in first_instance_by_value.values()]
        to_move = movable[: required_count - present_count]
        unit = "agents" if field == "hostname" else "zones"
        yield Breach(
            rule,
            f"class {view.guardrails.class_name} requires {spec.type} to have {required_count}"
            f" {unit}, but it has {present_count}",
            pod=spec.type,
            instances=tuple(to_move),
            commands=tuple(f"holdfast pod move {name}" for name in to_move),
            unknown=len(reservations) < spec.count,
        )


def _too_old_backups(view: View, spec: PodSpec) -> Iterator[Breach]:
    """Yield a breach if instances of the pod type have no backup within `max-backup-age`.

    If the backup was added to svc.yml less than `max-backup-age` ago, and has not succeeded yet,
    the breach is only `unknown`.
    """
    max_age_seconds = view.guardrails.rules.max_backup_age
    backup_by_plan = {
        plan: backup
        for plan, (owner, backup) in view.service.backups.items()
        if owner.type == spec.type
    }
    if not max_age_seconds or not spec.volume_paths or not backup_by_plan:
        return
    records = {
        plan: record for plan, record in view.backup_records.items() if plan in backup_by_plan
    }
    # By the name of each late instance, when its newest backup began; 0 if it has no backup.
    late: dict[str, float] = {}
    for index in range(spec.count):
        name = f"{spec.type}-{index}"
        times = (
            last_backup_time(backup_by_plan[plan], record, name) for plan, record in records.items()
        )
        newest = max(times, default=0.0)
        if view.taken_at - newest > max_age_seconds:
            late[name] = newest
    if not late:
        return

    names = list(late)
    oldest = min(late.values())
    which = f"that of {names[0]} is" if len(names) == 1 else "the oldest is"
    state = f"{which} {duration(view.taken_at - oldest)} old" if oldest else "there is none"
    shown_names = join_shortened(names, MAX_ITEMS_SHOWN, before_rest=", ")
    has_ever_succeeded = any(record.made for record in records.values())
    added_at = min((record.since for record in records.values()), default=view.taken_at)
    first_backup = next(iter(backup_by_plan.values()))
    yield Breach(
        Rule.MAX_BACKUP_AGE,
        f"class {view.guardrails.class_name} requires a backup of {shown_names} that is"
        f" at most {hours(max_age_seconds)} old, but {state}",
        pod=spec.type,
        instances=tuple(names),
        commands=(f"holdfast backup now {first_backup.name}",),
        unknown=not has_ever_succeeded and view.taken_at - added_at <= max_age_seconds,
    )
