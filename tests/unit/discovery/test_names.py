"""The DNS names of a service, and when they are gone."""

from dataclasses import replace

from holdfast.core.instances.replace import RESTARTED_BY_OPERATOR
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.discovery.leader_watch import NO_LEADERS
from holdfast.discovery.names import Names, Port, names_of
from holdfast.mesos.messages import TaskState
from holdfast.service.extra_model import EndpointSpec, RoleCheck
from holdfast.service.model import NetworkSpec, VipSpec
from tests.unit.api.pictures import SERVICE, pod, task, well

DOMAIN = "teametcd-prod.autoip.dcos.thisdcos.directory"
FIRST, SECOND = (f"etcd-{index}-member.{DOMAIN}" for index in (0, 1))


def names(view: View | None = None, **pods: Pod) -> Names:
    view = view or well()
    given = {name.replace("_", "-"): pod for name, pod in pods.items()}
    return names_of([replace(view, pods=given) if pods else view], NO_LEADERS)


def test_the_names_that_dcos_commons_promises() -> None:
    told = names()
    assert (told.addresses[FIRST], told.addresses[SECOND]) == (["10.0.0.1"], ["10.0.0.2"])
    assert told.addresses[f"client.{DOMAIN}"] == ["10.0.0.1", "10.0.0.2"]
    assert told.ports[f"_client._tcp.{DOMAIN}"] == [Port(2379, FIRST), Port(2379, SECOND)]
    assert DOMAIN in told.domains


def test_a_name_is_gone_before_its_task_is_stopped_on_purpose() -> None:
    stopping = task(stop_cause=RESTARTED_BY_OPERATOR)
    killed = replace(stopping, state=TaskState.KILLED, ready=False)
    for each in (stopping, killed):
        told = names(etcd_0=pod(0, each), etcd_1=pod(1))
        assert FIRST not in told.addresses
        assert told.addresses[f"client.{DOMAIN}"] == ["10.0.0.2"]


def test_instances_find_each_other_while_they_start() -> None:
    """Most databases are ready only when they have found the others."""
    for state in (TaskState.STAGING, TaskState.RUNNING, TaskState.FAILED):
        told = names(etcd_0=pod(0, task(state, ready=False)))
        assert told.addresses[FIRST] == ["10.0.0.1"]
        assert told.addresses[f"client.{DOMAIN}"] == [], "clients have to wait"


def test_a_container_with_an_address_of_its_own() -> None:
    view = well()
    overlay = replace(view.service.pods[0], networks=(NetworkSpec("dcos"),))
    view = replace(view, service=replace(view.service, pods=(overlay,)))
    told = names(view, etcd_0=pod(0, task(ip="9.0.0.7")), etcd_1=pod(1, task(TaskState.STAGING)))
    assert told.addresses[FIRST] == ["9.0.0.7"]
    assert SECOND not in told.addresses


def test_an_endpoint_is_undecided_until_its_leader_is_known() -> None:
    primary = EndpointSpec("primary", "etcd", port="peer", role=RoleCheck("http://a/"))
    told = names(replace(well(), service=replace(SERVICE, endpoints=(primary,))))
    assert told.undecided == [f"primary.{DOMAIN}", f"_primary._tcp.{DOMAIN}"]


def test_virtual_addresses_whose_port_is_the_same() -> None:
    def with_vip(port: int) -> Names:
        member = SERVICE.pods[0].tasks[0]
        ports = tuple(
            replace(each, vip=VipSpec("db", port)) if each.name == "client" else each
            for each in member.ports
        )
        spec = replace(SERVICE.pods[0], tasks=(replace(member, ports=ports),))
        return names(replace(well(), service=replace(SERVICE, pods=(spec,))))

    vip = "db.teametcd.prod.l4lb.thisdcos.directory"
    assert with_vip(2379).addresses[vip] == ["10.0.0.1", "10.0.0.2"]
    assert vip not in with_vip(80).addresses


def test_the_leading_scheduler_has_a_name() -> None:
    """Its standbys answer nobody, so load balancers must find it after a takeover."""
    here = replace(well().launch_settings, api_host="10.0.0.5")
    told = names(replace(well(), launch_settings=here))
    assert told.addresses[f"api.{DOMAIN}"] == ["10.0.0.5"]
