"""The agents of the played master: what they hold, what runs there, and what they can offer."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

import orjson

Json = dict[str, Any]
Key = tuple[str, str, str]
"""The role that a resource is reserved for, the id of that reservation, and its name."""

TOTAL = {"cpus": 16.0, "mem": 65536.0, "disk": 1_000_000.0}


class Invalid(Exception):
    """An operation that a master would drop."""


@dataclass(slots=True)
class Task:
    """A task that has not ended, or whose end is not acknowledged.

    Its agent sends `updates` one by one, each after the former one was acknowledged.
    """

    id: str
    agent: Agent
    executor_id: str
    uses: list[tuple[Key, float]]
    state: str = "TASK_STAGING"
    updates: list[Json] = field(default_factory=list)


@dataclass(slots=True)
class Executor:
    """It runs as long as one of its tasks does."""

    uses: list[tuple[Key, float]]
    volumes: list[str]
    tasks: set[str] = field(default_factory=set)


class Agent:
    """Counts scalar resources. Each volume is a whole reservation, as Holdfast makes them."""

    def __init__(self, number: int, zones: int) -> None:
        self.id = f"agent-{number}"
        self.hostname = f"host-{number}"
        self.ip = f"10.{number >> 16}.{number >> 8 & 255}.{number & 255}"
        self.zone = f"zone-{number % zones}"
        self.reachable = True
        self.offer_id: str | None = None
        self.refused: dict[str, float] = {}
        """By role until when it gets no offer."""
        self.has_more = False
        """Whether more is free than its last offer had."""
        self.executors: dict[str, Executor] = {}
        self._total: dict[Key, float] = {("", "", name): amount for name, amount in TOTAL.items()}
        self._free = dict(self._total)
        self._forms: dict[Key, Json] = {
            key: {"name": key[2], "type": "SCALAR"} for key in self._free
        }
        self._described: bytes | None = None

    def apply(self, operation: Json) -> None:
        """Carry out an operation other than LAUNCH. Raises Invalid."""
        kind = operation["type"]
        self._described = None
        if kind not in ("RESERVE", "CREATE"):
            raise Invalid(f"{kind} is not played")
        for resource in operation[kind.lower()]["resources" if kind == "RESERVE" else "volumes"]:
            key, amount = _key(resource), resource["scalar"]["value"]
            if kind == "RESERVE":
                self.use([resource | {"reservations": ()}])
                self._total["", "", key[2]] -= amount
                self._total[key] = self._total.get(key, 0.0) + amount
                self._free[key] = self._free.get(key, 0.0) + amount
            elif self._free.get(key) != amount or "disk" in self._forms[key]:
                raise Invalid(f"{self.id} has no disk for the volume on {key}")
            self._forms[key] = resource

    def use(self, resources: Iterable[Json]) -> list[tuple[Key, float]]:
        """Take resources that are free, and return them for `release`. Raises Invalid."""
        uses = [(_key(resource), resource["scalar"]["value"]) for resource in resources]
        for key, amount in uses:
            left = round(self._free.get(key, 0.0) - amount, 3)
            if left < 0:
                raise Invalid(f"{self.id} does not offer {amount} of {key}")
            self._free[key] = left
        self._described = None
        return uses

    def release(self, uses: Iterable[tuple[Key, float]]) -> None:
        """More is free than was refused, so no filter holds."""
        for key, amount in uses:
            self._free[key] = round(self._free[key] + amount, 3)
        self.refused.clear()
        self.has_more = True
        self._described = None

    def waiting_roles(self) -> Iterator[str]:
        """Yield the roles with reserved resources that nothing uses."""
        return (key[0] for key, amount in self._free.items() if key[0] and amount)

    def offer(self, offer_id: str, role: str) -> Json:
        """Return an offer of all that is free for the role."""
        self.has_more = False
        allocated = {"allocation_info": {"role": role}}
        address = {"hostname": self.hostname, "ip": self.ip, "port": 5051}
        return {
            "id": {"value": offer_id},
            "framework_id": {"value": "framework"},
            "agent_id": {"value": self.id},
            "hostname": self.hostname,
            "url": {"scheme": "http", "address": address, "path": "/slave(1)"},
            "domain": self._domain,
            "resources": [
                self._resource(key, amount) | allocated
                for key, amount in self._free.items()
                if amount and key[0] in ("", role)
            ],
            **allocated,
        }

    def described(self) -> bytes:
        """Return its entry in the answer to GET_AGENTS."""
        if self._described is None:
            used = {key: round(total - self._free[key], 3) for key, total in self._total.items()}
            info = {"id": {"value": self.id}, "hostname": self.hostname, "domain": self._domain}
            entry = {
                "agent_info": info,
                "active": True,
                "version": "1.11.0",
                "total_resources": [self._resource(*each) for each in self._total.items()],
                "allocated_resources": [self._resource(*each) for each in used.items() if each[1]],
            }
            self._described = orjson.dumps(entry)
        return self._described

    @property
    def _domain(self) -> Json:
        return {"fault_domain": {"region": {"name": "here"}, "zone": {"name": self.zone}}}

    def _resource(self, key: Key, amount: float) -> Json:
        return {**self._forms[key], "scalar": {"value": amount}}


def _key(resource: Json) -> Key:
    if not resource.get("reservations"):
        return "", "", resource["name"]
    last = resource["reservations"][-1]
    id_ = next(each["value"] for each in last["labels"]["labels"] if "resource_id" in each["key"])
    return last["role"], id_, resource["name"]
