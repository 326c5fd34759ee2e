"""The tasks of the plans of a major upgrade. They run beside the member, in its sandbox.

Usage: python3 upgrade.py check|begin|prove|undo MAJOR|finish

check   fails, and says why, if this member could not be upgraded; nothing stops
begin   orders the leader to upgrade, which upgrading.py does
prove   waits until this member serves the new version
undo    returns to the old data, without the writes to the version MAJOR
finish  deletes the data that is not in use

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Callable, Dict

import programs
import upgrade_record
import wal
from backrest import archives, version
from backrest.repository import OWN
from backups import ARCHIVE_SECONDS, CHECK_SECONDS, archive_all, as_owner
from database import DATABASE, ask_patroni, here, leader, program
from instance import HOST, NAME, say
from member import KEPT, SECONDS, psql, require_ready
from store import Store
from upgrade_data import WORK, Conversion, kept
from upgrade_record import FAILED, NODE, RUNNING, UNDOING, UNDONE, UPGRADED, Upgrade
from wal_rules import MOST_BEHIND, Refused

TRIAL = Path("data/upgrade-check")
ROUND_SECONDS = 2.0
ORDER_SECONDS = 60.0
AGAIN = "type `holdfast plan stop upgrade`, and start it again"
RETRIED = {
    "check": "refused, and retried until you stop the plan: ",
    "finish": "retried until you stop the plan: ",
}
"""A plan goes on as soon as its task succeeds, which may be hours later."""
MAJOR = "SELECT current_setting('server_version_num')::int / 10000"
STANDBYS = """
SELECT coalesce(json_object_agg(application_name, sync_state), '{}') FROM pg_stat_replication
  WHERE state = 'streaming' AND application_name ~ '^postgres-[0-9]+$'
