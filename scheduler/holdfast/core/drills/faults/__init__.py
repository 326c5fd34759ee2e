"""The drivers that cause, confirm and undo the faults of drills.

A *drill* causes one fault on purpose, to test that a service survives it. The drill's state machine
is the same for all kinds of faults, and leaves the differences to a `FaultDriver` (`driver.py`).
The drivers are grouped by what causes the fault:

- `by_executor.py`: an executor kills or freezes tasks, kills itself, or fills a volume.
- `by_command.py`: a shell command on the scheduler's machine, for example to cut off a host.
- `by_scheduler.py`: the scheduler ends itself, or runs an operation such as a move.
"""

from holdfast.core.drills import kinds
from holdfast.core.drills.context import DrillContext
from holdfast.core.drills.faults.by_command import LostDiskDriver, ShellCommandDriver
from holdfast.core.drills.faults.by_executor import ExecutorFaultDriver
from holdfast.core.drills.faults.by_scheduler import (
    MoveDriver,
    RestoreTestDriver,
    SchedulerFailoverDriver,
    VolumeFailoverDriver,
    WatchDriver,
)
from holdfast.core.drills.faults.driver import FaultDriver
from holdfast.service.model import Fault

_DRIVER_CLASSES: dict[Fault, type[FaultDriver]] = {
    **dict.fromkeys(kinds.BY_EXECUTOR, ExecutorFaultDriver),
    **dict.fromkeys(kinds.BY_SHELL_COMMAND, ShellCommandDriver),
    Fault.LOSE_DISK: LostDiskDriver,  # Overrides the entry from the line above.
    Fault.FAIL_OVER_SCHEDULER: SchedulerFailoverDriver,
    Fault.MOVE_INSTANCE: MoveDriver,
    Fault.FAIL_OVER_VOLUME: VolumeFailoverDriver,
    Fault.RESTORE_BACKUP: RestoreTestDriver,
    Fault.WATCH: WatchDriver,
}
"""The driver for each kind of fault."""


def create_driver(context: DrillContext) -> FaultDriver:
    """Return a new driver for the fault of the running drill that `context` describes."""
    driver_class = _DRIVER_CLASSES[context.run.spec.fault]
    return driver_class(context)
