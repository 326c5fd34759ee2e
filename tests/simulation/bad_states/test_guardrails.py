"""What an operator sees and types when the policy's rules on copies, backups and disks apply."""

import pytest

from holdfast.api.routes import hosts
from holdfast.compliance.evidence import of_data
from holdfast.compliance.findings import Status
from holdfast.core.conditions import guardrails
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.guardrails import running_breaches
from holdfast.core.updates.existing import existing_service
from holdfast.mesos.machines import AgentState, Machine
from holdfast.mesos.messages import Offer
from tests.simulation.bad_states.of_policy import in_force
from tests.simulation.bad_states.stage import definition
from tests.simulation.parts.backups.services import Kind, Settings
from tests.simulation.parts.moves.part import Moves

ANYWHERE = {"placement": ""}


def broken(stage):
    found = (each for each in stage.conditions() if each.code is ConditionCode.GUARDRAIL_BROKEN)
    return {each.subject.name: each for each in found}


def places(stage, field):
    pods = stage.scheduler.view.pods.values()
    return [getattr(pod.reservation, field) for pod in pods if pod.reservation]


def refused(operator, line):
    result = operator.run(line)
    assert result.exit_code, result.output
    return " ".join(result.output.split())


def test_instances_wait_for_another_zone_although_svc_yml_has_no_rule(stage):
    stage.begin(definition(pod=ANYWHERE), 4)
    others = [agent for agent in stage.world.agents if agent.zone != "zone-1"]
    for agent in others:
        agent.power_off()
    in_force(stage, {"min-zones": 2, "min-copies": 3})
    stage.wait(120.0)
    assert places(stage, "zone") == ["zone-1"]
    assert "guardrail min-zones" in str(stage.scheduler.view.explanations["db-1"].agents)
    others[0].power_on(new_id=False)
    stage.until(lambda: len(places(stage, "zone")) == 3)
    assert (len(set(places(stage, "zone"))), len(set(places(stage, "hostname")))) == (2, 3)


def test_instances_that_share_a_zone_keep_running_and_get_a_move_named(stage):
    stage.install(pod={"count": 2, "placement": "@zone:IS:zone-1"})
    tasks = {stage.task(name).id for name in ("db-0", "db-1")}
    in_force(stage, {"min-zones": 2})
    stage.wait(60.0)
    assert broken(stage)["min-zones"].command == "holdfast pod move db-1"
    assert {stage.task(name).id for name in ("db-0", "db-1")} == tasks


def test_a_plain_volume_restarts_but_gets_no_successor(stage, operator):
    stage.install(pod={"count": 1})
    in_force(stage, {"encryption-at-rest": "required"})
    host, before = stage.agent().hostname, stage.task().id
    assert broken(stage)["encryption-at-rest"].command == f"holdfast pod move db-0 --to {host}"
    for line in ("pod replace db-0 --yes-empty db-0 --force", f"pod move db-0 --to {host} --force"):
        assert "Add `encryption: true`" in refused(operator, f"holdfast {line}")
    assert stage.task().id == before
    stage.type("holdfast pod restart db-0")
    stage.until(lambda: set(stage.codes()) == {ConditionCode.GUARDRAIL_BROKEN})
    assert (stage.task().id != before, stage.agent().hostname) == (True, host)


def test_a_reservation_without_data_is_left_when_its_region_is_forbidden(stage):
    stage.begin(definition(pod={"count": 1}), 4)
    master = stage.world.master
    launch = master._launch

    def refuse(known, infos, left):
        return launch(known, [{**info, "agent_id": {"value": "other"}} for info in infos], left)

    master._launch = refuse
    stage.until(lambda: places(stage, "hostname"))
    in_force(stage, {"regions": ["there"]})
    master._launch = launch
    stage.wait(150.0)
    assert not any("TASK_RUNNING" in line for line in stage.world.trace)
    assert any("db-0 leaves host-" in line for line in stage.world.trace)
    assert not places(stage, "hostname")


def test_volumes_grow_up_to_the_limit(stage, operator):
    stage.install()
    in_force(stage, {}, limits={"sim": {"disk": 400}})
    assert "asks for 402 MB of disk" in refused(operator, "holdfast volumes grow db 134")
    stage.type("holdfast volumes grow db-0 200")
    assert "(guardrail limit-disk)" in refused(operator, "holdfast volumes grow db-1 101")
    in_force(stage, {}, limits={"sim": {"disk": 350}})
    assert "asks for 400 MB" in broken(stage)["limit-disk"].text


