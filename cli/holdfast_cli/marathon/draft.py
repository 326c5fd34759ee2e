"""The pod of svc.yml that an app or a pod of Marathon becomes, while it is put together."""

import re
from dataclasses import dataclass, field
from typing import Any

from holdfast.service.sandbox_files import fetched_name
from holdfast_cli.marathon.fields import Fields


@dataclass(slots=True)
class Task:
    """An app, or a container of a pod. `keys` are those of svc.yml. `offered` are the variables
    that Marathon would add, in the notation of `derived-env`."""

    source: Fields
    keys: dict[str, Any] = field(default_factory=dict)
    env: dict[str, str] = field(default_factory=dict)
    offered: dict[str, str] = field(default_factory=dict)
    ports: dict[str, dict[str, Any]] = field(default_factory=dict)

    def texts(self) -> list[str]:
        """Return the command, the arguments and the values of the variables."""
        return [self.keys.get("cmd", ""), *self.keys.get("args", ()), *self.env.values()]

    def checks(self) -> list[dict[str, Any]]:
        return [self.keys[key] for key in ("health-check", "readiness-check") if key in self.keys]

    def prefix_ports(self, prefix: str) -> None:
        """Rename the ports, whose names must be unique in a service."""
        self.ports = {f"{prefix}-{name}": port for name, port in self.ports.items()}
        for check in self.checks():
            owner, key = (check["http"], "port") if "http" in check else (check, "tcp")
            if isinstance(owner.get(key), str):
                owner[key] = f"{prefix}-{owner[key]}"

    def run_first(self, command: str) -> bool:
        """Put a step before the shell command. Return False if the task has no such command."""
        if "cmd" in self.keys:
            self.keys["cmd"] = f"{command} || exit\n{self.keys['cmd']}"
        return "cmd" in self.keys


@dataclass(slots=True)
class Pod:
    """`user` is for `scheduler.user`. `files` has the name of each fetched file by its old path,
    `mounted` the source in the sandbox for each path, and `host_data` the agent's paths with data.
    """

    source: Fields
    id: str
    count: int
    image: str
    under_docker: bool = False
    user: str = ""
    keys: dict[str, Any] = field(default_factory=dict)
    tasks: dict[str, Task] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    mounted: dict[str, str] = field(default_factory=dict)
    host_data: list[str] = field(default_factory=list)

    @property
    def has_data(self) -> bool:
        return bool(self.host_data or self.named("volumes") or self.named("external-volumes"))

    def named(self, key: str) -> dict[str, Any]:
        """Return a mapping of the pod, such as its `secrets`, to read or to fill."""
        entries: dict[str, Any] = self.keys.setdefault(key, {})
        return entries

    def fetch(self, uri: str, old_path: str = "", cached: bool = False) -> None:
        self.files[old_path or fetched_name(uri)] = fetched_name(uri)
        if (item := {"uri": uri} if cached else uri) not in self.keys.setdefault("uris", []):
            self.keys["uris"].append(item)

    def add(self, key: str, wish: str, entry: dict[str, Any]) -> None:
        """Add the entry to a mapping of the pod, unless it is there already."""
        if entry not in (entries := self.named(key)).values():
            entries[free_name(wish, entries)] = entry


def free_name(wish: str, taken: dict[str, Any]) -> str:
    """Return a name of letters, digits and dashes that is like the wish, and not taken."""
    name = re.sub("[^A-Za-z0-9]+", "-", wish).strip("-") or "root"
    while name in taken:
        name += f"-x{len(taken)}"
    return name
