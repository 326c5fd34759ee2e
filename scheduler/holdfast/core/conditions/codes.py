"""The codes of conditions, and what each means. docs/runbooks.md has a section for each.

Programs rely on the values, and incidents store them: none is ever changed or reused.
"""

from enum import IntEnum, StrEnum
from typing import Self


class Severity(IntEnum):
    """How urgent a condition is."""

    INFO = 0
    """It is planned or under way, and needs nobody."""
    WARNING = 1
    """The service serves, but needs attention."""
    ERROR = 2
    """Something is down or fails, and Holdfast keeps trying."""
    CRITICAL = 3
    """Nothing goes on until a person acts."""

    def __str__(self) -> str:
        return self.name.lower()


INFO, WARNING, ERROR, CRITICAL = Severity

_KEPT = "The data is kept."
_UNTOUCHED = "The data is not affected."
_UNDONE = "The data is kept, but the work of the plan is not done."
_UNREPAIRED = "The data is kept, but no failed task restarts."
_OLDER = "If the data is lost now, only an older backup brings it back, if there is one."
_UNKNOWN = "It is unknown whether the backups can be restored."
_AT_THE_SOURCE = "The data is where it was, and only there. That machine must stay."
_NO_WRITES = "Writes fail once there is no free space, and some servers then damage their files."
_NO_ATTACH = (
    "The data is kept, but no instance starts or fails over. Reads and writes of those that run"
    " may hang."
)


