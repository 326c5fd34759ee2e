"""Keeps the executor's archive beside Python's own byte code, so that a start need not build it."""

import hashlib
import importlib.util
import os
import subprocess
import sys
import tempfile
import zlib
from collections.abc import Mapping
from pathlib import Path

import structlog

from holdfast.runtimes.folder import NO_RUNTIMES, RuntimeFolder
from holdfast_executor import archive

KEPT = Path(importlib.util.cache_from_source(archive.__file__)).with_suffix(".archive")
"""The digest of the archive together with all that it was made of, and then the archive."""
_DIGEST_BYTES = 32
_MOST_BYTES = 1 << 24
_ADD_BYTE_CODE = """import sys; sys.path.append(sys.argv[1])
from holdfast_executor.archive import add_byte_code; add_byte_code(sys.argv[2])"""

log = structlog.get_logger("holdfast")


def executor_archive(kept: Path = KEPT, runtimes: RuntimeFolder = NO_RUNTIMES) -> bytes:
    """Return what `archive.build` makes. A `kept` file that is damaged or outdated is replaced.

    The archive also has byte code for the Python of the runtimes.
    """
    sources = archive.sources()
    if python := runtimes.other_python:
        kept = kept.with_suffix(f".{python}{kept.suffix}")
    try:
        with kept.open("rb") as stream:
            digest, content = stream.read(_DIGEST_BYTES), stream.read(_MOST_BYTES)
        if digest == _digest(sources, content):
            return content
    except OSError as error:
        log.debug("the executor's archive is built", reason=str(error))
    with tempfile.TemporaryDirectory(prefix="holdfast-") as folder:
        path = archive.pack(sources, Path(folder))
        content = path.read_bytes()
        if python:
            program = runtimes.path / "python/bin/python3", "-ISB", "-c", _ADD_BYTE_CODE
            try:
                subprocess.check_call((*program, Path(archive.__file__).parents[1], path))
            except (OSError, subprocess.SubprocessError) as error:
                log.warning(f"executors on {python} start without byte code", reason=str(error))
                return content
            content = path.read_bytes()
    if not sys.dont_write_bytecode:
        _keep(kept, _digest(sources, content) + content)
    return content


def _digest(sources: Mapping[str, bytes], content: bytes) -> bytes:
    sizes = sorted((name, len(text)) for name, text in sources.items())
    digest = hashlib.sha256(repr((sys.version, zlib.ZLIB_RUNTIME_VERSION, sizes)).encode())
    for part in (*(sources[name] for name, _ in sizes), Path(archive.__file__).read_bytes()):
        digest.update(part)
    digest.update(content)
    return digest.digest()


def _keep(path: Path, data: bytes) -> None:
    """Whoever reads it half written finds a wrong digest."""
    try:
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW
        with open(os.open(path, flags, 0o644), "wb") as stream:
            stream.write(data)
    except OSError as error:  # as a rule, the installation belongs to another user
        log.debug("the executor's archive is not kept", reason=str(error))