"""


def versions() -> Upgrade:
    """Return the upgrade that the settings describe. Raises Refused."""
    new, old = map(programs.major_of, programs.folders())
    if old >= new:
        raise Refused(
            f"UPGRADE_FROM has PostgreSQL {old}, and {programs.setting_name()} no later one: {new}"
        )
    return Upgrade(RUNNING, old=old, new=new)


def is_due(upgrade: Upgrade) -> bool:
    """Return whether the old version runs, and no upgrade is under way. Raises Refused."""
    wanted = versions()
    if upgrade.state == UNDOING:
        raise Refused("an upgrade is being undone")
    if upgrade.state in (RUNNING, UPGRADED) and upgrade.new == wanted.new:
        return False
    return programs.of_data(DATABASE) == wanted.old


def require_unpaused(store: Store) -> None:
    if store.object("config").get("standby_cluster"):
        raise Refused("a standby site cannot be upgraded. Upgrade its source, and copy it again")
    if store.object("config").get("pause"):
        raise Refused("Patroni is paused: type `holdfast connect patronictl -- resume`")


def check(store: Store) -> None:
    if not is_due(upgrade_record.read(store)):
        say("the upgrade is under way, or done")
        return
    require_unpaused(store)
    if OWN:
        version.require(versions().new)
    if not require_ready() and archives.ENABLED and not archive_all(CHECK_SECONDS):
        raise Refused("the archive lacks WAL, and would never get it. `holdfast status` says why")
    conversion = Conversion(TRIAL)
    try:
        conversion.check()
    finally:
        conversion.remove()
    say(f"it can be upgraded to PostgreSQL {versions().new}")


def begin(store: Store) -> None:
    seen = store.read(NODE)
    if not is_due(upgrade_record.of(seen)):
        return
    require_unpaused(store)
    order = versions()._replace(leader=store.leader(), old_system=wal.system_of(DATABASE))
    if not order.leader or not store.swap({NODE: (seen, order.text)}):
        raise Refused("there is no leader. `holdfast status` says why")
    say(f"{order.leader} upgrades the data")


def obstacle(store: Store, major: int) -> str:
    """Return why this member is not proven to serve that version; "" if it is."""
    try:
        if int(psql(here(), MAJOR, 2 * SECONDS)) != major:
            return f"it does not run PostgreSQL {major} yet"
        ask_patroni(f"read-only?lag={MOST_BEHIND}")
        standbys = json.loads(psql(leader(), STANDBYS, 4 * SECONDS))
        if NAME not in (*standbys, store.leader()):
            return "the leader does not stream to it yet"
    except (OSError, subprocess.SubprocessError):
        return "it starts, or copies the leader"
    has_synchronous = {"sync", "quorum"} & set(standbys.values())
    if store.object("config").get("synchronous_mode") and not has_synchronous:
        return "no standby is synchronous yet"
    return ""


def wait_until(why_not: Callable[[], str]) -> None:
    told = ""
    while why := why_not():
        if why != told:
            say(f"waiting: {why}")
            told = why
        time.sleep(ROUND_SECONDS)


def analyze(store: Store) -> None:
    """Give the planner its statistics, a first guess within seconds. No standby may exist yet."""
    variables = {"PGOPTIONS": "-c synchronous_commit=local -c statement_timeout=0"}
    rounds = [["--analyze-in-stages"]]
    if versions().new >= 18:  # pg_upgrade has carried most of them over
        rounds = [["--analyze-in-stages", "--missing-stats-only"], ["--analyze-only"]]
    for options in rounds:
        command = (program("vacuumdb"), "--all", *options, f"--maintenance-db={here()}")
        subprocess.run(command, env={**os.environ, **variables}, stdout=sys.stderr, check=True)
    upgrade_record.note(store, UPGRADED, is_analyzed=True)


def prove(store: Store) -> None:
    wanted = versions()

    def why_not() -> str:
        upgrade = upgrade_record.read(store)
        if upgrade.state == RUNNING:
            return f"{upgrade.leader} upgrades the data"
        if upgrade.state == FAILED:
            raise Refused(
                f"the upgrade has failed, and PostgreSQL {upgrade.old} goes on with all data. To"
                f" repeat it, {AGAIN}. The cause: {upgrade.error}"
            )
        if upgrade.state in (UNDOING, UNDONE):
            raise Refused(f"the upgrade was undone. To repeat it, {AGAIN}")
        if upgrade.state == UPGRADED and not upgrade.is_analyzed:
            if store.writing_host() != HOST or programs.of_data(DATABASE) != wanted.new:
                return "the leader starts, and collects statistics"
            analyze(store)
        return obstacle(store, wanted.new)

    wait_until(why_not)
    if archives.ENABLED and not archive_all(ARCHIVE_SECONDS):
        raise Refused("the WAL of the new version is not archived. `holdfast status` says why")
    say(f"it serves PostgreSQL {wanted.new}")


def undo(store: Store, discarded: str) -> None:
    wanted, deadline = versions(), time.monotonic() + ORDER_SECONDS
    if discarded != str(wanted.new):
        raise Refused(
            f"this discards all writes to PostgreSQL {wanted.new}. Type `holdfast plan stop"
            f" upgrade-undo`, and start it with `-p DISCARD={wanted.new}`"
        )
    gone = f"Restore a backup of PostgreSQL {wanted.old}, or type `holdfast plan stop upgrade-undo`"

    def why_not() -> str:
        upgrade = upgrade_record.read(store)
        if upgrade.state == RUNNING:
            upgrade_record.fail(store, "it was cancelled")
            return "the upgrade is cancelled"
        if upgrade.state == UNDOING:
            return "all members stop"
        if upgrade.state != UPGRADED or upgrade.new != wanted.new:  # or it is an earlier one
            if not upgrade.state and store.read("initialize") and not is_due(upgrade):
                raise Refused(f"no upgrade has made this data. {gone}")
            return obstacle(store, wanted.old)
        if upgrade.is_finished:
            raise Refused(f"upgrade-finish has deleted the old data. {gone}")
        if NAME in upgrade.complete_copies and kept(upgrade.old, upgrade.old_system).exists():
            upgrade_record.order_undo(store)
        elif time.monotonic() > deadline:
            names = " or ".join(upgrade.complete_copies)
            raise Refused(f"it needs the old data of {names}, and that is not there. {gone}")
        return "a member with all of the old data must give the order"

    wait_until(why_not)
    say(f"it serves PostgreSQL {wanted.old}")


def finish(store: Store) -> None:
    folders = [*KEPT.parent.glob(KEPT.name), *(each for each in (WORK, TRIAL) if each.exists())]
    upgrade = upgrade_record.read(store)
    if upgrade.state in (RUNNING, UNDOING):
        raise Refused("nothing was deleted: an upgrade is under way, or is being undone")
    if why := obstacle(store, programs.of_data(DATABASE)):
        raise Refused(f"nothing was deleted: {why}")
    if upgrade.state == UPGRADED:
        if "HAS_BACKUPS" in os.environ and not upgrade.has_backup:
            raise Refused(
                f"nothing was deleted: there is no backup of PostgreSQL {upgrade.new}. Type"
                " `holdfast backup now nightly`"
            )
        if not upgrade_record.note(store, UPGRADED, is_finished=True):
            raise Refused("nothing was deleted: the upgrade is being undone")
    for folder in folders:
        shutil.rmtree(folder)
        say(f"{folder} is deleted")


def main(*words: str) -> None:
    commands: Dict[str, Callable[..., None]] = {
        each.__name__: each for each in (check, begin, prove, undo, finish)
    }
    if not words or words[0] not in commands:
        sys.exit(f"usage: python3 upgrade.py {'|'.join(commands)}")
    as_owner()
    try:
        commands[words[0]](Store(), *words[1:])
    except Refused as refusal:
        sys.exit(f"{RETRIED.get(words[0], '')}{refusal}")
    except (OSError, subprocess.SubprocessError) as error:
        sys.exit(f"PostgreSQL or ZooKeeper does not answer, so this is tried again: {error}")


if __name__ == "__main__":
    os.environ["HOME"] = os.getcwd()  # libpq looks for files there
    main(*sys.argv[1:])
