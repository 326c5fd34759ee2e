"""Whether clients are served, for the ready-made services and for each kind of evidence."""

from dataclasses import replace
from functools import cache

import pytest

from holdfast.core.conditions.availability import service_availability
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.condition import SCHEDULER, instance_subject, make_condition
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.roles.status import RoleStatus
from holdfast.core.view import MaintenanceState, MesosLink
from holdfast.mesos.messages import TaskState
from holdfast.ready_made import FILE, SERVICES
from holdfast.service.load import load
from tests.unit.api.pictures import NOW, all_well, pod, task


@cache
def definition(name, count=None):
    return load(SERVICES / name / FILE, {"NODE_COUNT": str(count)} if count else {})


def running(name, count=None, down="", state=TaskState.FAILED):
    """A ready-made service whose first instance leads."""
    service, pods = definition(name, count), {}
    for spec, index in service.instances():
        its = state if f"{spec.type}-{index}" in down.split() else TaskState.RUNNING
        tasks = (task(its, name=each) for each in spec.vital_tasks)
        pods[f"{spec.type}-{index}"] = pod(index, *tasks, type=spec.type)
    roles = {each.name: RoleStatus(f"{each.pod}-0") for each in service.endpoints if each.role}
    view = replace(
        all_well(), service=service, configs={"config-1": service}, deployed_config_id="config-1"
    )
    return replace(view, pods=pods, endpoint_roles=roles)


def said(view, *found, **changes):
    return str(service_availability(replace(view, **changes), found))


@pytest.mark.parametrize(
    ("name", "count", "down", "state", "following"),
    [
        ("etcd", None, "", "serving", "tolerated"),
        ("etcd", None, "etcd-1 etcd-2", "outage", None),
        ("etcd", 5, "etcd-1", "degraded", "tolerated"),
        ("etcd", 5, "etcd-1 etcd-2", "degraded", "stops-writes"),
        ("redis-sentinel", None, "redis-1", "degraded", "stops-writes"),
        ("postgres", None, "postgres-1", "degraded", "may-stop-writes"),
        ("postgres", 5, "postgres-1 postgres-2 postgres-3", "impaired", None),
        ("mariadb-galera", None, "mariadb-1 mariadb-2", "impaired", None),
        ("zookeeper", None, "zookeeper-1", "degraded", "loses-quorum"),
        ("nats", None, "nats-1 nats-2", "outage", None),
        ("rabbitmq", None, "rabbitmq-1 rabbitmq-2", "outage", None),
        ("cassandra", 7, "cassandra-1", "degraded", "unknown"),
        ("cassandra", 7, "cassandra-1 cassandra-2", "impaired", None),
        ("seaweedfs", 5, "", "serving", "unknown"),
        ("kafka", None, "client-0", "serving", "tolerated"),
        ("ceph", None, "mon-0 osd-0", "degraded", "loses-quorum"),
        ("hdfs", None, "client-0", "serving", "tolerated"),
        ("hdfs", None, "journal-0 name-0", "degraded", "stops-service"),
        ("hdfs", None, "journal-0 journal-1", "outage", None),
        ("redis", None, "", "serving", "stops-service"),
        ("redis", None, "redis-0", "outage", None),
        ("hello-world", None, "hello-0", "outage", None),
    ],
)
def test_ready_made_services(name, count, down, state, following):
    result = service_availability(running(name, count, down), ())
    assert (result.state, result.next_failure) == (state, following)


@pytest.mark.parametrize(
    "evidence",
    [
        {"maintenance": MaintenanceState(down={"etcd-1": False})},
        {"maintenance": MaintenanceState(unready={"etcd-1"})},
        {"maintenance": MaintenanceState(overdue_reports={"etcd-1": NOW})},
        {"mesos_link": MesosLink(silent_instances={"etcd-1"})},
    ],
)
def test_only_instances_that_are_known_to_serve_count(evidence):
    expected = "Degraded: serving with 2 of 3; one more failure stops writes"
    assert said(running("etcd"), **evidence) == expected


def test_what_depends_on_missing_evidence_is_unknown():
    view = running("etcd")
    no_master = make_condition(ConditionCode.MESOS_DISCONNECTED, SCHEDULER, NOW, "", "")
    assert said(view, no_master).startswith("Unknown: the scheduler")
    assert said(view, mesos_link=MesosLink(awaits_master=True)).startswith("Unknown: Mesos")
    assert said(view, maintenance=MaintenanceState(overdue_reports={"etcd-0": NOW})).startswith(
        "Unknown: etcd-0"
    )
    assert said(view, endpoint_roles={}) == "Unknown: 3 of 3 ready, but the leader is not known"


def test_a_single_instance_needs_its_volume_and_its_agent():
    view = running("redis")
    hangs = make_instance_condition(
        view, ConditionCode.VOLUME_HANGS, instance_subject("redis-0"), NOW, "", ""
    )
    assert said(view, hangs) == "Unknown: redis-0 may not serve (volume-hangs)"
    cut_off = running("redis", down="redis-0", state=TaskState.UNREACHABLE)
    assert said(cut_off) == "Outage: 0 of 1 ready, unless unreachable agents still serve"


def test_instances_on_one_machine_fail_together():
    view = running("etcd")
    beside = replace(view.pods["etcd-1"], reservation=view.pods["etcd-0"].reservation)
    assert said(view, pods={**view.pods, "etcd-1": beside}).endswith("one failure stops writes")


def test_ready_instances_need_exactly_one_leader():
    view = running("etcd")
    assert said(view, endpoint_roles={"leader": RoleStatus(None)}).startswith("Outage: no leader")
    split = RoleStatus("etcd-0", withheld=("etcd-1",))
    assert said(view, endpoint_roles={"leader": split}).startswith("Impaired: several")


def test_instances_that_have_yet_to_join_are_no_outage():
    view = running("etcd")
    assert said(view, service=definition("etcd", 7)).startswith("Serving: 3 of 3 ready; tolerates")
    assert said(view, pods={}, deployed_config_id=None, updating=False) == "Starting: 0 of 3 ready"


@pytest.mark.parametrize("name", ["kafka", "cassandra", "seaweedfs", "nats", "rabbitmq", "hdfs"])
def test_the_line_says_what_it_assumes_about_sharded_data(name):
    assert said(running(name)).endswith("; tolerates one failure if all data has spare replicas")
    degraded = running(name, down=f"{definition(name).pods[0].type}-1")
    assert " if all data has spare replicas; one more failure " in said(degraded)


def test_the_next_failure_can_hit_a_pod_type_that_is_complete():
    view = running("hdfs", down="journal-2")
    beside = replace(view.pods["name-1"], reservation=view.pods["name-0"].reservation)
    assert said(view, pods={**view.pods, "name-1": beside}).endswith("stops the service")


def test_an_instance_that_is_ready_but_not_counted_is_named():
    view = running("etcd")
    silent = make_instance_condition(
        view, ConditionCode.ROLE_UNANSWERED, instance_subject("etcd-1"), NOW, "", ""
    )
    assert "serving with 2 of 3 (etcd-1 in doubt: role-unanswered)" in said(view, silent)
