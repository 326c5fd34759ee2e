"""The releases of Holdfast, the formats of their records, and the features that records require.

docs/install/downgrading.md describes the rules; tests/records/ has what each release stored.
The backup program contains this file, so it is written for Python 3.8.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

RELEASES: Mapping[int, str] = {
    1: "0.1.0",
    2: "0.2.0",
    3: "0.3.0",
    4: "0.4.0",
    5: "0.5.0",
    6: "0.10.0",
    7: "0.11.0",
    8: "0.12.0",
    9: "0.13.0",
    10: "0.14.0",
    11: "0.15.0",
    12: "0.17.0",
    13: "0.18.0",
}
"""The first release that wrote each format."""

FORMAT = max(RELEASES)
"""The latest format that this release reads."""

BASE_FORMAT = 3
"""The oldest format that may read this release's records, unless they require a later feature."""

REQUIRES = "requires"
"""The key under which a record, a launch or a backup lists the features that a reader must know."""


class Feature(NamedTuple):
    """Something that the readers of earlier formats do not know.

    `keys` are the fields and enum members of `service/model` that a stored definition may use
    only with this feature, as `Class.name`. With `in_backups`, the backups of a pod that uses one
    of them require the feature, too.
    """

    format: int
    keys: tuple[str, ...] = ()
    in_backups: bool = False


