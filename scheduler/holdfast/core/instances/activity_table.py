"""The table that says which operations on a pod instance may overlap.

An *activity* is an operation such as a backup or a move, or one stage of an operation. Each member
of `Activity` is a row of the table. A row can have two parts:

- `responds`: what this activity does when it wants to begin while another one is under way.
- `others_respond`: what the other activities do while this activity is under way.

For example, BACKUP has `responds={REFUSE: "RESTORE REPLACE PAUSE", GO: REST}`. So a backup is
refused while its instance is being restored, is being replaced or is paused. It goes on during all
other activities that are listed above it (REST). For an activity that is listed below, the `REST`
in that row's `others_respond` decides. So each row covers its pairs with all rows above it, in both
directions. `build_table` expands the rows at import, and fails if a pair has no response.

A repair never waits for an activity that needs the repair in order to end. So while an instance
fails, an activity with `repairs` overtakes each activity with `gives_way`, whatever the table says.
For example, RESIZE normally waits for a JOB, but not while the server crashes on a full volume.

To add an operation, append a row to `Activity`; the other rows need no change. The operation's code
uses `activity.py`: it calls `why_blocked` before it begins, and calls `announce` unless the row has
a `sign`. To stop an instance, it names its row in the `StopRequest` for `disruption/gate.py`.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from holdfast.core.instances import activity_signs as signs
from holdfast.core.instances.activity_signs import ActivityRecords
from holdfast.core.instances.ownership import is_adopting
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod


class ActivityResponse(Enum):
    """The response of an operation to another activity that is under way."""

    GO = "goes on"
    """The operation ignores the other activity."""
    WAIT = "waits"
    """The operation waits until the other activity ends. A command that cannot wait is refused."""
    REFUSE = "is refused"
    """A command for the operation is refused. Work that was accepted earlier waits."""
    AVOID = "avoids"
    """The operation takes another instance, if there is one."""
    CANCEL = "cancels"
    """The operation goes on, and the other activity must end."""


GO, WAIT, REFUSE, AVOID, CANCEL = ActivityResponse

REST = "*"
"""Stands for all activities that are listed above the row. It is only a default: if any row names
a pair explicitly, that response wins."""

GO_ON = {GO: REST}
"""The usual `others_respond`: the rows above ignore this activity, unless they name it."""

_AS_PLANNED_STOP = {WAIT: "MAINTENANCE MOVE_STOP SWITCHOVER DRILL", GO: REST}
"""The responses that several kinds of planned stops share."""


@dataclass(frozen=True, eq=False)
class ActivityRow:
    """The definition of one activity."""

    title: str
    """The name of the activity in the manual."""
    sign: Callable[[ActivityRecords, Pod], str] | None = None
    """Describes the activity if the records show it for an instance, and otherwise returns "".
    An activity without a sign is under way where its code has announced it."""
    responds: Mapping[ActivityResponse, str] | None = None
    """For each response of this activity, the names of the other activities that cause it, with
    spaces between them. None if this activity never checks for others."""
    others_respond: Mapping[ActivityResponse, str] | None = None
    """For each response to this activity, the names of the other activities that respond so.
    None if this activity never counts as under way."""
    keeps_down: bool = False
    """Whether the instance counts as down on purpose during the activity."""
    new_data: bool = False
    """Whether the activity gives the instance new volumes, which do not have its former data."""
    cancellable: bool = False
    """Whether the activity's code calls `why_cancelled`, so that others may respond with CANCEL."""
    repairs: bool = False
    """Whether a failing instance may need this activity in order to recover."""
    gives_way: bool = False
    """Whether a repair may overtake this activity. That is right if the activity may be unable to
    end while an instance fails, and no data is lost by overtaking it."""
    needs_steps: Callable[[Ledger], bool] | None = None
    """Returns whether the activity is under way for any instance, so that the core must run
    frequently. It must not loop over the instances. An announced activity needs no such test."""


