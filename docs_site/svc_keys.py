"""Generates the index of keys for docs/reference/svc-yml.md from the vocabulary of the reader."""

from collections.abc import Sequence

from holdfast.inputs.keys import Keys
from holdfast.service import vocabulary as words

MAPPINGS: Sequence[tuple[str, str, Keys]] = (
    ("svc.yml", "svc-yml/pods.md#the-service", words.SERVICE),
    ("settings.*", "svc-yml/settings.md", words.SETTING),
    ("scheduler", "svc-yml/pods.md#the-service", words.SCHEDULER),
    ("replacement-failure-policy", "svc-yml/failures.md#replacement", words.REPLACEMENT),
    ("disaster", "svc-yml/failures.md#replacement", words.DISASTER),
    ("backups.*", "features/backups.md#keys", words.BACKUP),
    ("backups.*.keep", "features/backups.md#keys", words.KEEP),
    ("backups.*.verify", "features/backups.md#keys", words.VERIFY),
    ("endpoints.*", "svc-yml/pods.md#endpoints", words.ENDPOINT),
    ("endpoints.*.role", "../operate/endpoints.md", words.ROLE),
    ("endpoints.*.only-if", "../operate/endpoints.md#endpoints-for-reading", words.ONLY_IF),
    ("endpoints.*.switchover", "../operate/switchover.md#the-switchover-command", words.SWITCHOVER),
    ("clients.*", "svc-yml/pods.md#clients", words.CLIENT),
    ("drills", "svc-yml/drills.md", words.DRILLS),
    ("drills.probe", "svc-yml/drills.md#the-probe", words.PROBE),
    ("drills.schedule", "svc-yml/drills.md#the-schedule", words.DRILL_SCHEDULE),
    ("drills.scenarios.*", "svc-yml/drills.md#scenarios", words.SCENARIO),
    ("validation[]", "svc-yml/changes.md#validation", words.RULE),
    ("pods.*", "svc-yml/pods.md#pods", words.POD),
    ("pods.*.uris[]", "svc-yml/downloads.md", words.URI),
    ("pods.*.hooks", "svc-yml/plans.md#hooks", words.HOOKS),
    ("pods.*.hooks.*", "svc-yml/plans.md#hooks", words.HOOK),
    ("pods.*.after-replace[]", "svc-yml/plans.md#after-a-replacement", words.AFTER_REPLACE),
    ("pods.*.disruption-check", "svc-yml/failures.md#disruption-checks", words.DISRUPTION_CHECK),
    ("pods.*.failover", "svc-yml/failures.md#failover", words.FAILOVER),
    ("pods.*.rlimits.*", "svc-yml/pods.md#pods", words.RLIMIT),
    ("pods.*.networks.*", "svc-yml/containers.md#networks", words.NETWORK),
    ("pods.*.secrets.*", "svc-yml/tasks.md#secrets", words.SECRET),
    ("pods.*.tool-folders.*", "features/backup-tools.md#tool-folders", words.TOOL_FOLDER),
    ("pods.*.mounts.*", "svc-yml/containers.md#mounts", words.MOUNT),
    ("pods.*.host-volumes.*", "svc-yml/pods.md#pods", words.HOST_VOLUME),
    ("pods.*.external-volumes.*", "svc-yml/resources.md#external-volumes", words.EXTERNAL_VOLUME),
    ("pods.*.resource-sets.*", "svc-yml/resources.md", words.RESOURCE_SET),
    ("pods.*.tasks.*", "svc-yml/tasks.md", words.TASK),
    ("volume, volumes.*", "svc-yml/resources.md#volumes", words.VOLUME),
    ("volume.grow, volumes.*.grow", "svc-yml/resources.md#automatic-growth", words.GROW),
    ("volume.encryption, volumes.*.encryption", "../secure/encryption.md#keys", words.ENCRYPTION),
    ("volume.snapshots", "svc-yml/resources.md#replicated-volumes", words.SNAPSHOTS),
    ("volume.clone", "svc-yml/resources.md#replicated-volumes", words.CLONE),
    ("resource-limits", "svc-yml/resources.md", words.LIMITS),
    ("ports.*", "svc-yml/resources.md", words.PORT),
    ("ports.*.vip", "svc-yml/resources.md", words.VIP),
    ("ports.*.ranges[]", "svc-yml/resources.md", words.RANGE),
    ("configs.*", "svc-yml/tasks.md", words.CONFIG),
    ("health-check", "svc-yml/tasks.md", words.HEALTH_CHECK),
    ("readiness-check", "svc-yml/tasks.md", words.READINESS_CHECK),
    (
        "health-check.http, readiness-check.http",
        "svc-yml/tasks.md#checks-of-a-running-task",
        words.HTTP_CHECK,
    ),
    ("discovery", "svc-yml/tasks.md", words.DISCOVERY),
    ("transport-encryption[]", "svc-yml/tasks.md#transport-encryption", words.TRANSPORT_ENCRYPTION),
    ("plans.*", "svc-yml/plans.md", words.PLAN),
    ("plans.*.phases.*", "svc-yml/plans.md", words.PHASE),
)
"""Each mapping of svc.yml: its path, the section of docs/ that explains it, and its keys."""

HEAD = """
`*` stands for a name, `[]` for an item of a list.

| in | keys |
| --- | --- |
"""


def index() -> str:
    """Return the table of all keys."""
    return HEAD + "".join(
        f"| [`{path}`]({section}) | {', '.join(f'`{key}`' for key in sorted(keys.allowed))} |\n"
        for path, section, keys in MAPPINGS
    )
