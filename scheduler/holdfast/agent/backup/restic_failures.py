"""Gives a failure of restic its code, and one line with a way out.

restic has exit codes for causes since 0.17. Its words count only where no code and no second look
can tell, and only in their place: it also prints errors that it got over, and the log of rclone.
Executors cut a line at 200 characters, so the way out comes before the words of restic.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import json
import re
import signal

from holdfast.agent.backup.restic_call import Ended
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode

FAILURE, NO_REPOSITORY, IS_LOCKED, BAD_PASSWORD = 1, 10, 11, 12
"""Exit codes of restic."""

ADVICE = {
    FailureCode.UNREACHABLE: "the repository cannot be reached. Check its `url` and `env-file`",
    FailureCode.WRONG_PASSWORD: "wrong password for the repository. Put the right RESTIC_PASSWORD"
    " into `env-file`",
    FailureCode.LOCKED: (
        "another restic has locked the repository. Try later: a lock that nobody renews"
        " is removed after 30 minutes"
    ),
    FailureCode.FULL: (
        "the repository is full. Enlarge it, or free a few MB outside its folders and use"
        " `holdfast backup delete`"
    ),
    FailureCode.OUT_OF_MEMORY: (
        "restic was killed, as if out of memory. Raise the backup's `memory`"
    ),
}

_NO_CONFIG = re.compile(
    r"^Fatal: unable to open config file: (.*: )?("
    r"stat .*/config: no such file or directory"  # a folder
    r"|file does not exist"  # SFTP
    r"|<config/\w*> does not exist"  # REST and rclone
    r"|The specified (key|bucket) does not exist\.?"  # S3
    r"|.*404 The specified (blob|container) does not exist.*"  # Azure
    r"|object doesn't exist|No such object: .*"  # Google
    r"|b2_download_file_by_name: 404: .*"
    r"|(Object|Container) Not Found"  # Swift
    r")$|^ERROR CODE: (Blob|Container)NotFound$",
    re.MULTILINE,
)
_NO_KEY = re.compile(r"^Fatal: wrong password or no key found$", re.MULTILINE)
_NO_ROOM = re.compile(
    r"(Save\(<|unable to save|unable to create lock|create (repository|key)"
    r"|/[0-9a-f]{64}-tmp-\d+: ).*("  # a file in a folder, for which 0.14 names no step
    r"no space left on device|disk quota exceeded|Insufficient Storage|SSH_FX_NO_SPACE"
    r"|minimum free (drive|disk) threshold|quota ?exceeded)",
    re.IGNORECASE,
)
_NO_ROOM_HERE = re.compile(
    r"(/[^\s:]*?)/(restic-temp-pack-\d+|cache/[0-9a-f]{64}/\S+):"
    r" (no space left on device|disk quota exceeded)"
)
_WAS_LOCKED = re.compile(r"^(Fatal: )?unable to create lock in backend: .*already locked", re.M)
_LOSS = re.compile(
    r"blob <\S+> not found|id <?\S+ not found in repository"  # the index lacks it
    r"|ciphertext verification failed|(invalid|wrong) data returned|returned invalid hash"
)
_LOST_FILE = re.compile(r"pack ([0-9a-f]{8})[0-9a-f]*: (?:does not exist|unexpected file size)")
_NOT_LOADED = re.compile(r"Load\(<data/([0-9a-f]{8,})>")
_OTHER_KEY = re.compile(r"^Fatal: config or key (\w+) is damaged: ciphertext verification", re.M)
_BAD_KEY = re.compile(
    r"^Fatal: (?:\w+\(<key/(\w+)>\): invalid data|Unmarshal: |only supported KDF|.*scrypt)", re.M
)
_SHORT_CONFIG = re.compile(r"config file has zero size|slice bounds out of .*\.SearchKey\(", re.S)
_NOT_EMPTY = re.compile(r"^Fatal: .*repository already contains (keys|snapshots)$", re.MULTILINE)
_NO_DELETING = re.compile(r"Remove\(<.*(403|Forbidden|Access ?Denied)", re.IGNORECASE)
_NO_WRITING = re.compile(
    r"(Save\(<|create (repository|key|lock)).*(403 Forbidden|\(403\)|Access ?Denied)", re.IGNORECASE
)
_NOT_LET_IN = re.compile(
    r"^Fatal: .*(\b401\b|403 Forbidden|Access ?Denied|Access Key Id you provided does not exist"
    r"|request signature we calculated does not match|AuthenticationFailed)",
    re.IGNORECASE | re.MULTILINE,
)
_NO_PROGRAM = re.compile(r'exec: "([^"]+)": executable file not found')
_OF_HELPERS = ("rclone: ", "subprocess ")
_NOISE = re.compile(r"\s|(github\.com/|main\.|runtime\.|golang\.org/)\S*$|Is there a repository at")


def is_missing(ended: Ended) -> bool:
    """Return whether the storage has answered that the folder has no repository."""
    if ended.code == NO_REPOSITORY:
        return True
    return ended.code == FAILURE and _NO_CONFIG.search(_plain(ended.errors)) is not None


def was_locked(ended: Ended) -> bool:
    """Return whether a lock was in its way, which may be gone by now."""
    return ended.code == IS_LOCKED or (
        ended.code == FAILURE and _WAS_LOCKED.search(ended.errors) is not None
    )


def has_complained(ended: Ended) -> bool:
    """Return whether restic itself has written an error or a warning."""
    return any(line and not line.startswith(_OF_HELPERS) for line in ended.errors.splitlines())


def shows_loss(ended: Ended) -> bool:
    """Return whether restic got an answer of the storage, and found it lacking or corrupt. These
    words are its own, and the same for all kinds of storage."""
    return _LOSS.search(ended.errors) is not None


def lost_files(check: Ended) -> list[str]:
    """Return the short ids of the files of blocks that a check found gone or cut short."""
    return _LOST_FILE.findall(check.errors)


def not_loaded(ended: Ended) -> list[str]:
    """Return the short ids of the files of blocks for which the storage gave an error."""
    return _NOT_LOADED.findall(ended.errors)


def may_not_delete(ended: Ended) -> bool:
    """Return whether the storage has refused to delete a file."""
    return _NO_DELETING.search(ended.errors) is not None


def may_not_write(ended: Ended) -> bool:
    """Return whether the storage has refused to write. restic reads before it tries that."""
    return _NO_WRITING.search(ended.errors) is not None


def has_unknown_authority(ended: Ended) -> bool:
    """Return whether restic does not trust the certificate of the storage."""
    return "certificate signed by unknown authority" in ended.errors


def is_not_let_in(ended: Ended) -> bool:
    """Return whether the storage has answered, and refused the credentials."""
    return _NOT_LET_IN.search(_plain(ended.errors)) is not None


def missing_program(ended: Ended) -> str:
    """Return the program that restic needs for this storage and did not find; otherwise ""."""
    found = _NO_PROGRAM.search(_plain(ended.errors))
    return found[1] if found else ""


def full_folder(ended: Ended) -> str:
    """Return the folder of restic's temporary files or cache if that has no room; otherwise ""."""
    found = _NO_ROOM_HERE.search(ended.errors)
    return found[1] if found else ""