class Activity(Enum):
    """The rows of the table. If several activities block an operation, the first one is shown.

    The first argument of a row is its title, and the second one its `sign`. A row that is
    *announced* has no sign: its code reports by itself when it is under way.
    """

    DECOMMISSION = ActivityRow(
        "decommission",
        signs.decommission,
        responds={CANCEL: "MOVE"},
        others_respond={},
        gives_way=True,
        needs_steps=signs.any_decommission,
    )
    """The removal of an instance that svc.yml no longer asks for."""
    LAST_STEPS = ActivityRow(
        "task of the plan `decommission`",
        signs.decommission_task,
        responds={WAIT: "RESTORE REPLACE PREPARATION CLEANUP", GO: REST},
        others_respond=GO_ON,
    )
    """A one-off task that prepares an instance for its removal."""
    RESTORE = ActivityRow(
        "restore",
        signs.restore,
        responds={REFUSE: "SWITCHOVER DRILL", CANCEL: "MOVE", GO: REST},
        others_respond=GO_ON,
        new_data=True,
        repairs=True,
        gives_way=True,
    )
    """An instance gets new volumes, which are filled from a backup."""
    REPLACE = ActivityRow(
        "replacement",
        signs.replace,
        responds={REFUSE: "SWITCHOVER DRILL", CANCEL: "MOVE", GO: REST},
        others_respond=GO_ON,
        new_data=True,
        repairs=True,
    )
    """An instance starts anew with empty volumes."""
    BACKUP = ActivityRow(
        "backup",
        signs.backup,
        responds={REFUSE: "RESTORE REPLACE PAUSE", GO: REST},
        others_respond=GO_ON,
        needs_steps=signs.any_backup_turn,
    )
    """A backup of an instance, or a test restore."""
    BACKUP_STOP = ActivityRow(
        "stop for a backup",
        signs.backup_stop,
        responds={WAIT: "JOB SWITCHOVER DRILL", GO: REST},
        others_respond=GO_ON,
        keeps_down=True,
    )
    """An instance is stopped so that a backup can read its data."""
    STOP = ActivityRow("any stop", signs.stop, others_respond=GO_ON)
    """A task of the instance is being killed, for whatever reason."""
    JOB = ActivityRow("one-off task", signs.job, others_respond=GO_ON, gives_way=True)
    """Any task that ends by itself."""
    PREPARATION = ActivityRow(
        "one-off task of a deployment", signs.preparation, others_respond=GO_ON
    )
    """A one-off task that prepares data, for example by formatting a volume."""
    MANUAL_JOB = ActivityRow(
        "one-off task of a plan without triggers", signs.manual_job, others_respond=GO_ON
    )
    """A one-off task of a plan that only operators start."""
    PAUSE = ActivityRow(
        "pause",
        signs.pause,
        responds={REFUSE: "SWITCHOVER", GO: REST},
        others_respond=GO_ON,
        keeps_down=True,
    )
    """An operator has paused the instance."""
    MAINTENANCE = ActivityRow(
        "maintenance",
        signs.maintenance,
        responds={WAIT: "SWITCHOVER DRILL", GO: REST},
        others_respond=GO_ON,
        keeps_down=True,
    )
    """The host of the instance is in maintenance."""
    OWED_RESTART = ActivityRow(
        "restart for `after-replace`",
        signs.owed_restart,
        responds=_AS_PLANNED_STOP,
        others_respond=GO_ON,
        gives_way=True,
    )
    """A pending restart, because an instance on which this instance depends was replaced."""
    RESIZE = ActivityRow(
        "restart for a resize",
        signs.resize,
        responds={
            WAIT: "LAST_STEPS JOB PREPARATION MANUAL_JOB MAINTENANCE MOVE_STOP SWITCHOVER DRILL",
            GO: REST,
        },
        others_respond=GO_ON,
        repairs=True,
    )
    """A pending restart that changes the size of a volume."""
    MOVE_STOP = ActivityRow(
        "stop for a move", signs.move_stop, others_respond=GO_ON, keeps_down=True
    )
    """The last stage of a move, in which the instance is stopped."""
    MOVE = ActivityRow(
        "move",
        signs.move,
        responds={
            REFUSE: "DECOMMISSION RESTORE REPLACE",
            WAIT: "BACKUP_STOP STOP JOB SWITCHOVER DRILL",
            GO: REST,
        },
        others_respond=GO_ON,
        cancellable=True,
        needs_steps=signs.any_move,
    )
    """An instance moves to another agent with its data."""
    RENEWAL = ActivityRow(
        "renewal of a certificate",
        responds={WAIT: "STOP JOB PAUSE UPDATE SWITCHOVER DRILL", GO: REST},
        others_respond=GO_ON,
    )
    """A pending restart that gives an instance a new certificate. It is announced."""
    UPDATE = ActivityRow(
        "update",
        signs.update,
        responds=_AS_PLANNED_STOP,
        others_respond=GO_ON,
        repairs=True,
        gives_way=True,
        needs_steps=signs.any_update,
    )
    """The service is changing to a new version of svc.yml, or is being deployed at first."""
    SWITCHOVER = ActivityRow(
        "switchover",
        signs.switchover,
        responds={
            REFUSE: "STOP PAUSE MAINTENANCE",
            AVOID: "OWED_RESTART RESIZE MOVE RENEWAL UPDATE",
            GO: REST,
        },
        others_respond=GO_ON,
        gives_way=True,
    )
    """The leader of the service hands the lead to another instance of its pod type."""
    DRILL = ActivityRow("drill", responds={GO: "RENEWAL", REFUSE: REST}, others_respond=GO_ON)
    """A failure that is caused on purpose, as a test. It is announced."""
    FILLED = ActivityRow("volume filled by a drill", others_respond=GO_ON)
    """A drill has filled a volume of the instance on purpose. It is announced."""
    CLEANUP = ActivityRow("task of an `after-growth` plan", others_respond=GO_ON)
    """A task of a plan that cleans up after instances were added. It is announced."""
    DRILL_END = ActivityRow(
        "end of a drill", responds={WAIT: "RESTORE REPLACE OWED_RESTART RESIZE", GO: REST}
    )
    """A drill waits for the service to recover before it ends."""
    URGENT_RENEWAL = ActivityRow(
        "urgent renewal", responds={WAIT: "STOP PAUSE UPDATE SWITCHOVER DRILL", GO: REST}
    )
    """A renewal that is so urgent that, unlike RENEWAL, it does not wait for one-off tasks."""
    RESTART = ActivityRow(
        "`pod restart`", responds={REFUSE: "SWITCHOVER DRILL", GO: REST}, repairs=True
    )
    """An operator restarts an instance."""
    PLAN_STOP = ActivityRow("stop by a plan of svc.yml", responds=_AS_PLANNED_STOP)
    """A custom plan stops tasks of an instance."""
    AUTOMATIC_PLAN = ActivityRow(
        "automatic plan", responds={WAIT: "DECOMMISSION LAST_STEPS RESTORE UPDATE", GO: REST}
    )
    """A trigger, such as a schedule, starts a custom plan."""
    GROWTH_RUN = ActivityRow(
        "`plan start` of an `after-growth` plan", responds={WAIT: "LAST_STEPS RESTORE", GO: REST}
    )
    """An operator starts a plan that cleans up after instances were added."""
    CHANGE_PLAN = ActivityRow(
        "plan with only `after-change` that stops no server",
        responds={WAIT: "DECOMMISSION RESTORE UPDATE", GO: REST},
        repairs=True,
    )
    """A change of the service starts a plan that leaves the servers running."""
    GROWTH_RULE = ActivityRow(
        "automatic growth",
        responds={WAIT: "OWED_RESTART RESIZE DRILL FILLED", GO: REST},
        repairs=True,
    )
    """A rule of svc.yml enlarges a volume that is getting full."""
    REPOSITORY_CHECK = ActivityRow(
        "check before a backup or restore",
        responds={REFUSE: "DECOMMISSION RESTORE REPLACE PAUSE MAINTENANCE", GO: REST},
    )
    """An agent tests whether it reaches the backup repository."""
    ADOPTION = ActivityRow(
        "unfinished adoption",
        signs.adoption,
        responds={WAIT: "BACKUP BACKUP_STOP JOB MAINTENANCE SWITCHOVER", GO: REST},
        others_respond={
            REFUSE: "DECOMMISSION RESTORE REPLACE RESIZE MOVE DRILL",
            WAIT: "GROWTH_RULE",
            GO: REST,
        },
        needs_steps=is_adopting,
    )
    """An instance is being taken over from dcos-commons or Marathon, and may be given back."""
    OLD_SCHEDULER = ActivityRow(
        "instance that is not adopted",
        signs.old_scheduler,
        others_respond={
            REFUSE: "BACKUP PAUSE MAINTENANCE SWITCHOVER RESTART REPOSITORY_CHECK",
            WAIT: "AUTOMATIC_PLAN CHANGE_PLAN",
            GO: REST,
        },
    )
    """Holdfast has not taken the instance over from dcos-commons or Marathon yet."""


