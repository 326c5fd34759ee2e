"""The keys of svc.yml.

The format is that of dcos-commons (its `Raw*Spec` classes), with `endpoints`, `clients`,
`validation`, `hooks`, `after-replace`, `max-unavailable`, `min-ready-secs`, `min-serving-copies`,
`shutdown-delay`, `disruption-check`, `replacement-failure-policy`, `disaster`, `backups`, `drills`,
`render` of configs, `kill-signal` of tasks, the `order` of phases, `parameters` of plans,
`failover`, `grow` of volumes, their types PATH and REPLICATED, and external volumes of CSI added
beside it.
"""

from holdfast.inputs.keys import Keys
from holdfast.inputs.units import CPUS, MEGABYTES, SECONDS

_FOR_VOLUME = dict.fromkeys(
    ("storage", "disk", "disks", "persistent", "persistence", "volumeclaimtemplates"), "volume"
)

SERVICE = Keys(
    (
        *("name", "web-url", "scheduler", "pods", "plans", "endpoints", "validation"),
        *("replacement-failure-policy", "disaster", "backups"),
        *("clients", "settings", "data-class", "drills"),
    )
)
SETTING = Keys(
    (
        *("type", "default", "description", "required", "one-of", "at-least", "at-most"),
        *("matches", "stays", "former-default"),
    ),
    synonyms={
        **dict.fromkeys(("enum", "choices"), "one-of"),
        **dict.fromkeys(("min", "minimum"), "at-least"),
        **dict.fromkeys(("max", "maximum"), "at-most"),
        **{"pattern": "matches", "value": "default", "help": "description"},
    },
)
BACKUP = Keys(
    (
        *("pod", "to", "schedule", "late-after", "member", "before", "snapshot", "command"),
        *("after", "restore", "new-identity", "keep", "cpus", "memory", "verify"),
        *("timeout", "check-every", "restore-check", "prune"),
    )
)
VERIFY = Keys(("every", "command"))
KEEP = Keys(("last", "hourly", "daily", "weekly", "monthly", "yearly"))
SCHEDULER = Keys(("principal", "role", "user", "zookeeper"))
ENDPOINT = Keys(("pod", "count", "port", "template", "role", "only-if", "on-change", "switchover"))
CLIENT = Keys(("pod", "task", "leader", "cmd"))
ONLY_IF = Keys(("url",))
ROLE = Keys(("url", "command"))
SWITCHOVER = Keys(("cmd", "input", "timeout"), synonyms={"command": "cmd", "stdin": "input"})
DRILLS = Keys(
    (
        *("probe", "max-gap", "max-recovery", "notification", "only-copy", "skip"),
        *("schedule", "scenarios"),
    ),
    synonyms={"experiments": "scenarios", "faults": "scenarios"},
)
PROBE = Keys(("pod", "task", "files", "write", "read", "clean", "timeout"))
DRILL_SCHEDULE = Keys(
    ("every", "hours", "weekdays", "timezone", "drills"),
    synonyms={"cron": "every", "days": "weekdays", "tz": "timezone", "scenarios": "drills"},
)
SCENARIO = Keys(
    (
        *("fault", "pod", "target", "count", "task", "for", "volume", "percent"),
        *("cmd", "undo", "hits", "max-gap", "max-recovery"),
    ),
    synonyms={"command": "cmd", "duration": "for", "instance": "target"},
)
RULE_KINDS = ("unchanged", "only-grows", "matches", "one-of", "at-least", "at-most")
RULE = Keys(("path", "message", *RULE_KINDS))

