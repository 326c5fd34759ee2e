"""Gives a service another definition: by order, or since a scheduler starts with a changed one."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from holdfast.core.adoption.orders import refused_update
from holdfast.core.errors import Outcome
from holdfast.core.instances.availability import never_started
from holdfast.core.offers.versioned_keys import keys_too_new
from holdfast.core.plans.derive import DEPLOY
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.overrides import PlanOverrides
from holdfast.core.records.starts import SchedulerStart, StartMeaning, meaning, same
from holdfast.core.records.stored_service import StoredService
from holdfast.core.updates.existing import existing
from holdfast.core.updates.guardrails import lost_spread
from holdfast.core.updates.hand_over import refused_returns, takes_back
from holdfast.core.updates.images import as_started, unproven_images
from holdfast.core.updates.risks import risks
from holdfast.inputs.problems import Problem
from holdfast.mesos.versions import Version
from holdfast.service.admission.admit import Source
from holdfast.service.admission.policy import DEFAULT_POLICY, Policy
from holdfast.service.differences import differences
from holdfast.service.earlier_reading import with_earlier_reading
from holdfast.service.encode import config_id
from holdfast.service.image_pins import without_pins
from holdfast.service.model import ServiceSpec

MOST_NAMED = 6
"""Differences that a message names, at the most."""


def forbidden(
    known: StoredService,
    definition: ServiceSpec,
    source: Source = Source.FILE,
    policy: Policy = DEFAULT_POLICY,
) -> tuple[Problem, ...]:
    """Tell which rules of updating forbid the service that definition."""
    if _is_unchanged(known.service, definition):
        return ()
    problems = existing(known).refusals(definition, source, policy)
    problems = problems or tuple(refused_update(known, definition))
    problems = problems or tuple(refused_returns(known, definition))
    if policy.site is not None:
        problems += tuple(lost_spread(known, definition, policy.site))
    return problems or unproven_images(known, definition, policy.site)


def _is_unchanged(target: ServiceSpec, definition: ServiceSpec) -> bool:
    pins = [[pod.pin for pod in each.pods] for each in (target, definition)]
    return pins[0] == pins[1] and same(target, definition)


def file_id(ledger: Ledger) -> str:
    """Return the id that the target has when a scheduler reads it from its svc.yml."""
    plain = without_pins(ledger.service)
    return ledger.target_id if plain is ledger.service else config_id(plain)


def update(
    ledger: Ledger,
    definition: ServiceSpec,
    source: Source = Source.FILE,
    policy: Policy = DEFAULT_POLICY,
) -> tuple[str, ...]:
    """Make the definition the target; return why not, if a rule of updating forbids it.

    A refused one leaves the former target in force.
    """
    if _is_unchanged(ledger.service, definition):
        return _settled(ledger)
    errors = _listed(forbidden(ledger, definition, source, policy))
    if errors:
        return errors
    ledger.change_target(definition, config_id(definition))
    samples = filter(never_started, ledger.kinds.samples())
    for pod in [pod for sample in samples for pod in ledger.kinds.like(sample)]:
        tasks = (replace(task, failures=0, not_before=0.0) for task in pod.tasks)
        ledger.put_pod(replace(pod, tasks=tuple(tasks)))  # perhaps the cause is mended
    return _settled(ledger)


def _listed(problems: Iterable[Problem]) -> tuple[str, ...]:
    return tuple(f"{problem.path}: {problem.message}" for problem in problems)


@dataclass(frozen=True, slots=True)
class UpdateAnswer:
    """The answer to an operator's command to update."""

    outcome: Outcome
    text: str
    changed: bool = False


def as_ordered(known: StoredService, definition: ServiceSpec) -> ServiceSpec:
    """Return the definition as an operator's order gives it to the service.

    Region and group role stay: the scheduler's environment sets them, not the definition.
    """
    former = known.service
    definition = with_earlier_reading(definition, former)
    return replace(definition, region=former.region, group_role=former.group_role)


def order_refused(
    known: StoredService, definition: ServiceSpec, policy: Policy
) -> tuple[Problem, ...]:
    """Tell why an operator's order for that definition, `as_ordered`, would be refused."""
    if known.uninstalling is not None:
        return (Problem(0, "", _ending(known)),)
    return forbidden(known, definition, Source.UPDATE, policy)