@pytest.mark.parametrize(("size", "disk"), [(30, 330), (100, 400)])
def test_an_update_counts_the_disk_that_volumes_really_have(stage, size, disk):
    """They keep their size when svc.yml asks for less."""
    stage.install()
    in_force(stage, {}, limits={"sim": {"disk": 320}})
    volume = {"path": "data", "type": "ROOT", "size": size}
    more = definition(pod={"count": 4}, task={"volume": volume})
    view = stage.scheduler.view
    (problem,) = existing_service(view).refusals(more, policy=view.admission_policy)
    assert f"asks for {disk} MB of disk" in problem.message
    stage.update(task={"volume": volume})
    in_force(stage, {}, limits={"sim": {"disk": 250}})
    assert "asks for 300 MB" in broken(stage)["limit-disk"].text


def test_instances_count_as_they_were_launched_until_the_update_reaches_them(stage):
    stage.install()
    stage.update(task={"memory": 64})
    stage.type("holdfast update pause")
    in_force(stage, {}, limits={"sim": {"memory": 200}})
    assert "MB of memory until its update has ended" in broken(stage)["limit-memory"].text
    stage.type("holdfast update resume")
    stage.until(lambda: not broken(stage))


def test_an_agent_that_is_away_or_back_without_its_disk_proves_no_copy(stage):
    def copies():
        (found,) = (each for each in of_data(stage.scheduler.view) if each.rule == "min-copies")
        return found.status

    stage.install()
    in_force(stage, {"min-copies": 3})
    assert copies() is Status.PASS
    agent = stage.agent()
    agent.power_off()
    stage.until(lambda: ConditionCode.AGENT_UNREACHABLE in stage.codes())
    assert copies() is Status.UNKNOWN
    agent.wipe()
    agent.power_on(new_id=True)
    stage.wait(60.0)
    assert copies() is Status.UNKNOWN


@pytest.mark.slow
def test_a_backup_that_is_too_old_is_named_until_there_is_a_new_one(stage):
    stage.install_with_backups(Settings(Kind.SINGLE, 1, 1, "", "*/2 * * * *"))
    in_force(stage, {"max-backup-age": "3m"})
    assert not broken(stage)
    stage.type("holdfast plan pause backup-data")
    stage.until(lambda: broken(stage))
    assert broken(stage)["max-backup-age"].command == "holdfast backup now data"
    stage.type("holdfast plan resume backup-data")
    stage.until(lambda: not broken(stage))


def test_a_retired_volume_is_judged_by_the_region_that_its_agent_comes_back_in(stage, operator):
    stage.install(pod={"count": 1})
    in_force(stage, {"regions": ["here"]})
    agent, volume = stage.agent(), stage.volume()
    stage.type(f"holdfast maintenance start {agent.hostname}")
    stage.type("holdfast pod replace db-0 --yes-empty db-0 --force")
    stage.until(lambda: places(stage, "hostname") not in ([], [agent.hostname]))
    stage.type(f"holdfast maintenance end {agent.hostname}")
    agent.power_off()
    agent.region = "there"
    agent.power_on(new_id=True)
    stage.wait(20.0)
    assert "in region there" in refused(operator, f"holdfast volumes restore {volume} --force")
    stage.until(lambda: broken(stage))
    assert volume in broken(stage)["regions"].text
    assert "LAST COPY" in operator.run(broken(stage)["regions"].command).output


def test_an_agent_that_gets_a_region_mends_the_instance_that_runs_there(stage):
    stage.begin(definition(pod={"count": 1}), 1)
    (agent,) = stage.world.agents
    agent.region, stage.world.judge.placement.target = None, None
    stage.until(lambda: not stage.codes())
    in_force(stage, {"regions": ["here"]})
    assert "the agent has no region" in broken(stage)["regions"].text
    task, agent.region = stage.task().id, "here"
    stage.restart()
    stage.until(lambda: not stage.codes())
    assert stage.task().id == task


