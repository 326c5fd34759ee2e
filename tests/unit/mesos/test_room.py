"""What agents have left, by the master's state, and which restores fit there."""

import pytest

from holdfast.core.backups.room import simulate_new_reservations
from holdfast.core.errors import CannotRestore
from holdfast.core.placement.owner import DEFAULT_EXECUTOR_SHARE
from holdfast.core.placement.pool import AgentPool
from holdfast.mesos.room import parse_room
from tests.unit.core.backups.test_restore_order import ONE
from tests.unit.core.world import World
from tests.unit.service.definitions import model

RESERVED = {"reservations": [{"type": "DYNAMIC", "role": "other", "principal": "other"}]}


def scalar(name, value, **more):
    return {"name": name, "type": "SCALAR", "scalar": {"value": value}, **more}


def ports(begin, end):
    return {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": begin, "end": end}]}}


def mount(root, size, **more):
    return scalar("disk", size, disk={"source": {"type": "MOUNT", "mount": {"root": root}}}, **more)


def agent(*total, used=(), **more):
    return {
        "agent_info": {"id": {"value": "agent-7"}, "hostname": "host-7"},
        "total_resources": [scalar("cpus", 4), scalar("mem", 512), ports(2000, 2009), *total],
        "allocated_resources": list(used),
        **more,
    }


def test_what_is_reserved_or_in_use_is_no_room():
    disks = scalar("disk", 100), scalar("disk", 900, **RESERVED), mount("/a", 500)
    used = scalar("cpus", 1), scalar("cpus", 2, **RESERVED), scalar("disk", 30), ports(2002, 2003)
    room = parse_room({"agents": [agent(*disks, used=used), agent(deactivated=True)]})
    free = AgentPool(room.agents).copy_of_free()
    assert (free.amounts["cpus"], free.amounts["disk"], room.unknown) == (3, 70, "")
    assert free.ports == [(2000, 2001), (2004, 2009)]
    assert [disk.amount for disk in free.disks] == [500]


def test_agents_that_have_not_registered_are_named():
    assert "host-9" in parse_room({"recovered_agents": [{"hostname": "host-9"}]}).unknown


def test_a_mount_volume_needs_another_whole_disk():
    ledger = World(model(ONE.replace("ROOT", "MOUNT"))).core.ledger

    def places(*disks):
        room = parse_room({"agents": [agent(scalar("disk", 9000), *disks)]})
        return simulate_new_reservations(
            ledger, ledger.service.pod("db"), ["db-0"], room, DEFAULT_EXECUTOR_SHARE
        )

    with pytest.raises(CannotRestore, match="room for 0 of 1"):
        places(mount("/a", 500, **RESERVED), mount("/b", 99))
    assert places(mount("/b", 300))["db-0"].volumes[0].size_mb == 300
