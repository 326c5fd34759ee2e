"""Runs a member while UPGRADE_FROM is set, and follows the state in upgrade_record.py.

Usage: python3 upgrading.py

It starts `member.py run` with the programs that fit the data. The leader stops that for pg_upgrade,
and all members stop it to swap their data. The plans only give orders: all this needs no scheduler.

It needs Python 3.8 or later and nothing else.
"""

import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from typing import NoReturn, Optional

import member
import programs
import upgrade_data
import upgrade_record
import wal
from database import BUSY, DATABASE, NEW, ask_patroni
from instance import NAME, in_own_group, say
from member import UPGRADE_WARNING
from store import Store
from upgrade_data import WORK, Conversion
from upgrade_record import FAILED, RUNNING, UNDOING, UPGRADED, Upgrade
from wal_rules import Refused

ROUND_SECONDS = 1.0
SILENT_SECONDS = 45.0  # then the standbys take the leader for lost
PAUSE_SECONDS = 60.0
STOP_SECONDS = 280.0  # less than `kill-grace-period`


def warning(upgrade: Upgrade, running: int, newest: int, has_backups: bool) -> str:
    """Return what the operator has left to do; "" if nothing."""
    if running < newest and upgrade.state != RUNNING:
        setting = programs.setting_name()
        return (
            f"it runs PostgreSQL {running}, and {setting} has {newest}. Type `holdfast plan"
            f" start upgrade`, or give {setting} the value of UPGRADE_FROM, and leave that out"
        )
    if upgrade.state == UPGRADED and has_backups and not upgrade.has_backup:
        return (
            f"there is NO BACKUP of PostgreSQL {running}, so writes since the upgrade cannot be"
            " restored. Type `holdfast backup now nightly`"
        )
    return ""


