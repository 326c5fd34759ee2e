"""Reads the failure settings of svc.yml: automatic replacement, copies of data, disasters."""

from collections.abc import Mapping

from holdfast.inputs.document import MapNode, Scalar
from holdfast.inputs.problems import Report
from holdfast.inputs.section import Section
from holdfast.inputs.units import PERCENT, SECONDS
from holdfast.service import vocabulary
from holdfast.service.failure_model import DisasterSpec, ReplacementPolicy

POLICY = "replacement-failure-policy"
NONE = "none"
"""Replaces a pod's policy to say: the service's policy does not apply to this pod."""

_AUTOMATIC = "ENABLE_AUTOMATIC_POD_REPLACEMENT"
_TIMEOUT = "PERMANENT_FAILURE_TIMEOUT_SECS"
_DELAY = "MIN_REPLACE_DELAY_SECS"
REPLACEMENT_SETTINGS = (_AUTOMATIC, _TIMEOUT, _DELAY)
"""Variables of the scheduler that set a policy in dcos-commons."""

COPIES = "min-serving-copies"
MAJORITY = "majority"


def read_replacement(
    section: Section, default: ReplacementPolicy | None
) -> ReplacementPolicy | None:
    """Return the replacement policy of a service or pod; `default` if it has none."""
    node = section.node.entries.get(POLICY)
    if isinstance(node, Scalar) and node.text.strip() == NONE:
        return None
    policy = section.child(POLICY, vocabulary.REPLACEMENT)
    if policy is None:
        return default
    usual = ReplacementPolicy()
    return ReplacementPolicy(
        timeout=policy.whole(
            "permanent-failure-timeout-secs", usual.timeout, least=1, unit=SECONDS
        ),
        delay=policy.whole("min-replace-delay-secs", usual.delay, least=0, unit=SECONDS),
        per_hour=policy.whole("max-replacements-per-hour", usual.per_hour, least=1),
    )


def replacement_set(settings: Mapping[str, str], report: Report) -> ReplacementPolicy | None:
    """Return the replacement policy in the scheduler's environment, if any."""
    given = {name: Scalar(0, text) for name, text in settings.items() if text.strip()}
    variables = Section("", 0, MapNode(0, given, dict.fromkeys(given, 0)), report)
    if not variables.boolean(_AUTOMATIC, False):
        return None
    usual = ReplacementPolicy()
    return ReplacementPolicy(
        timeout=variables.whole(_TIMEOUT, usual.timeout, least=1, unit=SECONDS),
        delay=variables.whole(_DELAY, usual.delay, least=0, unit=SECONDS),
    )


def read_min_serving_copies(section: Section, count: int) -> int | None:
    """Return how many other instances must serve before one may start with an empty volume.

    `majority` is more than half of `count`. None if svc.yml does not say that instances replicate
    data.
    """
    if not section.has(COPIES):
        return None
    node = section.node.entries[COPIES]
    if isinstance(node, Scalar) and node.text.strip() == MAJORITY:
        return count // 2 + 1
    return section.whole(COPIES, least=0, also=f", or {MAJORITY}")


def read_disaster(section: Section) -> DisasterSpec:
    """Return how many simultaneous losses stop automatic replacement."""
    usual = DisasterSpec()
    disaster = section.child("disaster", vocabulary.DISASTER)
    if disaster is None:
        return usual
    return DisasterSpec(
        pods_percent=disaster.whole(
            "lost-pods-percent", usual.pods_percent, least=1, most=100, unit=PERCENT
        ),
        agents=disaster.whole("lost-agents", usual.agents, least=1),
        window=disaster.whole("window-secs", usual.window, least=1, unit=SECONDS),
    )
