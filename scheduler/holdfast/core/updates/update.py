"""Accepts or refuses a new definition (a version of svc.yml) for a service.

An accepted definition becomes the *target* in the *ledger*, which holds the service's records. The
deploy plan then brings the instances to the target. A refused definition changes nothing.

A new definition arrives in one of two ways:

- An operator types `holdfast update start`. See `update_by_command`.
- A scheduler starts with a changed svc.yml or changed variables, as in dcos-commons. See
  `on_scheduler_start`. The ledger stores the definition that each scheduler was last started with,
  and a start only asks for an update if it differs from that definition. So a scheduler that merely
  restarts with its old file does not undo an operator's update.

Schedulers that do not lead are *standbys*, and their starts count too. A *ready-made* svc.yml is
one that comes with Holdfast, so it can change with an upgrade. A *pin* is the digest that a
container image is fixed to.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from holdfast.core.adoption.commands import update_problems_during_adoption
from holdfast.core.errors import CommandOutcome
from holdfast.core.instances.availability import never_started
from holdfast.core.offers.versioned_keys import keys_too_new
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.scheduler_starts import (
    SchedulerStart,
    StartMeaning,
    is_same_definition,
    meaning_of_start,
)
from holdfast.core.records.stored_service import StoredService
from holdfast.core.updates.existing import existing_service
from holdfast.core.updates.guardrails import spread_refusals
from holdfast.core.updates.hand_over import hand_over_refusals, takes_back_leaving_instance
from holdfast.core.updates.images import image_refusals, pinned_definition
from holdfast.core.updates.risks import data_risk_warnings
from holdfast.inputs.problems import Problem
from holdfast.mesos.versions import Version
from holdfast.service.admission.admit import Source
from holdfast.service.admission.policy import DEFAULT_POLICY, Policy
from holdfast.service.differences import differences
from holdfast.service.earlier_reading import with_earlier_reading
from holdfast.service.encode import config_id
from holdfast.service.image_pins import without_pins
from holdfast.service.model import ServiceSpec

_MAX_NAMED = 6
"""How many differences between two definitions a message names."""


# -- both ways ------------------------------------------------------------------------------------


def try_update(
    ledger: Ledger,
    definition: ServiceSpec,
    source: Source = Source.FILE,
    policy: Policy = DEFAULT_POLICY,
) -> tuple[str, ...]:
    """Make the definition the target, unless a rule forbids that. Return the refusals, if any.

    `source` says where the definition comes from, and `policy` what the scheduler allows.
    """
    if not _is_unchanged(ledger.service, definition):
        refusals = _as_messages(_update_problems(ledger, definition, source, policy))
        if refusals:
            return refusals
        ledger.change_target(definition, config_id(definition))
        _reset_backoff_of_refused_launches(ledger)
    _forget_refused_starts(ledger)
    return ()


def _update_problems(
    records: StoredService, definition: ServiceSpec, source: Source, policy: Policy
) -> tuple[Problem, ...]:
    """Return the problems for which the definition is refused. The result is empty if it is not.

    The definition must lose nothing that exists, and must not disturb an adoption or an instance
    that is handing its data over. It must also meet the site's policy on spread and on images.
    """
    if _is_unchanged(records.service, definition):
        return ()
    problems = existing_service(records).refusals(definition, source, policy)
    if not problems:
        # An adoption from dcos-commons or Marathon that is under way forbids some changes.
        problems = tuple(update_problems_during_adoption(records, definition))
    if not problems:
        problems = tuple(hand_over_refusals(records, definition))
    if policy.site is not None:
        problems += tuple(spread_refusals(records, definition, policy.site))
    return problems or image_refusals(records, definition, policy.site)


def _is_unchanged(target: ServiceSpec, definition: ServiceSpec) -> bool:
    """Return whether both definitions say the same, including the digests of their images."""
    has_same_pins = [pod.pin for pod in target.pods] == [pod.pin for pod in definition.pods]
    return has_same_pins and is_same_definition(target, definition)


def _reset_backoff_of_refused_launches(ledger: Ledger) -> None:
    """Retry at once each instance whose tasks never started. The update may have fixed that."""
    # The ledger groups similar instances, so one sample of each group is enough to check.
    pods = []
    for sample in ledger.kinds.one_of_each_kind():
        if never_started(sample):
            pods += ledger.kinds.all_of_same_kind(sample)
    for pod in pods:
        tasks = tuple(replace(task, failure_count=0, backoff_ends_at=0.0) for task in pod.tasks)
        ledger.put_pod(replace(pod, tasks=tasks))


def _forget_refused_starts(ledger: Ledger) -> None:
    """Clear the errors of refused starts, because an accepted definition supersedes them."""
    for start in list(ledger.scheduler_starts.values()):
        if start.refused:
            ledger.put_scheduler_start(replace(start, refused=()))


def _as_messages(problems: Iterable[Problem]) -> tuple[str, ...]:
    return tuple(f"{problem.path}: {problem.message}" for problem in problems)


def unpinned_target_id(ledger: Ledger) -> str:
    """Return the id of the target without image digests, as a scheduler reads it from svc.yml."""
    unpinned = without_pins(ledger.service)
    return ledger.target_id if unpinned is ledger.service else config_id(unpinned)


def describe_differences(old: ServiceSpec, new: ServiceSpec) -> str:
    """Return a short list of what differs between the two definitions, for a message."""
    names = list(differences(old, with_earlier_reading(new, old)))
    more = f" and {len(names) - _MAX_NAMED} more" if len(names) > _MAX_NAMED else ""
    return ", ".join(names[:_MAX_NAMED]) + more


# -- an update by an operator's command -----------------------------------------------------------


@dataclass(frozen=True, slots=True)
class UpdateReply:
    """The reply to an operator's command to update."""

    outcome: CommandOutcome
    """DONE if the definition was accepted, and CONFLICT if it was refused."""
    text: str
    """The message for the operator."""
    changed: bool = False
    """Whether the service has another target now."""


