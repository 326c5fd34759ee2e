"""Reads the folder of `--runtimes`: archives NAME-VERSION.tar.gz, and their digests."""

import hashlib
import os
import re
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from subprocess import CalledProcessError

import structlog

from holdfast import programs
from holdfast.inputs.limits import SETTINGS
from holdfast.inputs.problems import InputError
from holdfast.inputs.text import read_text
from holdfast.service.runtimes import RUNTIME
from holdfast_executor.contract.start_command import ServedRuntimes

log = structlog.get_logger("holdfast")

SUMS = "SHA256SUMS"
START_SCRIPT = Path(__file__).with_name("start.sh")
_LINE = re.compile(rf"([0-9a-fA-F]{{64}})\s+\*?(?:\./)?({RUNTIME.pattern})\.tar\.gz")
_REMEDY = f"In that folder, type `sha256sum *.tar.gz >{SUMS}`"


@dataclass(frozen=True, slots=True)
class RuntimeFolder:
    """The runtimes of a scheduler. `digests` has the SHA-256 of each archive, by NAME-VERSION."""

    path: Path = Path()
    digests: Mapping[str, str] = field(default_factory=dict)

    def served(self, url: str) -> ServedRuntimes | None:
        """Return what launches need to know, if `artifacts` are served below that URL."""
        if not self.digests:
            return None
        script = hashlib.sha256(START_SCRIPT.read_bytes()).hexdigest()
        return ServedRuntimes(url, script, self.digests)

    def artifacts(self) -> dict[str, bytes | Path]:
        """Return the files that agents fetch, by their names."""
        served = self.served("")
        if served is None:
            return {}
        archives = {served.archive(name): self.path / f"{name}.tar.gz" for name in self.digests}
        return {served.script: START_SCRIPT.read_bytes(), **archives}

    def executor(self) -> programs.Program:
        """Return the executor, with byte code also for the Python of these runtimes."""
        name = ServedRuntimes("", "", self.digests).newest("python")
        if name and not name.startswith(f"python-3.{sys.version_info.minor}."):
            try:
                return programs.executor(runtime=(name, self.path / "python/bin/python3"))
            except (OSError, CalledProcessError) as error:
                log.warning(f"executors on {name} start without byte code", reason=str(error))
        return programs.executor()

    @property
    def restic(self) -> Path | None:
        """The unpacked restic. Unlike that of this machine, it runs on agents with an old glibc."""
        program = self.path / "restic" / "bin" / "restic"
        return program if self.digests and program.is_file() else None


NO_RUNTIMES = RuntimeFolder()


def read_runtimes(folder: Path | None) -> RuntimeFolder:
    """Return the runtimes in the folder. Raises InputError.

    Agents verify the digests, too, but only after an update has stopped the server.
    """
    if folder is None:
        return NO_RUNTIMES
    sums = folder / SUMS
    digests: dict[str, str] = {}
    if not os.path.lexists(sums):
        text = "is missing. --runtimes needs the folder `runtimes` of holdfast-runtimes-*.tar"
        raise InputError(str(sums), 0, text)
    for number, line in enumerate(read_text(sums, SETTINGS, regular=True).split("\n"), 1):
        if not line.strip() or line.startswith("#"):
            continue
        found = _LINE.fullmatch(line.strip())
        if found is None:
            text = f"expected a SHA-256 and a name such as valkey-9.1.0.tar.gz. {_REMEDY}"
            raise InputError(str(sums), number, text)
        digest, name = found[1].lower(), found[2]
        archive = folder / f"{name}.tar.gz"
        if not (os.path.isfile(archive) and os.access(archive, os.R_OK)):
            text = f"{archive.name} is missing or unreadable. Add the file, or remove this line"
            raise InputError(str(sums), number, text)
        if digests.setdefault(name, digest) != digest:
            raise InputError(str(sums), number, f"{archive.name} has two digests. {_REMEDY}")
        with archive.open("rb") as content:
            if hashlib.file_digest(content, "sha256").hexdigest() != digest:
                text = f"{archive.name} is damaged: it has another SHA-256. Copy it again"
                raise InputError(str(sums), number, text)
    if not digests:
        raise InputError(str(sums), 0, f"lists no archive. {_REMEDY}")
    return RuntimeFolder(folder.resolve(), digests)
