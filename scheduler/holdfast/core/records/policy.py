"""The operator's policy as a scheduler has it, and the record that outlasts its file."""

from dataclasses import dataclass, replace
from typing import Any

from holdfast.codec import Codec
from holdfast.releases import REQUIRES
from holdfast.service.policy.model import NO_POLICY, SitePolicy

POLICY_PATH = "policy"
FEATURE = "guardrails"


@dataclass(frozen=True, slots=True)
class PolicyText:
    """The `text` of the last valid file, and the absolute path that it was read from."""

    source: str
    text: str


POLICY_TEXT = Codec(PolicyText)


def policy_to_json(kept: PolicyText) -> dict[str, Any]:
    """Return the record. No release without guardrails opens records that have it."""
    return {**POLICY_TEXT.to_json(kept), REQUIRES: [FEATURE]}


@dataclass(frozen=True, slots=True)
class PolicyInForce:
    """`site` was read from the `file`. `trouble` says why the file of `--policy` is not in force
    as it is now, `since` that time; "" if it is."""

    site: SitePolicy = NO_POLICY
    file: PolicyText | None = None
    trouble: str = ""
    since: float = 0.0

    @property
    def kept(self) -> PolicyText | None:
        """What is stored. A file without any rule ends the use of a policy."""
        return None if replace(self.site, sha256="") == NO_POLICY else self.file


WITHOUT_POLICY = PolicyInForce()
