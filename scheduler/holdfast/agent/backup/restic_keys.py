"""Tells damage to `config` or `keys` of a folder from a wrong password and from the network.

Any file there may be the only one that opens the backups, so the advice is never to delete one.
Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import hashlib
from contextlib import suppress
from pathlib import Path

from holdfast.agent.backup import restic_failures as failures
from holdfast.agent.backup.restic_call import Ended
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode

WAY_OUT = "Put a copy back, or move the folder away"


def damage(ended: Ended, place: str, path: str | None) -> Failed | None:
    """Return why restic could not open the folder `place`, if that is damage. `path` is where this
    machine has its files."""
    keys = _keys(Path(path)) if path else None
    if opened := failures.other_key(ended):
        hint = f". If it is back and `keys` has several files, move keys/{opened[:8]}* out"
        return bad_config(place, hint if keys is None or len(keys) > 1 else "")
    if failures.has_short_config(ended):
        return bad_config(place)
    if keys == {}:
        return Failed(f"{place}/keys has lost its files. {WAY_OUT}", FailureCode.DAMAGED)
    bad = [name for name, is_whole in (keys or {}).items() if not is_whole]
    key = min(bad) if bad else failures.bad_key(ended)
    if key is None:
        return None
    what = f"{place}/keys/{key[:8]}*" if key else f"a file in {place}/keys"
    has_other = keys is not None and any(keys.values())
    way = "Put a copy back, or move that file out: there is another key" if has_other else WAY_OUT
    return Failed(f"{what} is damaged. {way}", FailureCode.DAMAGED)


def bad_config(place: str, hint: str = "") -> Failed:
    why = f"`config` in {place} is damaged or not that of its backups"
    return Failed(f"{why}. {WAY_OUT}{hint}", FailureCode.DAMAGED)


def _keys(folder: Path) -> dict[str, bool] | None:
    """Return whether each key has its digest as its name; None without a repository to look at."""
    with suppress(OSError):  # the words of restic tell why
        names = [each.name for each in folder.iterdir()]
        if "config" in names:
            files = (folder / "keys").iterdir() if "keys" in names else ()
            return {
                each.name: hashlib.sha256(each.read_bytes()).hexdigest() == each.name
                for each in files
                if len(each.name) == 64
            }
    return None
