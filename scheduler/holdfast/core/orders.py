"""Orders: the events that come from operators, with a class for each command."""

import math
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field, fields
from enum import StrEnum
from typing import ClassVar

from holdfast.core.records.catalog import Found
from holdfast.core.records.pods import NO_SOURCES, BackupSource
from holdfast.core.records.survey import Survey
from holdfast.mesos.messages import (
    Offer,
)
from holdfast.mesos.room import Room
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast.service.settings.present import PresentSettings


class Verb(StrEnum):
    """What an operator can ask for."""

    POD_RESTART = "pod restart"
    POD_REPLACE = "pod replace"
    POD_MOVE = "pod move"
    POD_MOVE_CANCEL = "pod move --cancel"
    POD_FAILOVER = "pod failover"
    POD_RESTORE = "restore"
    BACKUP_VERIFY = "backup verify"
    BACKUP_TIMES = "backup times"
    BACKUP_DELETE = "backup delete"
    BACKUP_CHANGE_PASSWORD = "backup change-password"
    RECOVER = "recover"
    POD_PAUSE = "pod pause"
    POD_RESUME = "pod resume"
    POD_EXEC = "pod exec"
    VOLUMES_DESTROY = "volumes destroy"
    VOLUMES_FORGET = "volumes forget"
    VOLUMES_RESTORE = "volumes restore"
    VOLUMES_GROW = "volumes grow"
    VOLUMES_SHRINK = "volumes shrink"
    VOLUMES_SNAPSHOT = "volumes snapshot"
    ORPHANS_KILL = "orphans kill"
    UNINSTALL = "uninstall"
    SERVICE_ADD = "service add"
    UPDATE_START = "update start"
    MAINTENANCE_START = "maintenance start"
    MAINTENANCE_MOVE = "maintenance start --move"
    MAINTENANCE_END = "maintenance end"
    PLAN_START = "plan start"
    PLAN_STOP = "plan stop"
    PLAN_CONTINUE = "plan continue"
    PLAN_INTERRUPT = "plan interrupt"
    PLAN_RESTART = "plan restart"
    PLAN_FORCE_COMPLETE = "plan force-complete"
    ENDPOINT_LEADER = "endpoint leader"
    SWITCHOVER = "switchover"
    DRILL_RUN = "drill run"
    DRILL_STOP = "drill stop"
    DRILL_DISMISS = "drill dismiss"
    ADOPT_START = "adopt start"
    ADOPT_UNDO = "adopt undo"
    ADOPT_FINISH = "adopt finish"
    AUTHORITY_ROTATE = "authority rotate"
    STATE_STORE_FILE = "state store-file"
    STATE_REFRESH = "state refresh"


@dataclass(frozen=True, slots=True)
class Command:
    """An operator's command for `target`, answered with a `Reply` effect that has the same `id`.

    `by` is who gave it, `service` whom it is for. `force` overrides the checks that it would have
    to pass. The journal stores the names of a command's own fields, so do not rename them.
    """

    verb: ClassVar[Verb]
    target: str
    _: KW_ONLY
    id: str = ""
    by: str = ""
    service: str = ""

    def subject(self) -> list[str]:
        """Return the verb and what it applies to."""
        return [self.verb, self.target]

    def arguments(self) -> list[str]:
        """Return the names of the arguments that were given. Their values may be secret."""
        own = fields(self)[len(fields(Command)) :]
        return [each.name for each in own if getattr(self, each.name) != each.default]

    def words(self) -> list[str]:
        """Return the description of the command for the journal."""
        names = self.arguments()
        return [*self.subject(), f"with {', '.join(names)}"] if names else self.subject()


@dataclass(frozen=True, slots=True)
class RestartPod(Command):
    verb = Verb.POD_RESTART
    stopped: tuple[str, ...] = ()
    """Instances whose unreachable tasks have stopped writing to external volumes."""
    force: bool = False
    accept: tuple[str, ...] = ()
    """Instances that continue with the data on their volumes, although it is other or older."""


@dataclass(frozen=True, slots=True)
class ReplacePod(Command):
    verb = Verb.POD_REPLACE
    empty: tuple[str, ...] = ()
    """Instances that may start EMPTY although they may have the only copy of their data."""
    stopped: tuple[str, ...] = ()
    force: bool = False


@dataclass(frozen=True, slots=True)
class MovePod(Command):
    """Move the instance with its data `to` that host, or to any that fits.

    `limit` is in bytes per second, 0 for none; `max_pause` in seconds. With None, a move that is
    under way keeps what it has. With `force` an instance that is on that host already moves to
    another disk there; it skips no other check. `storage` converts its volumes. `agent` is
    what the master tells of that host now, if it does.
    """

    verb = Verb.POD_MOVE
    to: str = ""
    limit: int | None = None
    max_pause: float | None = None
    force: bool = False
    storage: str = ""
    agent: Offer | None = field(default=None, repr=False, compare=False)

    def arguments(self) -> list[str]:
        return [each for each in Command.arguments(self) if each != "agent"]


