"""Each volume goes to the instance that Mesos shows to have it. Without evidence it is refused."""

import json
from dataclasses import replace

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.instances.replace import begin_restore
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import BackupSource, Pod, Retired
from holdfast.rebuild import present
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild
from holdfast.rebuild.pod import FOUND
from holdfast_executor.contract.causes import NOT_STARTED, Causes
from holdfast_executor.contract.stamp import Mismatch
from tests.sampling import sample
from tests.unit.rebuild.watched import SVC_YML, deployed, read, rebuilt

ALONE = SVC_YML.replace("count: 2", "count: 1")
TWO_VOLUMES = ALONE.replace(
    "    resource-sets:", "    volume: {path: logs, type: ROOT, size: 10}\n    resource-sets:"
)


def goes_on_with(world, spec, volumes, **choices):
    """After the rebuild, and after a restart of every instance, these are the volumes."""
    lines = rebuilt(world, spec, **choices)
    assert world.volume_ids() == volumes
    world.settle(after=10)
    assert world.killed == []
    world.order(CommandVerb.PLAN_CONTINUE, "deploy")
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    for name in world.core.ledger.pods:
        assert world.order(CommandVerb.POD_RESTART, name, force=True) == 200
        world.settle(after=10)
        executor = world.agent_of(f"{name}-server").executors()[world.executor(f"{name}-server")]
        held = {r["disk"]["persistence"]["id"] for r in executor["resources"] if "disk" in r}
        assert held == volumes[name]
        assert all(world.order(CommandVerb.VOLUMES_DESTROY, id_) == 409 for id_ in held)
    assert world.volume_ids() == volumes
    return lines


def refused(spec, state, why, **choices):
    with pytest.raises(CannotRebuild, match=why) as raised:
        rebuild(spec, parse_cluster(state), 0.0, Choices(**choices))
    return str(raised.value)


# -- what release 0.1.0 made ----------------------------------------------------------------------


@pytest.mark.parametrize("forgotten", [False, True])
@pytest.mark.parametrize("stopped", [False, True])
@pytest.mark.parametrize("replaced", sample(["never", "by 0.1.0", "by a later release"]))
def test_volumes_without_the_label_stay_with_their_instances(spec, replaced, stopped, forgotten):
    world = deployed(spec)
    if replaced == "by a later release":
        world.as_of_0_1_0()
    if replaced != "never":
        world.order(CommandVerb.MAINTENANCE_START, world.pod("db-0").reservation.hostname)
        world.replace("db-0")
    if replaced != "by a later release":
        world.as_of_0_1_0()
    volumes = world.volume_ids()
    assert len(volumes["retired"]) == (replaced != "never")
    if stopped:
        world.stop("db-0")
        world.stop("db-1")
    if forgotten:
        world.ended.clear()
    goes_on_with(world, spec, volumes)


@pytest.mark.parametrize("text", [ALONE, TWO_VOLUMES])
def test_on_one_agent_the_executor_tells_the_new_volumes_from_the_old(tmp_path, text):
    spec = read(tmp_path, text)
    world = deployed(spec, agents=1)
    world.replace("db-0")
    world.as_of_0_1_0()
    volumes = world.volume_ids()
    goes_on_with(world, spec, volumes)
    (left,) = world.core.ledger.retired.values()
    back = min(volumes["retired"])
    world.step(od.RestoreVolume(back, force=True, id="c"))
    world.settle(rounds=30)
    assert world.volume_ids()["db-0"] == {volume.id for volume in left.reservation.volumes}
    assert "db-0-server" in world.running()


@pytest.mark.parametrize("text", [ALONE, TWO_VOLUMES])
@pytest.mark.parametrize("wanted", ["db-0", "retired"])
def test_without_an_executor_the_operator_tells_them_apart(tmp_path, text, wanted):
    spec = read(tmp_path, text)
    world = deployed(spec, agents=1)
    world.replace("db-0")
    world.as_of_0_1_0()
    world.stop("db-0")
    volumes = world.volume_ids()
    both = volumes["db-0"] | volumes["retired"]
    why = refused(spec, world.state(), "does not tell which volume `data`")
    assert all(f"--rebuild-use {id_}" in why for id_ in both)
    refused(spec, world.state(), "never used together", used=both)
    if text == TWO_VOLUMES:
        refused(spec, world.state(), "does not tell which", used=[min(volumes[wanted])])
    expected = {"db-0": volumes[wanted], "retired": both - volumes[wanted]}
    goes_on_with(world, spec, expected, used=volumes[wanted])