# dcos-commons ignores unknown keys directly in a pod (only there), and definitions rely on it. Keys
# that look like a known one are refused: ignoring a misspelt `placement` could put all copies of
# the data on one agent.
POD = Keys(
    (
        *("count", "placement", "max-unavailable", "min-ready-secs", "min-serving-copies"),
        *("allow-decommission", "shutdown-delay", "uris", "runtimes", "rlimits"),
        *("image", "networks", "volume", "volumes", "host-volumes", "external-volumes"),
        *("secrets", "resource-sets", "pre-reserved-role", "share-pid-namespace"),
        *("seccomp-unconfined", "seccomp-profile-name", "ipc-mode", "shm-size"),
        *("tasks", "hooks", "after-replace", "replacement-failure-policy", "disruption-check"),
        *("failover", "lost-majority", "mounts", "remount", "scratch", "image-pull-secret"),
        *("tool-folders", "hostname"),
    ),
    ignored={
        "user": "is ignored: all pods run as `scheduler.user`; set that and remove this key",
        "container": "is ignored: move `image`, `networks` and `rlimits` into the pod itself",
    },
    synonyms={
        **dict.fromkeys(("replicas", "instances"), "count"),
        **dict.fromkeys(("constraints", "constraint", "affinity", "nodeselector"), "placement"),
        **_FOR_VOLUME,
        **{"containers": "tasks", "fetch": "uris", "ulimits": "rlimits"},
    },
    never_ignored=("encryption", "transport-encryption", "data-class", "backups"),
)
URI = Keys(
    ("uri", "sha256", "sha512", "mirrors"),
    synonyms={**dict.fromkeys(("url", "value", "source"), "uri"), "checksum": "sha256"},
)
REPLACEMENT = Keys(
    ("permanent-failure-timeout-secs", "min-replace-delay-secs", "max-replacements-per-hour")
)
FAILOVER = Keys(("after-secs",))
DISASTER = Keys(("lost-pods-percent", "lost-agents", "window-secs"))
DISRUPTION_CHECK = Keys(("url", "command"))
HOOKS = Keys(("create", "replace", "move"))
HOOK = Keys(("cmd", "timeout"))
AFTER_REPLACE = Keys(("restart", "index-below"))
RLIMIT = Keys(("soft", "hard"))
NETWORK = Keys(("host-ports", "container-ports", "labels"))
SECRET = Keys(("secret", "env-key", "file"))
TOOL_FOLDER = Keys(("repository", "service", "check", "input"))
HOST_VOLUME = Keys(("host-path", "container-path", "mode"))
MOUNT = Keys(("from", "mode"), synonyms={"source": "from"})
OF_DOCKER = ("driver-name", "volume-name", "driver-options")
OF_CSI = ("plugin", "volume-id", "context", "access-mode", "fs-type", "mount-flags")
EXTERNAL_VOLUME = Keys(
    (
        "type",
        "container-path",
        "volume-mode",
        "fenced",
        "exact-name",
        "shared",
        *OF_DOCKER,
        *OF_CSI,
    ),
    synonyms={"volumehandle": "volume-id", "volumeattributes": "context"},
)

_RESOURCES = ("cpus", "gpus", "memory", "resource-limits", "ports", "volume", "volumes")
RESOURCE_SET = Keys(_RESOURCES, synonyms=_FOR_VOLUME)
TASK = Keys(
    (
        *("goal", "cmd", "env", "essential", "resource-set", *_RESOURCES),
        *("configs", "health-check", "readiness-check", "kill-grace-period", "kill-signal"),
        *("labels", "discovery", "transport-encryption", "ipc-mode", "shm-size", "secrets"),
        *("args", "entrypoint", "user", "derived-env"),
    ),
    synonyms={
        "command": "cmd",
        **_FOR_VOLUME,
        "environment": "env",
        "ram": "memory",
        "livenessprobe": "health-check",
        "readinessprobe": "readiness-check",
    },
)
PORT = Keys(("port", "env-key", "advertise", "vip", "ranges", "container-port", "protocol"))
VIP = Keys(
    ("port", "prefix"),
    ignored={
        "advertise": "is ignored: it belongs to the port; move it there to get an endpoint",
        "protocol": "is ignored: it belongs to the port; move it there, or remove it for TCP",
    },
)
RANGE = Keys(("begin", "end"))
OF_REPLICATED = ("storage", "near-replica", "snapshots", "clone")
VOLUME = Keys(
    ("path", "mount", "type", "size", "profiles", "grow", "encryption", *OF_REPLICATED),
    synonyms=dict.fromkeys(("class", "storage-class", "storageclassname", "pool"), "storage"),
)
ENCRYPTION = Keys(("secret",))
SNAPSHOTS = Keys(("schedule", "keep"))
CLONE = Keys(("service", "snapshot"))
GROW = Keys(("above", "by", "up-to", "wait", "approve"))
LIMITS = Keys(("cpus", "memory"))
CONFIG = Keys(("template", "dest", "render"))
CHECK_KINDS = ("cmd", "http", "tcp")
HTTP_CHECK = Keys(("port", "path", "scheme", "status"))
HEALTH_CHECK = Keys(
    (*CHECK_KINDS, "interval", "grace-period", "max-consecutive-failures", "delay", "timeout")
)
READINESS_CHECK = Keys((*CHECK_KINDS, "interval", "delay", "timeout"))
DISCOVERY = Keys(("prefix", "visibility"))
TRANSPORT_ENCRYPTION = Keys(("name", "type"))

