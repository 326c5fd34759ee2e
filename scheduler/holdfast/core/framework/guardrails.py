"""Keeps the site policy of a framework, and checks new services against it.

The *site policy* is the file that the operator names with `--policy`. It gives each service a *data
class*. The *guardrails* of a class limit where the data of such a service may be placed or copied.
The scheduler reads the file again when it changes. The last valid text is stored in ZooKeeper, for
a scheduler that cannot read the file. `hosting.py` is the main caller.
"""

from collections.abc import Iterable, Mapping

from holdfast.core.effects import Log
from holdfast.core.records.load import Record, Stored, read_record
from holdfast.core.records.policy import (
    POLICY_PATH,
    POLICY_TEXT_CODEC,
    WITHOUT_POLICY,
    PolicyInForce,
    PolicyText,
    policy_to_json,
)
from holdfast.core.records.stored_service import StoredService
from holdfast.core.replicated.guardrails import clone_breach_messages
from holdfast.core.view import View
from holdfast.service.admission.guardrails import guardrail_problems
from holdfast.service.admission.policy import Policy
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import SitePolicy
from holdfast.service.policy.near_misses import near_misses

_LOGGED_DIGEST_LENGTH = 12
"""How many characters of the policy's SHA-256 the log shows."""


def stored_policy(stored: Stored) -> PolicyText | None:
    """Return the last valid policy from the records, or None if there is none. Raises BadRecord."""
    return read_record(stored, POLICY_PATH, POLICY_TEXT_CODEC.from_json)


class FrameworkPolicy:
    """The site policy that is in force, and its copy in ZooKeeper."""

    def __init__(self, stored: Stored) -> None:
        """Read the stored copy from the framework's records. Raises BadRecord."""
        self.in_force = WITHOUT_POLICY
        """The policy that applies. Its `site` has the parsed rules, and its `file` is None without
        a policy. Its `file_problem` says why the current file is refused, if it is."""
        self._stored_text = stored_policy(stored)
        """The policy as ZooKeeper has it. None if none is stored."""

    def put_in_force(self, policy: PolicyInForce) -> list[Log]:
        """Apply the result of reading the file, and return the log line about it, if any."""
        previous_problem = self.in_force.file_problem
        self.in_force = policy
        problem = policy.file_problem
        if problem and problem != previous_problem:
            # The policy is `lost` if there is no earlier valid policy to fall back on.
            result = "Nothing new is placed or copied" if policy.site.lost else "The former stays"
            return [Log(f"the policy is refused: {problem}. {result}", warning=True)]
        if policy.file is not None and not problem:
            digest = policy.site.sha256[:_LOGGED_DIGEST_LENGTH]
            return [Log(f"the policy {policy.file.source} ({digest}) is in force")]
        return []

    def near_miss_warnings(
        self, names_to_check: Iterable[str], all_service_names: Iterable[str]
    ) -> list[Log]:
        """Return a warning for each entry of the policy that looks like a mistyped service name."""
        messages = near_misses(self.in_force.site, names_to_check, all_service_names)
        return [Log(f"check the policy: {message}", warning=True) for message in messages]

    def take_writes(self) -> dict[str, Record | None]:
        """Return the policy's record by path, if it has changed. The value None deletes it."""
        text = self.in_force.text_to_store
        if self.in_force.file is None or text == self._stored_text:
            return {}
        self._stored_text = text
        return {POLICY_PATH: policy_to_json(text) if text else None}


def data_classes_of(
    services: Mapping[str, StoredService | View], policy: SitePolicy
) -> dict[str, str]:
    """Return the data class of each service, by the service's name without outer slashes."""
    return {
        name.strip("/"): policy.class_name(name, records.service.data_class)
        for name, records in services.items()
    }


def why_policy_forbids(
    spec: ServiceSpec, services: Mapping[str, StoredService], policy: Policy
) -> str | None:
    """Return why the site policy forbids a new service. None if it does not, or the service exists.

    The API has made the same check, but the policy may have changed since then. `policy` has all
    rules for a definition: `site` is the site policy, and `records` names the backup repository
    that gets copies of the scheduler's records.
    """
    if spec.name in services or policy.site is None:
        return None
    problems = [
        f"{problem.path}: {problem.message}"
        for problem in guardrail_problems(spec, policy.site, policy.records)
    ]
    # A volume that begins as a clone copies the data of another service, which has its own class.
    guardrails = Guardrails.of(spec, policy.site)
    problems += clone_breach_messages(guardrails, spec, data_classes_of(services, policy.site))
    if not problems:
        return None
    return f"{spec.name} was refused: {'; '.join(problems)}. Nothing was changed"
