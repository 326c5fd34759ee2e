"""Bad states of moves."""

from functools import partial

from holdfast.core.conditions.codes import ConditionCode
from tests.simulation.bad_states.stage import definition
from tests.simulation.bad_states.state import OWN_COMMAND, Table
from tests.simulation.parts.moves.part import Moves
from tests.simulation.parts.moves.transfer import Moment

STATES = Table()


def install(stage, **keys):
    """Install a service on five agents that can copy."""
    stage.begin(definition(**keys), 5, Moves())
    stage.until(lambda: not stage.codes())


def host_of(stage, name="db-0"):
    return stage.scheduler.view.pods[name].reservation.hostname


def crash_on_target(stage):
    """Have the next instance that has switched crash at each start. Return what ends that."""
    crashing = []

    def crash():
        for name in crashing:
            agent, known = stage.agent(name), stage.scheduler.view.pods[name].task("server")
            if known.id in agent.tasks and agent.tasks[known.id].alive:
                agent.end_task(agent.tasks[known.id], "TASK_FAILED", "exited with status 1: no")
            stage.world.clock.after(0.2, crash)

    def begin(reached):
        crashing.append(reached.instance)
        stage.world.clock.after(0.2, crash)

    stage.world.when(Moment.SWITCHED, begin)
    return crashing.clear


@STATES.row(ConditionCode.MOVE_FAILED, slow=True)
def an_agent_has_no_rsync(stage):
    install(stage)
    agent = stage.agent()
    agent.lacks_rsync = True
    stage.world.order("pod move", "db-0")
    stage.until(lambda: ConditionCode.MOVE_FAILED in stage.codes())
    agent.lacks_rsync = False
    return OWN_COMMAND


@STATES.row(ConditionCode.MOVE_BLOCKED)
def no_machine_is_left_for_an_evacuation(stage):
    install(stage, pod={"count": 5})
    host = host_of(stage)
    stage.world.order("maintenance start --move", host)
    stage.wait(300.0)
    return partial(stage.type, f"holdfast maintenance end {host}")


@STATES.row(ConditionCode.MOVE_NOT_STARTED, task_fails=True)
def a_server_crashes_on_its_new_agent(stage):
    install(stage, task={"readiness-check": {"cmd": "test -f ready", "interval": 5, "timeout": 5}})
    mend = crash_on_target(stage)
    stage.world.order("pod move", "db-0")
    return mend
