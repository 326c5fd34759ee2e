"""The table of the rules that must hold before a pod instance is stopped on purpose.

Each `StopAction` is a purpose of a stop, such as an update or a command, and lists its `StopRule`s
in order. A caller describes the stop in a `StopRequest`. The *gate* (`gate.py`) applies the rules,
and returns a `StopDenial` for the first rule that forbids the stop.

The rules with side effects come last. So the service's *disruption check* (a URL or shell command
in svc.yml that must approve each stop) is asked, and its leader is changed, only when nothing else
forbids the stop.

A *replicated* volume is an image in a storage such as Ceph. An *external* volume belongs to a
Docker or CSI driver. The *leader* is the instance that accepts the service's writes, and a
*switchover* hands the lead to another instance. To *replace* an instance means to start it with new
volumes. In an *adoption*, Holdfast takes instances over from dcos-commons or Marathon.
"""

from collections.abc import Collection, Container, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from holdfast.core.disruption.disruption_check import DisruptionAction
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.requirement import Requirement, WaitReason
from holdfast.core.records.causes import Cause
from holdfast.core.records.pods import Pod


class StopRule(Enum):
    """A condition that must hold before an instance stops."""

    FILES = auto()
    """The stop erases no files that no volume keeps, such as data in the container's image."""
    REACHABLE = auto()
    """No unreachable task may still write to the instance's external volumes."""
    RECOVERY = auto()
    """The recovery of the instance is not paused, so the instance would start again."""
    SECRETS = auto()
    """The secrets, certificates and encryption keys for the next launch are available."""
    IMAGE = auto()
    """The image of the next launch was checked in its registry, or has run before."""
    SUPPORTED = auto()
    """No update of the pod type waits because an agent lacks a feature. A replaced instance would
    start with that update, and might find no agent."""
    UNLOCKED = auto()
    """The instance is not down merely because an encryption key is missing. Its data would then be
    intact, and a replacement would give it up."""
    GUARDRAILS = auto()
    """The site's policy, which limits what services may use, allows a new agent and new volumes."""
    WAY_BACK = auto()
    """The instance is not in an adoption, in which its old scheduler may get it back."""
    STORAGE = auto()
    """The instance's replicated volumes accept writes, and can be attached again."""
    STOPPABLE = auto()
    """The replicated volumes accept writes, so that the stop does not hang. Unlike STORAGE, this
    does not ask whether they can be attached again."""
    ACTIVE = auto()
    """The agent is not deactivated in Mesos, so the instance would start there again."""
    BUDGET = auto()
    """`max-unavailable` holds by the current records. A denial names the down instances."""
    QUEUE = auto()
    """`max-unavailable` holds by the plans' cached count, which is cheap to read. A denial has only
    the limit, and the plans queue the instance until there is room."""
    READY = auto()
    """`max-unavailable` still holds if two more kinds of instance count as down: those that fail
    their readiness check, and those whose executor has missed its regular report."""
    RECONCILED = auto()
    """Mesos has reported the state of all instances. Before that, a failure may be unknown."""
    WRITERS = auto()
    """No other or former instance may write to the external volumes of the next launch."""
    UPDATE = auto()
    """The update has made no other instance fail."""
    ROOM = auto()
    """The agent has the additional resources that the next launch needs."""
    REPOSITORY = auto()
    """The agent has just proven that it reaches the repository of the backup."""
    LAST = auto()
    """If the instance is the leader, no follower has yet to stop for the same reason."""
    ACTIVITY = auto()
    """No conflicting operation is under way, such as a switchover. See `activity_table.py`."""
    ROLE = auto()
    """The leader is known, or the scheduler has waited long enough to learn the leader."""
    CHECK = auto()
    """The `disruption-check` of svc.yml approves the stop. This rule sends a request."""
    ECHO = auto()
    """The master has just confirmed that the scheduler has received all status updates."""
    HAND_OVER = auto()
    """If the instance is the leader, it has tried a switchover. This rule begins the switchover."""


CAN_START = (StopRule.RECOVERY, StopRule.SECRETS)
"""The instance would be launched again after the stop."""