class Supervisor:
    def __init__(self) -> None:
        self._store = Store()
        self._member: Optional[subprocess.Popen[bytes]] = None
        self._major = 0  # of the programs with which the member was started
        self._of_leader = 0  # the version that an empty member copies
        self._is_ending = False
        self._beat = 0
        self._heard = (Upgrade(), 0.0)  # the last news of the leader, and when it came
        self._error = f"{NAME} was restarted during the upgrade"

    def run(self) -> NoReturn:
        signal.signal(signal.SIGINT, self._end)
        upgrade_data.stop_server(DATABASE)  # one of pg_upgrade must not be taken for the member's
        while not self._is_ending:
            # First this: Patroni ends by itself when the other database begins to count.
            code = self._member.poll() if self._member else None
            self._follow(self._read())
            if code is not None and self._member and self._member.returncode is not None:
                sys.exit(1 if code else 0)
            time.sleep(ROUND_SECONDS)
        sys.exit(1 if self._member and self._member.wait() else 0)

    def _end(self, *_signal: object) -> None:
        self._is_ending = True
        if self._member:
            self._member.send_signal(signal.SIGINT)

    def _read(self) -> Optional[Upgrade]:
        """Return the state, after this member's part in it; None while ZooKeeper is away."""
        try:
            upgrade = upgrade_record.read(self._store)
            if upgrade.state == RUNNING:
                self._lead(upgrade) if upgrade.leader == NAME else self._listen(upgrade)
            elif upgrade.state == UNDOING:
                self._stop("the upgrade is being undone")
                upgrade_record.complete_undo(self._store)
            else:
                return upgrade
            return upgrade_record.read(self._store)
        except OSError:  # Patroni reports that, and cannot start the wrong data meanwhile
            self._heard = (Upgrade(), 0.0)
            return None

    def _follow(self, upgrade: Optional[Upgrade]) -> None:
        """Run the member, on the data and with the programs that the state asks for."""
        if upgrade and upgrade_data.moves(upgrade):
            self._stop("it swaps its data for the upgrade")
            upgrade_data.settle(upgrade)
        if self._is_ending or (upgrade and upgrade.state == UNDOING):
            return
        major = self._wanted_major(upgrade or Upgrade())
        if major != self._major:
            self._stop(f"it changes to the programs of PostgreSQL {major}")
        if self._member is None:
            variables = {**os.environ, "POSTGRES_BIN": programs.folder_for(major)}
            command = (sys.executable, "member.py", "run")
            self._member = subprocess.Popen(command, env=variables, preexec_fn=in_own_group)
            self._major = major
            BUSY.unlink(missing_ok=True)
            if self._is_ending:
                self._end()
        if upgrade:
            self._warn(upgrade)
            if upgrade.state == FAILED and WORK.exists():
                Conversion(WORK).remove()

    def _wanted_major(self, upgrade: Upgrade) -> int:
        newest, former = programs.folders()
        with suppress(FileNotFoundError, ValueError):  # Patroni may just be removing the data
            if upgrade_data.system_in(DATABASE):
                self._of_leader = 0
                return programs.of_data(DATABASE)
        if not self._of_leader:
            with suppress(OSError, KeyError):  # without a leader there is nothing to copy
                if host := self._store.writing_host():
                    self._of_leader = ask_patroni("patroni", host)["server_version"] // 10000
        is_new = NEW.exists() or upgrade.state == UPGRADED
        return self._of_leader or programs.major_of(newest if is_new else former)

    def _warn(self, upgrade: Upgrade) -> None:
        try:
            newest = programs.major_of(programs.folders()[0])
            text = warning(upgrade, self._major, newest, "HAS_BACKUPS" in os.environ)
        except Refused as refusal:
            text = str(refusal)
        with suppress(OSError):  # a full disk must not end the member
            if not UPGRADE_WARNING.exists() or UPGRADE_WARNING.read_text() != text:
                UPGRADE_WARNING.write_text(text)

    def _stop(self, why: str) -> None:
        """Shut the member down. The health check passes until it starts again."""
        BUSY.write_text(why)
        self._of_leader = 0
        if self._member is None:
            return
        say(f"PostgreSQL stops: {why}")
        self._member.send_signal(signal.SIGINT)
        deadline = time.monotonic() + STOP_SECONDS
        while self._member.poll() is None:
            if time.monotonic() > deadline:
                self._member.kill()
            self._show_life()
            with suppress(subprocess.TimeoutExpired):
                self._member.wait(ROUND_SECONDS)
        self._member = None
        upgrade_data.stop_server(DATABASE)

    def _listen(self, upgrade: Upgrade) -> None:
        """End the pause if the leader is lost, so that a standby takes over with the old data."""
        if upgrade != self._heard[0]:
            self._heard = (upgrade, time.monotonic())
        elif time.monotonic() > self._heard[1] + SILENT_SECONDS:
            upgrade_record.fail(self._store, f"{upgrade.leader} was lost during the upgrade")

    def _show_life(self) -> bool:
        """Tell the standbys that this leader still upgrades. Return False if that is over."""
        if not self._beat:
            return False
        self._beat += 1
        try:
            return upgrade_record.note(self._store, RUNNING, beat=self._beat)
        except OSError:  # the commit finds out
            return True

    def _tick(self) -> None:
        if self._is_ending:
            raise Refused(f"{NAME} was stopped during the upgrade")
        if not self._show_life():
            raise Refused("it was cancelled")

    def _lead(self, upgrade: Upgrade) -> None:
        """Try the upgrade once. Raises OSError."""
        if not upgrade.beat:
            self._beat = 1
            conversion = Conversion(WORK, self._tick)
            try:
                self._upgrade(upgrade, conversion)
            except (Refused, OSError, subprocess.SubprocessError) as error:
                self._error = str(error)
                say(f"the upgrade has failed: {error}")
                if self._member is None:  # pg_upgrade may have left its servers running
                    upgrade_data.stop_server(DATABASE)
                    upgrade_data.stop_server(conversion.data)
            finally:
                self._beat = 0
        upgrade_record.fail(self._store, self._error)  # unless it is committed

    def _upgrade(self, upgrade: Upgrade, conversion: Conversion) -> None:
        self._tick()
        conversion.check()
        if not upgrade_record.pause(self._store):
            raise Refused("it was cancelled")
        deadline = time.monotonic() + PAUSE_SECONDS
        while not (status := ask_patroni("patroni")).get("pause"):
            if time.monotonic() > deadline:
                raise Refused("Patroni has not paused")
            self._tick()
            time.sleep(ROUND_SECONDS / 4)
        history = self._store.read("history")
        if status["role"] not in ("master", "primary") or self._store.leader() != NAME:
            raise Refused(f"{NAME} no longer leads")
        # Paused, Patroni keeps its lock, and the standbys get all WAL of the shutdown.
        self._stop(f"pg_upgrade copies its data to PostgreSQL {upgrade.new}")
        conversion.convert()
        if why := upgrade_record.commit(self._store, wal.system_of(conversion.data), history):
            raise Refused(why)
        say(f"the data is upgraded to PostgreSQL {upgrade.new}")


if __name__ == "__main__":
    os.environ["HOME"] = os.getcwd()  # libpq looks for files there
    if os.geteuid() == 0:
        member.become_user()
    try:
        Supervisor().run()
    except Refused as refusal:
        sys.exit(str(refusal))