class _Cell(NamedTuple):
    """The response that one row defines for one pair of activities."""

    pair: tuple[str, str]
    """The name of the activity that wants to begin, and the name of the activity under way."""
    response: ActivityResponse
    """The response of the first activity to the second."""
    is_explicit: bool
    """Whether the row names the other activity. Otherwise the cell comes from REST."""


def build_table(rows: Mapping[str, ActivityRow]) -> dict[tuple[str, str], ActivityResponse]:
    """Return the response for each pair (activity that wants to begin, activity under way).

    An explicit cell takes precedence over one from REST. Raise ValueError for a faulty table.
    """
    askers = [name for name, row in rows.items() if row.responds is not None]
    lasting = [name for name, row in rows.items() if row.others_respond is not None]
    pairs = [(asker, other) for asker in askers for other in lasting if asker != other]
    explicit: dict[tuple[str, str], ActivityResponse] = {}
    defaults: dict[tuple[str, str], ActivityResponse] = {}
    for pair, response, is_explicit in _cells_of(rows):
        if is_explicit and (pair in explicit or pair not in pairs):
            raise ValueError(f"the cell {pair} does not exist, or has two answers")
        _, under_way = pair
        if response is CANCEL and not rows[under_way].cancellable:
            raise ValueError(f"{under_way} cannot be cancelled")
        if is_explicit:
            explicit[pair] = response
        else:
            defaults[pair] = response
    responses = defaults | explicit
    if empty_pairs := [pair for pair in pairs if pair not in responses]:
        raise ValueError(f"these cells are empty: {empty_pairs}")
    return {pair: responses[pair] for pair in pairs}