PLAN = Keys(
    (
        *("strategy", "phases", "parameters"),
        *("schedule", "after-growth", "after-change", "late-after", "timeout"),
    ),
    synonyms={"cron": "schedule"},
)
PHASE = Keys(("strategy", "pod", "steps", "order", "cancellable"))
PLAN_STRATEGIES = ("serial", "parallel")
ORDERS = ("forward", "reverse")
PHASE_STRATEGIES = ("serial", "parallel", "serial-canary", "canary", "parallel-canary")

PLACES = {
    "at the top of the file": SERVICE,
    "in a task": TASK,
    "in a pod": POD,
    "in a volume": VOLUME,
    "under `scheduler`": SCHEDULER,
    "in a port": PORT,
    "under `health-check`": HEALTH_CHECK,
    "under `readiness-check`": READINESS_CHECK,
    "in a config": CONFIG,
    "in a secret": SECRET,
    "in a backup": BACKUP,
    "in a plan": PLAN,
    "in a phase": PHASE,
    "in an endpoint": ENDPOINT,
    "in a host volume": HOST_VOLUME,
    "in an external volume": EXTERNAL_VOLUME,
    "in a network": NETWORK,
    "in a limit of `rlimits`": RLIMIT,
    "in a rule of `validation`": RULE,
    "under `grow`": GROW,
    "under `keep`": KEEP,
    "under `verify`": VERIFY,
    "under `hooks`": HOOKS,
    "under `discovery`": DISCOVERY,
    "under `disaster`": DISASTER,
    "under `disruption-check`": DISRUPTION_CHECK,
    "under `replacement-failure-policy`": REPLACEMENT,
    "under `after-replace`": AFTER_REPLACE,
    "under `failover`": FAILOVER,
    "in an item of `uris`": URI,
    "under `snapshots`": SNAPSHOTS,
    "under `clone`": CLONE,
    "under `drills`": DRILLS,
    "under `probe`": PROBE,
}
"""Where a misplaced key may belong, the most likely first."""

UNITS = {
    "cpus": CPUS,
    **dict.fromkeys(("memory", "size", "shm-size"), MEGABYTES),
    **dict.fromkeys(("kill-grace-period", "min-ready-secs", "shutdown-delay"), SECONDS),
    "after-secs": SECONDS,
    **dict.fromkeys(("interval", "grace-period", "delay", "timeout"), SECONDS),
}
"""For the bounds in a rule of `validation`, by the last key of its path."""

# mesos.proto, RLimitInfo.RLimit.Type, with RLMT_ spelt RLIMIT_.
_RLIMIT_TYPES = (
    *("AS", "CORE", "CPU", "DATA", "FSIZE", "LOCKS", "MEMLOCK", "MSGQUEUE"),
    *("NICE", "NOFILE", "NPROC", "RSS", "RTPRIO", "RTTIME", "SIGPENDING", "STACK"),
)
RLIMITS = tuple(f"RLIMIT_{name}" for name in _RLIMIT_TYPES)
