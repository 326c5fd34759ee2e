"""Gives the files of a moved volume to the user of the database.

A move keeps the numbers of users, and a package gives its user another number on each machine.

It needs Python 3.8 or later and nothing else.
"""

import os
import pwd
from pathlib import Path

import instance


def adopt(database: Path, user: pwd.struct_passwd) -> None:
    """Give the user all files in and beside that folder that belong to the folder's owner.

    It does nothing if that is the user or root. Symbolic links are not followed.
    """
    if not database.exists() or (former := database.stat().st_uid) in (user.pw_uid, 0):
        return
    instance.say(f"gives the files of the user with the number {former} to {user.pw_name}")
    for folder, folders, files in os.walk(database.parent):
        for path in (Path(folder, name) for name in (*folders, *files)):
            if path != database and path.lstat().st_uid == former:
                os.lchown(path, user.pw_uid, user.pw_gid)
    os.chown(database, user.pw_uid, user.pw_gid)  # last, so that an interrupted run is repeated
