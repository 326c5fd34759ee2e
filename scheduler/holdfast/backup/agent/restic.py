"""One folder of a repository, worked on with restic: the `Repository` of the steps.

Each start of restic takes half a second to derive the key. So the listing is kept until something
is written, and locks are looked at only when one was in the way.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import tempfile
import time
from contextlib import suppress
from itertools import chain
from typing import Any, Callable, Iterable, Iterator, Mapping, NamedTuple, Sequence

from holdfast.backup.agent import permissions
from holdfast.backup.agent import restic_failures as failures
from holdfast.backup.agent.restic_call import BLOCK, Broke, Call, Ended, Limits, Owner
from holdfast.backup.agent.restic_locks import is_abandoned_file, is_left_behind
from holdfast.core.repository.contents import Partial, Snapshot, backups_in
from holdfast.core.repository.trouble import Failed, Trouble
from holdfast.core.repository.work import FORMER_PASSWORD, PASSWORD

URL = "RESTIC_REPOSITORY"

SHARED = "holdfast-backups"
"""The file that tells a repository's folder from one where its disk is not mounted."""

OPEN_SECONDS, STALL_SECONDS = 30.0, 300.0
"""How long restic may get no further while it opens a repository, and at other work."""

LOCK_PAUSE = 3.0
"""The pause between tries while a lock is in the way."""

SAME_PLACE = 64 << 20
"""Two reads that break off within so many bytes have met the same block: restic reads ahead."""

LARGE = 32 << 30
"""With so many bytes, the index takes too much memory to be in several processes at once."""

SET_ASIDE = "damaged"
"""The folder for files of blocks that are not what was saved."""

_CHECK = ("check", "--no-lock", "--no-cache")
"""With a lock it would keep backups out, also after it was killed."""

_LIST = ("snapshots", "--json", "--no-lock")


class Options(NamedTuple):
    """`limit` is the seconds of each call, `stall` those without progress, which is also how long
    a lock is waited for. `host` is the name that snapshots get. `cache` is restic's folder for
    that; "" for none. `flags` are added to each call.

    `own`: only this caller saves here, one thing at a time. The file `note` has the ids of its
    processes that may have left a lock. By both, locks of killed runs are known.

    `masked` removes credentials from errors, and `show` gets restic's errors as they come.
    The scheduler is not `of_service`, and may work as the `owner` of the folder.
    """

    limit: float | None = None
    stall: float = STALL_SECONDS
    host: str = "holdfast"
    cache: str = ""
    flags: Sequence[str] = ()
    own: bool = False
    note: str = os.devnull
    masked: Callable[[str], str] = str
    show: Callable[[bytes], object] | None = None
    of_service: bool = True
    owner: Owner | None = None


def urls_of(url: str, folder: str) -> list[str]:
    """Return where a folder may be. The first with a repository counts; a new one gets the last.

    rest-server allows two levels of folders, of which one may be the user's. Other servers of that
    protocol allow any, and have the folders that releases before 0.4.0 made.
    """
    flat = [f"{url}/{folder.replace('/', '~')}"] if url.startswith("rest:") else []
    return list(dict.fromkeys([f"{url}/{folder}", *flat]))


def path_of(url: str) -> str | None:
    """Return the folder of this machine that restic takes a URL for; None for other storage."""
    if url.startswith("local:"):
        return url[len("local:") :]
    return url if url.startswith(("/", "../")) or ":" not in url else None


