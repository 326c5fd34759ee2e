"""The commands of operators, with one immutable class for each, such as `RestartPod`.

The API builds a command from a request, and passes it to the core as an event. The code in
`commands/` carries it out, and answers with a `Reply`.

The *journal* is the stored list of past commands. It has the names of a command's fields, so do not
rename a field. An *instance* is one pod, such as `db-0`. Unless a class says otherwise, the field
`target` is the name of an instance. A *replicated* volume is an image in Ceph. A *retired* volume
was left by its instance, and is kept until an operator destroys it.

A dangerous command needs a confirmation, in which the operator names the affected instances. The
fields `stopped`, `empty`, `accept` and `only_copy` have these names.
"""

import math
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field, fields
from enum import StrEnum
from typing import ClassVar

from holdfast.core.records.catalog import BackupListing
from holdfast.core.records.pods import NO_SOURCES, BackupSource
from holdfast.core.records.survey import Survey
from holdfast.mesos.messages import (
    Offer,
)
from holdfast.mesos.room import Room
from holdfast.service.hosted import Hosted
from holdfast.service.model import ServiceSpec
from holdfast.service.settings.present import PresentSettings


class CommandVerb(StrEnum):
    """The name of each command, as the log and the journal show it."""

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
    """The base class of the commands for one service."""

    verb: ClassVar[CommandVerb]
    """The name of the command. Each subclass sets it."""
    target: str
    """What the command applies to: an instance, a volume, a host, a plan, and so on."""
    _: KW_ONLY
    id: str = ""
    """The id of this request. The `Reply` has the same id."""
    by: str = ""
    """Who gave the command."""
    service: str = ""
    """The name of the service that gets the command."""

    def journal_subject(self) -> list[str]:
        """Return the verb and what it applies to, for the journal."""
        return [self.verb, self.target]

    def journal_arguments(self) -> list[str]:
        """Return what the journal lists as the arguments. Values that may be secret are left out.

        By default these are the names of the subclass's fields that differ from their defaults.
        """
        subclass_fields = fields(self)[len(fields(Command)) :]
        return [
            argument.name
            for argument in subclass_fields
            if getattr(self, argument.name) != argument.default
        ]

    def journal_description(self) -> list[str]:
        """Return the parts of the journal's description, such as: pod restart, db-0, with force."""
        arguments = self.journal_arguments()
        if not arguments:
            return self.journal_subject()
        return [*self.journal_subject(), f"with {', '.join(arguments)}"]


# -- instances ----------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class RestartPod(Command):
    """Restart the tasks of an instance on its present volumes."""

    verb = CommandVerb.POD_RESTART
    stopped: tuple[str, ...] = ()
    """The instances whose unreachable tasks have stopped, as the operator confirms. Without that,
    an instance does not start while its old task may still write to an external volume."""
    force: bool = False
    """Whether to skip `max-unavailable` and most other checks before the stop."""
    accept: tuple[str, ...] = ()
    """The instances that may start on the data that they have now. An executor otherwise refuses
    a directory that holds another volume, or an older copy, as after a disk was restored."""


@dataclass(frozen=True, slots=True)
class ReplacePod(Command):
    """Start an instance anew with EMPTY volumes. Its previous volumes are retired."""

    verb = CommandVerb.POD_REPLACE
    empty: tuple[str, ...] = ()
    """The instances that may start EMPTY, although they may have the only copy of their data."""
    stopped: tuple[str, ...] = ()
    """As in `RestartPod`."""
    force: bool = False
    """As in `RestartPod`."""


@dataclass(frozen=True, slots=True)
class MovePod(Command):
    """Copy an instance's data to another agent, and start the instance there."""

    verb = CommandVerb.POD_MOVE
    to: str = ""
    """The hostname of the destination. "" for any host that fits."""
    limit: int | None = None
    """The highest rate of the copy, in bytes per second; 0 for no limit. With None, a move that is
    already running keeps its limit."""
    max_pause: float | None = None
    """For how many seconds the instance may be stopped for the last pass of the copy. With None,
    a move that is already running keeps its value."""
    force: bool = False
    """Whether an instance that is already on the host `to` moves to another disk there. It skips
    no other check."""
    storage: str = ""
    """Where the volumes are kept after the move: in a storage class of Ceph, or on the agent's own
    disk. "" leaves their kind as it is."""
    agent: Offer | None = field(default=None, repr=False, compare=False)
    """What the master currently reports about the host `to`, if anything. The API fills it in."""

    def journal_arguments(self) -> list[str]:
        return [name for name in Command.journal_arguments(self) if name != "agent"]


class CancelMove(Command):
    """Cancel the running move of an instance."""

    verb = CommandVerb.POD_MOVE_CANCEL


