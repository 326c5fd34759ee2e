"""Begins and ends a rolling upgrade of Hadoop, in the instance client-0.

Usage: python3 upgrade.py prepare|downgrade|finalize

prepare    the first step of an update. If this sandbox has a later release than the name nodes run,
           it opens an upgrade and waits for the rollback images. It refuses an earlier release
downgrade  the same step with DOWNGRADE: allows the release that an open upgrade began with
finalize   closes the upgrade, if all nodes run the release of this sandbox

While an upgrade is open, name nodes write their files in the former layout. It needs Python 3.8 or
later and nothing else.
"""

import os
import re
import subprocess
import zipfile
from functools import partial
from typing import Collection, Dict, Optional, Tuple

import addresses
import hadoop_state
import instance
import launch
from instance import fail
from zookeeper_client import ZooKeeper

CHECKED = "release"  # in ZooKeeper: the last release that an update was allowed to have
BEGAN_WITH = "upgrades"  # in ZooKeeper: the release before each upgrade, by its time
IMAGE_SECONDS = 3600.0
FINALIZE_SECONDS = 300.0
FORMER = "Update the service with the former HADOOP_URI and HADOOP_SHA512"


def own_release() -> str:
    """Return the release in the sandbox, as its nodes would name it."""
    for jar in sorted(launch.home().glob("share/hadoop/common/**/hadoop-common-[0-9]*.jar")):
        with zipfile.ZipFile(jar) as files:
            if "common-version-info.properties" in files.namelist():
                text = files.read("common-version-info.properties").decode()
                if found := re.search(r"^version=(\d+\.\d+\S*)", text, re.MULTILINE):
                    return found[1]
    fail(f"the archive at HADOOP_URI has no hadoop-common with a version. {FORMER}.")


def numbers(release: str) -> Tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", release)[:3]))


def releases_of_name_nodes() -> Dict[str, str]:
    """Return the releases of those that answer."""
    found = {}
    for name in addresses.NAME_NODES:
        try:
            found[name] = hadoop_state.name_attribute(name, "SoftwareVersion")
        except OSError as error:
            instance.say(f"no release is known: {error}")
    return found


def open_upgrade(name: str) -> Optional[Dict[str, int]]:
    """Return what a name node tells of the upgrade; None if none is open. Raises OSError."""
    found: Optional[Dict[str, int]] = hadoop_state.name_attribute(name, "RollingUpgradeStatus")
    return found


def require_active() -> str:
    leader = hadoop_state.active()
    if not leader:
        fail("no name node is active, so the release cannot change. See `holdfast explain`.")
    return leader


def dfsadmin(action: str) -> None:
    command = ["./hdfs", "dfsadmin", "-rollingUpgrade", action]
    done = subprocess.run(command, stderr=subprocess.PIPE, text=True)
    if done.returncode:
        fail(
            f"`dfsadmin -rollingUpgrade {action}` has failed: {' '.join(done.stderr.split()):.400}"
        )


# prepare, downgrade -------------------------------------------------------------------------


def refusal(own: str, running: Collection[str], former: str, downgrade: bool) -> str:
    """Return why name nodes that run these releases must not get `own`; "" if they may.

    `former` is the release that the open upgrade began with, "" if none is open.
    """
    latest = max(running, key=numbers)
    if own == former:
        return "" if downgrade else f"To go back to {own}, update with -o DOWNGRADE=true, too"
    if numbers(own) < numbers(latest):
        back = f"The open upgrade can only go back to {former}" if former else FORMER
        return f"Hadoop {own} is older than {latest}, which the name nodes run. {back}"
    if numbers(own)[0] != numbers(latest)[0]:
        return (
            f"Hadoop has no rolling upgrade from {latest} to {own}. {FORMER}, and start a new"
            " service from a backup"
        )
    if downgrade:
        return f"To upgrade from {latest} to {own}, update with -o DOWNGRADE=false, too"
    return ""


