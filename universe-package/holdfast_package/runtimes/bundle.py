"""Packs the archives of the runtimes into the one file that a scheduler is installed with."""

import io
import tarfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from holdfast_package.runtimes import archive, lock
from holdfast_package.tools import BuildError, sha256

_OF_THE_SCHEDULER = ("python", "restic")


def archives(supplied: Mapping[str, Path]) -> list[Path]:
    """Build all locked runtimes. `supplied` has files to take for makers' archives, by runtime."""
    entries = lock.read()
    for name in _OF_THE_SCHEDULER:
        if sum(runtime.startswith(f"{name}-") for runtime in entries) != 1:
            raise BuildError(f"{lock.FILE} must have one {name}. Run `./package lock {name}`.")
    released = [runtime for runtime, entry in entries.items() if entry.release]
    if unknown := supplied.keys() - released:
        raise BuildError(f"--archive takes {', '.join(released)}, but not {min(unknown)}.")
    return [archive.build(name, entry, supplied.get(name)) for name, entry in entries.items()]


def write(path: Path, runtimes: Sequence[Path]) -> None:
    """Write the folder `runtimes` as a tar file. What the scheduler runs is also there unpacked."""
    with tarfile.open(path, "w", format=tarfile.GNU_FORMAT) as bundle:

        def add(name: str, content: bytes) -> None:
            info = tarfile.TarInfo(f"runtimes/{name}")
            info.size = len(content)
            bundle.addfile(info, io.BytesIO(content))

        add("SHA256SUMS", "".join(f"{sha256(file)}  {file.name}\n" for file in runtimes).encode())
        for file in runtimes:
            add(file.name, file.read_bytes())
            if (name := file.name.partition("-")[0]) in _OF_THE_SCHEDULER:
                with tarfile.open(file) as runtime:
                    for member in runtime:
                        content = runtime.extractfile(member) if member.isfile() else None
                        member.name = f"runtimes/{name}/{member.name}"
                        bundle.addfile(member, content)