def has_many_keys(ended: Ended) -> bool:
    """Return whether restic has given up before it had tried all files in `keys`."""
    return "maximum number of keys reached" in ended.errors


def other_key(ended: Ended) -> str:
    """Return the key that the password has opened, if that does not open `config`; otherwise ""."""
    found = _OTHER_KEY.search(_plain(ended.errors))
    return found[1] if found else ""


def bad_key(ended: Ended) -> str | None:
    """Return the key that restic got and could not use; "" if it names none, None without one."""
    found = _BAD_KEY.search(_plain(ended.errors))
    return found[1] or "" if found else None


def has_short_config(ended: Ended) -> bool:
    """Return whether `config` is too short to be decrypted."""
    return _SHORT_CONFIG.search(ended.errors) is not None


def is_not_empty(init: Ended) -> bool:
    """Return whether restic 0.17 or later has found the rest of a repository."""
    return _NOT_EMPTY.search(init.errors) is not None


def trouble_of(ended: Ended) -> FailureCode | None:
    """Return the cause, unless it takes a second look at the repository."""
    if ended.code == BAD_PASSWORD or (ended.code == FAILURE and _NO_KEY.search(ended.errors)):
        return FailureCode.WRONG_PASSWORD
    if ended.code == -signal.SIGKILL:
        return FailureCode.OUT_OF_MEMORY
    if _NO_ROOM.search(ended.errors):
        return FailureCode.FULL
    return FailureCode.UNREACHABLE if ended.code is None else None


def failure(trouble: FailureCode, words: str) -> Failed:
    """Return the failure, with the `words` of restic after the way out."""
    return Failed(f"{ADVICE[trouble]} ({words})" if trouble in ADVICE else words, trouble)


def _plain(errors: str) -> str:
    """Return them without the JSON that restic 0.18 puts around its last one."""
    *before, last = errors.rstrip().split("\n")
    try:
        return "\n".join([*before, json.loads(last)["message"]])
    except (ValueError, KeyError, TypeError):
        return errors


def last_words(ended: Ended) -> str:
    """Return the line of its errors that tells most."""
    text = re.sub(r"(Is there a repository at .*)\n.*", r"\1", _plain(ended.errors))
    lines = [line for line in text.splitlines() if line and not _NOISE.match(line)]
    line = next((each for each in reversed(lines) if each.startswith("Fatal: ")), "")
    line = line or (lines[-1] if lines else "")
    line = re.sub(r"^Fatal: (unable to open config file: )?|^.* retrying after \S+ ", "", line)
    if ended.code is None:
        return f"no answer within {ended.waited:g} s{': ' if line else ''}{line}"
    return line or f"exit code {ended.code}"
