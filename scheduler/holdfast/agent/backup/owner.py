"""Gives the files that a restore command has written as root to the user of an image's server."""

from __future__ import annotations

import os
from typing import Mapping, Sequence

from holdfast.agent.backup.container import CONTAINER
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast_executor.contract.entry import ENV_OWNER
from holdfast_executor.linux.starter import resolve, table


def give_to_server(volumes: Sequence[str], environment: Mapping[str, str]) -> None:
    """Change the owner of root's files on the volumes, and follow no link there. Raises Failed."""
    if ENV_OWNER not in environment or CONTAINER not in environment:
        return
    etc = f"/proc/{environment[CONTAINER].split()[0]}/root/etc"
    user = environment[ENV_OWNER]
    try:
        uid, gids, _ = resolve(user, table(f"{etc}/passwd", 6), table(f"{etc}/group", 4))
        for volume in volumes if uid else ():
            for _, folders, files, opened in os.fwalk(os.path.realpath(volume)):
                for name in (*folders, *files):
                    if os.lstat(name, dir_fd=opened).st_uid == 0:
                        os.chown(name, uid, gids[0], dir_fd=opened, follow_symlinks=False)
    except (OSError, SystemExit) as error:  # the starter exits for an unknown name
        raise Failed(f"cannot give the restored files to the user {user}: {error}") from None