@dataclass(frozen=True, slots=True)
class FailOverPod(Command):
    """Start an instance on another agent with its replicated volumes, without a clean stop."""

    verb = CommandVerb.POD_FAILOVER
    force: bool = False
    """Whether to fail over even if Mesos reports the instance as running."""


@dataclass(frozen=True, slots=True)
class Recover(Command):
    """Carry out the repairs that `holdfast recover` has proposed. `target` is not used."""

    verb = CommandVerb.RECOVER
    seen: tuple[str, ...]
    """The names of the proposed actions that the operator has seen and agreed to."""
    empty: tuple[str, ...] = ()
    """As in `ReplacePod`."""
    stopped: tuple[str, ...] = ()
    """As in `RestartPod`."""


@dataclass(frozen=True, slots=True)
class PausePod(Command):
    """Restart tasks of an instance with a command that only sleeps, to inspect their data."""

    verb = CommandVerb.POD_PAUSE
    tasks: tuple[str, ...] = ()
    """The names of the tasks. Empty for all tasks of the instance."""
    force: bool = False
    """As in `RestartPod`."""

    def journal_arguments(self) -> list[str]:
        arguments = list(dict.fromkeys(self.tasks))
        if self.force:
            arguments.append("--force")
        return arguments


@dataclass(frozen=True, slots=True)
class ResumePod(Command):
    """Restart the paused tasks of an instance with their usual command."""

    verb = CommandVerb.POD_RESUME
    tasks: tuple[str, ...] = ()
    """The names of the tasks. Empty for all tasks of the instance."""

    def journal_arguments(self) -> list[str]:
        return list(dict.fromkeys(self.tasks))


@dataclass(frozen=True, slots=True)
class ExecInPod(Command):
    """Allow and journal a program that the API then runs in the container of a task."""

    verb = CommandVerb.POD_EXEC
    task: str
    """The name of the task."""
    program: str = field(repr=False)
    """The name of the program. Its arguments are left out, because they may have secrets."""

    def journal_arguments(self) -> list[str]:
        return [self.task]


@dataclass(frozen=True, slots=True)
class KillOrphan(Command):
    """Kill a task of the framework that no record knows. `target` is the task's id."""

    verb = CommandVerb.ORPHANS_KILL
    agent: str | None
    """The id of the task's agent, if it is known."""


# -- backups ------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class RestorePod(Command):
    """Restore a backup into its instance. `target` is the backup's id."""

    verb = CommandVerb.POD_RESTORE
    found: BackupListing = field(repr=False)
    """The list of the backups in the repositories. The API has read it for this command."""
    room: Room = field(default=Room(unknown="nobody has asked"), repr=False)
    """The free resources of the agents, by which the core checks that new volumes fit."""
    force: bool = False
    """Whether to skip most checks of the backup, and most checks before the stop."""
    all: str = ""
    """A pod type, such as `db`, to restore all its instances together; "" for one instance. The
    operator must give it if the instances have copies of each other's data."""
    time: str = ""
    """The point in time to restore to, as the operator has typed it. "" for the backup's time."""
    until: float = math.inf
    """The deadline, when the API stops waiting for the reply. From then on the command is refused.
    `inf` means no deadline."""

    @property
    def instance(self) -> str:
        """The instance of the backup, or the first instance of `all`. "" for an unknown backup."""
        if self.all:
            return f"{self.all}-0"
        backup = self.found.find_by_id(self.target)
        return backup.instance if backup else ""

    def journal_subject(self) -> list[str]:
        return [self.verb, self.instance or self.target]

    def journal_arguments(self) -> list[str]:
        given_options = [name for name in ("force", "all", "time") if getattr(self, name)]
        return ["backup", "snapshot", *given_options]


@dataclass(frozen=True, slots=True)
class VerifyBackup(Command):
    """Test a backup: the instance restores it beside its own data."""

    verb = CommandVerb.BACKUP_VERIFY
    backup: str
    """The name of the section below `backups` in svc.yml that has made the backup."""
    snapshot: str
    """The backup's id."""
    classes: tuple[str, ...] = ()
    """The backup's data classes: labels by which the operator's policy limits where data may go."""

    def journal_arguments(self) -> list[str]:
        return ["backup", "snapshot"]


@dataclass(frozen=True, slots=True)
class AskRestoreTimes(Command):
    """Ask to which points in time a backup can be restored. `target` is the backup's id."""

    verb = CommandVerb.BACKUP_TIMES
    found: BackupListing = field(repr=False)
    """As in `RestorePod`."""
    until: float = math.inf
    """As in `RestorePod`."""

    def journal_arguments(self) -> list[str]:
        return []


