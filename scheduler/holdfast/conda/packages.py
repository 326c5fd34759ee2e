"""Chooses packages of conda-forge for x86-64 with glibc 2.17, and fetches the chosen ones."""

import asyncio
import json
import os
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import rattler
from rattler.exceptions import GatewayError, InvalidMatchSpecError, SolverError
from rattler.package_streaming import extract

from holdfast.conda.cache import FetchError, cached, download

_SYSTEM = {"__unix": "0", "__linux": "3.10", "__glibc": "2.17"}
_REMEDY = "Check the network, or set HOLDFAST_CONDA_FORGE to the URL of a mirror of conda-forge."


class Package(NamedTuple):
    """A locked package. `file` is its path in the channel: SUBDIR/NAME-VERSION-BUILD.conda."""

    file: str
    sha256: str
    license: str

    @classmethod
    def parse(cls, line: str) -> Package:
        """Read a line that `solve` has returned."""
        return cls(*line.split(" ", 2))

    @property
    def name(self) -> str:
        return Path(self.file).name.rsplit("-", 2)[0]

    @property
    def version(self) -> str:
        return self.file.rsplit("-", 2)[1]


def solve(specs: Sequence[str]) -> list[str]:
    """Return the newest packages for specs such as `python 3.13.*`, as lines for a lock file."""
    system = [
        rattler.GenericVirtualPackage(
            rattler.PackageName(name), rattler.Version(version), rattler.BuildString("0")
        )
        for name, version in _SYSTEM.items()
    ]
    solving = rattler.solve(
        [_channel()], specs, platforms=["linux-64", "noarch"], virtual_packages=system
    )
    try:
        records = asyncio.run(solving)
    except GatewayError as error:
        raise FetchError(f"Cannot read the index of conda-forge: {error}\n{_REMEDY}") from None
    except (SolverError, InvalidMatchSpecError) as error:
        raise FetchError(f"conda-forge lacks {', '.join(specs)} for glibc 2.17: {error}") from None
    lines = []
    for record in records:
        if not record.sha256:
            raise FetchError(f"conda-forge has no SHA-256 for {record.file_name}.")
        lines.append(f"{record.subdir}/{record.file_name} {record.sha256.hex()} {record.license}")
    return sorted(lines)


def read_lock(path: Path) -> list[Package]:
    """Return the packages of a lock file, which is JSON with the lists `specs` and `packages`."""
    return [Package.parse(line) for line in json.loads(path.read_text())["packages"]]


def renew_lock(path: Path) -> None:
    """Write the newest packages for the `specs` of a lock file into that file."""
    specs = json.loads(path.read_text())["specs"]
    path.write_text(json.dumps({"specs": specs, "packages": solve(specs)}, indent=2) + "\n")


def fetch(package: Package) -> Path:
    """Return the folder in the user's cache in which the package is unpacked."""

    def unpack(folder: Path) -> None:
        file = folder / Path(package.file).name
        download(f"{_channel().base_url}{package.file}", package.sha256, file, _REMEDY)
        extract(file, folder / "files")
        file.unlink()

    return cached(f"conda-{package.name}", package.sha256, unpack) / "files"


def _channel() -> rattler.Channel:
    return rattler.Channel(os.environ.get("HOLDFAST_CONDA_FORGE") or "conda-forge")
