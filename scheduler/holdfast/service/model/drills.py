"""Failure drills: the faults, the probe that writes meanwhile, and the schedule.

No launch has any of this, so a change restarts nothing.
"""

from dataclasses import dataclass
from enum import StrEnum


class Fault(StrEnum):
    """What a drill does. Each fault but COMMAND is also a built-in drill of that name."""

    KILL_TASK = "kill-task"
    KILL_LEADER = "kill-leader"
    FREEZE_TASK = "freeze-task"
    KILL_EXECUTOR = "kill-executor"
    FILL_VOLUME = "fill-volume"
    TAKE_HOST_OUT = "take-host-out"
    TAKE_ZONE_OUT = "take-zone-out"
    FAIL_OVER_SCHEDULER = "fail-over-scheduler"
    MOVE_INSTANCE = "move-instance"
    FAIL_OVER_VOLUME = "fail-over-volume"
    RESTORE_BACKUP = "restore-backup"
    # Only on a playground.
    CRASH_AGENT = "crash-agent"
    POWER_CUT = "power-cut"
    PARTITION = "partition"
    LOSE_DISK = "lose-disk"
    LOSE_MASTER = "lose-master"
    LOSE_ZOOKEEPER = "lose-zookeeper"
    # Somebody else causes it: a command of svc.yml, or the operator.
    COMMAND = "command"
    WATCH = "watch"


class Hits(StrEnum):
    """What the command of a drill takes down."""

    INSTANCE = "instance"
    HOST = "host"
    ZONE = "zone"
    NOTHING = "nothing"


@dataclass(frozen=True, slots=True)
class DrillSpec:
    """A drill that hits `count` instances of `pod`, or what they run on.

    `target` is "leader", "follower", an instance, or "" for the usual one of the fault. `task` is
    "" for all that run, `volume` for the first. With 0 `seconds` a fault lasts until all is shown.
    `max_gap` and `max_recovery` are seconds. `cmd` and `undo` run on the scheduler's machine.
    """

    name: str
    fault: Fault
    pod: str
    max_gap: int
    max_recovery: int
    target: str = ""
    count: int = 1
    task: str = ""
    seconds: int = 0
    volume: str = ""
    percent: int = 0
    cmd: str = ""
    undo: str = ""
    hits: Hits = Hits.INSTANCE


@dataclass(frozen=True, slots=True)
class ProbeFile:
    """The `content` of the file at `path`, which a probe finds under its last name."""

    path: str
    content: str


@dataclass(frozen=True, slots=True)
class ProbeSpec:
    """Shell commands that run beside `task` of `pod`. One write may take `timeout` seconds."""

    pod: str
    task: str
    write: str
    read: str
    timeout: int
    clean: str = ""
    files: tuple[ProbeFile, ...] = ()


@dataclass(frozen=True, slots=True)
class DrillSchedule:
    """One of `drills` runs in turn, at most once in `every` seconds.

    It begins on `weekdays` (0 is Monday), from `hours[0]` until before `hours[1]` o'clock.
    """

    every: int
    hours: tuple[int, int]
    weekdays: tuple[int, ...]
    timezone: str
    drills: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class DrillsSpec:
    """`scenarios` are all drills of the service: the built-in ones that are not skipped, then its
    own. The instances in `only_copy` may be hit although nobody else has their data. Without
    `notification`, a drill does not fail if no route of `--notify` is told.
    """

    probe: ProbeSpec
    scenarios: tuple[DrillSpec, ...]
    schedule: DrillSchedule | None = None
    only_copy: tuple[str, ...] = ()
    notification: bool = True

    def scenario(self, name: str) -> DrillSpec | None:
        """Return the drill of that name."""
        return next((each for each in self.scenarios if each.name == name), None)
