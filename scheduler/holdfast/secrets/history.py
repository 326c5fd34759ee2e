"""Notes when the values of secrets change, in memory only."""

import hashlib
from collections.abc import Collection, Mapping

from holdfast.core.shortage import SecretVersion
from holdfast.secrets.store import SecretStore, Unavailable

MOST_VERSIONS = 100
"""Of one secret. Tasks that were launched before them count as unknown."""


class History:
    """The values that secrets have had. Their digests never leave this object."""

    def __init__(self, store: SecretStore) -> None:
        self._store = store
        self._seen: dict[str, list[tuple[bytes, SecretVersion]]] = {}
        self._numbers = 0
        self.changed: Mapping[str, tuple[SecretVersion, ...]] = {}
        """The versions of each secret that has had more than one, the latest last."""

    def look(self, paths: Collection[str], now: float) -> None:
        """Note the values that these secrets have now, and forget all other secrets."""
        self._seen = {path: self._seen.get(path, []) for path in paths}
        for path, seen in self._seen.items():
            try:
                digest = hashlib.sha256(self._store.read(path).removesuffix(b"\n")).digest()
                # Earlier schedulers have launched tasks with the first value since it was written.
                since = now if seen else min(now, self._store.unchanged_since(path) or now)
            except Unavailable:
                continue  # no task is launched with it, and the shortage says why
            if not seen or seen[-1][0] != digest:
                self._numbers += 1
                same = (version.number for known, version in seen if known == digest)
                seen.append((digest, SecretVersion(since, next(same, self._numbers))))
                del seen[:-MOST_VERSIONS]
        self.changed = {
            path: tuple(version for _, version in seen)
            for path, seen in self._seen.items()
            if len(seen) > 1
        }