class Restic:
    """`environment` is all that restic gets, with the URL of the whole repository. All raises
    Failed. One thread uses it at a time."""

    def __init__(
        self,
        program: str,
        environment: Mapping[str, str],
        folder: str,
        options: Options = Options(),  # noqa: B008 (it cannot be changed)
    ) -> None:
        self.folder = folder
        self._program, self._environment, self._options = program, environment, options
        self._urls = urls_of(environment[URL], folder)
        self._former = environment.get(FORMER_PASSWORD, "")
        self._listing: list[Snapshot] | None = None
        self._broken_locks: set[str] = set()
        self._early: dict[tuple[str, ...], Call] = {}
        self._with_blocks: set[str] | None = None

    def begin_check(self) -> None:
        """Start what `is_whole` will ask for, beside other calls."""
        self._begin(_CHECK)

    def begin_read(self, snapshot: str, file: str) -> None:
        """Start what `read` will ask for, beside other calls."""
        self._begin(_dump(snapshot, file))

    def begin_save(self, file: str, tags: Sequence[str]) -> None:
        """Start what `save` will ask for, beside other calls. It stores nothing before that."""
        self._begin(self._backup(file, tags))

    def close(self) -> None:
        """End what was begun and not asked for."""
        while self._early:
            self._early.popitem()[1].close()

    def snapshots(self) -> Sequence[Snapshot] | None:
        while self._listing is None:
            ended = self._try(*_LIST, stall=OPEN_SECONDS)
            if ended.code == 0:
                self._listing = self._listed_by(ended)
                del self._urls[1:]
                if self._early and _may_be_large(self._listing):
                    self.close()
                self._former = ""
            elif self._former and failures.trouble_of(ended) is Trouble.WRONG_PASSWORD:
                self._environment, self._former = {**self._environment, PASSWORD: self._former}, ""
            elif not failures.is_missing(ended):
                raise self._failure(ended, Trouble.UNREACHABLE)
            elif len(self._urls) > 1:
                del self._urls[0]
            else:
                self._must_be_new()
                return None
        return self._listing

    def create(self) -> None:
        self._changes()
        ended = self._try("init", url=self._url(), stall=OPEN_SECONDS)
        if ended.code != 0:
            raise self._failure(ended, Trouble.UNREACHABLE)
        self._listing = []

    def is_whole(self) -> bool:
        return self._passes(*_CHECK)

    def read_part(self, part: int, parts: int) -> bool:
        subset = f"--read-data-subset={part}/{parts}"
        ended = self._try(*_CHECK, subset, url=self._url())
        if ended.code != 0:
            self._must_answer(ended)
            if b"read group #" not in ended.output and not failures.shows_loss(ended):
                raise self._failure(ended, Trouble.UNREACHABLE)  # it has not got to the blocks
            self._drop_corrupt(ended.errors + ended.output.decode("utf-8", "replace"))
        return ended.code == 0

    def repair(self) -> None:
        self.run("rebuild-index", "--no-cache", alone=True)

    def has_blocks(self, snapshot: str) -> bool:
        words = ("stats", "--no-lock", "--no-cache", "--mode", "raw-data")
        if self._with_blocks is None:  # mostly, one call tells it of all that are not marked
            listing = self.snapshots() or ()
            marked = {each.id for each in backups_in(self.folder, listing) if each.damaged}
            others = [each["id"] for each in listing if each["id"] not in marked]
            self._with_blocks = set(others if marked and self._passes(*words, *others) else ())
        if snapshot in self._with_blocks:
            return True
        for _ in range(2):  # once may be the network
            if (ended := self._try(*words, snapshot, url=self._url())).code == 0:
                return True
            self._must_answer(ended)
        self._must_be_loss(ended)
        return False

    def length(self, snapshot: str) -> int:
        told = json_in(self.run("stats", "--json", "--no-lock", snapshot))
        if not told.get("total_file_count"):  # it succeeds also if it cannot read the snapshot
            raise failures.failure(Trouble.UNREACHABLE, f"cannot read snapshot {snapshot[:8]}")
        return int(told["total_size"])

    def save(self, file: str, tags: Sequence[str], blocks: Iterable[bytes]) -> str:
        words, url, rest = self._backup(file, tags), self._url(), iter(blocks)
        early = {words: self._early.pop(words)} if words in self._early else {}
        self._changes()
        self._early = early
        begun = time.monotonic()
        first: list[bytes] = []  # what the pipe took, to send it again if a lock was in the way
        while True:
            sent, ended = 0, None
            with self._call(words, url) as call:
                try:
                    for number, block in enumerate(chain(list(first), rest)):
                        if number == len(first) and sent <= BLOCK:
                            first.append(block)
                        call.write(block)
                        sent += len(block)
                except Broke:
                    ended = call.end()
                    ended = ended._replace(code=failures.FAILURE) if ended.code == 0 else ended
                ended = ended or call.end()
            if ended.code == 0:
                return str(json_in(ended.output)["snapshot_id"])
            if sent > BLOCK:
                self._must_answer(ended)
                raise self._failure(ended, Trouble.OTHER)
            self._wait_for_locks(ended, begun, alone=False)

    def read(self, snapshot: str, file: str) -> Iterator[bytes]:
        words, length = _dump(snapshot, file), 0
        with self._call(words, self._url()) as call:
            for block in call.blocks():
                length += len(block)
                yield block
            ended = call.end()
        if ended.code != 0:
            self._must_answer(ended)
            self._must_be_loss(ended)
            if not self._breaks_again(words, length):
                raise self._failure(ended, Trouble.UNREACHABLE)
            raise Failed(
                f"blocks of the backup are lost or damaged. Use another one ({self._words(ended)})",
                Trouble.DAMAGED,
            )

    def forget(self, snapshots: Sequence[str]) -> None:
        self.run("forget", *snapshots, alone=True)

    def prune(self) -> None:
        listing = self._listing
        try:
            self.run("prune", alone=True)
        except Failed as error:
            if error.trouble is not Trouble.OTHER or self.is_whole():
                raise
            raise Failed(
                "a backup lacks blocks. `holdfast backup delete` removes it now, `keep` in a week",
                Trouble.DAMAGED,
            ) from error
        self._listing = listing

    def run(
        self, *words: str, alone: bool = False, input: bytes = b"", cwd: str | None = None
    ) -> bytes:
        """Return the output of any command. `alone`: it locks the repository for itself."""
        url, begun = self._url(), time.monotonic()
        if "--no-lock" not in words:
            self._changes()
        while True:
            with self._call(words, url, cwd=cwd) as call:
                if "--no-lock" not in words:
                    with open(self._options.note, "a") as file:
                        file.write(f" {call.pid}")
                with suppress(Broke):  # its end says why
                    call.write(input)
                ended = call.end()
            if ended.code == 0:
                if alone:  # so no lock of an earlier one is left
                    open(self._options.note, "w").close()
                return ended.output
            if "--no-lock" in words:
                self._must_answer(ended)
                raise self._failure(ended, Trouble.OTHER)
            self._wait_for_locks(ended, begun, alone)

    def _listed_by(self, ended: Ended) -> list[Snapshot]:
        """restic succeeds, and leaves out what it cannot read: even all, if it cannot list them."""
        listing: list[Snapshot] = json_in(ended.output) or []
        if not failures.has_complained(ended):
            return listing
        ids = self._answer("list", "snapshots", "--no-lock").output.decode().split()
        found = {each["id"]: each for each in listing if each["id"] in ids}
        if len(found) < len(ids):
            ended = self._answer(*_LIST)
            found.update((each["id"], each) for each in json_in(ended.output) or ())
        if unread := sorted(set(ids) - set(found)):
            why = (
                f"{len(unread)} of its snapshots cannot be read. Make snapshots/{unread[0][:8]}*"
                f" in {self.folder} readable, or move it away if it is damaged"
            )
            return Partial(found.values(), Failed(f"{why} ({self._words(ended)})"))
        return list(found.values())

    def _changes(self) -> None:
        """Drop what is known of the repository."""
        self._listing = self._with_blocks = None
        self.close()

    def _backup(self, file: str, tags: Sequence[str]) -> tuple[str, ...]:
        words = ("backup", "--json", "--quiet", "--stdin", "--stdin-filename", file)
        return (*words, "--host", self._options.host, *(f"--tag={tag}" for tag in tags))

    def _begin(self, words: tuple[str, ...]) -> None:
        if len(self._urls) == 1 and not self._former:
            self._early[words] = self._call(words, self._urls[0], quiet=words == _CHECK)

    def _url(self) -> str:
        if len(self._urls) > 1 or self._former:
            self.snapshots()
        return self._urls[0]

    def _call(
        self,
        words: Sequence[str],
        url: str,
        stall: float = STALL_SECONDS,
        cwd: str | None = None,
        quiet: bool = False,
    ) -> Call:
        if tuple(words) in self._early:
            return self._early.pop(tuple(words))
        options = self._options
        cache = f"--cache-dir={options.cache}" if options.cache else "--no-cache"
        try:
            return Call(
                [self._program, *words, cache, *options.flags],
                {**self._environment, URL: url},
                Limits(options.limit, min(stall, options.stall)),
                None if quiet else options.show,
                cwd,
                options.owner,
            )
        except OSError as error:
            raise Failed(f"restic could not be started: {error}") from error

    def _try(self, *words: str, url: str = "", stall: float = STALL_SECONDS) -> Ended:
        """Return what came of a command whose failure may be an answer, and is not shown."""
        with self._call(words, url or self._urls[0], stall, quiet=True) as call:
            return call.end()

    def _passes(self, *words: str) -> bool:
        """Return whether a command succeeds, in a repository that answers."""
        ended = self._try(*words, url=self._url())
        if ended.code != 0:
            self._must_answer(ended)
        return ended.code == 0

    def _words(self, ended: Ended) -> str:
        return failures.last_words(ended._replace(errors=self._options.masked(ended.errors)))

    def _denial(self, ended: Ended) -> Failed | None:
        root, options = path_of(self._environment[URL]), self._options
        path = permissions.denied_in(root, ended.errors) if root else None
        if root is None or path is None:
            return None
        user = options.owner.user if options.owner else os.geteuid()
        return permissions.denial(root, path, user, options.of_service or bool(options.owner))

    def _failure(self, ended: Ended, otherwise: Trouble) -> Failed:
        if (denial := self._denial(ended)) is not None:
            return denial
        trouble = failures.trouble_of(ended) or otherwise
        words = self._words(ended)
        return failures.failure(trouble, f"restic: {words}" if trouble is Trouble.OTHER else words)

    def _must_answer(self, failed: Ended) -> list[str]:
        """Raise Failed if the cause of a failure is known, or the repository does not answer a
        second look. Return the ids of its locks."""
        if failures.trouble_of(failed) is not None or self._denial(failed) is not None:
            raise self._failure(failed, Trouble.OTHER)
        return sorted(self._answer("list", "locks", "--no-lock").output.decode().split())

    def _answer(self, *words: str) -> Ended:
        """Return the success of a short command."""
        ended = self._try(*words, stall=OPEN_SECONDS)
        if ended.code != 0:
            raise self._failure(ended, Trouble.UNREACHABLE)
        return ended

    def _must_be_loss(self, failed: Ended) -> None:
        """Raise Failed without evidence that what a command could not read is gone or corrupt.
        Storage also refuses single files: for their owner, their class, or its own load."""
        if not failures.shows_loss(failed):
            lost = failures.lost_files(self._try(*_CHECK, url=self._url()))
            if not any(id_ in failed.errors for id_ in lost):
                raise self._failure(failed, Trouble.UNREACHABLE)

    def _must_be_new(self) -> None:
        """Raise Failed if a folder of this machine shows that it is not simply without backups."""
        root = path_of(self._environment[URL])
        if root is None:
            return
        must_be_shared(root)
        with suppress(FileNotFoundError):
            if os.listdir(os.path.join(root, self.folder, "snapshots")):
                raise Failed(
                    f"{self.folder} of the repository has backups, but has lost its file `config`."
                    " Put that back, or move the folder away",
                    Trouble.DAMAGED,
                )

    def _breaks_again(self, words: Sequence[str], where: int) -> bool:
        """Return whether a second read breaks off where the first did, as no network does."""
        length = 0
        with self._call(words, self._url()) as call:
            for block in call.blocks():
                length += len(block)
                if length > where + SAME_PLACE:
                    return False
            ended = call.end()
        if ended.code != 0:
            self._must_answer(ended)
        return ended.code != 0 and length >= where - SAME_PLACE

    def _wait_for_locks(self, failed: Ended, begun: float, alone: bool) -> None:
        """Return when a command that has failed is worth another try; else raise Failed.

        `restic unlock` alone sends SIGHUP to whichever process has the number of a killed one by
        now, which may be the database.
        """
        if failed.code is None and not failed.errors and self._is_locked_by_another(alone):
            raise failures.failure(Trouble.LOCKED, self._words(failed))
        ids = self._must_answer(failed)
        broken = set(self._broken_locks)  # an upload may be under way at the first look
        locks = {id_: self._lock(id_) for id_ in ids}
        in_the_way = [each for each in locks.values() if alone or each is None or each["exclusive"]]
        if not in_the_way and not failures.was_locked(failed):
            raise self._failure(failed, Trouble.OTHER)
        broken &= self._broken_locks
        left = [
            id_ in broken if lock is None else is_left_behind(lock, self._options)
            for id_, lock in locks.items()
        ]
        if left and all(left) and self._must_answer(failed) == ids:
            self._unlock(ids)
            if set(ids).isdisjoint(self._must_answer(failed)):
                return
        patience = min(self._options.stall, self._options.limit or STALL_SECONDS)
        if time.monotonic() + LOCK_PAUSE > begun + patience:
            hosts = sorted({str(each["hostname"]) for each in in_the_way if each is not None})
            raise failures.failure(Trouble.LOCKED, f"on {', '.join(hosts) or 'an unknown host'}")
        time.sleep(LOCK_PAUSE)

    def _is_locked_by_another(self, alone: bool) -> bool:
        """restic 0.18 tries to lock for half a minute, and says nothing meanwhile."""
        ids = self._try("list", "locks", "--no-lock", stall=LOCK_PAUSE * 2).output.decode().split()
        locks = filter(None, map(self._lock, ids))
        return any(
            (alone or each["exclusive"]) and not is_left_behind(each, self._options)
            for each in locks
        )

    def _lock(self, id_: str) -> Mapping[str, Any] | None:
        """Return a lock; None if it cannot be read. That may be the storage, so it counts as
        broken only with evidence."""
        ended = self._try("cat", "lock", id_, "--no-lock", stall=LOCK_PAUSE * 2)
        self._broken_locks.discard(id_)
        with suppress(ValueError):
            return dict(json.loads(ended.output))
        path = path_of(self._urls[0])
        if failures.shows_loss(ended) or (path and is_abandoned_file(f"{path}/locks/{id_}")):
            self._broken_locks.add(id_)
        return None

    def _unlock(self, ids: Sequence[str]) -> None:
        """restic can only remove all locks, also one that is made meanwhile."""
        path = path_of(self._urls[0])
        if path is None:
            self._try("unlock", "--remove-all", stall=OPEN_SECONDS)
        for id_ in ids if path else ():
            with suppress(OSError):  # the caller looks whether they are gone
                os.unlink(f"{path}/locks/{id_}")

    def _drop_corrupt(self, complaints: str) -> None:
        """Take the files of blocks out of use that a check names, if a second look agrees."""
        named = tuple(set(re.findall(r"\b[0-9a-f]{8,64}\b", complaints)))
        packs = self.run("list", "packs", "--no-lock").decode().split()
        corrupt = [id_ for id_ in packs if id_.startswith(named) and not self._is_intact(id_)]
        if not corrupt:
            return
        path = path_of(self._url())
        if path is not None:
            os.makedirs(os.path.join(path, SET_ASIDE), exist_ok=True)
            for id_ in corrupt:
                os.rename(f"{path}/data/{id_[:2]}/{id_}", os.path.join(path, SET_ASIDE, id_))
        elif self._version() >= (0, 17):
            with tempfile.TemporaryDirectory() as place:  # for the copies that restic makes
                self.run("repair", "packs", *corrupt, alone=True, cwd=place)
        else:
            raise Failed(
                "the repository has damaged files. Give the scheduler restic 0.17 or later, or"
                f" delete {self.folder}/data/{corrupt[0][:2]}/{corrupt[0]}",
                Trouble.DAMAGED,
            )
        self.repair()

    def _is_intact(self, pack: str) -> bool:
        """A file of blocks has its digest as its name."""
        digest = hashlib.sha256(self.run("cat", "pack", pack, "--no-lock", "--no-cache"))
        return digest.hexdigest() == pack

    def _version(self) -> tuple[int, ...]:
        found = re.search(rb"(\d+)\.(\d+)", self._try("version").output)
        return tuple(map(int, found.groups())) if found else ()


