"""Keeps downloads, and what is made of them, in the user's cache."""

import fcntl
import hashlib
import os
import shutil
from collections.abc import Callable
from pathlib import Path

import requests

MOST_BYTES = 1 << 30


class FetchError(Exception):
    """A program cannot be locked, downloaded or copied. The text says what to do."""


def cached(name: str, key: object, fill: Callable[[Path], object]) -> Path:
    """Return a folder that `fill` has filled, once for each `repr(key)`. Do not change it."""
    base = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "holdfast", "programs")
    folder = base / f"{name}-{hashlib.sha256(repr(key).encode()).hexdigest()[:16]}"
    base.mkdir(parents=True, exist_ok=True)
    with Path(f"{folder}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            partial = Path(f"{folder}.partial")
            if partial.exists():
                shutil.rmtree(partial)
            partial.mkdir()
            fill(partial)
            partial.rename(folder)
    return folder


def download(url: str, sha256: str, target: Path, remedy: str) -> None:
    """Download a file and check its digest. Raises FetchError, whose text ends with `remedy`."""
    digest = hashlib.sha256()
    try:
        with requests.get(url, stream=True, timeout=(15, 180)) as answer, target.open("wb") as file:
            answer.raise_for_status()
            for piece in answer.iter_content(1 << 20):
                digest.update(piece)
                file.write(piece)
                if file.tell() > MOST_BYTES:
                    raise FetchError(f"{url} has more than {MOST_BYTES} bytes. {remedy}")
    except requests.RequestException as error:
        raise FetchError(f"Cannot download {url}: {error}\n{remedy}") from None
    if digest.hexdigest() != sha256:
        raise FetchError(
            f"{url} has the SHA-256 {digest.hexdigest()}, but the lock file expects {sha256}."
            f" The download was not used. {remedy}"
        )
