"""Provides the Mesos library: from the user's cache, or downloaded, checked and made loadable."""

import fcntl
import hashlib
import json
import os
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from holdfast_playground import elf
from holdfast_playground.errors import PlaygroundError


@dataclass(frozen=True, slots=True)
class Distribution:
    """A file of a package index, and the file that is needed from it."""

    project: str
    filename: str
    sha256: str
    member_ending: str
    version: str = ""
    """The version of Mesos, if the file has its library."""


NEWEST: Final = "1.11.0"
DIGESTS: Final[Mapping[str, str]] = {
    "1.6.2": "6744b50967fbc1cc634b711c1a73ebc709437c5c6783c3db687cfa7363e8a3d7",
    "1.7.3": "14f75c9d6d849d71e8fe476b2e9d6ec2243964ec2a692eb1ffd9c6692051f89b",
    "1.8.1": "3a0bfe4151ab0bfd7f94359743342f39fd9e21f72ab9c53151117f491200e2e0",
    "1.9.0": "6829dc7ee6400b7a6d186e966a25d217638b365f5a9ba0b783222a5858f56dcf",
    "1.10.0": "76f111c32a0cd82fc23aff61a85215d4d9ceebb34654d93264d8e64a27483ff5",
    NEWEST: "1d376f20bca6d05ee8b90c1c123a452b28753497ccc2f1c80ea3ac94c12e8f6e",
}
"""The Apache Mesos project's own binary releases for Python, which contain libmesos."""
LIBEVENT_BUILT_IN_SINCE: Final = (1, 8)
"""Earlier libraries load the libevent of the machine."""


def release(version: str) -> Distribution:
    """Return the file that has the library of one of the versions in DIGESTS."""
    filename = f"mesos.scheduler-{version}.linux-x86_64.tar.gz"
    return Distribution("mesos.scheduler", filename, DIGESTS[version], "/_scheduler.so", version)


def library_name(version: str) -> str:
    """Return the name of a library in the cache."""
    return f"libmesos-{version}.so"


def as_numbers(version: str) -> tuple[int, ...]:
    """Return (1, 10, 0) for 1.10.0."""
    return tuple(map(int, version.split(".")))


MESOS: Final = release(NEWEST)
LIBRARY_NAME: Final = library_name(NEWEST)

Download = Callable[[Distribution, Path], None]


def cache_directory() -> Path:
    """Return the folder for downloads (XDG Base Directory Specification)."""
    base = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(base) / "holdfast" / "playground"


def download_from_index(distribution: Distribution, target: Path) -> None:
    """Download the distribution's file by its name. Raises PlaygroundError."""
    import requests

    try:
        from pypi_simple import PYPI_SIMPLE_ENDPOINT, PyPISimple, UnsupportedContentTypeError
    except ImportError as error:
        raise PlaygroundError(
            f"Downloading Mesos needs the package pypi-simple ({error}). "
            "In the checkout of Holdfast, type: pip install '.[playground]'"
        ) from error

    try:
        with PyPISimple(os.environ.get("PIP_INDEX_URL") or PYPI_SIMPLE_ENDPOINT) as index:
            packages = index.get_project_page(distribution.project).packages
            package = next((p for p in packages if p.filename == distribution.filename), None)
            if package is None:
                raise PlaygroundError(
                    f"The package index does not have {distribution.filename}. Set "
                    "PIP_INDEX_URL to an index that mirrors PyPI completely."
                )
            # The digest is always compared with ours below, also if the index gives none.
            index.download_package(package, target, verify=False)
    except (requests.RequestException, UnsupportedContentTypeError, OSError) as error:
        raise PlaygroundError(
            f"Cannot download {distribution.filename} (27 MB, once): {error}. Check the "
            "connection, or PIP_INDEX_URL if you use a mirror, and try again."
        ) from error


def library(
    directory: Path | None = None,
    distribution: Distribution = MESOS,
    download: Download = download_from_index,
) -> Path:
    """Return the path of the loadable library; download it if the cache has none or a damaged one.

    Safe to call from several processes at once. Raises PlaygroundError.
    """
    directory = directory or cache_directory()
    directory.mkdir(parents=True, exist_ok=True)
    target = directory / library_name(distribution.version)
    with _locked(directory / "lock"):
        if not is_intact(target):
            _install(target, distribution, download)
    return target


def is_intact(target: Path) -> bool:
    """Return True if the cached file is identical to the one that was written."""
    record = _record_of(target)
    try:
        noted = json.loads(record.read_text())
        # Compare the size first, which is faster than reading 120 MB.
        return bool(target.stat().st_size == noted["size"] and _sha256(target) == noted["sha256"])
    except OSError, ValueError, KeyError, TypeError:
        return False


def _install(target: Path, distribution: Distribution, download: Download) -> None:
    with tempfile.TemporaryDirectory(dir=target.parent, prefix=".download-") as scratch:
        archive = Path(scratch) / distribution.filename
        download(distribution, archive)
        found = _sha256(archive)
        if found != distribution.sha256:
            raise PlaygroundError(
                f"The download of {distribution.filename} is damaged, or is not the released "
                f"file: sha256 {found}, expected {distribution.sha256}. Nothing was stored; try "
                "again."
            )
        patched = elf.renamed(_member(archive, distribution.member_ending))
        fresh = Path(scratch) / target.name
        fresh.write_bytes(patched)
        fresh.chmod(0o644)
        record = Path(scratch) / "record"
        record.write_text(
            json.dumps({"size": len(patched), "sha256": hashlib.sha256(patched).hexdigest()})
        )
        # The record comes last: after a crash both do not match, and the next call repairs that.
        fresh.replace(target)
        record.replace(_record_of(target))


def _member(archive: Path, ending: str) -> bytes:
    with tarfile.open(archive) as tar:
        for member in tar:
            if member.name.endswith(ending):
                content = tar.extractfile(member)
                if content is not None:
                    return content.read()
    raise PlaygroundError(f"{archive.name} contains no file that ends with {ending}.")


def _record_of(target: Path) -> Path:
    return target.with_suffix(".json")


def _sha256(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@contextmanager
def _locked(path: Path) -> Iterator[None]:
    with path.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
