"""Refuses a definition that breaks the operator's policy in a new way, or more than before.

What a service breaks already does not block its updates: a stricter rule is mended step by step.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator
from dataclasses import replace
from operator import attrgetter, gt

from holdfast.inputs.problems import Problem
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.definition import breaches
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.limits import Taken
from holdfast.service.policy.model import SitePolicy

_MAY_RETURN = (Rule.ENCRYPTION_IN_TRANSIT, Rule.IMAGE_HOSTS, Rule.URI_HOSTS)
"""An update that has tried to mend these can be rolled back while instances still run without."""


def guardrail_problems(
    definition: ServiceSpec,
    policy: SitePolicy,
    records: str = "",
    target: ServiceSpec | None = None,
    earlier: Collection[ServiceSpec] = (),
    taken: Taken | None = None,
) -> list[Problem]:
    """Return why the definition is refused. `records` is the repository for the scheduler's
    records, if any. The others are as in `Former`."""
    found = [*breaches(definition, policy, taken), *of_records(definition, policy, records)]
    if target is not None and found:
        had = [*breaches(target, policy, taken), *of_records(target, policy, records)]
        for spec in earlier:
            had += (each for each in breaches(spec, policy) if each.rule in _MAY_RETURN)
        found = list(_worse(found, had))
    if target is not None:
        found += _weakened(definition, target, policy)
    if policy.lost:
        found = list(filter(None, [Guardrails.of(definition, policy).unknown]))
    told = {str(each): each for each in reversed(found)}
    return [Problem(0, each.where, str(each)) for each in reversed(told.values())]


def _worse(found: list[Breach], had: list[Breach]) -> Iterator[Breach]:
    """Yield the breaches that are at a new place, or are larger than before by any measure."""
    place, amounts = attrgetter("rule", "path", "pod", "what"), defaultdict(list)
    for each in had:
        amounts[place(each)].append(each.amount)
    for each in found:
        if all(any(map(gt, each.amount, former, strict=False)) for former in amounts[place(each)]):
            yield each


def of_records(spec: ServiceSpec, policy: SitePolicy, repository: str) -> Iterator[Breach]:
    """The records have the definition, and the keys of its volumes."""
    breach = Guardrails.of(spec, policy).repository(repository) if repository else None
    if breach is not None and breach.rule is Rule.REPOSITORIES:
        text = f"the scheduler copies its records to {repository}, but {breach.message}"
        yield replace(breach, message=text, path=("data-class",))


def _weakened(definition: ServiceSpec, target: ServiceSpec, policy: SitePolicy) -> Iterator[Breach]:
    """`services` is left out for the new class: its entry may be removed one day."""
    if definition.data_class == target.data_class:
        return
    new = Guardrails(policy, "", definition.data_class)
    had = Guardrails.of(target, policy).class_name
    if breach := new.takes(f"the data of {target.name}", [had]):
        remedy = "Only the operator of the policy can give it a weaker one, with `services`"
        yield replace(breach, message=f"{breach.message}. {remedy}")
