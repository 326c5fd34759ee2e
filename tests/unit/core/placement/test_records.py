"""Records of reservations: what is stored is read back, also as it was stored before."""

from dataclasses import replace

from holdfast.core.records.encode import pod_from_json, pod_to_json
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import ExistingResources, Port, Reservation, Volume
from holdfast.core.records.task_records import Task
from holdfast.mesos.messages import TaskState
from holdfast.service.model import VolumeKind
from holdfast.upgrade.format2 import to_format_3

HELD = Reservation(
    resource_id="id",
    agent_id="agent",
    hostname="host",
    ip="10.0.0.1",
    region=None,
    zone=None,
    attributes={},
    cpus=1.1,
    memory_mb=64,
    ports=(Port("node", "web", 80), Port("node", "own", 1025, on_host=False)),
    volumes=(
        Volume("v1", "r1", "data", 10),
        Volume("v2", "r2", "log", 20.5, {"type": "MOUNT", "mount": {"root": "/m"}}, "provider"),
    ),
    confirmed=True,
    gpus=1.0,
    seen=ExistingResources(0.6, 64, 0.0, frozenset({80}), frozenset({"v1"})),
    pre_reserved_role="slave_public",
)


def test_read_back() -> None:
    task = Task("node", "id", "config", TaskState.RUNNING, ip="9.0.0.1")
    record = Pod("db", 0, reservation=HELD, tasks=(task, replace(task, name="b", ip=None)))
    assert pod_from_json(pod_to_json(record)) == record
    first, second = HELD.volumes
    assert (first.kind, first.profile) == (VolumeKind.ROOT, None)
    assert (second.kind, second.profile) == (VolumeKind.MOUNT, None)


def test_a_record_of_before_there_were_such_things() -> None:
    data = pod_to_json(Pod("db", 0, reservation=HELD))
    held = data["reservation"]
    for key in ("gpus", "seen", "pre_reserved_role"):
        del held[key]
    held["ports"] = [["node", "web", 80]]
    held["volumes"] = [["v1", "r1", "data", 10]]
    found = pod_from_json(to_format_3({"pods/db-0": data})["pods/db-0"]).reservation
    assert found is not None
    assert (found.gpus, found.seen, found.pre_reserved_role) == (0.0, None, "*")
    assert found.ports == (Port("node", "web", 80),)
    assert found.volumes == (Volume("v1", "r1", "data", 10),)


def test_what_is_certain() -> None:
    assert HELD.surely_existing == HELD.seen
    assert HELD.with_all_existing().surely_existing == ExistingResources(
        1.1, 64, 1.0, frozenset({80}), frozenset({"v1", "v2"})
    )
