"""Changes the role of this site, while the operator waits. Functions raise Refused or OSError."""

import json
import os
import sys
import time
import uuid
from contextlib import suppress
from typing import Callable, Dict, Optional, Tuple

import instance
import wal
from database import connection_string
from store import Store, host_of, parsed
from wal_rules import MOST_BEHIND, SEGMENT_MB, Refused, whole_segments

from standby import keeper, plain, report, rules, setup, source
from standby.report import Sight
from standby.rules import COMMAND, STANDBY, Server, Settings, site

SERVICE = os.environ["FRAMEWORK_NAME"]
SECONDS = 300.0
COMMITS = "SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')"
store = Store()


def wait(obstacle: Callable[[], str], seconds: float) -> None:
    """Return when there is no obstacle, and print each one."""
    deadline, told = time.monotonic() + seconds, set()
    while True:
        try:
            why = obstacle()
        except OSError as error:
            why = str(error)
        if not why:
            return
        if time.monotonic() > deadline:
            raise Refused(f"after {seconds:g} s, {why}")
        if why not in told:
            print(f"waiting: {why}", flush=True)
            told.add(why)
        time.sleep(0.3)


def look() -> Sight:
    if not (leader := store.writing_host()):
        raise OSError("this site has no leader. `holdfast status` says why")
    return keeper.with_last_archive(keeper.look(store.object("config"), leader))


def require_unpaused(settings: Settings, where: str) -> None:
    if settings.get("pause"):
        raise Refused(f"Patroni is paused {where}: `holdfast connect patronictl -- resume`")


def members() -> Dict[str, Server]:
    names = {host_of(store.object(f"members/{name}")): name for name in store.members()}
    return {names[each.host]: each for each in source.servers([*names], connection_string)[0]}


def promote(seconds: float) -> None:
    """Stop writes at the source, and take them over without a loss."""
    sight = look()
    if sight.settings.get(STANDBY) and source.IS_PLAIN:
        require_unpaused(sight.settings, "here")
        wait(take_over_plain, seconds)
        print("The source is in standby mode, and all its commits are here.")
    elif sight.settings.get(STANDBY):
        host = ready_source(sight, seconds)
        fresh = uuid.uuid4().hex
        switch = site(setup.change(store, lambda s: rules.switching(s, fresh)))["switch"]
        try:
            wait(lambda: take_over(switch, host), seconds)
        except (Refused, KeyboardInterrupt) as error:
            print(f"The switch has failed, and is cancelled: {str(error) or 'interrupted'}")
            cancel(switch)
            raise Refused("this site was not promoted") from None
        print("The source is read-only, and all its commits are here.")
    await_writes()


def ready_source(sight: Sight, seconds: float) -> str:
    """Return a server of the source, if a switch can be expected to succeed."""
    require_unpaused(sight.settings, "here")
    other, is_repeated = sight.other, "switch" in site(sight.settings)
    if "stopped_at" in site(sight.settings) and not (other and other.writes):
        raise Refused(
            "this site was stopped. Nothing was changed. Finish or cancel the switch at the other"
            f" site. If that site never takes writes, type `{COMMAND} promote --force {SERVICE}`"
        )
    if not other or not (other.writes or is_repeated):
        why = sight.silence or ("none takes writes" if other else "it is not set")
        raise Refused(
            f"a planned switch needs the leader of SOURCE_HOSTS ({why}). Nothing was changed."
            f" {report.loss(sight)}. Make sure that the source stays down, and type"
            f" `{COMMAND} promote --force {SERVICE}`"
        )
    if other.writes and not rules.can_follow(sight.settings, sight.own, other):
        raise Refused("this site has WAL that the source lacks. See `holdfast status`")
    setup.require_unbarred(sight.settings)
    theirs = source.settings(other.host, {})  # that proves the password
    require_unpaused(theirs, "at the source")
    rules.require_same_rules(setup.own_rules(), site(theirs))
    if not is_repeated:
        wait(far_behind, seconds)
    return other.host


