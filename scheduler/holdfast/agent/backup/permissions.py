"""Tells whose files are in the way in a repository that is a folder. restic makes all its files
readable for their owner alone.

Part of the program on agents, and used by the scheduler: Python 3.8 and the standard library are
all it has.
"""

from __future__ import annotations

import os
import pwd
import re

from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode


def denied_in(root: str, errors: str) -> str | None:
    """Return the path in the repository that restic was not allowed to use, if any."""
    found = re.search(f"({re.escape(root)}(?:/[^:\n]*)?): permission denied", errors)
    return found[1] if found else None


def denial(root: str, path: str, user: int, of_service: bool) -> Failed:
    """Return the failure of a `user` who may not use the path. That is the user `of_service`, or
    else the scheduler's, which must not take the files away from the service."""
    while not os.path.lexists(path) and os.path.dirname(path) != path:
        path = os.path.dirname(path)  # the folder that hides it, or in which it cannot be made
    me, owner = _name(user), _name(os.lstat(path).st_uid)
    service = os.path.relpath(path, root).split(os.sep)[0]
    if not of_service and owner != me:
        way_out = f"Run the scheduler as root, or as {owner}: {path}"
    elif service in (os.curdir, os.pardir):
        way_out = f"Let {me} {'write in' if service == os.curdir else 'enter'} {path}"
    elif owner == me:
        way_out = f"Type `chmod -R u+rwX {path}`"
    else:
        way_out = f"Type `chown -R {me} {os.path.join(root, service)}`"
    return Failed(
        f"permission denied in the repository: the owner is {owner}, the user {me}. {way_out}",
        FailureCode.DENIED,
    )


def _name(user: int) -> str:
    try:
        return pwd.getpwuid(user).pw_name
    except KeyError:
        return str(user)
