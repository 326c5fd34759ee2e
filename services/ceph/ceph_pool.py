"""Creates the pool for replicated volumes and its user, and proves that the user can write there.

Usage: python3 ceph_pool.py setup

It can be repeated. A pool that is complete, and the rights of its user, stay as the operator has
changed them.
It needs Python 3.8 or later and nothing else.
"""

import errno
import os
import subprocess
from typing import Dict

import ceph_keys
import ceph_node
import ceph_places
import instance
from ceph_client import Cluster, Refused
from ceph_keys import ADMIN, CLIENT
from ceph_places import COPIES, POOL, ROOT, RULES

RIGHTS = {"mon": "profile rbd", "osd": f"profile rbd pool={POOL}", "mgr": "allow r"}
"""Those of RBD in this pool. The scheduler reads the state of placement groups from the manager."""
BLOCK_SECONDS = 10 * 365 * 86400
"""A frozen client may wake at any time. An entry that Ceph has made cannot be prolonged."""
PROBE_SECONDS = 60


def prepare(ceph: Cluster) -> str:
    """Create what is missing. Return why it must wait."""
    expiry = "mon_osd_blocklist_default_expire"
    if float(ceph.monitor("config get", who="mon", key=expiry)) < BLOCK_SECONDS:
        ceph.monitor("config set", who="mon", name=expiry, value=str(BLOCK_SECONDS))
        instance.say(f"has set {expiry} to {BLOCK_SECONDS}, as a frozen client may wake late")
    rights = {**RIGHTS, **present_rights(ceph)}
    ceph.monitor("auth import", ceph_keys.keyring(CLIENT, ceph_keys.key_of(CLIENT), **rights))
    pools = {each["pool_name"]: each for each in ceph.monitor("osd dump")["pools"]}
    if POOL in pools and "rbd" in pools[POOL]["application_metadata"]:
        return ""
    tree = ceph.monitor("osd tree")
    if (hosts := len(ceph_places.domains(tree, "host"))) < COPIES:
        return f"Only {hosts} hosts have an OSD, and {COPIES} copies need {COPIES}."
    for kind, name in RULES.items():
        ceph.monitor("osd crush rule create-replicated", name=name, root=ROOT, type=kind)
    create_pool(ceph, ceph_places.best_domain(tree))
    return ""


def present_rights(ceph: Cluster) -> Dict[str, str]:
    try:
        (user,) = ceph.monitor("auth get", entity=CLIENT)
    except Refused as refused:
        if refused.code != errno.ENOENT:
            raise
        return {}
    return dict(user["caps"])


def create_pool(ceph: Cluster, kind: str) -> None:
    fixed = int(os.environ["POOL_GROUPS"])
    groups = fixed or 32
    ceph.monitor(
        "osd pool create",
        **{"pool": POOL, "pool_type": "replicated", "rule": RULES[kind]},
        pg_num=groups,
        pgp_num=groups,
    )
    wanted = {"crush_rule": RULES[kind], "size": str(COPIES), "min_size": "2"}
    for name, value in {**wanted, "pg_autoscale_mode": "off" if fixed else "on"}.items():
        ceph.monitor("osd pool set", pool=POOL, var=name, val=value)
    ceph.monitor("osd pool application enable", pool=POOL, app="rbd")  # last: it is complete
    instance.say(f"has created the pool {POOL}, with {COPIES} copies in different {kind}s")


def why_unusable(ceph: Cluster) -> str:
    """Return why the user cannot write to all of the pool; "" if it can."""
    pool = next(each for each in ceph.monitor("osd dump")["pools"] if each["pool_name"] == POOL)
    groups = ceph.manager("pg ls-by-pool", poolstr=POOL).get("pg_stats", ())
    if sum("active" in each["state"].split("+") for each in groups) < pool["pg_num"]:
        return f"Not all placement groups of the pool {POOL} are active."
    of_admin, variables = map(ceph_keys.variables_of, (ADMIN, CLIENT))
    try:
        subprocess.run(
            ("rbd", "pool", "init", POOL), env=of_admin, check=True, timeout=PROBE_SECONDS
        )
    except subprocess.SubprocessError as error:
        return f"{ADMIN} cannot prepare the pool for RBD: {error}"
    try:
        for words in (("put", "setup-probe", "/dev/null"), ("rm", "setup-probe")):
            command = ("rados", "--pool", POOL, *words)
            subprocess.run(command, env=variables, check=True, timeout=PROBE_SECONDS)
    except subprocess.SubprocessError as error:
        return f"{CLIENT} cannot write to the pool: {error}"
    return ""


def setup() -> None:
    ceph_node.until_done(prepare, instance.JOIN_SECONDS)
    ceph_node.until_done(why_unusable, instance.JOIN_SECONDS)


if __name__ == "__main__":
    instance.run_command("ceph_pool.py", {"setup": setup})