class CancelMove(Command):
    verb = Verb.POD_MOVE_CANCEL


@dataclass(frozen=True, slots=True)
class FailOverPod(Command):
    """With `force` also an instance that Mesos takes for running."""

    verb = Verb.POD_FAILOVER
    force: bool = False


@dataclass(frozen=True, slots=True)
class Recover(Command):
    """Run the proposed actions that the operator has `seen`; the rest is as in `ReplacePod`."""

    verb = Verb.RECOVER
    seen: tuple[str, ...]
    empty: tuple[str, ...] = ()
    stopped: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RestorePod(Command):
    """Restore the backup whose id is `target`, at a point in `time` as the operator typed it.

    `all` confirms the pod type if all its instances must go back together. `found` is the listing
    of backups, `room` what the agents have. It is refused from `until` on, in the time of the view.
    """

    verb = Verb.POD_RESTORE
    found: Found = field(repr=False)
    room: Room = field(default=Room(unknown="nobody has asked"), repr=False)
    force: bool = False
    all: str = ""
    time: str = ""
    until: float = math.inf

    @property
    def instance(self) -> str:
        """The instance that the backup is of, or the first of `all`; "" if it is not listed."""
        backup = self.found.with_id(self.target)
        return f"{self.all}-0" if self.all else backup.instance if backup else ""

    def subject(self) -> list[str]:
        return [self.verb, self.instance or self.target]

    def arguments(self) -> list[str]:
        given = [name for name in ("force", "all", "time") if getattr(self, name)]
        return ["backup", "snapshot", *given]


@dataclass(frozen=True, slots=True)
class VerifyBackup(Command):
    """`classes` are those of data that the backup carries."""

    verb = Verb.BACKUP_VERIFY
    backup: str
    snapshot: str
    classes: tuple[str, ...] = ()

    def arguments(self) -> list[str]:
        return ["backup", "snapshot"]


@dataclass(frozen=True, slots=True)
class AskRestoreTimes(Command):
    """Ask the service to which times the backup `target` leads. The fields are as in RestorePod."""

    verb = Verb.BACKUP_TIMES
    found: Found = field(repr=False)
    until: float = math.inf

    def arguments(self) -> list[str]:
        return []


@dataclass(frozen=True, slots=True)
class DeleteBackup(Command):
    """Allow and journal that a backup of `instance` is deleted, or journal the `failure` to do so.

    `found` is the listing. `last` names the instance whose last good backup may go.
    """

    verb = Verb.BACKUP_DELETE
    instance: str = ""
    failure: str = ""
    last: str = ""
    found: Found = field(default=Found(), repr=False)

    def arguments(self) -> list[str]:
        return [name for name in Command.arguments(self) if name != "found"]


@dataclass(frozen=True, slots=True)
class ChangePassword(Command):
    """Journal that the password of a repository is about to be changed, or how that has ended."""

    verb = Verb.BACKUP_CHANGE_PASSWORD
    result: str = ""
    failure: str = ""


@dataclass(frozen=True, slots=True)
class ResumePod(Command):
    verb = Verb.POD_RESUME
    tasks: tuple[str, ...] = ()
    """All tasks if empty."""

    def arguments(self) -> list[str]:
        return list(dict.fromkeys(self.tasks))


@dataclass(frozen=True, slots=True)
class PausePod(Command):
    verb = Verb.POD_PAUSE
    tasks: tuple[str, ...] = ()
    force: bool = False

    def arguments(self) -> list[str]:
        return [*dict.fromkeys(self.tasks), *(["--force"] if self.force else [])]


@dataclass(frozen=True, slots=True)
class ExecInPod(Command):
    verb = Verb.POD_EXEC
    task: str
    program: str = field(repr=False)

    def arguments(self) -> list[str]:
        return [self.task]


@dataclass(frozen=True, slots=True)
class DestroyVolume(Command):
    verb = Verb.VOLUMES_DESTROY
    owner: str | None = None
    """Must be named if the volume belongs to another service."""
    shred: bool = False
    """Destroy its key at once."""


class ForgetVolume(Command):
    verb = Verb.VOLUMES_FORGET


@dataclass(frozen=True, slots=True)
class RestoreVolume(Command):
    verb = Verb.VOLUMES_RESTORE
    force: bool = False


@dataclass(frozen=True, slots=True)
class ResizeVolume(Command):
    """`size` is in MB. `path` chooses the volume if the instance has several."""

    size: int
    path: str = ""


class GrowVolume(ResizeVolume):
    verb = Verb.VOLUMES_GROW


class ShrinkVolume(ResizeVolume):
    verb = Verb.VOLUMES_SHRINK


