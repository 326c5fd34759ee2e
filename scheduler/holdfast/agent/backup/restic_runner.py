"""Starts restic for one folder of a repository, and finds out why it has failed.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import os
from typing import Callable, Mapping, NamedTuple, Sequence

from holdfast.agent.backup import permissions, restic_keys
from holdfast.agent.backup import restic_failures as failures
from holdfast.agent.backup.restic_call import Call, Ended, Limits, Owner
from holdfast.agent.backup.restic_urls import URL, path_of, urls_of
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.work import why_password_unused

OPEN_SECONDS, STALL_SECONDS = 30.0, 300.0
"""How long restic may get no further while it opens a repository, and at other work."""

_NOT_TAKEN = {"RESTIC_HOST": ""}
"""Since 0.17 restic would list only the snapshots of that host."""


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


class Runner:
    """`urls` are where the folder may be; calls go to the first unless they name one. `early` has
    the calls that were started before anybody asked for them, by their words, and `locking` all
    that may have made a lock."""

    def __init__(
        self, program: str, environment: Mapping[str, str], folder: str, options: Options
    ) -> None:
        self._program, self.environment, self.options = program, environment, options
        self.urls = urls_of(environment[URL], folder)
        self.early: dict[tuple[str, ...], Call] = {}
        self.locking: list[Call] = []

    @property
    def place(self) -> str:
        """The name that the folder has in the storage."""
        return self.urls[0][len(self.environment[URL]) + 1 :]

    def start(
        self,
        words: Sequence[str],
        url: str,
        stall: float = STALL_SECONDS,
        cwd: str | None = None,
        quiet: bool = False,
    ) -> Call:
        if tuple(words) in self.early:
            return self.early.pop(tuple(words))
        options = self.options
        cache = f"--cache-dir={options.cache}" if options.cache else "--no-cache"
        try:
            call = Call(
                [self._program, *words, cache, *options.flags],
                {**self.environment, URL: url, **_NOT_TAKEN},
                Limits(options.limit, min(stall, options.stall)),
                None if quiet else options.show,
                cwd,
                options.owner,
                # A backup sleeps for its lock after it has the key, so it should get that first.
                gives_way=any(each[0] == "backup" for each in self.early),
            )
        except OSError as error:
            raise Failed(f"restic could not be started: {error}") from error
        if "--no-lock" not in words and words[0] not in ("init", "version", "unlock"):
            self.locking.append(call)
        return call

    def attempt(self, *words: str, url: str = "", stall: float = STALL_SECONDS) -> Ended:
        """Return what came of a command whose failure may be an answer, and is not shown."""
        with self.start(words, url or self.urls[0], stall, quiet=True) as call:
            return call.end()

    def answer(self, *words: str) -> Ended:
        """Return the success of a short command."""
        ended = self.attempt(*words, stall=OPEN_SECONDS)
        if ended.code != 0:
            raise self.failure(ended, FailureCode.UNREACHABLE)
        return ended

    def must_answer(self, failed: Ended) -> list[str]:
        """Raise Failed if the cause of a failure is known, or the repository does not answer a
        second look. Return the ids of its locks."""
        if failures.trouble_of(failed) is not None or self.denial(failed) is not None:
            raise self.failure(failed, FailureCode.OTHER)
        return sorted(self.answer("list", "locks", "--no-lock").output.decode().split())

    def failure(self, ended: Ended, otherwise: FailureCode) -> Failed:
        if (denial := self.denial(ended)) is not None:
            return denial
        trouble = failures.trouble_of(ended) or otherwise
        words = self.words(ended)
        if ended.code is not None and trouble in (
            FailureCode.UNREACHABLE,
            FailureCode.WRONG_PASSWORD,
        ):
            damage = restic_keys.damage(ended, self.place, path_of(self.urls[0]))
            if damage is not None and not failures.has_many_keys(ended):
                return damage
        unused = why_password_unused(self.environment)
        if unused and trouble is FailureCode.WRONG_PASSWORD:
            return Failed(f"wrong password for the repository. In `env-file`, {unused}", trouble)
        if program := failures.missing_program(ended):
            where = "agent" if self.options.of_service else "scheduler"
            why = f"the {where} has no program `{program}`, which this repository needs"
            return Failed(f"{why}. Install it there, or set PATH in `env-file`", trouble)
        if folder := failures.full_folder(ended):
            why = "restic has no room for its own files. Make room where it runs, or set TMPDIR"
            return Failed(f"{why} in `env-file` ({folder} is full)", FailureCode.OTHER)
        if failures.has_many_keys(ended):
            why = f"restic tries only 20 files in {self.place}/keys. Move those out that have"
            return Failed(f"{why} `-tmp-` in their name: failed writes have left them", trouble)
        if failures.may_not_delete(ended):
            why = "the storage refuses to delete. Is it append-only, or do the credentials lack"
            return Failed(f"{why} that right? ({words})", trouble)
        if failures.may_not_write(ended):
            why = "the storage refuses to write. Give that right to the credentials in `env-file`"
            return Failed(f"{why} or `url` ({words})", trouble)
        if failures.has_unknown_authority(ended):
            why = "the storage's certificate is of an unknown authority. Name that authority's file"
            return Failed(f"{why} with SSL_CERT_FILE in `env-file` ({words})", trouble)
        if trouble is FailureCode.UNREACHABLE and failures.is_not_let_in(ended):
            why = "the storage refuses the credentials. Check them in `env-file` or `url`"
            return Failed(f"{why} ({words})", trouble)
        return failures.failure(
            trouble, f"restic: {words}" if trouble is FailureCode.OTHER else words
        )

    def words(self, ended: Ended) -> str:
        return failures.last_words(ended._replace(errors=self.options.masked(ended.errors)))

    def denial(self, ended: Ended) -> Failed | None:
        root, options = path_of(self.environment[URL]), self.options
        path = permissions.denied_in(root, ended.errors) if root else None
        if root is None or path is None:
            return None
        user = options.owner.user if options.owner else os.geteuid()
        return permissions.denial(root, path, user, options.of_service or bool(options.owner))