def update_by_command(
    ledger: Ledger,
    definition: ServiceSpec,
    previewed_id: str | None,
    policy: Policy = DEFAULT_POLICY,
) -> UpdateReply:
    """Carry out an operator's command to give the service this definition.

    `previewed_id` is the id of the target that the operator has compared the definition with, or
    None. If the target has changed since, the command is refused.
    """
    old_target = ledger.service
    name = old_target.name
    if ledger.uninstalling is not None:
        return UpdateReply(CommandOutcome.CONFLICT, _uninstalling_message(ledger))
    if previewed_id is not None and previewed_id != ledger.target_id:
        text = f"the definition of {name} has changed since you looked; nothing was changed"
        return UpdateReply(
            CommandOutcome.CONFLICT,
            f"{text}. Check with `holdfast update diff`, then repeat the command",
        )
    refusals = try_update(ledger, definition_for_command(ledger, definition), Source.UPDATE, policy)
    if refusals:
        why = "; ".join(refusals)
        return UpdateReply(CommandOutcome.CONFLICT, f"the update of {name} was refused: {why}")
    if ledger.service is old_target:
        text = f"{name} already has that definition; nothing was changed"
        return UpdateReply(
            CommandOutcome.DONE, f"{text}. `holdfast update status` shows the progress"
        )

    # The operator may have edited a scheduler's own file for this command. If that scheduler starts
    # with the edited file after a further update, it must not take the service back. So each
    # stored start remembers the ids of the definitions that came by command (`ordered`).
    for start in list(ledger.scheduler_starts.values()):
        ledger.put_scheduler_start(start.after_update_command(unpinned_target_id(ledger)))
    text = f"{name} is being updated: {describe_differences(old_target, ledger.service)}"
    if ledger.plan_overrides.get(DEPLOY, PlanOverrides(DEPLOY)).interrupted:
        text += ". Updates are paused. To begin, type `holdfast update resume`"
    return UpdateReply(CommandOutcome.DONE, text, changed=True)


def definition_for_command(records: StoredService, definition: ServiceSpec) -> ServiceSpec:
    """Return the definition of an operator's command as the service would get it.

    The region and the group role stay, because the scheduler's environment sets them. A newer
    release of Holdfast may also read the same file differently. That must not count as a change, so
    the stored values stay in such places.
    """
    target = records.service
    definition = with_earlier_reading(definition, target)
    return replace(definition, region=target.region, group_role=target.group_role)


def update_command_refusals(
    records: StoredService, definition: ServiceSpec, policy: Policy
) -> tuple[Problem, ...]:
    """Return why a command to update would be refused, for a preview. This changes nothing.

    `definition` must be a result of `definition_for_command`.
    """
    if records.uninstalling is not None:
        return (Problem(0, "", _uninstalling_message(records)),)
    return _update_problems(records, definition, Source.UPDATE, policy)


