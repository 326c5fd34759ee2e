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
from pathlib import Path
from typing import Any, Iterable, Iterator, Mapping, Sequence

from holdfast.agent.backup import restic_failures as failures
from holdfast.agent.backup.restic_call import BLOCK, Broke, Ended
from holdfast.agent.backup.restic_keys import bad_config
from holdfast.agent.backup.restic_locks import Locks
from holdfast.agent.backup.restic_runner import OPEN_SECONDS, Options, Runner
from holdfast.agent.backup.restic_urls import URL, must_be_shared, path_of
from holdfast.agent.backup.rules.contents import Partial, Snapshot, backups_in
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.stream import Block
from holdfast.agent.backup.rules.work import FORMER_PASSWORD, PASSWORD

SAME_PLACE = 64 << 20
"""Two reads that break off within so many bytes have met the same block: restic reads ahead."""

LARGE = 32 << 30
"""With so many bytes, the index takes too much memory to be in several processes at once."""

PACK = 16 << 20
"""The usual bytes of a full file of blocks."""

SET_ASIDE = "damaged"
"""The folder for files of blocks that are not what was saved."""

_CHECK = ("check", "--no-lock", "--no-cache")
"""With a lock it would keep backups out, also after it was killed."""

_LIST = ("snapshots", "--json", "--no-lock")

