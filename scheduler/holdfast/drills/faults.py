"""Carries out the core's orders for faults that the scheduler's machine causes."""

import errno
import hashlib
import json
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import NoReturn

import structlog

from holdfast.core import effects as ef
from holdfast.core.events import FaultCommandEnded
from holdfast.drills import keeper
from holdfast.drills.playground import FAULTS, Playground
from holdfast.engine import command
from holdfast.engine.exit import EXIT_DRILL
from holdfast.printable import printable
from holdfast.service.admission.commands import Key, SchedulerCommand
from holdfast.service.admission.policy import Policy, needs_permission
from holdfast.service.model import Fault
from holdfast.service.redact import without_logins

SOCKET_SECONDS = 1.0
LIMITS = keeper.Limits()

log = structlog.get_logger("holdfast.drills")


class FaultCommands:
    """Has a keeper run the commands of each fault, and posts how they end.

    No method waits for a command. There is at most one keeper for a drill on a machine, because
    its socket is bound before it starts.
    """

    def __init__(
        self,
        post: Callable[[FaultCommandEnded], None],
        policy: Callable[[str], Policy],
        playground: Playground | None,
        limits: keeper.Limits = LIMITS,
    ) -> None:
        """`policy` returns the policy for the service of that name."""
        self._post = post
        self._policy = policy
        self._playground = playground
        self._limits = limits
        self._keepers: dict[str, socket.socket] = {}
        self._undone: FaultCommandEnded | None = None

    def ask(self, order: ef.DrillEffect) -> None:
        if isinstance(order, ef.EndScheduler):
            _end_scheduler(order.id)
        undoes = isinstance(order, ef.UndoFault)
        if undoes and self._undone is not None and self._undone.id == order.id:
            self._post(self._undone)
            return
        try:
            if order.id not in self._keepers and not self.follow(order.id):
                self._start(order)
        except command.NotAllowed as error:
            self._post(FaultCommandEnded(order.id, undoes, str(error)))
        except (OSError, subprocess.SubprocessError) as error:
            self._post(FaultCommandEnded(order.id, undoes, f"it cannot run: {error}"))
        if isinstance(order, ef.UndoFault) and (connection := self._keepers.get(order.id)):
            with suppress(OSError):  # the keeper has ended, which is posted
                connection.send(keeper.INTERRUPT if order.interrupts else keeper.UNDO)

    def follow(self, id_: str) -> bool:
        """Post the results of a keeper that another scheduler has started, if there is one."""
        try:
            connection = _connect(id_)
        except OSError:
            return False
        self._hear(id_, connection, None, begins=False)
        return True

    def _commands(self, order: ef.BeginFault | ef.UndoFault) -> tuple[str | None, str]:
        """Return `cmd` and `undo`. Raises NotAllowed: no fault begins that cannot be undone."""
        cmd = order.cmd if isinstance(order, ef.BeginFault) else None
        if order.fault is not Fault.COMMAND:
            if self._playground is None or order.fault not in FAULTS:
                raise command.NotAllowed("this scheduler has no --playground that can do it")
            begin, undo = (self._playground.command(w, order.fault) for w in ("begin", "undo"))
            return None if cmd is None else begin, undo
        policy = self._policy(order.service)
        for key, text in ((Key.DRILL_CMD, cmd), (Key.DRILL_UNDO, order.undo)):
            if text and not policy.allows(found := SchedulerCommand(key, text)):
                raise command.NotAllowed(f"{key} {needs_permission(found)}")
        return cmd, order.undo

    def _start(self, order: ef.BeginFault | ef.UndoFault) -> None:
        cmd, undo = self._commands(order)
        seconds = order.seconds if isinstance(order, ef.BeginFault) else 0.0
        mark: Mapping[str, str] = {}
        if self._playground is not None and order.fault is not Fault.COMMAND:
            mark = self._playground.mark
        with socket.socket(socket.AF_UNIX) as door, tempfile.TemporaryFile("w+") as told:
            door.bind(_address(order.id))
            door.listen()
            given = {
                **{"cmd": cmd, "undo": undo, "env": command.environment(order.variables)},
                **{"deadline": time.monotonic() + seconds, "limits": self._limits},
            }
            json.dump({**given, "door": door.fileno()}, told)
            told.seek(0)
            connection = _connect(order.id)
            try:
                process = subprocess.Popen(
                    [sys.executable, "-I", "-S", keeper.__file__],
                    stdin=told,
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                    env=mark,
                    pass_fds=[door.fileno()],
                    start_new_session=True,
                )
            except BaseException:
                connection.close()
                raise
        self._hear(order.id, connection, process, begins=cmd is not None)

    def _hear(
        self,
        id_: str,
        connection: socket.socket,
        process: subprocess.Popen[bytes] | None,
        begins: bool,
    ) -> None:
        def until_it_ends() -> None:
            last = self._read(id_, connection)
            del self._keepers[id_]
            connection.close()
            if last is None and begins:
                self._post(FaultCommandEnded(id_, False, "the process that ran it has ended"))
            elif last is None or not last.undo:
                log.warning(f"drill {id_}: the process that was to undo its fault has ended")
            if process is not None:
                process.wait()

        self._keepers[id_] = connection
        threading.Thread(target=until_it_ends, name="drill-fault", daemon=True).start()

    def _read(self, id_: str, connection: socket.socket) -> FaultCommandEnded | None:
        """Post each result of a keeper until it ends, and return the last."""
        ended = None
        with suppress(ConnectionError), connection.makefile("rb") as lines:  # it was killed
            for line in (each for each in lines if each.endswith(b"\n")):
                result = keeper.Result(*json.loads(line))
                ago = max(time.monotonic() - result.at, 0.0)
                ended = FaultCommandEnded(id_, result.undo, _failure(result), ago)
                is_over = result.undo and not result.failure
                if is_over:
                    self._undone = ended
                self._post(ended)
                if is_over:
                    connection.send(keeper.HEARD)
        return ended


def _address(id_: str) -> str:
    digest = hashlib.sha256(id_.encode()).hexdigest()[:32]
    return f"\0holdfast-drill-{os.geteuid()}-{digest}"


def _connect(id_: str) -> socket.socket:
    """Return a connection to the keeper of that drill. Raises OSError."""
    connection = socket.socket(socket.AF_UNIX)
    try:
        connection.settimeout(SOCKET_SECONDS)
        connection.connect(_address(id_))
        if not keeper.is_own(connection):
            raise OSError(errno.EPERM, "the socket of the drill belongs to another user")
    except OSError:
        connection.close()
        raise
    connection.settimeout(None)
    return connection


def _failure(result: keeper.Result) -> str:
    """Return it with the whole last line: the engine masks secrets, and only then shortens it."""
    if not result.failure:
        return ""
    line = without_logins(result.output.strip().rpartition("\n")[2].strip(), anywhere=True)
    return f"it {result.failure}" + (f"; its last output: {printable(line)}" if line else "")


def _end_scheduler(id_: str) -> NoReturn:
    log.warning(
        f"drill {id_}: this scheduler ends now, as in a crash. Tasks keep running",
        exit_code=EXIT_DRILL,
    )
    sys.stderr.flush()
    os._exit(EXIT_DRILL)