def added_keys_too_new_for_master(
    records: StoredService | None, definition: ServiceSpec, master: Version
) -> tuple[Problem, ...]:
    """Return a problem for each added key of svc.yml that needs a newer Mesos master.

    `records` is None for a new service. A service may keep the keys that it has or runs with.
    """
    problems = keys_too_new(definition, master)
    if problems and records is not None:
        return keys_too_new(definition, master, existing_service(records).earlier_definitions)
    return problems


def _uninstalling_message(records: StoredService) -> str:
    return f"{records.service.name} is being uninstalled and accepts no other commands"


# -- an update by the start of a scheduler --------------------------------------------------------


@dataclass(frozen=True, slots=True)
class SchedulerStartResult:
    """The result of a scheduler's start for the service."""

    text: str = ""
    """A line for the log, or "" if there is nothing to report."""
    warning: bool = False
    """Whether an operator should act on that line."""
    outcome: CommandOutcome | None = None
    """DONE or CONFLICT if the start has asked for an update. Otherwise None."""
    by: str = ""
    """The name of the scheduler that has asked for the update."""


def on_scheduler_start(
    ledger: Ledger,
    start: SchedulerStart,
    leads: bool,
    refusals: tuple[str, ...] = (),
    policy: Policy = DEFAULT_POLICY,
) -> SchedulerStartResult:
    """Record the start of a scheduler, and update the service if the start asks for that.

    `leads` is True if the scheduler leads from now on, and False for a standby. `refusals` are the
    caller's own reasons to refuse an update.

    A start has one of these meanings, and only the first changes the service:

    - UPDATE: the operator has changed the scheduler's file or variables.
    - UPGRADED: a new release has changed a ready-made file. The new definition is held back.
    - REPEATED: the scheduler has an old file, and the service was updated since.
    - NOTHING: the service already has the scheduler's definition.
    - UNKNOWN: the scheduler has never led the service, so its file may be for another service.
    - OUTDATED: a later start of the same scheduler is on record.
    """
    previous = ledger.scheduler_starts.get(start.scheduler)
    # `since` is when the scheduler joined the leader election, so it identifies the start.
    if not leads and previous is not None and start.since == previous.since:
        return SchedulerStartResult()  # This start of a standby has been handled already.
    intent = meaning_of_start(
        start, previous or _assumed_previous_start(ledger, start), ledger.service
    )
    if intent is StartMeaning.UPDATE:
        return update_by_start(ledger, start, refusals, policy)

    if intent is StartMeaning.UPGRADED:
        # A new release of Holdfast has changed a ready-made svc.yml. An upgrade must restart no
        # task, so the new definition is held back until an operator asks for it.
        foreign_ids = _target_id_if_not_from(ledger, previous)
        previous = replace(start, held=True, ordered=foreign_ids)
        ledger.put_scheduler_start(previous)
    elif intent is StartMeaning.REPEATED and previous is not None:
        # What is stored about the old file stays true: why it was refused, which definitions came
        # by command since (`ordered`), and whether it is held back after an upgrade (`held`).
        repeated = replace(
            start, refused=previous.refused, ordered=previous.ordered, held=previous.held
        )
        _store_if_changed(ledger, repeated, previous)
        if leads and previous.refused:
            return SchedulerStartResult(
                _refusal_message(ledger, start, previous.refused), warning=True
            )
    elif intent is StartMeaning.NOTHING and (leads or previous is not None):
        # The scheduler has the target. A standby that has never led gets no record.
        ids_from_commands = previous.ordered if previous is not None else ()
        _store_if_changed(ledger, replace(start, ordered=ids_from_commands), previous)

    # The service keeps its definition. Warn if the scheduler's file says something else.
    if leads or intent in (StartMeaning.UNKNOWN, StartMeaning.UPGRADED):
        warning = warning_of_other_definition(ledger.service, previous, start)
        if warning is not None:
            return SchedulerStartResult(warning, warning=True)
    return SchedulerStartResult()


def update_by_start(
    ledger: Ledger, start: SchedulerStart, refusals: tuple[str, ...], policy: Policy
) -> SchedulerStartResult:
    """Give the service the definition of the start, or store why that is refused.

    `refusals` are the caller's own reasons to refuse the update.
    """
    definition, image_problems = pinned_definition(ledger, start)
    refusals = refusals or start.refused or _as_messages(image_problems)
    # These need the old target, so they come before the update.
    name = ledger.service.name
    changes = describe_differences(ledger.service, definition)
    # {} stands for the service's leaders, which are not considered here.
    warnings = data_risk_warnings(ledger, definition, {})
    if not refusals:
        refusals = try_update(ledger, definition, Source.FILE, policy)
    ledger.put_scheduler_start(replace(start, refused=refusals))
    if refusals:
        text = _refusal_message(ledger, start, refusals)
        return SchedulerStartResult(
            text, warning=True, outcome=CommandOutcome.CONFLICT, by=start.scheduler
        )

    text = f"{name} is being updated to the changed svc.yml of {start.scheduler}: {changes}"
    for problem in warnings:
        text += f". {problem.path} {problem.message}"
    if warnings:
        text += ". To pause it, type `holdfast update pause`"
    return SchedulerStartResult(
        text, warning=bool(warnings), outcome=CommandOutcome.DONE, by=start.scheduler
    )