def far_behind() -> str:
    least = source.writer().position - MOST_BEHIND
    close = [each for each in members().values() if each.streams and each.position >= least]
    return (
        "" if len(close) > 1 else "fewer than two members are close to the source, which writes on"
    )


def take_over(switch: str, host: str) -> str:
    """Promote this site if the source has stopped, and all is replayed; or return the obstacle."""
    if not store.object("config").get(STANDBY):  # the answer to the last attempt was lost
        return ""
    theirs = source.settings(host, {"stop_for": {switch: True}})
    servers = source.servers()[0] if theirs.get(STANDBY) else []
    if why := rules.stop_obstacle(switch, theirs, servers):
        return why
    return commit((switch, site(theirs)["stopped_at"] + 1, tuple(servers)))


def take_over_plain() -> str:
    """Do the same for a plain source, which the operator has stopped. It needs no switch."""
    if not store.object("config").get(STANDBY):
        return ""
    if not (stopped := plain.stopped()):
        return "the source has not replayed its own WAL yet"
    return commit(("", stopped.position, (stopped,)))


def commit(proof: Optional[Tuple[str, int, Tuple[Server, ...]]]) -> str:
    """Order the promotion, or return the obstacle. Unless it is forced, `proof` has the switch, the
    position to reach, and the servers of the stopped source."""
    seen, lock, standbys = store.read("config"), store.read("leader"), members()
    if not lock or lock.text not in standbys:
        return "the leader here does not answer"
    leader = standbys.pop(lock.text)
    if proof:
        switch, end, servers = proof
        if switch:
            rules.require_switch(parsed(seen), switch)
        if why := rules.replay_obstacle(end, servers, leader, [*standbys.values()]):
            return why
    # If the leader fails now, only a member that has as much may take its place.
    equal = next((name for name, each in standbys.items() if rules.has_all(each, leader)), None)
    sync = json.dumps({"leader": lock.text, "sync_standby": equal})
    config = json.dumps(rules.writing(parsed(seen)))
    changes = {"config": (seen, config), "sync": (store.read("sync"), sync)}
    return "" if store.swap({**changes, "leader": (lock, lock.text)}) else "Patroni is busy"


def await_writes() -> None:
    def obstacle() -> str:
        host = store.writing_host()
        if not host or not source.server(host, connection_string).writes:
            return "the promotion is ordered, and Patroni has not completed it yet"
        is_strict = store.object("config").get("synchronous_mode")
        if is_strict and source.run(connection_string(host), COMMITS) == "0":
            return "this site is promoted, and commits wait for a synchronous standby"
        return ""

    wait(obstacle, SECONDS)
    if source.IS_PLAIN:
        plain.finish()
    print("This site takes writes. Point your clients to it, and make a backup.")


def force() -> None:
    sight = look()
    if sight.settings.get(STANDBY):
        require_unpaused(sight.settings, "here")
        if sight.other and sight.other.writes:
            raise Refused(
                f"{sight.other.host} still takes writes, so there would be two writers. Leave out"
                " --force, or stop the source first"
            )
        if sight.other and not source.IS_PLAIN:
            with suppress(OSError):  # the operator answers for a site that is out of reach
                theirs = source.settings(sight.other.host)
                if "switch" in site(theirs):
                    raise Refused(f"the other site is taking over. Type `{COMMAND} cancel` there")
                if not theirs.get(STANDBY) and sight.other.system == sight.own.system:
                    with suppress(Refused):  # a wrong password must not prevent the promotion
                        source.settings(sight.other.host, site(rules.demoting({})))
                        print("The source has no leader now. Its next leader stops its writes.")
        print(f"{report.loss(sight._replace(own=replay_rest(sight.own)))}.")
        wait(lambda: commit(None), SECONDS)
    await_writes()


