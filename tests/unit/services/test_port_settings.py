"""Updates of ready-made services cannot change a port at which members look for each other."""

from dataclasses import replace

import pytest

from holdfast.ready_made import FILE, SERVICES
from holdfast.service.changes import refusals
from holdfast.service.settings.model import Type
from holdfast.service.settings.section import declared_in
from tests.sampling import sample
from tests.unit.services.test_data_settings import service

FIXED = {
    "cassandra": "CLIENT_PORT WATCH_PORT",
    "ceph": "MONITOR_PORT MONITOR_V1_PORT",
    "etcd": "",
    "hdfs": "NAME_PORT NAME_HTTP_PORT JOURNAL_PORT",
    "kafka": "CONTROLLER_PORT",
    "mariadb-galera": "GROUP_PORT WATCH_PORT",
    "nats": "ROUTE_PORT MONITOR_PORT WATCH_PORT",
    "postgres": "PATRONI_PORT WATCH_PORT",
    "rabbitmq": "MANAGEMENT_PORT PEER_PORT WATCH_PORT",
    "redis": "",
    "redis-sentinel": "REDIS_PORT SENTINEL_PORT WATCH_PORT",
    "seaweedfs": "MASTER_PORT MASTER_GRPC_PORT ETCD_PORT WATCH_PORT",
    "zookeeper": "SECURE_PORT WATCH_PORT",
}


@pytest.mark.parametrize("name", sample(FIXED, "ceph", "zookeeper"))
@pytest.mark.slow
def test_only_these_ports_cannot_change_and_a_stuck_update_can_go_back(name):
    settings = declared_in((SERVICES / name / FILE).read_text()).settings
    ports = {key: each for key, each in settings.items() if each.type is Type.PORT}
    fixed = FIXED[name].split()
    assert {key for key, each in ports.items() if "It cannot change" in each.description} == {
        *fixed
    }
    usual = service(name)
    earlier_release = replace(usual, validation=())
    free = {key: str(21000 + n) for n, key in enumerate(ports) if key not in fixed}
    if name == "kafka":  # its default follows PEER_PORT in a new service
        free["CONTROLLER_PORT"] = "19093"
    assert not refusals(earlier_release, service(name, **free))
    for key in fixed:
        other = service(name, **{key: "20000"})
        (problem,) = refusals(earlier_release, other)
        assert "to '20000'" in str(problem)
        assert name in ("ceph", "kafka") or f"Keep {key}." in str(problem)
        assert not refusals(other, usual, [earlier_release])
        if "PROTECT_PORTS" in settings:
            unprotected = service(name, PROTECT_PORTS="false")
            assert not refusals(usual, unprotected)
            assert not refusals(unprotected, service(name, PROTECT_PORTS="false", **{key: "20000"}))


def test_a_single_postgres_server_can_change_its_ports():
    other = service("postgres", STORAGE="ceph", PATRONI_PORT="20000", WATCH_PORT="20001")
    assert not refusals(service("postgres", STORAGE="ceph"), other)