def may_retry_refused_start(ledger: Ledger, start: SchedulerStart) -> bool:
    """Return whether a refused start may be tried again now.

    After a scale-down, the leaving instances may hand their data over to the others. A start that
    raises `count` again meanwhile is refused. It may be tried again when those instances are gone.
    """
    stored = ledger.scheduler_starts.get(start.scheduler)
    if stored is None or not stored.refused or ledger.uninstalling is not None:
        return False
    return not takes_back_leaving_instance(ledger, stored.definition) and is_same_definition(
        start.definition, stored.definition
    )


def warning_of_other_definition(
    target: ServiceSpec, previous: SchedulerStart | None, start: SchedulerStart
) -> str | None:
    """Return a warning that the scheduler's definition is not the target, with the remedy.

    `previous` is the stored start of the same scheduler. Return None if the definitions are the
    same. Also return None if the definition was refused, because the deploy plan then shows why.
    """
    name = target.name
    if is_same_definition(start.definition, target) or (previous is not None and previous.refused):
        return None
    changes = describe_differences(target, start.definition)
    # `shipped` is NAME@DIGEST if the file is a ready-made service that comes with Holdfast.
    is_ready_made = bool(start.shipped)
    if is_ready_made and previous and (previous.held or previous.shipped != start.shipped):
        ready_made = start.shipped.partition("@")[0]
        return (
            f"This release of Holdfast has another definition of {ready_made} than {name} runs"
            f" ({changes}). An upgrade restarts nothing, so it is not"
            " used, nor are settings that were changed with the upgrade. To use both, type"
            f" `holdfast update start {ready_made}`"
        )
    difference = f"The svc.yml of {start.scheduler} differs from what {name} runs ({changes})."
    command = "`holdfast update start svc.yml`"
    if previous is not None:
        return (
            f"{difference} {name} has been updated since, so that file is not used. To go back to"
            f" it, type {command}"
        )
    return (
        f"{difference} Nothing was changed: only a scheduler that has led {name} before can update"
        f" it by starting. To update {name} to that file, type {command}. If the file is for"
        " another service, change its `name`"
    )


def _assumed_previous_start(ledger: Ledger, start: SchedulerStart) -> SchedulerStart | None:
    """Return a stand-in for the previous start if release 0.1.0 wrote the records. Otherwise None.

    That release stored no starts. The first scheduler after it counts as the one that has led.
    """
    # `read_by` is only set in a pod whose stored definition an earlier release has made.
    was_read_by_earlier_release = any(pod.read_by is not None for pod in ledger.service.pods)
    if ledger.scheduler_starts or not was_read_by_earlier_release:
        return None
    return SchedulerStart(start.scheduler, ledger.service)


def _target_id_if_not_from(ledger: Ledger, previous: SchedulerStart | None) -> tuple[str, ...]:
    """Return the target's id if the target was not made with the variables of that start.

    Otherwise return an empty tuple. The result is for `SchedulerStart.ordered`. While a ready-made
    file is held back, that field shows whether the scheduler's variables are those of the target.
    """
    if previous is None or is_same_definition(previous.definition, ledger.service):
        return ()
    target_id = unpinned_target_id(ledger)
    if previous.held and target_id not in previous.ordered:
        return ()  # The target only differs because of an earlier upgrade.
    return (target_id,)


def _store_if_changed(
    ledger: Ledger, start: SchedulerStart, previous: SchedulerStart | None
) -> None:
    """Store the start, unless it differs from the previous start only in its time."""
    if previous is None or replace(start, since=previous.since) != previous:
        ledger.put_scheduler_start(start)


def _refusal_message(ledger: Ledger, start: SchedulerStart, refusals: tuple[str, ...]) -> str:
    why = "; ".join(refusals)
    return f"the changed svc.yml of {start.scheduler} for {ledger.service.name} was refused: {why}"
