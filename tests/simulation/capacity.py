"""The operator adds machines when the placement of a service needs more than are left."""

import re
from collections import Counter
from collections.abc import Iterator

from holdfast.service.model import Operator, PodSpec

ZONES = ("zone-0", "zone-1", "zone-2")


def zones_to_fill(pod: PodSpec, machines: Counter[str]) -> Iterator[str]:
    """Yield the zone of each machine that must be added to those that each zone has."""
    rules = {(rule.field, rule.operator): rule.parameter for rule in pod.placement}
    allowed = [z for z in ZONES if re.fullmatch(rules.get(("@zone", Operator.LIKE), ".*"), z)]
    per_zone = int(rules.get(("@zone", Operator.MAX_PER), pod.count))
    per_host = 1 if ("hostname", Operator.UNIQUE) in rules else pod.count
    room = {zone: min(per_zone, per_host * machines[zone]) for zone in allowed}
    while sum(room.values()) < min(pod.count, per_zone * len(allowed)):
        zone = min(room, key=room.get)
        room[zone] = min(per_zone, room[zone] + per_host)
        yield zone