def test_a_label_tells_a_later_volume_from_one_of_0_1_0_beside_it(tmp_path):
    spec = read(tmp_path, ALONE)
    world = deployed(spec, agents=1)
    world.as_of_0_1_0()
    world.replace("db-0")
    world.stop("db-0")
    goes_on_with(world, spec, world.volume_ids())


@pytest.mark.parametrize("stopped", [False, True])
def test_a_volume_that_a_later_release_added_joins_those_of_0_1_0(tmp_path, stopped):
    world = deployed(read(tmp_path, ALONE), agents=1)
    world.as_of_0_1_0()
    world.start(spec := read(tmp_path, TWO_VOLUMES))
    world.settle(rounds=30)
    volumes = world.volume_ids()
    assert len(volumes["db-0"]) == 2
    if stopped:
        world.stop("db-0")
    goes_on_with(world, spec, volumes)


def test_a_missing_label_is_not_taken_for_another_definition(spec, tmp_path):
    world = deployed(spec)
    world.as_of_0_1_0()
    rebuilt(world, spec)
    world.settle(after=60)
    assert (world.launched, world.status()) == ([], PlanStatus.COMPLETE)
    lines = rebuilt(world, read(tmp_path, SVC_YML.replace("min-ready-secs: 0", "")))
    assert any(
        "does not tell whether this svc.yml has launched db-0, db-1" in line for line in lines
    )
    world.settle(after=60)
    assert world.launched == []


# -- volumes in use -------------------------------------------------------------------------------


def test_a_volume_in_use_that_would_be_retired_is_refused(spec, monkeypatch):
    """Whatever the mistake is that would give it to nobody."""
    world = deployed(spec)
    world.as_of_0_1_0()
    monkeypatch.setattr(present.Holding, "with_volumes", lambda self, others: self)
    monkeypatch.setattr(present.Evidence, "_refuse_lacking", lambda self, chosen: None)
    refused(spec, world.state(), f"holds volume {world.volumes('db-0')[0].id}, which the records")


def test_a_volume_in_use_that_is_labelled_for_another_instance_is_refused(spec):
    world = deployed(spec)
    state = world.state()
    stranger = next(r for r in world.agent_of("db-1-server").reserved.values() if "disk" in r)
    state["get_executors"]["executors"][0]["executor_info"]["resources"].append(stranger)
    refused(spec, state, "which the records would not give to it")


@pytest.mark.parametrize("hidden", [["tasks"], ["executors"], ["tasks", "executors"]])
def test_what_the_principal_may_not_see_is_not_taken_for_stopped(spec, hidden):
    state = deployed(spec).state()
    for kind in hidden:
        state[f"get_{kind}"] = {}
    refused(spec, state, "ACLs view_tasks and view_executors")


# -- an instance that was replaced while its agent was away ---------------------------------------


def moved(spec):
    """Returns the cluster, the agent and the volume that db-0 has left, and its present volume."""
    world = deployed(spec)
    former, (old,) = world.agent_of("db-0-server"), world.volumes("db-0")
    world.lose(former.number)
    world.replace("db-0")
    return world, former, old.id, world.volumes("db-0")[0].id


def test_its_unreachable_predecessor_is_given_up(spec):
    world, former, _, new = moved(spec)
    rebuilt(world, spec)
    assert world.volume_ids()["db-0"] == {new}
    assert set(former.tasks) <= set(world.core.ledger.given_up)


def test_while_both_run_it_is_refused(spec):
    world, former, _, new = moved(spec)
    former.reachable = True
    refused(spec, world.state(), "db-0 runs 2 times", used=[new])


def test_the_later_launch_counts_and_not_the_later_end(spec):
    world, former, old, new = moved(spec)
    world.stop("db-0")
    former.reachable = True
    world.now += 100
    world.stop("db-0")
    rebuilt(world, spec)
    assert (world.volume_ids()["db-0"], world.volume_ids()["retired"]) == ({new}, {old})


def test_a_launch_that_a_stamp_has_refused_is_not_the_later_one(spec):
    """A scheduler with outdated records has tried to start the instance on its former volume."""
    world, former, old, new = moved(spec)
    world.stop("db-0")
    known = len(world.ended)
    former.reachable = True
    world.stop("db-0")
    world.now += 100
    refusal = Causes((NOT_STARTED,), mismatches=(Mismatch(old, None, True).encode(),))
    for task in world.ended[known:]:
        status = {**task["statuses"][-1], "timestamp": world.now, "labels": refusal.labels()}
        task["statuses"] = [status]
    rebuilt(world, spec)
    assert (world.volume_ids()["db-0"], world.volume_ids()["retired"]) == ({new}, {old})