DECLARED: Mapping[str, Feature] = {
    "fenced": Feature(3, ("ExternalVolumeSpec.fenced",)),
    "read-by": Feature(
        3, ("PodSpec.read_by", "ReadBy.FIRST_RELEASE", "ReadBy.FIRST_RELEASE_MULTI")
    ),
    "backup-limits": Feature(4, ("BackupSpec.timeout", "BackupSpec.check_every")),
    "backup-hooks": Feature(4, ("BackupSpec.restore_check", "BackupSpec.prune")),
    "clients": Feature(
        5,
        (
            "ServiceSpec.clients",
            "ClientSpec.name",
            "ClientSpec.pod",
            "ClientSpec.task",
            "ClientSpec.cmd",
            "ClientSpec.leader",
        ),
    ),
    "moves": Feature(6, ("HooksSpec.move",)),
    "replicated-volumes": Feature(
        7,
        (
            "PodSpec.replicated_volumes",
            "PodSpec.failover",
            "FailoverPolicy.after",
            "ReplicatedVolumeSpec.path",
            "ReplicatedVolumeSpec.size_mb",
            "ReplicatedVolumeSpec.storage",
            "ReplicatedVolumeSpec.near_replica",
            "ReplicatedVolumeSpec.grow",
            "ReplicatedVolumeSpec.snapshots",
            "ReplicatedVolumeSpec.clone",
            "NearReplica.PREFER",
            "NearReplica.REQUIRE",
            "NearReplica.NO",
            "SnapshotRule.schedule",
            "SnapshotRule.keep",
            "CloneSpec.service",
            "CloneSpec.snapshot",
            "SnapshotMode.STORAGE",
        ),
    ),
    "plan-triggers": Feature(
        8,
        (
            "PlanSpec.triggers",
            "Triggers.schedule",
            "Triggers.after_growth",
            "Triggers.after_change",
            "Triggers.late_after",
            "Triggers.timeout",
            "TaskSpec.reruns",
            "TaskSpec.secrets",
        ),
    ),
    "csi-volumes": Feature(
        7,
        (
            "ExternalVolumeSpec.csi",
            "CsiSpec.access",
            "CsiSpec.fs_type",
            "CsiSpec.mount_flags",
            "CsiAccess.SINGLE_NODE_WRITER",
            "CsiAccess.SINGLE_NODE_READER_ONLY",
            "CsiAccess.MULTI_NODE_READER_ONLY",
            "CsiAccess.MULTI_NODE_SINGLE_WRITER",
            "CsiAccess.MULTI_NODE_MULTI_WRITER",
        ),
    ),
    "downloads": Feature(
        8,
        (
            "PodSpec.downloads",
            "DownloadSpec.uri",
            "DownloadSpec.sha256",
            "DownloadSpec.sha512",
            "DownloadSpec.mirrors",
        ),
    ),
    "kept-settings": Feature(8),
    "switchover": Feature(
        8,
        (
            "EndpointSpec.switchover",
            "SwitchoverSpec.cmd",
            "SwitchoverSpec.timeout",
            "SwitchoverSpec.input_file",
            "SwitchoverSpec.input",
        ),
    ),
    "spread": Feature(9, ("Operator.SPREAD",)),
    "encryption": Feature(
        10, ("VolumeSpec.encryption", "ReplicatedVolumeSpec.encryption", "EncryptionSpec.secret")
    ),
    "guardrails": Feature(10, ("ServiceSpec.data_class",)),
    "pinned-images": Feature(
        10,
        (
            "PodSpec.pin",
            "ImagePin.digest",
            "ImagePin.index",
            "ImagePin.signed_by",
            "ImagePin.scanned_by",
        ),
    ),
    "drills": Feature(
        11,
        (
            "ServiceSpec.drills",
            "DrillsSpec.probe",
            "DrillsSpec.scenarios",
            "DrillsSpec.schedule",
            "DrillsSpec.only_copy",
            "DrillsSpec.notification",
            "ProbeSpec.pod",
            "ProbeSpec.task",
            "ProbeSpec.write",
            "ProbeSpec.read",
            "ProbeSpec.timeout",
            "ProbeSpec.clean",
            "ProbeSpec.files",
            "ProbeFile.path",
            "ProbeFile.content",
            "DrillSpec.name",
            "DrillSpec.fault",
            "DrillSpec.pod",
            "DrillSpec.max_gap",
            "DrillSpec.max_recovery",
            "DrillSpec.target",
            "DrillSpec.count",
            "DrillSpec.task",
            "DrillSpec.seconds",
            "DrillSpec.volume",
            "DrillSpec.percent",
            "DrillSpec.cmd",
            "DrillSpec.undo",
            "DrillSpec.hits",
            "Fault.KILL_TASK",
            "Fault.KILL_LEADER",
            "Fault.FREEZE_TASK",
            "Fault.KILL_EXECUTOR",
            "Fault.FILL_VOLUME",
            "Fault.TAKE_HOST_OUT",
            "Fault.TAKE_ZONE_OUT",
            "Fault.FAIL_OVER_SCHEDULER",
            "Fault.MOVE_INSTANCE",
            "Fault.FAIL_OVER_VOLUME",
            "Fault.RESTORE_BACKUP",
            "Fault.CRASH_AGENT",
            "Fault.POWER_CUT",
            "Fault.PARTITION",
            "Fault.LOSE_DISK",
            "Fault.LOSE_MASTER",
            "Fault.LOSE_ZOOKEEPER",
            "Fault.COMMAND",
            "Fault.WATCH",
            "Hits.INSTANCE",
            "Hits.HOST",
            "Hits.ZONE",
            "Hits.NOTHING",
            "DrillSchedule.every",
            "DrillSchedule.hours",
            "DrillSchedule.weekdays",
            "DrillSchedule.timezone",
            "DrillSchedule.drills",
        ),
    ),
    "lost-majority": Feature(12, ("PodSpec.lost_majority",)),
    "runtimes": Feature(12, ("PodSpec.runtimes",)),
    "tool-folders": Feature(
        12,
        (
            "PodSpec.tool_folders",
            "ToolFolder.variable",
            "ToolFolder.repository",
            "ToolFolder.service",
            "ToolFolder.check",
            "ToolFolder.input_file",
            "ToolFolder.input",
        ),
        in_backups=True,
    ),
    "reservation-labels": Feature(12),
    "adoption": Feature(12, ("ServiceSpec.declared_role",)),
    "endpoint-checks": Feature(12, ("EndpointSpec.only_if",)),
    "rebuild-holds": Feature(12),
    "drills-across-midnight": Feature(12),
    "docker-images": Feature(
        12,
        (
            "ImagePin.config",
            "ImagePin.source",
            "ImagePin.blobs",
            "ImageConfig.entrypoint",
            "ImageConfig.cmd",
            "ImageConfig.user",
            "ImageConfig.workdir",
            "ImageConfig.stop_signal",
            "ImageConfig.volumes",
            "ImageConfig.preload",
            "ImageConfig.data_paths",
            "PodSpec.mounts",
            "PodSpec.remount",
            "PodSpec.scratch",
            "MountSpec.source",
            "MountSpec.target",
            "MountSpec.mode",
            "TaskSpec.runs_image",
            "TaskSpec.entrypoint",
            "TaskSpec.args",
            "TaskSpec.user",
            "TaskSpec.derived_env",
            "HealthCheckSpec.port_check",
            "ReadinessCheckSpec.port_check",
            "PortCheckSpec.scheme",
            "PortCheckSpec.port",
            "PortCheckSpec.path",
            "PortCheckSpec.statuses",
            "PortSpec.container_port",
            "PortSpec.protocols",
            "ExternalVolumeSpec.exact",
            "ExternalVolumeSpec.shared",
        ),
    ),
    "hostname": Feature(13, ("PodSpec.hostnames",)),
    "cancellable": Feature(13, ("PhaseSpec.cancellable",)),
}
"""Declare each new feature here."""

FEATURES: Mapping[str, int] = {name: feature.format for name, feature in DECLARED.items()}
"""The first format that knows each feature. A name is never removed or reused."""


def unknown_features(required: Iterable[str]) -> list[str]:
    """Return the required features that this release does not know."""
    return sorted(set(required) - FEATURES.keys())
