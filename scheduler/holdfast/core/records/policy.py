"""The site's policy as the scheduler has loaded it, and the stored copy of the policy's file.

An operator gives the scheduler a policy file with `--policy`. Its rules, the guardrails, limit what
services may do. The scheduler stores the text of the last valid file in ZooKeeper, so that the
rules stay in force if the file is later missing or invalid.
"""

from dataclasses import dataclass, replace
from typing import Any

from holdfast.codec import Codec
from holdfast.releases import REQUIRES
from holdfast.service.policy.model import NO_POLICY, SitePolicy

POLICY_PATH = "policy"
"""The path of the stored copy in ZooKeeper."""

GUARDRAILS_FEATURE = "guardrails"
"""The feature that the stored copy requires. A release of Holdfast without guardrails therefore
refuses to open the records, instead of ignoring the policy."""


@dataclass(frozen=True, slots=True)
class PolicyText:
    """The stored copy of the last valid policy file."""

    source: str
    """The absolute path that the file was read from."""
    text: str
    """The contents of the file."""


POLICY_TEXT_CODEC = Codec(PolicyText)
"""Converts a `PolicyText` to JSON and back."""


def policy_to_json(policy_file: PolicyText) -> dict[str, Any]:
    """Return the JSON to store: the fields, and the feature that a reader must know."""
    return {**POLICY_TEXT_CODEC.to_json(policy_file), REQUIRES: [GUARDRAILS_FEATURE]}


@dataclass(frozen=True, slots=True)
class PolicyInForce:
    """The policy that the scheduler applies now."""

    site: SitePolicy = NO_POLICY
    """The parsed rules."""
    file: PolicyText | None = None
    """The file that the rules were read from; None without a policy."""
    file_problem: str = ""
    """Why the present contents of the file of `--policy` are not in force; "" if they are."""
    since: float = 0.0
    """When that problem began, in seconds since the epoch."""

    @property
    def text_to_store(self) -> PolicyText | None:
        """The copy that belongs in ZooKeeper; None if there should be none.

        A file without any rule is not stored. That is how an operator ends the use of a policy.
        """
        has_no_rules = replace(self.site, sha256="") == NO_POLICY  # apart from the file's digest
        return None if has_no_rules else self.file


WITHOUT_POLICY = PolicyInForce()
"""The state of a scheduler that has no policy."""