@pytest.mark.parametrize(
    "states",
    [["TASK_STARTING"], ["TASK_FAILED"], ["TASK_STARTING", "TASK_FAILED"]],
    ids=["no scheduler has received its end", "the fetch failed", "the executor died"],
)
def test_a_launch_that_never_ran_decides_nothing(spec, states):
    """A stamp may have refused it, or would have."""
    world, former, _, _ = moved(spec)
    world.stop("db-0")
    known = len(world.ended)
    former.reachable = True
    world.stop("db-0")
    world.now += 100
    for task in world.ended[known:]:
        last = {**task["statuses"][-1], "timestamp": world.now}
        task["statuses"] = [{**last, "state": state} for state in states]
    with pytest.raises(CannotRebuild, match="--rebuild-use"):
        rebuilt(world, spec)


def test_a_launch_that_mesos_has_forgotten_may_be_the_later_one(spec):
    world, former, old, new = moved(spec)
    world.stop("db-0")
    world.ended.clear()
    former.reachable = True
    world.stop("db-0")
    why = refused(spec, world.state(), "does not tell which of them it used last")
    assert f"--rebuild-use {old}" in why
    rebuilt(world, spec, used=[new])
    assert world.volume_ids()["db-0"] == {new}


@pytest.mark.parametrize("stopped", [False, True])
def test_the_predecessor_is_not_taken_while_its_successor_is_away(spec, stopped):
    world, former, old, _ = moved(spec)
    world.agent_of_pod("db-0").reachable = False
    former.reachable = True
    if stopped:
        world.stop("db-0")
    refused(spec, world.state(), f"may have moved.*--rebuild-use {old}")
    rebuilt(world, spec, used=[old])
    assert world.volume_ids()["db-0"] == {old}


def test_an_instance_with_only_retired_volumes_continues_as_the_operator_says(tmp_path):
    spec = read(tmp_path, ALONE)
    world = deployed(spec, agents=1)
    volumes = world.volume_ids()
    world.free_cpus = 0.0
    world.replace("db-0")
    world.as_of_0_1_0()
    world.free_cpus = 8.0
    (old,) = volumes["db-0"]
    refused(spec, world.state(), f"(?s)--rebuild-lost db-0.*--rebuild-use {old}")
    goes_on_with(world, spec, volumes, used=[old])


# -- another svc.yml, another framework, other options --------------------------------------------


@pytest.mark.parametrize(
    ("old", "new", "stopped", "why"),
    [
        ("count: 2", "count: 1", True, "db-1 are stopped or unreachable"),
        ("path: data", "path: other", True, "asks for the volume `other`"),
        ("path: data", "path: other", False, "asks for the volume `other`"),
        ("helper", "other", False, "db-0-helper runs, but this svc.yml lacks that task"),
        ("cmd: help,", "cmd: help, ports: {more: {port: 0}},", False, "without the port more"),
        ("db-principal", "other", False, "reserved by the principal db-principal"),
        ("count: 2", "count: 2\n    pre-reserved-role: other", False, "the role db-role"),
    ],
)
def test_a_svc_yml_that_contradicts_mesos_is_refused(spec, tmp_path, old, new, stopped, why):
    world = deployed(spec)
    if stopped:
        world.stop("db-1")
    refused(read(tmp_path, SVC_YML.replace(old, new)), world.state(), why)


def test_a_stopped_instance_does_not_start_with_another_definition_by_itself(spec, tmp_path):
    world = deployed(spec)
    world.stop("db-0")
    world.stop("db-1")
    rebuilt(world, read(tmp_path, SVC_YML.replace("serve data", "serve data quickly")))
    world.settle(after=60)
    assert world.launched == []


def test_a_paused_instance_that_is_down_stays_paused(spec):
    world = deployed(spec)
    assert world.order(CommandVerb.POD_PAUSE, "db-0") == 200
    world.settle()
    world.stop("db-0")
    rebuilt(world, spec)
    assert world.core.ledger.paused == {"db-0": {"server", "helper"}}


@pytest.mark.parametrize("label", ["pod", "holdfast_resource_id", "target_configuration"])
def test_a_missing_label_that_every_release_sets_is_refused(spec, label):
    text = json.dumps(deployed(spec).state()).replace(f'"key": "{label}"', '"key": "other"')
    refused(spec, json.loads(text), "lacks labels")