def new_keys_too_new(
    known: StoredService | None, definition: ServiceSpec, master: Version
) -> tuple[Problem, ...]:
    """Return the keys that the definition adds to the service, and the master is too old for.

    `known` is None for a new service. A service may keep the keys that it has or runs with.
    """
    problems = keys_too_new(definition, master)
    if problems and known is not None:
        return keys_too_new(definition, master, existing(known).formers)
    return problems


def _ending(known: StoredService) -> str:
    return f"{known.service.name} is being uninstalled and accepts no other commands"


def ordered_update(
    ledger: Ledger, definition: ServiceSpec, seen: str | None, policy: Policy = DEFAULT_POLICY
) -> UpdateAnswer:
    """Carry out an operator's order for another definition.

    `seen` is the configuration that the operator compared it with, None if there was none.
    """
    former, name = ledger.service, ledger.service.name
    if ledger.uninstalling is not None:
        return UpdateAnswer(Outcome.CONFLICT, _ending(ledger))
    if seen is not None and seen != ledger.target_id:
        text = f"the definition of {name} has changed since you looked; nothing was changed"
        return UpdateAnswer(
            Outcome.CONFLICT, f"{text}. Check with `holdfast plan preview`, then repeat the command"
        )
    wanted = as_ordered(ledger, definition)
    refused = update(ledger, wanted, Source.UPDATE, policy)
    if refused:
        why = "; ".join(refused)
        return UpdateAnswer(Outcome.CONFLICT, f"the update of {name} was refused: {why}")
    if ledger.service is former:
        text = f"{name} already has that definition; nothing was changed"
        return UpdateAnswer(Outcome.DONE, f"{text}. `holdfast update status` shows the progress")
    for start in list(ledger.starts.values()):
        ledger.put_start(start.after_order(file_id(ledger)))
    text = f"{name} is being updated: {named(former, ledger.service)}"
    if ledger.orders.get(DEPLOY, PlanOverrides(DEPLOY)).interrupted:
        text += ". Updates are paused. To begin, type `holdfast update resume`"
    return UpdateAnswer(Outcome.DONE, text, changed=True)


def _settled(ledger: Ledger) -> tuple[()]:
    """Forget what was refused before: this was the last word on the definition."""
    for start in list(ledger.starts.values()):
        if start.refused:
            ledger.put_start(replace(start, refused=()))
    return ()


@dataclass(frozen=True, slots=True)
class StartResult:
    """What came of a start: a line for the log, empty when there is nothing to tell.

    A `warning` is for an operator to act on. If the start asked for an update, `outcome` is how
    that ended, and `by` the scheduler that asked.
    """

    text: str = ""
    warning: bool = False
    outcome: Outcome | None = None
    by: str = ""


def take_start(
    ledger: Ledger,
    start: SchedulerStart,
    leads: bool,
    refusals: tuple[str, ...] = (),
    policy: Policy = DEFAULT_POLICY,
) -> StartResult:
    """Update the service if the start orders that, and remember the start.

    `leads` when the scheduler leads from now on; others stand by. With `refusals`, an update that
    it orders is refused.
    """
    last = ledger.starts.get(start.scheduler)
    if not leads and last is not None and start.since == last.since:
        return StartResult()  # it was judged already, when it came
    what = meaning(start, last or _unrecorded_start(ledger, start), ledger.service)
    if what is StartMeaning.UPDATE:
        return update_by_start(ledger, start, refusals, policy)
    if what is StartMeaning.UPGRADED:
        last = replace(start, held=True, ordered=_from_elsewhere(ledger, last))
        ledger.put_start(last)
    elif what is StartMeaning.REPEATED and last is not None:
        known = replace(start, refused=last.refused, ordered=last.ordered, held=last.held)
        _remember(ledger, known, last)
        if leads and last.refused:
            return StartResult(_refusal(ledger, start, last.refused), warning=True)
    elif what is StartMeaning.NOTHING and (leads or last is not None):
        _remember(ledger, replace(start, ordered=last.ordered if last else ()), last)
    if leads or what in (StartMeaning.UNKNOWN, StartMeaning.UPGRADED):
        other = other_definition(ledger.service, last, start)
        return StartResult(other, warning=True) if other else StartResult()
    return StartResult()


