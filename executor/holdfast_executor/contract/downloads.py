"""The `uris` that the executor proves and caches. A label of its ExecutorInfo lists them.

They belong to the executor and not to a launch: it gets its files once, whichever task comes first.
So no launch requires a feature for them, and tasks join the executors of earlier releases.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import NamedTuple

ENV_CACHE_DIR = "HOLDFAST_FETCH_CACHE_DIR"
"""The folder on the agent in which each user's cache is made."""
ENV_CACHE_MB = "HOLDFAST_FETCH_CACHE_MB"
"""The size of one user's cache."""

LONGEST = 100_000
"""The most characters of the label. It becomes a variable, which Linux limits to 128 KB."""


class Download(NamedTuple):
    """A file that belongs at `FETCHED_FOLDER/number/name`. Checksums are in lower case, or empty.

    If the agent has put it there, it is only proven and cached.
    """

    number: int
    name: str
    uri: str
    sha256: str = ""
    sha512: str = ""
    mirrors: tuple[str, ...] = ()

    @property
    def has_checksum(self) -> bool:
        return bool(self.sha256 or self.sha512)


def is_http(uri: str) -> bool:
    """Return whether the executor can download from the address. The agent fetches all others."""
    return uri.strip().lower().startswith(("http://", "https://"))


def cannot_fetch(name: str) -> str:
    """Return the start of the message of a failure. The scheduler tells the file by it."""
    return f"cannot fetch {name}: "


def encode(downloads: Iterable[Download]) -> str:
    """Return the value of the label. It is plain JSON, so that the API can hide credentials."""
    return json.dumps([each._asdict() for each in downloads], separators=(",", ":"))


def decode(label: str) -> list[Download]:
    """Return what `encode` of the same release was given."""
    return [Download(**{**each, "mirrors": tuple(each["mirrors"])}) for each in json.loads(label)]