def test_a_lower_count_must_leave_enough_agents(stage):
    elastic = {"placement": "", "allow-decommission": True}
    stage.begin(definition(pod=elastic | {"count": 2}), 2)
    late = stage.world.agents[1]
    late.power_off()
    stage.until(lambda: not stage.codes())
    late.power_on(new_id=False)
    stage.wait(20.0)
    stage.world.order_update(definition(pod=elastic))
    stage.until(lambda: len(set(places(stage, "hostname"))) == 2)
    in_force(stage, {"min-copies": 2})
    answer = stage.world.order_update(definition(pod=elastic | {"count": 2}))
    stage.until(answer.done)
    assert "the instances that stay have 1" in answer.result().body["message"]
    assert stage.scheduler.view.service.pod("db").count == 3


def test_a_volume_that_is_being_destroyed_is_no_breach_but_unknown(stage):
    stage.install(pod={"count": 1})
    agent, volume = stage.agent(), stage.volume()
    stage.type("holdfast pod replace db-0 --yes-empty db-0")
    stage.until(lambda: places(stage, "hostname") and stage.volume() != volume)
    in_force(stage, {"regions": ["there"]})
    assert volume in broken(stage)["regions"].text
    agent.cut_off()
    stage.type(f"holdfast volumes destroy {volume} --yes-destroy {volume}")
    assert volume not in broken(stage)["regions"].text
    assert [e.unknown for e in running_breaches(stage.scheduler.view) if e.what == volume] == [True]


def test_without_a_policy_no_rule_is_evaluated(stage):
    stage.install()
    stage.patch.setattr(guardrails, "running_breaches", None)
    assert list(guardrails.of_guardrails(stage.scheduler.view)) == []


def with_the_agents_of_the_master(stage):
    async def ask_for_machines(context):
        agents = stage.world.agents
        offers = (Offer("", a.id, a.hostname, "", "", a.region, a.zone, {}, ()) for a in agents)
        return [Machine(AgentState.ACTIVE, each) for each in offers], None

    stage.patch.setattr(hosts, "ask_for_machines", ask_for_machines)


@pytest.mark.parametrize("rules", [{"regions": ["here"]}, {"min-zones": 2}])
def test_no_move_to_a_forbidden_host_is_begun_or_proposed(stage, operator, rules):
    stage.begin(definition(pod={"count": 2, "placement": "@zone:UNIQUE"}), 5, Moves())
    stage.until(lambda: not stage.codes())
    peer, (rule,) = stage.agent("db-1"), rules
    other = next(a for a in stage.world.agents if a.zone == peer.zone and a is not peer)
    if rule == "regions":
        other.region = "there"
    stage.world.order("pod move", "db-0", to=other.hostname)
    stage.until(lambda: ConditionCode.MOVE_FAILED in stage.codes())
    assert stage.conditions()[0].command == f"holdfast pod move db-0 --to {other.hostname}"
    in_force(stage, rules)
    assert stage.conditions()[0].command == "holdfast pod move db-0"
    with_the_agents_of_the_master(stage)
    failed = stage.scheduler.view.moves["db-0"]
    told = refused(operator, f"holdfast pod move db-0 --to {other.hostname} --force")
    assert f"cannot move to {other.hostname}" in told
    assert f"guardrail {rule}" in told
    assert stage.scheduler.view.moves["db-0"] == failed


def test_a_plain_volume_outside_its_regions_is_not_to_be_encrypted_in_place(stage):
    stage.install(pod={"count": 1})
    in_force(stage, {"encryption-at-rest": "required", "regions": ["there"]})
    assert broken(stage)["encryption-at-rest"].command == "holdfast pod move db-0"


def test_the_test_of_a_backup_with_a_stricter_class_is_refused_at_once(stage):
    stage.install_with_backups(Settings(Kind.SINGLE, 1, 1, "", "0 0 * * *"))
    in_force(stage, {}, classes={"personal": {}, "secret": {"regions": ["vault"]}})

    def answer(*classes):
        fields = {"backup": "data", "snapshot": "0123abcd", "classes": classes}
        told = stage.world.order("backup verify", "db-0", **fields)
        stage.until(told.done)
        return told.result().body["message"]

    assert "has the class secret, and class personal is weaker" in answer("secret")
    assert "on trial" in answer("personal")