def replay_rest(leader: Server) -> Server:
    """Return the leader when it has replayed what it can still get."""
    least = 0
    try:
        files = source.ARCHIVE.files(leader.system) if source.ARCHIVE else []
        least = max((each.number for each in whole_segments(files)), default=0) * SEGMENT_MB << 20
    except wal.Unreachable as error:
        print(f"The source's archive may have later commits, and does not answer: {error}")
    while True:
        time.sleep(source.SECONDS * (3 if leader.position < least else 1) if least else 1)
        before, leader = leader, source.server(leader.host, connection_string)
        if leader.position == before.position:
            break
        print("waiting: WAL of the source is still being replayed")
    if leader.position < least:
        print("The source's archive has later WAL, which this site does not replay.")
    return leader


def cancel(switch: str = "") -> None:
    """Call the switch off, so that the source takes writes again."""
    state = site(setup.change(store, rules.cancelling))
    switches = {switch, state.get("switch", "")} - {""}
    if not switches:
        print("No switch to this site is under way.")
        return

    def withdraw() -> str:
        for host in source.HOSTS:
            with suppress(OSError):  # any member will do
                source.settings(host, {"stop_for": dict.fromkeys(switches)})
                return ""
        return f"the source does not answer, and may stay read-only. Repeat `{COMMAND} cancel`"

    wait(withdraw, 6 * source.SECONDS)
    setup.change(store, lambda s: rules.cancelled(s, state.get("switch")))
    why = "the switch is cancelled, and the source takes no writes yet"
    wait(lambda: "" if any(each.writes for each in source.servers()[0]) else why, SECONDS)
    print("The source takes writes, and this site stays its standby.")


def demote() -> None:
    """Stop the writes of this site, and keep its data."""
    require_unpaused(store.object("config"), "here")
    setup.change(store, rules.demoting)
    why = "the stop is ordered, and this site still takes writes"
    wait(lambda: why if not (s := look()).settings.get(STANDBY) or s.own.writes else "", SECONDS)
    print(f"This site is read-only. To undo that, type `{COMMAND} promote --force {SERVICE}`.")


def confirm_unknown_class(label: str) -> None:
    """Warn that the copy may be refused after the deletion. At a terminal, ask whether to go on."""
    own = setup.own_rules()["data_class"]
    print(
        f"The source's backup {label} does not show its DATA_CLASS, so the classes are compared"
        f" only AFTER the data here is deleted. This site has {own or 'no class'}. If the source"
        " has another class, all members stay empty until you set that class here. A new backup"
        " shows the class, once the source's definition is updated."
    )
    if not sys.stdin.isatty():  # a script has confirmed the deletion with --discard
        return
    print("Delete the data of this site anyway? [y/N] ", end="", flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Refused("nothing was deleted")


def follow() -> None:
    """Have all members delete their data, and this one copy the source."""
    require_unpaused(store.object("config"), "here")
    try:
        host, _ = setup.checked_source()
        backup = setup.checked_backup(source.ARCHIVE)[1] if source.ARCHIVE and not host else None
    except (Refused, OSError, wal.Unreachable) as error:
        raise Refused(
            f"nothing was deleted, because the source cannot be copied: {error}"
        ) from None
    if backup and setup.data_class_of(backup) is None:
        confirm_unknown_class(backup["label"])
    names = sorted({instance.NAME, *instance.peers(), *store.members(), *store.object("failsafe")})
    theirs, own = source.server(host) if host else None, members().values()

    def ordered(settings: Settings) -> Settings:
        if not settings.get(STANDBY):  # so the source, which writes, cannot be this service
            raise Refused(f"this site takes writes. First type `{COMMAND} demote {SERVICE}`")
        if not (theirs and own and all(rules.can_follow(settings, each, theirs) for each in own)):
            settings = rules.barring(settings, setup.own_rules()["archive"])
        settings = rules.following(settings, source.for_patroni(host))
        return rules.noting(settings, discard=names, copier=instance.NAME)

    setup.change(store, ordered)
    print("The members restart, delete their data, and copy the source. See `holdfast status`.")
