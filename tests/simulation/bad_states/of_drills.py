"""The bad states of failure drills."""

from dataclasses import replace

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.records.drills import BY_SCHEDULE, DRILL_RUN_CODEC, DRILLS_FOLDER
from holdfast.service.hosted import record_path
from holdfast.state.store import encode
from tests.simulation.bad_states.stage import NAME
from tests.simulation.bad_states.state import Table
from tests.unit.core.drills.made_up import ran

STATES = Table()

PROBED = {"probe": {"write": "write", "read": "read"}}


def has_run(stage, result):
    """A former scheduler has stored a run. simulation/parts/drills has how it comes to that."""
    run = replace(ran(1, result=result, began=stage.scheduler.view.taken_at), by=BY_SCHEDULE)
    stage.world.records.raw[record_path(NAME, DRILLS_FOLDER + run.id)] = encode(
        DRILL_RUN_CODEC.to_json(run)
    )
    stage.restart()


@STATES.row(ConditionCode.DRILL_FAILED)
def a_drill_finds_two_copies_in_one_zone(stage):
    rules = '[["hostname", "UNIQUE"], ["hostname", "LIKE", "host-[124]"]]'
    stage.install(pod={"placement": rules}, drills=PROBED)
    stage.type("holdfast drill run take-zone-out --really --detach")
    return lambda: stage.type("holdfast drill dismiss")


@STATES.row(ConditionCode.DRILL_LOST_WRITES)
def a_drill_has_lost_writes(stage):
    stage.install(drills=PROBED)
    has_run(stage, "lost")
    return lambda: stage.type("holdfast drill dismiss kill-task")


@STATES.row(ConditionCode.DRILL_NOT_UNDONE)
def the_undo_of_a_drill_has_failed(stage):
    stage.install(drills=PROBED)
    has_run(stage, "stuck")
    return lambda: stage.type("holdfast drill dismiss")


@STATES.row(ConditionCode.DRILL_LATE)
def no_scheduled_drill_has_run_for_a_week(stage):
    stage.install(drills={**PROBED, "schedule": {"every": "1d"}})
    stage.ahead = 9 * 86400.0
    has_run(stage, "passed")
    return lambda: stage.update(drills=PROBED)