def _cells_of(rows: Mapping[str, ActivityRow]) -> Iterator[_Cell]:
    """Yield each cell that a row defines."""
    names_above: list[str] = []

    def expand(names: str) -> list[str]:
        return names_above if names == REST else names.split()

    for name, row in rows.items():
        for response, names in (row.responds or {}).items():
            for under_way in expand(names):
                yield _Cell((name, under_way), response, names != REST)
        for response, names in (row.others_respond or {}).items():
            for asker in expand(names):
                yield _Cell((asker, name), response, names != REST)
        names_above.append(name)


TABLE = build_table({activity.name: activity.value for activity in Activity})
"""The response by the names of the activity that wants to begin and of the activity under way."""

LASTING_ACTIVITIES = tuple(
    activity for activity in Activity if activity.value.others_respond is not None
)
"""The activities that can be under way. The others only check for these before they act."""

KEEPING_DOWN = tuple(activity for activity in Activity if activity.value.keeps_down)
"""The activities during which an instance is down on purpose."""

NEW_DATA_ACTIVITIES = tuple(activity for activity in Activity if activity.value.new_data)
"""The activities that give an instance new volumes without its former data."""

NEEDS_STEPS = tuple(
    activity.value.needs_steps for activity in Activity if activity.value.needs_steps
)
"""The tests for whether an activity is under way that needs the core to run frequently."""

CHECKED_BY_GATE = (Activity.SWITCHOVER, Activity.DRILL)
"""The activities that only hold up the stop of a serving instance.

Operations ignore these in their own checks, because `disruption/gate.py` checks them at the stop.
"""
