"""The table of which operations may meet.

A new operation is one more row at the end of `Activity`; the others need no change. Its own code
uses `activity.py`: it asks `obstacle` before it begins, and calls `announce` unless it has a sign.
To stop an instance, it names its row in the `StopRequest` for the gate.

One rule stands above the cells: a repair never waits behind what it repairs. While an instance
fails, a row that `repairs` passes each row that `gives_way`.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum

from holdfast.core.instances import activity_signs as signs
from holdfast.core.instances.activity_signs import Records
from holdfast.core.instances.ownership import is_adopting
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod


class Answer(Enum):
    """What an operation does about another one that is under way."""

    GO = "goes on"
    WAIT = "waits"  # a command that cannot wait is refused
    REFUSE = "is refused"  # work that was accepted earlier waits
    AVOID = "avoids"  # it takes another instance, if there is one
    CANCEL = "cancels"


GO, WAIT, REFUSE, AVOID, CANCEL = Answer

REST = "*"
"""In a cell, all rows further up for which no row has another answer."""

GO_ON = {GO: REST}
_PLANNED = {WAIT: "MAINTENANCE MOVE_STOP SWITCHOVER DRILL", GO: REST}


@dataclass(frozen=True, eq=False)
class Row:
    """One operation, or one stage of it. The manual calls it by its `title`.

    `does` is what it does about the others; without it, it never asks. `others` is what they do
    about it; without it, it is never under way. Both list names of rows, with spaces between.
    `sign` finds it in the records; without one, it is under way where it was announced.
    With `keeps_down` its instance counts as down on purpose. With `new_data` the instance has left
    its data for other data. It is `cancellable` if it asks `cancelled_by`.
    With `repairs` it may be what a failing instance needs. With `gives_way` it may be unable to end
    while an instance fails, and no data is lost if a repair passes it.
    `needs_steps` tells whether it is under way anywhere, so that the service is not quiet. It must
    not loop over the instances. An operation that is announced needs none.
    """

    title: str
    sign: Callable[[Records, Pod], str] | None = None
    does: Mapping[Answer, str] | None = None
    others: Mapping[Answer, str] | None = None
    keeps_down: bool = False
    new_data: bool = False
    cancellable: bool = False
    repairs: bool = False
    gives_way: bool = False
    needs_steps: Callable[[Ledger], bool] | None = None


class Activity(Enum):
    """The table. Of several obstacles, operators are told the one that is furthest up."""

    DECOMMISSION = Row(
        "decommission",
        signs.decommission,
        does={CANCEL: "MOVE"},
        others={},
        gives_way=True,
        needs_steps=signs.any_decommission,
    )
    LAST_STEPS = Row(
        "task of the plan `decommission`",
        signs.last_steps,
        does={WAIT: "RESTORE REPLACE PREPARATION CLEANUP", GO: REST},
        others=GO_ON,
    )
    RESTORE = Row(
        "restore",
        signs.restore,
        does={REFUSE: "SWITCHOVER DRILL", CANCEL: "MOVE", GO: REST},
        others=GO_ON,
        new_data=True,
        repairs=True,
        gives_way=True,
    )
    REPLACE = Row(
        "replacement",
        signs.replace,
        does={REFUSE: "SWITCHOVER DRILL", CANCEL: "MOVE", GO: REST},
        others=GO_ON,
        new_data=True,
        repairs=True,
    )
    BACKUP = Row(
        "backup",
        signs.backup,
        does={REFUSE: "RESTORE REPLACE PAUSE", GO: REST},
        others=GO_ON,
        needs_steps=signs.any_backup_turn,
    )
    BACKUP_STOP = Row(
        "stop for a backup",
        signs.backup_stop,
        does={WAIT: "JOB SWITCHOVER DRILL", GO: REST},
        others=GO_ON,
        keeps_down=True,
    )
    STOP = Row("any stop", signs.stop, others=GO_ON)
    JOB = Row("one-off task", signs.job, others=GO_ON, gives_way=True)
    PREPARATION = Row("one-off task of a deployment", signs.preparation, others=GO_ON)
    MANUAL_JOB = Row("one-off task of a plan without triggers", signs.manual_job, others=GO_ON)
    PAUSE = Row(
        "pause", signs.pause, does={REFUSE: "SWITCHOVER", GO: REST}, others=GO_ON, keeps_down=True
    )
    MAINTENANCE = Row(
        "maintenance",
        signs.maintenance,
        does={WAIT: "SWITCHOVER DRILL", GO: REST},
        others=GO_ON,
        keeps_down=True,
    )
    OWED_RESTART = Row(
        "restart for `after-replace`",
        signs.owed_restart,
        does=_PLANNED,
        others=GO_ON,
        gives_way=True,
    )
    RESIZE = Row(
        "restart for a resize",
        signs.resize,
        does={
            WAIT: "LAST_STEPS JOB PREPARATION MANUAL_JOB MAINTENANCE MOVE_STOP SWITCHOVER DRILL",
            GO: REST,
        },
        others=GO_ON,
        repairs=True,
    )
    MOVE_STOP = Row("stop for a move", signs.move_stop, others=GO_ON, keeps_down=True)
    MOVE = Row(
        "move",
        signs.move,
        does={
            REFUSE: "DECOMMISSION RESTORE REPLACE",
            WAIT: "BACKUP_STOP STOP JOB SWITCHOVER DRILL",
            GO: REST,
        },
        others=GO_ON,
        cancellable=True,
        needs_steps=signs.any_move,
    )
    RENEWAL = Row(
        "renewal of a certificate",
        does={WAIT: "STOP JOB PAUSE UPDATE SWITCHOVER DRILL", GO: REST},
        others=GO_ON,
    )
    UPDATE = Row(
        "update",
        signs.update,
        does=_PLANNED,
        others=GO_ON,
        repairs=True,
        gives_way=True,
        needs_steps=signs.any_update,
    )
    SWITCHOVER = Row(
        "switchover",
        signs.switchover,
        does={
            REFUSE: "STOP PAUSE MAINTENANCE",
            AVOID: "OWED_RESTART RESIZE MOVE RENEWAL UPDATE",
            GO: REST,
        },
        others=GO_ON,
        gives_way=True,
    )
    DRILL = Row("drill", does={GO: "RENEWAL", REFUSE: REST}, others=GO_ON)
    FILLED = Row("volume filled by a drill", others=GO_ON)
    CLEANUP = Row("task of an `after-growth` plan", others=GO_ON)
    DRILL_END = Row("end of a drill", does={WAIT: "RESTORE REPLACE OWED_RESTART RESIZE", GO: REST})
    URGENT_RENEWAL = Row(
        "urgent renewal", does={WAIT: "STOP PAUSE UPDATE SWITCHOVER DRILL", GO: REST}
    )
    RESTART = Row("`pod restart`", does={REFUSE: "SWITCHOVER DRILL", GO: REST}, repairs=True)
    PLAN_STOP = Row("stop by a plan of svc.yml", does=_PLANNED)
    AUTOMATIC_PLAN = Row(
        "automatic plan", does={WAIT: "DECOMMISSION LAST_STEPS RESTORE UPDATE", GO: REST}
    )
    GROWTH_RUN = Row(
        "`plan start` of an `after-growth` plan", does={WAIT: "LAST_STEPS RESTORE", GO: REST}
    )
    CHANGE_PLAN = Row(
        "plan with only `after-change` that stops no server",
        does={WAIT: "DECOMMISSION RESTORE UPDATE", GO: REST},
        repairs=True,
    )
    GROWTH_RULE = Row(
        "automatic growth", does={WAIT: "OWED_RESTART RESIZE DRILL FILLED", GO: REST}, repairs=True
    )
    REPOSITORY_CHECK = Row(
        "check before a backup or restore",
        does={REFUSE: "DECOMMISSION RESTORE REPLACE PAUSE MAINTENANCE", GO: REST},
    )
    ADOPTION = Row(
        "unfinished adoption",
        signs.adoption,
        does={WAIT: "BACKUP BACKUP_STOP JOB MAINTENANCE SWITCHOVER", GO: REST},
        others={
            REFUSE: "DECOMMISSION RESTORE REPLACE RESIZE MOVE DRILL",
            WAIT: "GROWTH_RULE",
            GO: REST,
        },
        needs_steps=is_adopting,
    )
    OLD_SCHEDULER = Row(
        "instance that is not adopted",
        signs.old_scheduler,
        others={
            REFUSE: "BACKUP PAUSE MAINTENANCE SWITCHOVER RESTART REPOSITORY_CHECK",
            WAIT: "AUTOMATIC_PLAN CHANGE_PLAN",
            GO: REST,
        },
    )


def cells(rows: Mapping[str, Row]) -> dict[tuple[str, str], Answer]:
    """Return the answers by who asks and what is under way. Raise ValueError for a faulty table."""
    asking = [name for name, row in rows.items() if row.does is not None]
    lasting = [name for name, row in rows.items() if row.others is not None]
    pairs = [(one, other) for one in asking for other in lasting if one != other]
    named: dict[tuple[str, str], Answer] = {}
    rest: dict[tuple[str, str], Answer] = {}
    for pair, answer, is_named in _entries(rows):
        if is_named and (pair in named or pair not in pairs):
            raise ValueError(f"the cell {pair} does not exist, or has two answers")
        if answer is CANCEL and not rows[pair[1]].cancellable:
            raise ValueError(f"{pair[1]} cannot be cancelled")
        (named if is_named else rest)[pair] = answer
    found = rest | named
    if empty := [pair for pair in pairs if pair not in found]:
        raise ValueError(f"these cells are empty: {empty}")
    return {pair: found[pair] for pair in pairs}


def _entries(rows: Mapping[str, Row]) -> Iterator[tuple[tuple[str, str], Answer, bool]]:
    """Yield each pair that a row speaks of, with its answer, and whether the row names it."""
    above: list[str] = []
    for name, row in rows.items():
        for asks, answers in ((True, row.does), (False, row.others)):
            for answer, names in (answers or {}).items():
                for other in above if names == REST else names.split():
                    yield (name, other) if asks else (other, name), answer, names != REST
        above.append(name)


TABLE = cells({each.name: each.value for each in Activity})
LASTING = tuple(each for each in Activity if each.value.others is not None)
KEEPING_DOWN = tuple(each for each in Activity if each.value.keeps_down)
NEW_DATA = tuple(each for each in Activity if each.value.new_data)
NEEDS_STEPS = tuple(each.value.needs_steps for each in Activity if each.value.needs_steps)
OF_PEERS = (Activity.SWITCHOVER, Activity.DRILL)
"""These hold up only the stop of an instance that serves, so they are left to the gate."""
