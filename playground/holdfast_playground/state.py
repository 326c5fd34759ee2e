"""Stores the state of a cluster in its directory: settings, addresses and processes."""

import fcntl
import hashlib
import json
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, Final, Literal, Self

from holdfast_playground.addresses import Block, claims_directory
from holdfast_playground.cgroups import Cgroups
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.layout import Layout
from holdfast_playground.library import NEWEST
from holdfast_playground.processes import ProcessRecord
from holdfast_playground.programs import Programs
from holdfast_playground.spec import ClusterSpec

SCHEMA: Final = 1


@dataclass(frozen=True, slots=True)
class ClusterState:
    """The state of a cluster. `processes` are by name; ended ones stay until they are replaced."""

    spec: ClusterSpec
    block: Block
    launcher: Literal["posix", "linux"]
    library: str
    """The path of the Mesos library; empty with `programs`."""
    processes: Mapping[str, ProcessRecord] = field(default_factory=dict)
    removed: frozenset[int] = frozenset()
    cgroups: Cgroups = field(default_factory=Cgroups)
    """Only the linux launcher uses them."""
    programs: Programs | None = None

    @property
    def mesos_version(self) -> str:
        """Return the version of the masters and agents that are started from now on."""
        if self.programs:
            return self.programs.version
        return self.spec.mesos_version or NEWEST

    @property
    def enforces_limits(self) -> bool:
        """Return whether tasks are limited to their CPUs and memory."""
        return self.launcher == "linux" and self.cgroups.enforce_limits

    def with_process(self, name: str, record: ProcessRecord) -> Self:
        """Return the state after that process was started."""
        return replace(self, processes={**self.processes, name: record})


def read_state(directory: Path) -> ClusterState | None:
    """Return the state in `directory`, None if no cluster was started there. Raises
    PlaygroundError.
    """
    path = Layout(directory).state_file
    try:
        text = path.read_text()
    except FileNotFoundError:
        return None
    try:
        return _parse(json.loads(text))
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise PlaygroundError(
            f"{path} is not the state of a playground ({error!r}), so its processes are "
            "unknown. If none runs any more, delete the directory and start again."
        ) from error


def write_state(directory: Path, state: ClusterState) -> None:
    """Replace the state in `directory` atomically."""
    fresh = Layout(directory).fresh_state_file
    with fresh.open("w") as file:
        json.dump(_plain(state), file, indent=1)
        file.flush()
        os.fsync(file.fileno())
    fresh.replace(Layout(directory).state_file)


@contextmanager
def locked(directory: Path) -> Iterator[None]:
    """Let only one process at a time change the cluster.

    The lock file is outside the directory, which is created and deleted.
    """
    name = hashlib.sha256(os.fsencode(directory)).hexdigest()[:16]
    path = claims_directory() / f"cluster-{name}.lock"
    while True:
        with path.open("w") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            if not _is_at(path, file.fileno()):
                # The previous owner deleted the file, so another process may have locked a newer
                # one.
                continue
            try:
                yield
            finally:
                path.unlink()
            return


def _is_at(path: Path, descriptor: int) -> bool:
    try:
        return os.path.samestat(path.stat(), os.fstat(descriptor))
    except FileNotFoundError:
        return False


def holds_block(directory: Path, block: Block) -> bool:
    """Return True if the cluster in `directory` uses that block."""
    try:
        state = read_state(directory)
    except PlaygroundError, OSError:
        # The state is unreadable, so its processes may run: do not take its addresses.
        return True
    return state is not None and state.block == block


def _plain(state: ClusterState) -> dict[str, Any]:
    return {
        "schema": SCHEMA,
        "spec": {key: value for key, value in asdict(state.spec).items() if value is not None},
        "block": str(state.block),
        "launcher": state.launcher,
        "library": state.library,
        "processes": {name: asdict(record) for name, record in state.processes.items()},
        "removed": sorted(state.removed),
        "cgroups": asdict(state.cgroups),
        "programs": asdict(state.programs) if state.programs else None,
    }


def _tuples(spec: dict[str, Any]) -> dict[str, Any]:
    return {name: tuple(spec[name]) for name in ("zones", "agent_settings")}


def _parse(plain: dict[str, Any]) -> ClusterState:
    if plain["schema"] != SCHEMA:
        raise ValueError(f"format {plain['schema']!r}, but this version reads {SCHEMA}")
    return ClusterState(
        spec=ClusterSpec(**{**plain["spec"], **_tuples(plain["spec"])}),
        block=Block.parse(plain["block"]),
        launcher=plain["launcher"],
        library=plain["library"],
        processes={name: ProcessRecord(**record) for name, record in plain["processes"].items()},
        removed=frozenset(plain["removed"]),
        cgroups=Cgroups(**plain.get("cgroups", {})),
        programs=Programs(**plain["programs"]) if plain.get("programs") else None,
    )
