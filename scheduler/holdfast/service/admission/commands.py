"""Lists the commands of a definition that run on the scheduler's machine.

They run as the scheduler's user, who can read the secrets of all services. `engine.command.run`
runs only what a `Policy` allows, so a key that is missing here can never run a command.
"""

import hashlib
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum

from holdfast.service.model import DrillSpec, ServiceSpec
from holdfast.service.redact import looks_secret, without_logins

OPTION = "--allow-command"
DIGEST = re.compile(r"sha256:[0-9a-f]{64}")
MAX_SHOWN = 200


class Key(StrEnum):
    """The keys of svc.yml with such a command. The values are stored."""

    DISRUPTION_CHECK = "disruption-check.command"
    ROLE = "role.command"
    ON_CHANGE = "on-change"
    DRILL_CMD = "drills.cmd"
    DRILL_UNDO = "drills.undo"


@dataclass(frozen=True, slots=True)
class SchedulerCommand:
    """A command, after Mustache tags were filled in, and the key that it is written under."""

    key: Key
    text: str

    @property
    def id(self) -> str:
        """Identifies this text under this key, without revealing it."""
        return f"{self.key} {digest(self.text)}"

    @property
    def option(self) -> str:
        """The option that allows it, for a shell. It has the digest of a text that is long, has
        several lines or may contain a secret."""
        text = self.text.strip(" \n")
        is_plain = len(text) <= MAX_SHOWN and text.isascii() and text.isprintable()
        is_private = looks_secret(text) or without_logins(text) != text
        shown = is_plain and not is_private and not text.startswith("sha256:")
        return f"{OPTION} {shlex.quote(text) if shown else digest(text)}"


def digest(text: str) -> str:
    """Return the digest of a command. Spaces and line ends around it do not count."""
    content = text.strip(" \n").encode(errors="surrogatepass")
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def scheduler_commands(spec: ServiceSpec) -> Iterator[tuple[str, SchedulerCommand]]:
    """Yield each command that would run on the scheduler's machine, with its path in svc.yml."""
    found = [
        (f"pods.{pod.type}", Key.DISRUPTION_CHECK, pod.disruption_check.command)
        for pod in spec.pods
        if pod.disruption_check is not None
    ]
    for endpoint in spec.endpoints:
        parent = f"endpoints.{endpoint.name}"
        found.append((parent, Key.ROLE, endpoint.role.command if endpoint.role else ""))
        found.append((parent, Key.ON_CHANGE, endpoint.on_change))
    for parent, key, text in found:
        if text:
            yield f"{parent}.{key}", SchedulerCommand(key, text)
    for drill in spec.drills.scenarios if spec.drills else ():
        for name, command in drill_commands(drill).items():
            yield f"drills.scenarios.{drill.name}.{name}", command


def drill_commands(drill: DrillSpec) -> dict[str, SchedulerCommand]:
    """Return the commands of a drill, by their keys. It may run only if all are allowed."""
    found = {"cmd": (Key.DRILL_CMD, drill.cmd), "undo": (Key.DRILL_UNDO, drill.undo)}
    return {name: SchedulerCommand(key, text) for name, (key, text) in found.items() if text}


def command_ids(*specs: ServiceSpec) -> frozenset[str]:
    """Return the ids of all such commands in the definitions."""
    return frozenset(command.id for spec in specs for _, command in scheduler_commands(spec))
