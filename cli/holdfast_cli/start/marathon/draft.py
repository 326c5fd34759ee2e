"""The pod of svc.yml that an app or a pod of Marathon becomes, while it is put together."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from holdfast.service.sandbox_files import fetched_name
from holdfast_cli.start.marathon.fields import Fields, Origin
from holdfast_cli.start.marathon.left_out import PULL_SECRET


@dataclass(slots=True)
class Task:
    """An app, or a container of a pod. `keys` are those of svc.yml. `offered` are the variables
    that Marathon would add, in the notation of `derived-env`. `origins` has the places in the JSON
    for paths of svc.yml below the task."""

    source: Fields
    keys: dict[str, Any] = field(default_factory=dict)
    env: dict[str, str] = field(default_factory=dict)
    offered: dict[str, str] = field(default_factory=dict)
    ports: dict[str, dict[str, Any]] = field(default_factory=dict)
    origins: dict[str, Origin] = field(default_factory=dict)

    def texts(self) -> list[str]:
        """Return the command, the arguments and the values of the variables."""
        return [self.keys.get("cmd", ""), *self.keys.get("args", ()), *self.env.values()]

    def checks(self) -> list[dict[str, Any]]:
        return [self.keys[key] for key in ("health-check", "readiness-check") if key in self.keys]

    def replace(self, old: re.Pattern[str], new: Callable[[re.Match[str]], str]) -> bool:
        """Change the `texts` and the commands of checks. Return whether the `texts` changed."""
        before = self.texts()
        self.env = {name: old.sub(new, text) for name, text in self.env.items()}
        if "args" in self.keys:
            self.keys["args"] = [old.sub(new, each) for each in self.keys["args"]]
        for owner in (each for each in (self.keys, *self.checks()) if "cmd" in each):
            owner["cmd"] = old.sub(new, owner["cmd"])
        return self.texts() != before

    def rename_variable(self, old: str, new: str) -> None:
        """Make the `offered` variables use another variable."""
        for name, value in self.offered.items():
            self.offered[name] = re.sub(rf"\b{old}\b", new, value)

    def port_source(self, name: str) -> Fields | None:
        """Return the object that defines the port; None for a port that Marathon adds."""
        origin = self.origins.get(f"ports.{name}")
        return origin[0] if origin else None

    def name_in_marathon(self, name: str) -> str:
        """Return the name that the JSON gives the port; "" if it gives none."""
        source = self.port_source(name)
        return source.text("name") if source else ""

    def rename_ports(self, names: dict[str, str]) -> None:
        """Give ports new names, also in the checks. `names` has each new name by the old one."""
        self.ports = {names.get(name, name): port for name, port in self.ports.items()}
        paths = {f"ports.{old}": f"ports.{new}" for old, new in names.items()}
        self.origins = {paths.get(path, path): origin for path, origin in self.origins.items()}
        for check in self.checks():
            owner, key = (check["http"], "port") if "http" in check else (check, "tcp")
            if owner.get(key) in names:
                owner[key] = names[owner[key]]

    def run_first(self, command: str) -> bool:
        """Put a step before the shell command. Return False if the task has no such command."""
        if "cmd" in self.keys:
            self.keys["cmd"] = f"{command} || exit\n{self.keys['cmd']}"
        return "cmd" in self.keys


@dataclass(slots=True)
class Pod:
    """`user` is for `scheduler.user`. `files` has the name of each fetched file by its old path,
    `mounted` the source in the sandbox for each path, and `host_data` what only some agents have.
    `in_sandbox` has the persistent and external volumes by their path in Marathon's sandbox.
    `docker_network` and `shares_uts` come from Docker's options `network` and `uts`.
    `origins` has the places in the JSON for paths of svc.yml below the pod.
    """

    source: Fields
    id: str
    count: int
    image: str
    under_docker: bool = False
    user: str = ""
    docker_network: str = ""
    shares_uts: bool = False
    keys: dict[str, Any] = field(default_factory=dict)
    tasks: dict[str, Task] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    mounted: dict[str, str] = field(default_factory=dict)
    in_sandbox: dict[str, dict[str, Any]] = field(default_factory=dict)
    host_data: list[str] = field(default_factory=list)
    origins: dict[str, Origin] = field(default_factory=dict)

    @property
    def has_data(self) -> bool:
        return bool(self.host_data or self.named("volumes") or self.named("external-volumes"))

    def named(self, key: str) -> dict[str, Any]:
        """Return a mapping of the pod, such as its `secrets`, to read or to fill."""
        entries: dict[str, Any] = self.keys.setdefault(key, {})
        return entries

    def path_of(self, name: str) -> str:
        """Return the absolute path of a volume of `in_sandbox`; "" if it has none."""
        volume = self.in_sandbox[name]
        path: str = volume.get("mount") or volume.get("container-path", "")
        return path if path.startswith("/") else ""

    def mount(self, name: str, path: str) -> None:
        """Give a volume of `in_sandbox` an absolute path. An external volume has only one path."""
        volume = self.in_sandbox[name]
        volume["mount" if "mount" in volume else "container-path"] = path
        self.mounted[path] = name

    def fetch(self, origin: Origin, uri: str, old_path: str = "", cached: bool = False) -> bool:
        """Add the file to `uris`. Return False if it is left out."""
        name = fetched_name(uri)
        if self.under_docker and name in ("docker.tar.gz", ".dockercfg"):
            self.source.note("", f"left out: the registry's login in {name}; {PULL_SECRET}")
            return False
        if (item := {"uri": uri} if cached else uri) not in self.keys.setdefault("uris", []):
            if name in self.files.values():
                self.source.error("", f"two fetched files would be saved as {name!r}; rename one")
            self.origins[f"uris[{len(self.keys['uris'])}]"] = origin
            self.keys["uris"].append(item)
        self.files[old_path or name] = name
        return True

    def add(self, origin: Origin, key: str, wish: str, entry: dict[str, Any]) -> None:
        """Add the entry to a mapping of the pod, unless it is there already."""
        if entry not in (entries := self.named(key)).values():
            name = free_name(wish, entries)
            entries[name] = entry
            self.origins[f"{key}.{name}"] = origin


def free_name(wish: str, taken: dict[str, Any]) -> str:
    """Return a name of letters, digits and dashes that is like the wish, and not taken."""
    name = re.sub("[^A-Za-z0-9]+", "-", wish).strip("-") or "root"
    while name in taken:
        name += f"-x{len(taken)}"
    return name