class Code(StrEnum):
    """`severity` is the usual one. `headline` follows the name of the subject in a notification.
    `data` says what it means for the data."""

    severity: Severity
    headline: str
    data: str

    def __new__(cls, value: str, severity: Severity, headline: str, data: str) -> Self:
        code = str.__new__(cls, value)
        code._value_ = value
        code.severity, code.headline, code.data = severity, headline, data
        return code

    # The scheduler.
    MESOS_DISCONNECTED = "mesos-disconnected", ERROR, "is not subscribed to Mesos", _UNREPAIRED
    ZOOKEEPER_LOST = "zookeeper-lost", ERROR, "does not reach ZooKeeper", _UNREPAIRED
    SCHEDULER_STALLED = "scheduler-stalled", ERROR, "makes no decisions", _UNREPAIRED
    INTERNAL_ERROR = (
        "internal-error",
        WARNING,
        "cannot be judged",
        "The data is not affected, but other conditions may be missing.",
    )
    TASKS_UNCONFIRMED = (
        "tasks-unconfirmed",
        WARNING,
        "has tasks of unknown state",
        "The data is kept, but tasks that are shown as running may have ended.",
    )
    RECORDS_OUTDATED = (
        "records-outdated",
        WARNING,
        "has outdated scheduler state",
        "Their data is kept, but they are not restarted and not backed up.",
    )
    RECORDS_NOT_COPIED = (
        "records-not-copied",
        WARNING,
        "cannot back up its state",
        "The data is not affected. If ZooKeeper is lost, only an older state can be restored.",
    )
    STANDBY_MISSING = (
        "standby-missing",
        WARNING,
        "lacks a standby",
        "The data is not affected. If no scheduler is left, no failed task restarts.",
    )
    MESOS_TOO_OLD = (
        "mesos-too-old",
        WARNING,
        "needs a later Mesos",
        "The data is kept, but an ignored key protects nothing: a read-only volume is writable.",
    )
    NOTIFICATIONS_FAIL = (
        "notifications-fail",
        WARNING,
        "gets no notifications",
        "The data is not affected, but a failure may go unnoticed.",
    )
    TOKEN_EXPIRING = (
        "token-expiring",
        WARNING,
        "needs a new token",
        "The data is not affected, but whoever uses an expired token is refused.",
    )
    CREDENTIALS_INVALID = (
        "credentials-invalid",
        WARNING,
        "has an invalid credentials file",
        "The data is not affected, but whom you have removed from the file still has access.",
    )
    LOGIN_FAILING = (
        "login-failing",
        WARNING,
        "cannot log in to DC/OS",
        "The data is kept, but without a valid token no failed task restarts.",
    )

    # The definition and plans.
    DEFINITION_REFUSED = "definition-refused", CRITICAL, "was refused", _UNTOUCHED
    UPDATE_UNDONE = "update-undone", WARNING, "has old values again", _UNTOUCHED
    COMMAND_NOT_ALLOWED = "command-not-allowed", CRITICAL, "waits for permission", _UNTOUCHED
    NAME_CLASH = "name-clash", CRITICAL, "has a name that leads to nobody", _UNTOUCHED
    RUNTIME_MISSING = (
        "runtime-missing",
        WARNING,
        "lacks a runtime",
        "The data is kept, but an instance that stops cannot start again.",
    )
    SECRET_MISSING = (
        "secret-missing",
        WARNING,
        "lacks a secret or certificate",
        "The data is kept, but an instance that stops cannot start again.",
    )
    DEPLOYING = "deploying", INFO, "is being deployed", _UNTOUCHED
    ADOPTING = "adopting", INFO, "is being adopted", "The data stays on its volumes."
    ADOPTION_TWIN = (
        "adoption-twin",
        CRITICAL,
        "has a twin under its old scheduler",
        "Holdfast keeps the adopted volumes. The twin has other volumes, which began EMPTY. What"
        " clients write to the twin is missing from the adopted ones.",
    )
    DECOMMISSIONING = "decommissioning", INFO, "removes instances", "Their volumes are kept."
    UNINSTALLING = "uninstalling", INFO, "is being uninstalled", "Its volumes are destroyed."
    UNINSTALLED = "uninstalled", INFO, "is uninstalled", "Its backups, if any, are kept."
    PLAN_WAITING = "plan-waiting", WARNING, "waits to be resumed", _UNTOUCHED
    PLAN_DELAYED = "plan-delayed", ERROR, "fails", _KEPT
    PLAN_STUCK = "plan-stuck", WARNING, "makes no progress", _KEPT
    PLAN_LATE = "plan-late", WARNING, "is late", _UNDONE
    PLAN_SUSPENDED = "plan-suspended", WARNING, "is suspended", _UNDONE
    PLAN_TIMED_OUT = "plan-timed-out", WARNING, "has a task that does not end", _UNDONE
    STEP_SKIPPED = "step-skipped", WARNING, "does not run as svc.yml says", _KEPT
    RECOVERY_PAUSED = "recovery-paused", WARNING, "is paused", _UNREPAIRED

    # Drills.
    DRILL_NOT_UNDONE = (
        "drill-not-undone",
        CRITICAL,
        "has left its fault in place",
        "What the fault took down stays down, until you undo it.",
    )
    DRILL_LOST_WRITES = (
        "drill-lost-writes",
        WARNING,
        "has lost writes",
        "Acknowledged writes of the probe are lost. Those of clients at that time may be, too.",
    )
    DRILL_FAILED = (
        "drill-failed",
        WARNING,
        "has failed",
        "No write is known to be lost, but a real failure of this kind may not go well.",
    )
    DRILL_LATE = "drill-late", WARNING, "has had no drill for too long", _UNTOUCHED
    DRILL_RUNNING = "drill-running", INFO, "is under way", "Its fault ends automatically."

    # Instances.
    DISASTER = (
        "disaster",
        CRITICAL,
        "has lost many instances",
        "The volumes are kept on the lost agents. A replaced instance starts EMPTY.",
    )
    TOO_MANY_DOWN = (
        "too-many-down",
        ERROR,
        "has too many instances down",
        "The volumes are kept, but the service may have lost its quorum or its last spare copy.",
    )
    # Before those of a lost agent, whose advice is wrong if that machine has a new name.
    RESERVATION_DUPLICATED = (
        "reservation-duplicated",
        WARNING,
        "offers a reservation of another host",
        "The data on both hosts is kept. Only that on the recorded host is used. A clone lacks all"
        " that was written since it was made.",
    )
    DECISION_NEEDED = (
        "decision-needed",
        CRITICAL,
        "is down",
        "Its volumes are kept on its agent. If you replace it, it starts EMPTY.",
    )
    AGENT_UNREACHABLE = (
        "agent-unreachable",
        ERROR,
        "is down",
        "Its data waits on the unreachable agent, so first try to bring that machine back."
        " If the instance is replaced, it starts EMPTY.",
    )
    UPDATE_FAILING = (
        "update-failing",
        CRITICAL,
        "is down",
        "Its data is kept, but the new version may have changed it.",
    )
    RESTORE_FAILING = (
        "restore-failing",
        ERROR,
        "is down",
        "Its new volumes may not be complete. Volumes that it had before the restore are kept.",
    )
    INSTANCE_CRASHING = "instance-crashing", ERROR, "is down", "Its volumes are kept."
    INSTANCE_STALLED = "instance-stalled", ERROR, "is down", "Its volumes, if any, are kept."
    INSTANCE_DOWN = "instance-down", ERROR, "is down", "It restarts on its volumes."
    INSTANCE_RESTARTING = "instance-restarting", INFO, "is down", "Its volumes are kept."
    INSTANCE_STOPPED = "instance-stopped", INFO, "is still stopped", "Its volumes are kept."
    INSTANCE_UNSTABLE = (
        "instance-unstable",
        WARNING,
        "fails again and again",
        "Its volumes are kept, but each crash can lose writes that were not on disk.",
    )
    READINESS_LOST = (
        "readiness-lost",
        WARNING,
        "is no longer ready",
        "Its volumes are kept, but it may not serve, and its copy of the data may fall behind.",
    )
    HEALTH_CHECK_FAILING = (
        "health-check-failing",
        WARNING,
        "fails its health check",
        "Its volumes are kept. If the task is killed, it restarts on them.",
    )
    SERVICE_WARNS = (
        "service-warns",
        WARNING,
        "warns of a problem",
        "Its volumes are kept. The warning comes from the service's own check, and stops nothing.",
    )
    SERVICE_NOTE = "service-note", INFO, "has a note", _UNTOUCHED
    CHECKS_UNREPORTED = (
        "checks-unreported",
        WARNING,
        "reports no results of its checks",
        "Its volumes are kept, but it may hang or fall behind without a warning.",
    )
    TASK_FAILING = "task-failing", ERROR, "has a task that fails", _KEPT
    PLACEMENT_VIOLATED = (
        "placement-violated",
        WARNING,
        "is not placed as svc.yml says",
        "One failure may take more copies of the data than planned.",
    )
    AGENT_DEACTIVATED = (
        "agent-deactivated",
        WARNING,
        "starts no tasks",
        "The volumes are kept, but an instance that stops there cannot start again.",
    )
    STOP_BLOCKED = (
        "stop-blocked",
        WARNING,
        "cannot be stopped",
        "The data is not affected. If you force the stop, the service may be down or lose data.",
    )
    MAINTENANCE_DECLINED = (
        "maintenance-declined",
        WARNING,
        "cannot be serviced as scheduled",
        "The volumes are kept, but the service may be down if the machine is switched off.",
    )

    # Moves.
    MOVING = "moving", INFO, "is moving", "Its volumes are kept until you destroy them."
    MOVE_FAILED = "move-failed", WARNING, "has not moved", _AT_THE_SOURCE
    MOVE_BLOCKED = "move-blocked", WARNING, "waits for a move that is blocked", _AT_THE_SOURCE
    MOVE_NOT_STARTED = (
        "move-not-started",
        ERROR,
        "is down",
        "The new agent has all its data. The old volume is kept until you destroy it.",
    )

    # Endpoints.
    LEADER_DISPUTED = (
        "leader-disputed",
        CRITICAL,
        "has a disputed leader",
        "This may be a split brain: two instances may accept writes, and some may be lost.",
    )
    LEADER_MISSING = "leader-missing", ERROR, "has no leader", "Clients cannot write."
    LEADER_UNKNOWN = "leader-unknown", WARNING, "has no known leader", _UNTOUCHED
    ROLE_UNANSWERED = (
        "role-unanswered",
        WARNING,
        "does not say whether it leads",
        "It may hang, and then its copy of the data falls behind.",
    )
    ON_CHANGE_FAILS = (
        "on-change-fails",
        WARNING,
        "cannot announce its addresses",
        "Clients may be sent to an old address or a previous leader.",
    )

    # Certificates.
    CERTIFICATE_EXPIRING = (
        "certificate-expiring",
        WARNING,
        "needs a new certificate",
        "The data is kept, but clients and peers refuse an expired certificate.",
    )
    AUTHORITY_EXPIRING = (
        "authority-expiring",
        WARNING,
        "needs a new certificate authority",
        "The data is kept, but all certificates of tasks expire with it.",
    )
    API_CERTIFICATE_EXPIRING = (
        "api-certificate-expiring",
        WARNING,
        "needs a new certificate",
        "The data is kept, but once it has expired agents cannot fetch the executor.",
    )

    # Volumes.
    VOLUME_FILLING = "volume-filling", WARNING, "is nearly full", _NO_WRITES
    DISK_FILLING = "disk-filling", WARNING, "is nearly full", _NO_WRITES
    INODES_LOW = "inodes-low", WARNING, "is running out of inodes", _NO_WRITES
    VOLUME_FULL_SOON = "volume-full-soon", WARNING, "will be full soon", _NO_WRITES
    VOLUME_FULL = (
        "volume-full",
        CRITICAL,
        "is full",
        "Writes fail, and some servers then damage their files.",
    )
    VOLUME_READ_ONLY = (
        "volume-read-only",
        CRITICAL,
        "is read-only",
        "Writes fail. If a disk error is the cause, the data may be damaged.",
    )
    VOLUME_IO_ERROR = (
        "volume-io-error",
        CRITICAL,
        "gives I/O errors",
        "Writes may be lost, and the data may be damaged.",
    )
    VOLUME_VANISHED = (
        "volume-vanished",
        CRITICAL,
        "has vanished",
        "Its data is unreachable or lost. No task starts on an empty directory in its place.",
    )
    VOLUME_MISMATCH = (
        "volume-mismatch",
        CRITICAL,
        "has the wrong data on its volume",
        "No task starts on what is there, and it is left as it is. The right data may still exist.",
    )
    VOLUME_KEY_MISSING = (
        "volume-key-missing",
        WARNING,
        "lacks a key",
        "The data is kept, but an instance that stops cannot start again without its key.",
    )
    VOLUME_KEYS_NOT_COPIED = (
        "volume-keys-not-copied",
        WARNING,
        "cannot keep a copy of its keys",
        "If ZooKeeper is lost, so is all data on the volumes whose keys have no copy.",
    )
    DATA_OUTSIDE_VOLUME = (
        "data-outside-volume",
        WARNING,
        "keeps data outside its volumes",
        "The files at that path are LOST at the next restart, and no backup has them.",
    )
    VOLUME_UNUSED = (
        "volume-unused",
        WARNING,
        "has written nothing to its volumes",
        "If the server keeps its data at another path, that data is LOST at the next restart.",
    )
    ENCRYPTION_PENDING = (
        "encryption-pending",
        WARNING,
        "is not encrypted as asked",
        "The data is kept, but without the encryption that svc.yml asks for.",
    )
    RESERVATIONS_EXPOSED = (
        "reservations-exposed",
        WARNING,
        "has reservations that another framework may destroy",
        "A scheduler of dcos-commons before 0.57.3 in that role destroys such a volume while no"
        " task uses it.",
    )
    GROWTH_INACTIVE = "growth-inactive", WARNING, "has volumes that cannot grow", _NO_WRITES
    GROWTH_PROPOSED = "growth-proposed", CRITICAL, "is nearly full", _NO_WRITES
    VOLUME_UNMEASURED = (
        "volume-unmeasured",
        WARNING,
        "is not measured",
        "It can fill up without a warning.",
    )
    VOLUME_NOT_DESTROYED = (
        "volume-not-destroyed",
        WARNING,
        "keeps volumes that should be destroyed",
        "Their data may still be on the disk of that machine.",
    )
    QUARANTINED = (
        "quarantined",
        WARNING,
        "has orphaned resources",
        "They are kept, and may hold data that no instance uses.",
    )

    # Replicated volumes.
    STORAGE_UNREACHABLE = "storage-unreachable", ERROR, "is not available", _NO_ATTACH
    STORAGE_REFUSES = (
        "storage-refuses",
        CRITICAL,
        "refuses the scheduler",
        "Holdfast destroys nothing, but cannot see whether the data is there. No instance starts or"
        " fails over. If its key has changed, the writes of those that run can hang.",
    )
    STORAGE_INACTIVE = (
        "storage-inactive",
        ERROR,
        "takes no reads or writes",
        "Reads and writes hang. If all copies of a part are lost for good, only a backup helps.",
    )
    STORAGE_UNCHECKED = (
        "storage-unchecked",
        WARNING,
        "does not respond",
        "It is unknown whether the volumes are there, and have all their copies.",
    )
    STORAGE_UNSAFE = (
        "storage-unsafe",
        WARNING,
        "is not safe",
        "One failure can lose acknowledged writes. No new volume is created there.",
    )
    STORAGE_DEGRADED = (
        "storage-degraded",
        WARNING,
        "lacks copies",
        "No data is lost, but some of it has fewer copies than it should.",
    )
    STORAGE_FILLING = (
        "storage-filling",
        WARNING,
        "is nearly full",
        "Once it is full, writes to all its volumes hang, however empty those are.",
    )
    STORAGE_FULL = (
        "storage-full",
        CRITICAL,
        "is full",
        "The data is kept, but writes to all its volumes hang or fail.",
    )
    VOLUME_MISSING = (
        "volume-missing",
        CRITICAL,
        "is missing",
        "Its data is unreachable or lost. No task starts on an empty volume in its place.",
    )
    VOLUME_HANGS = (
        "volume-hangs",
        ERROR,
        "takes no writes",
        "What was synced is in the storage. A failover loses the writes that hang.",
    )
    VOLUME_DAMAGED = (
        "volume-damaged",
        CRITICAL,
        "cannot be mounted",
        "The image is kept, and is never formatted. Some or all of its data may be lost.",
    )
    VOLUME_UNSAFE = (
        "volume-unsafe",
        WARNING,
        "is not safe",
        "The data is kept, but a failover may not cut the old agent off for good.",
    )
    CLAIM_DAMAGED = (
        "claim-damaged",
        CRITICAL,
        "has a damaged claim",
        "The image is kept, but no agent attaches it: nothing tells who else may write to it.",
    )
    CLAIM_MISMATCH = (
        "claim-mismatch",
        CRITICAL,
        "is claimed by another launch",
        "The instance can no longer write, or a failover would not cut it off.",
    )
    VOLUME_FOREIGN = (
        "volume-foreign",
        CRITICAL,
        "is of another installation",
        "That volume is not touched. It may have the data that this instance should have.",
    )
    VOLUME_CHANGE_FAILS = "volume-change-fails", WARNING, "cannot be changed", _UNTOUCHED
    VOLUME_NOT_GROWN = "volume-not-grown", WARNING, "has not grown", _NO_WRITES
    SNAPSHOT_LATE = (
        "snapshot-late",
        WARNING,
        "lacks a snapshot",
        "The data is not affected, but you can return only to an older snapshot, if there is one.",
    )
    NEAR_COPY_MISSING = (
        "near-copy-missing",
        WARNING,
        "has no near copy",
        "The data is not affected, but reads go to other zones.",
    )

    # The operator's policy.
    POLICY_UNUSABLE = (
        "policy-unusable",
        WARNING,
        "cannot use its policy file",
        "The data is not affected, but changes of the policy are not in force.",
    )
    DATA_CLASS_UNKNOWN = (
        "data-class-unknown",
        ERROR,
        "has a class of data that is not known",
        "The data is kept, but it is not backed up, and no lost instance is replaced.",
    )
    GUARDRAIL_BROKEN = (
        "guardrail-broken",
        WARNING,
        "is broken",
        "The data is kept, but not as the policy demands. No new copy of it may break the rule.",
    )

    # Backups.
    BACKUP_FAILED = "backup-failed", ERROR, "fails", _OLDER
    BACKUP_LATE = "backup-late", WARNING, "is late", _OLDER
    BACKUP_IMPOSSIBLE = "backup-impossible", WARNING, "cannot be made", _OLDER
    BACKUP_SUSPENDED = "backup-suspended", WARNING, "is suspended", _OLDER
    BACKUP_DOUBTFUL = (
        "backup-doubtful",
        WARNING,
        "ended with a warning",
        "This backup or older ones may lack data that you expect in them.",
    )
    BACKUP_STOP_LONG = "backup-stop-long", ERROR, "keeps its instance stopped", _KEPT
    TRANSFER_STALLED = (
        "transfer-stalled",
        WARNING,
        "moves no data",
        "Existing backups are kept, but this backup or restore may never end.",
    )
    TEST_RESTORE_BLOCKED = "test-restore-blocked", ERROR, "cannot be carried out", _UNKNOWN
    TEST_RESTORE_FAILED = (
        "test-restore-failed",
        ERROR,
        "fails",
        "Do not rely on that backup: it could not be restored.",
    )
    TEST_RESTORE_LATE = "test-restore-late", WARNING, "is late", _UNKNOWN
    REPOSITORY_FAILS = "repository-fails", WARNING, "fails", _UNKNOWN
    REPOSITORY_FILLING = (
        "repository-filling",
        WARNING,
        "is nearly full",
        "The backups are kept, but new ones fail once there is no free space.",
    )
    REPOSITORY_UNCHECKED = "repository-unchecked", WARNING, "is not checked", _UNKNOWN
    REPOSITORY_SETTINGS = (
        "repository-settings",
        WARNING,
        "has settings that need attention",
        "The backups are kept, but may need another password than you expect.",
    )
    NOT_RESTORED = (
        "not-restored",
        WARNING,
        "runs without its previous data",
        "Its previous data is only on its retired volume and in older backups.",
    )