CAN_RESTART = (StopRule.FILES, *CAN_START, StopRule.IMAGE, StopRule.STORAGE, StopRule.ACTIVE)
"""The instance would come back on its agent with all its files."""

CAN_RELOCATE = (StopRule.WAY_BACK, *CAN_START, StopRule.GUARDRAILS)
"""The instance may leave its agent, and would be launched elsewhere."""

NEXT_LAUNCH_WORKS = (StopRule.IMAGE, StopRule.SUPPORTED)
"""The current svc.yml, with which a replaced instance starts, is able to run."""

IMMEDIATE_BUDGET = (StopRule.BUDGET, StopRule.READY)
"""`max-unavailable`, for a stop that does not wait in the queue of the plans."""

QUEUED_BUDGET = (StopRule.QUEUE, StopRule.READY, StopRule.RECONCILED)
"""`max-unavailable`, for a stop that waits in the queue of the plans."""

PLANNED = (
    StopRule.FILES,
    StopRule.SECRETS,
    StopRule.IMAGE,
    StopRule.STORAGE,
    StopRule.ACTIVE,
    *QUEUED_BUDGET,
)
"""The rules that the restarts by plans share."""

FINAL_CHECKS = (StopRule.ACTIVITY, StopRule.CHECK)
"""The last rules of a stop without a switchover, such as a stop by an operator's command."""

GRACEFUL_END = (StopRule.ACTIVITY, StopRule.ROLE, StopRule.CHECK, StopRule.ECHO, StopRule.HAND_OVER)
"""The last rules of a stop that can wait, so that a leader has the time for a switchover."""

DRILL_RULES = (*IMMEDIATE_BUDGET, StopRule.RECONCILED, *FINAL_CHECKS, StopRule.ECHO)
"""The last rules of a drill, which causes a failure on purpose."""

LEADER_RULES = (StopRule.LAST, StopRule.ACTIVITY, StopRule.ROLE, StopRule.HAND_OVER)
"""The rules that make a stop wait because of a leader or a switchover."""

FORCE_SKIPS = frozenset(
    {
        StopRule.WAY_BACK,
        StopRule.FILES,
        StopRule.IMAGE,
        StopRule.STORAGE,
        StopRule.STOPPABLE,
        StopRule.ACTIVE,
    }
    | {StopRule.SUPPORTED, *IMMEDIATE_BUDGET, *FINAL_CHECKS}
)
"""The rules that a command with `--force` skips."""


class RuleList:
    """The value of a `StopAction`: its rules, and how the disruption check is asked.

    The class compares by identity. With equal values, Enum would merge two actions into one.
    """

    def __init__(self, kind: DisruptionAction, *rules: StopRule, urgent: bool = False) -> None:
        self.kind = kind
        """The purpose of the stop, as the disruption check receives it."""
        self.rules = rules
        """The rules, in the order in which the gate applies them."""
        self.urgent = urgent
        """Whether a client awaits the decision. The request to the disruption check then does not
        queue behind other requests."""


_RESTART = DisruptionAction.RESTART
_PAUSE = DisruptionAction.PAUSE
_REPLACE = DisruptionAction.REPLACE
_DECOMMISSION = DisruptionAction.DECOMMISSION
_MAINTENANCE = DisruptionAction.MAINTENANCE