_WRITERS = "--option=local.connections=5"
"""As many as for an object store. With the usual two, all work rests while both wait for a disk."""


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
        self._runner = Runner(program, environment, folder, options)
        self._locks = Locks(self._runner)
        self._former = environment.get(FORMER_PASSWORD, "")
        self._listing: list[Snapshot] | None = None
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
        while self._runner.early:
            self._runner.early.popitem()[1].close()

    def remove_own_locks(self, of_earlier_runs: bool) -> bool:
        """Remove what restics that broke off have left. Return whether none is known to stay."""
        broke_off = [call.pid for call in self._runner.locking if not call.has_succeeded]
        return not (broke_off or of_earlier_runs) or self._locks.remove_own(broke_off)

    def snapshots(self) -> Sequence[Snapshot] | None:
        while self._listing is None:
            ended = self._runner.attempt(*_LIST, stall=OPEN_SECONDS)
            if ended.code == 0:
                self._listing = self._listed_by(ended)
                del self._runner.urls[1:]
                if self._runner.early and _may_be_large(self._listing):
                    self.close()
                self._former = ""
            elif self._former and failures.trouble_of(ended) is FailureCode.WRONG_PASSWORD:
                self._runner.environment = {**self._runner.environment, PASSWORD: self._former}
                self._former = ""
            elif not failures.is_missing(ended):
                raise self._runner.failure(ended, FailureCode.UNREACHABLE)
            elif len(self._runner.urls) > 1:
                del self._runner.urls[0]
            else:
                self._must_be_new()
                return None
        return self._listing

    def create(self) -> None:
        self._changes()
        ended = self._runner.attempt("init", url=self._url(), stall=OPEN_SECONDS)
        if failures.is_not_empty(ended):
            raise self._config_lost()
        if ended.code != 0:
            raise self._runner.failure(ended, FailureCode.UNREACHABLE)
        if path_of(self._url()) is None:
            self.snapshots()  # before 0.17, `init` also succeeds among old backups
        else:
            self._listing = []

    def is_whole(self) -> bool:
        return self._passes(*_CHECK)

    def size(self) -> int:
        path = path_of(self._url())
        if path is None:
            return len(self._packs()) * PACK
        return sum(pack.stat().st_size for pack in Path(path, "data").glob("*/*"))

    def read_part(self, part: int, parts: int) -> bool:
        subset = f"--read-data-subset={part}/{parts}"
        ended = self._runner.attempt(*_CHECK, subset, url=self._url())
        if ended.code != 0:
            self._must_be_handed_out(ended)
            self._runner.must_answer(ended)
            has_begun = b"read group #" in ended.output
            if not has_begun and not failures.shows_loss(ended):
                raise self._runner.failure(ended, FailureCode.UNREACHABLE)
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
            if (ended := self._runner.attempt(*words, snapshot, url=self._url())).code == 0:
                return True
            self._runner.must_answer(ended)
        self._must_be_loss(ended)
        return False

    def length(self, snapshot: str) -> int:
        told = json_in(self.run("stats", "--json", "--no-lock", snapshot))
        if not told.get("total_file_count"):  # it succeeds also if it cannot read the snapshot
            raise failures.failure(FailureCode.UNREACHABLE, f"cannot read snapshot {snapshot[:8]}")
        return int(told["total_size"])

    def save(self, file: str, tags: Sequence[str], blocks: Iterable[bytes]) -> str:
        words, url, rest = self._backup(file, tags), self._url(), iter(blocks)
        early = {words: self._runner.early.pop(words)} if words in self._runner.early else {}
        self._changes()
        self._runner.early = early
        begun = time.monotonic()
        first: list[bytes] = []  # what the pipe took, to send it again if a lock was in the way
        while True:
            sent, ended = 0, None
            with self._runner.start(words, url) as call:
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
                self._runner.must_answer(ended)
                raise self._runner.failure(ended, FailureCode.OTHER)
            self._locks.wait(ended, begun, alone=False)

    def read(self, snapshot: str, file: str) -> Iterator[bytes]:
        return map(bytes, self.stream(snapshot, file, 0))

    def stream(self, snapshot: str, file: str, unread: int) -> Iterator[Block]:
        words, length = _dump(snapshot, file), 0
        with self._runner.start(words, self._url()) as call:
            blocks: Iterable[Block] = chain(call.unread_blocks(unread), call.blocks())
            for block in blocks:
                length += len(block)
                yield block
            ended = call.end()
        if ended.code != 0:
            self._runner.must_answer(ended)
            self._must_be_loss(ended)
            if not self._breaks_again(words, length):
                raise self._runner.failure(ended, FailureCode.UNREACHABLE)
            why = self._runner.words(ended)
            raise Failed(
                f"blocks of the backup are lost or damaged. Use another one ({why})",
                FailureCode.DAMAGED,
            )

    def forget(self, snapshots: Sequence[str]) -> None:
        self.run("forget", *snapshots, alone=True)

    def prune(self) -> None:
        listing = self._listing
        try:
            self.run("prune", alone=True)
        except Failed as error:
            if error.trouble is not FailureCode.OTHER or self.is_whole():
                raise
            raise Failed(
                "a backup lacks blocks. Bring the lost files back, or `keep` removes it in a week."
                " `holdfast backup verify` tells whether it is still of use",
                FailureCode.DAMAGED,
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
            with self._runner.start(words, url, cwd=cwd) as call:
                if "--no-lock" not in words:
                    with open(self._runner.options.note, "a") as file:
                        file.write(f" {call.pid}")
                with suppress(Broke):  # its end says why
                    call.write(input)
                ended = call.end()
            if ended.code == 0:
                if alone:  # so no lock of an earlier one is left
                    open(self._runner.options.note, "w").close()
                return ended.output
            if "--no-lock" in words:
                self._runner.must_answer(ended)
                raise self._runner.failure(ended, FailureCode.OTHER)
            self._locks.wait(ended, begun, alone)

    def _listed_by(self, ended: Ended) -> list[Snapshot]:
        """restic succeeds, and leaves out what it cannot read: even all, if it cannot list them."""
        listing: list[Snapshot] = json_in(ended.output) or []
        if not failures.has_complained(ended):
            return listing
        ids = self._runner.answer("list", "snapshots", "--no-lock").output.decode().split()
        found = {each["id"]: each for each in listing if each["id"] in ids}
        if len(found) < len(ids):
            ended = self._runner.answer(*_LIST)
            found.update((each["id"], each) for each in json_in(ended.output) or ())
        if ids and not found and failures.shows_loss(ended):
            index = self._runner.attempt("list", "blobs", "--no-lock", stall=OPEN_SECONDS)
            if failures.shows_loss(index):  # a repair would remove it, and `prune` then all blocks
                raise bad_config(self._runner.place)
        if unread := sorted(set(ids) - set(found)):
            why = (
                f"{len(unread)} of its snapshots cannot be read. Make snapshots/{unread[0][:8]}*"
                f" in {self.folder} readable, or move it away if it is damaged"
            )
            return Partial(found.values(), Failed(f"{why} ({self._runner.words(ended)})"))
        return list(found.values())

    def _changes(self) -> None:
        """Drop what is known of the repository."""
        self._listing = self._with_blocks = None
        self.close()

    def _backup(self, file: str, tags: Sequence[str]) -> tuple[str, ...]:
        words = ("backup", "--json", "--quiet", "--stdin", "--stdin-filename", file, _WRITERS)
        return (*words, "--host", self._runner.options.host, *(f"--tag={tag}" for tag in tags))

    def _begin(self, words: tuple[str, ...]) -> None:
        if len(self._runner.urls) == 1 and not self._former:
            self._runner.early[words] = self._runner.start(
                words, self._runner.urls[0], quiet=words == _CHECK
            )

    def _url(self) -> str:
        if len(self._runner.urls) > 1 or self._former:
            self.snapshots()
        return self._runner.urls[0]

    def _passes(self, *words: str) -> bool:
        """Return whether a command succeeds, in a repository that answers."""
        ended = self._runner.attempt(*words, url=self._url())
        if ended.code != 0:
            self._runner.must_answer(ended)
        return ended.code == 0

    def _must_be_loss(self, failed: Ended) -> None:
        """Raise Failed without evidence that what a command could not read is gone or corrupt.
        Storage also refuses single files: for their owner, their class, or its own load."""
        if not failures.shows_loss(failed):
            lost = failures.lost_files(self._runner.attempt(*_CHECK, url=self._url()))
            if not any(id_ in failed.errors for id_ in lost):
                raise self._runner.failure(failed, FailureCode.UNREACHABLE)

    def _must_be_new(self) -> None:
        """Raise Failed if a folder of this machine shows that it is not simply without backups."""
        root = path_of(self._runner.environment[URL])
        if root is None:
            return
        must_be_shared(root)
        with suppress(FileNotFoundError):
            if os.listdir(os.path.join(root, self.folder, "snapshots")):
                raise self._config_lost()

    def _config_lost(self) -> Failed:
        return Failed(
            f"{self._runner.place} of the repository has backups, but has lost its file `config`."
            " Put that back, or move the folder away",
            FailureCode.DAMAGED,
        )

    def _must_be_handed_out(self, check: Ended) -> None:
        """Raise Failed if the storage answers, but refuses a file of blocks that it has. A new
        backup must not rest on it, and it is not known to be lost."""
        named = tuple(failures.not_loaded(check))
        if not named or self._runner.denial(check) is not None:
            return
        packs = self._runner.answer("list", "packs", "--no-lock").output.decode().split()
        for id_ in sorted(each for each in packs if each.startswith(named)):
            ended = self._runner.attempt("cat", "pack", id_, "--no-lock", stall=OPEN_SECONDS)
            if ended.code != 0 and failures.not_loaded(ended) and not failures.shows_loss(ended):
                self._runner.answer("list", "locks", "--no-lock")
                raise Failed(
                    f"the storage refuses {self._runner.place}/data/{id_[:2]}/{id_[:10]}*. Make"
                    " it readable, or move it away: then it counts as lost"
                    f" ({self._runner.words(ended)})",
                    FailureCode.UNREACHABLE,
                )

    def _breaks_again(self, words: Sequence[str], where: int) -> bool:
        """Return whether a second read breaks off where the first did, as no network does."""
        length = 0
        with self._runner.start(words, self._url()) as call:
            for block in call.blocks():
                length += len(block)
                if length > where + SAME_PLACE:
                    return False
            ended = call.end()
        if ended.code != 0:
            self._runner.must_answer(ended)
        return ended.code != 0 and length >= where - SAME_PLACE

    def _drop_corrupt(self, complaints: str) -> None:
        """Take the files of blocks out of use that a check names, if a second look agrees."""
        named = tuple(set(re.findall(r"\b[0-9a-f]{8,64}\b", complaints)))
        packs = self._packs()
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
                f"{self._runner.place}/data/{corrupt[0][:2]}/{corrupt[0][:10]}* is damaged. Give"
                " the scheduler restic 0.17 or later, or move that file out of the folder",
                FailureCode.DAMAGED,
            )
        self.repair()

    def _packs(self) -> list[str]:
        return self.run("list", "packs", "--no-lock").decode().split()

    def _is_intact(self, pack: str) -> bool:
        """A file of blocks has its digest as its name."""
        digest = hashlib.sha256(self.run("cat", "pack", pack, "--no-lock", "--no-cache"))
        return digest.hexdigest() == pack

    def _version(self) -> tuple[int, ...]:
        found = re.search(rb"(\d+)\.(\d+)", self._runner.attempt("version").output)
        return tuple(map(int, found.groups())) if found else ()


def _may_be_large(listing: Sequence[Snapshot]) -> bool:
    backups = backups_in("", listing)
    return sum(each.manifest.length if each.manifest else LARGE for each in backups) >= LARGE


def _dump(snapshot: str, file: str) -> tuple[str, ...]:
    """Without the cache, which has index and trees also if the repository has lost them."""
    return ("dump", "--no-lock", "--no-cache", snapshot[:8], f"/{file}")


def json_in(output: bytes) -> Any:
    """Return the last JSON in the output of restic, some versions of which add their progress."""
    for line in reversed(output.splitlines()):
        with suppress(ValueError):
            if line.startswith((b"{", b"[", b"null")):
                return json.loads(line)
    raise Failed(f"restic has answered with something other than JSON: {output[-60:]!r}")