@dataclass(frozen=True, slots=True)
class SnapshotVolume(Command):
    verb = Verb.VOLUMES_SNAPSHOT
    name: str = ""


@dataclass(frozen=True, slots=True)
class KillOrphan(Command):
    verb = Verb.ORPHANS_KILL
    agent: str | None


class UninstallService(Command):
    verb = Verb.UNINSTALL


class StartMaintenance(Command):
    verb = Verb.MAINTENANCE_START


@dataclass(frozen=True, slots=True)
class EmptyHost(Command):
    """Move all instances off the host; the rest is as in `MovePod`."""

    verb = Verb.MAINTENANCE_MOVE
    limit: int | None = None
    max_pause: float | None = None


class EndMaintenance(Command):
    verb = Verb.MAINTENANCE_END


@dataclass(frozen=True, slots=True)
class PlanCommand(Command):
    phase: str | None = None
    step: str | None = None

    def subject(self) -> list[str]:
        return [self.verb, *filter(None, (self.target, self.phase, self.step))]

    def arguments(self) -> list[str]:
        return []


@dataclass(frozen=True, slots=True)
class StartPlan(PlanCommand):
    verb = Verb.PLAN_START
    parameters: Mapping[str, str] = field(default_factory=dict, repr=False)

    def arguments(self) -> list[str]:
        return list(self.parameters)


class StopPlan(PlanCommand):
    verb = Verb.PLAN_STOP


class ContinuePlan(PlanCommand):
    verb = Verb.PLAN_CONTINUE


class InterruptPlan(PlanCommand):
    verb = Verb.PLAN_INTERRUPT


class RestartPlan(PlanCommand):
    verb = Verb.PLAN_RESTART


class ForceCompletePlan(PlanCommand):
    verb = Verb.PLAN_FORCE_COMPLETE


@dataclass(frozen=True, slots=True)
class SetLeader(Command):
    verb = Verb.ENDPOINT_LEADER
    instance: str


@dataclass(frozen=True, slots=True)
class SwitchOver(Command):
    """Have the leader of the endpoint hand the lead `to` that instance, or to any that is fit."""

    verb = Verb.SWITCHOVER
    to: str = ""

    def words(self) -> list[str]:
        return [*self.subject(), f"to {self.to}"] if self.to else self.subject()


@dataclass(frozen=True, slots=True)
class RunDrill(Command):
    """Run the drill of that name. The answer has the id of the run as `drill`.

    `instance` and `seconds` take the place of its `target` and `for`. `only_copy` are instances
    that it may hit although nobody else has their data.
    """

    verb = Verb.DRILL_RUN
    instance: str = ""
    seconds: int = 0
    only_copy: tuple[str, ...] = ()


class StopDrill(Command):
    """Undo the fault of the drill under way. It still reads back what was written."""

    verb = Verb.DRILL_STOP


class DismissDrill(Command):
    """Take note of the failed runs of the drill of that name, or with "" of all."""

    verb = Verb.DRILL_DISMISS


DrillCommand = RunDrill | StopDrill | DismissDrill


@dataclass(frozen=True, slots=True)
class RotateCertificates(Command):
    verb = Verb.AUTHORITY_ROTATE
    force: bool = False


@dataclass(frozen=True, slots=True)
class StoreFile(Command):
    verb = Verb.STATE_STORE_FILE
    content: str = field(repr=False)


class RefreshState(Command):
    verb = Verb.STATE_REFRESH


@dataclass(frozen=True, slots=True)
class StartAdoption(Command):
    """`target` is the URL of the old service, which the `survey` shows. Both begin an adoption."""

    verb = Verb.ADOPT_START
    survey: Survey | None = None
    first: bool = False


@dataclass(frozen=True, slots=True)
class UndoAdoption(Command):
    """`target` is an instance, or "" for all."""

    verb = Verb.ADOPT_UNDO
    force: bool = False


@dataclass(frozen=True, slots=True)
class FinishAdoption(Command):
    verb = Verb.ADOPT_FINISH


AdoptionCommand = StartAdoption | UndoAdoption | FinishAdoption


@dataclass(frozen=True, slots=True)
class DefineService:
    """An operator gives a service another definition, or, where there are many, adds one.

    `spec` is what `hosted` says, once read. It is answered as a `Command` is. If `former` is given
    and the service has another configuration than that one, the order is refused. `sources` are the
    backups that instances of a new service begin with, by name. `settings` are those of `hosted`.
    `rollback` is the revision that all this was taken from, if any. A new service that `adopts`
    starts no instance of its own.
    """

    id: str
    hosted: Hosted
    spec: ServiceSpec
    by: str = ""
    former: str | None = None
    sources: Mapping[str, BackupSource] = NO_SOURCES
    settings: PresentSettings | None = None
    rollback: int | None = None
    adopts: bool = False


Order = Command | DefineService
"""What is answered with a `Reply` that has its `id`."""
