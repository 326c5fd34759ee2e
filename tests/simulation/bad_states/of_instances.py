"""Bad states of instances, their machines, checks and endpoints."""

from functools import partial

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.events import AgentsDeactivated
from holdfast_executor.contract.report import HEALTH
from tests.simulation.bad_states.of_scheduler import ENDPOINT
from tests.simulation.bad_states.state import Table
from tests.simulation.machine import CRASHES_AFTER
from tests.simulation.schedule import Planned

STATES = Table()

POLICY = {"replacement-failure-policy": {"permanent-failure-timeout-secs": 600}}
READINESS_CHECK = {"readiness-check": {"cmd": "test -f ready", "interval": 5, "timeout": 5}}
_TIMES = {"interval": 5, "grace-period": 0, "delay": 0, "timeout": 5}
HEALTH_CHECK = {"health-check": {"cmd": "true", "max-consecutive-failures": 99, **_TIMES}}
DISRUPTION_CHECK = {"disruption-check": {"url": "http://coordinator/"}}
WITH_ROLE = {"endpoints": {"primary": {**ENDPOINT, "role": {"url": "http://db.example/leader"}}}}


def _cut_off(stage, *names):
    agents = [stage.agent(name) for name in names]
    for agent in agents:
        agent.cut_off()
    return lambda: [agent.join(reset=True) for agent in agents]


@STATES.row(ConditionCode.AGENT_UNREACHABLE)
def a_machine_loses_its_network(stage):
    stage.install()
    return _cut_off(stage, "db-0")


@STATES.row(ConditionCode.TOO_MANY_DOWN)
def two_of_three_machines_lose_their_network(stage):
    stage.install()
    return _cut_off(stage, "db-0", "db-1")


@STATES.row(ConditionCode.DISASTER)
def a_policy_meets_two_lost_machines(stage):
    stage.install(pod={**POLICY, "min-serving-copies": 1})
    return _cut_off(stage, "db-0", "db-1")


@STATES.row(ConditionCode.DECISION_NEEDED)
def a_policy_meets_the_only_copy(stage):
    stage.install(pod={"replacement-failure-policy": {"permanent-failure-timeout-secs": 10}})
    return _cut_off(stage, "db-0")


@STATES.row(ConditionCode.INSTANCE_STALLED)
def no_machine_is_left_for_another_instance(stage):
    stage.install(pod={"allow-decommission": True})
    stage.update(pod={"allow-decommission": True, "count": 5})
    return partial(stage.update, pod={"allow-decommission": True, "count": 4})


@STATES.row(ConditionCode.INSTANCE_DOWN)
def a_server_does_not_end_when_it_is_killed(stage):
    stage.install()
    agent, task = stage.agent(), stage.task()
    stage.patch.setattr(agent, "kill", lambda task_id: None)
    stage.type("holdfast pod restart db-0")
    return lambda: agent.end_task(task, "TASK_KILLED")


@STATES.row(ConditionCode.INSTANCE_CRASHING, task_fails=True)
def a_server_crashes_after_each_start(stage):
    stage.install()
    stage.world.worn["db-0", "db-0-server"] = ""
    stage.agent().end_task(stage.task(), "TASK_FAILED")
    return stage.world.worn.clear


@STATES.row(ConditionCode.UPDATE_FAILING, task_fails=True)
def a_new_version_crashes(stage):
    stage.install()
    stage.update(pod={"min-ready-secs": 15}, task={"env": {CRASHES_AFTER: "3"}})
    return stage.update


@STATES.row(ConditionCode.TASK_FAILING, task_fails=True, slow=True)
def a_helper_crashes_after_each_start(stage):
    helper = {"goal": "RUNNING", "cmd": "run", "cpus": 0.1, "memory": 32, "essential": False}
    stage.install(tasks={"helper": helper})
    stage.world.worn["db-0", "db-0-helper"] = ""
    stage.agent().end_task(stage.task(task="helper"), "TASK_FAILED")
    return stage.world.worn.clear


@STATES.row(ConditionCode.INSTANCE_UNSTABLE, task_fails=True)
def a_server_crashes_every_few_minutes(stage, pause=700.0):
    stage.install(pod={"count": 1})
    for seconds in (pause, pause, 120.0):
        stage.agent().end_task(stage.task(), "TASK_FAILED")
        stage.wait(seconds)
    return lambda: stage.wait(1400.0)


@STATES.row(ConditionCode.PLACEMENT_VIOLATED)
def an_update_forbids_the_host_of_an_instance(stage):
    stage.install()
    stage.update(pod={"placement": f"hostname:UNIQUE,hostname:UNLIKE:{stage.agent().hostname}"})
    return lambda: stage.type("holdfast pod replace db-0 --yes-empty db-0")