@dataclass(frozen=True, slots=True)
class DeleteBackup(Command):
    """Allow and journal the deletion of a backup, which the API then carries out.

    `target` is the backup's id.
    """

    verb = CommandVerb.BACKUP_DELETE
    instance: str = ""
    """The instance that has made the backup."""
    failure: str = ""
    """Empty at first. If the deletion fails, the API sends the command again with the reason here,
    so that the journal shows the failure."""
    last: str = ""
    """The instance whose last good backup may be deleted, as the operator confirms."""
    found: BackupListing = field(default=BackupListing(), repr=False)
    """As in `RestorePod`."""

    def journal_arguments(self) -> list[str]:
        return [name for name in Command.journal_arguments(self) if name != "found"]


@dataclass(frozen=True, slots=True)
class ChangePassword(Command):
    """Journal the start or the end of the change of a backup repository's password.

    `target` is the repository's name. The API changes the password itself.
    """

    verb = CommandVerb.BACKUP_CHANGE_PASSWORD
    result: str = ""
    """The message after a successful change."""
    failure: str = ""
    """Why the change was refused, or has failed."""


# -- volumes ------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class DestroyVolume(Command):
    """Destroy a volume that no instance uses. `target` is the volume's id."""

    verb = CommandVerb.VOLUMES_DESTROY
    owner: str | None = None
    """The volume's owner. The operator must name it if the volume belongs to another service."""
    shred: bool = False
    """Whether to destroy the key of an encrypted volume immediately."""


class ForgetVolume(Command):
    """Drop the record of an unused volume, without destroying it. `target` is the volume's id."""

    verb = CommandVerb.VOLUMES_FORGET


@dataclass(frozen=True, slots=True)
class RestoreVolume(Command):
    """Give a retired volume back to its instance. `target` is the volume's id."""

    verb = CommandVerb.VOLUMES_RESTORE
    force: bool = False
    """Whether to skip most checks before the stop. Instances that left their volumes together
    normally get them back together; with `force`, only this instance does."""


@dataclass(frozen=True, slots=True)
class ResizeVolume(Command):
    """The base of the commands that resize. `target` is a volume, an instance or a pod type."""

    size: int
    """The new size in MB."""
    path: str = ""
    """The path of the volume, if the instance has several volumes."""


class GrowVolume(ResizeVolume):
    """Make volumes larger."""

    verb = CommandVerb.VOLUMES_GROW


class ShrinkVolume(ResizeVolume):
    """Make volumes smaller, if their data fits."""

    verb = CommandVerb.VOLUMES_SHRINK


@dataclass(frozen=True, slots=True)
class SnapshotVolume(Command):
    """Take snapshots of replicated volumes. `target` is a volume, an instance or a pod type."""

    verb = CommandVerb.VOLUMES_SNAPSHOT
    name: str = ""
    """The snapshot's name. With "", the name is made from the current time."""


# -- hosts: `target` is a hostname --------------------------------------------------------------


class StartMaintenance(Command):
    """Stop the instances on a host, and start nothing there."""

    verb = CommandVerb.MAINTENANCE_START


@dataclass(frozen=True, slots=True)
class EmptyHost(Command):
    """Move all instances off a host, with their data."""

    verb = CommandVerb.MAINTENANCE_MOVE
    limit: int | None = None
    """As in `MovePod`."""
    max_pause: float | None = None
    """As in `MovePod`."""


class EndMaintenance(Command):
    """Let instances start on a host again."""

    verb = CommandVerb.MAINTENANCE_END


# -- plans --------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class PlanCommand(Command):
    """The base of the commands on a plan, a phase or a step. `target` is the plan's name."""

    phase: str | None = None
    """The name of a phase. None for the entire plan."""
    step: str | None = None
    """The name of a step in that phase. None for the entire phase."""

    def journal_subject(self) -> list[str]:
        names = [name for name in (self.target, self.phase, self.step) if name]
        return [self.verb, *names]

    def journal_arguments(self) -> list[str]:
        return []


