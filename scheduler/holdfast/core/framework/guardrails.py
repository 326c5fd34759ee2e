"""Keeps the operator's policy for a framework, and applies it across its services."""

from collections.abc import Iterable, Mapping

from holdfast.core.effects import Log
from holdfast.core.records.load import Record, Stored, read_record
from holdfast.core.records.policy import (
    POLICY_PATH,
    POLICY_TEXT,
    WITHOUT_POLICY,
    PolicyInForce,
    PolicyText,
    policy_to_json,
)
from holdfast.core.records.stored_service import StoredService
from holdfast.core.replicated.guardrails import forbidden_clones
from holdfast.core.view import View
from holdfast.service.admission.guardrails import guardrail_problems
from holdfast.service.admission.policy import Policy
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import SitePolicy
from holdfast.service.policy.near_misses import near_misses


def stored_policy(stored: Stored) -> PolicyText | None:
    """Return the last valid policy, if the records have one. Raises BadRecord."""
    return read_record(stored, POLICY_PATH, POLICY_TEXT.from_json)


class FrameworkPolicy:
    """The policy `in_force`. It is stored for a scheduler that cannot read its file."""

    def __init__(self, stored: Stored) -> None:
        """Raises BadRecord."""
        self.in_force = WITHOUT_POLICY
        self._kept = stored_policy(stored)

    def take(self, policy: PolicyInForce) -> list[Log]:
        """Put it in force, and return what is to be logged."""
        before, self.in_force = self.in_force, policy
        if policy.trouble and policy.trouble != before.trouble:
            result = "Nothing new is placed or copied" if policy.site.lost else "The former stays"
            return [Log(f"the policy is refused: {policy.trouble}. {result}", warning=True)]
        if policy.file is not None and not policy.trouble:
            digest = policy.site.sha256[:12]
            return [Log(f"the policy {policy.file.source} ({digest}) is in force")]
        return []

    def warnings(self, services: Iterable[str], existing: Iterable[str]) -> list[Log]:
        """Return a warning for each entry that nearly names one of the `services`."""
        found = near_misses(self.in_force.site, services, existing)
        return [Log(f"check the policy: {each}", warning=True) for each in found]

    def writes(self) -> dict[str, Record | None]:
        """Return what is to be stored since the last call."""
        kept = self.in_force.kept
        if self.in_force.file is None or kept == self._kept:
            return {}
        self._kept = kept
        return {POLICY_PATH: policy_to_json(kept) if kept else None}


def classes_in(services: Mapping[str, StoredService | View], policy: SitePolicy) -> dict[str, str]:
    """Return the class of each service, by its name without outer slashes."""
    return {
        name.strip("/"): policy.class_name(name, its.service.data_class)
        for name, its in services.items()
    }


def not_admitted(
    spec: ServiceSpec, services: Mapping[str, StoredService], policy: Policy
) -> str | None:
    """Return why the policy forbids a new service. It may have changed since the API has looked."""
    if spec.name in services or policy.site is None:
        return None
    found = [
        f"{p.path}: {p.message}" for p in guardrail_problems(spec, policy.site, policy.records)
    ]
    rails, classes = Guardrails.of(spec, policy.site), classes_in(services, policy.site)
    found += forbidden_clones(rails, spec, classes)
    return f"{spec.name} was refused: {'; '.join(found)}. Nothing was changed" if found else None