def is_due_again(ledger: Ledger, start: SchedulerStart) -> bool:
    """Return whether the instances are gone that a refused start would have taken back."""
    last = ledger.starts.get(start.scheduler)
    if last is None or ledger.uninstalling is not None or not last.refused:
        return False
    return not takes_back(ledger, last.definition) and same(start.definition, last.definition)


def _unrecorded_start(ledger: Ledger, start: SchedulerStart) -> SchedulerStart | None:
    """Release 0.1.0 stored no starts. The first scheduler after it counts as the one that led."""
    if ledger.starts or all(pod.read_by is None for pod in ledger.service.pods):
        return None
    return SchedulerStart(start.scheduler, ledger.service)


def _from_elsewhere(ledger: Ledger, last: SchedulerStart | None) -> tuple[str, ...]:
    """Return the target if it was not made with the variables of the scheduler's `last` start."""
    if last is None or same(last.definition, ledger.service):
        return ()
    target = file_id(ledger)
    return () if last.held and target not in last.ordered else (target,)


def update_by_start(
    ledger: Ledger, start: SchedulerStart, refusals: tuple[str, ...], policy: Policy
) -> StartResult:
    """Give the service the definition of the start, or remember why that is refused."""
    definition, of_images = as_started(ledger, start)
    refusals = refusals or start.refused or _listed(of_images)
    name, changed = ledger.service.name, named(ledger.service, definition)
    warnings = risks(ledger, definition, {})
    refused = refusals or update(ledger, definition, Source.FILE, policy)
    ledger.put_start(replace(start, refused=refused))
    if refused:
        text = _refusal(ledger, start, refused)
        return StartResult(text, warning=True, outcome=Outcome.CONFLICT, by=start.scheduler)
    text = f"{name} is being updated to the changed svc.yml of {start.scheduler}: {changed}"
    for problem in warnings:
        text += f". {problem.path} {problem.message}"
    if warnings:
        text += ". To pause it, type `holdfast update pause`"
    return StartResult(text, bool(warnings), Outcome.DONE, start.scheduler)


def _refusal(ledger: Ledger, start: SchedulerStart, refused: tuple[str, ...]) -> str:
    name, why = ledger.service.name, "; ".join(refused)
    return f"the changed svc.yml of {start.scheduler} for {name} was refused: {why}"


def _remember(ledger: Ledger, start: SchedulerStart, last: SchedulerStart | None) -> None:
    """Have the start written, if it tells more than the last one did."""
    if last is None or replace(start, since=last.since) != last:
        ledger.put_start(start)


def other_definition(
    service: ServiceSpec, last: SchedulerStart | None, start: SchedulerStart
) -> str | None:
    """Say that a scheduler's definition is not the service's, and what to type.

    None when it is, or when it was refused: then the plan says why.
    """
    name = service.name
    if same(start.definition, service) or (last is not None and last.refused):
        return None
    about = (
        f"The svc.yml of {start.scheduler} differs from what {name} runs"
        f" ({named(service, start.definition)})."
    )
    if start.shipped and last is not None and (last.held or last.shipped != start.shipped):
        ready_made = start.shipped.partition("@")[0]
        return (
            f"This release of Holdfast has another definition of {ready_made} than {name} runs"
            f" ({named(service, start.definition)}). An upgrade restarts nothing, so it is not"
            " used, nor are settings that were changed with the upgrade. To use both, type"
            f" `holdfast update start {ready_made}`"
        )
    command = "`holdfast update start svc.yml`"
    if last is not None:
        return (
            f"{about} {name} has been updated since, so that file is not used. To go back to it,"
            f" type {command}"
        )
    return (
        f"{about} Nothing was changed: only a scheduler that has led {name} before can update it by"
        f" starting. To update {name} to that file, type {command}. If the file is for another"
        " service, change its `name`"
    )


def named(old: ServiceSpec, new: ServiceSpec) -> str:
    """Name what differs, in short."""
    names = list(differences(old, with_earlier_reading(new, old)))
    more = len(names) - MOST_NAMED
    return ", ".join(names[:MOST_NAMED]) + (f" and {more} more" if more > 0 else "")
