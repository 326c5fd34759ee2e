"""Keeps the executor's archive beside Python's own byte code, so that a start need not build it."""

import hashlib
import importlib.util
import os
import sys
import tempfile
import zlib
from collections.abc import Mapping
from pathlib import Path

import structlog

from holdfast_executor import archive

KEPT = Path(importlib.util.cache_from_source(archive.__file__)).with_suffix(".archive")
"""The digest of the archive together with all that it was made of, and then the archive."""
_DIGEST_BYTES = 32
_MOST_BYTES = 1 << 24

log = structlog.get_logger("holdfast")


def executor_archive(kept: Path = KEPT) -> bytes:
    """Return what `archive.build` makes. A `kept` file that is damaged or outdated is replaced."""
    sources = archive.sources()
    try:
        with kept.open("rb") as stream:
            digest, content = stream.read(_DIGEST_BYTES), stream.read(_MOST_BYTES)
        if digest == _digest(sources, content):
            return content
    except OSError as error:
        log.debug("the executor's archive is built", reason=str(error))
    with tempfile.TemporaryDirectory(prefix="holdfast-") as folder:
        content = archive.pack(sources, Path(folder)).read_bytes()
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
