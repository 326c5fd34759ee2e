"""The program `download SANDBOX`: puts each proven file where `unpack` finds it.

A file comes from the agent's fetcher, from the cache, from a mirror or from its `uri`, in this
order. A cache that does not work never keeps a task from starting.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import sys
import time
from typing import Callable, Iterable, Iterator, Mapping, Sequence

from holdfast_executor.contract import FETCHED_FOLDER
from holdfast_executor.contract.downloads import Download, cannot_fetch, decode, is_http
from holdfast_executor.downloads import (
    ENV_DOWNLOADS,
    FAILED,
    FULL,
    NOTE,
    PROGRESS,
    USES,
    WARNING,
    proof,
)
from holdfast_executor.downloads.cache import Cache, Record, open_cache
from holdfast_executor.downloads.proof import MB, Content, NoRoom, Unusable

ASK_SECONDS = 5.0
"""How long a server may take to say whether a cached file without a checksum has changed."""
REPORT_SECONDS = 10.0
"""The scheduler stores each report."""

Say = Callable[[str, str], None]


def main(arguments: Sequence[str], environment: Mapping[str, str]) -> int:
    """Return 0 if all files are in place."""
    (sandbox,) = arguments
    return 0 if fetch_all(sandbox, decode(environment[ENV_DOWNLOADS]), environment, _say) else 1


def _say(word: str, text: str) -> None:
    sys.stdout.buffer.write(os.fsencode(f"{word} {' '.join(text.splitlines())}\n"))
    sys.stdout.buffer.flush()


def fetch_all(
    sandbox: str, downloads: Sequence[Download], environment: Mapping[str, str], say: Say
) -> bool:
    """Return whether all files are in place. If not, the last thing said is why."""
    cache = None
    try:
        if any(is_http(each.uri) for each in downloads):
            cache = open_cache(environment)
    except OSError as error:
        say(WARNING, f"nothing is cached, so the next start downloads again: {error}")
    for download in downloads:
        try:
            Fetch(download, sandbox, cache if is_http(download.uri) else None, say).run()
        except (Unusable, OSError) as error:
            text = f"{cannot_fetch(download.name)}{error}. Nothing was started"
            say(FULL if isinstance(error, NoRoom) else FAILED, text)
            return False
    return True


class Fetch:
    """Gets one file. It has its name in the sandbox only when it is proven."""

    def __init__(self, download: Download, sandbox: str, cache: Cache | None, say: Say) -> None:
        self._download = download
        self._name = download.name
        self._cache = cache
        self._say = say
        self._folder = os.path.join(sandbox, FETCHED_FOLDER, str(download.number))
        self._target = os.path.join(self._folder, download.name)
        self._part = f"{self._folder}.part"
        self._address = _key(download.uri)
        self._proven = _key(download.uri, download.sha256, download.sha512)

    def run(self) -> None:
        """Raises Unusable or OSError."""
        if os.path.exists(self._target) or not is_http(self._download.uri):
            self._take_from_agent()
            return
        os.makedirs(self._folder, exist_ok=True)
        try:
            cached = self._take_from_cache()
            if cached is None:
                self._download_for_all()
            elif not self._download.has_checksum:
                self._look_for_newer(cached)
        finally:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(self._part)

    def _take_from_agent(self) -> None:
        try:
            content = proof.measure(self._download, proof.chunks_of(self._target))
            self._prove(content, self._target)
        except Unusable as error:
            raise Unusable(f"the agent has fetched it, but: {error}") from None
        self._keep(content, {})

    # The cache

    def _take_from_cache(self) -> Record | None:
        """Copy the file from the cache, and return what is known of it; None if it is not there.

        A checksum alone finds no file: if it was forgotten beside the address of a new release,
        the former release would start, and only on the agents that have it.
        """
        cache, download = self._cache, self._download
        if cache is None:
            return None
        keys = [self._proven, self._address] if download.has_checksum else [self._address]
        for key in keys:
            record = cache.record(key)
            if record is None or not cache.has(record.sha256):
                continue
            if download.sha256 not in ("", record.sha256):
                continue
            try:
                content = self._write(_cached(cache, record.sha256))
                if content.sha256 != record.sha256:
                    raise Unusable("its content has changed")
            except NoRoom:
                raise
            except Unusable as error:
                self._say(NOTE, f"{self._name}: the copy in {cache.path} is not used: {error}")
                with contextlib.suppress(OSError):  # then the next start finds it damaged again
                    cache.remove(record.sha256)
                continue
            if content.sha512 == download.sha512:
                os.replace(self._part, self._target)
                self._say(NOTE, f"{self._name}: taken from {cache.path}")
                self._keep(content, record.validators if key == self._address else None)
                return record
        return None

    def _keep(self, content: Content, validators: Mapping[str, str] | None) -> None:
        """Have the proven file in the cache, under all keys by which it may be looked for.

        `validators` is None unless the file came from its own address: a mirror does not tell
        other services what that address gives.
        """
        cache = self._cache
        if cache is None:
            return
        proven = self._download.has_checksum
        records = {self._proven: Record(content.sha256, {})} if proven else {}
        known = cache.record(self._address)
        # A checksum may ask for an older file than the one that the address gives to others.
        if validators is not None and (not proven or known is None or not cache.has(known.sha256)):
            records[self._address] = known = Record(content.sha256, validators)
        try:
            cache.store(content.sha256, self._target, records)
        except OSError as error:
            text = f"{self._name} is not cached, so the next start downloads it again: {error}"
            self._say(WARNING, text)
        if cache.has(content.sha256):
            is_at_address = known is not None and known.sha256 == content.sha256
            keys = {*records, self._address} if is_at_address else records
            for name in (content.sha256, *(f"{key}.json" for key in keys)):
                self._say(USES, os.path.join(cache.path, name))

    # Servers

    def _download_for_all(self) -> None:
        """Download, unless another instance on this agent asks the same servers already."""
        download = self._download
        text = f"waiting for {self._name}, which another instance on its agent downloads"
        with contextlib.ExitStack() as held:
            if self._cache is not None:
                key = _key(self._proven, *download.mirrors)
                try:
                    held.enter_context(self._cache.lock(key, lambda: self._say(PROGRESS, text)))
                except OSError as error:
                    self._say(NOTE, f"cannot lock a file in {self._cache.path}: {error.strerror}")
            if self._take_from_cache() is None:
                self._try_each([*download.mirrors, download.uri])

    def _try_each(self, uris: Sequence[str]) -> None:
        """Leave a slow server for the next one, and return to it if no other has the file."""
        from holdfast_executor.downloads import source  # slow, and a cached file needs none of it

        problems: dict[str, Unusable] = {}
        turns = [(uri, False) for uri in uris]
        while turns:
            uri, patient = turns.pop(0)
            try:
                self._get(uri, source.SILENT_SECONDS, None, patient=patient or not turns)
            except Unusable as error:
                problems[uri] = error
                self._say(NOTE, f"{self._name}: {source.host_of(uri)}: {error}")
                if isinstance(error, source.Slow):
                    turns.append((uri, True))
            else:
                return
        kind = NoRoom if isinstance(problems[uris[-1]], NoRoom) else Unusable
        # Its own address comes first, because a long message is cut.
        raise kind("; ".join(f"{source.host_of(uri)}: {problems[uri]}" for uri in reversed(uris)))

    def _look_for_newer(self, cached: Record) -> None:
        """Without a checksum the file is what the address gives, as long as it gives one."""
        from holdfast_executor.downloads import source

        uri = self._download.uri
        try:
            self._get(uri, ASK_SECONDS, cached, patient=False)
        except Unusable as error:
            self._say(
                NOTE, f"{self._name}: the cached copy is used; {source.host_of(uri)}: {error}"
            )

    def _get(self, uri: str, seconds: float, cached: Record | None, *, patient: bool) -> None:
        from holdfast_executor.downloads import source

        doing = f"downloading {self._name} from {source.host_of(uri)}"
        due = time.monotonic() + REPORT_SECONDS

        def on_progress(done: int) -> None:
            nonlocal due
            if time.monotonic() >= due:
                due = time.monotonic() + REPORT_SECONDS
                of = f" of {answer.size / MB:.1f}" if answer.size else ""
                self._report(f"{doing}: {done / MB:.1f}{of} MB")

        self._report(f"looking for a newer {self._name}" if cached else doing)
        validators = cached.validators if cached else {}
        answer = source.ask(uri, validators, seconds, proven=self._download.has_checksum)
        if answer.unchanged:
            return
        proof.need_room(self._folder, answer.size, self._free_up)
        content = self._write(answer.chunks(on_progress, patient))
        if cached is None or cached.sha256 != content.sha256:
            self._prove(content, self._part)
        os.replace(self._part, self._target)
        self._say(NOTE, f"{self._name}: from {source.host_of(uri)}, sha256 {content.sha256}")
        self._keep(content, answer.validators if uri == self._download.uri else None)

    def _report(self, text: str) -> None:
        self._say(PROGRESS, text)
        if self._cache is not None:
            self._cache.show_progress()

    # The sandbox

    def _write(self, chunks: Iterable[bytes]) -> Content:
        return proof.measure(self._download, proof.written(self._part, chunks, self._free_up))

    def _free_up(self) -> bool:
        return self._cache is not None and self._cache.evict_for(self._folder)

    def _prove(self, content: Content, path: str) -> None:
        if self._download.has_checksum:
            proof.check_checksums(self._download, content)
        else:
            proof.check_form(self._name, path)


def _key(*words: str) -> str:
    """Return a name for a file of the cache that shows no credential."""
    return f"uri-{hashlib.sha256(ascii(words).encode()).hexdigest()}"


def _cached(cache: Cache, sha256: str) -> Iterator[bytes]:
    try:
        yield from cache.read(sha256)
    except OSError as error:
        raise Unusable(f"it cannot be read: {error.strerror}") from None