@STATES.row(ConditionCode.MAINTENANCE_DECLINED)
def two_machines_are_to_be_serviced_together(stage):
    def plan(window):
        for name in ("db-0", "db-1"):
            stage.world.master.plan_maintenance(stage.agent(name).hostname, window)

    stage.install()
    plan(Planned(stage.world.clock.now + 1800.0, stage.world.clock.now + 2400.0))
    return lambda: plan(None)


def deactivate(stage):
    """Tell the scheduler so of the agent of db-0; return how that is taken back."""
    agent_id = stage.scheduler.view.pods["db-0"].reservation.agent_id
    stage.scheduler.post(AgentsDeactivated({agent_id: stage.scheduler.view.taken_at}))
    return lambda: stage.scheduler.post(AgentsDeactivated({}))


@STATES.row(ConditionCode.AGENT_DEACTIVATED)
def an_operator_of_mesos_deactivates_an_agent(stage):
    stage.install()
    return deactivate(stage)


def refusing(stage):
    """Install a service whose disruption check refuses; return how it is made to agree."""
    stage.install(pod=DISRUPTION_CHECK)
    coordinator = stage.world.coordinator
    coordinator.heal()
    coordinator.refusal = "a queue would lose its majority"
    return partial(setattr, coordinator, "refusal", "")


@STATES.row(ConditionCode.STOP_BLOCKED)
def the_service_cannot_do_without_a_machine_in_maintenance(stage):
    refusing(stage)
    host = stage.agent().hostname
    stage.type(f"holdfast maintenance start {host}")
    return lambda: stage.type(f"holdfast maintenance end {host}")


@STATES.row(ConditionCode.STOP_BLOCKED)
def the_service_refuses_each_restart_of_an_update(stage):
    agree = refusing(stage)
    stage.update(pod=DISRUPTION_CHECK, task={"cmd": "run again"})
    stage.wait(400.0)
    return agree


@STATES.row(ConditionCode.READINESS_LOST)
def a_standby_no_longer_replicates(stage):
    stage.install(task=READINESS_CHECK)
    stage.agent().lag(stage.task(), True)
    return lambda: stage.agent().lag(stage.task(), False)


@STATES.row(ConditionCode.HEALTH_CHECK_FAILING)
def a_health_check_fails_and_has_not_killed_yet(stage):
    stage.install(task=HEALTH_CHECK)
    stage.world.reports.failing["db-0-server", HEALTH] = "exit code 1"
    return stage.world.reports.failing.clear


@STATES.row(ConditionCode.SERVICE_WARNS)
def a_server_is_ready_and_cannot_archive_its_log(stage):
    stage.install(task=READINESS_CHECK)
    stage.world.reports.warnings[stage.task().id] = "the log is not archived. Check the repository"
    return stage.world.reports.warnings.clear


@STATES.row(ConditionCode.CHECKS_UNREPORTED)
def an_executor_with_checks_hangs(stage):
    stage.install(task=READINESS_CHECK)
    stage.world.reports.silent.add("db-0")
    stage.wait(300.0)
    return stage.world.reports.silent.clear


@STATES.row(ConditionCode.LEADER_DISPUTED)
def two_instances_say_that_they_lead(stage):
    stage.install(**WITH_ROLE)
    stage.roles["db-1"] = True
    return lambda: stage.roles.pop("db-1")


@STATES.row(ConditionCode.LEADER_MISSING)
def no_instance_leads(stage):
    stage.install(**WITH_ROLE)
    stage.roles.clear()
    return lambda: stage.roles.update({"db-0": True})


@STATES.row(ConditionCode.LEADER_UNKNOWN)
def nobody_asks_who_leads(stage):
    stage.install(**WITH_ROLE)
    stage.asks_leaders = False
    stage.restart()
    return lambda: setattr(stage, "asks_leaders", True)


@STATES.row(ConditionCode.ROLE_UNANSWERED)
def a_follower_hangs(stage):
    stage.install(**WITH_ROLE)
    stage.roles["db-2"] = None
    return lambda: stage.roles.pop("db-2")


@STATES.row(ConditionCode.ON_CHANGE_FAILS)
def the_load_balancer_is_not_told(stage):
    down = stage.folder / "down"
    stage.install(endpoints={"all": {**ENDPOINT, "on-change": f"test ! -e {down}"}})
    down.touch()
    stage.type("holdfast pod restart db-0")
    return down.unlink