def _may_be_large(listing: Sequence[Snapshot]) -> bool:
    backups = backups_in("", listing)
    return sum(each.manifest.length if each.manifest else LARGE for each in backups) >= LARGE


def _dump(snapshot: str, file: str) -> tuple[str, ...]:
    """Without the cache, which has index and trees also if the repository has lost them."""
    return ("dump", "--no-lock", "--no-cache", snapshot[:8], f"/{file}")


def must_be_shared(path: str) -> None:
    """Raise Failed unless the folder of a repository is the one that the scheduler has marked."""
    if not os.path.isabs(path):
        raise Failed(
            f"the `url` {path} is another folder for each task. Use an absolute path",
            Trouble.NOT_SHARED,
        )
    try:
        os.stat(os.path.join(path, SHARED))
    except PermissionError:
        raise permissions.denial(path, path, os.geteuid(), of_service=True) from None
    except OSError:
        raise Failed(
            f"the repository's folder lacks the scheduler's file {SHARED}. Is its disk mounted?"
            f" Nothing was read or written in {path}",
            Trouble.NOT_SHARED,
        ) from None


def json_in(output: bytes) -> Any:
    """Return the last JSON in the output of restic, some versions of which add their progress."""
    for line in reversed(output.splitlines()):
        with suppress(ValueError):
            if line.startswith((b"{", b"[", b"null")):
                return json.loads(line)
    raise Failed(f"restic has answered with something other than JSON: {output[-60:]!r}")