class StopAction(Enum):
    """The purposes for which an instance stops, each with its rules."""

    # -- Plans

    UPDATE = RuleList(
        _RESTART,
        StopRule.LAST,
        *PLANNED,
        StopRule.WRITERS,
        StopRule.UPDATE,
        StopRule.ROOM,
        *GRACEFUL_END,
    )
    """The instance restarts with a new version of svc.yml."""
    PLAN = RuleList(_RESTART, *PLANNED, StopRule.ROOM, *GRACEFUL_END)
    """A custom plan of svc.yml stops tasks."""
    BACKUP = RuleList(_RESTART, *PLANNED, StopRule.ROOM, StopRule.REPOSITORY, *GRACEFUL_END)
    """The instance stops so that a backup can read its data."""
    PENDING_RESTART = RuleList(_RESTART, StopRule.LAST, *PLANNED, StopRule.ROOM, *GRACEFUL_END)
    """The instance restarts to learn the address of a replaced instance (`after-replace`)."""
    RESIZE = RuleList(_RESTART, StopRule.LAST, *PLANNED, StopRule.ROOM, *GRACEFUL_END)
    """The instance restarts so that a volume gets another size."""
    RECOVERY = RuleList(_RESTART, StopRule.SECRETS)
    """Recovery stops the remaining tasks of an instance that it must launch again."""
    UPDATE_OF_REPLACEMENT = RuleList(_RESTART, StopRule.SECRETS, StopRule.ROOM)
    """An instance whose replacement is unfinished restarts with a new version of svc.yml."""
    UNPLANNED_TASK = RuleList(_RESTART, StopRule.CHECK)
    """Tasks stop because no plan of svc.yml has them any more."""
    DECOMMISSION_STEP = RuleList(_DECOMMISSION, StopRule.FILES, StopRule.SECRETS, StopRule.CHECK)
    """Tasks stop for a step of the plan `decommission`."""
    DECOMMISSION = RuleList(_DECOMMISSION, StopRule.FILES, *FINAL_CHECKS)
    """An instance that svc.yml no longer asks for stops for good."""

    # -- Maintenance of a host

    CORDON = RuleList(
        _MAINTENANCE,
        StopRule.LAST,
        StopRule.FILES,
        StopRule.STOPPABLE,
        *QUEUED_BUDGET,
        *GRACEFUL_END,
    )
    """An operator has typed `maintenance start` for the host."""
    INVERSE_OFFER = RuleList(
        _MAINTENANCE,
        StopRule.FILES,
        StopRule.STOPPABLE,
        *IMMEDIATE_BUDGET,
        *GRACEFUL_END,
        urgent=True,
    )
    """Mesos' maintenance schedule asks whether the agent may go down."""

    # -- Moves and adoption

    MOVE = RuleList(_RESTART, *CAN_RESTART, *IMMEDIATE_BUDGET, StopRule.RECONCILED, *GRACEFUL_END)
    """The instance stops for the last pass that copies its data to another agent."""
    ADOPT = RuleList(
        _RESTART, *CAN_RESTART, *IMMEDIATE_BUDGET, StopRule.RECONCILED, StopRule.ROOM, *GRACEFUL_END
    )
    """The tasks of the old scheduler stop, so that Holdfast can start the instance."""
    GIVE_BACK = RuleList(
        _RESTART,
        StopRule.FILES,
        StopRule.ACTIVE,
        *IMMEDIATE_BUDGET,
        StopRule.RECONCILED,
        *GRACEFUL_END,
    )
    """Holdfast's tasks stop, so that the old scheduler can start the instance."""

    # -- Timers

    RENEW_CERTIFICATE = RuleList(
        _RESTART, StopRule.LAST, *CAN_RESTART, *IMMEDIATE_BUDGET, StopRule.RECONCILED, *GRACEFUL_END
    )
    """The instance restarts to get a new certificate."""
    POLICY = RuleList(_REPLACE, *CAN_RELOCATE, StopRule.UNLOCKED, StopRule.CHECK)
    """A policy replaces a failed instance. `recovery/decision.py` has applied `max-unavailable`
    when it set the deadline."""
    DELAYED_REPLACE = RuleList(_REPLACE, StopRule.REACHABLE, *CAN_RELOCATE, StopRule.CHECK)
    """A `pod replace` was postponed for an unreachable agent, and that agent has not returned."""

    # -- Commands

    RESTART = RuleList(_RESTART, *CAN_RESTART, *IMMEDIATE_BUDGET, *FINAL_CHECKS, urgent=True)
    """The command `pod restart`."""
    PAUSE = RuleList(
        _PAUSE, StopRule.FILES, *CAN_START, StopRule.STORAGE, *FINAL_CHECKS, urgent=True
    )
    """The command `pod pause`."""
    REPLACE = RuleList(
        _REPLACE,
        *CAN_RELOCATE,
        *NEXT_LAUNCH_WORKS,
        StopRule.STOPPABLE,
        *IMMEDIATE_BUDGET,
        *FINAL_CHECKS,
        urgent=True,
    )
    """The command `pod replace`."""
    RESTORE = RuleList(
        _REPLACE,
        *CAN_RELOCATE,
        *NEXT_LAUNCH_WORKS,
        StopRule.STOPPABLE,
        *IMMEDIATE_BUDGET,
        *FINAL_CHECKS,
        urgent=True,
    )
    """The restore of a single instance."""
    RESTORE_ALL = RuleList(_REPLACE, *CAN_RELOCATE, *NEXT_LAUNCH_WORKS)
    """A restore that stops all instances of a pod type on purpose."""
    RECOVER = RuleList(_REPLACE, *CAN_RELOCATE)
    """The command `recover`, for instances that have failed already."""

    # -- Drills

    DRILL = RuleList(_RESTART, *CAN_RESTART, *DRILL_RULES, urgent=True)
    """A drill causes a failure from which the instance recovers with its data."""
    DRILL_REPLACE = RuleList(_REPLACE, *CAN_RELOCATE, *NEXT_LAUNCH_WORKS, *DRILL_RULES, urgent=True)
    """A drill causes a failure that ends in a replacement."""

    # -- By a timer or a command

    FAILOVER = RuleList(_RESTART, *CAN_RELOCATE, StopRule.STORAGE)
    """An instance that is down starts on another agent with its replicated volumes. It loses no
    data."""