def prepare(downgrade: bool) -> None:
    addresses.join()
    own, running = own_release(), set(releases_of_name_nodes().values())
    if not running:
        # An update must be able to repair name nodes that are down.
        checked = ZooKeeper(addresses.SERVERS).read(addresses.znode(CHECKED))
        if not checked or checked.data.decode() != own:
            fail(
                f"no name node answers, so Hadoop {own} cannot be checked. No node was stopped. If"
                " the name nodes had this release before, type `holdfast plan force-complete"
                f" deploy client '{instance.NAME}:[prepare-upgrade]'`."
            )
    elif running != {own}:
        change(own, running, downgrade)
    ZooKeeper(addresses.SERVERS).set(addresses.znode(CHECKED), own)
    instance.say(f"the nodes may start with Hadoop {own}")


def change(own: str, running: Collection[str], downgrade: bool) -> None:
    """Return when the name nodes can take the release `own`. Exit if they must not."""
    leader = require_active()
    former = began_with(leader, running)
    if why := refusal(own, running, former, downgrade):
        fail(f"refused, and no node was stopped. {why}.")
    if downgrade:
        return
    if not former:
        if len(releases_of_name_nodes()) < len(addresses.NAME_NODES):
            fail("an upgrade needs both name nodes. No node was stopped. See `holdfast explain`.")
        dfsadmin("prepare")
    instance.wait_until_allowed(lacks_image, IMAGE_SECONDS)
    began_with(require_active(), running)


def began_with(leader: str, running: Collection[str]) -> str:
    """Return the release that the open upgrade began with; "" if none is open.

    The first call notes it. No name node gets another release before that.
    """
    upgrade = open_upgrade(leader)
    if not upgrade:
        return ""
    zookeeper = ZooKeeper(addresses.SERVERS)
    path = addresses.znode(BEGAN_WITH, str(upgrade["startTime"]))
    if not zookeeper.read(path):
        zookeeper.set(path, min(running, key=numbers))
    return zookeeper.get(path)


def lacks_image() -> str:
    for name in addresses.NAME_NODES:
        upgrade = open_upgrade(name)
        if not upgrade or not upgrade["createdRollbackImages"]:
            return f"{name} has no rollback image yet. The standby makes it: see its log."
    return ""


# finalize -----------------------------------------------------------------------------------


def releases_of_all(leader: str) -> Dict[str, str]:
    """Return the releases of the nodes. Raises OSError if one does not answer."""
    found = {
        name: hadoop_state.name_attribute(name, "SoftwareVersion") for name in addresses.NAME_NODES
    }
    for name in addresses.JOURNALS:
        told = hadoop_state.beans(
            name, "JOURNAL_HTTP_PORT", "service=JournalNode,name=JournalNodeInfo"
        )
        if "Version" in told:  # not in Hadoop 2
            found[name] = told["Version"].partition(",")[0]
    live = hadoop_state.name_info(leader, "LiveNodes").items()
    heard = {
        at.rpartition(":")[0]: n
        for at, n in live
        if n["lastContact"] <= hadoop_state.SILENT_SECONDS
    }
    for name in (f"data-{index}" for index in range(int(os.environ["DATA_COUNT"]))):
        if addresses.address(name) not in heard:
            raise OSError(f"{leader} gets no reports from {name}")
        found[name] = heard[addresses.address(name)]["version"]
    return found


def finalize() -> None:
    addresses.join()
    own, leader = own_release(), require_active()
    if open_upgrade(leader):
        kept = "The upgrade stays open. `holdfast plan stop finalize-upgrade` ends these attempts"
        try:
            releases = releases_of_all(leader)
        except OSError as error:
            fail(f"all nodes must run: {error}. {kept}.")
        for name, release in releases.items():
            if release != own:
                fail(f"{name} runs Hadoop {release}, not {own}: let the update finish. {kept}.")
        if missing := hadoop_state.name_node(leader)["MissingBlocks"]:
            fail(f"{missing} blocks have no copy: see `./hdfs fsck /`. {kept}.")
        dfsadmin("finalize")
    instance.wait_until_allowed(still_open, FINALIZE_SECONDS)
    instance.say("no upgrade is open any more")


def still_open() -> str:
    late = [name for name in addresses.NAME_NODES if open_upgrade(name)]
    return f"{late[0]} has not read the end of the upgrade yet." if late else ""


if __name__ == "__main__":
    steps = {"prepare": partial(prepare, False), "downgrade": partial(prepare, True)}
    instance.run_command("upgrade.py", {**steps, "finalize": finalize})
