"""The simulated services that have drills. Each is read from its text, as a user's is."""

from dataclasses import dataclass, replace

import yaml

from holdfast.service.hosted import Hosted
from holdfast.service.model import Fault, ServiceSpec
from tests.simulation.scheduler import PRINCIPAL

HOURS = {
    "soon": {"hours": "4-5", "timezone": "Asia/Kathmandu"},
    "closing": {"hours": "3-4", "timezone": "Asia/Kolkata"},
    "by day": {"hours": "9-15"},
}
OPEN = {"soon": (100.0, 3700.0), "closing": (0.0, 1000.0), "by day": (38_800.0, 60_400.0)}
"""The virtual seconds in which those hours first are: a run begins on a Tuesday at 22:13:20 UTC."""

OWN = {
    "long-freeze": {"fault": "freeze-task", "for": "40s"},
    "short-cut": {"fault": "partition", "for": "5s"},
    "blackout": {"fault": "power-cut", "for": "10s"},
    "two-tasks": {"fault": "kill-task", "count": 2},
    "short-watch": {"fault": "watch", "for": "30s"},
    "stop-machine": {"fault": "command", "hits": "host", "cmd": "stop", "undo": "start"},
}
OF_WEB = {"kill-web": {"fault": "take-host-out", "pod": "web", "for": "20s"}}
DRILLS = (*(fault.value for fault in Fault if fault is not Fault.COMMAND), *OWN)


@dataclass(frozen=True)
class Shape:
    """A store of `count` members in the pod `pod`. A `hasty` one acknowledges before it syncs, and
    a `crowded` one has two members in a zone. `hours` is a key of HOURS, or "" for no schedule.
    With `restarts`, the others restart after a replacement or a move."""

    name: str = "sim"
    pod: str = "db"
    task: str = "node"
    count: int = 3
    most: int = 1
    copies: int | None = 2
    hasty: bool = False
    crowded: bool = False
    web: bool = False
    check: bool = False
    moves: bool = False
    restarts: bool = False
    grows: bool = False
    drills: bool = True
    optional: bool = False
    hours: str = ""
    version: int = 0
    commands: bool = True
    """Whether a drill has a command, which a scheduler of many services does not allow."""

    def hosted(self) -> Hosted:
        pods = {self.pod: self._store()}
        if self.web:
            pods["web"] = {"count": 1, "allow-decommission": True, "tasks": {"node": self._task()}}
        role = {"url": "http://${POD_IP}/"}
        whole = {
            "name": self.name,
            "pods": pods,
            "endpoints": {"primary": {"pod": self.pod, "port": "client", "role": role}},
            **({"drills": self.section()} if self.drills else {}),
        }
        return Hosted(self.name, yaml.safe_dump(whole, sort_keys=False), {}, {})

    def spec(self) -> ServiceSpec:
        return replace(self.hosted().spec(PRINCIPAL), zookeeper="zk:2181")

    def _task(self):
        env = {"VERSION": str(self.version)}
        return {"goal": "RUNNING", "cmd": "run", "cpus": 0.5, "memory": 128, "env": env}

    def _store(self):
        node = {
            **self._task(),
            "ports": {"client": {"port": 0}},
            "volume": {"path": "data", "type": "ROOT", "size": 100},
            "readiness-check": {"cmd": "ready", "interval": 5, "delay": 0, "timeout": 5},
        }
        node["volume"] |= {"grow": {"up-to": 1000}} if self.grows else {}
        zones = ["@zone", "LIKE", "zone-[12]"] if self.crowded else ["@zone", "MAX_PER", self.most]
        rules = [["hostname", "UNIQUE"], list(map(str, zones))]
        return {
            "count": self.count,
            "max-unavailable": self.most,
            "min-ready-secs": 0,
            **({"after-replace": [{"restart": self.pod}]} if self.restarts else {}),
            "placement": str(rules).replace("'", '"'),
            **({} if self.copies is None else {"min-serving-copies": self.copies}),
            **({"disruption-check": {"url": "http://coordinator/"}} if self.check else {}),
            "tasks": {self.task: node},
        }

    def section(self):
        """Return the keys below `drills`."""
        commands = {name: name for name in ("write", "read", "clean")}
        own = {name: each for name, each in OWN.items() if self.commands or "cmd" not in each}
        own |= OF_WEB if self.web else {}
        return {
            "probe": {"pod": self.pod, "task": self.task, **commands},
            "max-gap": "120s" if self.count == 1 else "60s",
            "notification": "optional" if self.optional else "required",
            **({} if self.moves else {"skip": ["move-instance"]}),
            **({"schedule": {"every": "2m", **HOURS[self.hours]}} if self.hours else {}),
            "scenarios": own,
        }


SHAPES = {
    "three": Shape(web=True),
    "five": Shape(count=5, most=2, copies=3),
    "single": Shape(count=1, copies=None),
    "hasty": Shape(hasty=True),
    "crowded": Shape(crowded=True),
    "checked": Shape(check=True),
    "scheduled": Shape(hours="soon"),
    "hasty and scheduled": Shape(hasty=True, hours="soon"),
    "by day": Shape(hours="by day"),
    "movable": Shape(moves=True),
    # The pods of these are those of the simulations of replicated volumes and of backups.
    "replicated": Shape(count=1, copies=None),
    "backed up": Shape(task="server", count=1, copies=None),
}

NEIGHBOURS = (
    Shape("one", "alpha", commands=False),
    Shape("two", "beta", optional=True, commands=False),
    Shape("three", "gamma", count=1, copies=None, drills=False, commands=False),
)
"""The services of one framework."""
