"""Finds the OSDs that take no write from this machine. A volume needs those of all groups."""

from __future__ import annotations

from holdfast.storage.ceph.connection import Connection, error_of, explained
from holdfast.storage.ceph.groups import one_in_each_group
from holdfast.storage.ceph.pool import FENCE_OBJECTS
from holdfast.storage.ceph.processes import wait

SECONDS = 15.0
MOST_ASKED = 50
"""Of so many groups without an answer the OSD is looked up."""


def silent_osds(link: Connection) -> list[str]:
    """Write to each placement group. Return the OSDs that do not answer, with their addresses."""
    osd_map, doing = link.ask("osd dump"), f"write to the pool {link.pool}"
    groups = next(each["pg_num"] for each in osd_map["pools"] if each["pool_name"] == link.pool)
    with explained(doing):
        names = one_in_each_group(FENCE_OBJECTS, groups)
        writes = {name: link.objects.aio_write_full(name, b"fence") for name in names}
    wait(lambda: all(each.is_complete() for each in writes.values()), SECONDS)
    silent = [name for name, each in writes.items() if not each.is_complete()]
    for name in set(names).difference(silent):
        if (status := writes[name].get_return_value()) < 0:
            raise error_of(-status, doing)
    places = (link.ask("osd map", pool=link.pool, object=name) for name in silent[:MOST_ASKED])
    addresses = {each["osd"]: each["public_addr"].partition("/")[0] for each in osd_map["osds"]}
    numbers = sorted({each["acting_primary"] for each in places})
    return [f"osd.{number} ({addresses.get(number, 'no address')})" for number in numbers]
