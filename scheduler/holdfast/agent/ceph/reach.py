"""Finds the OSDs that do not answer this machine. A volume needs all that have its pool."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Mapping

from holdfast.agent.ceph.connection import Connection, error_of
from holdfast.agent.ceph.monitors import listens
from holdfast.agent.ceph.pool import write_to_each_group
from holdfast.agent.ceph.processes import wait

SECONDS = 15.0
AT_ONCE = 64
MOST_ASKED = 50
"""Of so many groups without an answer the OSD is looked up."""


def silent_osds(link: Connection) -> list[str]:
    """Write to each placement group. Return the OSDs that do not answer, with their addresses."""
    osd_map, doing = link.ask("osd dump"), f"write to the pool {link.pool}"
    writes = write_to_each_group(link)
    wait(lambda: all(each.is_complete() for each in writes.values()), SECONDS)
    silent = [name for name, each in writes.items() if not each.is_complete()]
    for name in set(writes).difference(silent):
        if (status := writes[name].get_return_value()) < 0:
            raise error_of(-status, doing)
    places = (link.ask("osd map", pool=link.pool, object=name) for name in silent[:MOST_ASKED])
    running = (each for each in osd_map["osds"] if each["up"])
    addresses = {each["osd"]: each["public_addrs"]["addrvec"][0]["addr"] for each in running}
    numbers = sorted({*(each["acting_primary"] for each in places), *_closed(link, addresses)})
    return [f"osd.{number} ({addresses.get(number, 'no address')})" for number in numbers]


def _closed(link: Connection, addresses: Mapping[int, str]) -> list[int]:
    """Writes go only to primaries, but reads to any copy. Only the manager lists those."""
    answer = link.ask_manager("pg ls-by-pool", poolstr=link.pool)
    groups = answer.get("pg_stats", ()) if isinstance(answer, dict) else ()
    numbers = sorted({each for group in groups for each in group["acting"] if each in addresses})
    with ThreadPoolExecutor(AT_ONCE) as threads:
        answers = threads.map(listens, [addresses[each] for each in numbers])
        return [number for number, is_open in zip(numbers, answers) if not is_open]
