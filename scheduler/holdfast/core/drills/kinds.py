"""The properties of each kind of fault: what causes it, what it takes down, and how long it lasts.

A *drill* causes one fault on purpose, to test that a service survives it. `DrillSpec` is the
drill's definition in svc.yml, and `Fault` is the kind of its fault. A fault is caused by an
executor, by a shell command on the scheduler's machine, or by the scheduler itself. The kind
`WATCH` causes no fault: the drill only measures writes while an operator does something.
"""

from holdfast.core.evidence.volumes import SIZE_USED
from holdfast.service.drills.scenarios import KEYS_OF
from holdfast.service.model import DrillSpec, Fault, Hits
from holdfast_executor.contract import drill

DEFAULT_FAULT_SECONDS = 120
"""The longest duration of a fault whose definition sets no duration with the key `for`. The drill
ends such a fault sooner if its checks have seen enough."""
DEFAULT_ZOOKEEPER_LOSS_SECONDS = 20
"""The default duration of LOSE_ZOOKEEPER. The scheduler can check nothing without ZooKeeper, so the
outage is short. It is still long enough for the scheduler's session to expire."""
DEFAULT_WATCH_SECONDS = 3600
"""The default duration of WATCH."""

BY_EXECUTOR = {
    Fault.KILL_TASK: drill.KILL,
    Fault.KILL_LEADER: drill.KILL,
    Fault.FREEZE_TASK: drill.FREEZE,
    Fault.KILL_EXECUTOR: drill.EXIT,
    Fault.FILL_VOLUME: drill.FILL,
    Fault.TAKE_HOST_OUT: drill.FREEZE,
    Fault.TAKE_ZONE_OUT: drill.FREEZE,
}
"""The faults that executors cause, each with the executor's action: SIGKILL for tasks (KILL),
SIGSTOP for tasks (FREEZE), SIGKILL for the executor itself (EXIT), or filling a volume (FILL)."""

SIMULATED_REBOOTS = (Fault.TAKE_HOST_OUT, Fault.TAKE_ZONE_OUT)
"""The faults that imitate a machine that hangs and is rebooted: they freeze tasks, and kill the
frozen tasks at the end."""
REBOOT_LEAD_SECONDS = 1.5
"""A simulated reboot kills the tasks at least this long before the fault's deadline. At the
deadline the executors would let the frozen tasks continue."""

MACHINE_FAULTS = (Fault.CRASH_AGENT, Fault.POWER_CUT, Fault.PARTITION, Fault.LOSE_DISK)
"""The faults that hit an agent or its machine, with the tasks of all services on it."""
BY_PLAYGROUND = (*MACHINE_FAULTS, Fault.LOSE_MASTER, Fault.LOSE_ZOOKEEPER)
"""The faults that only the playground, Holdfast's local test cluster, can cause."""
BY_SHELL_COMMAND = (*BY_PLAYGROUND, Fault.COMMAND)
"""The faults that a shell command causes: the playground's, or for COMMAND one from svc.yml."""

SCHEDULER_OPERATIONS = (Fault.MOVE_INSTANCE, Fault.FAIL_OVER_VOLUME, Fault.RESTORE_BACKUP)
"""The faults that are ordinary operations. The scheduler runs them as it does for an operator."""

FRAMEWORK_FAULTS = (Fault.FAIL_OVER_SCHEDULER, Fault.LOSE_MASTER, Fault.LOSE_ZOOKEEPER)
"""The faults that stop no task, but interrupt the scheduling of all services of the framework."""

_WITHOUT_NOTIFICATION = (
    *SCHEDULER_OPERATIONS,
    Fault.FAIL_OVER_SCHEDULER,
    Fault.LOSE_ZOOKEEPER,
    Fault.WATCH,
)
"""The faults for which the scheduler need not, or cannot, notify an operator."""


def scope_of(spec: DrillSpec) -> Hits:
    """Return what the drill takes down: pod instances, hosts, a zone, or nothing."""
    if spec.fault is Fault.COMMAND:
        return spec.hits
    if spec.fault in (*FRAMEWORK_FAULTS, Fault.RESTORE_BACKUP, Fault.WATCH):
        return Hits.NOTHING
    if spec.fault in (*MACHINE_FAULTS, Fault.TAKE_HOST_OUT):
        return Hits.HOST
    if spec.fault is Fault.TAKE_ZONE_OUT:
        return Hits.ZONE
    return Hits.INSTANCE


def hits_other_services(spec: DrillSpec) -> bool:
    """Return whether the drill takes real machines down, with the tasks of other services.

    A simulated reboot does not: it only freezes the tasks of the drill's own service.
    """
    return spec.fault in BY_SHELL_COMMAND and scope_of(spec) in (Hits.HOST, Hits.ZONE)


def has_duration(spec: DrillSpec) -> bool:
    """Return whether the fault lasts until it is undone, as a freeze does and a kill does not."""
    # Exactly these kinds accept a duration in svc.yml, under the key `for`.
    return "for" in KEYS_OF[spec.fault]


def duration_seconds(spec: DrillSpec) -> int:
    """Return after how many seconds the fault ends by itself, or 0 if it has no duration."""
    if not has_duration(spec):
        return 0
    if spec.seconds:
        return spec.seconds
    if spec.fault is Fault.WATCH:
        return DEFAULT_WATCH_SECONDS
    if spec.fault is Fault.LOSE_ZOOKEEPER:
        return DEFAULT_ZOOKEEPER_LOSS_SECONDS
    return DEFAULT_FAULT_SECONDS


def expects_failure(spec: DrillSpec) -> bool:
    """Return whether the scheduler must notice the fault, and notify an operator of it."""
    if spec.fault is Fault.FILL_VOLUME:
        # The scheduler only warns of a volume whose used share exceeds this threshold.
        warning_percent = 100 * SIZE_USED.begins
        return spec.percent > warning_percent
    if spec.fault is Fault.COMMAND:
        return spec.hits is not Hits.NOTHING
    return spec.fault not in _WITHOUT_NOTIFICATION
