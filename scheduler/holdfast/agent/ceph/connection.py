"""Connects to a Ceph cluster with a limit on each call, and turns its errors into StorageError."""

from __future__ import annotations

import errno
import json
import os
import threading
from contextlib import contextmanager
from typing import Any, Iterator

from holdfast.agent.ceph.rules.faults import Fault, StorageError

try:
    import rados
    import rbd
except ImportError as missing:
    raise StorageError(
        Fault.AGENT,
        f"/usr/bin/python3 has no module {missing.name} on {os.uname().nodename}. Install the"
        " package ceph-common there",
    ) from None

CONNECT_SECONDS = 10
MONITOR_SECONDS = 15
"""An election among the monitors takes about 10 s."""
OSD_SECONDS = 28
"""Ceph gives up an OSD that hangs after 20 s, and needs some more to replace it."""
MANAGER_SECONDS = 3.0

_SETTINGS = {
    "client_mount_timeout": CONNECT_SECONDS,
    "rados_mon_op_timeout": MONITOR_SECONDS,
    "rados_osd_op_timeout": OSD_SECONDS,
    "admin_socket": "",
    "log_file": "",
    "log_to_stderr": "false",
    "err_to_stderr": "false",
    "rbd_cache": "false",
    "rbd_default_clone_format": 2,  # a snapshot with clones can be removed
    "rbd_default_data_pool": "",
    "rbd_move_to_trash_on_remove": "false",
    "rbd_quiesce_notification_attempts": 2,  # each waits 5 s for a client that is dead
}
_AWAY = (errno.ETIMEDOUT, errno.ENOTCONN, errno.EAGAIN, errno.EINTR)
_DENIED = (errno.EPERM, errno.EACCES)


def error_of(number: int, doing: str, text: str = "") -> StorageError:
    """Return the error for an error number of Ceph. `doing` completes "cannot ..."."""
    if number == errno.ESHUTDOWN:
        why = (
            f"Ceph's blocklist cuts off {os.uname().nodename}. Look in `ceph osd blocklist ls` for"
            " its address with `:0/0`, or for a range. Remove only that: the others are fences"
        )
        return StorageError(Fault.UNREACHABLE, f"cannot {doing}: {why}")
    if number in _AWAY:
        why = "Ceph does not answer in time. Look at `ceph status`, and at the network"
        return StorageError(Fault.UNREACHABLE, f"cannot {doing}: {why}")
    if number in _DENIED:
        why = "Ceph does not allow it. Compare the key and its rights with `ceph auth ls`"
        return StorageError(Fault.REFUSED, f"cannot {doing}: {why}")
    if number in (errno.ENOSPC, errno.EDQUOT):
        return StorageError(Fault.REFUSED, f"cannot {doing}: the pool is full. See `ceph df`")
    fault = Fault.MISSING if number == errno.ENOENT else Fault.REFUSED
    return StorageError(fault, f"cannot {doing}: {text or os.strerror(number)}")


@contextmanager
def explained(doing: str) -> Iterator[None]:
    try:
        yield
    except (rados.Error, rbd.Error) as error:
        raise error_of(abs(getattr(error, "errno", 0) or 0), doing, str(error)) from error


class Connection:
    """A client of the cluster, for one pool. Raises StorageError."""

    def __init__(
        self, conf: str, user: str, pool: str, keyring: str = "", monitors: str = ""
    ) -> None:
        """`keyring` and `monitors` replace those of `conf`."""
        self.user, self.pool = user, pool
        try:
            with explained(f"connect to Ceph as client.{user}"):
                self.cluster = rados.Rados(conffile=conf, rados_id=user)
                for key, value in {
                    **_SETTINGS,
                    **({"keyring": keyring} if keyring else {}),
                    **({"mon_host": monitors} if monitors else {}),
                }.items():
                    self._set(key, str(value))
                self.cluster.connect()
        except StorageError as error:
            if error.fault is not Fault.MISSING:
                raise
            raise StorageError(
                Fault.REFUSED,
                f"cannot connect to Ceph: {conf} has no `mon_host`, or the keyring has no key of"
                f" client.{user}",
            ) from error
        with explained(f"open the pool {pool}"):
            try:
                self.objects = self.cluster.open_ioctx(pool)
            except rados.ObjectNotFound:
                raise StorageError(Fault.REFUSED, f"the cluster has no pool {pool}") from None
        # In a full pool a write fails instead of waiting, and one that frees space succeeds.
        newer = getattr(self.objects, "set_pool_full_try", None)
        (newer or self.objects.set_osdmap_full_try)()

    def _set(self, key: str, value: str) -> None:
        try:
            self.cluster.conf_set(key, value)
        except rados.ObjectNotFound:
            raise StorageError(
                Fault.AGENT,
                f"Ceph on {os.uname().nodename} has no setting {key}. Install the package"
                " ceph-common of Ceph 16 or later there",
            ) from None

    def ask(self, prefix: str, **arguments: object) -> Any:
        """Send a command to the monitors, and return the answer."""
        return self._send(self.cluster.mon_command, prefix, arguments)

    def ask_manager(self, prefix: str, **arguments: object) -> Any:
        """Return the manager's answer, or a StorageError. Volumes work without a manager."""
        answers = [error_of(errno.ETIMEDOUT, "ask Ceph's manager")]

        def send() -> None:
            try:
                answers.append(self._send(self.cluster.mgr_command, prefix, arguments))
            except StorageError as error:
                answers.append(error)

        thread = threading.Thread(target=send, daemon=True)
        thread.start()
        thread.join(MANAGER_SECONDS)
        return answers[-1]

    def _send(self, send: Any, prefix: str, arguments: dict[str, object]) -> Any:
        doing = f"run `ceph {prefix}`"
        with explained(doing):
            command = json.dumps({"prefix": prefix, "format": "json", **arguments})
            status, output, text = send(command, b"")
        if status:
            raise error_of(-status, doing, text)
        return json.loads(output) if output.strip() else None
