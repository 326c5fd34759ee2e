"""The table of what Holdfast needs from which version of Mesos.

Everything else that Holdfast sends is in Mesos 1.6, which `tests/unit/mesos/test_versions.py`
checks. Placement, admission, the doctor and the support matrix all read this table.

A master drops the JSON fields that it does not know when it parses a call. So a field of a TaskInfo
or ExecutorInfo needs the master too, even if only the agent acts on it.
"""

from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

Version = tuple[int, ...]
"""A version such as (1, 11, 0). It is empty if it is not known."""

OLDEST: Final[Version] = (1, 6, 2)
"""The oldest supported version."""

CRASHING_MASTERS: Final[tuple[Version, ...]] = ((1, 6, 0), (1, 6, 1), (1, 7, 0))
"""These masters abort if an executor sends a message to a framework that has not subscribed since
the master's start (MESOS-9419). Holdfast's executors send a message every minute."""


def version_text(version: Version) -> str:
    """Return "1.11.0" for (1, 11, 0)."""
    return ".".join(map(str, version))


SUPPORTED: Final = f"{version_text(OLDEST)} or later, except " + ", ".join(
    version_text(version) for version in CRASHING_MASTERS if version > OLDEST
)
"""The supported versions, for messages and the manual."""


def why_unsupported(master: Version) -> str | None:
    """Return why Holdfast must not run under this master, and the remedy.

    Return None if the version is supported or unknown.
    """
    if master in CRASHING_MASTERS:
        problem = (
            "crashes if it restarts while the scheduler is away, because executors then send it"
            " messages (MESOS-9419)"
        )
    elif master and master < OLDEST:
        problem = "is too old for Holdfast"
    else:
        return None
    return f"a master of Mesos {version_text(master)} {problem}. Upgrade it to {SUPPORTED}"


class Component(StrEnum):
    """A process of Mesos that has a version."""

    MASTER = "master"
    AGENT = "agent"


MASTER: Final = (Component.MASTER,)
AGENT: Final = (Component.AGENT,)
BOTH: Final = (Component.MASTER, Component.AGENT)


@dataclass(frozen=True, slots=True)
class Feature:
    """A part of the protocol that Mesos 1.6 lacks, or accepts without acting on it."""

    used_by: str
    """The key of svc.yml, the command or the function of Holdfast that uses it, in Markdown."""
    protocol: tuple[str, ...]
    """Its calls, fields and values. A field is written `parent.field`, a value `field=VALUE`."""
    since: Version
    """The first version that acts on it."""
    needed_by: tuple[Component, ...]
    """The components that must have that version."""
    ignored_by: tuple[Component, ...] = ()
    """The components that, in an older version, run the task without it and report no error."""
    fallback: str = ""
    """What Holdfast does with an older version. If this is empty, Holdfast refuses."""

    @property
    def requirement(self) -> str:
        """The words for messages, such as "Mesos 1.9 or later"."""
        return f"Mesos {version_text(self.since)} or later"

    def is_newer_than(self, version: Version) -> bool:
        """Return whether the version is known, and lacks this feature."""
        return bool(version) and version < self.since

    def too_old(self, master: Version, agent: Version) -> dict[str, Version]:
        """Return the components that need this feature and lack it, with their versions."""
        found = {Component.MASTER: master, Component.AGENT: agent}
        return {each: found[each] for each in self.needed_by if self.is_newer_than(found[each])}

    def sent_by_executor(self) -> Feature:
        """Return this feature for a call from the executor to its agent, which no master parses."""
        return replace(self, needed_by=AGENT)


READ_ONLY_HOST_VOLUMES: Final = Feature(
    "`mode: RO` of `host-volumes`", ("volumes.mode=RO",), (1, 7), AGENT, ignored_by=AGENT
)
READ_ONLY_DOCKER_VOLUMES: Final = Feature(
    "`volume-mode: RO` of `DOCKER` volumes", ("volumes.mode=RO",), (1, 7), AGENT, ignored_by=AGENT
)
READ_ONLY_SECRET_FILES: Final = Feature(
    "files from the secret store of DC/OS",
    ("volumes.mode=RO",),
    (1, 7),
    AGENT,
    ignored_by=AGENT,
    fallback="runs the task, whose copy of the file is not mounted read-only",
)
SECCOMP: Final = Feature(
    "`seccomp-profile-name`, `seccomp-unconfined`",
    ("linux_info.seccomp",),
    (1, 8),
    BOTH,
    ignored_by=MASTER,  # An older agent has no isolator linux/seccomp, so it gets no such task.
)
OFFER_FILTERS: Final = Feature(
    "offers from nearly full agents",
    ("framework_info.offer_filters",),
    (1, 8),
    MASTER,
    fallback="waits until the agent has the master's `--min_allocatable_resources` free",
)
OPERATION_FEEDBACK: Final = Feature(
    "the check of ACLs in `holdfast doctor`",
    ("operations.id",),
    (1, 8),
    BOTH,
    fallback="reports four ACLs as `not checked`, with the same exit code",
)
IPC: Final = Feature(
    "`ipc-mode`, `shm-size`",
    ("linux_info.ipc_mode", "linux_info.shm_size"),
    (1, 9),
    BOTH,
    ignored_by=BOTH,
)
UPDATE_FRAMEWORK: Final = Feature(
    "a change of the framework's roles",
    ("UPDATE_FRAMEWORK",),
    (1, 9),
    MASTER,
    fallback="subscribes again, while tasks keep running",
)
QUOTA_LIMITS: Final = Feature(
    "quotas in `holdfast explain`",
    ("quota.limit", "quota.consumed"),
    (1, 9),
    MASTER,
    fallback="does not name a quota as the cause",
)
IMAGES: Final = Feature(
    "`image`", ("linux_info.share_cgroups", "launch_container.limits"), (1, 10), AGENT
)
RESOURCE_LIMITS: Final = Feature(
    "`resource-limits`",
    ("task_infos.limits",),
    (1, 10),
    BOTH,
    ignored_by=MASTER,  # A newer master refuses the task if the agent is older.
)
RELABELLING: Final = Feature(
    "`holdfast adopt`, new labels for old reservations",
    # An older Mesos would ignore `source`, and reserve the resources a second time.
    ("reserve_resources.source",),
    (1, 10),
    BOTH,
)
CSI_VOLUMES: Final = Feature(
    "`CSI` volumes", ("source.type=CSI_VOLUME", "source.csi_volume"), (1, 11), BOTH
)

FEATURES: Final = (
    READ_ONLY_HOST_VOLUMES,
    READ_ONLY_DOCKER_VOLUMES,
    READ_ONLY_SECRET_FILES,
    SECCOMP,
    OFFER_FILTERS,
    OPERATION_FEEDBACK,
    IPC,
    UPDATE_FRAMEWORK,
    QUOTA_LIMITS,
    IMAGES,
    RESOURCE_LIMITS,
    RELABELLING,
    CSI_VOLUMES,
)