@dataclass(frozen=True, slots=True)
class StartPlan(PlanCommand):
    """Start a run of a plan from svc.yml, or resume a built-in plan such as `deploy`."""

    verb = CommandVerb.PLAN_START
    parameters: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The environment variables for the tasks of this run. Their values may be secret."""

    def journal_arguments(self) -> list[str]:
        return list(self.parameters)


class StopPlan(PlanCommand):
    """End the run of a plan from svc.yml and reset the plan, or pause a built-in plan."""

    verb = CommandVerb.PLAN_STOP


class ContinuePlan(PlanCommand):
    """Resume a paused plan or phase, or release the next canary of a phase."""

    verb = CommandVerb.PLAN_CONTINUE


class InterruptPlan(PlanCommand):
    """Pause a plan or a phase: it starts no new steps, and running steps finish."""

    verb = CommandVerb.PLAN_INTERRUPT


class RestartPlan(PlanCommand):
    """Launch the tasks of a plan, a phase or a step again."""

    verb = CommandVerb.PLAN_RESTART


class ForceCompletePlan(PlanCommand):
    """Mark steps as complete, whatever their tasks do."""

    verb = CommandVerb.PLAN_FORCE_COMPLETE


# -- leaders: `target` is an endpoint whose clients go to one instance, such as a primary -------


@dataclass(frozen=True, slots=True)
class SetLeader(Command):
    """Decide which instance gets the clients of an endpoint."""

    verb = CommandVerb.ENDPOINT_LEADER
    instance: str
    """The instance that gets the clients."""


@dataclass(frozen=True, slots=True)
class SwitchOver(Command):
    """Make the leader of an endpoint hand the lead to another instance."""

    verb = CommandVerb.SWITCHOVER
    to: str = ""
    """The new leader. "" for any suitable instance."""

    def journal_description(self) -> list[str]:
        if not self.to:
            return self.journal_subject()
        return [*self.journal_subject(), f"to {self.to}"]


# -- drills, which cause a failure on purpose ---------------------------------------------------


@dataclass(frozen=True, slots=True)
class RunDrill(Command):
    """Run the drill named `target`. The reply has the id of the run under the key `drill`."""

    verb = CommandVerb.DRILL_RUN
    instance: str = ""
    """The instance to hit, in place of the drill's `target` in svc.yml. "" keeps that target."""
    seconds: int = 0
    """How long the fault lasts, in place of the drill's `for` in svc.yml. 0 keeps that time."""
    only_copy: tuple[str, ...] = ()
    """The instances that the drill may hit, although no other instance has their data."""


class StopDrill(Command):
    """Undo the fault of the running drill. The drill still checks that its test data survived."""

    verb = CommandVerb.DRILL_STOP


class DismissDrill(Command):
    """Acknowledge the failed runs of the drill named `target`, or with "" those of all drills."""

    verb = CommandVerb.DRILL_DISMISS


DrillCommand = RunDrill | StopDrill | DismissDrill


# -- adoption, which takes over the instances of dcos-commons or Marathon in place --------------


@dataclass(frozen=True, slots=True)
class StartAdoption(Command):
    """Begin or continue an adoption. To begin one, `target` must be the old service's URL."""

    verb = CommandVerb.ADOPT_START
    survey: Survey | None = None
    """The state of the old service, which the API has read. It is needed only to begin."""
    first: bool = False
    """Whether to adopt only one instance, and then pause."""


@dataclass(frozen=True, slots=True)
class UndoAdoption(Command):
    """Give the instance `target` back to the old scheduler, or with "" all instances."""

    verb = CommandVerb.ADOPT_UNDO
    force: bool = False
    """Whether to stop waiting for the old scheduler, once all instances are given back."""


@dataclass(frozen=True, slots=True)
class FinishAdoption(Command):
    """Make the adoption final: no instance can be given back afterwards."""

    verb = CommandVerb.ADOPT_FINISH


AdoptionCommand = StartAdoption | UndoAdoption | FinishAdoption


# -- the service itself -------------------------------------------------------------------------


class UninstallService(Command):
    """Remove the service with all its data. `target` must be the service's name."""

    verb = CommandVerb.UNINSTALL


@dataclass(frozen=True, slots=True)
class RotateCertificates(Command):
    """Take the next of the three steps that replace the scheduler's own certificate authority."""

    verb = CommandVerb.AUTHORITY_ROTATE
    force: bool = False
    """Whether to continue although some tasks have certificates from before the last step."""


@dataclass(frozen=True, slots=True)
class StoreFile(Command):
    """Store a small file with the service's records. `target` is the file's name."""

    verb = CommandVerb.STATE_STORE_FILE
    content: str = field(repr=False)


class RefreshState(Command):
    """Check that this scheduler may still write the service's records."""

    verb = CommandVerb.STATE_REFRESH


@dataclass(frozen=True, slots=True)
class DefineService:
    """Update a service to a new svc.yml, or add a service to a framework that hosts many.

    This is no `Command`, because the framework carries it out, not the service's core.
    """

    id: str
    """The id of this request. The `Reply` has the same id."""
    hosted: Hosted
    """The text of svc.yml, with its variables and templates."""
    spec: ServiceSpec
    """The definition that was read from `hosted`."""
    by: str = ""
    """Who gave the command."""
    former: str | None = None
    """The id of the definition that the operator expects the service to have. If the service has
    another one, the update is refused. None skips this check."""
    sources: Mapping[str, BackupSource] = NO_SOURCES
    """The backup that each instance of a new service begins with, by instance."""
    settings: PresentSettings | None = None
    """The variables that the svc.yml declares, with their values."""
    rollback: int | None = None
    """For a rollback, the number of the earlier version in the service's history; else None."""
    adopts: bool = False
    """Whether a new service starts no instances, because it will take over existing ones."""


AnyCommand = Command | DefineService
"""Any event that is answered with a `Reply`."""