@pytest.mark.parametrize(
    ("choices", "why"),
    [
        ({"lost": ["db-7"]}, "db has no such instance"),
        ({"lost": ["db-0"]}, "db-0 are there"),
        ({"used": ["nothing"]}, "no instance can continue with a volume of that id"),
    ],
)
def test_an_option_that_names_nothing_is_refused(spec, choices, why):
    refused(spec, deployed(spec).state(), why, **choices)


def with_ended_twin(world):
    """The state with what an ended framework of the same name has left on other agents."""
    state = world.state()
    for agent in list(state["get_agents"]["agents"]):
        text = (
            json.dumps(agent)
            .replace('"framework"', '"ended"')
            .replace('"value": "id', '"value": "x')
        )
        twin = json.loads(text.replace('"id": "id', '"id": "x').replace("agent-", "other-"))
        state["get_agents"]["agents"].append({**twin, "allocated_resources": []})
    return state


def test_what_an_ended_framework_of_the_same_name_has_left_stays_foreign(spec):
    world = deployed(spec)
    made = rebuild(spec, parse_cluster(with_ended_twin(world)), 0.0)
    ledger = made.services["db"].ledger
    assert (ledger.framework.all, ledger.retired) == ({"framework"}, {})
    assert any("kept as foreign" in line for line in made.lines)


def test_its_instance_does_not_stand_in_for_one_that_mesos_does_not_show(spec):
    world = deployed(spec)
    away = world.pod("db-1").reservation.agent_id
    world.stop("db-1")
    world.ended.clear()
    state = with_ended_twin(world)
    agents = state["get_agents"]["agents"]
    agents[:] = [each for each in agents if each["agent_info"]["id"]["value"] != away]
    refused(spec, state, "db-1 was reserved by framework ended.*--ignore-framework ended")
    refused(spec, state, "Mesos does not show db-1", ignored=["ended"])


def test_a_framework_that_mesos_has_ended_keeps_its_id(spec):
    world = deployed(spec)
    world.stop("db-0")
    world.stop("db-1")
    made = rebuild(spec, replace(world.told(), frameworks=()), 0.0)
    assert made.services["db"].ledger.framework.current == "framework"
    assert set(made.services["db"].ledger.pods) == {"db-0", "db-1"}


# -- restores and ports ---------------------------------------------------------------------------


def test_an_instance_whose_restore_broke_off_can_be_started_empty(tmp_path):
    text = ALONE + "backups:\n  copy: {pod: db, to: safe, command: cat a, restore: cat >a}\n"
    spec = read(tmp_path, text)
    world = deployed(spec, agents=1)
    ids = iter(["left"])
    source = BackupSource("copy", "snapshot")
    begin_restore(world.core.ledger, world.pod("db-0"), source, ids.__next__, world.now)
    world.until(lambda: world.running() == {"db-0-backup-copy"})
    world.stop("db-0")
    rebuilt(world, spec, lost=["db-0"])
    left = world.core.ledger.retired.values()
    assert sorted(is_half_restored(each.former_record) for each in left) == [False, True]


def test_ports_that_mesos_has_forgotten_keep_to_svc_yml_and_are_told(tmp_path):
    ports = "{any: {port: 0}, other: {port: 0}, fixed: {port: 2000}}"
    spec = read(tmp_path, ALONE.replace("{client: {port: 0, env-key: PORT_CLIENT}}", ports))
    world = deployed(spec)
    world.stop("db-0")
    world.ended.clear()
    lines = rebuilt(world, spec)
    assert world.pod("db-0").reservation.task_ports("server")["fixed"] == 2000
    assert any("which port of db-0 had which number: any gets" in line for line in lines)


def test_records_that_call_a_held_volume_retired_do_not_let_it_be_destroyed(spec):
    """`--rebuild` of release 0.2.0 made such records of what 0.1.0 had deployed."""
    world = deployed(spec)
    pod, ledger = world.pod("db-0"), world.core.ledger
    (volume,) = pod.reservation.volumes
    ledger.put_pod(replace(pod, reservation=replace(pod.reservation, volumes=())))
    left = replace(pod.reservation, resource_id=volume.resource_id)
    ledger.put_retired(Retired("left", Pod("db", 0, reservation=left), FOUND, 0.0))
    assert world.order(CommandVerb.VOLUMES_DESTROY, volume.id) == 409
    assert ledger.destroy_intents == {}
