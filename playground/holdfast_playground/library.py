"""Provides the Mesos library: from the user's cache, or downloaded, checked and made loadable."""

import fcntl
import hashlib
import json
import os
import tarfile
import tempfile
from collections.abc import Callable, Iterator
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


# The Apache Mesos project's own binary release for Python, which contains libmesos.
MESOS: Final = Distribution(
    project="mesos.scheduler",
    filename="mesos.scheduler-1.11.0.linux-x86_64.tar.gz",
    sha256="1d376f20bca6d05ee8b90c1c123a452b28753497ccc2f1c80ea3ac94c12e8f6e",
    member_ending="/_scheduler.so",
)
LIBRARY_NAME: Final = "libmesos-1.11.0.so"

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
    target = directory / LIBRARY_NAME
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
    except (OSError, ValueError, KeyError, TypeError):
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