ACTIVITY_BY_ACTION = {
    StopAction.UPDATE: Activity.UPDATE,
    StopAction.PLAN: Activity.PLAN_STOP,
    StopAction.BACKUP: Activity.BACKUP_STOP,
    StopAction.PENDING_RESTART: Activity.OWED_RESTART,
    StopAction.RESIZE: Activity.RESIZE,
    StopAction.DECOMMISSION: Activity.DECOMMISSION,
    StopAction.CORDON: Activity.MAINTENANCE,
    StopAction.INVERSE_OFFER: Activity.MAINTENANCE,
    StopAction.MOVE: Activity.MOVE,
    StopAction.ADOPT: Activity.ADOPTION,
    StopAction.GIVE_BACK: Activity.ADOPTION,
    StopAction.RENEW_CERTIFICATE: Activity.RENEWAL,
    StopAction.RESTART: Activity.RESTART,
    StopAction.PAUSE: Activity.PAUSE,
    StopAction.REPLACE: Activity.REPLACE,
    StopAction.RESTORE: Activity.RESTORE,
    StopAction.DRILL: Activity.DRILL,
    StopAction.DRILL_REPLACE: Activity.DRILL,
}
"""The row of `activity_table.py` that says which other operations conflict with each action."""


@dataclass(slots=True)
class StopRequest:
    """A request to the gate for permission to stop tasks of one instance."""

    action: StopAction
    """The purpose of the stop, which selects the rules."""
    pod: Pod
    """The record of the instance."""
    tasks: Sequence[str]
    """The names of the tasks to stop."""
    reason: Cause
    """Why the tasks stop, for the disruption check and for messages."""
    skipped_rules: Container[StopRule] = ()
    """The rules that do not apply to this request."""
    next_launch: Requirement | None = None
    """The tasks that a plan launches after the stop. None means the entire instance."""
    stopping_together: Collection[str] = ()
    """All instances that stop at the same time, including this one; empty if it stops alone."""
    also_down: Collection[str] | None = None
    """The instances that will be down at that time for another reason. None means the instances on
    the agents that are down for maintenance, or about to be."""
    due_to_stop: Collection[str] = ()
    """The instances of the pod type that have yet to stop for the same reason. A leader waits for
    them."""
    activity: Activity | None = None
    """The row of `activity_table.py` for the rule ACTIVITY. None means `ACTIVITY_BY_ACTION`."""


@dataclass(frozen=True, slots=True)
class StopDenial:
    """The gate's answer to a request that it does not permit."""

    rule: StopRule
    """The first rule that forbids the stop."""
    reason: WaitReason
    """The explanation for operators."""
