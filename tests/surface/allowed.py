"""The only things that a release offered and that are gone: 0.2.0 contradicts 0.1.0 in them.

Nothing that 0.2.0 or a later release offered belongs here, except a default of the package that
installed services keep.
"""

import re
from dataclasses import dataclass

from tests.releases.table import RELEASES


@dataclass(frozen=True)
class Difference:
    """`patterns` match the beginning of facts. `in_docs` is in its row in the upgrade guide."""

    release: str
    in_docs: str
    reason: str
    patterns: tuple[str, ...]

    def covers(self, fact):
        return any(re.match(pattern, fact) for pattern in self.patterns)


def _of_0_1_0(in_docs, reason, *patterns):
    return Difference("0.1.0", in_docs, reason, patterns)


_STATUS_KEYS = r"(disaster|state|agent|zone|reason|volumes|decision|ready|message|certificate_exp)"

ALLOWED = (
    *(
        Difference(
            release.version,
            "`nodes.placement`",
            "no agent of open DC/OS has a zone",
            (r"package \.nodes\.placement = ",),
        )
        for release in RELEASES
        if release.format < 12
    ),
    _of_0_1_0(
        "`GET /v1/pod/status`",
        "clients of dcos-commons count the keys",
        rf"(route|answer) single GET /v1/pod/(\S+/)?status(:| 200) \S*\.{_STATUS_KEYS}",
    ),
    _of_0_1_0(
        "`?message=true`",
        "clients of dcos-commons count the keys",
        r"(route|answer) single POST /v1/pod/\S+/(restart|replace|pause|resume)(:| 200) \.message ",
    ),
    _of_0_1_0(
        "`GET /v1/configurations/target`",
        "clients of dcos-commons read its format there",
        r"answer single GET /v1/configurations/target: ",
    ),
    _of_0_1_0(
        "never launched",
        "dcos-commons lists and finds only launched instances, and lists tasks that never ran",
        r"status one instance has no agent: single GET /v1/pod/late-0/status = 200",
        r"exit one instance has no agent: holdfast pod status late-0 --json = 0",
        r"json holdfast pod status late-0: \.reason ",
        r"route single GET /v1/pod/{}/info 200 \[\]\.status <= ",
    ),
    _of_0_1_0(
        "`pod resume`",
        "dcos-commons answers 200 if there is nothing to do",
        r"exit running: holdfast pod resume node-0 = 5",
        r"status running: single POST /v1/pod/node-0/resume = 409",
    ),
    _of_0_1_0(
        "`TASK:task-status`",
        "dcos-commons has these properties, whose values are objects",
        r"route single GET /v1/state/properties/{} 200 \. <= ",
    ),
    _of_0_1_0(
        "`holdfast health`",
        "monitors rely on exit code 6 while instances are down",
        r"exit two agents lost: holdfast health( --json)? = 0",
    ),
    _of_0_1_0(
        "`update start`",
        "it only printed advice, and is a real command with an argument since",
        r"exit running: holdfast update start = 5",
    ),
    _of_0_1_0(
        "`/v1/artifacts/template/",
        "templates can contain passwords",
        r"route single GET /v1/artifacts/template/\S+ refuses the roles",
    ),
    _of_0_1_0(
        "`PLACEMENT_CONSTRAINT`",
        "a parameter has one default, and agents may have no zones",
        r"service etcd PLACEMENT_CONSTRAINT = ",
    ),
    _of_0_1_0(
        "`playground up`",
        "an option has one default, and the larger services need more room",
        r"default holdfast playground up --resources = ",
    ),
)
